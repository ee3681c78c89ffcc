#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "replication/membership/clock/cluster_clock.h"
#include "replication/membership/local_member.h"
#include "replication/membership/node_record.h"
#include "replication/membership/ports.h"

namespace kindred::membership {

/// Owns this node's persistent membership state (the node record) and its installed cluster
/// configuration. It defers actions until the state that they depend on has been synced to disk.
class RecordStore {
 public:
  using Synced = std::function<void(LocalTime)>;

  /// `ports` must outlive this object. Every write also saves the current `clock_offset_ms`.
  RecordStore(MembershipPorts& ports, std::function<int64_t()> clock_offset_ms)
      : ports_(ports), clock_offset_ms_(std::move(clock_offset_ms)) {}

  /// Starts from the record that was read from disk.
  void open(NodeRecord loaded);
  /// Returns false before open(), and after leave() or fail().
  bool is_running() const { return phase_ == Phase::kRunning; }

  /// Returns the record, including changes that are not on disk yet. Call persist() to save them.
  NodeRecord& record() { return record_; }
  const NodeRecord& record() const { return record_; }
  LocalMember view() const { return {&record_, &installed_}; }

  /// Returns the configuration in effect, or null if the node is not a member yet.
  const std::shared_ptr<const ClusterConfig>& installed() const { return installed_; }
  /// Returns the same configuration as it was committed, without later changes of address.
  const std::shared_ptr<const ClusterConfig>& committed() const { return committed_; }
  /// Applies the record's address book to installed(), and starts writing it to disk.
  void addresses_changed();
  /// Puts a configuration into effect once it is on disk. Returns the previous one, or null.
  std::shared_ptr<const ClusterConfig> install(std::shared_ptr<const ClusterConfig> config);

  /// Writes the record to disk and then calls `synced`, unless the node has stopped by then.
  void persist(Synced synced = {});
  /// Call this when the disk write that MembershipPorts::persist() started has been synced.
  void persisted(PersistToken token, LocalTime now);

  /// Ends this node's membership. `replacement` is synced to disk before MembershipPorts::left() is
  /// called, so that a restart cannot resume the old membership.
  void leave(NodeRecord replacement, bool restarts_empty, std::string why);
  /// Stops the node because of a fatal error.
  void fail(std::string_view text);

 private:
  enum class Phase { kNew, kRunning, kLeaving, kStopped };

  void write(NodeRecord& contents, Synced synced);

  MembershipPorts& ports_;
  std::function<int64_t()> clock_offset_ms_;
  Phase phase_ = Phase::kNew;
  NodeRecord record_;
  std::shared_ptr<const ClusterConfig> committed_;
  std::shared_ptr<const ClusterConfig> installed_;
  PersistToken last_token_ = 0;
  std::map<PersistToken, Synced> pending_;
};

}  // namespace kindred::membership
