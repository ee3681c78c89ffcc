// Changes a keyspace's N while its keys are written and read (docs/design/membership.md).

#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "replication/membership/changes/move_driver.h"
#include "replication/membership/changes/ring_plan.h"
#include "tests/scenarios/reaping.h"
#include "tests/unit/node/exchange_world.h"

namespace kindred {

using namespace core;
using namespace membership;

namespace {

using exchange_test::kPartition;
using exchange_test::kPartitions;
using exchange_test::World;
using reaping_test::exchange;
using reaping_test::held;
using reaping_test::kLongAgoMs;

// The partition of the same slots in the keyspace's layer.
constexpr uint16_t kLayer = kPartitions + kPartition;

Operation operation_on(const KeyRef& key, OpKind kind, std::string_view value = {}) {
  Operation made;
  made.kind = kind;
  made.key = key;
  made.value = Value::borrowed(value);
  return made;
}

ClientToken submit(World& world, NodeId node, const Operation& operation) {
  world.peer(node).shard().submit(++world.tokens, operation, world.now);
  return world.tokens;
}

void set(World& world, NodeId node, const KeyRef& key, std::string_view value) {
  const ClientToken token = submit(world, node, operation_on(key, OpKind::kSet, value));
  world.settle();
  ASSERT_TRUE(world.peer(node).outcomes.contains(token));
  ASSERT_EQ(world.peer(node).outcomes.at(token).code, OutcomeCode::kOk);
}

std::string get(World& world, NodeId node, const KeyRef& key) {
  const ClientToken token = submit(world, node, operation_on(key, OpKind::kRead));
  world.settle();
  const auto outcome = world.peer(node).outcomes.find(token);
  if (outcome == world.peer(node).outcomes.end() || outcome->second.code != OutcomeCode::kOk) {
    return "no answer";
  }
  const State& state = outcome->second.state;
  return state.siblings.empty() ? "nil" : std::string(state.siblings.back().value.bytes());
}

/// Sets N for the keys that start with k in the configuration. 0 selects the cluster's default.
void set_replica_count(World& world, uint8_t replicas, uint8_t quorum = 0) {
  ++world.cluster_config.epoch;
  Keyspace keyspace;
  keyspace.pattern = "k*";
  keyspace.replicas = replicas;
  keyspace.read = quorum;
  keyspace.write = quorum;
  ASSERT_TRUE(put_keyspace(world.cluster_config.keyspaces, keyspace));
  ASSERT_TRUE(add_layers(&world.cluster_config));
  start_moves(&world.cluster_config);
}

Progress progress_of(World& world) {
  Progress progress;
  for (NodeId id = 1; id <= world.peers.size(); ++id) {
    progress[id] = world.peer(id).shard().progress();
  }
  return progress;
}

/// Advances the moves in a new epoch. Returns false if none can advance.
bool step(World& world) {
  const Progress progress = progress_of(world);
  ++world.cluster_config.epoch;
  if (!advance_moves(progress, 2, &world.cluster_config)) {
    --world.cluster_config.epoch;
    return false;
  }
  return true;
}

void install_everywhere(World& world) {
  world.install(world.cluster_config.flush_stamp);
}

/// Runs until no partition is moving, and calls `between` at each stage.
template <typename Between>
void move_on(World& world, Between between) {
  for (int stage = 0; stage < 20; ++stage) {
    world.pass_ms(200);
    world.settle();
    between(stage);
    if (!step(world)) {
      break;
    }
    install_everywhere(world);
  }
  world.pass_ms(500);
  world.settle();
  ASSERT_TRUE(world.cluster_config.moves.empty());
}

std::vector<NodeId> holders(World& world, const KeyRef& key) {
  std::vector<NodeId> nodes;
  for (NodeId id = 1; id <= world.peers.size(); ++id) {
    if (!held(world.peer(id), key).never_written()) {
      nodes.push_back(id);
    }
  }
  return nodes;
}

std::vector<NodeId> owners(const World& world, PartitionIndex partition) {
  const auto list = world.cluster_config.ring.owners(partition);
  std::vector<NodeId> nodes(list.begin(), list.end());
  std::sort(nodes.begin(), nodes.end());
  return nodes;
}

struct Change {
  uint32_t nodes;
  std::vector<uint8_t> replicas;  // The successive values of N.
};

class LayerScenarios : public testing::TestWithParam<Change> {};

// Writes before and during each change of N, and then reads from every node. Only replicas may hold
// the keys, and anti-entropy must find nothing to repair.
TEST_P(LayerScenarios, NoWriteIsLostWhileTheReplicaCountChanges) {
  World world(31, GetParam().nodes, 3);
  world.pulls_configs = true;
  const KeyRef other = record::make_key("other", kPartitions);
  set(world, 1, other, "stays");
  for (uint64_t i = 0; i < 5; ++i) {
    set(world, 1 + i % 3, world.key(i), "before");
  }
  uint64_t written = 5;
  std::vector<std::pair<uint64_t, std::string>> expected;
  for (uint64_t i = 1; i < 5; ++i) {
    expected.emplace_back(i, "before");
  }
  for (const uint8_t replicas : GetParam().replicas) {
    set_replica_count(world, replicas);
    if (testing::Test::HasFatalFailure()) {
      return;
    }
    install_everywhere(world);
    move_on(world, [&](int stage) {
      const std::string value = std::to_string(replicas) + " at " + std::to_string(stage);
      set(world, 1 + stage % 3, world.key(written), value);
      expected.emplace_back(written, value);
      ++written;
      EXPECT_EQ(get(world, 1 + (stage + 1) % 3, world.key(1)), "before");
    });
    if (testing::Test::HasFatalFailure()) {
      return;
    }
    const size_t wanted = std::min<size_t>(replicas == 0 ? 3 : replicas, GetParam().nodes);
    for (const auto& [number, value] : expected) {
      const KeyRef key = world.key(number);
      for (NodeId node = 1; node <= world.peers.size(); ++node) {
        EXPECT_EQ(get(world, node, key), value) << "at " << node;
      }
      EXPECT_EQ(holders(world, key), owners(world, kLayer));
      EXPECT_EQ(owners(world, kLayer).size(), wanted);
    }
    for (const NodeId id : owners(world, kLayer)) {
      LocalReplica& copy = world.peer(id).shard().replicas().at(kLayer);
      EXPECT_EQ(copy.count.live(world.now.cluster_ms), expected.size() + 1) << "at " << id;
      EXPECT_TRUE(copy.tree.is_exact());
      EXPECT_EQ(
          copy.tree.tree().root(),
          world.peer(owners(world, kLayer)[0]).shard().replicas().at(kLayer).tree.tree().root());
    }
    exchange(world);
    for (auto& peer : world.peers) {
      EXPECT_EQ(peer->shard().metrics().exchange_repairs, 0U);
      EXPECT_TRUE(peer->shard().transfers().empty());
    }
  }
  EXPECT_EQ(get(world, 2, other), "stays");
}

INSTANTIATE_TEST_SUITE_P(LocalReplicas, LayerScenarios,
                         testing::Values(Change{3, {1}}, Change{3, {2, 0, 1}}, Change{5, {5}},
                                         Change{5, {2, 5, 0, 4}}, Change{4, {5, 1}}));

// Replicas that know the new layer reject a request from a node that does not, and that node
// retries.
TEST(LayerScenarios, QuorumMustAgreeOnTheKeysPartition) {
  World world(32, 3);
  const KeyRef key = world.key(1);
  set(world, 1, key, "old");
  set_replica_count(world, 2);
  world.install_config(world.peer(2));
  world.install_config(world.peer(3));
  const ClientToken token = submit(world, 1, operation_on(key, OpKind::kSet, "new"));
  world.deliver_all();
  ASSERT_FALSE(world.peer(1).outcomes.contains(token)) << "two replicas reject the old epoch";
  world.install_config(world.peer(1));
  world.settle();
  ASSERT_TRUE(world.peer(1).outcomes.contains(token));
  EXPECT_EQ(world.peer(1).outcomes.at(token).code, OutcomeCode::kOk);
  EXPECT_EQ(get(world, 2, key), "new");
}

TEST(LayerScenarios, SplitReplicaInheritsTheBootstrapState) {
  World world(33, 3);
  set(world, 1, world.key(1), "v");
  world.peer(3).shard().replicas().at(kPartition).state = ReplicaState::kBootstrapping;
  set_replica_count(world, 2);
  world.install_config(world.peer(3));
  EXPECT_EQ(world.peer(3).shard().replicas().at(kLayer).state, ReplicaState::kBootstrapping);
  EXPECT_EQ(world.peer(3).shard().replicas().at(kPartition).state, ReplicaState::kBootstrapping);
  world.install_config(world.peer(1));
  EXPECT_EQ(world.peer(1).shard().replicas().at(kLayer).state, ReplicaState::kBootstrapped);
}

// A node that knows the new layer omits its keys from the original partition's pages. A replica
// that bootstrapped from those pages would lack the keys, yet count as complete in both partitions.
TEST(LayerScenarios, BootstrapRejectsPagesWithoutTheLayersKeys) {
  World world(36, 3);
  const KeyRef key = world.key(1);
  ++world.cluster_config.epoch;
  start_moves(&world.cluster_config);
  ASSERT_TRUE(world.cluster_config.moves.empty()) << "the ring is already balanced";
  install_everywhere(world);
  set(world, 1, key, "v");
  set_replica_count(world, 4);
  world.peer(3).shard().found_corrupt(key);
  world.install_config(world.peer(1));
  world.install_config(world.peer(2));
  world.pass_ms(200);
  EXPECT_EQ(world.peer(3).shard().replicas().at(kPartition).state, ReplicaState::kBootstrapping);
  world.install_config(world.peer(3));
  world.pass_ms(200);
  EXPECT_EQ(world.peer(3).shard().replicas().at(kPartition).state, ReplicaState::kBootstrapped);
  EXPECT_EQ(world.peer(3).shard().replicas().at(kLayer).state, ReplicaState::kBootstrapped);
  EXPECT_FALSE(held(world.peer(3), key).never_written());
}

TEST(LayerScenarios, KeyIsCountedInItsNewPartitionAfterASplit) {
  World world(34, 3);
  const KeyRef key = world.key(1);
  set(world, 1, key, "v");
  set_replica_count(world, 4);
  install_everywhere(world);
  world.pass_ms(200);
  set(world, 1, key, "w");
  for (auto& peer : world.peers) {
    LocalReplicas& replicas = peer->shard().replicas();
    EXPECT_EQ(replicas.at(kPartition).tree.tree().keys(), 0U);
    EXPECT_EQ(replicas.at(kLayer).tree.tree().keys(), 1U);
    EXPECT_EQ(replicas.at(kLayer).count.live(world.now.cluster_ms), 1U);
    EXPECT_EQ(replicas.at(kPartition).count.live(world.now.cluster_ms), 0U);
  }
}

// A node that restarts between the split and the next reap round must still reject reaped data.
TEST(LayerScenarios, NewLayerInheritsTheRoundMark) {
  World world(35, 3);
  const Round agreed = stamp_at_ms(kLongAgoMs);
  const KeyRef mark = KeyRef::round_mark(kPartition, kPartitions);
  State state;
  state.context.raise(1, agreed);
  state.context.raise(2, agreed);
  for (NodeId id = 1; id <= 3; ++id) {
    world.peer(id).hold(mark, state, world.now);
  }
  set_replica_count(world, 2);
  install_everywhere(world);
  const auto mark_of = [&](NodeId id, uint16_t partition) {
    return world.peer(id).shard().replicas().at(partition).mark;
  };
  EXPECT_EQ(mark_of(1, kLayer).round, agreed);
  world.restart(1);
  EXPECT_EQ(mark_of(1, kLayer).round, agreed);
  EXPECT_EQ(mark_of(1, kLayer).clean, agreed);
  // After the split, each partition has its own reap rounds.
  const State old = world.state(5, kLongAgoMs, "deleted long ago");
  State tombstone = old;
  apply_register(tombstone, {stamp_at_ms(kLongAgoMs + 1), 6}, nullptr);
  move_on(world, [](int) {});
  const KeyRef key = world.key(1);
  const std::vector<NodeId> holding = owners(world, kLayer);
  for (const NodeId id : holding) {
    Replicate write;
    write.id = 1;
    write.key = key;
    write.key.partition = kLayer;
    write.epoch = world.cluster_config.epochs[kLayer];
    write.rounds = {agreed, agreed};
    std::string record;
    record::encode_record(key, tombstone, &record);
    write.record = record;
    world.peer(id).shard().receive(holding[0], write, world.now);
  }
  world.settle();
  for (auto& one : world.peers) {
    ShardConfig config;
    config.tombstone_grace_ms = 50;
    one->configure(config);
  }
  reaping_test::reap(world);
  EXPECT_TRUE(holders(world, key).empty());
  EXPECT_GT(mark_of(holding[0], kLayer).round, agreed);
  EXPECT_EQ(mark_of(holding[0], kPartition).round, agreed);
  const Round later = mark_of(holding[0], kLayer).round;
  std::erase_if(world.peer(holding[0]).engine(),
                [](const auto& record) { return record.second.empty(); });
  world.restart(holding[0]);
  EXPECT_EQ(mark_of(holding[0], kLayer).round, later);
  EXPECT_EQ(mark_of(holding[0], kPartition).round, agreed);
}

// While the preference list is longer than the new N, the new R is too small to overlap the write
// quorums.
TEST(LayerScenarios, ReadQuorumsOverlapWritesWhileNShrinks) {
  World world(37, 5, 3);
  const KeyRef key = world.key(1);
  set_replica_count(world, 5, 3);
  install_everywhere(world);
  move_on(world, [](int) {});
  world.is_cut = [](NodeId from, NodeId to) { return (from <= 3) != (to <= 3); };
  set(world, 1, key, "v");
  set_replica_count(world, 3, 2);
  install_everywhere(world);
  EXPECT_EQ(world.cluster_config.find_move(kLayer)->phase, MovePhase::kReadOld);
  const ClientToken token = submit(world, 5, operation_on(key, OpKind::kRead));
  world.pass_ms(3'000);
  ASSERT_TRUE(world.peer(5).outcomes.contains(token));
  EXPECT_EQ(world.peer(5).outcomes.at(token).code, OutcomeCode::kNoQuorumRead)
      << "nodes 4 and 5 have nothing";
  world.is_cut = nullptr;
  world.pass_ms(6'000);
  move_on(world, [](int) {});
  EXPECT_EQ(get(world, 5, key), "v");
}

// The key's partition cannot shrink yet, as if other partitions were still moving. Among five
// replicas, two quorums of the new W would not overlap, so an earlier SET could hide a later one.
TEST(LayerScenarios, WriteQuorumsOverlapBeforeNShrinks) {
  World world(39, 5, 3);
  const KeyRef key = world.key(1);
  set_replica_count(world, 5, 3);
  install_everywhere(world);
  move_on(world, [](int) {});
  ++world.cluster_config.epoch;
  Keyspace keyspace;
  keyspace.pattern = "k*";
  keyspace.replicas = keyspace.read = keyspace.write = 2;
  ASSERT_TRUE(put_keyspace(world.cluster_config.keyspaces, keyspace));
  ASSERT_TRUE(add_layers(&world.cluster_config));
  install_everywhere(world);
  world.is_cut = [](NodeId from, NodeId to) { return (from <= 3) != (to <= 3); };
  const ClientToken of_three = submit(world, 1, operation_on(key, OpKind::kSet, "v"));
  const ClientToken of_two = submit(world, 5, operation_on(key, OpKind::kSet, "w"));
  world.pass_ms(3'000);
  ASSERT_TRUE(world.peer(1).outcomes.contains(of_three));
  EXPECT_EQ(world.peer(1).outcomes.at(of_three).code, OutcomeCode::kOk);
  ASSERT_TRUE(world.peer(5).outcomes.contains(of_two));
  EXPECT_EQ(world.peer(5).outcomes.at(of_two).code, OutcomeCode::kNoQuorumWrite);
}

void gone(World& world, NodeId node) {
  world.is_cut = [node](NodeId from, NodeId to) { return from == node || to == node; };
  for (NodeId id = 1; id <= world.peers.size(); ++id) {
    world.peer(id).shard().set_alive(node, false, world.now);
  }
}

// One of the W replicas that hold a write is removed, and then N is lowered to the remaining
// number. A read quorum of the new N could miss the write.
TEST(LayerScenarios, LoweringNAfterARemovalLosesNoWrite) {
  World world(38, 4, 2);
  const KeyRef key = world.key(1);
  set_replica_count(world, 4);
  install_everywhere(world);
  move_on(world, [](int) {});
  const State held = world.state(5, kLongAgoMs, "10");
  for (const NodeId id : {3, 4}) {
    Replicate write;
    write.id = 1;
    write.key = key;
    write.key.partition = kLayer;
    write.epoch = world.cluster_config.epochs[kLayer];
    std::string record;
    record::encode_record(key, held, &record);
    write.record = record;
    world.peer(id).shard().receive(id, write, world.now);
  }
  gone(world, 4);
  ++world.cluster_config.epoch;
  StagedChange removal;
  removal.kind = ChangeKind::kRemove;
  removal.node = 4;
  ASSERT_TRUE(apply_change(removal, false, &world.cluster_config));
  start_moves(&world.cluster_config);
  install_everywhere(world);
  gone(world, 4);
  move_on(world, [](int) {});
  set_replica_count(world, 3);
  install_everywhere(world);
  gone(world, 4);
  // Only node 3 has the write, and it is unresponsive. A command must not succeed without it.
  world.is_cut = [](NodeId from, NodeId to) { return from >= 3 || to >= 3; };
  Operation increment = operation_on(key, OpKind::kModify);
  calls::set_change(&increment, StringCall::kIncrement);
  const ClientToken alone = submit(world, 1, increment);
  world.pass_ms(3'000);
  ASSERT_TRUE(world.peer(1).outcomes.contains(alone));
  EXPECT_NE(world.peer(1).outcomes.at(alone).code, OutcomeCode::kOk);
  gone(world, 4);
  world.pass_ms(6'000);
  move_on(world, [](int) {});
  // Once all replicas have exchanged their data, a quorum of the new N is enough.
  world.is_cut = [](NodeId from, NodeId to) { return from >= 3 || to >= 3; };
  const ClientToken token = submit(world, 1, increment);
  world.pass_ms(3'000);
  ASSERT_TRUE(world.peer(1).outcomes.contains(token));
  EXPECT_EQ(world.peer(1).outcomes.at(token).code, OutcomeCode::kOk);
  EXPECT_EQ(world.peer(1).outcomes.at(token).integer, 11);
}

// Layers with undeliverable hints must not delay the hints of other partitions.
TEST(LayerScenarios, HintsOfAllPartitionsAreDeliveredAtOnce) {
  World world(39, 3);
  set_replica_count(world, 2);
  install_everywhere(world);
  move_on(world, [](int) {});
  gone(world, 3);
  std::vector<std::string> names;
  for (int i = 0; i < 40; ++i) {
    names.push_back("other" + std::to_string(i));
    submit(world, 1, operation_on(record::make_key(names.back(), kPartitions), OpKind::kPut, "v"));
    world.settle();
  }
  world.pass_ms(2'000);
  const auto hints = [&world] {
    return world.peer(1).shard().hints().pending_count() +
           world.peer(2).shard().hints().pending_count();
  };
  ASSERT_EQ(hints(), 40U);
  world.is_cut = nullptr;
  world.peer(1).shard().set_alive(3, true, world.now);
  world.peer(2).shard().set_alive(3, true, world.now);
  world.pass_ms(500);
  EXPECT_EQ(hints(), 0U);
}

// A node that held none of the keys cannot hold reaped data, so its acknowledgements count
// immediately.
TEST(LayerScenarios, NewReplicaInALayerIsNotErasedFirst) {
  World world(47, 4, 3);
  const Round agreed = stamp_at_ms(kLongAgoMs);
  State state;
  state.context.raise(1, agreed);
  state.context.raise(2, agreed);
  for (const NodeId id : world.cluster_config.ring.owners(kPartition)) {
    world.peer(id).hold(KeyRef::round_mark(kPartition, kPartitions), state, world.now);
  }
  set_replica_count(world, 4);
  const Move* move = world.cluster_config.find_move(kLayer);
  ASSERT_NE(move, nullptr);
  shard::Shard& arriving = world.peer(move->new_replicas.back()).shard();
  ASSERT_EQ(arriving.replicas().at(kPartition).state, ReplicaState::kNone);
  install_everywhere(world);
  world.deliver_all();
  EXPECT_TRUE(arriving.replicas().at(kLayer).knows_round);
  EXPECT_EQ(arriving.replicas().at(kLayer).mark.round, agreed);
  EXPECT_EQ(arriving.replicas().at(kLayer).state, ReplicaState::kArriving);
  world.pass_ms(200);
  ASSERT_TRUE(step(world)) << "the keys are transferred to their new log before they move";
  install_everywhere(world);
  world.pass_ms(200);
  EXPECT_EQ(arriving.replicas().at(kLayer).state, ReplicaState::kBootstrapped);
  EXPECT_EQ(arriving.metrics().emptied_replicas, 0U);
}

// If a key moves to a new layer while its hint waits for the engine, that layer's reap rounds apply
// to the hint.
TEST(LayerScenarios, HintPendingDuringASplitObeysTheNewLayersRounds) {
  World world(40, 4, 3);
  const KeyRef key = world.key(1);
  Replicate hint;
  hint.id = 1;
  hint.key = key;
  hint.key.hint_for = 3;
  std::string record;
  record::encode_record(key, world.state(5, kLongAgoMs, "v"), &record);
  hint.record = record;
  world.pending_loads_of_100 = 100;
  world.peer(4).shard().receive(1, hint, world.now);
  set_replica_count(world, 2);
  install_everywhere(world);
  RoundCall bar;
  bar.id = 1;
  bar.part = RoundStep::kFenceHints;
  bar.partition = kLayer;
  bar.config_version = world.cluster_config.epoch;
  bar.epoch = world.cluster_config.epochs[kLayer];
  bar.round = stamp_at_ms(world.now.cluster_ms);
  world.peer(4).shard().receive(1, bar, world.now);
  ASSERT_EQ(world.peer(4).shard().replicas().at(kLayer).mark.hint_round_min, bar.round);
  world.deliver_all();
  EXPECT_EQ(world.peer(4).shard().hints().pending_count(), 0U)
      << "the node has reported having no hints";
}

}  // namespace
}  // namespace kindred
