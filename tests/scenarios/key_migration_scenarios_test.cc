// Randomised tests that increment counters while colocation changes migrate their keys
// (docs/design/transactions.md).
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "protocol/record/key_codec.h"
#include "replication/colocation/auto_colocation.h"
#include "replication/colocation/key_router.h"
#include "replication/colocation/migration_driver.h"
#include "tests/unit/node/exchange_world.h"

namespace kindred {

namespace {

constexpr NodeId kRoutedNodes = 4;
constexpr uint64_t kRoutedKeys = 24;

/// The replies that the clients of one counter received.
struct CounterHistory {
  std::set<int64_t> answers;
  int64_t unknown = 0;
};

/// A cluster whose nodes route and migrate keys. Configurations reach each node after a random
/// delay, and messages arrive in any order.
class RoutedCluster {
 public:
  explicit RoutedCluster(uint64_t seed) : world(seed, kRoutedNodes, 3) {
    world.pending_loads_of_100 = seed % 3 * 20;
    world.is_cut = [this](NodeId from, NodeId to) { return from == away_ || to == away_; };
    for (NodeId id = 1; id <= kRoutedNodes; ++id) {
      nodes_.emplace_back(*this, id).install();
    }
  }

  void step() {
    world.now.cluster_ms += shard::Shard::kTickMs;
    world.tick();
    for (uint64_t left = world.random() % 60; left > 0 && !world.events.empty(); --left) {
      std::swap(world.events.front(), world.events[world.random() % world.events.size()]);
      world.deliver_next();
    }
    for (Routed& node : nodes_) {
      node.take_turn();
    }
  }
  void increment(uint64_t key) { nodes_[world.random() % kRoutedNodes].increment(key); }
  bool any_asked() const { return !asked_.empty(); }
  void want(NodeId at, std::optional<uint8_t> together, std::optional<std::string>* answer) {
    nodes_[at - 1].regrouper.begin(
        {{.pattern = "q:*", .together = together}},
        [answer](const Result<>& result) { *answer = result ? "" : result.error(); }, now_ms());
  }
  /// Makes all nodes report contention on `patterns` from now on.
  void contend(colocation::Patterns patterns) { contended_ = {std::move(patterns)}; }
  /// Isolates a node and marks it as down. An id of 0 reconnects all nodes.
  void set_away(NodeId id) {
    away_ = id;
    for (NodeId one = 1; one <= kRoutedNodes; ++one) {
      for (NodeId other = 1; other <= kRoutedNodes; ++other) {
        world.peer(one).shard().set_alive(other, one == other || (one != id && other != id),
                                          world.now);
      }
    }
  }

  exchange_test::World world;
  std::map<uint64_t, CounterHistory> counters;
  uint64_t errors = 0;
  uint64_t colocation_limit = 1 << 30;
  colocation::LargeKeys large_keys;

 private:
  struct Routed final : colocation::RoutePorts,
                        colocation::MigrationDriverPorts,
                        colocation::AutoColocationPorts {
    Routed(RoutedCluster& of, NodeId self) : cluster(of), id(self), peer(of.world.peer(self)) {}

    void install() {
      known = std::make_shared<membership::ClusterConfig>(cluster.world.cluster_config);
      cluster.world.install_config(peer);
      router.set_cluster(known);
    }
    void take_turn() {
      if (known->epoch < cluster.world.cluster_config.epoch && id != cluster.away_ &&
          cluster.world.random() % 4 == 0) {
        install();
      }
      for (auto& [token, outcome] : std::exchange(peer.outcomes, {})) {
        if (token >= colocation::kFirstRouterToken) {
          router.migrator().answered(token, std::move(outcome));
        } else {
          router.note_answer(token);
          cluster.judge(token, outcome);
        }
      }
      for (auto& [token, page] : std::exchange(peer.pages, {})) {
        router.migrator().scanned(token, std::move(page));
      }
      router.advance(cluster.now_ms());
      regrouper.tick(cluster.now_ms());
      automatic.tick(cluster.colocation_limit, cluster.now_ms());
    }
    void increment(uint64_t key) {
      const std::string name = "q:" + std::to_string(key % 3) + ":" + std::to_string(key);
      Operation operation;
      operation.kind = OpKind::kModify;
      calls::set_change(&operation, StringCall::kIncrement);
      operation.key = router.layout().client_key(0, name);
      const ClientToken token = ++cluster.world.tokens;
      cluster.asked_[token] = key;
      router.try_bypass(operation) ? send(token, operation)
                                   : router.submit(token, operation, cluster.now_ms() + 1000);
    }

    void send(ClientToken token, const Operation& operation) override {
      peer.shard().submit(token, operation, cluster.world.now);
    }
    void send_scan(ClientToken token, const ScanRequest& request) override {
      peer.shard().submit_scan(token, request, cluster.world.now);
    }
    void refuse(ClientToken token, Outcome&& outcome) override { cluster.judge(token, outcome); }
    void run_in_background(ClientToken, std::function<void()>) override {
      FAIL() << "no value is large";
    }
    core::QuorumDefaults quorum_defaults() const override { return {}; }
    std::shared_ptr<const membership::ClusterConfig> cluster_config() override { return known; }
    NodeId driver_for(NodeId named) override {
      return named != cluster.away_ ? named : named % kRoutedNodes + 1;
    }
    void ask_members(uint64_t epoch,
                     std::function<void(const colocation::MembersState&)> done) override {
      colocation::MembersState members{cluster.away_ == 0};
      for (Routed& node : cluster.nodes_) {
        members.any_behind |= node.known->epoch < epoch;
        members.any_writes |=
            !node.router.is_drained() || node.peer.shard().hints().pending_count() != 0;
        members.any_sweeps |= node.peer.shard().is_sweeping();
      }
      done(members);
    }
    void edit_cluster_config(membership::ConfigEdit edit, membership::ChangeDone done) override {
      membership::ClusterConfig next = cluster.world.cluster_config;
      ++next.epoch;
      const Result<> edited =
          id == cluster.away_ ? Result<>(make_error("NOMAJORITY")) : edit(&next);
      if (!edited) {
        return done(make_error(edited.error()));
      }
      cluster.world.cluster_config = next;
      install();
      done(next.epoch);
    }
    void migrate_all(std::function<void(bool, uint64_t)> done) override {
      router.migrator().migrate_all(std::move(done));
    }
    void log_notice(std::string_view) override {}
    bool may_migrate() override { return cluster.away_ == 0 && regrouper.is_idle(); }
    std::set<colocation::Patterns> take_contended() override { return cluster.contended_; }
    void measure(std::function<void(colocation::ReplicaSizes)> done) override {
      colocation::ReplicaSizes sizes;
      for (uint16_t partition = 0; partition < exchange_test::kPartitions; ++partition) {
        if (const auto data =
                peer.shard().replicas().live_data_of(partition, cluster.world.now.cluster_ms)) {
          sizes[partition] = *data;
        }
      }
      done(sizes);
    }
    void find_large_keys(uint64_t, std::function<void(colocation::LargeKeys)> done) override {
      done(cluster.large_keys);
    }
    void scan(const ScanRequest& request, std::function<void(ScanPage)> done) override {
      router.migrator().scan(request, std::move(done));
    }
    void colocate(Colocations wanted, colocation::MigrationDriver::Done done) override {
      regrouper.colocate(std::move(wanted), std::move(done), cluster.now_ms());
    }

    RoutedCluster& cluster;
    NodeId id;
    exchange_test::Peer& peer;
    std::shared_ptr<const membership::ClusterConfig> known;
    colocation::KeyRouter router{*this, record::kKeyCodec};
    colocation::MigrationDriver regrouper{id, *this};
    colocation::AutoColocation automatic{id, *this};
  };

  uint64_t now_ms() const { return world.now.mono_us / 1000; }
  void judge(ClientToken token, const Outcome& outcome) {
    const uint64_t key = asked_.extract(token).mapped();
    errors += outcome.code != OutcomeCode::kOk ? 1 : 0;
    counters[key].unknown += outcome.code == OutcomeCode::kNoQuorumWrite ? 1 : 0;
    EXPECT_TRUE(outcome.code != OutcomeCode::kOk ||
                counters[key].answers.insert(outcome.integer).second)
        << "counter " << key << " answered " << outcome.integer << " twice";
  }

  std::deque<Routed> nodes_;
  std::map<ClientToken, uint64_t> asked_;
  NodeId away_ = 0;
  std::set<colocation::Patterns> contended_;
};

void increment_all(RoutedCluster& cluster) {
  for (uint64_t key = 0; key < kRoutedKeys; ++key) {
    cluster.increment(key);
  }
  while (cluster.any_asked()) {
    cluster.step();
  }
}

/// Runs one key migration while half of the counters are in use. Returns true if it succeeded.
bool regroup(RoutedCluster& cluster, std::optional<uint8_t> together, bool has_faults) {
  auto& random = cluster.world.random;
  const uint64_t begins = 20;
  const uint64_t goes = has_faults ? begins + random() % 60 : UINT32_MAX;
  const uint64_t returns = goes + 1 + random() % (random() % 4 == 0 ? 900 : 100);
  std::optional<std::string> answer;
  for (uint64_t step = 0; step < 20'000 && (!answer || (has_faults && step <= returns)); ++step) {
    if (step == begins) {
      cluster.want(1 + random() % kRoutedNodes, together, &answer);
    }
    if (step == goes || step == returns) {
      cluster.set_away(step == goes ? 1 + random() % kRoutedNodes : 0);
    }
    if (step < 150 || step % 10 == 0) {
      cluster.increment(random() % (kRoutedKeys / 2));
    }
    cluster.step();
  }
  EXPECT_TRUE(answer.has_value());
  return answer == "";
}

void let_a_copy_miss_writes(RoutedCluster& cluster) {
  for (int step = 0; step < 50; ++step) {
    cluster.step();
  }
  cluster.world.drops = [](NodeId, NodeId to, const Message& message) {
    return to == 3 && exchange_test::carries_entries(message);
  };
  increment_all(cluster);
  cluster.world.drops = nullptr;
}

/// Runs three key migrations and returns how many succeeded.
int live_through_regroupings(uint64_t seed, bool has_faults) {
  SCOPED_TRACE("seed " + std::to_string(seed));
  RoutedCluster cluster(seed);
  increment_all(cluster);
  int done = 0;
  for (const std::optional<uint8_t> together : {std::optional<uint8_t>(2), {0}, {}}) {
    if (has_faults) {
      let_a_copy_miss_writes(cluster);
    }
    done += regroup(cluster, together, has_faults) ? 1 : 0;
  }
  EXPECT_TRUE(has_faults || cluster.errors == 0) << cluster.errors << " requests failed";
  for (int step = 0; step < 400; ++step) {
    cluster.step();
  }
  const uint64_t errors = cluster.errors;
  increment_all(cluster);
  cluster.world.settle();
  EXPECT_EQ(cluster.errors, errors);
  for (const auto& [key, counter] : cluster.counters) {
    EXPECT_LE(*counter.answers.rbegin(), std::ssize(counter.answers) + counter.unknown) << key;
  }
  const auto records =
      std::ranges::count_if(cluster.world.peer(1).engine(), [](const auto& stored) {
        return stored.first.front() == static_cast<char>(record::StoredKind::kRecord) &&
               !stored.second.empty();
      });
  EXPECT_EQ(records, kRoutedKeys) << "no record remains at an old location";
  return done;
}

/// Returns the number of seeds to run, which KINDRED_SEEDS overrides.
uint64_t key_migration_seeds() {
  const char* wanted = std::getenv("KINDRED_SEEDS");
  return wanted != nullptr ? std::stoull(wanted) : 80;
}

TEST(MigratingCounters, NoRequestFailsWithoutFaults) {
  for (uint64_t seed = 1; seed <= key_migration_seeds() && !HasFailure(); ++seed) {
    EXPECT_EQ(live_through_regroupings(seed, false), 3);
  }
}

TEST(MigratingCounters, StaleReplicaMigratesCurrentValues) {
  RoutedCluster cluster(3);
  increment_all(cluster);
  for (int step = 0; step < 400; ++step) {
    cluster.step();
  }
  cluster.world.drops = [](NodeId, NodeId to, const Message& message) {
    const auto* led = std::get_if<LeaderMessage>(&message);
    return to == 3 && led != nullptr && std::holds_alternative<AppendRequest>(*led->body);
  };
  increment_all(cluster);
  std::optional<std::string> answer;
  cluster.want(3, 0, &answer);
  for (int step = 0; step < 20'000 && !answer; ++step) {
    cluster.step();
  }
  ASSERT_EQ(answer, "");
  cluster.world.drops = nullptr;
  increment_all(cluster);
  for (const auto& [key, counter] : cluster.counters) {
    EXPECT_EQ(counter.answers, (std::set<int64_t>{1, 2, 3})) << key;
  }
}

TEST(MigratingCounters, CountersStayExactWhileANodeIsIsolated) {
  uint64_t done = 0;
  for (uint64_t seed = 1; seed <= key_migration_seeds() && !HasFailure(); ++seed) {
    done += live_through_regroupings(seed, true);
  }
  EXPECT_GE(done, 2 * key_migration_seeds());
}

/// Runs the cluster under load for up to `steps`, until it has finished `migrations` in total. With
/// `has_faults`, a node is isolated for a while once keys are being copied.
bool await_migrations(RoutedCluster& cluster, uint32_t migrations, bool has_faults = false,
                      int steps = 4000) {
  const membership::ClusterConfig& config = cluster.world.cluster_config;
  int returns = -1;
  for (int step = 0; step < steps && config.key_migrations < migrations; ++step) {
    if (config.placement() % 2 != 0 && std::exchange(has_faults, false)) {
      cluster.set_away(1 + cluster.world.random() % kRoutedNodes);
      returns = step + 200;
    } else if (step == returns) {
      cluster.set_away(0);
    }
    if (step % 10 == 0) {
      cluster.increment(cluster.world.random() % (kRoutedKeys / 2));
    }
    cluster.step();
  }
  cluster.set_away(0);
  return config.key_migrations == migrations;
}

constexpr uint64_t kRoutedBytes = kRoutedKeys * colocation::AutoColocation::kBytesPerKey;

TEST(AutomaticColocation, CountersStayExactWhileTheyAreColocatedAndSpread) {
  for (uint64_t seed = 1; seed <= key_migration_seeds() / 4 && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    const bool has_faults = seed % 2 == 0;
    RoutedCluster cluster(seed);
    increment_all(cluster);
    cluster.contend({"q:*"});
    ASSERT_TRUE(await_migrations(cluster, 1, has_faults));
    EXPECT_EQ(cluster.world.cluster_config.colocations.size(), 1U);
    cluster.colocation_limit = kRoutedBytes / 2;
    ASSERT_TRUE(await_migrations(cluster, 2, has_faults));
    cluster.colocation_limit = 1 << 30;
    EXPECT_FALSE(await_migrations(cluster, 3, false, 1200)) << "They have only just been spread.";
    EXPECT_TRUE(cluster.world.cluster_config.colocations.empty());
    increment_all(cluster);
    EXPECT_TRUE(has_faults || cluster.errors == 0) << cluster.errors << " requests failed";
    for (const auto& [key, counter] : cluster.counters) {
      EXPECT_LE(*counter.answers.rbegin(), std::ssize(counter.answers) + counter.unknown) << key;
    }
  }
}

TEST(AutomaticColocation, LeavesLargePatternsSpread) {
  RoutedCluster cluster(1);
  increment_all(cluster);
  cluster.colocation_limit = kRoutedBytes;
  cluster.contend({"q:*"});
  EXPECT_FALSE(await_migrations(cluster, 1, false, 600));
}

TEST(AutomaticColocation, NeverMovesALargeKey) {
  RoutedCluster cluster(1);
  const Colocations& rules = cluster.world.cluster_config.colocations;
  increment_all(cluster);
  cluster.large_keys = {"big:1"};
  cluster.contend({"big:*"});
  EXPECT_FALSE(await_migrations(cluster, 1, false, 600));
  cluster.contend({"q:*"});
  ASSERT_TRUE(await_migrations(cluster, 1));
  const SlotIndex slot = rules.at(0).slot;
  cluster.large_keys = {full_key(0, slot, "q:1")};
  cluster.colocation_limit = 0;
  ASSERT_TRUE(await_migrations(cluster, 2));
  EXPECT_FALSE(await_migrations(cluster, 3, false, 1200));
  EXPECT_EQ(rules, (Colocations{{"q:1", slot}}));
  cluster.large_keys.clear();
  ASSERT_TRUE(await_migrations(cluster, 3));
  EXPECT_TRUE(rules.empty());
}

TEST(AutomaticColocation, JoinsPatternsThatAreUsedTogether) {
  RoutedCluster cluster(1);
  uint32_t migrations = 0;
  for (const auto& patterns : {colocation::Patterns{"a", "q:1:*"}, {"b"}, {"b", "q:*"}}) {
    cluster.contend(patterns);
    ASSERT_TRUE(await_migrations(cluster, ++migrations));
  }
  membership::ClusterConfig& config = cluster.world.cluster_config;
  const SlotIndex slot = config.key_groups().slot_of(0, "a");
  EXPECT_EQ(config.colocations, (Colocations{{"a", slot}, {"b", slot}, {"q:*", slot}}));
  EXPECT_EQ(config.key_groups().slot_of(0, "q:{tag}"), key_slot("tag"));
  config.keyspaces = {{.pattern = "q:1:*", .together = 1}};
  EXPECT_EQ(config.key_groups().slot_of(0, "q:1:1"), key_slot("q"));
}

TEST(AutomaticColocation, LeavesAloneWhatTheOperatorHasPlacedOrMadeAvailable) {
  for (const Keyspace& keyspace : Keyspaces{{.pattern = "*", .together = 2},
                                            {.pattern = "q:1:*", .together = 0},
                                            {.pattern = "q:1:*", .sloppy = true},
                                            {.pattern = "q*", .write = 1}}) {
    RoutedCluster cluster(1);
    cluster.world.cluster_config.keyspaces = {keyspace};
    ++cluster.world.cluster_config.epoch;
    for (int step = 0; step < 100; ++step) {
      cluster.step();
    }
    cluster.contend({"q:*"});
    EXPECT_FALSE(await_migrations(cluster, 1, false, 600)) << keyspace.pattern;
  }
}

}  // namespace

}  // namespace kindred
