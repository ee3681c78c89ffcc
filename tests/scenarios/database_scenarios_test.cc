// Numbered databases, key migration and expiry notifications on three nodes.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "protocol/record/key_codec.h"
#include "protocol/record/node_file.h"
#include "protocol/record/saved_replica.h"
#include "replication/colocation/key_layout.h"
#include "replication/colocation/migrating_page.h"
#include "replication/membership/changes/key_edits.h"
#include "replication/notifications/change_feed.h"
#include "tests/unit/node/exchange_world.h"

namespace kindred {

namespace {

using Names = std::vector<std::string>;

class Databases : public testing::Test {
 protected:
  static std::string key_in(DatabaseId database, const std::string& name) {
    return full_key(database, key_slot(name), name);
  }
  void send(const std::string& key, OpKind kind, calls::Change what, uint64_t lives_ms) {
    Operation operation;
    operation.kind = kind;
    calls::set_change(&operation, what);
    operation.key = record::make_key(key, exchange_test::kPartitions);
    operation.expire_at_ms = lives_ms != 0 ? world_.now.cluster_ms + lives_ms : 0;
    world_.peer(1).shard().submit(++world_.tokens, operation, world_.now);
  }
  const Outcome& run(const std::string& key, OpKind kind, calls::Change what = Modification::kNone,
                     uint64_t lives_ms = 0) {
    send(key, kind, what, lives_ms);
    world_.settle();
    EXPECT_EQ(world_.peer(1).outcomes.at(world_.tokens).code, OutcomeCode::kOk);
    return world_.peer(1).outcomes.at(world_.tokens);
  }
  void write(const std::string& key, uint64_t lives_ms = 0) {
    run(key, OpKind::kSet, Modification::kNone, lives_ms);
  }
  bool has(const std::string& key) {
    return run(key, OpKind::kRead).state.has_live_sibling(world_.now.cluster_ms);
  }
  void flush(DatabaseSet databases) {
    ++world_.cluster_config.epoch;
    membership::flush_databases(databases, stamp_at_ms(++world_.now.cluster_ms),
                                &world_.cluster_config);
    world_.install(world_.cluster_config.flush_stamp);
  }
  uint64_t count(DatabaseId database) {
    uint64_t keys = 0;
    for (uint16_t partition = 0; partition < exchange_test::kPartitions; ++partition) {
      keys += world_.peer(2).shard().replicas().at(partition).count.of(database).live(
          world_.now.cluster_ms);
    }
    return keys;
  }

  exchange_test::World world_{1, 3};
};

TEST_F(Databases, FlushAffectsOnlyItsDatabase) {
  for (DatabaseId database = 0; database < 3; ++database) {
    write(key_in(database, "k"));
  }
  flush(only_database(1));
  EXPECT_EQ(std::vector({count(0), count(1), count(2)}), std::vector<uint64_t>({1, 0, 1}))
      << "before the sweep";
  flush(only_database(0));
  write(key_in(1, "new"));
  world_.pass_ms(1000);
  EXPECT_EQ(std::vector({count(0), count(1), count(2)}), std::vector<uint64_t>({0, 1, 1}));
  EXPECT_FALSE(has("k"));
  EXPECT_FALSE(has(key_in(1, "k")));
  EXPECT_TRUE(has(key_in(2, "k")));
}

TEST_F(Databases, KeyCountsAreSavedAtShutdown) {
  const std::string name(world_.key(1).key);
  write(name);
  write(key_in(7, name), 60'000);
  world_.pass_ms(1000);
  const entropy::SavedReplica saved =
      world_.peer(1).shard().saved_replica(exchange_test::kPartition).value();
  EXPECT_EQ(saved.other_counts.at(7).expiring, 1U);
  std::string bytes;
  record::encode_saved_replica(1, 1, saved, &bytes);
  entropy::SavedReplica read;
  ASSERT_TRUE(record::decode_saved_replica(bytes, 1, 1, &read));
  EXPECT_EQ(read, saved);
}

TEST_F(Databases, TheConfigurationListsDatabasesOnlyIfTheyDiffer) {
  membership::ClusterConfig& cluster_config = world_.cluster_config;
  const auto listed = [&cluster_config] {
    std::string bytes;
    record::encode_cluster(cluster_config, &bytes);
    membership::ClusterConfig read;
    EXPECT_EQ(record::decode_cluster(bytes, &read), record::ClusterBytes::kValid);
    EXPECT_TRUE(read == cluster_config);
    return read.databases.size();
  };
  flush(only_database(3));
  EXPECT_EQ(listed(), kDatabases);
  flush(kAllDatabases);
  EXPECT_EQ(listed(), 0U);
  membership::swap_databases(0, 3, &cluster_config);
  EXPECT_EQ(cluster_config.database_numbered(0), 3);
  ASSERT_TRUE(
      membership::begin_key_migration({{.pattern = "k*", .together = 2}}, {}, 1, &cluster_config));
  EXPECT_EQ(listed(), kDatabases);
}

TEST(FullKey, EncodesEverySlotAndIsolatesDatabases) {
  for (SlotIndex slot = 0; slot < kSlotCount; ++slot) {
    ASSERT_EQ(key_slot(full_key(5, slot, "{tag}name")), slot);
  }
  const std::string other = full_key(5, 77, "name");
  const std::string forged = full_key(0, key_slot(other), other);
  EXPECT_EQ(database_of(forged), 0);
  EXPECT_EQ(key_name(forged), other);
}

class MigratedVersions : public Databases {
 protected:
  static KeyRef ref(const std::string& key) {
    return record::make_key(key, exchange_test::kPartitions);
  }
  const Outcome& run_at(NodeId node, const std::string& key, Operation operation) {
    operation.key = ref(key);
    world_.peer(node).shard().submit(++world_.tokens, operation, world_.now);
    world_.deliver_all();
    EXPECT_EQ(world_.peer(node).outcomes.at(world_.tokens).code, OutcomeCode::kOk);
    return world_.peer(node).outcomes.at(world_.tokens);
  }
  static Operation put(std::string_view value, Modification what = Modification::kNone) {
    Operation operation;
    operation.kind = OpKind::kPut;
    operation.modification = what;
    operation.value = Value::borrowed(value);
    return operation;
  }
  State state_of(const std::string& key) {
    Operation read;
    read.flags = op_flag::kWantState;
    return run_at(2, key, read).state;
  }
  void begin() {
    membership::ClusterConfig& cluster_config = world_.cluster_config;
    ++cluster_config.epoch;
    ASSERT_TRUE(membership::begin_key_migration({{.pattern = "k*", .together = 0}}, {}, 1,
                                                &cluster_config));
    ASSERT_TRUE(membership::begin_migrating_keys(cluster_config.epoch++, &cluster_config));
    world_.install(cluster_config.flush_stamp);
  }
  void end() {
    membership::ClusterConfig& cluster_config = world_.cluster_config;
    ++cluster_config.epoch;
    ASSERT_TRUE(
        membership::end_key_migration(cluster_config.key_migration.since_epoch, &cluster_config));
    world_.install(cluster_config.flush_stamp);
  }
  ScanPage page_at(const ScanRequest& request) {
    world_.peer(1).shard().submit_scan(++world_.tokens, request, world_.now);
    world_.settle();
    return world_.peer(1).pages.at(world_.tokens);
  }
};

TEST_F(MigratedVersions, ScanReturnsEachLiveKeyOnce) {
  for (const char* name : {"k-uncopied", "k-copied", "k-deleted", "other"}) {
    write(name);
  }
  write("k-persisted", 1000);
  write("k-expired", 1000);
  begin();
  const colocation::KeyLayout layout(record::kKeyCodec, world_.cluster_config);
  for (const char* name : {"k-copied", "k-deleted", "k-persisted", "k-new"}) {
    write(layout.full_key(0, name));
  }
  run(layout.full_key(0, "k-deleted"), OpKind::kModify, Modification::kDelete);
  world_.now.cluster_ms += 2000;
  Names found;
  ScanRequest request{.includes_dead = true};
  do {
    colocation::MigratingPage migrating(layout, "*", page_at(request));
    for (const ScanRequest& lookup : migrating.next_lookups(SIZE_MAX)) {
      migrating.take(page_at(lookup));
    }
    const ScanPage page = migrating.finish();
    for (const ScannedKey& key : page.keys) {
      found.emplace_back(key_name(key.key));
    }
    request.cursor = page.cursor;
  } while (request.cursor != 0);
  std::ranges::sort(found);
  EXPECT_EQ(found, (Names{"k-copied", "k-new", "k-persisted", "k-uncopied", "other"}));
}

// The next migration waits for is_sweeping(), because it may bring the key back.
TEST_F(MigratedVersions, SweepLastsUntilItsErasuresAreDurable) {
  write("k1");
  begin();
  world_.peer(3).stalls_data = true;
  end();
  world_.pass_ms(2000);
  EXPECT_FALSE(world_.peer(2).shard().is_sweeping());
  EXPECT_TRUE(world_.peer(3).shard().is_sweeping());
}

TEST_F(MigratedVersions, SweepLastsWhileALogCouldRestoreAnOldLocation) {
  Operation increment;
  increment.kind = OpKind::kModify;
  calls::set_change(&increment, StringCall::kIncrement);
  const std::string name = "k1";
  increment.key = ref(name);
  world_.peer(1).shard().submit(++world_.tokens, increment, world_.now);
  bool is_cut = false;  // Node 3 stores the entry, and then hears nothing more.
  world_.drops = [&](NodeId, NodeId to, const Message& message) {
    const auto* append = exchange_test::leader_body<AppendRequest>(message);
    const bool writes =
        append != nullptr && !append->entries.empty() && !append->entries.back()->effects.empty();
    return to == 3 && std::exchange(is_cut, is_cut || writes);
  };
  world_.settle();
  begin();
  end();
  world_.pass_ms(2000);
  EXPECT_TRUE(world_.peer(3).shard().is_sweeping());
  world_.drops = nullptr;
  world_.pass_ms(5000);
  EXPECT_FALSE(world_.peer(3).shard().is_sweeping());
}

TEST_F(MigratedVersions, WriteDoesNotCoverAnUnseenMigratedVersion) {
  std::string name = "k";  // The key's old and new locations must be in one partition.
  while (ref(name).partition != ref("k*").partition) {
    name += "x";
  }
  run_at(3, name, put("old"));
  begin();
  const std::string moved =
      colocation::KeyLayout(record::kKeyCodec, world_.cluster_config).full_key(0, name);
  ASSERT_NE(moved, name);
  std::string record;
  record::encode_record(ref(moved), state_of(name), &record);
  world_.is_cut = [](NodeId from, NodeId to) { return from == 1 && to == 3; };
  run_at(1, moved, put(record, Modification::kMigrate));
  run_at(3, moved, put("new"));
  EXPECT_EQ(state_of(moved).siblings.size(), 2U);
}

TEST_F(MigratedVersions, ScanFindsWritesOfTheOldQuorum) {
  world_.cluster_config.keyspaces = {{.pattern = "k*", .write = 1}};
  ++world_.cluster_config.epoch;
  world_.install(world_.cluster_config.flush_stamp);
  world_.drops = [](NodeId, NodeId, const Message& message) {
    return std::holds_alternative<Replicate>(message);
  };
  run_at(2, "k2", put("v"));
  run_at(3, "k3", put("v"));
  begin();
  size_t found = 0;
  ScanRequest request{.cursor = 0, .count = 100};
  do {
    world_.peer(1).shard().submit_scan(++world_.tokens, request, world_.now);
    world_.deliver_all();
    const ScanPage& page = world_.peer(1).pages.at(world_.tokens);
    ASSERT_TRUE(page.ok);
    found += page.keys.size();
    request.cursor = page.cursor;
  } while (request.cursor != 0);
  EXPECT_EQ(found, 2U);
}

class Expiry : public Databases {
 protected:
  void watch() {
    for (auto& peer : world_.peers) {
      peer->shard().want_notifications(true, true, world_.now);
    }
  }
  /// Returns the expired keys that a subscriber is notified of within `ms`.
  Names told_within(uint64_t ms) {
    Names told;
    for (uint64_t passed = 0; passed < ms; passed += shard::Shard::kExpiryPollMs) {
      world_.now.cluster_ms += shard::Shard::kExpiryPollMs;
      world_.pass_ms(shard::Shard::kExpiryPollMs);
      for (NodeId id = 1; id <= 3; ++id) {
        shard::Shard& shard = world_.peer(id).shard();
        shard.poll_expired(world_.now);
        for (const auto& one : std::exchange(shard.notifications().expired, {})) {
          if (votes_.add(id, {0, one.key, one.at_ms, one.replicas_needed}, world_.now.cluster_ms)) {
            told.push_back(one.key);
          }
        }
      }
    }
    return told;
  }

  notifications::ExpiryVotes votes_;
};

TEST_F(Expiry, NotifiesOnceForExistingAndNewKeys) {
  write("before", 1000);
  write("stays");
  watch();
  write("after", 2000);
  write(key_in(1, "flushed"), 1000);
  flush(only_database(1));
  EXPECT_EQ(told_within(950), Names{});
  EXPECT_EQ(told_within(250), Names{"before"});
  EXPECT_EQ(told_within(3000), Names{"after"});
}

TEST_F(Expiry, LaggingScanReportsMissedKeys) {
  write("k", 200);
  watch();
  shard::Shard& shard = world_.peer(1).shard();
  shard.poll_expired(world_.now);
  EXPECT_FALSE(shard.notifications().misses_expired);
  world_.now.cluster_ms += 1500;  // The engine has still not answered.
  shard.poll_expired(world_.now);
  EXPECT_TRUE(std::exchange(shard.notifications().misses_expired, false));
  EXPECT_EQ(told_within(3000), Names{"k"});
  EXPECT_FALSE(shard.notifications().misses_expired);
}

TEST_F(Expiry, NotifiesIfAFailedStoreRestoresTheTtl) {
  watch();
  write("k", 5000);
  const State shown = run("k", OpKind::kRead).state;
  write("k");
  const State lost = run("k", OpKind::kRead).state;
  for (auto& peer : world_.peers) {
    peer->shard().lost(record::make_key("k", exchange_test::kPartitions), false, lost, &shown,
                       world_.now);
  }
  EXPECT_EQ(told_within(6000), Names{"k"});
}

TEST_F(Expiry, ReplicaThatMissedPersistCausesNoNotification) {
  watch();
  write("k", 5000);
  world_.is_cut = [](NodeId, NodeId to) { return to == 3; };
  run("k", OpKind::kModify, StringCall::kPersist);
  EXPECT_EQ(told_within(6000), Names{});
  world_.is_cut = nullptr;
  world_.pass_ms(5000);
  world_.peer(1).shard().start_anti_entropy(world_.now);
  world_.pass_ms(1000);
  EXPECT_EQ(world_.peer(3).shard().notifications().late, Names{"k"})
      << "the repair invalidates client caches";
}

TEST_F(Expiry, DoesNotNotifyForAKeyDeletedJustBeforeExpiry) {
  watch();
  run("k", OpKind::kModify, Modification::kDelete);  // elects a leader
  write("k", 1000);
  world_.now.cluster_ms += 990;
  world_.observe = [this](NodeId, const Message& message) {
    world_.now.cluster_ms += exchange_test::carries_entries(message) ? 20 : 0;
  };
  EXPECT_TRUE(run("k", OpKind::kModify, Modification::kDelete).applied);
  EXPECT_EQ(told_within(1000), Names{});
}

TEST_F(Expiry, NotifiesForAKeyRewrittenJustAfterExpiry) {
  watch();
  write("k", 1000);
  world_.now.cluster_ms += 1001;
  write("k");
  EXPECT_EQ(told_within(1000), Names{"k"});
}

TEST(FullExpiryIndex, KeepsTheEarliestKeysAndReportsItsHorizon) {
  core::ExpiryIndex index(1200);
  index.set_enabled(true);
  for (uint64_t end = 100; end > 0; --end) {
    index.note_change({.key = "k", .hash = end}, {}, {.live = true, .expiry_time_ms = end}, 0);
  }
  EXPECT_FALSE(index.has_room());
  const auto dead = index.take_dead(1000, 1000);
  ASSERT_EQ(dead.size(), 10U);
  EXPECT_EQ(dead.back().expiry_time_ms, 10U);
  EXPECT_EQ(index.horizon(), core::ExpiryIndex::Moment(11, 11));
}

}  // namespace

}  // namespace kindred
