// Clients that block until they can pop an element (docs/design/blocking.md).
#include "replication/membership/changes/group_plan.h"
#include "replication/types/items.h"
#include "tests/scenarios/transaction_cluster.h"

namespace kindred::leader_test {
namespace {

/// Runs the first of its pops that finds an element.
class FirstPop final : public Procedure {
 public:
  explicit FirstPop(std::vector<Operation> pops) : pops_(std::move(pops)) {
    for (const Operation& pop : pops_) {
      keys_.push_back(pop.key);
    }
  }

  std::span<const KeyRef> declared_keys() const override { return keys_; }
  Status resume(ProcedureKeys& keys, Outcome* outcome) override {
    for (; next_ < pops_.size(); ++next_) {
      if (!keys.precompute(pops_[next_])) {
        return Status::kWaitsForKeys;
      }
      if (*outcome = keys.run(pops_[next_]); outcome->value.size() != 0) {
        return Status::kCommit;
      }
    }
    *outcome = Outcome();
    outcome->is_waiting = true;
    return Status::kRollback;
  }

 private:
  std::vector<Operation> pops_;
  std::vector<KeyRef> keys_;
  size_t next_ = 0;
};

class BlockedClients : public TransactionCluster {
 protected:
  using Keys = std::vector<size_t>;
  struct Client {
    NodeId node = 0;
    Operation request;
    ClientToken token = 0;
  };

  Operation push(std::vector<std::string_view> jobs, size_t key = 0) const {
    return typed({.what = calls::What::kPush, .type = kTypeList, .arguments = std::move(jobs)},
                 key);
  }
  Operation pop(size_t key = 0) const {
    return typed({.what = calls::What::kPop, .type = kTypeList, .integer = 1}, key);
  }
  static std::string job_in(const Outcome& outcome) {
    EXPECT_EQ(outcome.code, OutcomeCode::kOk);
    const auto jobs = types::split_items(outcome.value.bytes());
    return std::string(jobs.empty() ? "nil" : jobs.front());
  }
  /// Returns the first job that a plain read finds.
  std::string first_job(size_t key = 0) {
    return job_in(run(2, typed({.what = calls::What::kRange, .type = kTypeList}, key)));
  }

  /// Starts a BLPOP whose home is the group of the first key, and waits until it is parked.
  Client block(NodeId node, const Keys& keys = {0}) {
    std::vector<Operation>& pops = pops_.emplace_back();
    for (const size_t key : keys) {
      pops.push_back(pop(key));
    }
    Client client{node,
                  modify(Modification::kProcedure, "-" + std::to_string(pops_.size()), keys[0])};
    client.request.blocking = {.ticket = world_.now.cluster_ms * 1024 + pops_.size(),
                               .demand = {kTypeList}};
    add_blocking_procedures();
    client.token = submit(node, client.request);
    pass_ms(10);
    EXPECT_FALSE(is_answered(client.token));
    client.request.blocking.has_waited = true;
    return client;
  }
  Operation transaction(std::vector<Operation> operations, size_t home_key = 0) {
    const Operation request = procedure(std::move(operations), home_key);
    add_blocking_procedures();
    return request;
  }
  /// Renews the client's request until it ends.
  std::string job_of(Client& client) {
    Outcome outcome = await(client.token);
    for (int renewals = 0; outcome.is_waiting && renewals < 3; ++renewals) {
      outcome = await(client.token = submit(client.node, client.request));
    }
    return outcome.is_waiting ? "still blocked" : job_in(outcome);
  }
  void stop(const Client& client, WaitStop how) {
    shard(client.node)
        .await({.key = {}, .stop = how, .ticket = client.request.blocking.ticket}, world_.now);
  }

 private:
  void add_blocking_procedures() {
    world_.make_procedure = [this, other = world_.make_procedure](
                                const Operation& request) -> std::unique_ptr<Procedure> {
      const int number = std::stoi(std::string(request.value.bytes()));
      return number < 0 ? std::make_unique<FirstPop>(pops_.at(static_cast<size_t>(-number - 1)))
                        : other(request);
    };
  }

  std::vector<std::vector<Operation>> pops_;
};

TEST_F(BlockedClients, AreServedInOrderInTheEntryOfThePush) {
  std::vector<Client> clients = {block(4), block(1), block(2), block(5)};
  const uint64_t entries = total(&core::ShardMetrics::leader_entries);
  const ClientToken pushed = submit(1, push({"a", "b", "c"}), /*connection=*/7);
  const ClientToken popped = submit(1, pop(), /*connection=*/7);
  EXPECT_EQ(await(pushed).integer, 3);
  EXPECT_EQ(job_in(await(popped)), "nil");
  EXPECT_EQ(job_of(clients[0]) + job_of(clients[1]) + job_of(clients[2]), "abc");
  EXPECT_EQ(total(&core::ShardMetrics::leader_entries), entries + 1);
  stop(clients[3], WaitStop::kAfterAttempt);
  EXPECT_EQ(job_of(clients[3]), "nil");
  expect_idle_after_healing();
}

TEST_F(BlockedClients, KeepTheirPlacesBetweenTwoRequests) {
  Client first = block(4);
  ASSERT_TRUE(await(first.token).is_waiting);
  Client second = block(2);
  const ClientToken pushed = submit(1, push({"a"}));
  const ClientToken popped = submit(3, pop());
  pass_ms(50);
  EXPECT_FALSE(is_answered(pushed) || is_answered(popped) || is_answered(second.token));
  EXPECT_EQ(job_of(first), "a");
  EXPECT_EQ(job_in(await(popped)), "nil");
  expect_idle_after_healing();
}

TEST_F(BlockedClients, AKeyInAnotherGroupIsReservedForThem) {
  Client far = block(2, {0, kRemote});
  Client near = block(4, {kRemote});
  const ClientToken pushed = submit(4, push({"a", "b", "c"}, kRemote), /*connection=*/7);
  const ClientToken popped = submit(4, pop(kRemote), /*connection=*/7);
  await(pushed);
  EXPECT_EQ(job_in(await(popped)), "c");
  EXPECT_EQ(job_of(far) + job_of(near), "ab");
  expect_idle_after_healing();
}

TEST_F(BlockedClients, APushIsAnsweredOnlyWhenReadsNoLongerFindItsElement) {
  Client client = block(2, {0, kRemote});
  delay([](const Message& message) { return is_step(message, StepKind::kCall); });
  const ClientToken pushed = submit(4, push({"a"}, kRemote));
  pass_ms(50);
  EXPECT_FALSE(is_answered(pushed));
  heal();
  await(pushed);
  EXPECT_EQ(first_job(kRemote), "nil");
  EXPECT_EQ(job_of(client), "a");
}

TEST_F(BlockedClients, ATransactionWaitsForThemEvenIfItsParticipantHasAskedForTheOutcome) {
  Client client = block(2, {kThird, kRemote});
  bool is_commit_late = true;
  bool is_call_late = true;
  world_.drops = [&](NodeId, NodeId, const Message& message) {
    return (is_commit_late && is_step(message, StepKind::kCommit)) ||
           (is_call_late && is_step(message, StepKind::kCall));
  };
  const ClientToken pushed = submit(1, transaction({increment(), push({"a"}, kRemote)}));
  pass_ms(250);
  is_commit_late = false;
  pass_ms(250);
  EXPECT_FALSE(is_answered(pushed));
  is_call_late = false;
  await(pushed);
  EXPECT_EQ(first_job(kRemote), "nil");
  EXPECT_EQ(job_of(client), "a");
  heal();
}

TEST_F(BlockedClients, KeepTheirPlacesIfTheirNodeIsSilentOnlyBetweenPushes) {
  Client first = block(4);
  Client second = block(5);
  isolate(4);
  pass_ms(300);
  heal();
  pass_ms(100);
  run(1, push({"a", "b"}));
  EXPECT_EQ(job_of(first) + job_of(second), "ab");
}

TEST_F(BlockedClients, SeeAllKeysOfATransactionAtOneMoment) {
  Client first = block(2, {kRemote, 0});
  Client second = block(3, {0, kRemote});
  const uint64_t began_ms = now_ms();
  run(5, transaction({push({"high"}, kRemote), push({"low"})}, kThird));
  EXPECT_EQ(job_of(first), "high");
  EXPECT_EQ(job_of(second), "low");
  EXPECT_EQ(now_ms(), began_ms) << "the two reservations do not wait for each other";
  expect_idle_after_healing();
}

TEST_F(BlockedClients, ACancelledClientTakesNothing) {
  Client client = block(4, {0, kRemote});
  stop(client, WaitStop::kAtOnce);
  run(1, push({"a"}));
  run(4, push({"b"}, kRemote));
  EXPECT_EQ(job_of(client), "nil");
  EXPECT_EQ(first_job() + first_job(kRemote), "ab");
  expect_idle_after_healing();
}

TEST_F(BlockedClients, AClientOfASilentNodeIsNotServed) {
  Client silent = block(4);
  Client next = block(5);
  isolate(4);
  run(1, push({"a", "b"}));
  EXPECT_EQ(job_of(next), "a");
  EXPECT_EQ(first_job(), "b");
  heal();
  EXPECT_EQ(job_of(silent), "nil") << "its node sends the next request";
}

TEST_F(BlockedClients, AReplyOfAnySizeIsKeptUntilItIsFetched) {
  const std::string job(size_t{3} << 19, 'j');
  Client client = block(4);
  world_.drops = [](NodeId, NodeId to, const Message& message) {
    const auto* reply = leader_body<ExecuteReply>(message);
    return to == 4 && reply != nullptr && reply->status == ExecuteReply::Status::kDone;
  };
  run(2, push({job}));
  take_down(4);
  take_down(1);
  for (int second = 0; second < 30; ++second) {
    pass_ms(1000);
    for (NodeId node = 1; node <= kNodes; ++node) {
      shard(node).start_reaping(world_.now);
    }
  }
  EXPECT_EQ(first_job(), "nil");
  EXPECT_FALSE(is_answered(client.token));
  heal();
  EXPECT_TRUE(job_of(client) == job);
}

TEST_F(BlockedClients, AReplySurvivesARestartOfAllReplicas) {
  Client served = block(4);
  Client waiting = block(4);
  world_.drops = [](NodeId, NodeId to, const Message& message) {
    return to == 4 && leader_body<ExecuteReply>(message) != nullptr;
  };
  run(2, push({"a"}));
  take_down(4);
  for (int entry = 0; entry < 200; ++entry) {
    run(1, increment(1));
    pass_ms(10);
  }
  pass_ms(3000);
  for (NodeId node = 1; node <= 3; ++node) {
    world_.restart(node);
  }
  heal();
  EXPECT_EQ(job_of(served), "a");
  run(2, push({"b"}));
  EXPECT_EQ(job_of(waiting), "b");
  expect_idle_after_healing();
}

TEST_F(BlockedClients, AreNotOvertakenAtANewLeader) {
  Client first = block(4);
  Client second = block(5);
  take_down(1);
  const ClientToken pushed = submit(2, push({"a", "b", "c"}), /*connection=*/7);
  const ClientToken popped = submit(2, pop(), /*connection=*/7);
  EXPECT_EQ(await(pushed).integer, 3);
  EXPECT_EQ(job_in(await(popped)), "c");
  EXPECT_EQ(job_of(first), "a");
  EXPECT_EQ(job_of(second), "b");
}

TEST_F(BlockedClients, AreNotOvertakenAtANewLeaderOfAnotherGroup) {
  Client client = block(2, {0, kRemote});
  take_down(4);
  const ClientToken pushed = submit(5, push({"a"}, kRemote), /*connection=*/7);
  const ClientToken popped = submit(5, pop(kRemote), /*connection=*/7);
  await(pushed);
  EXPECT_EQ(job_in(await(popped)), "nil");
  EXPECT_EQ(job_of(client), "a");
}

TEST_F(BlockedClients, AreNotOvertakenWhenTheirKeysChangeGroups) {
  Client client = block(4);
  ++world_.cluster_config.epoch;
  world_.cluster_config.log_groups.per_replica_set = 1;
  membership::split_groups(&world_.cluster_config);
  membership::merge_groups(&world_.cluster_config);
  for (NodeId node = 1; node <= kNodes; ++node) {
    world_.install_config(world_.peer(node));
  }
  const ClientToken pushed = submit(1, push({"a"}), /*connection=*/7);
  const ClientToken popped = submit(1, pop(), /*connection=*/7);
  EXPECT_EQ(job_in(await(client.token)), "nil") << "the client must send its request again";
  pass_ms(50);
  client.token = submit(client.node, client.request);
  EXPECT_EQ(await(pushed).integer, 1);
  EXPECT_EQ(job_in(await(popped)), "nil");
  EXPECT_EQ(job_of(client), "a");
}

TEST_F(BlockedClients, WaitAtTheNextLeader) {
  Client client = block(4);
  take_down(1);
  pass_ms(300);
  run(2, push({"a"}));
  EXPECT_EQ(job_in(run(3, pop())), "nil");
  EXPECT_EQ(job_of(client), "a");
}

TEST_F(BlockedClients, CommittedPopIsDeliveredAlthoughItMissesALargeWriteQuorum) {
  configure_quorum({.read = 2, .write = 3});
  Client client = block(4);
  world_.peer(3).stalls_log = true;
  const ClientToken pushed = submit(5, push({"job"}));
  EXPECT_EQ(job_of(client), "job");
  EXPECT_EQ(await(pushed).code, OutcomeCode::kNoQuorumWrite);
}

}  // namespace
}  // namespace kindred::leader_test
