#include "replication/types/command.h"

#include <gtest/gtest.h>

#include "replication/types/collections/named_elements.h"
#include "replication/types/key.h"
#include "tests/unit/types/random_requests.h"

// Tests the encoding of commands, the rules of Key, and what the server's interpreter refuses.

namespace kindred::command_test {
namespace {

using namespace types;
using namespace elements_test;
using elements_test::kNowMs;

std::string encoded(const Command& command) {
  std::string bytes;
  encode_command(command, &bytes);
  return bytes;
}

/// Builds a write without checking the command, as a faulty peer might.
Operation unchecked_write(const std::string& bytes) {
  Operation operation;
  operation.kind = OpKind::kModify;
  operation.modification = Modification::kCommand;
  operation.value = Value::copied(bytes);
  return operation;
}

Operation as_read(Operation operation) {
  operation.kind = OpKind::kRead;
  operation.modification = Modification::kNone;
  operation.flags = op_flag::kWantAnswer;
  return operation;
}

/// Returns the same collection in its packed and its paged form.
std::vector<StagedKey> both_forms(uint8_t type, size_t count) {
  const State state = with_elements(type, count);
  return {StagedKey(state), StagedKey(Collection(state))};
}

void expect_fails(StagedKey key, const Operation& operation, OutcomeCode code,
                  const StagingContext& context = staging_context(kNowMs, kActor)) {
  const State before = key.full_state();
  const Outcome outcome = key.run(operation, context);
  EXPECT_EQ(outcome.code, code);
  EXPECT_EQ(outcome.value.size(), 0U);
  EXPECT_FALSE(outcome.applied);
  EXPECT_TRUE(outcome.dot.is_zero());
  EXPECT_TRUE(key.full_state() == before);
}

TEST(CommandBytes, EveryFieldSurvives) {
  const std::string bytes = encoded({.name = "lpop",
                                     .args = {"LPOP", "", std::string_view("\0\xff", 2)},
                                     .resp_version = 3,
                                     .seed = 77,
                                     .memory_bytes_max = 1234});
  Command command{.name = "old", .args = {"old"}};
  ASSERT_TRUE(decode_command(bytes, &command));
  EXPECT_EQ(command.name, "lpop");
  EXPECT_EQ(Words(command.args.begin(), command.args.end()),
            (Words{"LPOP", "", std::string("\0\xff", 2)}));
  EXPECT_EQ(command.resp_version, 3);
  EXPECT_EQ(command.seed, 77U);
  EXPECT_EQ(command.memory_bytes_max, 1234U);
  EXPECT_EQ(argument_count(unchecked_write(bytes)), 3U);
  EXPECT_EQ(argument_count(as_read(unchecked_write(bytes))), 0U);
}

TEST(CommandBytes, MalformedInputIsRejected) {
  const std::string whole = encoded({.name = "hset", .args = {"HSET", "k", "field", "value"}});
  Command decoded;
  for (size_t size = 0; size < whole.size(); ++size) {
    EXPECT_FALSE(decode_command(std::string_view(whole).substr(0, size), &decoded)) << size;
  }
  EXPECT_FALSE(decode_command(whole + "x", &decoded));
  EXPECT_FALSE(decode_command("\xff\xff\xff\x7f" + whole.substr(1), &decoded));
  expect_fails({}, unchecked_write(whole.substr(0, whole.size() - 1)), OutcomeCode::kStorageFailed);
}

TEST(Interpreter, RefusesCommandsThatItCannotRun) {
  const Command commands[] = {{.name = ""},
                              {.name = "nothing", .args = {"nothing", "k"}},
                              {.name = "+nothing"},
                              {.name = "ping", .args = {"PING"}},  // It does not run on a key.
                              {.name = "xgroup", .args = {"XGROUP", "DESTROY", "k", "g"}},
                              {.name = "hset", .args = {"HSET", "k", "f"}},
                              {.name = "hget", .args = {"HGET", "k", "f", "g"}},
                              {.name = "hincrby"},
                              {.name = "+measure", .args = {"k"}},
                              {.name = "+replace", .args = {"one"}},
                              {.name = "+put-version", .args = {"f"}},
                              {.name = "+put-version", .args = {"f", "1", "2"}}};
  for (const StagedKey& key : both_forms(kTypeHash, 5)) {
    for (const Command& command : commands) {
      SCOPED_TRACE(command.name);
      const Operation write = unchecked_write(encoded(command));
      expect_fails(key, write, OutcomeCode::kStorageFailed);
      expect_fails(key, as_read(write), OutcomeCode::kStorageFailed);
    }
  }
}

TEST(Interpreter, KeepsLargeValuesInOrder) {
  KeyReplica list(1);
  const Words elements = {"a", std::string(kLargeValueBytes, 'b'), "c",
                          std::string(kLargeValueBytes + 1, 'd')};
  list.call(joined({{"RPUSH", "k"}, elements}));
  EXPECT_TRUE(reply_items(list.run({"LRANGE", "k", "0", "-1"})) == elements);
  EXPECT_TRUE(reply_items(list.run({"LPOP", "k", "9"})) == elements);
}

TEST(KeyRules, TheFirstFailureIsTheResult) {
  StagingContext context = staging_context(kNowMs, kActor);
  context.interpreter = [](const Command&, Key& key, Outcome* outcome) {
    NamedElements set(key, kTypeSet);
    EXPECT_EQ(set.size(), 5U);
    EXPECT_FALSE(key.holds(kTypeList));
    key.fail(OutcomeCode::kOverflow);
    EXPECT_EQ(key.shown(), nullptr);
    EXPECT_EQ(set.size(), 0U);
    const Element added{"new", {}};
    EXPECT_EQ(set.put({&added, 1}), 0U);
    outcome->value = Value::copied("reply");
  };
  for (const StagedKey& key : both_forms(kTypeSet, 5)) {
    expect_fails(key, unchecked_write(encoded({})), OutcomeCode::kWrongType, context);
    expect_fails(key, as_read(unchecked_write(encoded({}))), OutcomeCode::kWrongType, context);
  }
}

TEST(KeyRules, AFailedEditChangesNothing) {
  StagingContext small_values = staging_context(kNowMs, kActor);
  small_values.limits.value_bytes_max = 10;
  for (const StagedKey& key : both_forms(kTypeHash, 5)) {
    expect_fails(key, operation_of({"HINCRBY", "k", "e1", std::to_string(INT64_MAX)}),
                 OutcomeCode::kOverflow);
    expect_fails(key, operation_of({"HSET", "k", "e1", "x"}), OutcomeCode::kTooLong, small_values);
    expect_fails(key, operation_of(replace_step(kTypeSet, {"a long member"})),
                 OutcomeCode::kTooLong, small_values);
  }
}

TEST(KeyRules, AWriteThatIsSentAsAReadFails) {
  const Operation read = as_read(operation_of({"SADD", "k", "new"}));
  expect_fails({}, read, OutcomeCode::kStorageFailed);
  for (const StagedKey& key : both_forms(kTypeSet, 5)) {
    expect_fails(key, read, OutcomeCode::kStorageFailed);
  }
}

TEST(KeyRules, APageFaultLeavesTheKeyUnchanged) {
  const std::pair<uint8_t, Words> writes[] = {
      {kTypeHash, {"HGETDEL", "k", "FIELDS", "2", "e1", "e2"}},
      {kTypeSet, {"SPOP", "k", "3"}},
      {kTypeSet, replace_step(kTypeList, {"a", "b"})},
      {kTypeSortedSet, {"ZPOPMIN", "k", "35"}},
      {kTypeList, {"LINSERT", "k", "AFTER", "e20", "new"}},
      {kTypeStream, {"XADD", "k", "MAXLEN", "30", "*", "f", "v"}}};
  StagingContext context = staging_context(kNowMs, kActor);
  context.paging.elements_min = 20;
  for (const auto& [type, words] : writes) {
    SCOPED_TRACE(words.front());
    const Operation write = operation_of(words);
    for (StagedKey& key : both_forms(type, 40)) {
      const State before = key.full_state();
      // Compute the expected result on a separate copy, so that the key itself stays unshared.
      StagedKey uninterrupted = key.is_large() ? StagedKey(Collection(before)) : StagedKey(before);
      const Outcome expected = uninterrupted.run(write, context);
      Outcome outcome;
      size_t units = 0;
      while (pages::try_without_blocking([&] { outcome = key.run(write, context); }, units) !=
             pages::PageStatus::kOk) {
        ASSERT_TRUE(key.full_state() == before) << units;
        ++units;
      }
      EXPECT_GT(units, 0U);
      EXPECT_TRUE(outcome.applied);
      EXPECT_EQ(outcome.value, expected.value);
      EXPECT_EQ(key.digest(), uninterrupted.digest());
    }
  }
}

}  // namespace
}  // namespace kindred::command_test
