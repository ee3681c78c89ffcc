#include "replication/membership/local_member.h"

#include "replication/base/assert.h"

namespace kindred::membership {

void LocalMember::open(NodeRecord loaded) {
  record = std::move(loaded);
  clock.restore(record.clock_offset_ms);
  phase_ = Phase::kRunning;
}

void LocalMember::send(NodeId member, const MembershipMessage& message) {
  if (const MemberView* view = liveness.find(member)) {
    ports.send(view->peer_address, message);
  }
}

std::shared_ptr<const ClusterConfig> LocalMember::install(
    std::shared_ptr<const ClusterConfig> synced) {
  KINDRED_ASSERT(synced->find_member(record.node_id) != nullptr,
                 "A node installs only configurations that list it as a member.");
  KINDRED_ASSERT(installed_ == nullptr || installed_->cluster_id == synced->cluster_id,
                 "A running node never changes its cluster.");
  committed_ = std::move(synced);
  return std::exchange(installed_, record.addresses.apply_to(committed_));
}

void LocalMember::addresses_changed() {
  installed_ = record.addresses.apply_to(committed_);
  persist();
}

void LocalMember::persist(MembershipPorts::Synced synced) {
  record.clock_offset_ms = clock.claim().offset_ms;
  ports.persist(record, [this, then = std::move(synced)](LocalTime now) {
    if (then && is_running()) {
      then(now);
    }
  });
}

void LocalMember::leave(NodeRecord replacement, bool restarts_empty, std::string why) {
  phase_ = Phase::kLeaving;
  replacement.must_erase_data = true;
  replacement.clock_offset_ms = clock.claim().offset_ms;
  ports.persist(replacement, [this, restarts_empty, text = std::move(why)](LocalTime) {
    if (std::exchange(phase_, Phase::kStopped) != Phase::kStopped) {
      ports.left(text, restarts_empty);
    }
  });
}

void LocalMember::fail(std::string_view text) {
  phase_ = Phase::kStopped;
  ports.fatal(text);
}

}  // namespace kindred::membership
