#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "replication/shard/shard.h"
#include "tests/calls/typed_call.h"
#include "tests/unit/node/recording_ports.h"

namespace kindred::node_test {

inline constexpr NodeId kSelf = 1;
inline constexpr uint32_t kPartitions = 16;
inline constexpr Epoch kEpoch = 1;         // The initial epoch of every partition.
inline constexpr uint16_t kPartition = 3;  // The default partition of test keys.

/// One shard of node 1 with ports that record. Every partition has the same preference list,
/// until a test moves kPartition.
class Node {
 public:
  explicit Node(const std::vector<NodeId>& owners = {1, 2, 3},
                core::ShardConfig config = default_config(), bool knows_time = true)
      : owners_(owners), others_(owners), config_(config), shard_(config, kSelf, ports, &ports) {
    shard_.set_knows_time(knows_time);
    install(core::ReplicaState::kBootstrapped);
    for (NodeId node = 2; node <= 4; ++node) {
      shard_.set_alive(node, true, now);
    }
    tell_rounds();
  }

  static core::ShardConfig default_config() {
    core::ShardConfig config;
    config.durability = Durability::kLogged;
    config.interpreter = calls::interpret;
    return config;
  }

  /// Starts moving kPartition to new owners at `epoch`.
  void move(const membership::Move& move, Epoch epoch) {
    moves_ = {move};
    owners_epoch_ = epoch;
    install(core::ReplicaState::kBootstrapping);
  }
  void reown_and_move(const std::vector<NodeId>& owners, const membership::Move& move_then,
                      Epoch epoch) {
    owners_ = owners;
    move(move_then, epoch);
  }
  Epoch epoch() const { return owners_epoch_; }
  /// Assigns kPartition to `owners` at `epoch`, with no move in progress.
  void set_owners(const std::vector<NodeId>& owners, Epoch epoch) {
    owners_ = owners;
    moves_.clear();
    owners_epoch_ = epoch;
    install(core::ReplicaState::kBootstrapping);
  }

  /// Marks this node as leaving the cluster.
  void leave() {
    is_leaving_ = true;
    install(core::ReplicaState::kBootstrapping);
  }

  void set_keyspaces(Keyspaces keyspaces) {
    keyspaces_ = std::move(keyspaces);
    install(core::ReplicaState::kBootstrapped);
  }

  /// Gives the keys that match `pattern` their own partitions, with the default owners.
  void add_layer(std::string pattern) {
    layers_.push_back({std::move(pattern), 3});
    install(core::ReplicaState::kBootstrapped);
  }

  void install(core::ReplicaState initial_replica_state, Stamp flush_stamp = 0) {
    auto cluster_config = std::make_shared<membership::ClusterConfig>();
    cluster_config->epoch = ++epoch_;
    cluster_config->replicas = static_cast<uint32_t>(std::max<size_t>(3, others_.size()));
    cluster_config->flush_stamp = flush_stamp;
    cluster_config->moves = moves_;
    cluster_config->keyspaces = keyspaces_;
    cluster_config->layers = layers_;
    const auto layers = static_cast<uint32_t>(1 + layers_.size());
    cluster_config->epochs.assign(size_t{kPartitions} * layers, kEpoch);
    cluster_config->epochs[kPartition] = owners_epoch_;
    for (NodeId node = 1; node <= std::max<size_t>(4, others_.size()); ++node) {
      membership::Member member;
      member.id = node;
      member.name = std::to_string(node);
      member.is_leaving = is_leaving_ && node == kSelf;
      cluster_config->members.push_back(member);
    }
    const size_t replicas = std::max(owners_.size(), others_.size());
    std::vector<NodeId> flat;
    for (uint32_t p = 0; p < kPartitions * layers; ++p) {
      std::vector<NodeId> list = p == kPartition ? owners_ : others_;
      list.resize(replicas);
      flat.insert(flat.end(), list.begin(), list.end());
    }
    cluster_config->ring = Ring::make(kPartitions * layers, cluster_config->replicas,
                                      static_cast<uint32_t>(replicas), flat, layers)
                               .value();
    shard_.set_cluster(std::move(cluster_config), initial_replica_state, now);
    if (tells_rounds) {
      tell_rounds();
    }
  }
  /// Answers the queries that new replicas send about reap rounds: nothing has been reaped.
  void tell_rounds() {
    for (const Sent& asked : ports.take<RoundCall>()) {
      RoundReply reply;
      reply.id = asked.as<RoundCall>()->id;
      shard_.receive(asked.to, reply, now);
    }
  }

  static KeyRef key(std::string_view name) {
    KeyRef ref;
    ref.key = name;
    ref.partition = kPartition;
    ref.slot = slot_range(kPartition, kPartitions).first;
    ref.hash = std::hash<std::string_view>()(name);
    return ref;
  }

  static Operation operation(OpKind kind, std::string_view value = {}) {
    Operation made;
    made.kind = kind;
    made.key = key("k");
    made.value = Value::copied(value);
    return made;
  }
  static Operation set(std::string_view value) { return operation(OpKind::kSet, value); }
  static Operation put(std::string_view value) { return operation(OpKind::kPut, value); }
  static Operation read(uint8_t r = QuorumSpec::kAsConfigured) {
    Operation made = operation(OpKind::kRead);
    made.flags = op_flag::kWantState;
    made.quorum.r = r;
    return made;
  }
  static Operation typed(const calls::TypedCall& call) {
    return calls::operation_for(key("k"), call);
  }
  static Operation modify(calls::Change what, int64_t integer = 0, std::string_view value = {}) {
    Operation made = operation(OpKind::kModify, value);
    calls::set_change(&made, what, integer);
    return made;
  }

  /// Submits an operation and returns the token that identifies its reply.
  ClientToken submit(const Operation& asked,
                     coordinator::ConnectionId connection = coordinator::kNoConnection) {
    shard_.submit(++tokens_, asked, now, connection);
    run_leaders();
    return tokens_;
  }
  void run_leaders() {
    while (shard_.run_leaders(now) || shard_.wake_clients(now)) {
    }
  }
  void ack(const Sent& write, AckStatus status = AckStatus::kStored, const Dot& highest = {}) {
    const auto& replicate = std::get<Replicate>(write.message);
    shard_.receive(write.to, ReplicateAck{replicate.id, status, replicate.durability, highest},
                   now);
  }
  /// Answers a Fetch with what a replica that holds `state` would.
  void answer(const Sent& fetch, const State& state, FetchStatus status = FetchStatus::kOk) {
    const auto& asked = std::get<Fetch>(fetch.message);
    FetchReply reply;
    reply.id = asked.id;
    reply.status = status;
    std::string record;
    if (asked.full_state) {
      reply.has_record = true;
      record = state.never_written() ? std::string() : ports.records.add(state);
      reply.record = record;
    } else {
      reply.digest = digest(state);
    }
    shard_.receive(fetch.to, reply, now);
  }
  State state_in(const Sent& write) {
    State state;
    EXPECT_TRUE(ports.records.read(std::get<Replicate>(write.message).record, &state));
    return state;
  }
  /// Lets time pass, ticking as a driver would.
  void pass_ms(uint64_t ms) {
    for (uint64_t end_us = now.mono_us + ms * 1000; now.mono_us < end_us;) {
      now.mono_us += shard::Shard::kTickMs * 1000;
      now.cluster_ms += shard::Shard::kTickMs;
      shard_.tick(now);
      run_leaders();
    }
  }
  bool replied(ClientToken token) const { return ports.replied(token); }
  const Outcome& outcome(ClientToken token) const { return ports.outcome(token); }
  ActorId actor() { return shard_.replicas().at(kPartition).actor; }
  core::ReplicaState replica_state() { return shard_.replicas().at(kPartition).state; }
  shard::Shard& shard() { return shard_; }

  RecordingPorts ports;
  Now now{1'000'000, 1'700'000'000'000};
  bool tells_rounds = true;  // Whether install() answers reap round queries automatically.

 private:
  std::vector<NodeId> owners_;  // The owners of kPartition.
  std::vector<NodeId> others_;  // The owners of all other partitions.
  std::vector<membership::Move> moves_;
  Keyspaces keyspaces_;
  std::vector<membership::Layer> layers_;
  Epoch owners_epoch_ = kEpoch;
  bool is_leaving_ = false;
  core::ShardConfig config_;
  shard::Shard shard_;
  ClientToken tokens_ = 0;
  uint64_t epoch_ = 0;
};

/// Three of six replicas are up. No W is a majority then, so a SET never involves a leader.
class MinorityNode : public Node {
 public:
  MinorityNode() : Node({1, 2, 3, 4, 5, 6}) { shard().set_alive(4, false, now); }
};

/// Returns the state that a single SET with this dot produces.
inline State register_state(const Dot& dot, std::string_view value) {
  State state;
  NewVersion version;
  version.dot = dot;
  version.value = Value::copied(value);
  apply_register(state, dot, &version);
  return state;
}

inline State put_state(const Dot& dot, std::string_view value) {
  State state;
  NewVersion version;
  version.dot = dot;
  version.value = Value::copied(value);
  apply_put(state, ClientContext{}, dot, &version);
  return state;
}

inline Stamp stamp_ms_from(const Now& now, int64_t ms) {
  return stamp_at_ms(static_cast<uint64_t>(static_cast<int64_t>(now.cluster_ms) + ms));
}

/// Returns a move of kPartition to `owners`.
inline membership::Move move_to(std::vector<NodeId> owners,
                                membership::MovePhase phase = membership::MovePhase::kReadOld) {
  membership::Move move;
  move.partition = kPartition;
  move.phase = phase;
  move.new_replicas = std::move(owners);
  return move;
}

/// Answers a FetchRange with these keys.
inline void answer_range(Node& node, const Sent& asked,
                         const std::vector<std::pair<KeyRef, State>>& keys, bool done,
                         FetchStatus status = FetchStatus::kOk) {
  FetchRangeReply reply;
  reply.id = asked.as<FetchRange>()->id;
  reply.partition = asked.as<FetchRange>()->partition;
  reply.status = status;
  reply.done = done;
  std::vector<std::string> records;
  std::vector<RangeEntry> entries;
  records.reserve(keys.size());
  for (const auto& [key, state] : keys) {
    records.push_back(node.ports.records.add(state));
    entries.push_back({key, records.back()});
  }
  reply.entries = entries;
  node.shard().receive(asked.to, reply, node.now);
}

/// Returns the range requests for kPartition sent since the last call.
inline std::vector<Sent> range_requests(Node& node) {
  std::vector<Sent> result;
  for (const Sent& one : node.ports.take<FetchRange>()) {
    if (one.as<FetchRange>()->partition == kPartition) {
      result.push_back(one);
    }
  }
  return result;
}

/// Returns the state of one recent SET by an unrelated actor.
inline State some_state(const Node& node) {
  return register_state({stamp_ms_from(node.now, -5), 9}, "v");
}

inline std::string text(const Value& value) {
  return std::string(value.bytes());
}

}  // namespace kindred::node_test
