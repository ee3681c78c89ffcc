#include "replication/types/data_type.h"

#include <gtest/gtest.h>

#include <string>

#include "protocol/command/command_table.h"
#include "replication/types/zset/sorted_set.h"
#include "server/session/command_traits.h"
#include "tests/unit/types/random_requests.h"

// Checks the rules of the DataType interface for every type in the table, including new ones.

namespace kindred {

using namespace types;

namespace {

TEST(DataTypes, AreFoundByTag) {
  for (const auto instance : kDataTypes) {
    EXPECT_EQ(&data_type(instance().tag()), &instance());
    EXPECT_FALSE(instance().traits().name.empty());
  }
}

TEST(DataTypes, DecodeWhatTheyEncode) {
  for (const auto instance : kDataTypes) {
    const TypeTraits& traits = instance().traits();
    if (traits.tag == kTypeCounter) {
      continue;  // It has only counter records, and no elements.
    }
    const std::string value = traits.has_values ? score_bytes(1.5) : "";
    for (const size_t length : {0U, 1U, 254U, 255U, 1000U}) {
      const std::string name(length, 'n');
      const Sibling stored = new_element(traits.tag, {name, value});
      EXPECT_EQ(element_of(stored).name, name) << traits.name;
      EXPECT_EQ(element_of(stored).value, value) << traits.name;
    }
  }
}

constexpr uint8_t kCollectionTags[] = {kTypeHash, kTypeSet, kTypeSortedSet, kTypeList, kTypeStream};

/// Runs a command on a missing key and on each type, with arguments that all equal `filler`.
void run_with_filler(const commands::CommandSpec& spec, size_t count, std::string_view filler) {
  using namespace elements_test;
  static const std::vector<StagedKey> kKeys = [] {
    std::vector<StagedKey> keys(1);
    for (const uint8_t tag : kCollectionTags) {
      keys.emplace_back(with_elements(tag, 3));
      keys.emplace_back(Collection(with_elements(tag, 3)));
    }
    return keys;
  }();
  Command command{.name = spec.name};
  command.args.assign(count, filler);
  std::string bytes;
  encode_command(command, &bytes);
  Operation operation;
  operation.kind = OpKind::kModify;
  operation.modification = Modification::kCommand;
  operation.value = Value::borrowed(bytes);
  SCOPED_TRACE(testing::Message() << spec.name << " with " << count << " times '" << filler << "'");
  for (const StagedKey& before : kKeys) {
    StagedKey key = before;
    const Outcome outcome = key.run(operation, staging_context(elements_test::kNowMs, kActor));
    EXPECT_EQ(outcome.applied, key.digest() != before.digest());
    if (outcome.code == OutcomeCode::kOk && !outcome.has_value) {
      EXPECT_TRUE(outcome.value.size() > 0 || session::is_increment(spec));
      EXPECT_FALSE(reply_text(outcome).starts_with("-ERR") && outcome.applied);
    }
  }
}

TEST(DataTypes, SurviveRequestsWithoutArguments) {
  for (const commands::CommandSpec* command : commands::all_commands()) {
    for (const commands::CommandSpec& spec :
         command->is_container() ? command->subcommands : std::span(command, 1)) {
      for (size_t count = 0; count < 10 && spec.on_key != nullptr; ++count) {
        for (const std::string_view filler : {"", "1", "-1"}) {
          run_with_filler(spec, count, filler);
        }
      }
    }
  }
}

TEST(DataTypes, RejectRequestsOfOtherTypes) {
  using namespace elements_test;
  for (const uint8_t held : kCollectionTags) {
    const State state = with_elements(held, 3);
    for (const uint8_t other : kCollectionTags) {
      RandomRequests requests(other, /*seed=*/1);
      for (int i = 0; i < 100 && other != held; ++i) {
        const Words words = requests.action(3);
        for (StagedKey key : {StagedKey(state), StagedKey(Collection(state))}) {
          EXPECT_EQ(
              key.run(operation_of(words), staging_context(elements_test::kNowMs, kActor)).code,
              OutcomeCode::kWrongType)
              << testing::PrintToString(words);
          EXPECT_EQ(key.digest(), digest(state));
        }
      }
    }
  }
}

}  // namespace
}  // namespace kindred
