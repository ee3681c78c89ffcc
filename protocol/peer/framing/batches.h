#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/peer/framing/frame.h"
#include "protocol/peer/framing/link_auth.h"

struct ZSTD_CCtx_s;
struct ZSTD_DCtx_s;

// A link between data centres carries its frames in one zstd stream, which is divided into batches.
// Checksums and authentication apply to each batch instead of each frame
// (docs/design/formats.md#batches).
namespace kindred::peer {

/// The maximum size of a batch after decompression. A frame may continue in the next batch.
inline constexpr size_t kBatchPlainBytesMax = size_t{32} << 10;
/// The receiver returns one kCredit byte for each kCreditBytes of batches that it has read.
inline constexpr size_t kCreditBytes = size_t{16} << 10;
inline constexpr char kCredit = '+';

/// Compresses frames into batches. Not thread-safe.
class BatchWriter {
 public:
  /// If `mac` is present, each batch ends with an authentication tag instead of a checksum.
  explicit BatchWriter(std::optional<FrameMac> mac);

  /// Adds a complete frame whose payload does not exceed kPartBytes.
  void add(std::string_view frame);
  /// Returns the uncompressed size of the frames that have been added since the last flush().
  size_t pending_bytes() const { return plain_.size(); }
  /// Appends batches with all pending frames to `out`.
  void flush(std::string* out);

 private:
  void write_batch(std::string_view plain, std::string* out);

  std::unique_ptr<ZSTD_CCtx_s, size_t (*)(ZSTD_CCtx_s*)> stream_;
  std::optional<FrameMac> mac_;
  uint32_t sequence_ = 0;
  std::string plain_;
};

/// Verifies and decompresses batches. Whatever the input, it holds no more than one frame, one
/// batch and zstd's window. Not thread-safe.
class BatchReader {
 public:
  explicit BatchReader(std::optional<FrameMac> mac);

  /// Returns the next frame, and removes the batches that it has read from the front of `*input`.
  /// The payload is valid until the next call. Returns nullopt if it needs more input or has
  /// failed.
  [[nodiscard]] std::optional<Frame> next(std::string_view* input);
  FrameError error() const { return error_; }

 private:
  std::optional<Frame> take_frame();
  bool read_batch(std::string_view* input);
  bool decompress(std::string_view compressed);
  bool fail(FrameError error);

  std::unique_ptr<ZSTD_DCtx_s, size_t (*)(ZSTD_DCtx_s*)> stream_;
  std::optional<FrameMac> mac_;
  uint32_t sequence_ = 0;
  std::string plain_;  // The unread bytes are those from `begin_` to `end_`.
  size_t begin_ = 0;
  size_t end_ = 0;
  FrameError error_ = FrameError::kNone;
};

}  // namespace kindred::peer
