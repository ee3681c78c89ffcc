#pragma once

#include <memory>

#include "replication/membership/cluster.h"
#include "replication/membership/messages.h"
#include "replication/membership/node_record.h"

namespace kindred::membership {

/// A read-only view of this node's identity and installed cluster configuration. It is cheap to
/// copy, and always reflects the current values of the two variables that it refers to.
class LocalMember {
 public:
  /// Both variables must outlive the view. `*installed` is null until the node is a member.
  LocalMember(const NodeRecord* record, const std::shared_ptr<const ClusterConfig>* installed)
      : record_(*record), installed_(*installed) {}

  NodeId id() const { return record_.node_id; }
  Sender sender() const {
    return {record_.node_id, record_.directory_id, installed_ ? installed_->cluster_id : 0};
  }
  bool is_member() const { return installed_ != nullptr; }
  /// Returns the installed configuration with the current addresses. The node must be a member.
  /// The reference is valid until a configuration is installed or a member moves.
  const ClusterConfig& config() const { return *installed_; }
  /// Returns whether a newer configuration is being written to disk.
  bool is_storing_config() const {
    return record_.cluster_config != nullptr &&
           (!is_member() || number_of(*record_.cluster_config) != number_of(*installed_));
  }
  const AddressBook& addresses() const { return record_.addresses; }
  /// Returns whether the configuration lists this node with its current data directory.
  bool is_voter() const {
    const Member* self = is_member() ? installed_->find_member(record_.node_id) : nullptr;
    return self != nullptr && self->directory == record_.directory_id;
  }

 private:
  const NodeRecord& record_;
  const std::shared_ptr<const ClusterConfig>& installed_;
};

}  // namespace kindred::membership
