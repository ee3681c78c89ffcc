#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/causal/state.h"
#include "replication/causal/write.h"
#include "replication/types/collections/collection.h"

namespace kindred::types {

// The elements in which a large string is stored: one header, and a chunk for each part that has
// been written. See docs/design/types.md. Decoding tolerates any bytes.

/// Every element starts with its sort key, which has this size.
inline constexpr size_t kChunkKeyBytes = 16;

/// No chunk extends beyond this offset.
inline constexpr uint64_t kChunkedBytesMax = uint64_t{1} << 30;

struct Chunk {
  uint64_t offset = 0;
  std::string_view bytes;

  uint64_t end() const { return offset + bytes.size(); }
  /// Copies the bytes that fall within `window`, which holds the string from offset `first` on.
  void copy_to(uint64_t first, std::string* window) const;
};

struct ChunkHeader {
  static constexpr size_t kEncodedBytes = sizeof(uint32_t) + sizeof(Dot) + sizeof(Stamp);

  /// The timestamp of the header's dot. It tells the string's chunks from those of older strings.
  Stamp generation = 0;
  uint32_t chunk_bytes = 1;
  /// If a version was split without being changed, these are its dot and the last timestamp that
  /// the split used. Otherwise they are zero.
  Dot origin = {};
  Stamp split_through = 0;

  [[nodiscard]] static bool is_header(const Sibling& element);
  [[nodiscard]] static ChunkHeader decode(const Sibling& element);
  [[nodiscard]] std::string encode() const;

  /// Returns the sort key of the chunk that starts at `offset`.
  [[nodiscard]] std::string key_of(uint64_t offset) const;
  /// Returns a view of the element, or nullopt if it is not a chunk of this string.
  [[nodiscard]] std::optional<Chunk> chunk_in(const Sibling& element) const;
};

/// Returns the version that clients see, without its value. `state` is the key's state or its
/// Collection::summary(), and must have a chunk_header().
[[nodiscard]] Sibling chunked_version(const State& state);

/// Returns the dot of chunked_version(), or of the original version if it has only been split.
[[nodiscard]] Dot last_client_write(const State& state);

/// Returns whether the state holds an unexpired chunked string that no collection hides.
[[nodiscard]] bool shows_chunks(const State& state, uint64_t now_ms);

/// Replaces the chunks and TTL markers with one ordinary version. The result describes what clients
/// see, and must never be stored or merged. Requires chunk_header(). Copying the value counts as
/// work, so this may throw pages::PageFault.
[[nodiscard]] State join_chunks(const State& state, bool with_value = true);

/// Returns the dot and the size in bytes of each version. A chunked string is one version.
[[nodiscard]] std::vector<std::pair<Dot, uint64_t>> version_sizes(const State& state);

/// Like apply_put(), but treats a chunked string as one version, which is replaced entirely if the
/// client has seen its last change and is otherwise kept entirely.
void put_whole_version(State& state, const ClientContext& context, const Dot& dot,
                       const NewVersion* version);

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
