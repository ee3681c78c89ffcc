#include "replication/types/string/chunked_string.h"

#include <algorithm>
#include <vector>

#include "replication/base/assert.h"
#include "replication/pages/page_access.h"

namespace kindred::types {

std::optional<ChunkedString> ChunkedString::open(const Collection& chunks) {
  const State summary = chunks.summary();
  const Sibling* header = chunk_header(summary);
  if (header == nullptr) {
    return std::nullopt;
  }
  ChunkedString string(chunks);
  string.header_ = ChunkHeader::decode(*header);
  // Chunks of older strings sort first. A string never shrinks, so its last chunk gives its size.
  const Sibling last = chunks.primary().at(chunks.primary().size() - 1);
  string.size_ = string.header_.chunk_in(last).value_or(Chunk()).end();
  return string;
}

ChunkedString::ChunkedString(const State& state, const Sibling& version, const Dot& after,
                             const PagingLimits& limits)
    : chunks_(kTypeChunk, limits.pages),
      header_{.generation = after.stamp + 1, .chunk_bytes = limits.chunk_bytes},
      last_dot_(after) {
  const bool expires = version.expire_at_ms != 0;
  if (!version.dot.is_zero()) {
    const uint64_t count = (version.value.size() + limits.chunk_bytes - 1) / limits.chunk_bytes;
    header_.origin = version.dot;
    header_.split_through = header_.generation + count + (expires ? 1 : 0);
  }
  State head;
  head.context = state.context;
  head.floor = {header_.generation, after.actor};
  chunks_.join_head(head);
  add(kTypeChunk, header_.encode());
  write(0, version.value.bytes());
  if (expires) {
    set_expiry(version.expire_at_ms);
  }
}

Sibling ChunkedString::version(uint64_t bytes_max) const {
  Sibling shown = chunked_version(chunks_.summary());
  shown.value = Value::taken(read(0, std::min(size_, bytes_max)));
  return shown;
}

std::string ChunkedString::read(uint64_t offset, uint64_t count) const {
  pages::charge_work(0, count);
  std::string bytes(count, '\0');
  if (count == 0 || offset >= size_) {
    return bytes;
  }
  const pages::ElementTree& tree = chunks_.primary();
  const size_t first = tree.lower_bound(header_.key_of(offset - offset % header_.chunk_bytes));
  std::optional<uint64_t> previous;
  tree.visit(first, [&](const Sibling& element) {
    const std::optional<Chunk> chunk = header_.chunk_in(element);
    // A replica that missed a write may hold several versions of a chunk. The newest comes first.
    if (chunk && std::exchange(previous, chunk->offset) != chunk->offset) {
      chunk->copy_to(offset, &bytes);
    }
    return chunk && chunk->offset + header_.chunk_bytes < offset + count;
  });
  return bytes;
}

void ChunkedString::write(uint64_t offset, std::string_view bytes) {
  KINDRED_ASSERT(offset + bytes.size() <= kChunkedBytesMax, "The caller checks a string's length.");
  pages::charge_work(0, bytes.size());
  while (!bytes.empty()) {
    const size_t within = offset % header_.chunk_bytes;
    const std::string_view part = bytes.substr(0, header_.chunk_bytes - within);
    write_chunk(offset - within, within, part);
    bytes.remove_prefix(part.size());
    offset += part.size();
    size_ = std::max(size_, offset);
  }
}

void ChunkedString::touch() {
  if (size_ > 0) {
    write(size_ - 1, read(size_ - 1, 1));
  }
}

void ChunkedString::set_expiry(uint64_t at_ms) {
  while (!chunks_.expiry_markers().empty()) {
    chunks_.remove(Sibling(chunks_.expiry_markers().back()));
  }
  // PERSIST also leaves a marker. Otherwise the string would return to the version that it had
  // before EXPIRE, and WATCH would miss both commands.
  add(kTypeExpiryMarker, {}, at_ms);
}

void ChunkedString::write_chunk(uint64_t start, size_t within, std::string_view bytes) {
  std::string element = header_.key_of(start);
  std::vector<Sibling> versions;
  chunks_.primary().visit_key(element, [&versions](const Sibling& old) {
    versions.push_back(old);
    return true;
  });
  if (!versions.empty()) {
    element = versions.front().value.bytes();
  }
  const size_t at = kChunkKeyBytes + within;
  element.resize(std::max(element.size(), at + bytes.size()), '\0');
  bytes.copy(element.data() + at, bytes.size());
  // Adding before removing keeps the chunk's page, which would otherwise become empty.
  add(kTypeChunk, element);
  for (const Sibling& old : versions) {
    chunks_.remove(old);
  }
}

void ChunkedString::add(uint8_t type, std::string_view bytes, uint64_t expire_at_ms) {
  ++last_dot_.stamp;
  chunks_.add({last_dot_, expire_at_ms, Value::copied(bytes), type, /*is_register=*/true});
  chunks_.raise(last_dot_.actor, last_dot_.stamp);
}

}  // namespace kindred::types
