// Randomised tests that a client's pipelined requests on a key take effect in order
// (docs/design/requests.md).
#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/unit/node/exchange_world.h"

namespace kindred {

namespace {

/// Four nodes, three of which replicate all keys. Connections preserve order but have random
/// delays. The preference list changes, and each node learns of that at a random time.
class PipelinedCluster {
 public:
  struct FaultOptions {
    bool nodes_hang = false;    // Nodes freeze long enough to be bypassed.
    bool frames_split = false;  // Messages that were sent together may arrive separately.
    bool disk_fills = false;    // One node stores only deletions at times, and loads are slow.
    bool is_sloppy = false;     // SETs are quorum writes, and requests may bypass the leader.
  };

  PipelinedCluster(uint64_t seed, FaultOptions harm) : world_(seed, kNodes, 3), harm_(harm) {
    world_.carry = [this](NodeId from, NodeId to, std::function<void()> arrival) {
      links_[{from, to}].push_back(std::move(arrival));
    };
    world_.pending_loads_of_100 = harm.disk_fills ? 30 : 0;
    filling_ = seed % kNodes + 1;
    for (NodeId node = 1; harm.is_sloppy && node <= kNodes; ++node) {
      core::ShardConfig config;
      config.quorum.sloppy = SloppyQuorum::kYes;
      world_.peer(node).configure(config);
    }
    for (uint64_t number = 0; number < 2 * kNodes; ++number) {
      clients_.push_back({number % kNodes + 1, /*counts=*/number < kNodes, world_.key(number), {}});
    }
  }

  void run() {
    for (int turn = 0; turn < 2000; ++turn) {
      inject_faults();
      take_turn();
      send_some();
    }
    for (int turn = 0; turn < 20'000 && answered() < world_.tokens; ++turn) {
      take_turn();
    }
    ASSERT_EQ(answered(), world_.tokens);
    for (const Client& client : clients_) {
      client.counts ? check_increments(client) : check_reads(client);
    }
  }

  uint64_t errors = 0;

 private:
  static constexpr NodeId kNodes = 4;

  /// A client with its own key. It either increments the key, or reads it and sets it to the
  /// request's token.
  struct Client {
    NodeId node = 0;
    bool counts = false;
    KeyRef key;
    std::vector<std::pair<ClientToken, OpKind>> sent;
  };

  bool one_in(uint64_t times) { return world_.random() % times == 0; }
  bool hangs(NodeId node) const { return node == hanging_ && world_.now.mono_us < hangs_until_us_; }
  size_t answered() const {
    size_t count = 0;
    for (const auto& peer : world_.peers) {
      count += peer->outcomes.size();
    }
    return count;
  }

  void send_some() {
    const coordinator::ConnectionId connection = world_.random() % clients_.size();
    Client& client = clients_[connection];
    while (!hangs(client.node) && one_in(2)) {
      Operation operation;
      operation.key = client.key;
      const ClientToken token = ++world_.tokens;
      if (client.counts) {
        operation.kind = OpKind::kModify;
        calls::set_change(&operation, StringCall::kIncrement);
      } else if (!one_in(3)) {
        operation.kind = OpKind::kSet;
        operation.value = Value::copied(std::to_string(token));
      }
      client.sent.emplace_back(token, operation.kind);
      world_.peer(client.node).shard().submit(token, operation, world_.now, connection);
    }
  }

  void inject_faults() {
    if (harm_.disk_fills && one_in(100)) {
      shard::Shard& shard = world_.peer(filling_).shard();
      shard.set_deleting_only(shard.accepts_writes());
    }
    if (one_in(150)) {
      std::swap(owners_.front(), owners_[world_.random() % owners_.size()]);
      world_.set_owners(owners_);
      world_.cluster_config.epochs.assign(exchange_test::kPartitions,
                                          ++world_.cluster_config.epoch);
    }
    if (harm_.nodes_hang && !hangs(hanging_) && one_in(200)) {
      hanging_ = world_.random() % kNodes + 1;
      hangs_until_us_ = world_.now.mono_us + world_.random() % 300'000;
    }
  }

  /// Advances the cluster by one millisecond.
  void take_turn() {
    world_.now.mono_us += 1000;
    world_.now.cluster_ms += 1;
    for (auto& [ends, link] : links_) {
      for (bool goes_on = !hangs(ends.second) && one_in(2); goes_on && !link.empty();
           goes_on = !harm_.frames_split || one_in(2)) {
        link.front()();
        link.pop_front();
      }
    }
    world_.deliver_all();
    ++world_.now.mono_us;  // Messages sent from here on belong to new frames.
    for (NodeId node = 1; node <= kNodes; ++node) {
      if (hangs(node)) {
        continue;
      }
      shard::Shard& shard = world_.peer(node).shard();
      if (shard.cluster().epoch < world_.cluster_config.epoch && one_in(8)) {
        world_.install_config(world_.peer(node));
      }
      shard.tick(world_.now);
      world_.peer(node).end_turn();
    }
  }

  void check_increments(const Client& client) {
    int64_t last = 0;
    for (const auto& [token, kind] : client.sent) {
      const Outcome& outcome = world_.peer(client.node).outcomes.at(token);
      if (outcome.code == OutcomeCode::kOk) {
        ASSERT_GT(outcome.integer, last) << "at node " << client.node;
        last = outcome.integer;
      } else {
        ++errors;
      }
    }
  }

  /// A read must return the last acknowledged write, or an earlier request's write of unknown
  /// outcome.
  void check_reads(const Client& client) {
    std::string last;
    std::set<std::string> unknown;
    for (const auto& [token, kind] : client.sent) {
      const Outcome& outcome = world_.peer(client.node).outcomes.at(token);
      errors += outcome.code == OutcomeCode::kOk ? 0 : 1;
      if (outcome.code == OutcomeCode::kNoQuorumWrite) {
        unknown.insert(std::to_string(token));
      } else if (outcome.code == OutcomeCode::kOk && kind == OpKind::kSet) {
        last = std::to_string(token);
      } else if (outcome.code == OutcomeCode::kOk) {
        const auto& siblings = outcome.state.siblings;
        const std::string shown(siblings.empty() ? "" : siblings.back().value.bytes());
        ASSERT_TRUE(shown == last || unknown.contains(shown))
            << "read " << token << " at node " << client.node << " shows " << shown << " after "
            << last;
      }
    }
  }

  exchange_test::World world_;
  const FaultOptions harm_;
  std::vector<Client> clients_;
  std::vector<NodeId> owners_ = {1, 2, 3};
  std::map<std::pair<NodeId, NodeId>, std::deque<std::function<void()>>> links_;
  NodeId filling_ = 0;
  NodeId hanging_ = 0;
  uint64_t hangs_until_us_ = 0;
};

/// Runs all seeds and returns the number of failed requests.
uint64_t run_pipelines(PipelinedCluster::FaultOptions harm, uint64_t seeds = 60) {
  uint64_t errors = 0;
  for (uint64_t seed = 1; seed <= seeds && !testing::Test::HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    PipelinedCluster cluster(seed, harm);
    cluster.run();
    errors += cluster.errors;
  }
  return errors;
}

TEST(Pipelines, SucceedWhileThePreferenceListChanges) {
  EXPECT_EQ(run_pipelines({}), 0U);
}

TEST(Pipelines, SucceedWhileOneDiskIsFull) {
  EXPECT_EQ(run_pipelines({.disk_fills = true}), 0U);
}

TEST(Pipelines, KeepTheirOrderWhileNodesHang) {
  run_pipelines({.nodes_hang = true});
}

TEST(Pipelines, KeepTheirOrderWhenFramesAreSplit) {
  run_pipelines({.frames_split = true});
}

TEST(Pipelines, OfQuorumWritesKeepTheirOrder) {
  run_pipelines({.nodes_hang = true, .frames_split = true, .is_sloppy = true}, 20);
}

}  // namespace

}  // namespace kindred
