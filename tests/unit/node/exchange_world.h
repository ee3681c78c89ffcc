#pragma once

#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <tuple>
#include <vector>

#include "protocol/record/key.h"
#include "protocol/record/record.h"
#include "replication/shard/shard.h"
#include "tests/unit/node/memory_page_ports.h"

// A test cluster of real shards whose storage engines are in-memory maps.

namespace kindred::exchange_test {

inline constexpr uint32_t kPartitions = 4;
inline constexpr uint16_t kPartition = 1;

class World;

/// The body of a leader message if it has this type, otherwise null.
template <typename Body>
const Body* leader_body(const Message& message) {
  const auto* leader = std::get_if<LeaderMessage>(&message);
  return leader == nullptr ? nullptr : std::get_if<Body>(leader->body);
}

inline bool carries_entries(const Message& message) {
  const auto* append = leader_body<AppendRequest>(message);
  return append != nullptr && !append->entries.empty();
}

/// A node with one shard. Storage reads can complete asynchronously.
class Peer final : public MemoryPagePorts, public LargeRecordPorts {
 public:
  Peer(World& world, NodeId id);

  shard::Shard& shard() { return shard_; }
  /// Replaces the shard's settings, except for its interpreter.
  void configure(core::ShardConfig config);
  const entropy::MerkleTree& tree() { return shard_.replicas().at(kPartition).tree.tree(); }
  std::map<std::string, std::string>& engine() { return engine_; }
  /// Stores a key as if the node had found it in the engine at startup.
  void hold(const KeyRef& key, const State& state, Now now) {
    std::string stored;
    record::encode_stored_key(key, &stored);
    record::encode_record(key, state, &engine_[stored]);
    EXPECT_TRUE(shard_.count_existing(key, state, now));
  }

  std::string_view encode(const KeyRef& key, const State& state) override {
    record::encode_record(key, state, &record_);
    return record_;
  }
  bool decode_stored(const KeyRef& key, std::string_view record, State* state) override {
    return record::decode_record(key, record, state);
  }
  LoadStatus try_load(const KeyRef& key, State* state) override;
  void load(const KeyRef& key, StoreToken token) override;
  StoreStatus store(const KeyRef& key, std::string_view record, Durability durability,
                    StoreToken token) override {
    std::string stored;
    record::encode_stored_key(key, &stored);
    if (refuses_stores) {
      return StoreStatus::kFailed;
    }
    if (key.hint_for == kLogRecords && !record.empty()) {
      log_durability = durability;
      if (stalls_log) {
        stalled_log_writes.push_back({std::move(stored), std::string(record), token});
        return StoreStatus::kPending;
      }
    }
    if (key.hint_for == 0 && stalls_data) {
      return StoreStatus::kPending;
    }
    ++stores;
    const bool stays_dirty =
        stalls_checkpoints && core::TableId::kind_of(token) == core::IdKind::kLogApply;
    if (stays_dirty) {
      checkpointed.try_emplace(stored, engine_[stored]);
      dirty_stores_.push_back(token);
    } else {
      checkpointed.erase(stored);
    }
    engine_[stored] = record;
    return stays_dirty ? StoreStatus::kPending : StoreStatus::kDone;
  }
  void checkpoint() override { ++checkpoint_requests; }
  bool is_disk_behind() override { return is_behind; }
  bool is_queue_near_reserve() override { return is_queue_full; }
  /// Simulates a full disk. Keys that were changed only in memory revert to their stored records.
  void fail_checkpoint();
  /// Completes the log writes that have stalled so far. Later ones stall again.
  void finish_log_writes();
  void run_page_work(std::function<void()> work, std::function<void(Now)> then) override;
  /// Ends a stall of the background work.
  void resume_page_work();
  void read_range(const FetchRange& range, StoreToken token) override;
  void quarantine(const KeyRef& key) override {
    std::string stored;
    record::encode_stored_key(key, &stored);
    engine_.erase(stored);
  }
  void send(NodeId to, const Message& message) override;
  uint64_t progress_us(MessageId id) const override {
    const auto found = transfers.find(id);
    return found != transfers.end() ? found->second : 0;
  }
  void post(StepMail) override { ADD_FAILURE() << "the node has no other shard"; }
  void reply(ClientToken token, Outcome&& outcome) override {
    outcome.state.own();
    outcomes[token] = std::move(outcome);
  }
  void reply_scan(ClientToken token, ScanPage&& page) override { pages[token] = std::move(page); }
  void reply_repair(RepairToken token, const RepairReport& report) override {
    EXPECT_TRUE(reports.emplace(token, report).second);
  }
  void request_cluster_config(NodeId) override;
  void replicas_changed() override {}
  bool is_watched(const KeyRef& key) override { return key.key == watched_key; }
  bool resolve(std::string_view, const KeyRef&, std::span<const std::string_view>,
               std::string*) override {
    return false;
  }
  std::unique_ptr<Procedure> make_procedure(const Operation& operation) override;
  uint64_t random() override;
  /// Does what a worker does at the end of each event loop iteration.
  void end_turn();

  std::map<RepairToken, RepairReport> reports;
  std::map<ClientToken, Outcome> outcomes;
  std::map<ClientToken, ScanPage> pages;
  std::map<MessageId, uint64_t> transfers;  // when each large leader message last made progress
  KeyPartitions partitions{kPartitions};    // from the last installed configuration
  std::string watched_key;
  bool refuses_stores = false;
  bool stalls_log = false;          // log records never reach the engine
  bool stalls_data = false;         // keys never reach the engine
  bool stalls_checkpoints = false;  // applied entries are visible, but a restart undoes them
  std::map<std::string, std::string> checkpointed;  // the records that a restart goes back to
  uint64_t checkpoint_requests = 0;
  std::vector<std::tuple<std::string, std::string, StoreToken>> stalled_log_writes;  // key, record
  bool is_queue_full = false;
  bool is_behind = false;  // The storage queue is full, although the disk has room.
  Durability log_durability = Durability::kMemory;  // of the last log record
  uint64_t stores = 0;
  bool stalls_page_work = false;
  bool fails_checkpoint_in_range_read = false;  // once, and the disk recovers at once

 private:
  World& world_;
  const NodeId id_;
  std::map<std::string, std::string> engine_;
  std::string record_;
  std::vector<StoreToken> dirty_stores_;
  std::vector<std::function<void()>> stalled_work_;
  shard::Shard shard_;
};

/// A cluster of nodes numbered from 1 that exchange serialized messages. The first `replicas` nodes
/// (all nodes if it is 0) replicate every partition.
class World {
 public:
  explicit World(uint64_t prng_seed, uint32_t nodes = 2, uint32_t replicas = 0)
      : random(prng_seed) {
    for (NodeId id = 1; id <= nodes; ++id) {
      peers.push_back(std::make_unique<Peer>(*this, id));
      membership::Member member;
      member.id = id;
      member.name = std::to_string(id);
      cluster_config.members.push_back(member);
    }
    cluster_config.epoch = 1;
    cluster_config.replicas = replicas == 0 ? nodes : replicas;
    cluster_config.epochs.assign(kPartitions, 1);
    std::vector<NodeId> owners;
    for (NodeId id = 1; id <= cluster_config.replicas; ++id) {
      owners.push_back(id);
    }
    set_owners(owners);
    install(1);
  }

  /// Assigns all partitions to `owners` in the configuration, without installing it.
  void set_owners(const std::vector<NodeId>& owners) {
    std::vector<NodeId> flat;
    for (uint32_t p = 0; p < kPartitions; ++p) {
      flat.insert(flat.end(), owners.begin(), owners.end());
    }
    const auto replicas = static_cast<uint32_t>(owners.size());
    cluster_config.ring = Ring::make(kPartitions, replicas, replicas, flat).value();
  }

  void install(Stamp flush_stamp) {
    for (auto& one : peers) {
      install_at(*one, flush_stamp);
    }
  }
  void install_at(Peer& one, Stamp flush_stamp) {
    cluster_config.flush_stamp = flush_stamp;
    install_config(one);
    for (NodeId id = 1; id <= peers.size(); ++id) {
      one.shard().set_alive(id, true, now);
    }
  }
  /// Installs the current cluster configuration on one node.
  void install_config(Peer& one) {
    one.partitions = cluster_config.partitions();
    one.shard().set_cluster(std::make_shared<membership::ClusterConfig>(cluster_config),
                            initial_replica_state, now);
  }
  /// Restarts the node from its engine's contents, assuming that no data was lost.
  void restart(NodeId id);

  Peer& peer(NodeId id) { return *peers[id - 1]; }
  void later(std::function<void()> what) { events.push_back(std::move(what)); }
  void tick() {
    now.mono_us += shard::Shard::kTickMs * 1000;
    for (auto& one : peers) {
      one->shard().tick(now);
      one->end_turn();
    }
  }
  void end_turns() {
    for (auto& one : peers) {
      one->end_turn();
    }
  }
  void deliver_next() {
    const auto event = std::move(events.front());
    events.pop_front();
    event();
    end_turns();
  }
  void deliver_all() {
    end_turns();
    while (!events.empty()) {
      deliver_next();
    }
  }
  /// Delivers messages and ticks for `ms` milliseconds.
  void pass_ms(uint64_t ms) {
    for (const uint64_t end_us = now.mono_us + ms * 1000; now.mono_us < end_us;) {
      deliver_all();
      tick();
    }
    deliver_all();
  }
  /// Runs until no events are pending.
  void settle() {
    for (int quiet = 0; quiet < 3;) {
      quiet = events.empty() ? quiet + 1 : 0;
      deliver_all();
      tick();
    }
  }
  RepairReport repair(NodeId id) {
    peer(id).shard().repair(kPartition, ++tokens, now);
    settle();
    return peer(id).reports.at(tokens);
  }

  KeyRef key(uint64_t number, uint16_t partition = kPartition) {
    for (uint64_t i = 0;; ++i) {
      std::string& name = names[number];
      name = "k" + std::to_string(number) + (i == 0 ? "" : "-" + std::to_string(i));
      const KeyRef made = record::make_key(name, kPartitions);
      if (made.partition == partition) {
        return made;
      }
    }
  }
  State state(uint64_t actor, uint64_t ms, std::string_view value) {
    State made;
    NewVersion version;
    version.dot = {stamp_at_ms(ms), actor};
    version.value = Value::copied(value);
    apply_put(made, ClientContext{}, version.dot, &version);
    return made;
  }

  std::mt19937_64 random;
  std::vector<std::unique_ptr<Peer>> peers;
  std::vector<std::unique_ptr<Peer>> ended_peers;  // of restarted nodes
  uint64_t lives = 0;  // Counts node starts, so that each uses different request ids.
  std::deque<std::function<void()>> events;
  std::map<uint64_t, std::string> names;
  Now now{1'000'000, 1'700'000'000'000};
  RepairToken tokens = 0;
  uint64_t messages = 0;
  uint64_t bytes = 0;
  uint64_t pending_loads_of_100 = 0;
  uint64_t loads_under_way = 0;
  uint64_t loads_under_way_max = 0;
  bool loses_answers = false;
  /// Returns whether to drop a message as it is sent.
  std::function<bool(NodeId from, NodeId to, const Message&)> drops;
  std::function<bool(NodeId from, NodeId to)> is_cut;  // checked when a message would arrive
  /// Schedules the delivery of each message. Calling `arrival` delivers it.
  std::function<void(NodeId from, NodeId to, std::function<void()> arrival)> carry =
      [this](NodeId, NodeId, std::function<void()> arrival) { later(std::move(arrival)); };
  bool pulls_configs = false;  // Whether requests for a newer configuration are served.
  core::ReplicaState initial_replica_state =
      core::ReplicaState::kBootstrapped;  // see Shard::set_cluster()
  std::function<std::unique_ptr<Procedure>(const Operation&)> make_procedure;
  membership::ClusterConfig cluster_config;
  uint64_t randoms = 0;
  std::function<void(NodeId from, const Message&)> observe;  // each message sent
};

}  // namespace kindred::exchange_test
