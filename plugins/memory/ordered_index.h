// The memory engine's sorted index. Lookups are almost as fast as in a hash table.
//
//   root     first prefixes:  | p | p | p |                one u64 per group
//            groups:          | G | G | G |
//   group    first prefixes:  | p | p | ... |              up to 512 chunks
//            chunks:          | C | C | ... |
//   chunk    entries:         | p record | p record | ... |  up to 128
//
// A prefix is a key's first eight bytes as a big-endian number, so most comparisons need not read
// the record. Stored keys start with uniform hash bits, so a position is estimated by interpolation
// and corrected by an exponential search. The root and groups stay in the CPU cache, and a lookup
// takes about two cache misses: one for the entry and one for the record. Other key distributions
// fall back to binary search, and equal prefixes to comparing full keys.
#pragma once

#include <array>
#include <boost/container/options.hpp>
#include <boost/container/vector.hpp>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "plugins/memory/record.h"

namespace kindred::plugins::memory {

// The index owns its records and is not thread-safe. Unless noted otherwise, an allocation failure
// throws std::bad_alloc and changes nothing.
class OrderedIndex {
 public:
  // A position in the index. Any insert or erase invalidates it.
  struct Position {
    std::size_t group = 0;
    std::size_t chunk = 0;
    std::size_t entry = 0;
    bool found = false;  // True if the entry has exactly the requested key.
  };

  OrderedIndex();
  OrderedIndex(const OrderedIndex&) = delete;
  OrderedIndex& operator=(const OrderedIndex&) = delete;
  ~OrderedIndex();

  // Returns the position of the first entry >= `key`. It may be one past the end of a chunk; see
  // normalize().
  Position lower_bound(std::string_view key) const;

  // Returns the record for `key`, or null.
  Record find(std::string_view key) const;

  // Prefetches the memory that find() will access for these keys, so that their cache misses
  // overlap.
  void prefetch(std::span<const std::string_view> keys) const;

  // Inserts a new key at the position that lower_bound() returned for it. Takes ownership of the
  // record unless it throws.
  void insert(Position position, Record record);

  // Replaces the record at `position` and returns the old one, which the caller must free.
  Record replace(Position position, Record record);

  // Removes the entry at `position` and returns its record, which the caller must free.
  Record erase(Position position);

  // erase_in_chunk() frees the records from `position` up to the key `end` (unbounded if empty),
  // but stops at the end of the chunk. It sets `*done` when the range is exhausted, and never
  // throws.
  struct Erased {
    std::size_t records = 0;
    std::size_t data_bytes = 0;
  };
  Erased erase_in_chunk(Position position, std::string_view end, bool* done);

  // Advances a position at the end of a chunk to the start of the next chunk. Returns false at the
  // end of the index.
  bool normalize(Position* position) const;

  Record at(Position position) const {
    return groups_[position.group].chunks[position.chunk][position.entry].record;
  }

  // Calls visit(record) in key order, starting at `begin`, until it returns false.
  template <typename Visit>
  void walk(Position begin, Visit&& visit) const;

  // Returns the allocator for this index's records.
  Records& records() { return records_; }
  const Records& records() const { return records_; }

  std::size_t size() const { return size_; }
  // Returns the memory used by the index structure, excluding the records.
  std::size_t memory_bytes() const;

 private:
  struct Entry {
    std::uint64_t prefix;
    Record record;
  };
  // A sorted array of entries, which is a leaf of the index. It grows in small steps, because
  // doubling would leave a third of the memory unused.
  using Chunk = boost::container::vector<
      Entry, boost::container::new_allocator<Entry>,
      boost::container::vector_options_t<boost::container::stored_size<std::uint16_t>>>;
  struct Group {
    boost::container::vector<std::uint64_t> firsts;
    boost::container::vector<Chunk> chunks;
  };

  static constexpr std::size_t kChunkEntriesMax = 128;
  static constexpr std::size_t kChunkEntriesMin = 32;
  static constexpr std::size_t kChunkGrain = 16;
  static constexpr std::size_t kGroupChunksMax = 512;

  static std::string_view first_key(const Chunk& chunk) { return record_key(chunk[0].record); }
  static std::string_view first_key(const Group& group) { return first_key(group.chunks[0]); }

  std::size_t group_of(std::uint64_t prefix, std::string_view key) const;
  std::size_t chunk_of(std::size_t group, std::uint64_t prefix, std::string_view key) const;
  std::size_t guess_entry(std::size_t group, std::size_t chunk, std::uint64_t prefix) const;

  void prefetch_few(std::span<const std::string_view> keys) const;
  Position split(Position position);
  void split_group(std::size_t group);
  void insert_chunk(std::size_t group, std::size_t chunk, Chunk&& fresh);
  void remove_chunk(std::size_t group, std::size_t chunk);
  void settle_after_erase(std::size_t group, std::size_t chunk);
  void refresh_first(std::size_t group, std::size_t chunk);

  // Caches where in the index an eight-byte key prefix was last found, because a key is often
  // prefetched, read and written in succession. Only prefixes whose keys all lie in one chunk are
  // cached. `group` and `chunk` are valid while `layout` equals `layout_`. Inserts and erases can
  // shift `entry`, so it must be verified before use.
  struct Hint {
    std::uint64_t prefix = 0;
    std::uint64_t layout = 0;
    std::uint32_t group = 0;
    std::uint16_t chunk = 0;
    std::uint16_t entry = 0;
  };
  static constexpr std::size_t kHints = 256;

  Hint& hint_slot(std::uint64_t prefix) const {
    return hints_[(prefix * 0x9e3779b97f4a7c15ULL) >> 56];
  }
  void remember(std::uint64_t prefix, const Position& position) const;
  Position search(std::uint64_t prefix, std::string_view key) const;

  Records records_;
  boost::container::vector<std::uint64_t> group_firsts_;
  boost::container::vector<Group> groups_;
  std::size_t size_ = 0;
  /// A version number that invalidates the cached lookups in `hints_`. It is incremented when a
  /// chunk is added or removed, or the prefix of a chunk's first key changes.
  std::uint64_t layout_ = 1;
  mutable std::array<Hint, kHints> hints_{};
};

template <typename Visit>
void OrderedIndex::walk(Position begin, Visit&& visit) const {
  if (!normalize(&begin)) {
    return;
  }
  std::size_t entry = begin.entry;
  std::size_t chunk = begin.chunk;
  for (std::size_t group = begin.group; group < groups_.size(); ++group, chunk = 0) {
    for (; chunk < groups_[group].chunks.size(); ++chunk, entry = 0) {
      const Chunk& entries = groups_[group].chunks[chunk];
      for (; entry < entries.size(); ++entry) {
        if (!visit(static_cast<const char*>(entries[entry].record))) {
          return;
        }
      }
    }
  }
}

}  // namespace kindred::plugins::memory
