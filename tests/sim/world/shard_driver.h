#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "protocol/peer/framing/frame_builder.h"
#include "replication/ports/ports.h"
#include "replication/shard/shard.h"
#include "tests/sim/checkers/oracle.h"
#include "tests/sim/world/disk.h"
#include "tests/sim/world/network.h"
#include "tests/sim/world/shard_pages.h"

namespace kindred::sim {

class SimCluster;
class SimNode;

/// Runs one real `Shard` on simulated ports, and tracks for the oracle which writes it has seen.
class SimShardDriver final : public ShardPorts {
 public:
  SimShardDriver(SimNode& node, const core::ShardConfig& config);
  uint8_t index() const { return index_; }

  shard::Shard& shard() { return shard_; }
  void set_cluster(const std::shared_ptr<const membership::ClusterConfig>& cluster_config,
                   core::ReplicaState fresh);
  /// Returns the epoch of the shard's current configuration.
  uint64_t config_epoch() const { return config_epoch_; }
  /// Returns the number of replicas that were bootstrapping after the last step.
  uint32_t bootstrapping_replicas() const { return bootstrapping_replicas_; }

  // Each of these methods runs one step of the shard, after recording its cause for the oracle.
  void submit(ClientToken token, const Operation& operation, uint32_t write,
              coordinator::ConnectionId connection = coordinator::kNoConnection,
              bool shares_iteration = false);
  void await(const Await& wait);
  void wake_procedure(uint16_t partition);
  void submit_scan(ClientToken token, const ScanRequest& request);
  void receive(NodeId from, const Message& message, const OracleMetadata& metadata);
  void loaded(StoreToken token, uint32_t disk_index);
  void lost(uint32_t disk_index, const State& lost, const State& shown);
  void note_reverted(uint32_t key, const SeenWrites& seen_writes);
  void stored(StoreToken token, bool ok);
  void range_read(const FetchRange& range, StoreToken token);
  void set_alive(NodeId peer, bool is_up);
  void set_distance(NodeId peer, uint64_t distance_us);
  /// Returns the partitions of the shard's current configuration.
  const KeyPartitions& partitions() const { return partitions_; }
  /// Returns the key of the record at a disk index.
  KeyRef key_at(uint32_t disk_index) const;
  void set_storage(StorageFault storage_fault);
  void set_deleting_only(bool is_on);
  void tick();
  /// Reports a record that was found on the disk at startup.
  void count_existing(uint32_t disk_index, const State& state);
  void start_exchanges();
  void start_repair();
  void repair(uint16_t partition);
  /// Begins a cycle of reaping.
  void start_reaping();
  /// Schedules ticks for as long as the shard needs them.
  void keep_ticking() { end(); }

  // ShardPorts
  std::string_view encode(const KeyRef& key, const State& state) override;
  bool decode_stored(const KeyRef& key, std::string_view record, State* state) override;
  LoadStatus try_load(const KeyRef& key, State* state) override;
  void load(const KeyRef& key, StoreToken token) override;
  StoreStatus store(const KeyRef& key, std::string_view record, Durability durability,
                    StoreToken token) override;
  StoreStatus store_paged(const KeyRef& key, const State& head, pages::PageWrites writes,
                          Durability durability, StoreToken token) override;
  void release_file(const KeyRef& key, pages::FileId file) override;
  pages::PageCache& page_cache() override { return pages_.cache(); }
  void run_page_work(std::function<void()> work, std::function<void(Now)> then) override;
  void checkpoint() override;
  bool is_queue_near_reserve() override;
  bool is_storing(const KeyRef& key) override;
  void read_range(const FetchRange& range, StoreToken token) override;
  void quarantine(const KeyRef& key) override;
  void send(NodeId to, const Message& message) override;
  void post(StepMail mail) override;
  void reply(ClientToken token, Outcome&& outcome) override;
  void reply_scan(ClientToken token, ScanPage&& page) override;
  void reply_repair(RepairToken token, const RepairReport& report) override;
  void wake(MessageId wait) override;
  std::unique_ptr<Procedure> make_procedure(const Operation& operation) override;
  void request_cluster_config(NodeId holder) override;
  void replicas_changed() override;
  bool resolve(std::string_view resolver, const KeyRef& key,
               std::span<const std::string_view> values, std::string* resolved) override;
  uint64_t random() override;

 private:
  LoadStatus read_record(const KeyRef& key, const DiskKey& kept, State* state);
  uint64_t load_left_us(const KeyRef& key);
  void poll_evictor();
  void repeat(uint32_t every_ms, void (SimShardDriver::*start)());
  StoreStatus store_record(const KeyRef& key, DiskRecord next, Durability durability,
                           StoreToken token);
  StoreStatus store_internal(const KeyRef& key, std::string_view record, Durability durability,
                             StoreToken token);
  StoreStatus keep(uint32_t disk_place, Durability durability, StoreToken token);
  using SeenWritesByKey = std::vector<std::pair<uint32_t, SeenWrites>>;
  /// The cause of the current step.
  struct Step {
    uint64_t id = 0;  // The id of the coordinator's operation, if known.
    uint32_t write = kNone;
    SeenWrites brought;
    SeenWrites answer;    // The writes seen by the answer to a forwarded request.
    SeenWrites gathered;  // The writes of `gathered_key` seen in hints, which may be gone by now.
    uint32_t gathered_key = kNone;
    bool is_answer = false;
    /// Whether the step follows background work, and so may store updates that queued behind it.
    bool follows_page_work = false;
    uint32_t key = kNone;
    SeenWritesByKey entries;  // The writes that arrived with each key of a multi-key message.
  };
  struct IncomingForward {
    uint32_t key = 0;
    uint32_t write = kNone;
  };
  struct Reading {
    uint32_t key = 0;
    SeenWrites seen_writes;
    uint64_t began_us = 0;  // When the read began or the store was reverted.
  };
  void begin(Step step);
  void end();
  static SeenWrites seen_by_read(const Reading& reading, uint32_t key);
  SeenWrites held(uint32_t key) const;
  SeenWrites shown(uint32_t key, bool by_hints) const;
  void gather(uint32_t key, const SeenWrites& seen_writes);
  uint32_t disk_index_of(const KeyRef& key) const;
  SeenWrites read_by_step(uint32_t key) const;
  SeenWrites seen_by_answer(uint32_t key, const CausalContext& shown);
  OracleMetadata metadata_of(NodeId to, const Message& message);
  SeenWrites note_effect(uint32_t key, const KeyEffect& effect, bool is_prepared);
  SeenWritesByKey note_entry(uint16_t group, const LogEntry& entry);
  std::deque<std::string> join_fragments(uint16_t group, LogPosition last);
  void note_entries(const Message& message);
  void trace(const std::string& text);
  uint32_t write_of(uint64_t id);
  uint32_t restamped_dot(uint32_t write) const;
  void note_dot(uint32_t write, uint32_t key, const State& state, ActorId actor);

  SimNode& node_;
  SimCluster& cluster_;
  uint8_t index_;
  std::string record_;
  ShardPages pages_;
  shard::Shard shard_;
  Step step_;
  peer::FrameBuilder builder_;
  eviction::MemoryStatus memory_;
  bool tick_due_ = false;
  bool slow_tick_due_ = false;
  uint32_t bootstrapping_replicas_ = 0;
  uint64_t config_epoch_ = 0;
  KeyPartitions partitions_;
  std::unordered_map<uint64_t, Reading> reading_;  // The reads in progress, by operation id.
  std::deque<uint64_t> reading_order_;
  std::unordered_map<uint64_t, Step> loading_;  // The steps that wait for a load, by token.
  std::unordered_map<uint32_t, uint64_t> load_ends_us_;  // By disk index.
  /// The writes sent with each operation's record.
  std::unordered_map<uint64_t, SeenWrites> sent_writes_;
  /// The writes that were visible before a failed store, by key.
  std::unordered_map<uint32_t, Reading> reverted_;
  std::unordered_map<uint32_t, SeenWrites>
      sent_of_key_;                                  // The union of `sent_writes_` for each key.
  std::unordered_map<ClientToken, uint32_t> asked_;  // The write number of each client request.
  /// Requests forwarded to this shard, by sender and operation id.
  std::map<std::pair<NodeId, uint64_t>, IncomingForward> incoming_forwards_;
  std::unordered_map<uint32_t, uint32_t> first_dot_;  // The first dot of each SET.
  std::unordered_map<uint64_t, SeenWrites>
      catch_up_received_;  // The writes received in each catch-up.
  /// The writes sent for each catch-up of another node.
  std::map<std::pair<NodeId, uint64_t>, SeenWrites> catch_up_sent_;
  std::unordered_map<uint32_t, SeenWrites> logged_writes_;  // The writes in log entries, by key.
  /// The writes that peers have sent to be merged, by key.
  std::unordered_map<uint32_t, SeenWrites> received_writes_;
  /// A delta that arrives before its predecessor is stored in a later step.
  std::set<uint32_t> keys_with_deltas_;
  /// All writes that were stored or fetched, by key.
  std::unordered_map<uint32_t, SeenWrites> loadable_writes_;
  /// The writes seen by reads at leaders, by key.
  std::unordered_map<uint32_t, SeenWrites> leader_read_writes_;
  SeenWritesByKey range_metadata_;  // The writes that accompany the reply being received.
  /// The key of each incoming fetch, by requester and id.
  std::map<std::pair<NodeId, uint64_t>, uint32_t> fetched_;
  /// The fragments that this node has stored or sent, by group and position.
  std::map<std::pair<uint16_t, LogPosition>, Fragment> fragments_;
};

}  // namespace kindred::sim
