// Checks that deleted data does not reappear after its tombstone is reaped
// (docs/design/repair.md).

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "replication/causal/counter.h"
#include "replication/causal/write.h"
#include "replication/ring/slot.h"
#include "tests/scenarios/reaping.h"
#include "tests/unit/node/exchange_world.h"

namespace kindred {
namespace {

using exchange_test::kPartition;
using exchange_test::kPartitions;
using exchange_test::Peer;
using exchange_test::World;
using reaping_test::exchange;
using reaping_test::held;
using reaping_test::hold_everywhere;
using reaping_test::kLongAgoMs;
using reaping_test::reap;
using reaping_test::stored_name;

constexpr uint64_t kAfterGraceMs = core::ShardConfig{}.tombstone_grace_ms + 1;
constexpr NodeId kDriver = 1;  // the first of every preference list
constexpr ActorId kDeadActor = 5;
constexpr ActorId kDeleter = 6;

void pass(World& world, uint64_t ms) {
  world.now.cluster_ms += ms;
  world.now.mono_us += ms * 1000;
}

/// A value that kDeadActor wrote long ago.
State old_value(World& world) {
  return world.state(kDeadActor, kLongAgoMs, "deleted long ago");
}

/// Returns the tombstone that deletes old_value().
State tombstone(World& world) {
  State state = old_value(world);
  ClientContext all;
  all.covered = state.context;
  apply_put(state, all, {stamp_at_ms(kLongAgoMs + 1), kDeleter}, nullptr);
  EXPECT_TRUE(state.siblings.empty());
  return state;
}

/// Returns a value whose context has many retired actors, including kDeadActor.
State crowded(World& world) {
  State state = tombstone(world);
  for (ActorId actor = 20; actor < 40; ++actor) {
    state.context.raise(actor, stamp_at_ms(kLongAgoMs + actor));
  }
  NewVersion version;
  version.dot = {stamp_at_ms(kLongAgoMs + 50), 30};
  version.value = Value::copied("value");
  apply_put(state, ClientContext{}, version.dot, &version);
  return state;
}

bool has(Peer& peer, const KeyRef& key) {
  const auto place = peer.engine().find(stored_name(key));
  return place != peer.engine().end() && !place->second.empty();
}

/// Delivers `state` as if a replica at `rounds` had sent it.
void deliver(World& world, NodeId to, const KeyRef& key, const State& state, Rounds rounds) {
  std::string record;
  record::encode_record(key, state, &record);
  Replicate late;
  late.id = 77;
  late.rounds = rounds;
  late.epoch = world.peer(to).shard().cluster().epoch_of(kPartition);
  late.key = key;
  late.record = record;
  world.peer(to).shard().receive(2, late, world.now);
  world.settle();
}

/// Marks a node as up or down at the other nodes.
void set_seen(World& world, NodeId node, bool alive) {
  for (NodeId id = 1; id <= 3; ++id) {
    if (id != node) {
      world.peer(id).shard().set_alive(node, alive, world.now);
    }
  }
}

void submit(World& world, NodeId at, OpKind kind, const KeyRef& key) {
  Operation operation;
  operation.kind = kind;
  operation.key = key;
  operation.value = Value::borrowed("value");
  operation.modification = Modification::kDelete;  // Used only by kModify.
  world.peer(at).shard().submit(1, operation, world.now);
  world.settle();
}

const core::ShardMetrics& metrics(World& world, NodeId id) {
  return world.peer(id).shard().metrics();
}

// A delayed frame, duplicate or read repair is rejected once the tombstone has been reaped.
TEST(ReapScenarios, LateFrameDoesNotRestoreADeletedKey) {
  World world(1, /*nodes=*/3);
  const KeyRef key = world.key(1);
  hold_everywhere(world, key, tombstone(world));
  reap(world);
  EXPECT_EQ(metrics(world, kDriver).reap_rounds, 1U);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_FALSE(has(world.peer(id), key));
    EXPECT_EQ(metrics(world, id).reaped_keys, 1U);
    deliver(world, id, key, old_value(world), Rounds{});
    EXPECT_FALSE(has(world.peer(id), key)) << "at node " << id;
  }
  exchange(world);
  EXPECT_FALSE(has(world.peer(1), key));
}

TEST(ReapScenarios, TombstonesAreReapedEarlyOnceTheyOutnumberTheLiveKeys) {
  World world(1, /*nodes=*/3);
  const auto change = [&world](OpKind kind, uint32_t begin, uint32_t end) {
    for (uint32_t number = begin; number < end; ++number) {
      submit(world, 1, kind, world.key(number));
    }
    world.pass_ms(6000);
    world.now.cluster_ms += 6000;
    reap(world);
  };
  change(OpKind::kPut, 0, 100);
  Operation wait;
  wait.kind = OpKind::kWaitForReplicas;
  wait.key = world.key(0);
  wait.replicas_wanted = 2;
  wait.context.covered.add_dot(held(world.peer(1), wait.key).siblings.front().dot);
  change(OpKind::kModify, 0, 40);
  EXPECT_EQ(metrics(world, 3).reaped_keys, 0U);
  change(OpKind::kModify, 40, 90);
  EXPECT_EQ(metrics(world, 3).reaped_keys, 90U);

  // A write that has left no trace still counts as replicated.
  world.peer(1).shard().submit(2, wait, world.now);
  world.pass_ms(900);
  EXPECT_EQ(world.peer(1).outcomes.at(2).integer, 2);
}

TEST(ReapScenarios, AReplicaWithoutRoomTakesOnlyDeletions) {
  World world(1, /*nodes=*/3);
  world.peer(3).shard().set_deleting_only(true);
  for (uint32_t number = 0; number < 30; ++number) {
    if (number % 3 != 1) {
      world.peer(3).hold(world.key(number), old_value(world), world.now);
    }
    const State larger = world.state(9, kLongAgoMs + 9, "a value that takes more space");
    for (NodeId id = 1; id <= 2; ++id) {
      world.peer(id).hold(world.key(number), number % 3 == 0 ? tombstone(world) : larger,
                          world.now);
    }
  }
  world.peer(3).shard().start_anti_entropy(world.now);
  world.settle();
  for (uint32_t number = 0; number < 30; ++number) {
    EXPECT_EQ(held(world.peer(3), world.key(number)).siblings.size(), number % 3 == 2 ? 1U : 0U);
  }
  world.peer(3).shard().set_deleting_only(false);
  exchange(world);
  EXPECT_TRUE(has(world.peer(3), world.key(1)));
}

State expired_value(World& world) {
  State state = tombstone(world);
  NewVersion version;
  version.dot = {stamp_at_ms(kLongAgoMs + 2), kDeleter};
  version.value = Value::copied("a value that is larger than the old one");
  version.expire_at_ms = kLongAgoMs + 3;
  apply_put(state, ClientContext{}, version.dot, &version);
  return state;
}

void take_room(World& world, NodeId full) {
  world.peer(full).shard().set_deleting_only(true);
  for (NodeId id = 1; id <= 3; ++id) {
    world.peer(id).shard().set_refusing({full});
  }
}

TEST(ReapScenarios, KeysAreReapedAlthoughAReplicaWithoutRoomHasMissedThem) {
  for (NodeId full = 1; full <= 3; ++full) {
    World world(1, /*nodes=*/3);
    world.peer(full).hold(world.key(3), old_value(world), world.now);
    take_room(world, full);
    for (const NodeId id : {full % 3 + 1, (full + 1) % 3 + 1}) {
      world.peer(id).hold(world.key(1), tombstone(world), world.now);
      world.peer(id).hold(world.key(2), expired_value(world), world.now);
      world.peer(id).hold(world.key(3), expired_value(world), world.now);
    }
    exchange(world);
    reap(world);
    for (NodeId id = 1; id <= 3; ++id) {
      EXPECT_EQ(metrics(world, id).reaped_keys, id == full ? 1U : 3U) << id << " beside " << full;
    }
    world.peer(full).shard().set_deleting_only(false);
    deliver(world, full, world.key(1), old_value(world), Rounds{});
    EXPECT_FALSE(has(world.peer(full), world.key(1)));
  }
}

TEST(ReapScenarios, ATombstoneStaysIfItsValueReachesAReplicaThatVotedWithoutIt) {
  World world(1, /*nodes=*/3);
  const KeyRef key = world.key(1);
  take_room(world, 3);
  world.peer(1).hold(key, tombstone(world), world.now);
  world.peer(2).hold(key, tombstone(world), world.now);
  world.observe = [&](NodeId, const Message& message) {
    const auto* call = std::get_if<RoundCall>(&message);
    if (call != nullptr && call->part == RoundStep::kFenceHints && !has(world.peer(3), key)) {
      world.peer(3).hold(key, old_value(world), world.now);
    }
  };
  reap(world);
  EXPECT_TRUE(has(world.peer(3), key));
  world.peer(3).shard().set_deleting_only(false);
  exchange(world);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_EQ(held(world.peer(id), key), tombstone(world)) << "at node " << id;
  }
}

TEST(ReapScenarios, AConfirmationFromAnEarlierConfigurationCommitsNothing) {
  World world(1, /*nodes=*/3);
  take_room(world, 3);
  world.peer(1).hold(world.key(1), tombstone(world), world.now);
  world.peer(2).hold(world.key(1), tombstone(world), world.now);
  std::optional<RoundCall> delayed;
  world.drops = [&](NodeId, NodeId, const Message& message) {
    const auto* call = std::get_if<RoundCall>(&message);
    if (call != nullptr && call->part == RoundStep::kConfirm) {
      delayed = *call;
      delayed->items = {};
    }
    return delayed.has_value();
  };
  reap(world);
  ASSERT_TRUE(delayed);
  world.cluster_config.epochs.assign(kPartitions, ++world.cluster_config.epoch);
  world.install_config(world.peer(3));
  world.peer(3).shard().receive(1, *delayed, world.now);
  world.settle();
  EXPECT_EQ(world.peer(3).shard().replicas().at(kPartition).mark.round, 0U);
}

TEST(ReapScenarios, ACounterThatAReplicaHasNoRoomForDoesNotBlockReaping) {
  World world(1, /*nodes=*/3);
  take_room(world, 3);
  State counter;
  for (ActorId actor = 20; actor < 40; ++actor) {
    const Dot write{stamp_at_ms(kLongAgoMs), actor};
    string_counter(counter).increment(write, ExactSum(1), {}, kLongAgoMs).apply_as(write, &counter);
  }
  ASSERT_TRUE(needs_folding(counter));
  for (NodeId id = 1; id <= 2; ++id) {
    world.peer(id).hold(world.key(1), counter, world.now);
    world.peer(id).hold(world.key(2), tombstone(world), world.now);
  }
  reap(world);
  EXPECT_FALSE(has(world.peer(1), world.key(2)));
}

TEST(ReapScenarios, ATombstoneStaysIfMostReplicasHaveMissedIt) {
  World world(1, /*nodes=*/3);
  world.peer(1).hold(world.key(1), tombstone(world), world.now);
  world.peer(2).shard().set_deleting_only(true);
  world.peer(3).shard().set_deleting_only(true);
  reap(world);
  EXPECT_TRUE(has(world.peer(1), world.key(1)));
}

TEST(ReapScenarios, AVoteThatALaterRoundHasOvertakenIsRefused) {
  World world(1, /*nodes=*/3);
  const KeyRef key = world.key(1);
  hold_everywhere(world, key, tombstone(world));
  std::optional<RoundCall> first;
  std::vector<ReapItem> items;
  world.drops = [&](NodeId, NodeId to, const Message& message) {
    const auto* call = std::get_if<RoundCall>(&message);
    if (call != nullptr && to == 3 && !first) {
      first = *call;
      items = {{key, call->items.front().digest, true}};
    }
    return call != nullptr && to == 3;
  };
  reap(world);
  ASSERT_TRUE(first);
  first->items = items;
  RoundCall second = *first;
  second.items = {};
  ++second.id;
  ++second.round;
  std::map<MessageId, RoundStatus> votes;
  world.observe = [&](NodeId, const Message& message) {
    if (const auto* reply = std::get_if<RoundReply>(&message); reply != nullptr) {
      votes[reply->id] = reply->status;
    }
  };
  world.pending_loads_of_100 = 100;
  world.peer(3).shard().receive(1, *first, world.now);
  world.peer(3).shard().receive(2, second, world.now);
  world.settle();
  EXPECT_EQ(votes.at(second.id), RoundStatus::kOk);
  EXPECT_EQ(votes.at(first->id), RoundStatus::kNotNow);
}

TEST(ReapScenarios, AHintStaysWhileABackupMakesItsCheckpoints) {
  World world(17, /*nodes=*/3);
  shard::Shard& holder = world.peer(2).shard();
  holder.set_alive(3, false, world.now);
  submit(world, 2, OpKind::kPut, world.key(2));
  holder.set_alive(3, true, world.now);
  holder.pause_procedures({1, 2, 3});
  world.pass_ms(200);
  EXPECT_EQ(holder.hints().pending_count(), 1U);
  holder.resume_procedures();
  world.pass_ms(10'000);
  EXPECT_EQ(holder.hints().pending_count(), 0U);
}

// A replica that has reaped a tombstone does not take it back from one that has not.
TEST(ReapScenarios, ReapedTombstoneIsNotStoredAgain) {
  World world(2, /*nodes=*/3);
  const KeyRef key = world.key(1);
  hold_everywhere(world, key, tombstone(world));
  reap(world);
  const Rounds rounds = {0, world.peer(1).shard().replicas().at(kPartition).mark.round};
  deliver(world, 1, key, tombstone(world), rounds);  // The sender has voted but not yet reaped.
  EXPECT_FALSE(has(world.peer(1), key));
  exchange(world);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_FALSE(has(world.peer(id), key));
    EXPECT_EQ(metrics(world, id).exchange_repairs, 0U);
  }
}

// A crash between storing the mark and dropping the tombstone leaves it on one replica. A later
// round reaps it.
TEST(ReapScenarios, TombstoneThatSurvivesACrashIsReapedLater) {
  World world(11, /*nodes=*/3);
  const KeyRef key = world.key(1);
  hold_everywhere(world, key, tombstone(world));
  reap(world);
  world.peer(3).hold(key, tombstone(world), world.now);
  reap(world);  // The other replicas forget which keys they reaped.
  exchange(world);
  // A replica without tombstones is not scanned again for this long.
  pass(world, core::ShardConfig{}.tombstone_grace_ms);
  reap(world);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_FALSE(has(world.peer(id), key)) << "at node " << id;
  }
  const uint64_t repairs = metrics(world, 3).exchange_repairs;
  exchange(world);
  EXPECT_EQ(metrics(world, 3).exchange_repairs, repairs);
}

// A node is restored from an old backup without noticing it.
TEST(ReapScenarios, ReplicaFromBeforeARoundIsErasedBeforeItMerges) {
  World world(3, /*nodes=*/3);
  const KeyRef key = world.key(1);
  const KeyRef other = world.key(2);
  hold_everywhere(world, key, tombstone(world));
  hold_everywhere(world, other, world.state(9, kLongAgoMs, "kept"));
  reap(world);
  ASSERT_FALSE(has(world.peer(3), key));
  world.peers[2] = std::make_unique<Peer>(world, 3);
  world.install_at(world.peer(3), 1);
  world.peer(3).hold(key, old_value(world), world.now);
  world.settle();
  exchange(world);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_FALSE(has(world.peer(id), key)) << "at node " << id;
    EXPECT_TRUE(has(world.peer(id), other)) << "at node " << id;
  }
  EXPECT_EQ(metrics(world, 3).emptied_replicas, 1U);
  EXPECT_EQ(world.peer(3).shard().replicas().at(kPartition).state,
            core::ReplicaState::kBootstrapped);
}

// With `durability none`, the engine may fail to store an acknowledged tombstone. The deleted value
// then reappears on a replica that has already voted.
TEST(ReapScenarios, FailedTombstoneStoreInvalidatesTheVote) {
  World world(13, /*nodes=*/3);
  const KeyRef key = world.key(1);
  hold_everywhere(world, key, tombstone(world));
  reap(world);
  Peer& unlucky = world.peer(3);
  ASSERT_NE(unlucky.shard().replicas().at(kPartition).mark.clean, 0U);
  const State shown = old_value(world);
  record::encode_record(key, shown, &unlucky.engine()[stored_name(key)]);
  unlucky.shard().lost(key, /*was_promised=*/true, tombstone(world), &shown, world.now);
  EXPECT_EQ(unlucky.shard().replicas().at(kPartition).mark.clean, 0U);
  world.settle();
  exchange(world);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_FALSE(has(world.peer(id), key)) << "at node " << id;
  }
  EXPECT_EQ(unlucky.shard().replicas().at(kPartition).state, core::ReplicaState::kBootstrapped);
  EXPECT_EQ(metrics(world, 3).emptied_replicas, 1U);
}

// Salvaging damaged files can lose a key, but never restores an older version. The mark alone makes
// the replica reject data from before the round.
TEST(ReapScenarios, SalvagedReplicaStillRejectsReapedData) {
  World world(14, /*nodes=*/3);
  const KeyRef key = world.key(1);
  hold_everywhere(world, key, tombstone(world));
  reap(world);
  const KeyRef mark = KeyRef::round_mark(kPartition, kPartitions);
  const State kept = held(world.peer(3), mark);
  world.peers[2] = std::make_unique<Peer>(world, 3);
  world.install_at(world.peer(3), 1);
  world.peer(3).hold(mark, kept, world.now);
  deliver(world, 3, key, old_value(world), Rounds{});
  EXPECT_FALSE(has(world.peer(3), key));
  exchange(world);
  EXPECT_FALSE(has(world.peer(1), key));
  EXPECT_EQ(metrics(world, 3).emptied_replicas, 0U);
}

// A node that holds a hint goes down, and the key is deleted. If the tombstone were reaped, the
// hint would restore the value (https://github.com/scylladb/scylladb/issues/23712). Reap rounds
// therefore wait for the node.
TEST(ReapScenarios, HintOfAReturningNodeDoesNotRestoreADeletedKey) {
  World world(4, /*nodes=*/3);
  const KeyRef key = world.key(1);
  set_seen(world, 3, false);
  submit(world, 2, OpKind::kPut, key);
  ASSERT_EQ(world.peer(2).shard().hints().pending_count(), 1U);
  set_seen(world, 2, false);
  world.peer(1).shard().set_alive(3, true, world.now);
  submit(world, 1, OpKind::kModify, key);
  pass(world, kAfterGraceMs);
  exchange(world);
  reap(world);
  EXPECT_EQ(metrics(world, kDriver).reap_rounds, 0U);
  EXPECT_EQ(metrics(world, kDriver).reap_waiting, 1U);
  EXPECT_EQ(metrics(world, kDriver).reap_held_up_by, 2U);
  EXPECT_TRUE(held(world.peer(3), key).siblings.empty());

  set_seen(world, 2, true);
  world.peer(2).shard().set_alive(3, true, world.now);
  world.pass_ms(1000);  // until the logs are truncated
  exchange(world);
  reap(world);
  EXPECT_EQ(metrics(world, kDriver).reap_rounds, 1U);
  EXPECT_EQ(metrics(world, kDriver).reap_waiting, 0U);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_FALSE(has(world.peer(id), key)) << "at node " << id;
    EXPECT_EQ(world.peer(id).shard().hints().pending_count(), 0U);
  }
}

// A hint may predate the tombstone, so it delays the round even if all members are reachable.
TEST(ReapScenarios, PendingHintDelaysTheRound) {
  World world(17, /*nodes=*/3);
  const KeyRef key = world.key(1);
  hold_everywhere(world, key, tombstone(world));
  world.peer(2).shard().set_alive(3, false, world.now);
  submit(world, 2, OpKind::kPut, world.key(2));
  ASSERT_EQ(world.peer(2).shard().hints().pending_count(), 1U);
  reap(world);
  EXPECT_EQ(metrics(world, kDriver).reap_rounds, 0U);
  EXPECT_EQ(metrics(world, kDriver).reap_waiting, 1U);
  EXPECT_EQ(metrics(world, kDriver).reap_held_up_by, 2U);
  EXPECT_TRUE(has(world.peer(1), key));

  world.peer(2).shard().set_alive(3, true, world.now);
  world.settle();
  ASSERT_EQ(world.peer(2).shard().hints().pending_count(), 0U);
  reap(world);
  EXPECT_EQ(metrics(world, kDriver).reap_rounds, 1U);
  EXPECT_EQ(metrics(world, kDriver).reap_waiting, 0U);
  EXPECT_FALSE(has(world.peer(1), key));
}

TEST(ReapScenarios, HintsForAReplicaWithoutRoomGoToTheOthersAndDoNotDelayTheRound) {
  World world(17, /*nodes=*/3);
  hold_everywhere(world, world.key(1), tombstone(world));
  world.peer(2).shard().set_alive(3, false, world.now);
  submit(world, 2, OpKind::kPut, world.key(2));
  ASSERT_EQ(world.peer(2).shard().hints().pending_count(), 1U);
  take_room(world, 3);
  world.peer(2).shard().set_alive(3, true, world.now);
  world.settle();
  reap(world);
  EXPECT_EQ(metrics(world, kDriver).reaped_keys, 1U);
  EXPECT_TRUE(has(world.peer(1), world.key(2)) && has(world.peer(2), world.key(2)));
}

// In KeyDB, a key that was deleted while a node was down reappeared when the node returned
// (https://github.com/Snapchat/KeyDB/issues/83, https://github.com/Snapchat/KeyDB/issues/390).
TEST(ReapScenarios, ANodeThatWasDownWhileAKeyWasDeletedDoesNotBringItBack) {
  World world(15, /*nodes=*/3);
  const KeyRef key = world.key(1);
  hold_everywhere(world, key, old_value(world));
  set_seen(world, 3, false);
  submit(world, 1, OpKind::kModify, key);
  pass(world, kAfterGraceMs);
  reap(world);
  EXPECT_TRUE(held(world.peer(1), key).siblings.empty()) << "kept for as long as the node is away";
  EXPECT_EQ(metrics(world, kDriver).reap_held_up_by, 3U);

  world.peers[2] = std::make_unique<Peer>(world, 3);
  world.install_at(world.peer(3), 1);
  world.peer(3).hold(key, old_value(world), world.now);
  set_seen(world, 3, true);
  world.pass_ms(1000);  // until the logs are truncated
  exchange(world);
  reap(world);
  EXPECT_EQ(metrics(world, kDriver).reap_rounds, 1U);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_FALSE(has(world.peer(id), key)) << "at node " << id;
  }
}

// If an engine drops expired keys without updating the Merkle trees, stale entries accumulate and
// replicas keep repairing expired keys (https://github.com/basho/riak/issues/981). Kindred removes
// a key from the store and the tree in one step.
TEST(ReapScenarios, ReapingRemovesExpiredKeysFromTheTrees) {
  World world(16, /*nodes=*/3);
  State session = old_value(world);
  session.siblings[0].expire_at_ms = world.now.cluster_ms + 1000;
  for (uint64_t i = 0; i < 100; ++i) {
    hold_everywhere(world, world.key(i), session);
  }
  const uint64_t root = world.peer(1).tree().root();
  pass(world, 2000);
  exchange(world);
  EXPECT_EQ(world.peer(1).tree().root(), root) << "time alone changes no digest";
  pass(world, kAfterGraceMs);
  reap(world);
  exchange(world);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_EQ(metrics(world, id).reaped_keys, 100U);
    EXPECT_EQ(world.peer(id).tree().keys(), 0U);
    EXPECT_EQ(metrics(world, id).exchange_repairs, 0U);
  }
}

// A node that has reported having no hints rejects hints that were sent before the vote.
TEST(ReapScenarios, HintFromBeforeTheRoundIsRejected) {
  World world(5, /*nodes=*/3);
  const KeyRef key = world.key(1);
  hold_everywhere(world, key, tombstone(world));
  reap(world);
  KeyRef hint = key;
  hint.hint_for = 2;
  deliver(world, 3, hint, old_value(world), Rounds{});
  EXPECT_EQ(world.peer(3).shard().hints().pending_count(), 0U);
}

TEST(ReapScenarios, UnreachableMemberDelaysRoundsAndIsReported) {
  World world(6, /*nodes=*/3);
  const KeyRef key = world.key(1);
  hold_everywhere(world, key, tombstone(world));
  world.peer(kDriver).shard().set_alive(3, false, world.now);
  reap(world);
  EXPECT_TRUE(has(world.peer(1), key));
  EXPECT_EQ(metrics(world, kDriver).reap_waiting, 1U);
  EXPECT_EQ(metrics(world, kDriver).reap_held_up_by, 3U);
}

// One replica has a newer write that the others lack, so the key is not reaped.
TEST(ReapScenarios, KeyWithANewerWriteIsNotReaped) {
  World world(7, /*nodes=*/3);
  const KeyRef key = world.key(1);
  hold_everywhere(world, key, tombstone(world));
  const KeyRef gone = world.key(2);
  hold_everywhere(world, gone, tombstone(world));
  State written = tombstone(world);
  NewVersion version;
  version.dot = {stamp_at_ms(kLongAgoMs + 5), 8};
  version.value = Value::copied("newer");
  apply_put(written, ClientContext{}, version.dot, &version);
  deliver(world, 3, key, written, Rounds{});
  reap(world);
  EXPECT_FALSE(has(world.peer(1), gone)) << "the tombstone that all replicas hold is reaped";
  EXPECT_TRUE(has(world.peer(1), key));
  exchange(world);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_EQ(held(world.peer(id), key), written) << "at node " << id;
  }
}

// A replica that missed the deletion would restore the value if the others reaped the tombstone by
// age alone (https://github.com/scylladb/scylladb/issues/3560).
TEST(ReapScenarios, ReplicaThatMissedTheDeleteDelaysTheRound) {
  World world(12, /*nodes=*/3);
  const KeyRef key = world.key(1);
  world.peer(1).hold(key, tombstone(world), world.now);
  world.peer(2).hold(key, tombstone(world), world.now);
  world.peer(3).hold(key, old_value(world), world.now);
  reap(world);
  EXPECT_TRUE(has(world.peer(1), key));
  EXPECT_EQ(metrics(world, kDriver).reap_rounds, 0U);
  EXPECT_EQ(metrics(world, kDriver).reap_held_up_by, 3U);
  exchange(world);
  reap(world);
  exchange(world);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_FALSE(has(world.peer(id), key)) << "at node " << id;
  }
}

TEST(ReapScenarios, ReapsExpiredKeysButNotLiveOnes) {
  World world(8, /*nodes=*/3);
  State expired = old_value(world);
  expired.siblings[0].expire_at_ms = kLongAgoMs + 1000;
  hold_everywhere(world, world.key(1), expired);
  State living = old_value(world);
  living.siblings[0].expire_at_ms = world.now.cluster_ms + 1000;
  hold_everywhere(world, world.key(2), living);
  reap(world);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_FALSE(has(world.peer(id), world.key(1)));
    EXPECT_TRUE(has(world.peer(id), world.key(2)));
    EXPECT_EQ(world.peer(id).shard().replicas().at(kPartition).count.dead(world.now.cluster_ms),
              0U);
  }
}

TEST(ReapScenarios, ExpiredKeysAreKeptWhileAnyReplicaKnowsOfAnImport) {
  World world(8, /*nodes=*/3);
  State expired = old_value(world);
  expired.siblings[0].expire_at_ms = kLongAgoMs + 1000;
  hold_everywhere(world, world.key(1), expired);
  for (const char* source : {"redis:6379", ""}) {
    ++world.cluster_config.epoch;
    world.cluster_config.settings = {{membership::kUnfinishedImport, source}};
    const auto config = std::make_shared<membership::ClusterConfig>(world.cluster_config);
    for (NodeId id = 3; id >= 1; --id) {
      EXPECT_TRUE(has(world.peer(id), world.key(1))) << source << " at node " << id;
      world.peer(id).shard().set_cluster(config, core::ReplicaState::kBootstrapped, world.now);
      pass(world, 120'000);
      reap(world);
    }
  }
  EXPECT_FALSE(has(world.peer(1), world.key(1)));
}

// Expired values take up space, so they are reaped sooner than tombstones. A replica is scanned at
// most once a minute, even if keys expire constantly.
TEST(ReapScenarios, ExpiredKeysDoNotWaitForTheGraceOfTombstones) {
  World world(18, /*nodes=*/3);
  const auto expiring = [&](uint64_t in_ms) {
    State state = old_value(world);
    state.siblings[0].expire_at_ms = world.now.cluster_ms + in_ms;
    return state;
  };
  State fresh_tombstone = world.state(kDeadActor, world.now.cluster_ms, "");
  fresh_tombstone.siblings.clear();
  hold_everywhere(world, world.key(1), expiring(1000));
  hold_everywhere(world, world.key(2), fresh_tombstone);
  pass(world, 30'000);
  reap(world);
  EXPECT_TRUE(has(world.peer(1), world.key(1)));
  pass(world, 61'000);
  hold_everywhere(world, world.key(3), expiring(0));
  reap(world);
  EXPECT_FALSE(has(world.peer(1), world.key(1)));
  EXPECT_TRUE(has(world.peer(1), world.key(2)));
  pass(world, 59'000);
  reap(world);
  EXPECT_EQ(metrics(world, kDriver).reap_rounds, 1U) << "the next scan is not due yet";
  pass(world, 2'000);
  reap(world);
  EXPECT_FALSE(has(world.peer(1), world.key(3)));
  EXPECT_TRUE(has(world.peer(1), world.key(2)));
  pass(world, kAfterGraceMs);
  reap(world);
  EXPECT_FALSE(has(world.peer(1), world.key(2)));
}

// Each restart can add an actor to a context. Retired actors are pruned on all replicas, and the
// versions that their entries covered stay deleted.
TEST(ReapScenarios, RetiredActorsArePrunedFromTheContext) {
  World world(9, /*nodes=*/3);
  const KeyRef key = world.key(1);
  const State state = crowded(world);
  hold_everywhere(world, key, state);
  reap(world);
  for (NodeId id = 1; id <= 3; ++id) {
    const State left = held(world.peer(id), key);
    EXPECT_EQ(left.siblings, state.siblings);
    EXPECT_EQ(left.context.vector().size(), 1U) << "only the sibling's actor remains";
    EXPECT_EQ(metrics(world, id).pruned_keys, 1U);
    deliver(world, id, key, old_value(world), Rounds{});
    EXPECT_EQ(held(world.peer(id), key), left) << "the entry that covered it is gone";
  }
}

// One replica still has a version that a retired actor's entry covers. Pruning the entry would
// restore that version.
TEST(ReapScenarios, ReplicaThatMissedTheDeletePreventsPruning) {
  World world(19, /*nodes=*/3);
  const KeyRef key = world.key(1);
  const State state = crowded(world);
  world.peer(1).hold(key, state, world.now);
  world.peer(2).hold(key, state, world.now);
  world.peer(3).hold(key, old_value(world), world.now);
  reap(world);
  EXPECT_EQ(metrics(world, kDriver).reap_rounds, 0U);
  EXPECT_EQ(metrics(world, kDriver).reap_held_up_by, 3U);
  exchange(world);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_EQ(held(world.peer(id), key), state) << "at node " << id;
  }
}

// A write arrives between a replica's vote and the commit.
TEST(ReapScenarios, AWriteAfterTheVoteIsKept) {
  World world(20, /*nodes=*/3);
  const KeyRef key = world.key(1);
  hold_everywhere(world, key, tombstone(world));
  bool is_written = false;
  world.observe = [&](NodeId, const Message& message) {
    const auto* call = std::get_if<RoundCall>(&message);
    if (call == nullptr || call->part != RoundStep::kCommit || is_written) {
      return;
    }
    is_written = true;
    world.later([&] {
      Operation put;
      put.kind = OpKind::kPut;
      put.key = key;
      put.value = Value::borrowed("value");
      world.peer(3).shard().submit(1, put, world.now);
    });
  };
  reap(world);
  EXPECT_TRUE(is_written);
  EXPECT_EQ(metrics(world, kDriver).reap_rounds, 1U);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_EQ(held(world.peer(id), key).siblings.size(), 1U) << "at node " << id;
  }
}

// Each round reaps a limited number of keys.
TEST(ReapScenarios, ManyKeysAreReapedInBatches) {
  World world(10, /*nodes=*/3);
  world.pending_loads_of_100 = 90;
  for (uint64_t i = 0; i < 1'500; ++i) {
    hold_everywhere(world, world.key(i), tombstone(world));
  }
  reap(world);
  EXPECT_GE(metrics(world, kDriver).reap_rounds, 2U);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_EQ(metrics(world, id).reaped_keys, 1'500U);
    EXPECT_EQ(world.peer(id).tree().keys(), 0U);
  }
  EXPECT_LE(world.loads_under_way_max, 32U * 3) << "the limit for one round on three nodes";
}

}  // namespace
}  // namespace kindred
