#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "replication/types/collections/collection.h"
#include "replication/types/string/chunks.h"

namespace kindred::types {

/// Reads and writes ranges of a large string, on its own snapshot of the string's chunks. Any
/// method may throw pages::PageFault, after which the object must be discarded. See
/// docs/design/types.md.
class ChunkedString {
 public:
  /// Returns the string in a collection of type kTypeChunk, even if it has expired. Returns nullopt
  /// if the chunks have lost their header.
  [[nodiscard]] static std::optional<ChunkedString> open(const Collection& chunks);

  /// Creates a string with the value and TTL of `version`, which replaces everything in `state`.
  /// Its elements take the dots that follow `after`. If `version` has a dot, that remains the
  /// last_client_write() until the string changes.
  ChunkedString(const State& state, const Sibling& version, const Dot& after,
                const PagingLimits& limits);

  const Collection& chunks() const { return chunks_; }
  uint64_t size() const { return size_; }
  /// Returns the version that clients see, with at most the first `bytes_max` bytes of its value.
  [[nodiscard]] Sibling version(uint64_t bytes_max = 0) const;
  /// Returns `count` bytes. Those that were never written, including any past the end, are zero.
  [[nodiscard]] std::string read(uint64_t offset, uint64_t count) const;

  /// Makes the following changes take the dots after `dot`, which must not be below any of the key.
  void write_after(const Dot& dot) { last_dot_ = dot; }
  const Dot& last_dot() const { return last_dot_; }
  /// Overwrites or extends the string, which must stay within kChunkedBytesMax.
  void write(uint64_t offset, std::string_view bytes);
  /// Gives the string a new version without changing its value, so that WATCH notices a write.
  void touch();
  /// Sets the expiry time in Unix milliseconds, or removes it if `at_ms` is 0. This writes no
  /// chunk, so it is safe without a leader.
  void set_expiry(uint64_t at_ms);

 private:
  explicit ChunkedString(const Collection& chunks) : chunks_(chunks) {}

  void write_chunk(uint64_t start, size_t within, std::string_view bytes);
  void add(uint8_t type, std::string_view bytes, uint64_t expire_at_ms = 0);

  Collection chunks_;
  ChunkHeader header_;
  uint64_t size_ = 0;
  Dot last_dot_;
};

}  // namespace kindred::types
