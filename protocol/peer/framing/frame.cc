#include "protocol/peer/framing/frame.h"

#include "protocol/record/hash.h"
#include "replication/base/bytes.h"

namespace kindred::peer {

namespace {

// The ASCII string "KINDREDP" in little-endian order.
constexpr uint64_t kMagic = 0x5044'4552'444e'494bULL;
// The checksum covers everything after itself: the rest of the header and the payload.
constexpr size_t kChecksumAt = 8;
constexpr size_t kHeaderCheckAt = 32;

// This bit is always set in the header checksum. All protocol versions must compute that checksum
// in the same way, so that a frame of another version is reported as a version mismatch and not as
// corruption.
constexpr uint64_t kIsCheck = uint64_t{1} << 63;

/// Computes the header checksum over the version, kind, flags, payload length and cluster id.
uint64_t header_check(const char* frame) {
  return record::hash64({frame + kFrameSummedFrom, kHeaderCheckAt - kFrameSummedFrom}) | kIsCheck;
}

}  // namespace

void store_frame_header(const FrameHeader& header, char* frame) {
  char* at = store_le(frame + kFrameSummedFrom, header.version);
  at = store_le(at, static_cast<uint8_t>(header.kind));
  at = store_le(at, header.flags);
  at = store_le(at, header.payload_bytes);
  at = store_le(at, header.origin.cluster_id);
  at = store_le(at, header_check(frame));
  at = store_le(at, header.origin.generation);
  store_le(at, header.message_count);
  store_le(frame, kMagic);
  store_frame_checksum(0, frame);
}

void seal_frame(const FrameHeader& header, char* frame) {
  store_frame_header(header, frame);
  const size_t summed = kFrameHeaderBytes - kFrameSummedFrom + size_t{header.payload_bytes};
  store_le(frame + kChecksumAt, record::hash64({frame + kFrameSummedFrom, summed}));
}

void store_frame_checksum(uint64_t checksum, char* frame) {
  store_le(frame + kChecksumAt, checksum);
}

void encode_frame(FrameKind kind, const FrameOrigin& origin, std::string_view payload,
                  std::string* out) {
  out->assign(kFrameHeaderBytes, '\0');
  out->append(payload);
  FrameHeader header;
  header.kind = kind;
  header.origin = origin;
  header.payload_bytes = static_cast<uint32_t>(payload.size());
  seal_frame(header, out->data());
}

std::string_view name_of(FrameError error) {
  switch (error) {
    case FrameError::kNone:
      return "none";
    case FrameError::kBadMagic:
      return "bad magic";
    case FrameError::kBadVersion:
      return "unknown version";
    case FrameError::kBadKind:
      return "unknown kind";
    case FrameError::kBadFlags:
      return "unknown flags";
    case FrameError::kBadHeader:
      return "damaged header";
    case FrameError::kTooLong:
      return "too long";
    case FrameError::kBadChecksum:
      return "bad checksum";
    case FrameError::kBadBatch:
      return "invalid compressed data";
    case FrameError::kBadTag:
      return "forged, replayed or out of order";
    case FrameError::kForeignCluster:
      return "foreign cluster";
  }
  return "unknown";
}

std::string version_mismatch_text(membership::ProtocolVersion version) {
  const char* const advice =
      version < membership::kFirstProtocolVersion
          ? "the peer is older than Kindred 2.0, and the upgrade to 2.0 is one stop of all nodes: "
            "stop every node, and then start them all with the new program"
      : version < membership::kSupportedProtocols.oldest ? "upgrade the peer"
                                                         : "upgrade this node";
  return "the peer uses protocol version " + std::to_string(version) + " and this node supports " +
         membership::kSupportedProtocols.text() + "; " + advice;
}

FrameError read_frame_header(std::string_view bytes, uint32_t payload_bytes_max,
                             FrameHeader* header) {
  const char* const at = bytes.data();
  if (load_le<uint64_t>(at) != kMagic) {
    return FrameError::kBadMagic;
  }
  if (load_le<uint64_t>(at + kHeaderCheckAt) != header_check(at)) {
    return FrameError::kBadHeader;
  }
  header->version = load_le<uint8_t>(at + 16);
  if (header->version < membership::kFirstProtocolVersion ||
      header->version > membership::kSupportedProtocols.newest) {
    return FrameError::kBadVersion;
  }
  header->kind = static_cast<FrameKind>(load_le<uint8_t>(at + 17));
  if (!is_known(header->kind)) {
    return FrameError::kBadKind;
  }
  header->flags = load_le<uint16_t>(at + 18);
  if (header->flags != 0) {
    return FrameError::kBadFlags;
  }
  header->payload_bytes = load_le<uint32_t>(at + 20);
  if (header->payload_bytes > payload_bytes_max) {
    return FrameError::kTooLong;
  }
  header->origin.cluster_id = load_le<uint64_t>(at + 24);
  header->origin.generation = load_le<uint32_t>(at + 40);
  header->message_count = load_le<uint32_t>(at + 44);
  return FrameError::kNone;
}

FrameHeader header_of(std::string_view frame) {
  FrameHeader header;
  static_cast<void>(read_frame_header(frame, kFramePayloadBytesMax, &header));
  return header;
}

bool is_frame_checksum_valid(std::string_view frame) {
  return frame_checksum(frame) == record::hash64(frame.substr(kFrameSummedFrom));
}

uint64_t frame_checksum(std::string_view header_bytes) {
  return load_le<uint64_t>(header_bytes.data() + kChecksumAt);
}

bool is_foreign(const FrameHeader& header, membership::ClusterId cluster_id) {
  // The parts of a large membership frame have no cluster id. PartReader checks the header of the
  // enclosed frame before it allocates memory.
  if (header.kind == FrameKind::kPart && header.origin.cluster_id == 0) {
    return false;
  }
  const bool allows_any_cluster =
      header.kind == FrameKind::kHello || header.kind == FrameKind::kMembership ||
      header.kind == FrameKind::kChallenge || header.kind == FrameKind::kAnswer ||
      header.kind == FrameKind::kWelcome || header.kind == FrameKind::kBatchesFollow;
  return !allows_any_cluster && (header.origin.cluster_id == 0 ||
                                 (cluster_id != 0 && header.origin.cluster_id != cluster_id));
}

}  // namespace kindred::peer
