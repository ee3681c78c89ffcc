#include "protocol/record/saved_replica.h"

#include <bit>

#include "protocol/record/hash.h"
#include "replication/base/fields.h"
#include "replication/keyspace/full_key.h"

namespace kindred::codec {

void fields(auto& io, Of<record::ShutdownMarker> auto& marker) {
  io(marker.id, marker.partition_count, marker.flush_stamp);
}

void fields(auto& io, Of<entropy::SavedKeyCounts> auto& count) {
  io(count.by_siblings, count.by_clock);
  io.varint(count.live, count.live_bytes, count.stored_bytes, count.written, count.crowded,
            count.expiring, count.passed_tick);
  io.list(count.dying, kNoLimit,
          [&io](auto& expiry) { io.varint(expiry.tick, expiry.keys, expiry.bytes); });
}

void fields(auto& io, Of<entropy::SavedReplica> auto& replica) {
  io.varint(replica.keys);
  io(replica.leaves, replica.count, replica.other_counts);
  io.check(!replica.other_counts.contains(0));
}

}  // namespace kindred::codec

namespace kindred::record {

namespace {

// The format version. Also increase it if the digest of a key's state, the order of Merkle leaves
// or the counted size of a key changes, because that makes saved trees invalid.
constexpr uint8_t kSaveVersion = 6;
// The marker has its own version, so that a change to the trees does not hide a clean shutdown.
constexpr uint8_t kMarkerVersion = 3;
constexpr char kSaveKind = static_cast<char>(StoredKind::kSave);
constexpr size_t kSavedLeavesMax = size_t{1} << 22;

void set_with_checksum(std::string* out, std::string content) {
  *out = std::move(content);
  ByteWriter(out).u64(hash64(*out));
}

/// Returns a reader for the bytes without their checksum. It is empty if the checksum is wrong.
codec::Reader<> checked_reader(std::string_view bytes) {
  return codec::Reader{ByteReader(strip_checksum(&bytes) ? bytes : std::string_view())};
}

}  // namespace

std::string shutdown_marker_key() {
  return std::string(1, kSaveKind);
}

std::string saved_replica_key(uint16_t partition) {
  return {kSaveKind, static_cast<char>(partition >> 8), static_cast<char>(partition)};
}

void encode_shutdown_marker(const ShutdownMarker& mark, std::string* out) {
  set_with_checksum(out, codec::encode(kMarkerVersion, mark));
}

bool decode_shutdown_marker(std::string_view bytes, ShutdownMarker* mark) {
  codec::Reader io = checked_reader(bytes);
  io.check(io.stream.u8() == kMarkerVersion);
  io(*mark);
  return io.stream.complete();
}

void encode_saved_replica(uint64_t save_id, uint16_t partition,
                          const entropy::SavedReplica& replica, std::string* out) {
  set_with_checksum(out, codec::encode(kSaveVersion, save_id, partition, replica));
}

bool decode_saved_replica(std::string_view bytes, uint64_t save_id, uint16_t partition,
                          entropy::SavedReplica* replica) {
  codec::Reader io = checked_reader(bytes);
  io.check(io.stream.u8() == kSaveVersion && io.stream.u64() == save_id &&
           io.stream.u16() == partition);
  io(*replica);
  return io.stream.complete() && replica->leaves.size() <= kSavedLeavesMax &&
         std::popcount(replica->leaves.size()) <= 1 && entropy::is_sound(*replica);
}

}  // namespace kindred::record
