#include <gtest/gtest.h>

#include <random>

#include "protocol/peer/membership/message_codec.h"
#include "protocol/peer/membership/node_record_codec.h"
#include "protocol/record/hash.h"
#include "protocol/record/node_file.h"
#include "replication/base/bytes.h"
#include "tests/unit/membership/samples.h"

namespace kindred::membership_test {

using namespace membership;
using namespace peer;

namespace {

std::string bytes_of(const MembershipMessage& message) {
  std::string bytes;
  encode_membership(message, &bytes);
  return bytes;
}

std::string bytes_of(const NodeRecord& record) {
  std::string bytes;
  encode_node_record(record, &bytes);
  return bytes;
}

TEST(MembershipCodec, EveryMessageRoundTrips) {
  for (const MembershipMessage& message : sample_messages()) {
    const auto decoded = decode_membership(bytes_of(message));
    ASSERT_TRUE(decoded.has_value()) << message.index();
    ASSERT_EQ(decoded->index(), message.index());
    if (const auto* offer = std::get_if<ConfigOffer>(&message)) {
      const auto& other = std::get<ConfigOffer>(*decoded);
      EXPECT_EQ(other.sender, offer->sender);
      EXPECT_EQ(*other.cluster_config, *offer->cluster_config);
    } else if (const auto* hello = std::get_if<Hello>(&message)) {
      EXPECT_EQ(std::get<Hello>(*decoded), *hello);
    } else if (const auto* gossip = std::get_if<Gossip>(&message)) {
      EXPECT_EQ(std::get<Gossip>(*decoded), *gossip);
    }
    EXPECT_EQ(bytes_of(*decoded), bytes_of(message));
  }
}

/// Nodes of other releases read these bytes, so a changed hash requires a new format version.
TEST(NodeRecordCodec, GoldenBytes) {
  auto config = std::make_shared<ClusterConfig>(*sample_config());
  config->protocol_version = 9;  // That of Kindred 1.0.
  NodeRecord stored = sample_record();
  stored.cluster_config = stored.acceptor.cluster_config = config;
  EXPECT_EQ(record::hash64(bytes_of(stored)), 0x599e6fc37f683878u);
}

TEST(MembershipCodec, GossipHasTheExpectedLayout) {
  const Gossip gossip{{1, 2, 3}, 4, {5, 6}, sample_ping()};
  std::string expected;
  ByteWriter writer(&expected);
  writer.u8(3);   // kind
  writer.u64(4);  // the sender's clock
  writer.u32(5);
  writer.u64(6);  // the version of the sender's cluster configuration
  writer.u8(1);   // a ping
  writer.u64(5);  // sequence
  writer.u64(2);  // subject
  writer.u64(3);  // incarnation
  writer.u8(1);   // flags
  writer.u32(0);  // buckets
  writer.u8(2);   // rumours
  writer.u64(2);
  writer.u64(4);
  writer.u8(2);  // suspect
  writer.u8(1);
  writer.u64(3);
  writer.u64(1);
  writer.u8(1);  // alive
  writer.u8(0);
  writer.u8(0);   // digests
  writer.u64(0);  // the hash of the address book
  writer.u16(kSupportedProtocols.newest);
  writer.u64(0);  // the sender's clock offset
  writer.u8(0);   // whether its time is set
  for (const uint64_t field : {1, 2, 3}) {
    writer.u64(field);  // the sender
  }
  EXPECT_EQ(bytes_of(gossip), expected);
}

TEST(MembershipCodec, GossipOutOfItsBoundsIsRefused) {
  const auto is_taken = [](const SwimMessage& message) {
    return decode_membership(bytes_of(Gossip{{1, 2, 3}, 4, {}, message})).has_value();
  };
  SwimMessage message = sample_ping();
  message.rumours.resize(Swim::kRumoursMax, {9, 9, SwimState::kDead, 0});
  EXPECT_TRUE(is_taken(message));
  message.rumours.push_back({9, 9, SwimState::kDead, 0});
  EXPECT_FALSE(is_taken(message));
  message.kind = SwimKind::kExchange;
  EXPECT_TRUE(is_taken(message));
  message.rumours.resize(Swim::kExchangedMax + 1, {9, 9, SwimState::kDead, 0});
  EXPECT_FALSE(is_taken(message));
  message = sample_ping();
  message.rumours[0].state = SwimState::kUnknown;
  EXPECT_FALSE(is_taken(message));
  message = sample_ping();
  message.kind = static_cast<SwimKind>(0);
  EXPECT_FALSE(is_taken(message));
  message.kind = SwimKind::kDigest;
  EXPECT_FALSE(is_taken(message));
  message = sample_digest();
  EXPECT_TRUE(is_taken(message));
  message.kind = SwimKind::kAck;
  EXPECT_FALSE(is_taken(message));
}

TEST(MembershipCodec, RejectsTruncatedMessages) {
  for (const MembershipMessage& message : sample_messages()) {
    const std::string bytes = bytes_of(message);
    for (std::size_t length = 0; length < bytes.size(); ++length) {
      EXPECT_FALSE(decode_membership(std::string_view(bytes).substr(0, length)));
    }
    EXPECT_FALSE(decode_membership(bytes + '\0'));
  }
}

TEST(MembershipCodec, AlteredAndRandomBytesAreRefusedOrReadWithinBounds) {
  std::mt19937_64 prng(5);
  std::size_t accepted = 0;
  for (int round = 0; round < 300; ++round) {
    for (const MembershipMessage& message : sample_messages()) {
      std::string bytes = bytes_of(message);
      bytes[prng() % bytes.size()] = static_cast<char>(prng());
      if (const auto decoded = decode_membership(bytes)) {
        ++accepted;
        EXPECT_EQ(bytes_of(*decoded), bytes);
      }
    }
    std::string noise(prng() % 200, '\0');
    for (char& byte : noise) {
      byte = static_cast<char>(prng());
    }
    EXPECT_FALSE(decode_membership(noise));
  }
  EXPECT_GT(accepted, 0u);
}

TEST(MembershipCodec, OverlongTextsAndCountsAreRefused) {
  Hello hello = sample_hello();
  hello.member.name.assign(kNameBytesMax + 1, 'x');
  EXPECT_FALSE(decode_membership(bytes_of(hello)));
  hello = sample_hello();
  hello.seeds.assign(kMembersMax + 1, {"127.0.0.1", 1});
  EXPECT_FALSE(decode_membership(bytes_of(hello)));
  hello.seeds.pop_back();
  EXPECT_TRUE(decode_membership(bytes_of(hello)));
}

TEST(NodeRecordCodec, RoundTrips) {
  for (const bool has_config : {false, true}) {
    NodeRecord record = sample_record();
    if (!has_config) {
      record.cluster_config = nullptr;
    }
    NodeRecord decoded;
    ASSERT_EQ(decode_node_record(bytes_of(record), &decoded), NodeRecordBytes::kValid);
    EXPECT_EQ(decoded.node_id, record.node_id);
    EXPECT_EQ(decoded.directory_id, record.directory_id);
    EXPECT_EQ(decoded.name, record.name);
    EXPECT_EQ(decoded.promised_to, record.promised_to);
    EXPECT_EQ(decoded.clock_offset_ms, record.clock_offset_ms);
    EXPECT_EQ(decoded.replicas_bootstrapping, record.replicas_bootstrapping);
    EXPECT_EQ(decoded.must_erase_data, record.must_erase_data);
    EXPECT_EQ(decoded.acceptor.instance, record.acceptor.instance);
    EXPECT_EQ(decoded.acceptor.promised, record.acceptor.promised);
    EXPECT_EQ(decoded.acceptor.accepted, record.acceptor.accepted);
    EXPECT_EQ(*decoded.acceptor.cluster_config, *record.acceptor.cluster_config);
    ASSERT_EQ(decoded.cluster_config != nullptr, has_config);
    if (has_config) {
      EXPECT_EQ(*decoded.cluster_config, *record.cluster_config);
    }
  }
}

TEST(NodeRecordCodec, ARecordOfAnotherVersionIsNotReportedAsDamaged) {
  NodeRecord decoded;
  for (const auto& [version, expected] : {std::pair(2, NodeRecordBytes::kVersionOlder),
                                          std::pair(5, NodeRecordBytes::kVersionNewer)}) {
    std::string bytes = "KINDREDN";
    ByteWriter writer(&bytes);
    writer.u16(static_cast<uint16_t>(version));
    writer.u64(record::hash64(bytes));
    EXPECT_EQ(decode_node_record(bytes, &decoded), expected);
  }
}

TEST(NodeRecordCodec, DetectsForeignAndCorruptRecords) {
  NodeRecord decoded;
  const std::string bytes = bytes_of(sample_record());
  EXPECT_EQ(decode_node_record("", &decoded), NodeRecordBytes::kForeign);
  EXPECT_EQ(decode_node_record("something else entirely", &decoded), NodeRecordBytes::kForeign);
  for (std::size_t at = 8; at < bytes.size(); ++at) {
    std::string altered = bytes;
    altered[at] = static_cast<char>(altered[at] ^ 1);
    EXPECT_EQ(decode_node_record(altered, &decoded), NodeRecordBytes::kDamaged) << at;
    EXPECT_EQ(decode_node_record(bytes.substr(0, at), &decoded), NodeRecordBytes::kDamaged) << at;
  }
}

}  // namespace
}  // namespace kindred::membership_test
