#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "replication/membership/cluster.h"
#include "replication/membership/protocol_version.h"

namespace kindred::peer {

/// The type of a frame sent between nodes. Most payloads are decoded by other modules.
enum class FrameKind : uint8_t {
  kHello = 1,    // Identifies the sender at the start of a link.
  kMembership,   // Liveness, cluster formation and configuration messages.
  kData,         // A batch of replication messages; see MessageReader.
  kControl,      // Server-level queries between nodes, and their replies.
  kPart,         // One chunk of a large frame. Other frames can be sent between chunks.
  kPublication,  // Like kControl, for pub/sub messages and other notifications for clients.
  /// kChallenge, kAnswer and kWelcome authenticate a link with the cluster secret; see
  /// LinkHandshake.
  kChallenge,
  kAnswer,
  kWelcome,
  /// Tells the sender that the receiver still has the start of the current large frame from an
  /// interrupted transfer; see `ResumeOffset`.
  kPartsKept,
  kPartsSkipped,   // Confirms that the sender is skipping the bytes that kPartsKept reported.
  kBatchesFollow,  // The rest of the link consists of compressed batches; see BatchWriter.
};

constexpr bool is_known(FrameKind kind) {
  return kind >= FrameKind::kHello && kind <= FrameKind::kBatchesFollow;
}

inline constexpr size_t kFrameHeaderBytes = 48;
/// The maximum payload size. It leaves room for the largest client value (proto-max-bulk-len)
/// together with its key and the key's concurrent versions.
inline constexpr uint32_t kFramePayloadBytesMax = 1U << 30;

/// The identity of the sender's cluster.
struct FrameOrigin {
  membership::ClusterId cluster_id = 0;  // 0 if the sender has not joined a cluster yet.
  uint32_t generation = 0;
  friend bool operator==(const FrameOrigin&, const FrameOrigin&) = default;
};

struct FrameHeader {
  FrameKind kind = FrameKind::kData;
  uint16_t flags = 0;  // Reserved. Must be 0.
  uint32_t payload_bytes = 0;
  FrameOrigin origin;
  uint32_t message_count = 0;  // The number of messages in a kData frame, otherwise 0.
  /// The oldest protocol version that the sender supports. Its hello names the newest.
  uint8_t version{membership::kSupportedProtocols.oldest};
};

/// A complete, verified frame.
struct Frame {
  FrameHeader header;
  std::string_view payload;
};

/// Writes the header and checksum at `frame`. The `header.payload_bytes` bytes of payload must
/// already be in place after the header.
void seal_frame(const FrameHeader& header, char* frame);
/// These two functions write the header and the checksum separately, for a frame that is not
/// contiguous in memory. The checksum is the hash64() of all bytes from offset kFrameSummedFrom.
void store_frame_header(const FrameHeader& header, char* frame);
void store_frame_checksum(uint64_t checksum, char* frame);

/// Encodes a complete frame into `out`. The payload must not exceed kFramePayloadBytesMax.
void encode_frame(FrameKind kind, const FrameOrigin& origin, std::string_view payload,
                  std::string* out);

enum class FrameError : uint8_t {
  kNone = 0,
  kBadMagic,
  kBadVersion,
  kBadKind,
  kBadFlags,
  kBadHeader,  // The header is corrupt, so its length cannot be trusted.
  kTooLong,    // The payload exceeds the size limit.
  kBadChecksum,
  kBadBatch,        // A batch cannot be decompressed, or is too large.
  kBadTag,          // The frame is forged, replayed, out of order or from another link.
  kForeignCluster,  // The sender belongs to another cluster, or to none.
};

enum class FrameStatus : uint8_t {
  kFrame,
  kNeedMore,
  kError,  // The input is invalid and the link must be closed; see the reader's error().
};

/// Describes the error for log messages.
[[nodiscard]] std::string_view name_of(FrameError error);
/// Explains why this node cannot talk to a peer. `version` is the peer's nearest protocol version.
[[nodiscard]] std::string version_mismatch_text(membership::ProtocolVersion version);

/// Parses and validates a header before its payload arrives. The header has its own checksum,
/// because a corrupt length would leave the link waiting for bytes that never come. `bytes` must
/// hold at least kFrameHeaderBytes.
[[nodiscard]] FrameError read_frame_header(std::string_view bytes, uint32_t payload_bytes_max,
                                           FrameHeader* header);

/// Returns the header of a frame that this node has built or has already validated.
[[nodiscard]] FrameHeader header_of(std::string_view frame);
/// Like header_of(), for the entire frame.
[[nodiscard]] inline Frame open_frame(std::string_view frame) {
  return {header_of(frame), frame.substr(kFrameHeaderBytes)};
}

/// Verifies the checksum of a complete frame, including its header.
[[nodiscard]] bool is_frame_checksum_valid(std::string_view frame);
/// Returns the checksum stored in a header. It covers the bytes from offset kFrameSummedFrom.
[[nodiscard]] uint64_t frame_checksum(std::string_view header_bytes);
inline constexpr size_t kFrameSummedFrom = 16;

/// Returns true if a node in `cluster_id` (0 for none yet) must reject the frame because of the
/// sender's cluster. Hello, membership and handshake frames always pass, and their handlers check
/// them.
[[nodiscard]] bool is_foreign(const FrameHeader& header, membership::ClusterId cluster_id);

}  // namespace kindred::peer
