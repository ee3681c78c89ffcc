#include "protocol/peer/framing/batches.h"

#include <zstd.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "protocol/peer/framing/large_frame.h"
#include "protocol/record/hash.h"
#include "replication/base/assert.h"
#include "replication/base/bytes.h"

namespace kindred::peer {
namespace {

constexpr size_t kBatchHeaderBytes = 3;
constexpr size_t kBatchedFrameHeaderBytes = 21;
constexpr int kBatchWindowLog = 17;
/// The shortest repetition that zstd looks for. It is small because consecutive messages share only
/// short runs of bytes between their ids and timestamps.
constexpr int kBatchMatchBytesMin = 4;

/// A corrupt length would leave the link waiting for bytes that never come.
uint8_t batch_length_check(size_t length) {
  return static_cast<uint8_t>(~(length ^ (length >> 8)));
}

/// The checksum includes the batch's position, because zstd would not notice a missing batch.
uint32_t batch_checksum(std::string_view batch, uint32_t sequence) {
  return static_cast<uint32_t>(record::hash64(batch)) + sequence;
}

}  // namespace

BatchWriter::BatchWriter(std::optional<FrameMac> mac)
    : stream_(ZSTD_createCCtx(), ZSTD_freeCCtx), mac_(std::move(mac)) {
  KINDRED_ASSERT(stream_ != nullptr, "There is memory for a compressor.");
  ZSTD_CCtx_setParameter(stream_.get(), ZSTD_c_compressionLevel, 1);
  ZSTD_CCtx_setParameter(stream_.get(), ZSTD_c_windowLog, kBatchWindowLog);
  ZSTD_CCtx_setParameter(stream_.get(), ZSTD_c_minMatch, kBatchMatchBytesMin);
}

void BatchWriter::add(std::string_view frame) {
  FrameHeader header;
  const FrameError error = read_frame_header(frame, kPartBytes, &header);
  KINDRED_ASSERT(error == FrameError::kNone, "Only valid, small frames are batched.");
  ByteWriter writer(&plain_);
  writer.u64(header.origin.cluster_id);
  writer.u32(header.origin.generation);
  writer.u8(static_cast<uint8_t>(header.kind));
  writer.u32(header.message_count);
  writer.u32(header.payload_bytes);
  plain_.append(frame.substr(kFrameHeaderBytes));
}

void BatchWriter::flush(std::string* out) {
  for (size_t at = 0; at < plain_.size(); at += kBatchPlainBytesMax) {
    write_batch(std::string_view(plain_).substr(at, kBatchPlainBytesMax), out);
  }
  plain_.clear();
}

void BatchWriter::write_batch(std::string_view plain, std::string* out) {
  const size_t begin = out->size();
  const size_t capacity = ZSTD_compressBound(plain.size());
  out->resize(begin + kBatchHeaderBytes + capacity);
  ZSTD_inBuffer from{plain.data(), plain.size(), 0};
  ZSTD_outBuffer to{out->data() + begin + kBatchHeaderBytes, capacity, 0};
  const size_t unflushed = ZSTD_compressStream2(stream_.get(), &to, &from, ZSTD_e_flush);
  KINDRED_ASSERT(unflushed == 0 && to.pos <= UINT16_MAX, "A batch fits into zstd's size bound.");
  store_le(store_le(out->data() + begin, static_cast<uint16_t>(to.pos)),
           batch_length_check(to.pos));
  out->resize(begin + kBatchHeaderBytes + to.pos);
  const std::string_view batch = std::string_view(*out).substr(begin);
  if (mac_) {
    const FrameMac::Tag tag = mac_->next_tag(batch);
    out->append(tag.data(), tag.size());
  } else {
    ByteWriter(out).u32(batch_checksum(batch, sequence_++));
  }
}

BatchReader::BatchReader(std::optional<FrameMac> mac)
    : stream_(ZSTD_createDCtx(), ZSTD_freeDCtx), mac_(std::move(mac)) {
  KINDRED_ASSERT(stream_ != nullptr, "There is memory for a decompressor.");
  ZSTD_DCtx_setParameter(stream_.get(), ZSTD_d_windowLogMax, kBatchWindowLog);
}

std::optional<Frame> BatchReader::next(std::string_view* input) {
  std::optional<Frame> frame = take_frame();
  while (!frame && error_ == FrameError::kNone && read_batch(input)) {
    frame = take_frame();
  }
  return frame;
}

std::optional<Frame> BatchReader::take_frame() {
  ByteReader reader({plain_.data() + begin_, end_ - begin_});
  Frame frame;
  frame.header.origin.cluster_id = reader.u64();
  frame.header.origin.generation = reader.u32();
  frame.header.kind = static_cast<FrameKind>(reader.u8());
  frame.header.message_count = reader.u32();
  frame.header.payload_bytes = reader.u32();
  if (!reader.ok()) {
    return std::nullopt;
  }
  if (!is_known(frame.header.kind) || frame.header.kind == FrameKind::kBatchesFollow) {
    fail(FrameError::kBadKind);
  } else if (frame.header.payload_bytes > kPartBytes) {
    fail(FrameError::kTooLong);
  }
  frame.payload = reader.raw(frame.header.payload_bytes);
  if (!reader.ok() || error_ != FrameError::kNone) {
    return std::nullopt;
  }
  begin_ += kBatchedFrameHeaderBytes + frame.payload.size();
  return frame;
}

bool BatchReader::read_batch(std::string_view* input) {
  ByteReader reader(*input);
  const size_t length = reader.u16();
  if (reader.u8() != batch_length_check(length) && reader.ok()) {
    return fail(FrameError::kBadHeader);
  }
  const std::string_view compressed = reader.raw(length);
  const std::string_view seal = reader.raw(mac_ ? FrameMac::kTagBytes : sizeof(uint32_t));
  if (!reader.ok()) {
    return false;
  }
  const std::string_view batch = input->substr(0, kBatchHeaderBytes + length);
  if (mac_ && !mac_->accepts_next(batch, seal)) {
    return fail(FrameError::kBadTag);
  }
  if (!mac_ && load_le<uint32_t>(seal.data()) != batch_checksum(batch, sequence_++)) {
    return fail(FrameError::kBadChecksum);
  }
  input->remove_prefix(batch.size() + seal.size());
  return decompress(compressed);
}

bool BatchReader::decompress(std::string_view compressed) {
  if (begin_ != 0) {
    std::memmove(plain_.data(), plain_.data() + begin_, end_ - begin_);
    end_ -= std::exchange(begin_, 0);
  }
  constexpr size_t kCapacity =
      kBatchPlainBytesMax + 1;  // The extra byte reveals an oversized batch.
  plain_.resize(std::max(plain_.size(), end_ + kCapacity));
  ZSTD_inBuffer from{compressed.data(), compressed.size(), 0};
  ZSTD_outBuffer to{plain_.data() + end_, kCapacity, 0};
  const size_t result = ZSTD_decompressStream(stream_.get(), &to, &from);
  if (ZSTD_isError(result) != 0 || to.pos == kCapacity || from.pos != from.size) {
    return fail(FrameError::kBadBatch);
  }
  end_ += to.pos;
  return true;
}

bool BatchReader::fail(FrameError error) {
  error_ = error;
  return false;
}

}  // namespace kindred::peer
