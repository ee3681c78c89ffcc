// What a command adds to the replicated log, and how many messages it takes.

#include <gtest/gtest.h>

#include "replication/atomic/log/log_record.h"
#include "tests/scenarios/leader_cluster.h"

namespace kindred::leader_test {
namespace {

class LogCost : public LeaderCluster {
 protected:
  LogCost() {
    world_.observe = [this](NodeId, const Message& message) {
      const auto* sent = std::get_if<LeaderMessage>(&message);
      const auto* append = sent != nullptr ? std::get_if<AppendRequest>(sent->body) : nullptr;
      if (append == nullptr) {
        return;
      }
      lone_notices_ += append->entries.empty() ? 1 : 0;
      for (const SharedEntry& entry : append->entries) {
        atomic::LogRecord record;
        record.entry = entry;
        entry_bytes_ = value_bytes(atomic::encode_log_record(record));
      }
    };
  }

  /// Adds elements of 100 bytes with HSET, RPUSH or ZADD. Returns the size of the log record.
  size_t add(uint8_t type, size_t count) {
    calls::TypedCall call{.what = type == kTypeHash   ? calls::What::kPut
                                  : type == kTypeList ? calls::What::kPush
                                                      : calls::What::kSetScore,
                          .type = type};
    std::deque<std::string> names;
    for (size_t added = 0; added < count; ++added) {
      // Any eight ASCII digits are also a valid score.
      const std::string_view number = names.emplace_back(std::to_string(++last_number_));
      call.arguments.insert(
          call.arguments.end(),
          {number, names.emplace_back(std::string(number) + std::string(92, 'v'))});
      if (type == kTypeList) {
        call.arguments.erase(call.arguments.end() - 2);
      } else if (type == kTypeSortedSet) {
        run(1, typed(call));
        call.arguments.clear();
      }
    }
    if (!call.arguments.empty()) {
      run(1, typed(call));
    }
    return entry_bytes_;
  }

  void defer_notices() {
    core::ShardConfig config;
    config.commit_notice_delay_us = 20'000;
    configure(config);
  }

  size_t lone_notices_ = 0;

 private:
  size_t entry_bytes_ = 0;
  uint64_t last_number_ = 10'000'000;
};

TEST_F(LogCost, DoesNotDependOnTheSizeOfTheKey) {
  for (const uint8_t type : {kTypeHash, kTypeList, kTypeSortedSet}) {
    run(1, modify(Modification::kDelete));
    add(type, 3);
    const size_t small = add(type, 1);
    EXPECT_LT(small, 600U);
    for (const size_t more : {20U, 1000U}) {
      add(type, more);
      EXPECT_LE(add(type, 1), small + 16) << "type " << int{type} << " with " << more << " more";
    }
    EXPECT_EQ(stored(1).siblings.size(), 1026U);
  }
}

TEST_F(LogCost, ACommitIndexTravelsWithTheNextEntry) {
  defer_notices();
  for (int64_t count = 1; count <= 10; ++count) {
    EXPECT_EQ(run(1, increment()).integer, count);
  }
  EXPECT_EQ(lone_notices_, 0U);
  pass_ms(30);
  EXPECT_EQ(lone_notices_, 2U);
  EXPECT_TRUE(stored(2) == stored(1));
}

TEST_F(LogCost, AReadDoesNotWaitForADeferredCommitIndex) {
  defer_notices();
  const uint64_t began_us = world_.now.mono_us;
  for (int64_t count = 1; count <= 10; ++count) {
    run(1, increment());
    EXPECT_EQ(run(2, get()).state.siblings.at(0).value.bytes(), std::to_string(count));
  }
  EXPECT_EQ(world_.now.mono_us, began_us);
}

}  // namespace
}  // namespace kindred::leader_test
