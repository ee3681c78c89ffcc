#include "protocol/record/node_file.h"

#include <gtest/gtest.h>

#include <string>

#include "protocol/record/hash.h"
#include "replication/base/bytes.h"
#include "tests/unit/peer/hex.h"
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

// The encoding in Kindred 0.10 of the configuration that the next test expects.
std::string cluster_of_kindred_010() {
  return from_hex(
      "4b494e44524544430700c1000000000000000200000003000000000000000200000004000000000000000207"
      "000000000000004600000000000000066e6f64652d37093132372e302e302e31591b093132372e302e302e31"
      "6942017a0500000008000000000000005000000000000000066e6f64652d38093132372e302e302e31591b09"
      "3132372e302e302e316942017a0500000001015a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a"
      "5a5a5a5a5a5a5a10000000020000000200000007000000000000000800000000000000080000000000000007"
      "0000000000000007000000000000000800000000000000080000000000000007000000000000000700000000"
      "0000000800000000000000080000000000000007000000000000000700000000000000080000000000000008"
      "0000000000000007000000000000000700000000000000080000000000000008000000000000000700000000"
      "0000000700000000000000080000000000000008000000000000000700000000000000070000000000000008"
      "0000000000000008000000000000000700000000000000070000000000000008000000000000000800000000"
      "0000000700000000000000000102030001010800000000000000090002020800000000000000070000000000"
      "00000301000000000000000103000000000000000c0100000000000000000104070000000000000008000000"
      "000000005000000000000000066e6f64652d38093132372e302e302e31591b093132372e302e302e31694201"
      "7a05000000010100000002000000000000000206636172743a2a050103020205756e696f6e60ea0000000000"
      "00036f6e6500000001036c777700000000000000000205616c6963650b6f6e207e2a202b40616c6c03626f62"
      "0000100004000000000000000104000000000000000204000000000000000304000000000000000404000000"
      "0000000005040000000000000006040000000000000007040000000000000008040000000000000009040000"
      "00000000000a04000000000000000b04000000000000000c04000000000000000d04000000000000000e0400"
      "0000000000000f04000000000000000000000000000000000000000000000000000800000000047765737400"
      "0000000002000101610162010000c66b3943e759be1f");
}

TEST(NodeFileTest, AClusterOfKindred010IsConverted) {
  ClusterConfig expected = small_cluster();
  expected.members[0].datacenter = "west";
  expected.keyspaces[0].together = 2;
  expected.keyspaces[1].scope = QuorumScope::kLocal;
  expected.protocol_version = kSupportedProtocols.oldest;
  expected.log_groups = {.per_replica_set = 1, .lanes = 1};
  for (unsigned number = 0; number < kDatabases; ++number) {
    expected.databases.push_back({static_cast<uint8_t>(number), number < 16 ? Stamp{4} : 0});
  }
  // Format 6 ends before the settings and the eviction rules.
  constexpr size_t kSettingsBytes = 8;
  std::string without_settings = cluster_of_kindred_010();
  without_settings.erase(without_settings.size() - 8 - kSettingsBytes, kSettingsBytes);
  without_settings[8] = 6;
  ClusterConfig decoded;
  ASSERT_EQ(decode_cluster(summed(without_settings), &decoded), ClusterBytes::kValid);
  EXPECT_EQ(decoded, expected);

  expected.settings = {{"a", "b"}};
  expected.keyspaces[0].evict = false;
  ASSERT_EQ(decode_cluster(cluster_of_kindred_010(), &decoded), ClusterBytes::kValid);
  EXPECT_EQ(decoded, expected);
}

TEST(NodeFileTest, AClusterOfKindred10GetsTheOldestSupportedProtocol) {
  ClusterConfig cluster = small_cluster();
  cluster.protocol_version = 9;
  ClusterConfig decoded;
  ASSERT_EQ(decode_cluster(encode(cluster), &decoded), ClusterBytes::kValid);
  cluster.protocol_version = kSupportedProtocols.oldest;
  EXPECT_EQ(decoded, cluster);
}

TEST(NodeFileTest, AnOlderClusterIsRefused) {
  ClusterConfig decoded;
  std::string bytes = cluster_of_kindred_010();
  bytes[8] = 5;
  EXPECT_EQ(decode_cluster(summed(bytes), &decoded), ClusterBytes::kVersionOlder);
  bytes = cluster_of_kindred_010();
  const size_t protocol_at = bytes.find("\4west") - 5;
  ASSERT_EQ(bytes[protocol_at], 8);
  bytes[protocol_at] = 7;
  EXPECT_EQ(decode_cluster(summed(bytes), &decoded), ClusterBytes::kVersionOlder);
}

TEST(NodeFileTest, LogGroupsRoundTrip) {
  ClusterConfig cluster = small_cluster();
  cluster.log_groups = {3, 1, 2, {{1}, {1, 4, {0}, 5}}};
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
  ClusterConfig cluster = small_cluster();
  cluster.protocol_version = 9;  // That of Kindred 1.0.
  const std::string bytes = encode(cluster);
  EXPECT_EQ(bytes.size(), 730U);
  EXPECT_EQ(testing_record::hex(bytes.substr(0, 84)),
            "4b494e44524544430800c100000000000000020000000300000000000000090002000000040000000000"
            "000000000000000000000207000000000000004600000000000000066e6f64652d37093132372e302e30");
  EXPECT_EQ(testing_record::hex(bytes.substr(bytes.size() - 8)), "9ec170bfa562e99f");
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
  const std::string bytes = encode(small_cluster());
  ClusterConfig decoded;
  EXPECT_EQ(decode_cluster(summed(bytes + "123456789"), &decoded), ClusterBytes::kDamaged);
  std::string newer = bytes;
  newer[8] = 9;
  EXPECT_EQ(decode_cluster(summed(newer), &decoded), ClusterBytes::kVersionNewer);
  uint64_t valid = 0;
  for (size_t bit = 80; bit < (bytes.size() - 8) * 8; ++bit) {
    std::string corrupted = bytes;
    corrupted[bit / 8] = static_cast<char>(corrupted[bit / 8] ^ (1 << (bit % 8)));
    corrupted = summed(corrupted);
    if (decode_cluster(corrupted, &decoded) == ClusterBytes::kValid) {
      ++valid;
      EXPECT_EQ(encode(decoded), corrupted);
    }
  }
  EXPECT_GT(valid, 0U);
}

}  // namespace
}  // namespace kindred
