// How a log behaves while its applied entries wait for a checkpoint.

#include <gtest/gtest.h>

#include "replication/atomic/log/log_record.h"
#include "tests/scenarios/leader_cluster.h"

namespace kindred::leader_test {
namespace {

class Checkpoints : public LeaderCluster {
 protected:
  void stall_everywhere_and_count_to(int64_t count) {
    for (NodeId node = 1; node <= 3; ++node) {
      world_.peer(node).stalls_checkpoints = true;
    }
    while (run(1, increment()).integer < count) {
    }
    pass_ms(1000);
  }
};

TEST_F(Checkpoints, EntriesAreKeptAndRedoneAfterARestart) {
  stall_everywhere_and_count_to(20);
  for (NodeId node = 1; node <= 3; ++node) {
    EXPECT_EQ(shard(node).log_entries(), 20U);
    EXPECT_EQ(world_.peer(node).checkpoint_requests, 0U);
    world_.restart(node);
    EXPECT_EQ(shown(stored(node)), "nil");
  }
  EXPECT_EQ(run(2, increment()).integer, 21);
}

TEST_F(Checkpoints, AFullStorageQueueGetsOneAppliedEntryAtATime) {
  world_.peer(3).is_queue_full = true;
  stall_everywhere_and_count_to(20);
  EXPECT_EQ(shown(stored(3)), "1");
  EXPECT_GT(world_.peer(3).checkpoint_requests, 0U);
  EXPECT_EQ(read(2), "20");
  world_.peer(3).is_queue_full = false;
  pass_ms(1000);
  EXPECT_EQ(shown(stored(3)), "20");
}

TEST_F(Checkpoints, AFullStorageQueueGetsOneLogRecordAtATime) {
  run(1, increment());
  pass_ms(1000);
  world_.peer(3).is_queue_full = world_.peer(3).stalls_log = true;
  stall_everywhere_and_count_to(20);
  EXPECT_EQ(world_.peer(3).stalled_log_writes.size(), 1U);
}

TEST_F(Checkpoints, AFollowerWithASlowDiskRefusesLargeEntriesAndCatchesUp) {
  run(1, increment());
  pass_ms(1000);
  auto& peer = world_.peer(3);
  peer.is_behind = peer.stalls_log = true;
  std::string value;
  for (int number = 0; number < 200; ++number) {
    value = std::to_string(number) + std::string(200'000, 'v');
    run(1, procedure({set(value)}));
  }
  size_t queued_bytes = 0;
  for (const auto& [key, record, token] : peer.stalled_log_writes) {
    queued_bytes += record.size();
  }
  EXPECT_GT(queued_bytes, 16'000'000U);
  EXPECT_LT(queued_bytes, 20'000'000U);
  peer.is_behind = peer.stalls_log = false;
  peer.finish_log_writes();
  pass_ms(5000);
  EXPECT_TRUE(shown(stored(3)) == value);
}

TEST_F(Checkpoints, AFollowerWithASlowDiskStillAcceptsHeartbeats) {
  auto& peer = world_.peer(3);
  peer.stalls_log = true;
  for (int number = 0; number < 100; ++number) {
    run(1, procedure({set(std::to_string(number) + std::string(200'000, 'v'))}));
  }
  pass_ms(10);
  peer.is_behind = true;
  std::set<AppendReply::Status> answers;
  world_.observe = [&answers](NodeId from, const Message& message) {
    if (const auto* reply = leader_body<AppendReply>(message); reply != nullptr && from == 3) {
      answers.insert(reply->status);
    }
  };
  pass_ms(1000);
  world_.observe = nullptr;
  EXPECT_EQ(answers, std::set{AppendReply::Status::kOk});
}

TEST_F(Checkpoints, ALeaderWithASlowDiskStopsAppendingUntilItCatchesUp) {
  auto& peer = world_.peer(1);
  peer.is_behind = peer.stalls_log = true;
  ClientToken last = 0;
  for (int number = 0; number < 120; ++number) {
    last = submit(1, procedure({set(std::to_string(number) + std::string(200'000, 'v'))}));
    while (hop()) {
    }
  }
  EXPECT_GT(peer.stalled_log_writes.size(), 80U);
  EXPECT_LT(peer.stalled_log_writes.size(), 90U);
  peer.is_behind = peer.stalls_log = false;
  peer.finish_log_writes();
  EXPECT_EQ(await(last).code, OutcomeCode::kOk);
}

TEST_F(Checkpoints, AFollowerThatCannotApplyLargeEntriesDropsThemAndCatchesUp) {
  core::ShardConfig config;
  config.loading_bytes_max = size_t{1} << 20;
  configure(config);
  auto& peer = world_.peer(3);
  peer.is_queue_full = peer.stalls_checkpoints = true;
  std::string value;
  uint64_t most_entries = 0;
  for (int number = 0; number < 400; ++number) {
    value = std::to_string(number) + std::string(250'000, 'v');
    run(1, procedure({set(value)}));
    pass_ms(10);
    most_entries = std::max(most_entries, shard(3).log_entries());
  }
  EXPECT_GT(most_entries, 250U);
  EXPECT_LT(most_entries, 300U);  // 64 MB hold 268 entries.
  peer.is_queue_full = peer.stalls_checkpoints = false;
  pass_ms(5000);
  EXPECT_TRUE(shown(stored(3)) == value);
}

TEST_F(Checkpoints, AFullStorageQueueGetsNoRecordsOfDiscardedEntries) {
  run(1, increment());
  pass_ms(1000);
  auto& peer = world_.peer(3);
  peer.is_queue_full = peer.stalls_log = true;
  while (run(1, increment()).integer < 20) {
  }
  pass_ms(5000);
  ASSERT_EQ(shard(3).log_entries(), 0U);
  peer.finish_log_writes();
  pass_ms(100);
  EXPECT_TRUE(peer.stalled_log_writes.empty());
}

TEST_F(Checkpoints, AGapStaysOpenWhileSkippedEntriesAreNotDurable) {
  world_.peer(3).stalls_checkpoints = true;
  run(1, increment());
  pass_ms(1000);
  take_down(3);
  run(1, increment(kOther));
  pass_ms(1000);
  heal();
  run(1, increment(2));
  pass_ms(2000);
  EXPECT_EQ(shown(stored(3)), "1");
  EXPECT_GT(world_.peer(3).checkpoint_requests, 0U);
  // Neither the log nor the disk of node 3 has the first increment now.
  world_.restart(3);
  pass_ms(5000);
  EXPECT_EQ(shown(stored(3)), "1");
  EXPECT_EQ(shown(stored(3, kOther)), "1");
}

TEST_F(Checkpoints, ANewLeaderResendsOnlyWhatAFollowerLacksAndAsksForACheckpoint) {
  stall_everywhere_and_count_to(50);
  isolate(3);
  run(1, increment());
  pass_ms(100);
  heal();
  take_down(1);
  size_t most_entries = 0;
  world_.observe = [&most_entries](NodeId, const Message& message) {
    if (const auto* append = leader_body<AppendRequest>(message); append != nullptr) {
      most_entries = std::max(most_entries, append->entries.size());
    } else if (const auto* vote = leader_body<VoteReply>(message); vote != nullptr) {
      most_entries = std::max(most_entries, vote->entries.size());
    }
  };
  EXPECT_EQ(run(2, increment()).integer, 52);
  EXPECT_LT(most_entries, 5U);
  EXPECT_GT(world_.peer(2).checkpoint_requests, 0U);
  world_.observe = nullptr;
}

// After a majority has lost data, a new leader uses the indexes of committed entries again.
TEST_F(Checkpoints, AFollowerDiscardsCommittedEntriesThatConflictWithTheLeadersBase) {
  LeaderMessage envelope;
  SharedEntry last_entry;
  AppendReply progress;
  world_.observe = [&](NodeId from, const Message& message) {
    if (carries_entries(message)) {
      envelope = std::get<LeaderMessage>(message);
      last_entry = leader_body<AppendRequest>(message)->entries.back();
    } else if (const auto* reply = leader_body<AppendReply>(message);
               reply != nullptr && from == 3) {
      progress = *reply;
    }
  };
  stall_everywhere_and_count_to(10);
  isolate(3);
  ASSERT_EQ(shard(3).log_entries(), 10U);

  // The new leader has truncated its log in the middle of the entries that node 3 still keeps.
  const LogPosition base{last_entry->position.term + 1, last_entry->position.index - 5};
  const auto append_at_follower = [&](const std::vector<SharedEntry>& entries) {
    AppendRequest request{base.term, /*probe=*/1, {base, {}}, {}, base, base.index + entries.size(),
                          entries};
    request.is_checked = true;
    const LeaderMessageBody body = request;
    envelope.body = &body;
    shard(3).receive(2, envelope, world_.now);
    hop();
  };
  append_at_follower({});
  EXPECT_EQ(shard(3).log_entries(), 0U);
  EXPECT_EQ(progress.term, base.term);
  EXPECT_EQ(progress.applied, base.index) << "The old entries still count as not durable.";

  LogEntry next = *last_entry;
  next.position = {base.term, base.index + 1};
  next.previous_term = base.term;
  append_at_follower({atomic::seal_entry(next)});
  EXPECT_EQ(progress.status, AppendReply::Status::kOk);
  EXPECT_EQ(progress.stored, base.index + 1);
  world_.observe = nullptr;
}

}  // namespace
}  // namespace kindred::leader_test
