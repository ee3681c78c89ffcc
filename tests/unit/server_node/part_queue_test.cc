#include "protocol/peer/framing/large_frame.h"

#include <gtest/gtest.h>

#include <cstring>
#include <vector>

#include "protocol/peer/framing/frame_reader.h"
#include "protocol/record/hash.h"
#include "server/peers/transfer_progress.h"
#include "server/worker/shard/large_requests.h"

namespace kindred {

using namespace peer;

namespace {

LargeFrame frame_of(MessageId id, size_t size) {
  std::string bytes;
  encode_frame(FrameKind::kData, {1, 1}, std::string(size, static_cast<char>('a' + id % 26)),
               &bytes);
  const std::string_view all(bytes);
  const size_t begin = all.size() / 3;
  return {std::string(all.substr(0, begin)), {Value::copied(all.substr(begin))}, id};
}

std::string bytes_of(const LargeFrame& frame) {
  return frame.begin + std::string(frame.rest.front().bytes());
}

std::string next_part(PartQueue& queue) {
  while (!queue.is_ready()) {
  }
  std::string part;
  queue.next_part(&part);
  return part;
}

/// Takes up to `parts` parts from the queue and returns the reassembled bytes.
std::string joined(PartQueue& queue, size_t parts) {
  FrameReader reader;
  std::string joined;
  for (; parts > 0 && !queue.empty(); --parts) {
    const std::string part = next_part(queue);
    const std::span<char> room = reader.writable(part.size());
    std::memcpy(room.data(), part.data(), part.size());
    reader.commit(part.size());
    Frame frame;
    EXPECT_EQ(reader.next(&frame), FrameStatus::kFrame);
    EXPECT_EQ(frame.header.kind, FrameKind::kPart);
    EXPECT_LE(frame.payload.size(), kPartBytes);
    joined += frame.payload;
  }
  return joined;
}

TEST(PartQueueTest, PartsReassembleIntoFramesInOrder) {
  PartQueue queue;
  const LargeFrame first = frame_of(1, 3 * kPartBytes);
  const LargeFrame second = frame_of(2, kPartBytes);
  queue.push(first);
  queue.push(second);
  EXPECT_EQ(queue.waiting_bytes(), first.size() + second.size());
  std::vector<MessageId> ids;
  for (const LargeFrame& frame : queue.frames()) {
    ids.push_back(frame.id);
  }
  EXPECT_EQ(ids, (std::vector<MessageId>{1, 2}));
  EXPECT_TRUE(joined(queue, 100) == bytes_of(first) + bytes_of(second));
  EXPECT_TRUE(queue.empty());
  EXPECT_EQ(queue.waiting_bytes(), 0U);
}

TEST(PartQueueTest, AFrameWhosePartsWereLostBeginsAgainOnce) {
  PartQueue queue;
  const LargeFrame first = frame_of(1, 3 * kPartBytes);
  const LargeFrame second = frame_of(2, kPartBytes);
  queue.push(first);
  queue.push(second);
  static_cast<void>(joined(queue, 2));
  queue.restart_front();
  EXPECT_EQ(queue.waiting_bytes(), first.size() + second.size());
  const std::string again = joined(queue, 2);
  EXPECT_FALSE(again.empty());
  EXPECT_TRUE(bytes_of(first).starts_with(again));
  queue.restart_front();
  EXPECT_EQ(queue.waiting_bytes(), second.size());
  queue.restart_front();  // No part of this frame has been sent yet.
  EXPECT_TRUE(joined(queue, 100) == bytes_of(second));
}

TEST(TransferProgressTest, ReportTheTimeOfLastProgress) {
  peers::TransferProgress transfers;
  EXPECT_EQ(transfers.progress_us(7), 0U);
  transfers.record(7, 100);
  transfers.record(8, 150);
  transfers.record(7, 200);
  transfers.record(0, 300);  // These parts belong to a message without an id.
  EXPECT_EQ(transfers.progress_us(7), 200U);
  EXPECT_EQ(transfers.progress_us(8), 150U);
  EXPECT_EQ(transfers.progress_us(0), 0U);
  transfers.record(9, 61'000'000);
  EXPECT_EQ(transfers.progress_us(8), 0U) << "forgotten";
}

class ResumedFrameTest : public ::testing::Test {
 protected:
  static std::string record_of(char last) {
    std::string record;
    for (char part = 'a'; part < 'i'; ++part) {
      record.append(kPartBytes, part == 'd' ? last : part);
    }
    return record;
  }
  static LargeFrame hint(MessageId id, const std::string& record) {
    Replicate write;
    write.id = id;
    write.key.key = "k";
    write.record = record;
    return large_frame_of(write, {1, 1});
  }
  /// Delivers up to `parts` parts to the reader, and relays its resume offers to the queue.
  FrameStatus pass(PartQueue& queue, PartReader& reader, size_t parts) {
    FrameStatus status = FrameStatus::kNeedMore;
    for (; parts > 0 && status == FrameStatus::kNeedMore; --parts) {
      const std::string part = next_part(queue);
      FrameHeader header;
      EXPECT_EQ(read_frame_header(part, kFramePayloadBytesMax, &header), FrameError::kNone);
      const std::string_view payload = std::string_view(part).substr(kFrameHeaderBytes);
      passed_bytes_ += payload.size();
      if (ResumeOffset mark; header.kind == FrameKind::kPartsSkipped) {
        EXPECT_TRUE(decode_resume_offset(payload, &mark) && reader.skip_to(mark));
      } else if (status = reader.add(payload); status == FrameStatus::kNeedMore) {
        queue.skip_to(reader.recognise(&kept_).value_or(ResumeOffset{}));
      }
    }
    return status;
  }
  void interrupt_after(size_t parts, const LargeFrame& frame) {
    PartQueue queue;
    PartReader reader;
    reader.set_cluster(1);
    queue.push(frame);
    ASSERT_EQ(pass(queue, reader, parts), FrameStatus::kNeedMore);
    kept_ = reader.interrupt();
  }
  FrameStatus finish(const LargeFrame& frame) {
    PartQueue queue;
    queue.push(frame);
    passed_bytes_ = 0;
    reader_.set_cluster(1);
    const FrameStatus status = pass(queue, reader_, 100);
    EXPECT_EQ(queue.waiting_bytes(), 0U);
    return status;
  }

  PartReader reader_;
  PartialFrame kept_;
  size_t passed_bytes_ = 0;
};

TEST_F(ResumedFrameTest, ResumesAfterEveryInterruption) {
  const std::string record = record_of('d');
  interrupt_after(1 + 5, hint(1, record));
  interrupt_after(1 + 1, hint(2, record));          // The sender has not skipped ahead yet.
  interrupt_after(1 + 1 + 1 + 1, hint(3, record));  // one more part
  const LargeFrame last = hint(4, record);
  ASSERT_EQ(finish(last), FrameStatus::kFrame);
  EXPECT_LT(passed_bytes_, 3 * kPartBytes + 1000);
  const auto assembled = reader_.take();
  std::string sealed = bytes_of(last);
  store_frame_checksum(record::hash64(std::string_view(sealed).substr(kFrameSummedFrom)),
                       sealed.data());
  EXPECT_TRUE(std::string_view(assembled->data() + kHeadRoomBytes, last.size()) == sealed);
}

TEST_F(ResumedFrameTest, AnotherRecordIsSentFromItsBeginning) {
  interrupt_after(1 + 5, hint(1, record_of('d')));
  std::string other = record_of('d');
  other[3] = '!';
  EXPECT_EQ(finish(hint(2, other)), FrameStatus::kFrame);
  EXPECT_GT(passed_bytes_, other.size());
}

TEST_F(ResumedFrameTest, AMismatchedResumeIsRejected) {
  interrupt_after(1 + 5, hint(1, record_of('d')));
  EXPECT_EQ(finish(hint(2, record_of('!'))), FrameStatus::kError);
}

TEST(LargeRequestsTest, IsReportedUntilItEndsOrTakesTooLong) {
  worker::LargeRequests work;
  const auto told = [&work](uint64_t now_us) {
    std::vector<std::pair<NodeId, MessageId>> all;
    work.expire(now_us);
    work.for_each([&all](NodeId waits, MessageId id, uint64_t) { all.emplace_back(waits, id); });
    return all;
  };
  using Told = std::vector<std::pair<NodeId, MessageId>>;
  work.begin(1, 7, worker::LargeRequests::kSlowestBytesPerS, 0);
  work.begin(2, 7, 10 * worker::LargeRequests::kSlowestBytesPerS, 0);
  EXPECT_EQ(told(500'000), (Told{{1, 7}, {2, 7}}));
  EXPECT_EQ(told(1'500'000), (Told{{2, 7}}));
  work.end(1, 7);
  EXPECT_FALSE(work.empty());
  work.end(2, 7);
  EXPECT_TRUE(work.empty());
}

}  // namespace
}  // namespace kindred
