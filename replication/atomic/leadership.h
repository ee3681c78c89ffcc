#pragma once

#include <boost/container/flat_map.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "replication/atomic/forwarder.h"
#include "replication/atomic/key_checks.h"
#include "replication/atomic/leader_locator.h"
#include "replication/atomic/log_context.h"
#include "replication/atomic/step_router.h"
#include "replication/core/partition_logs.h"

namespace kindred {

class LogReplica;

/// The entry point of this module: one shard's part in the leaders and logs of its partitions
/// (docs/design/leader.md). It routes events to the LogReplica of their partition, which it creates
/// on first use. It is not thread-safe, and each method is called within a step of the shard.
class Leadership final : public PartitionLogs {
 public:
  /// Registers itself as `core.logs`. All arguments outlive it.
  Leadership(ShardCore& core, KeyLoads& loads, Replica& replica, CatchUps& catch_ups,
             ExchangePartition exchange);
  ~Leadership() override;

  Forwarder& forwarder() { return forwarder_; }
  LeaderLocator& locator() { return locator_; }
  PeerMonitor& monitor() { return monitor_; }
  KeyChecks& key_checks() { return key_checks_; }

  void receive(NodeId from, const LeaderMessage& message, Now now);
  void on_stored(StoreToken token, bool ok);
  void on_new_cluster(Now now);
  void on_liveness_changed(NodeId peer, Now now);
  /// Takes a log record that was found at startup. Returns false if it is not one.
  bool restore(const KeyRef& key, const State& state);
  /// See Shard::deliver(), Shard::wake_procedure() and Shard::run_leaders().
  void deliver(StepMail mail) { steps_.deliver(std::move(mail)); }
  void wake_procedure(uint16_t partition);
  bool run(Now now);
  void tick(Now now);
  bool needs_tick() const;
  /// Frees the replies that nobody will ask for again. Call it every few seconds.
  void expire_histories(Now now);
  /// Whether a key for which `matches` holds may still be written by a log entry.
  bool may_write(const std::function<bool(const KeyRef&)>& matches) const;

  Pending pending(const KeyRef& key) const override { return find_pending(key.partition, &key); }
  Pending pending(uint16_t partition) const override { return find_pending(partition, nullptr); }
  void wait(const Pending& entries, Then then) override;
  bool merge_stranded(const KeyRef& key, State* state) const override;
  void annotate(const KeyRef& key, Stamp written, ReplicateAck* ack) const override;
  void on_key_changed(const KeyRef& key) override;
  bool may_apply(const KeyRef& key) const override;
  [[nodiscard]] bool bootstrap_position(uint16_t partition, LogPosition* position,
                                        Now now) override;
  [[nodiscard]] bool has_reached(uint16_t partition, const LogPosition& position, Now now) override;

 private:
  /// All that plain requests need to know about an idle replica. Reading it from the LogReplica
  /// would cost each GET and SET several cache misses.
  struct IdleReplica {
    Term term = 0;
    bool is_leader = false;
  };

  LogReplica* find(uint16_t partition) const {
    return partition < replicas_.size() ? replicas_[partition].get() : nullptr;
  }
  LogReplica& open(uint16_t partition);
  bool holds(uint16_t partition) const;
  template <typename Visit>
  void for_each_layer(uint16_t partition, Visit visit) const;
  const IdleReplica* find_idle(uint16_t partition) const;
  Pending find_pending(uint16_t partition, const KeyRef* key) const;
  bool awaits_split(uint16_t partition, Now now);
  void receive_request(NodeId from, const LeaderMessage& message, const ExecuteRequest& request,
                       Now now);
  void receive_as_replica(NodeId from, const LeaderMessage& message, Now now);
  void run_replica(uint16_t partition, Now now);

  ShardCore& core_;
  LeaderNetwork network_;
  PeerMonitor monitor_;
  LeaderLocator locator_;
  Forwarder forwarder_;
  KeyChecks key_checks_;
  StepRouter steps_;
  LogContext context_;
  std::vector<std::unique_ptr<LogReplica>> replicas_;  // by partition; most are null
  /// By partition. An element is reset before its replica's log or role can change.
  std::vector<std::optional<IdleReplica>> idle_;
  /// The partitions that need ticks, and whether they need every one (LogReplica::is_busy()).
  boost::container::flat_map<uint16_t, bool> active_;
  uint64_t cleanup_at_us_ = 0;
};

}  // namespace kindred
