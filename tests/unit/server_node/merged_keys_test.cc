#include "server/restore/merged_keys.h"

#include <gtest/gtest.h>

#include "plugins/memory/memory_engine.h"
#include "protocol/record/record.h"
#include "replication/atomic/log/log_record.h"
#include "replication/causal/write.h"
#include "replication/ring/claim.h"

namespace kindred {
namespace {

/// Nodes 1 to 3 replicate every partition.
class MergedKeysTest : public testing::Test {
 protected:
  using Values = std::map<std::string, std::string>;

  void SetUp() override {
    const std::vector<ClaimMember> members = {{1, 1, "a"}, {2, 1, "b"}, {3, 1, "c"}};
    config_->ring = BalancedClaim().place(nullptr, members, {16, 3});
    plugins::Registry engines;
    ASSERT_TRUE(engines.register_engine("memory", plugins::memory::memory_engine_factory()).ok());
    for (NodeId node = 1; node <= 3; ++node) {
      backup::CheckpointMetadata metadata;
      metadata.engine = "memory";
      metadata.record.node_id = node;
      metadata.record.cluster_config = config_;
      checkpoints_.push_back(restore::Checkpoint::open("", metadata, engines).value());
    }
  }

  static KeyRef key(std::string_view name, NodeId hint_for = 0) {
    KeyRef made = record::make_key(name, 16);
    made.hint_for = hint_for;
    return made;
  }
  /// Returns the state after a SET, or after a DEL if `value` is empty.
  static State written(Stamp stamp, std::string_view value) {
    State state;
    const NewVersion version{{stamp, 9}, 0, Value::copied(value)};
    apply_register(state, version.dot, value.empty() ? nullptr : &version);
    return state;
  }
  static LogEntry entry(LogPosition position, std::string_view name) {
    std::string bytes;
    record::encode_record(key(name), written(10, "logged"), &bytes);
    LogEntry made;
    made.position = position;
    made.effects.push_back({KeyHolder(key(name)), Value::copied(bytes), {10, 9}, {}, 0});
    return made;
  }

  void store(NodeId node, const KeyRef& where, const State& state) {
    std::string stored;
    std::string bytes;
    record::encode_stored_key(where, &stored);
    record::encode_record(where, state, &bytes);
    ASSERT_TRUE(
        checkpoints_[node - 1]->engine().put(stored, bytes, plugins::Durability::kNone).ok());
  }
  /// Stores the `number`th entry of the node's log for the partition of `tag`.
  void store_log(NodeId node, std::string_view tag, LogEntry entry, uint64_t number = 1) {
    atomic::LogRecord log;
    log.serial = number;
    log.promise = {entry.position.term, 1, 1};
    entry.previous_term = 1;
    log.base.position = {1, entry.position.index - number};
    log.entry = atomic::seal_entry(entry);
    store(node, KeyRef::log_record(key(tag).partition, 16, number), atomic::encode_log_record(log));
  }
  void store_round(NodeId node, std::string_view tag, Round round) {
    State mark;
    mark.context.raise(1, round);
    mark.context.raise(2, round);
    store(node, KeyRef::round_mark(key(tag).partition, 16), mark);
  }
  Values merged() {
    Values found;
    const auto visit = [&found](const KeyRef& at, const State& state) {
      for (const Sibling& sibling : state.siblings) {
        found[std::string(at.key)] += sibling.value.bytes();
      }
      return true;
    };
    EXPECT_TRUE(restore::MergedKeys(checkpoints_, *config_).for_each(visit));
    return found;
  }

  std::shared_ptr<membership::ClusterConfig> config_ =
      std::make_shared<membership::ClusterConfig>();
  restore::Checkpoints checkpoints_;
};

TEST_F(MergedKeysTest, RecordsAndHintsAreMergedAcrossPages) {
  Values expected;
  for (NodeId i = 0; i < 300; ++i) {
    const std::string name = std::to_string(i);
    store(1, key(name), written(10, std::string(10'000, 'x')));
    store(2 + i % 2, key(name, i % 5), written(20, i % 7 == 0 ? "" : name));
    if (i % 7 != 0) {
      expected[name] = name;
    }
  }
  EXPECT_EQ(merged(), expected);
}

TEST_F(MergedKeysTest, OnlyAMinorityThatMissedARoundIsLeftOut) {
  store(3, key("{a}stored"), written(10, "old"));
  store(3, key("{a}hinted", 1), written(10, "old"));
  store(3, key("{a}newer"), written(200, "new"));
  store_log(3, "a", entry({1, 5}, "{a}logged"));
  store_round(1, "a", 100);
  EXPECT_EQ(merged().size(), 4U);
  store_round(2, "a", 100);
  EXPECT_EQ(merged(), (Values{{"{a}newer", "new"}}));
}

TEST_F(MergedKeysTest, EntriesThatALaterLeaderReplacedAreNotApplied) {
  store_log(1, "a", entry({1, 4}, "{a}dropped by the others"));
  store_log(2, "a", entry({1, 5}, "{a}replaced"));
  store_log(3, "a", entry({2, 5}, "{a}latest"));
  EXPECT_EQ(merged(), (Values{{"{a}dropped by the others", "logged"}, {"{a}latest", "logged"}}));
}

TEST_F(MergedKeysTest, ALargeWriteIsAssembledFromItsFragmentsOrRefused) {
  LogEntry last = entry({1, 7}, "a");
  const Value whole = std::exchange(last.effects[0].record, {});
  last.fragment.continues = true;
  store_log(1, "a", last);
  EXPECT_FALSE(
      restore::MergedKeys(checkpoints_, *config_).for_each([](auto&&...) { return true; }));

  LogEntry piece;
  piece.position = {1, 5};
  piece.fragment = {false, true, whole.size(), 0, Value::copied(whole.bytes().substr(0, 10))};
  store_log(1, "a", piece, 1);
  piece.position = {1, 6};
  piece.fragment = {true, true, whole.size(), 10, Value::copied(whole.bytes().substr(10))};
  store_log(1, "a", piece, 2);
  store_log(1, "a", last, 3);
  EXPECT_EQ(merged(), (Values{{"a", "logged"}}));
}

TEST_F(MergedKeysTest, APreparedTransactionIsAppliedOnlyWithItsDecision) {
  const TransactionId transaction{key("b").partition, 1};
  LogEntry prepare = entry({1, 5}, "a");
  prepare.prepared.push_back({transaction, std::exchange(prepare.effects, {})});
  store_log(1, "a", prepare);
  EXPECT_EQ(merged(), Values{});
  LogEntry decision = entry({1, 5}, "b");
  decision.decisions.push_back({transaction, {1, 1}, {key("a").partition}});
  store_log(2, "b", decision);
  EXPECT_EQ(merged(), (Values{{"a", "logged"}, {"b", "logged"}}));
}

}  // namespace
}  // namespace kindred
