#pragma once

#include <boost/container/flat_map.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "replication/atomic/forwarder.h"
#include "replication/atomic/leader/key_checks.h"
#include "replication/atomic/leader_locator.h"
#include "replication/atomic/log/log_context.h"
#include "replication/atomic/sites/site_requests.h"
#include "replication/atomic/sites/version_queries.h"
#include "replication/atomic/string_splitter.h"
#include "replication/core/group_logs.h"

namespace kindred::atomic {

class Executor;
class LogReplica;

/// The entry point of this module. It manages leader election and log replication for one shard's
/// log groups (docs/design/leader.md), and routes each event to the group's LogReplica, which
/// it creates on first use. Use it only on the shard's thread.
class Leadership final : public core::GroupLogs {
 public:
  /// Registers the new object as `core.logs`. All reference arguments must outlive it.
  Leadership(core::ShardCore& core, core::KeyLoads& loads, replica::Replica& replica,
             replica::KeySync& key_sync, ExchangePartition exchange);
  ~Leadership() override;

  Forwarder& forwarder() { return forwarder_; }
  SiteRequests& site_requests() { return site_requests_; }
  /// Sends a blocking request to its leader. `client` is the node whose local writes it must see.
  void submit_blocking(Forwarder::Submission submission, NodeId client, Now now);
  void stop_wait(uint64_t ticket, WaitStop stop, Now now) {
    blocking_forwarder_.stop_wait(ticket, stop, now);
  }
  VersionQueries& version_queries() { return version_queries_; }
  LeaderLocator& locator() { return locator_; }
  KeyChecks& key_checks() { return key_checks_; }
  StringSplitter& splitter() { return splitter_; }

  void receive(NodeId from, const LeaderMessage& message, Now now);
  void on_stored(StoreToken token, bool ok);
  void on_new_cluster(Now now);
  void on_liveness_changed(NodeId peer, Now now);
  void on_distance_changed() { locator_.schedule_early_elections(); }
  /// Wakes the idle leaders of a drained node, so that they hand their groups over.
  void on_yield();
  /// Implements Shard::transferable_leaderships().
  size_t count_transferable() const;
  /// Implements Shard::leads().
  bool leads(uint16_t partition) const;
  /// Returns the sources of transfers that have released their partitions.
  std::vector<membership::ReleasedLog> released_logs() const;
  /// Restores a log record that was found in storage at startup. Returns false if the record is
  /// invalid.
  bool restore(const KeyRef& key, const State& state);
  /// Rebuilds the logs from the records that restore() has taken.
  void finish_restoring();
  /// The next three methods implement Shard::deliver(), Shard::wake_procedure() and
  /// Shard::run_leaders().
  void deliver(StepMail mail);
  void wake_procedure(uint16_t partition);
  bool run(Now now);
  void tick(Now now);
  bool needs_tick() const;
  /// Frees the saved replies of requests that are too old to be retried. Call it every few seconds.
  void expire_histories(Now now);
  /// Returns true if a pending request or log entry may still write a key that `matches` accepts.
  bool may_write(const std::function<bool(const KeyRef&)>& matches) const;
  /// Returns true if a log retains an entry for such a key, which a restart would apply again.
  bool retains(const std::function<bool(const KeyRef&)>& matches) const;
  uint64_t count_entries() const;

  /// The next four methods implement the methods of the same names in Shard.
  std::optional<Stamp> highest_stamp(std::span<const NodeId> absent, Now now);
  bool pause_procedures(const std::vector<NodeId>& nodes);
  bool settle_logs();
  bool resume_procedures();
  bool is_paused() const override { return context_.pause.has_value(); }

  Pending pending(const KeyRef& key) const override { return find_pending(key.partition, &key); }
  Pending pending(uint16_t partition) const override { return find_pending(partition, nullptr); }
  void wait(const Pending& entries, Callback then) override;
  bool merge_stranded(const KeyRef& key, State* state) const override;
  Dot highest_logged(const KeyRef& key) const override;
  Term term_of(uint16_t partition) const override;
  void note_direct_write(const KeyRef& key, const Dot& dot, Now now) override;
  void on_key_changed(const KeyRef& key) override;
  bool may_apply(const KeyRef& key) const override;
  [[nodiscard]] bool bootstrap_position(uint16_t partition, LogPosition* position,
                                        Now now) override;
  [[nodiscard]] bool has_reached(uint16_t partition, const LogPosition& position, Now now) override;

 private:
  LogReplica* find(uint16_t group) const {
    return group < replicas_.size() ? replicas_[group].get() : nullptr;
  }
  /// Returns the executor of a group that this node leads, and otherwise null.
  Executor* executor_of(uint16_t group) const;
  LogReplica& open(uint16_t group);
  bool holds(uint16_t group) const;
  template <typename Visit>
  void for_each_log(uint16_t partition, Visit visit) const;
  Pending find_pending(uint16_t partition, const KeyRef* key) const;
  uint16_t bootstrapped_log(uint16_t partition) const;
  void note_followed_transfers(const membership::LogGroups& before);
  bool settle_partitions(ProcedurePause& pause);
  void discard(uint16_t group, Now now);
  bool are_clean(NodeId from, std::span<const SharedEntry> entries,
                 std::span<const PartitionRounds> rounds);
  void receive_receipts(NodeId from, uint16_t group, Receipts receipts);
  void receive_roll_call(NodeId from, uint16_t group, const ResendWaits& message, Now now);
  void receive_request(NodeId from, const LeaderMessage& message, const ExecuteRequest& request,
                       Now now);
  void receive_as_replica(NodeId from, const LeaderMessage& message, Now now);
  void run_replica(uint16_t group, Now now);

  core::ShardCore& core_;
  LeaderNetwork network_;
  LeaderLocator locator_;
  Forwarder forwarder_;
  KeyChecks key_checks_;
  StepRouter steps_;
  StringSplitter splitter_;
  VersionQueries version_queries_;
  SiteRequests site_requests_{core_, forwarder_, version_queries_};
  /// Blocking requests have their own sequence numbers. They last long, and would keep the leaders
  /// from dropping the replies to all later requests.
  Forwarder blocking_forwarder_{core_, network_, locator_};
  SiteRequests blocking_site_requests_{core_, blocking_forwarder_, version_queries_};
  LogContext context_;
  /// The log replicas, indexed by group. An element is null until it is first used.
  std::vector<std::unique_ptr<LogReplica>> replicas_;
  /// The groups whose logs are not idle. The value is true if the group needs every tick,
  /// and false if it only needs occasional cleanup.
  boost::container::flat_map<uint16_t, bool> active_;
  uint64_t cleanup_at_us_ = 0;
  uint64_t role_changes_ = 0;     // The LocalReplicas::role_changes() at the last run().
  membership::LogGroups groups_;  // The groups as of the last on_new_cluster().
  /// The stored records of logs that have ended, which the next run() erases.
  std::vector<KeyHolder> obsolete_records_;
};

}  // namespace kindred::atomic
