#include "protocol/record/saved_replica.h"

#include <array>
#include <bit>

#include "protocol/record/bytes.h"
#include "protocol/record/hash.h"
#include "replication/keyspace/full_key.h"

namespace kindred::record {

namespace {

// The format version. Also increase it if the digest of a key's state or the order of Merkle leaves
// changes, because that makes saved trees invalid.
constexpr uint8_t kSaveVersion = 4;
// The marker has its own version, so that a change to the trees does not hide a clean shutdown.
constexpr uint8_t kMarkerVersion = 3;
constexpr char kSaveKind = static_cast<char>(StoredKind::kSave);
constexpr uint8_t kSaveLevelMax = 22;

using Histogram = std::array<uint64_t, 7>;

void add_save_checksum(std::string* out) {
  ByteWriter(out).u64(hash64(*out));
}

/// Returns the bytes without their trailing checksum, or an empty view if the checksum is wrong.
std::string_view checked_content(std::string_view bytes) {
  return strip_checksum(&bytes) ? bytes : std::string_view();
}

void write_histogram(ByteWriter& writer, const Histogram& histogram) {
  for (const uint64_t keys : histogram) {
    writer.varint(keys);
  }
}

void read_histogram(ByteReader& reader, Histogram* histogram) {
  for (uint64_t& keys : *histogram) {
    keys = reader.varint();
  }
}

void write_count(ByteWriter& writer, const entropy::SavedKeyCounts& count) {
  write_histogram(writer, count.by_siblings);
  write_histogram(writer, count.by_clock);
  for (const uint64_t total : {count.live, count.live_bytes, count.written, count.crowded,
                               count.expiring, count.passed_tick}) {
    writer.varint(total);
  }
  writer.varint(count.dying.size());
  uint64_t before = 0;
  for (const auto& [tick, keys, bytes] : count.dying) {
    writer.varint(tick - before);
    writer.varint(keys);
    writer.varint(bytes);
    before = tick;
  }
}

void read_count(ByteReader& reader, entropy::SavedKeyCounts* count) {
  read_histogram(reader, &count->by_siblings);
  read_histogram(reader, &count->by_clock);
  for (uint64_t* total : {&count->live, &count->live_bytes, &count->written, &count->crowded,
                          &count->expiring, &count->passed_tick}) {
    *total = reader.varint();
  }
  count->dying.resize(reader.count(3));
  uint64_t tick = 0;
  for (auto& [at, keys, bytes] : count->dying) {
    tick += reader.varint();
    at = tick;
    keys = reader.varint();
    bytes = reader.varint();
  }
}

}  // namespace

std::string shutdown_marker_key() {
  return std::string(1, kSaveKind);
}

std::string saved_replica_key(uint16_t partition) {
  return {kSaveKind, static_cast<char>(partition >> 8), static_cast<char>(partition)};
}

StoredKeyRange all_saved_range() {
  return {std::string(1, kSaveKind), std::string(1, kSaveKind + 1)};
}

void encode_shutdown_marker(const ShutdownMarker& mark, std::string* out) {
  out->clear();
  ByteWriter writer(out);
  writer.u8(kMarkerVersion);
  writer.u64(mark.id);
  writer.u32(mark.partition_count);
  writer.u64(mark.flush_stamp);
  add_save_checksum(out);
}

bool decode_shutdown_marker(std::string_view bytes, ShutdownMarker* mark) {
  ByteReader reader(checked_content(bytes));
  const bool is_known = reader.u8() == kMarkerVersion;
  mark->id = reader.u64();
  mark->partition_count = reader.u32();
  mark->flush_stamp = reader.u64();
  return reader.complete() && is_known;
}

void encode_saved_replica(uint64_t save_id, uint16_t partition,
                          const entropy::SavedReplica& replica, std::string* out) {
  out->clear();
  ByteWriter writer(out);
  writer.u8(kSaveVersion);
  writer.u64(save_id);
  writer.u16(partition);
  writer.varint(replica.keys);
  writer.u8(replica.leaves.empty() ? 0
                                   : static_cast<uint8_t>(std::countr_zero(replica.leaves.size())));
  for (const uint64_t leaf : replica.leaves) {
    writer.u64(leaf);
  }
  write_count(writer, replica.count);
  for (const auto& [database, count] : replica.other_counts) {
    writer.u8(database);
    write_count(writer, count);
  }
  add_save_checksum(out);
}

bool decode_saved_replica(std::string_view bytes, uint64_t save_id, uint16_t partition,
                          entropy::SavedReplica* replica) {
  ByteReader reader(checked_content(bytes));
  const bool is_known = reader.u8() == kSaveVersion;
  const bool is_expected = reader.u64() == save_id && reader.u16() == partition;
  if (!is_known || !is_expected) {
    return false;
  }
  replica->keys = reader.varint();
  const uint8_t level = reader.u8();
  const size_t leaves = level == 0 ? 0 : size_t{1} << (level & 31U);
  if (level > kSaveLevelMax || leaves > reader.remaining() / sizeof(uint64_t)) {
    return false;
  }
  replica->leaves.resize(leaves);
  for (uint64_t& leaf : replica->leaves) {
    leaf = reader.u64();
  }
  read_count(reader, &replica->count);
  replica->other_counts.clear();
  for (DatabaseId last = 0; reader.ok() && reader.remaining() != 0;) {
    const DatabaseId database = reader.u8();
    if (database <= last) {
      return false;
    }
    read_count(reader, &replica->other_counts[database]);
    last = database;
  }
  return reader.complete() && entropy::is_sound(*replica);
}

}  // namespace kindred::record
