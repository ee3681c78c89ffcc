#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "replication/keyspace/key_partitions.h"
#include "replication/ports/messages.h"
#include "replication/ports/operation.h"

namespace kindred::record {

/// Computes the key's slot, hash and partition. The result points into `key`. Thread-safe.
[[nodiscard]] KeyRef make_key(std::string_view key, const KeyPartitions& partitions);

/// The first byte of an engine key, which identifies the kind of record.
enum class StoredKind : uint8_t {
  kRecord = 1,
  kHint = 2,       // A write that is held for an unreachable node.
  kRoundMark = 3,  // A partition's progress in tombstone cleanup. See KeyRef::round_mark().
  kSave = 4,       // See saved_replica.h.
  kLogRecord = 7,  // See KeyRef::log_record().
  kPage = 8,       // See page_record.h.
  kPageOwner = 9,
};

/// The key of a hint (a write held for an unreachable node) includes that node's id.
inline constexpr size_t kHintTargetBytes = 8;

/// Encodes the storage engine key of a record or hint into `out`, reusing its memory. Records sort
/// before hints, and hints are grouped by their target node. Within each group, keys sort by slot,
/// hash, length and name.
void encode_stored_key(const KeyRef& key, std::string* out);

/// Decodes an engine key. Returns false if it is malformed or its slot or hash does not match the
/// key name. `key` points into `stored`.
[[nodiscard]] bool decode_stored_key(std::string_view stored, const KeyPartitions& partitions,
                                     KeyRef* key);

/// Extracts the key hash from the engine key of a record or hint without verifying it. Returns 0
/// for other kinds.
[[nodiscard]] uint64_t hash_in_stored_key(std::string_view stored);

/// Returns a KeyRef with only its hash set, which is enough to compute a record's checksum.
[[nodiscard]] KeyRef key_with_hash(std::string_view stored);

/// The range of engine keys from `begin` (inclusive) to `end` (exclusive), in byte order.
struct StoredKeyRange {
  std::string begin;
  std::string end;
};

/// Returns the range of engine keys for the hash slots of `partition`, which must be valid. The
/// range can include keys of other partitions, because a keyspace with its own replica count has
/// separate partitions for the same slots.
[[nodiscard]] StoredKeyRange partition_range(uint32_t partition, const KeyPartitions& partitions);

/// Returns the range of all engine keys of one kind.
[[nodiscard]] StoredKeyRange kind_range(StoredKind kind);

/// Returns the range of engine keys that a FetchRange request covers. Like partition_range(), it
/// can include keys of other partitions with the same slots. It is empty (begin >= end) if the
/// request starts past the partition's last slot.
[[nodiscard]] StoredKeyRange fetch_range(const FetchRange& range, const KeyPartitions& partitions);

}  // namespace kindred::record
