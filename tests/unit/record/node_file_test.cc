#include "protocol/record/node_file.h"

#include <gtest/gtest.h>

#include <string>

#include "protocol/record/bytes.h"
#include "protocol/record/hash.h"
#include "tests/unit/record/random_state.h"

namespace kindred {

using namespace membership;
using namespace record;

namespace {

ClusterConfig small_cluster() {
  ClusterConfig cluster;
  cluster.cluster_id = 0xc1;
  cluster.generation = 2;
  cluster.epoch = 3;
  cluster.replicas = 2;
  cluster.flush_stamp = 4;
  for (const NodeId id : {7, 8}) {
    Member member;
    member.id = id;
    member.directory = id * 10;
    member.name = "node-" + std::to_string(id);
    member.client_address = {"127.0.0.1", 7001};
    member.peer_address = {"127.0.0.1", 17001};
    member.zone = "z";
    member.weight = 5;
    cluster.members.push_back(member);
  }
  TagKey key;
  key.id = 1;
  key.secret.fill(0x5a);
  cluster.tag_keys.push_back(key);
  std::vector<NodeId> owners;
  for (int i = 0; i < 16; ++i) {
    owners.insert(owners.end(), {NodeId(7 + i % 2), NodeId(8 - i % 2)});
  }
  cluster.ring = *Ring::make(16, 2, 2, owners);
  cluster.members.back().is_leaving = true;
  cluster.moves = {{3, MovePhase::kReadOld, {8}}, {9, MovePhase::kReadNew, {8, 7}}};
  cluster.epochs.assign(16, 1);
  cluster.epochs[3] = 3;
  cluster.staged.push_back({ChangeKind::kReplace, 7, cluster.members.back()});
  cluster.staged.back().joining.is_leaving = false;
  cluster.ancestors = {{1, 2}};
  cluster.keyspaces = {{"cart:*", 5, 1, 3, false, "union", 60'000},
                       {"one", 0, 0, 0, true, "lww", 0}};
  cluster.users = {{"alice", "on ~* +@all"}, {"bob", ""}};
  return cluster;
}

std::string encode(const ClusterConfig& cluster) {
  std::string bytes;
  encode_cluster(cluster, &bytes);
  return bytes;
}

// Recomputes the checksum, to simulate the output of a faulty encoder.
std::string summed(std::string bytes) {
  bytes.resize(bytes.size() - 8);
  const uint64_t sum = hash64(bytes);
  ByteWriter(&bytes).u64(sum);
  return bytes;
}

TEST(NodeFileTest, AClusterRoundTrips) {
  for (const ClusterConfig& cluster : {small_cluster(), ClusterConfig{}}) {
    ClusterConfig decoded = small_cluster();
    ASSERT_EQ(decode_cluster(encode(cluster), &decoded), ClusterBytes::kValid);
    EXPECT_EQ(decoded, cluster);
  }
}

TEST(NodeFileTest, AClusterOfKindred010IsConverted) {
  ClusterConfig stored = small_cluster();
  stored.protocol_version = 8;
  // Format 7 ends after the settings, and format 6 before them.
  constexpr size_t kSwapAndGroupBytes = 8 + 17;
  std::string with_settings = encode(stored);
  with_settings.erase(with_settings.size() - 8 - kSwapAndGroupBytes, kSwapAndGroupBytes);
  with_settings[8] = 7;
  std::string without_settings = with_settings;
  const size_t settings_bytes = 1 + stored.keyspaces.size();
  without_settings.erase(without_settings.size() - 8 - settings_bytes, settings_bytes);
  without_settings[8] = 6;
  ClusterConfig expected = stored;
  expected.protocol_version = kSupportedProtocols.oldest;
  expected.log_groups = {.per_replica_set = 1, .lanes = 1};
  ClusterConfig decoded;
  for (const std::string& bytes : {summed(with_settings), summed(without_settings)}) {
    ASSERT_EQ(decode_cluster(bytes, &decoded), ClusterBytes::kValid);
    EXPECT_EQ(decoded, expected);
  }

  for (uint8_t number = 0; number < 16; ++number) {
    stored.databases.push_back({number, stored.flush_stamp});
  }
  ASSERT_EQ(decode_cluster(encode(stored), &decoded), ClusterBytes::kValid);
  EXPECT_EQ(decoded.databases.size(), kDatabases);
  EXPECT_EQ(decoded.database(15), (Database{15, stored.flush_stamp}));
  EXPECT_EQ(decoded.database(200), (Database{200, 0}));
}

TEST(NodeFileTest, AnOlderClusterIsRefused) {
  ClusterConfig cluster = small_cluster();
  ClusterConfig decoded;
  std::string bytes = encode(cluster);
  bytes[8] = 5;
  EXPECT_EQ(decode_cluster(summed(bytes), &decoded), ClusterBytes::kVersionOlder);
  cluster.protocol_version = 7;
  EXPECT_EQ(decode_cluster(encode(cluster), &decoded), ClusterBytes::kVersionOlder);
}

TEST(NodeFileTest, LogGroupsRoundTrip) {
  ClusterConfig cluster = small_cluster();
  cluster.log_groups = {3, 1, 2, {{1}, {1, 4, {0}, 5, 6}}};
  ClusterConfig decoded;
  ASSERT_EQ(decode_cluster(encode(cluster), &decoded), ClusterBytes::kValid);
  EXPECT_EQ(decoded, cluster);
}

TEST(NodeFileTest, LayersOfTheRingRoundTrip) {
  ClusterConfig cluster = small_cluster();
  cluster.layers = {{"a*", 5, 2}};
  cluster.ring = *Ring::make(
      cluster.ring.partition_count(), cluster.ring.replicas(), cluster.ring.list_length(),
      {cluster.ring.flat_replicas().begin(), cluster.ring.flat_replicas().end()},
      /*layers=*/2);
  ClusterConfig decoded;
  ASSERT_EQ(decode_cluster(encode(cluster), &decoded), ClusterBytes::kValid);
  EXPECT_EQ(decoded, cluster);
  cluster.layers.assign(4, {"a*", 5, 2});
  EXPECT_EQ(decode_cluster(encode(cluster), &decoded), ClusterBytes::kDamaged);
}

TEST(NodeFileTest, GoldenBytes) {
  const std::string bytes = encode(small_cluster());
  EXPECT_EQ(bytes.size(), 729U);
  EXPECT_EQ(testing_record::hex(bytes.substr(0, 84)),
            "4b494e44524544430800c10000000000000002000000030000000000000002000000040000000000"
            "00000207000000000000004600000000000000066e6f64652d37093132372e302e302e31591b0931"
            "32372e30");
  EXPECT_EQ(testing_record::hex(bytes.substr(bytes.size() - 8)), "0d9c7bac55ac47ec");
}

TEST(NodeFileTest, EveryFlippedBitAndEveryTruncationIsRefused) {
  const std::string bytes = encode(small_cluster());
  ClusterConfig decoded;
  for (size_t bit = 0; bit < bytes.size() * 8; ++bit) {
    std::string flipped = bytes;
    flipped[bit / 8] = static_cast<char>(flipped[bit / 8] ^ (1 << (bit % 8)));
    EXPECT_EQ(decode_cluster(flipped, &decoded),
              bit < 64 ? ClusterBytes::kForeign : ClusterBytes::kDamaged);
  }
  for (size_t length = 0; length < bytes.size(); ++length) {
    EXPECT_NE(decode_cluster(bytes.substr(0, length), &decoded), ClusterBytes::kValid);
  }
}

TEST(NodeFileTest, DatabasesAndKeyMigrationsRoundTrip) {
  ClusterConfig cluster = small_cluster();
  for (uint8_t number = 16; number-- > 0;) {
    cluster.databases.push_back({number, cluster.flush_stamp});
  }
  cluster.key_migration = {KeyMigration::Phase::kClosing,
                           cluster.epoch,
                           cluster.members.front().id,
                           {{.pattern = "q:*", .together = 2}}};
  cluster.colocations = {{"a:*", 7}};
  cluster.other_colocations = {{"a:*", 7}, {"b", 16383}};
  cluster.key_migrations = 3;
  ClusterConfig decoded;
  ASSERT_EQ(decode_cluster(encode(cluster), &decoded), ClusterBytes::kValid);
  EXPECT_TRUE(decoded == cluster);
}

TEST(NodeFileTest, DataCentresRoundTrip) {
  ClusterConfig cluster = small_cluster();
  cluster.protocol_version = 300;
  cluster.default_layer = {"", 6, 2, 3};
  cluster.members.back().datacenter = "west";
  cluster.members.back().is_leaving = false;
  cluster.staged = {{ChangeKind::kJoin, 0, cluster.members.back()},
                    {ChangeKind::kReplicas, 0, {}, 9},
                    {ChangeKind::kMatchReplicas, 0, {}}};
  cluster.keyspaces = {{.pattern = "a*", .scope = QuorumScope::kGlobal},
                       {.pattern = "b*", .scope = QuorumScope::kLocal},
                       {.pattern = "c*", .leader_datacenter = "west"}};
  ClusterConfig decoded;
  ASSERT_EQ(decode_cluster(encode(cluster), &decoded), ClusterBytes::kValid);
  EXPECT_TRUE(decoded == cluster);
}

TEST(NodeFileTest, SettingsAndEvictionRulesRoundTrip) {
  ClusterConfig limited = small_cluster();
  limited.settings = {{"maxmemory", "1000"}};
  ClusterConfig exempt = small_cluster();
  exempt.keyspaces = {{.pattern = "a*", .evict = false}, {.pattern = "ab*", .evict = true}};
  for (const ClusterConfig& cluster : {limited, exempt}) {
    ClusterConfig decoded;
    ASSERT_EQ(decode_cluster(encode(cluster), &decoded), ClusterBytes::kValid);
    EXPECT_TRUE(decoded == cluster);
  }
}

TEST(NodeFileTest, GarbageWithAValidChecksumIsRejected) {
  ClusterConfig cluster = small_cluster();
  cluster.protocol_version = 300;  // No flipped bit turns this into a version that is converted.
  const std::string bytes = encode(cluster);
  ClusterConfig decoded;
  EXPECT_EQ(decode_cluster(summed(bytes + "123456789"), &decoded), ClusterBytes::kDamaged);
  std::string newer = bytes;
  newer[8] = 9;
  EXPECT_EQ(decode_cluster(summed(newer), &decoded), ClusterBytes::kVersionNewer);
  uint64_t valid = 0;
  for (size_t bit = 80; bit < (bytes.size() - 8) * 8; ++bit) {
    std::string spoilt = bytes;
    spoilt[bit / 8] = static_cast<char>(spoilt[bit / 8] ^ (1 << (bit % 8)));
    spoilt = summed(spoilt);
    if (decode_cluster(spoilt, &decoded) == ClusterBytes::kValid) {
      ++valid;
      EXPECT_EQ(encode(decoded), spoilt);
    }
  }
  EXPECT_GT(valid, 0U);
}

TEST(NodeFileTest, OverlongTextsAreRefused) {
  ClusterConfig cluster = small_cluster();
  ClusterConfig decoded;
  cluster.members[0].zone = std::string(kClusterTextBytesMax, 'z');
  EXPECT_EQ(decode_cluster(encode(cluster), &decoded), ClusterBytes::kValid);
  cluster.members[0].zone += 'z';
  EXPECT_EQ(decode_cluster(encode(cluster), &decoded), ClusterBytes::kDamaged);
}

}  // namespace
}  // namespace kindred
