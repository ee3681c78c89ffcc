#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "replication/membership/changes/key_edits.h"
#include "replication/membership/local_member.h"
#include "replication/membership/ports.h"

namespace kindred::membership {

using FlushId = uint64_t;

/// Tracks the FLUSHALL and FLUSHDB commands that this node coordinates. A flush works by committing
/// a timestamp to the cluster configuration; values written up to that time count as deleted.
/// First, each live member reports its highest write timestamp. Then a higher timestamp is
/// committed, and each live member confirms that it has applied it. Members that are down learn of
/// the flush when they return, so they must be too few to serve any key.
/// FlushCoordinator sends the messages and performs the commit. Not thread-safe.
class Flushes {
 public:
  /// The maximum number of concurrent flushes.
  static constexpr std::size_t kFlushesMax = 64;
  /// A flush is refused if the members' clocks differ by more than this, because its timestamp
  /// would lie far in the future for some member.
  static constexpr uint64_t kClockSkewMsMax = 24ULL * 3600 * 1000;

  /// `ports` receives the outcome of each flush, and must outlive this object.
  Flushes(LocalMember self, MembershipPorts& ports) : self_(self), ports_(ports) {}

  /// A flush for which all live members have reported their highest write timestamps. The resulting
  /// `flush_stamp` can now be committed to the cluster configuration.
  struct Collected {
    FlushId id = 0;
    Stamp flush_stamp = 0;
    DatabaseSet databases = kAllDatabases;
  };

  /// Starts a flush with a new `id`. `members` lists the live members, including this node. Returns
  /// false if too many flushes are running.
  [[nodiscard]] bool begin(FlushId id, FlushToken token, DatabaseChange change,
                           std::vector<NodeId> members, uint64_t deadline_us);
  /// Records a member's highest timestamp. After the last reply, returns the timestamp to commit,
  /// unless the flush has failed.
  std::optional<Collected> stamp_answered(FlushId id, NodeId member, Stamp highest,
                                          uint64_t cluster_ms);
  /// Records the outcome of the commit; `error` is empty on success. Returns the members that must
  /// acknowledge the flush.
  std::vector<NodeId> committed(FlushId id, std::string_view error);
  void acknowledged(FlushId id, NodeId member);
  /// Stops waiting for a member that is down. Returns the flushes that are now ready to commit.
  std::vector<Collected> member_down(NodeId member);
  void expire(uint64_t mono_us);
  uint64_t next_deadline_us() const;

 private:
  enum class Phase : uint8_t { kCollecting, kCommitting, kAwaiting };
  struct State {
    FlushToken token = 0;
    DatabaseChange change;
    Phase phase = Phase::kCollecting;
    std::set<NodeId> members;
    std::set<NodeId> awaited;
    Stamp highest = 0;
    uint64_t clock_least_ms = UINT64_MAX;
    uint64_t clock_most_ms = 0;
    uint64_t deadline_us = 0;
  };
  using States = std::map<FlushId, State>;

  std::optional<Collected> end_collection(States::iterator at);
  void finish(States::iterator at);
  States::iterator fail(States::iterator at);

  LocalMember self_;
  MembershipPorts& ports_;
  States states_;
};

}  // namespace kindred::membership
