#include "protocol/peer/framing/batches.h"

#include <random>

#include "protocol/peer/framing/large_frame.h"
#include "protocol/record/hash.h"
#include "replication/base/bytes.h"
#include "tests/unit/peer/recorded_wire.h"

namespace kindred::peer {
namespace {

class Batches : public testing::Test {
 protected:
  using Strings = std::vector<std::string>;

  static std::optional<FrameMac> mac(bool has_secret) {
    return has_secret ? std::optional(FrameMac("key")) : std::nullopt;
  }
  static std::string write(const Strings& payloads, bool has_secret = false) {
    BatchWriter writer(mac(has_secret));
    std::string stream;
    for (const std::string& payload : payloads) {
      std::string frame;
      encode_frame(FrameKind::kControl, {7, 8}, payload, &frame);
      writer.add(frame);
      writer.flush(&stream);
    }
    return stream;
  }
  /// Reads the stream in pieces of 1,000 bytes, and sets `error_`.
  Strings read(std::string_view stream, bool has_secret = false) {
    BatchReader reader(mac(has_secret));
    Strings payloads;
    std::string_view input = stream.substr(0, 0);
    for (size_t at = 0; at < stream.size(); at += 1000) {
      input = {input.data(), input.size() + stream.substr(at, 1000).size()};
      while (const std::optional<Frame> frame = reader.next(&input)) {
        payloads.emplace_back(frame->payload);
      }
    }
    error_ = reader.error();
    return payloads;
  }
  /// Makes a link's first batch, with a valid checksum, from fewer than 256 arbitrary bytes.
  static std::string sealed(const std::string& compressed) {
    std::string batch{static_cast<char>(compressed.size()), 0,
                      static_cast<char>(~compressed.size())};
    batch += compressed;
    ByteWriter(&batch).u32(static_cast<uint32_t>(record::hash64(batch)));
    return batch;
  }

  std::mt19937_64 prng_{1};
  FrameError error_ = FrameError::kNone;
};

TEST_F(Batches, FramesOfEverySizeRoundTrip) {
  Strings payloads;
  for (size_t i = 0; i < 100; ++i) {
    std::string& payload =
        payloads.emplace_back(i < 2 ? kPartBytes : prng_() % (2U << (i % 17)), 'x');
    if (i % 2 == 0) {
      std::ranges::generate(payload, [&] { return static_cast<char>(prng_()); });
    }
  }
  for (const bool has_secret : {false, true}) {
    EXPECT_TRUE(read(write(payloads, has_secret), has_secret) == payloads);
    EXPECT_EQ(error_, FrameError::kNone);
  }
}

// The bytes are not compared, because they depend on the version of zstd.
TEST_F(Batches, RecordedBatchesAreRead) {
  const Strings payloads = {"first", std::string(40'000, 'x'), "first"};
  const Strings recorded = recorded_wire("batches", {write(payloads), write(payloads, true)});
  ASSERT_EQ(recorded.size(), 2U);
  EXPECT_TRUE(read(recorded[0]) == payloads);
  EXPECT_TRUE(read(recorded[1], true) == payloads);
}

TEST_F(Batches, DamagedAndRepeatedBatchesAreRefused) {
  for (const bool has_secret : {false, true}) {
    const std::string stream = write({"payload"}, has_secret);
    for (size_t bit = 0; bit < stream.size() * 8; ++bit) {
      std::string damaged = stream;
      damaged[bit / 8] = static_cast<char>(damaged[bit / 8] ^ (1 << (bit % 8)));
      EXPECT_EQ(read(damaged, has_secret), Strings{});
      EXPECT_NE(error_, FrameError::kNone);
    }
    EXPECT_EQ(read(stream + stream, has_secret), Strings{"payload"});
    EXPECT_EQ(error_, has_secret ? FrameError::kBadTag : FrameError::kBadChecksum);
  }
}

// Each input is a zstd header with a window size, and a block that repeats the byte 3.
TEST_F(Batches, DecompressionIsBounded) {
  read(sealed(from_hex("28b52ffd003802000803")));  // The block has 64 KiB.
  EXPECT_EQ(error_, FrameError::kBadBatch);
  read(sealed(from_hex("28b52ffd008002010003")));  // The window has 64 MiB.
  EXPECT_EQ(error_, FrameError::kBadBatch);
  read(sealed(from_hex("28b52ffd003802010003")));  // The frame has 0x03030303 bytes.
  EXPECT_EQ(error_, FrameError::kTooLong);
}

TEST_F(Batches, GarbageWithAValidChecksumIsReadWithinBounds) {
  const std::string batch = write({"some text, " + std::string(5000, 'x') + " and some text"});
  for (int round = 0; round < 5000; ++round) {
    std::string compressed = batch.substr(3, batch.size() - 7);
    for (int changes = 0; changes <= round % 3; ++changes) {
      compressed[prng_() % compressed.size()] = static_cast<char>(prng_());
    }
    for (const std::string& payload : read(sealed(compressed))) {
      EXPECT_LT(payload.size(), kBatchPlainBytesMax);
    }
  }
}

}  // namespace
}  // namespace kindred::peer
