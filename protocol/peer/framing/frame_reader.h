#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>

#include "protocol/peer/framing/batches.h"
#include "protocol/peer/framing/frame.h"
#include "protocol/peer/framing/link_auth.h"

namespace kindred::peer {

/// Splits the byte stream from a peer into verified frames. It owns the receive buffer and returns
/// payloads as views. Results do not depend on how the stream is divided into reads.
///
/// A large announced length cannot force a large allocation. Beyond the space that the caller
/// requests, the buffer reserves at most max(64 KiB, twice the bytes received).
///
/// Not thread-safe.
class FrameReader {
 public:
  explicit FrameReader(uint32_t payload_bytes_max = kFramePayloadBytesMax)
      : payload_bytes_max_(payload_bytes_max) {}
  FrameReader(const FrameReader&) = delete;
  FrameReader& operator=(const FrameReader&) = delete;

  /// Accepts only frames from this cluster, with the exceptions listed at is_foreign(). The initial
  /// value of 0 accepts any cluster, because a joining node can receive data before it learns the
  /// cluster id.
  void set_cluster(membership::ClusterId cluster_id) { cluster_id_ = cluster_id; }

  /// Sets the payload size limit for subsequent frames.
  void set_payload_max(uint32_t bytes) { payload_bytes_max_ = bytes; }
  /// Requires each subsequent frame to be followed by a valid authentication tag.
  void expect_tags(FrameMac mac) { mac_.emplace(std::move(mac)); }
  /// Reads the rest of the stream as compressed batches. A payload is then valid only until the
  /// next call of next().
  void expect_batches() { batches_.emplace(std::exchange(mac_, std::nullopt)); }
  bool reads_batches() const { return batches_.has_value(); }
  /// Returns the total size of the batches that have been read.
  uint64_t batch_bytes() const { return batch_bytes_; }

  /// Returns at least `min_bytes` of free space at the end of the buffer. Invalidates all payload
  /// views.
  [[nodiscard]] std::span<char> writable(size_t min_bytes);
  /// Marks the first `size` bytes of the last writable() span as received.
  void commit(size_t size);

  /// Reads the next frame. Its payload is valid until the next writable() or shrink_idle(). kError
  /// is permanent.
  [[nodiscard]] FrameStatus next(Frame* frame);
  FrameError error() const { return error_; }
  /// Describes error() for the log.
  std::string error_text() const;

  /// Returns true if the header of the incomplete frame has been received and verified.
  bool knows_length() const { return frame_bytes_ > 0; }
  /// Returns the number of received bytes that next() has not yet returned as frames.
  size_t buffered_bytes() const { return end_ - begin_; }
  size_t capacity_bytes() const { return capacity_; }

  /// Frees the buffer if it is empty and larger than `retain_bytes`. Invalidates all payload views.
  void shrink_idle(size_t retain_bytes = 0);

 private:
  size_t wanted_capacity(size_t min_bytes) const;
  FrameStatus next_in_batch(Frame* frame);
  FrameStatus fail(FrameError error);

  uint32_t payload_bytes_max_;
  membership::ClusterId cluster_id_ = 0;
  std::unique_ptr<char[]> buffer_;
  size_t capacity_ = 0;
  size_t begin_ = 0;        // The buffer offset of the frame being received.
  size_t end_ = 0;          // The buffer offset at which the received bytes end.
  size_t frame_bytes_ = 0;  // The size of the frame at begin_, or 0 until its header has been read.
  FrameHeader header_;      // The header of the frame at begin_.
  std::optional<FrameMac> mac_;
  std::optional<BatchReader> batches_;
  uint64_t batch_bytes_ = 0;
  FrameError error_ = FrameError::kNone;
};

}  // namespace kindred::peer
