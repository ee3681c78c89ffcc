// Repair of a large collection whose replicas differ (docs/design/types.md).
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "protocol/peer/message_bytes.h"
#include "replication/types/execution/fingerprint.h"
#include "tests/calls/typed_call.h"
#include "tests/unit/node/exchange_world.h"

namespace kindred::catch_up_test {

namespace {

using What = calls::What;

constexpr int64_t kMembers = 5000;
constexpr size_t kMemberBytes = 100;
constexpr uint64_t kFewBytes = kMembers * kMemberBytes / 20;

std::string member(int64_t number) {
  return std::to_string(number) + std::string(kMemberBytes, '.');
}

/// Nodes 1 to 3 are the replicas of a large set. Node 4 holds nothing.
class CatchUp : public testing::Test {
 protected:
  CatchUp() {
    core::ShardConfig config;
    config.loop_work_max = 1'000'000;  // Only tests that make pages cold get deferred updates.
    for (NodeId node = 1; node <= 4; ++node) {
      world_.peer(node).configure(config);
    }
    world_.settle();
    EXPECT_EQ(run(1, on_members(What::kPut, 0, kMembers)), kMembers);
    world_.pass_ms(1000);
    world_.now.cluster_ms += 1000;
  }

  Operation on_members(What what, int64_t first = 0, int64_t count = 1, uint8_t type = kTypeSet) {
    std::vector<std::string> names;
    for (int64_t i = 0; i < count && what != What::kCount; ++i) {
      names.push_back(member(first + i));
    }
    return calls::operation_for(
        key_, {.what = what, .type = type, .arguments = {names.begin(), names.end()}});
  }
  Operation modify(calls::Change change) {
    Operation operation;
    operation.key = key_;
    operation.kind = OpKind::kModify;
    calls::set_change(&operation, change);
    return operation;
  }
  ClientToken submit(NodeId node, const Operation& operation) {
    world_.now.cluster_ms += 10;
    shard(node).submit(++world_.tokens, operation, world_.now);
    return world_.tokens;
  }
  const Outcome& outcome(NodeId node, ClientToken token) {
    world_.pass_ms(100);
    const Outcome& found = world_.peer(node).outcomes.at(token);
    EXPECT_EQ(found.code, OutcomeCode::kOk);
    return found;
  }
  int64_t run(NodeId node, const Operation& operation) {
    return outcome(node, submit(node, operation)).integer;
  }
  const std::vector<ScannedKey>& scan() {
    ScanRequest request;
    request.cursor = uint64_t{key_.slot} << ScanRequest::kHashBits;
    shard(1).submit_scan(1, request, world_.now);
    world_.settle();
    return world_.peer(1).pages.at(1).keys;
  }
  void set_reachable(NodeId away, bool is_reachable) {
    for (NodeId node = 1; node <= 4; ++node) {
      if (node != away) {
        shard(node).set_alive(away, is_reachable, world_.now);
        shard(away).set_alive(node, is_reachable, world_.now);
      }
    }
  }
  /// The node misses the removal of members 10 and 3000, and five new ones.
  void leave_behind(NodeId away) {
    set_reachable(away, false);
    run(2, on_members(What::kRemove, 10));
    run(2, on_members(What::kRemove, 3000));
    run(2, on_members(What::kPut, kMembers, 5));
    return_without_log(away);
    world_.bytes = 0;
  }
  /// The node is reachable again, but the leader cannot repair it until `world_.drops` is reset.
  void return_without_log(NodeId away) {
    world_.pass_ms(1000);
    world_.now.cluster_ms += 1000;  // a recently written collection is read at the leader
    world_.drops = [away](NodeId, NodeId to, const Message& message) {
      return to == away && exchange_test::leader_body<AppendRequest>(message) != nullptr;
    };
    set_reachable(away, true);
  }
  /// Runs until a message of this kind for `page` has been sent, but not delivered.
  template <typename Kind>
  void run_to_page(uint32_t page) {
    bool is_sent = false;
    world_.observe = [&is_sent, page](NodeId, const Message& message) {
      const auto* one = std::get_if<Kind>(&message);
      is_sent = is_sent || (one != nullptr && one->page == page);
    };
    while (!is_sent && !world_.events.empty()) {
      world_.deliver_next();
    }
    world_.observe = nullptr;
    ASSERT_TRUE(is_sent);
  }
  State stored(NodeId node) { return world_.peer(node).expanded(record_at(node)); }
  pages::FileId file_at(NodeId node) { return types::StoredCollection::file_of(record_at(node)); }
  State record_at(NodeId node) {
    State state;
    EXPECT_EQ(world_.peer(node).try_load(key_, &state), LoadStatus::kLoaded);
    state.own();
    return state;
  }
  /// Sends a state to the node, as a repair would.
  void bring(NodeId node, const State& state) {
    const std::string record(world_.peer(node).encode(key_, state));
    shard(node).receive(3, Replicate{.epoch = 1, .rounds = {}, .key = key_, .record = record},
                        world_.now);
  }
  /// That node alone learns of a write that removes one member.
  void remove_at(NodeId node, size_t place) {
    State state = stored(node);
    state.siblings.erase(state.siblings.begin() + static_cast<int64_t>(place));
    state.context.raise(77, state.highest_stamp() + 1);
    bring(node, state);
  }
  /// Makes the node defer all work that reads pages until Peer::resume_page_work().
  void stall(NodeId node) {
    exchange_test::Peer& peer = world_.peer(node);
    peer.page_cache().set_capacity(0);
    peer.are_pages_cold = peer.stalls_page_work = true;
  }
  void resume(NodeId node) {
    world_.peer(node).resume_page_work();
    world_.pass_ms(100);
  }
  shard::Shard& shard(NodeId node) { return world_.peer(node).shard(); }

  exchange_test::World world_{1, 4, 3};
  const KeyRef key_ = world_.key(0);
};

TEST_F(CatchUp, ConcurrentWritesNeedNoCatchUp) {
  run(1, on_members(What::kPut));
  for (NodeId node = 1; node <= 4; ++node) {
    submit(node, on_members(What::kRemove, static_cast<int64_t>(node)));
    submit(node, on_members(What::kCount));
  }
  world_.settle();
  EXPECT_EQ(run(4, on_members(What::kCount)), kMembers - 4);
  EXPECT_EQ(shard(1).metrics().catch_up_bytes + shard(2).metrics().catch_up_bytes, 0U);
}

TEST_F(CatchUp, ReadFetchesOnlyTheDifference) {
  leave_behind(1);
  EXPECT_EQ(run(1, on_members(What::kCount)), kMembers + 3);
  EXPECT_LT(world_.bytes, kFewBytes);
  EXPECT_TRUE(stored(1) == stored(2));
}

TEST_F(CatchUp, ReadDoesNotTrustAReplicaThatCannotApplyItsLog) {
  set_reachable(1, false);
  run(2, on_members(What::kRemove, 10));
  world_.pass_ms(1000);
  // Node 3 logs the next entry, but its disk is full before it learns of the commit.
  world_.drops = [](NodeId, NodeId to, const Message& message) {
    const auto* append = exchange_test::leader_body<AppendRequest>(message);
    return to == 3 && append != nullptr && append->entries.empty();
  };
  run(2, on_members(What::kRemove, 11));
  shard(3).set_storage(StorageFault::kFull);
  world_.drops = nullptr;
  return_without_log(1);
  set_reachable(2, false);
  const ClientToken token = submit(1, on_members(What::kCount));
  world_.pass_ms(2000);
  EXPECT_EQ(world_.peer(1).outcomes.at(token).code, OutcomeCode::kNoQuorumRead);
  set_reachable(2, true);
  EXPECT_EQ(run(1, on_members(What::kCount)), kMembers - 2);
}

TEST_F(CatchUp, ReadRepairsTheOtherReplica) {
  remove_at(1, 7);
  world_.bytes = 0;
  EXPECT_EQ(run(1, on_members(What::kCount)), kMembers - 1);
  EXPECT_LT(world_.bytes, kFewBytes);
  EXPECT_TRUE(stored(1) == stored(2));
}

TEST_F(CatchUp, LeaderFetchesOnlyTheDifference) {
  leave_behind(1);
  set_reachable(2, false);
  EXPECT_EQ(run(1, on_members(What::kRemove, 9, 3)), 2);
  EXPECT_LT(world_.bytes, kFewBytes);
  EXPECT_TRUE(stored(1) == stored(3));
}

TEST_F(CatchUp, AFollowerFetchesWhatItSkipped) {
  leave_behind(3);
  world_.drops = nullptr;
  EXPECT_EQ(run(1, on_members(What::kRemove, 9)), 1);
  EXPECT_LT(world_.bytes, kFewBytes);
  EXPECT_TRUE(stored(1) == stored(3));
}

TEST_F(CatchUp, AntiEntropyGoesBothWays) {
  leave_behind(3);
  remove_at(3, 4000);
  EXPECT_TRUE(world_.repair(1).ok);
  EXPECT_LT(world_.bytes, kFewBytes);
  EXPECT_TRUE(stored(1) == stored(3));
  EXPECT_EQ(std::ssize(stored(3).siblings), kMembers + 2);
}

TEST_F(CatchUp, MissingKeyIsTransferredInPages) {
  world_.peer(3).engine().clear();
  world_.restart(3);
  world_.settle();
  size_t longest = 0;
  world_.observe = [&longest](NodeId, const Message& message) {
    longest = std::max(longest, peer::message_bytes_max(message));
  };
  EXPECT_TRUE(world_.repair(1).ok);
  EXPECT_TRUE(stored(1) == stored(3));
  EXPECT_LT(longest, kMembers * kMemberBytes / 3);
}

TEST_F(CatchUp, IsolatedReplicaHintsOnlyTheChanges) {
  core::ShardConfig sloppy;
  sloppy.quorum.sloppy = SloppyQuorum::kYes;
  for (NodeId node = 1; node <= 4; ++node) {
    world_.peer(node).configure(sloppy);
  }
  set_reachable(2, false);
  set_reachable(3, false);
  world_.bytes = 0;
  EXPECT_EQ(run(1, on_members(What::kPut, kMembers - 1, 4)), 3);
  EXPECT_EQ(run(4, on_members(What::kRemove, 10)), 1);
  EXPECT_EQ(run(1, on_members(What::kCount)), kMembers + 2);
  EXPECT_LT(world_.bytes, kFewBytes);
  set_reachable(1, false);
  Operation of_hint = on_members(What::kCount);
  of_hint.quorum.r = 1;
  const ClientToken token = submit(4, of_hint);
  world_.pass_ms(1100);
  // The hint holds only changes, so it cannot answer a read.
  EXPECT_NE(world_.peer(4).outcomes.at(token).code, OutcomeCode::kOk);
  set_reachable(2, true);
  set_reachable(3, true);
  set_reachable(1, false);  // Node 1's writes must come from the fallback node.
  world_.pass_ms(2000);
  EXPECT_EQ(run(2, on_members(What::kCount)), kMembers + 2);
  set_reachable(1, true);
  EXPECT_TRUE(world_.repair(1).ok);
  EXPECT_TRUE(stored(1) == stored(2));
  EXPECT_TRUE(stored(2).context.dots().empty());
}

TEST_F(CatchUp, HandlesAChangeOfType) {
  set_reachable(1, false);
  run(2, modify(Modification::kDelete));
  run(2, on_members(What::kPut, 0, 1000, kTypeHash));
  return_without_log(1);
  EXPECT_EQ(run(1, on_members(What::kCount, 0, 0, kTypeHash)), 500);
}

TEST_F(CatchUp, LostPagesAreRequestedAgain) {
  leave_behind(1);
  world_.drops = [sent = 0](NodeId, NodeId, const Message& message) mutable {
    return std::holds_alternative<DifferenceReply>(message) && ++sent % 2 == 0;
  };
  const ClientToken token = submit(1, on_members(What::kCount));
  world_.pass_ms(800);
  EXPECT_EQ(outcome(1, token).integer, kMembers + 3);
}

TEST_F(CatchUp, PagesComeFromOneSnapshot) {
  leave_behind(1);
  const State then = stored(2);
  const ClientToken token = submit(1, on_members(What::kCount));
  run_to_page<DifferenceFetch>(2);
  remove_at(2, 1500);  // This member is in a range where the previous page found no difference.
  outcome(1, token);
  EXPECT_TRUE(stored(1) == then);
}

TEST_F(CatchUp, KeepsConcurrentWrites) {
  leave_behind(1);
  const ClientToken token = submit(1, on_members(What::kCount));
  run_to_page<DifferenceFetch>(1);
  remove_at(1, 1500);
  EXPECT_EQ(outcome(1, token).integer, kMembers + 2);
}

TEST_F(CatchUp, ReadDoesNotReuseAnEarlierCatchUp) {
  leave_behind(1);
  submit(1, on_members(What::kCount));
  run_to_page<DifferenceFetch>(1);
  remove_at(2, 1500);
  remove_at(3, 1500);
  EXPECT_EQ(run(1, on_members(What::kCount)), kMembers + 2);
}

TEST_F(CatchUp, DoesNotUndoAConcurrentFlush) {
  set_reachable(1, false);
  run(2, on_members(What::kPut, kMembers));
  return_without_log(1);
  submit(1, on_members(What::kCount));
  run_to_page<DifferenceReply>(0);
  world_.install(stamp_at_ms(world_.now.cluster_ms + 1));
  world_.pass_ms(100);
  EXPECT_TRUE(stored(1).never_written());
  EXPECT_EQ(run(1, on_members(What::kCount)), 0);
}

TEST_F(CatchUp, DeletionRemovesOnlyObservedElements) {
  State deleted = stored(1);
  deleted.siblings.clear();
  deleted.context.raise(77, deleted.highest_stamp() + 1);
  run(1, on_members(What::kPut, kMembers, 5));
  bring(1, deleted);
  EXPECT_EQ(stored(1).siblings.size(), 5U);
}

TEST_F(CatchUp, ScanFindsAKeyWhoseSummariesDiffer) {
  set_reachable(1, false);
  run(2, on_members(What::kRemove, 0));
  run(2, on_members(What::kRemove, kMembers - 40, 40));
  return_without_log(1);
  EXPECT_EQ(scan().at(0).type, kTypeSet);
}

TEST_F(CatchUp, ScanIgnoresARemovedTtl) {
  Operation expire = modify(StringCall::kExpire);
  expire.expire_at_ms = world_.now.cluster_ms + 5000;
  run(1, expire);
  set_reachable(1, false);
  run(2, modify(StringCall::kPersist));
  return_without_log(1);
  world_.now.cluster_ms += 10'000;
  EXPECT_EQ(scan().size(), 1U);
}

TEST_F(CatchUp, WatchTransfersOnlyAFingerprint) {
  leave_behind(1);
  Operation watch;
  watch.key = key_;
  watch.flags = op_flag::kWantState | op_flag::kWithoutValues | op_flag::kWantFingerprint;
  EXPECT_EQ(types::version_fingerprint(outcome(4, submit(4, watch)), 0),
            types::version_fingerprint(stored(2), 0));
  EXPECT_LT(world_.bytes, kFewBytes);
}

TEST_F(CatchUp, WorksOnColdPages) {
  leave_behind(3);
  for (NodeId node = 1; node <= 3; ++node) {
    stall(node);
    resume(node);
  }
  EXPECT_TRUE(world_.repair(1).ok);
  EXPECT_TRUE(stored(1) == stored(3));
}

TEST_F(CatchUp, DeferredUpdatesBuildOnEachOther) {
  stall(1);
  remove_at(1, 7);
  remove_at(1, 8);
  EXPECT_EQ(std::ssize(stored(1).siblings), kMembers);
  resume(1);
  EXPECT_EQ(std::ssize(stored(1).siblings), kMembers - 2);
}

TEST_F(CatchUp, DeferredUpdateDoesNotUndoASet) {
  stall(1);
  remove_at(1, 7);
  Operation set = modify(Modification::kNone);
  set.kind = OpKind::kSet;
  set.value = Value::copied("string");
  const ClientToken token = submit(1, set);
  world_.deliver_all();
  resume(1);
  outcome(1, token);
  EXPECT_EQ(stored(1).siblings.size(), 1U);
}

TEST_F(CatchUp, DeferredUpdateDoesNotUndoAFlush) {
  const pages::FileId file = file_at(1);
  stall(1);
  remove_at(1, 7);
  world_.install(stamp_at_ms(world_.now.cluster_ms + 1));
  world_.pass_ms(100);
  resume(1);
  EXPECT_TRUE(stored(1).never_written());
  EXPECT_TRUE(world_.peer(1).released_files.contains(file));
}

TEST_F(CatchUp, FlushKeepsOnlyNewerElements) {
  const Stamp flush_stamp = stamp_at_ms(world_.now.cluster_ms);
  run(1, on_members(What::kPut, kMembers, 300));
  world_.install(flush_stamp);
  EXPECT_EQ(scan().size(), 1U);
  EXPECT_EQ(run(1, on_members(What::kCount)), 300);
  EXPECT_EQ(stored(3).siblings.size(), 300U);
  EXPECT_EQ(world_.repair(1).keys_compared, 0U);
}

TEST_F(CatchUp, ShrunkenCollectionIsPackedAgain) {
  const pages::FileId file = file_at(3);
  run(1, on_members(What::kRemove, 3, kMembers));
  EXPECT_EQ(record_at(3).siblings.size(), 3U);
  EXPECT_TRUE(world_.peer(3).released_files.contains(file));
}

TEST_F(CatchUp, LargePackedRecordIsPagedWhenFound) {
  world_.peer(3).hold(key_, stored(3), world_.now);
  world_.restart(3);
  world_.pass_ms(100);
  EXPECT_NE(file_at(3), 0U);
  EXPECT_TRUE(stored(3) == stored(1));
}

TEST_F(CatchUp, HeadFromAPeerIsRefused) {
  bring(1, record_at(2));
  EXPECT_EQ(shard(1).metrics().damaged_records_received, 1U);
  EXPECT_TRUE(stored(1) == stored(2));
}

TEST_F(CatchUp, MissingPageIsRestoredFromTheOtherReplicas) {
  stall(3);
  remove_at(3, 7);
  world_.peer(3).files[file_at(3)].contents.erase(2);
  resume(3);
  world_.pass_ms(1000);
  EXPECT_EQ(shard(3).metrics().damage_repairs, 1U);
  EXPECT_TRUE(stored(3) == stored(1));
}

/// Adds ways to damage the replicas of the set (docs/design/storage.md).
class DamagedPages : public CatchUp {
 protected:
  sim::PageFile& pages_at(NodeId node) { return world_.peer(node).files[file_at(node)]; }
  /// Damages the page whose subtree has the element of this rank and is `height` above the leaves.
  void damage(NodeId node, size_t rank, int height = 0) {
    const auto all = types::StoredCollection::open(record_at(node), world_.peer(node).page_cache());
    pages::Subtree subtree = all.value().primary().root();
    while (true) {
      const auto page = pages::Page::decode(pages_at(node).contents.at(subtree.number), subtree);
      if (page->height <= height) {
        break;
      }
      auto child = page->children.begin();
      for (; rank >= child->count; ++child) {
        rank -= child->count;
      }
      subtree = *child;
    }
    pages_at(node).damaged.insert(subtree.number);
    world_.peer(node).page_cache().forget(file_at(node), subtree.number);
  }
  OutcomeCode code_of(NodeId node, const Operation& operation) {
    const ClientToken token = submit(node, operation);
    world_.pass_ms(900);
    return world_.peer(node).outcomes.at(token).code;
  }
  RepairReport scrub(NodeId node) {
    shard(node).scrub_and_repair(key_.partition, ++world_.tokens, world_.now);
    for (int second = 0; second < 20 && !world_.peer(node).reports.contains(world_.tokens);
         ++second) {
      world_.pass_ms(1000);
    }
    return world_.peer(node).reports.at(world_.tokens);
  }
  void expect_everywhere(const State& wanted) {
    for (NodeId node = 1; node <= 3; ++node) {
      EXPECT_TRUE(pages_at(node).damaged.empty()) << node;
      EXPECT_TRUE(stored(node) == wanted) << node;
    }
  }
};

TEST_F(DamagedPages, EachReplicaHasAnotherAndOnlyThoseAreSent) {
  const State before = stored(1);
  damage(1, 100);
  damage(2, 2500);
  damage(3, 4900);
  world_.bytes = 0;
  const RepairReport report = scrub(1);
  EXPECT_TRUE(report.ok);
  EXPECT_EQ(report.keys_repaired, 3U);
  EXPECT_LT(world_.bytes, kFewBytes);
  expect_everywhere(before);
}

TEST_F(DamagedPages, RootIsAssembledFromTwoDamagedPeers) {
  const State before = stored(1);
  damage(1, 0, /*height=*/9);
  damage(2, 100);
  damage(3, 2500, /*height=*/1);
  EXPECT_TRUE(scrub(2).ok);
  expect_everywhere(before);
}

TEST_F(DamagedPages, RequestsSucceedWhileEveryReplicaIsDamaged) {
  for (NodeId node = 1; node <= 3; ++node) {
    damage(node, size_t{1500} * node);
  }
  EXPECT_EQ(code_of(4, on_members(What::kRemove, 0, kMembers / 2)), OutcomeCode::kOk);
  EXPECT_TRUE(scrub(1).ok);
  EXPECT_EQ(stored(1).siblings.size(), size_t{kMembers / 2});
  expect_everywhere(stored(1));
}

TEST_F(DamagedPages, OutdatedPeerDoesNotFillAGap) {
  set_reachable(3, false);
  run(2, on_members(What::kPut, kMembers, 500));
  const State before = stored(1);
  damage(1, 2000, /*height=*/1);
  return_without_log(3);
  world_.is_cut = [](NodeId from, NodeId to) { return from == 2 || to == 2; };
  shard(1).set_alive(2, false, world_.now);
  EXPECT_EQ(scrub(1).keys_damaged, 1U);
  EXPECT_TRUE(stored(1) == before);
  world_.is_cut = nullptr;
  world_.drops = nullptr;
  shard(1).set_alive(2, true, world_.now);
  EXPECT_TRUE(scrub(1).ok);
  expect_everywhere(before);
}

TEST_F(DamagedPages, ConcurrentWritesSurviveTheRepair) {
  const State before = stored(1);
  // Removes every other element before `end`, as a write by `actor`.
  const auto halved = [&](ActorId actor, size_t first, size_t end) {
    State state = before;
    state.context.raise(actor, before.highest_stamp() + 1);
    size_t index = 0;
    erase_siblings(state, [&](const Sibling&) { return index++ < end && index % 2 == first; });
    return state;
  };
  const State own = halved(77, 0, 10);
  const State theirs = halved(78, 1, kMembers);
  bring(1, own);
  bring(2, theirs);
  bring(3, theirs);
  damage(1, 2500);
  scrub(1);
  EXPECT_TRUE(scrub(1).ok);
  expect_everywhere(merge(own, theirs));
}

TEST_F(DamagedPages, SamePageEverywhereIsAnErrorUntilTheKeyIsDeleted) {
  const State before = stored(1);
  for (NodeId node = 1; node <= 3; ++node) {
    damage(node, 2500);
  }
  EXPECT_EQ(code_of(4, on_members(What::kRemove, 0, kMembers)), OutcomeCode::kDamaged);
  EXPECT_EQ(scrub(1).keys_damaged, 3U);
  EXPECT_TRUE(stored(2) == before) << "the readable pages are kept";
  EXPECT_EQ(shard(2).scrub_status(world_.now).lost_key, key_.key);
  EXPECT_EQ(code_of(1, modify(Modification::kDelete)), OutcomeCode::kOk);
  EXPECT_TRUE(scrub(1).ok);
}

TEST_F(DamagedPages, CommittedWriteToALostPageKeepsTheErrorAndTheReadableElements) {
  world_.drops = [](NodeId, NodeId, const Message& message) {
    return exchange_test::leader_body<AppendRequest>(message) != nullptr;
  };
  submit(1, on_members(What::kRemove, 0, kMembers / 2));
  world_.pass_ms(20);
  for (NodeId node = 1; node <= 3; ++node) {
    damage(node, 2500);
  }
  world_.restart(1);  // The leader would otherwise store its own result, which needs no page.
  world_.drops = nullptr;
  world_.pass_ms(20'000);
  for (NodeId node = 1; node <= 3; ++node) {
    EXPECT_EQ(code_of(node, on_members(What::kCount)), OutcomeCode::kDamaged);
    EXPECT_TRUE(has_lost_version(stored(node)));
    EXPECT_NEAR(static_cast<double>(stored(node).siblings.size()), kMembers / 2.0, 100);
  }
  EXPECT_EQ(code_of(2, modify(Modification::kDelete)), OutcomeCode::kOk);
  EXPECT_EQ(run(3, on_members(What::kPut)), 1);
  EXPECT_TRUE(scrub(1).ok);
}

TEST_F(DamagedPages, RecordThatIsCorruptEverywhereDoesNotReadAsAbsent) {
  std::string name;
  record::encode_stored_key(key_, &name);
  for (NodeId node = 1; node <= 3; ++node) {
    world_.peer(node).engine().at(name).back() ^= 1;
  }
  EXPECT_FALSE(scrub(1).ok);
  EXPECT_EQ(code_of(1, on_members(What::kCount)), OutcomeCode::kDamaged);
  EXPECT_EQ(code_of(2, on_members(What::kPut)), OutcomeCode::kDamaged);
  EXPECT_EQ(code_of(3, modify(Modification::kDelete)), OutcomeCode::kOk);
  EXPECT_EQ(code_of(2, on_members(What::kPut)), OutcomeCode::kOk);
  EXPECT_TRUE(scrub(1).ok);
}

TEST_F(DamagedPages, NodeThatRestartsOftenStillScrubsEverything) {
  core::ShardConfig config;
  config.scrub_period_ms = 5000;
  damage(3, 100);
  for (uint32_t life = 0; life < exchange_test::kPartitions; ++life) {
    world_.restart(3);
    world_.peer(3).configure(config);
    world_.pass_ms(100);
    world_.now.cluster_ms += 1100;  // This is time for one replica.
    world_.pass_ms(700);
  }
  EXPECT_EQ(shard(3).scrub_status(world_.now).percent(), 100U);
  EXPECT_TRUE(pages_at(3).damaged.empty());
}

TEST_F(CatchUp, FailedPageReadIsNotCorruption) {
  stall(3);
  remove_at(3, 7);
  world_.peer(3).fails_page_reads = true;
  resume(3);
  EXPECT_EQ(shard(3).metrics().damaged_pages, 0U);
  EXPECT_TRUE(stored(3) == stored(1));
}

TEST_F(CatchUp, BootstrapPullsMoreKeysThanItRunsAtOnce) {
  for (uint64_t number = 1; number <= 50; ++number) {
    Operation add = on_members(What::kPut, 0, number % 10 == 0 ? 4000 : 50);
    add.key = world_.key(number);
    run(1, add);
  }
  world_.peer(3).engine().clear();
  world_.initial_replica_state = core::ReplicaState::kBootstrapping;
  world_.restart(3);
  world_.pass_ms(2000);
  EXPECT_TRUE(shard(3).transfers().empty());
  EXPECT_EQ(world_.peer(3).tree().root(), world_.peer(1).tree().root());
}

TEST_F(CatchUp, BootstrapOfAnEqualCollectionReadsNoPages) {
  world_.initial_replica_state = core::ReplicaState::kBootstrapping;
  world_.restart(3);
  for (NodeId node = 1; node <= 3; ++node) {
    stall(node);
  }
  world_.pass_ms(2000);
  EXPECT_GE(shard(3).metrics().catch_ups, 1U);
}

TEST_F(CatchUp, DeleteDoesNotListTheElements) {
  world_.bytes = 0;
  EXPECT_EQ(run(1, modify(Modification::kDelete)), 1);
  EXPECT_LT(world_.bytes, 2000U);
  EXPECT_TRUE(stored(3).siblings.empty());
}

}  // namespace

}  // namespace kindred::catch_up_test
