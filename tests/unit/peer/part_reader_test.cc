#include <gtest/gtest.h>

#include <string>

#include "protocol/peer/framing/frame_builder.h"
#include "protocol/peer/framing/frame_reader.h"
#include "protocol/peer/framing/large_frame.h"
#include "protocol/peer/message_reader.h"
#include "protocol/record/hash.h"
#include "protocol/record/key.h"
#include "protocol/record/large_records.h"
#include "replication/causal/write.h"

namespace kindred {

using namespace peer;

namespace {

constexpr FrameOrigin kOrigin{7, 1};

/// Returns the frame's bytes with the checksum filled in, as the sender would.
std::string bytes_of(const LargeFrame& frame) {
  std::string bytes;
  while (bytes.size() < frame.size()) {
    bytes += frame.from(bytes.size());
  }
  store_frame_checksum(record::hash64(std::string_view(bytes).substr(kFrameSummedFrom)),
                       bytes.data());
  return bytes;
}

Replicate write_of(std::string_view record) {
  Replicate write;
  write.id = 0x1234;
  write.epoch = 5;
  write.key = record::make_key("a large one", 256);
  write.key.hint_for = 99;
  write.record = record;
  write.durability = Durability::kSynced;
  return write;
}

/// Feeds a frame to a reader in parts of `cut` bytes and returns the reassembled bytes.
std::string read(std::string_view bytes, size_t cut) {
  PartReader reader;
  reader.set_cluster(kOrigin.cluster_id);
  for (size_t at = 0; at < bytes.size(); at += cut) {
    const FrameStatus status = reader.add(bytes.substr(at, cut));
    if (status == FrameStatus::kError) {
      return std::string(name_of(reader.error()));
    }
    EXPECT_EQ(status == FrameStatus::kFrame, at + cut >= bytes.size());
  }
  const auto whole = reader.take();
  EXPECT_FALSE(reader.has_begun());
  return {whole->data() + kHeadRoomBytes, whole->size() - kHeadRoomBytes};
}

TEST(LargeFrameTest, MatchesTheBuilderForWrites) {
  const std::string record(3 * kPartBytes, 'r');
  const Replicate write = write_of(record);
  const LargeFrame frame = large_frame_of(write, kOrigin);
  FrameBuilder builder;
  ASSERT_TRUE(builder.append(write));
  EXPECT_TRUE(bytes_of(frame) == builder.finish(kOrigin));
  EXPECT_EQ(frame.id, write.id);
  EXPECT_EQ(first_message_id(frame.begin), write.id);
  EXPECT_EQ(first_message_id(frame.begin.substr(0, 50)), 0U);
  ASSERT_TRUE(builder.append(write));
  const LargeFrame shared = large_frame_of(Value::copied(builder.finish(kOrigin)));
  EXPECT_TRUE(bytes_of(shared) == bytes_of(frame));
  EXPECT_EQ(shared.id, write.id);
}

TEST(LargeFrameTest, MatchesTheBuilderForEveryPayloadKind) {
  record::trace_large_blocks();
  const Value block = Value::copied(std::string(kPartBytes + 1, 'l'));
  const std::string_view load = block.bytes();
  FetchReply fetched;
  fetched.id = 7;
  fetched.has_record = true;
  fetched.record = load;
  Operation set;
  set.kind = OpKind::kSet;
  set.key = record::make_key("a large one", 256);
  set.value = Value::borrowed(load);
  Forward request;
  request.id = 7;
  request.operation = &set;
  Outcome got;
  const NewVersion version{Dot{64, 3}, 1234, Value::borrowed(load), kTypeString};
  apply_register(got.state, version.dot, &version);
  got.value = Value::borrowed(load);
  got.replicas.emplace_back().state = got.state;
  ForwardReply reply;
  reply.id = 7;
  reply.outcome = &got;
  const RangeEntry entries[] = {{set.key, load}, {set.key, "small"}, {set.key, load}};
  FetchRangeReply page;
  page.id = 7;
  page.entries = entries;
  ExecuteRequest execute;
  execute.operation = std::make_shared<OwnedOperation>(set);
  const LeaderMessageBody body = execute;
  for (const Message& message : {Message(fetched), Message(request), Message(reply), Message(page),
                                 Message(LeaderMessage{7, 0, {}, 0, &body})}) {
    const LargeFrame frame = large_frame_of(message, kOrigin);
    for (const Value& piece : frame.rest) {
      EXPECT_TRUE(piece.size() < 200 || piece.bytes().data() == load.data()) << message.index();
    }
    FrameBuilder builder;
    ASSERT_TRUE(builder.append(message));
    EXPECT_TRUE(bytes_of(frame) == builder.finish(kOrigin)) << message.index();
    EXPECT_EQ(frame.id, 7U);
  }
}

TEST(FrameBuilderTest, ALargeMessageIsAloneInItsFrame) {
  const std::string record(kPartBytes, 'r');
  FrameBuilder builder;
  ASSERT_TRUE(builder.append(ReplicateAck{}));
  EXPECT_FALSE(builder.append(write_of(record)));
  static_cast<void>(builder.finish(kOrigin));
  ASSERT_TRUE(builder.append(write_of(record)));
  EXPECT_FALSE(builder.append(ReplicateAck{}));
}

TEST(PartReaderTest, FramesSurviveAnyFragmentation) {
  const std::string record(kPartBytes, 'r');
  const std::string bytes = bytes_of(large_frame_of(write_of(record), kOrigin));
  for (const size_t cut : {48UL, 100UL, 4096UL, kPartBytes, bytes.size()}) {
    EXPECT_TRUE(read(bytes, cut) == bytes) << cut;
  }
  EXPECT_EQ(read(bytes, 47), name_of(FrameError::kBadHeader));
}

TEST(PartReaderTest, RefusesWhatIsDamagedTooLongOrForeign) {
  const std::string record(kPartBytes, 'r');
  const std::string bytes = bytes_of(large_frame_of(write_of(record), kOrigin));
  std::string damaged = bytes;
  damaged.back() = 'x';
  EXPECT_EQ(read(damaged, 4096), name_of(FrameError::kBadChecksum));
  damaged = bytes;
  damaged[20] = static_cast<char>(damaged[20] ^ 1);
  EXPECT_EQ(read(damaged, 4096), name_of(FrameError::kBadHeader));
  EXPECT_EQ(read(bytes + "x", bytes.size() + 1), name_of(FrameError::kTooLong));
  EXPECT_EQ(read(bytes_of(large_frame_of(write_of(record), {8, 1})), 4096),
            name_of(FrameError::kForeignCluster));
}

TEST(PartReaderTest, IdentifiesTheMessageInTransit) {
  const std::string record(kPartBytes, 'r');
  const std::string bytes = bytes_of(large_frame_of(write_of(record), kOrigin));
  PartReader reader;
  EXPECT_EQ(reader.id(), 0U);
  EXPECT_EQ(reader.add(std::string_view(bytes).substr(0, 100)), FrameStatus::kNeedMore);
  EXPECT_EQ(reader.id(), 0x1234U);
}

}  // namespace
}  // namespace kindred
