#include "replication/membership/changes/protocol_upgrade.h"

#include <algorithm>
#include <string>

namespace kindred::membership {

Result<> check_protocol(const ClusterConfig& config, ProtocolRange supported) {
  const ProtocolVersion used = config.protocol_version;
  if (supported.contains(used)) {
    return {};
  }
  return make_error(
      "cluster " + id_text(config.cluster_id) + " uses protocol version " + std::to_string(used) +
      ", but this release of Kindred supports " + supported.text() +
      (used > supported.newest ? "; install the release that the other members run"
                               : "; first upgrade all members to an intermediate release"));
}

void ProtocolUpgrade::note(NodeId member, ProtocolVersion newest) {
  if (self_.settings.protocols.newest <= self_.config().protocol_version) {
    return;
  }
  advertised_[member] = newest;
  candidate_ = std::min(candidate_, newest);
  if (const ProtocolVersion common = common_version(); common > candidate_) {
    candidate_ = common;
    advertised_.clear();
  }
}

ProtocolVersion ProtocolUpgrade::due_version() const {
  const ClusterConfig& config = self_.config();
  const ProtocolVersion common = common_version();
  const ProtocolVersion confirmed =
      self_.liveness.views().empty() ? common : std::min(common, candidate_);
  // A staged change may add a node whose versions are unknown.
  return confirmed > config.protocol_version && config.staged.empty() ? confirmed : 0;
}

ProtocolVersion ProtocolUpgrade::common_version() const {
  ProtocolVersion common = self_.settings.protocols.newest;
  for (const MemberView& member : self_.liveness.views()) {
    const auto found = advertised_.find(member.id);
    if (!member.is_up || found == advertised_.end()) {
      return 0;
    }
    common = std::min(common, found->second);
  }
  return common;
}

}  // namespace kindred::membership
