#include "replication/types/string/chunks.h"

#include <algorithm>
#include <vector>

#include "replication/base/assert.h"
#include "replication/base/bytes.h"
#include "replication/pages/page_access.h"
#include "replication/types/data_type.h"
#include "replication/types/packing.h"

namespace kindred::types {

namespace {

/// Position 0 is the header, and a chunk's position is its offset plus one.
std::string chunk_key(Stamp generation, uint64_t position) {
  std::string key;
  ByteWriter(&key).sortable(generation);
  ByteWriter(&key).sortable(position);
  return key;
}

bool is_chunk_or_marker(const Sibling& sibling) {
  return sibling.type == kTypeChunk || sibling.type == kTypeExpiryMarker;
}

uint64_t chunked_size(const ChunkHeader& header, const State& state) {
  uint64_t size = 0;
  for (const Sibling& element : state.siblings) {
    size = std::max(size, header.chunk_in(element).value_or(Chunk()).end());
  }
  return size;
}

Value concatenate_chunks(const ChunkHeader& header, const State& state) {
  const uint64_t size = chunked_size(header, state);
  pages::charge_work(state.siblings.size(), size);
  std::string bytes(size, '\0');
  for (const Sibling& element : state.siblings) {
    header.chunk_in(element).value_or(Chunk()).copy_to(0, &bytes);
  }
  return Value::taken(std::move(bytes));
}

class ChunkType final : public DataType {
 public:
  ChunkType() : DataType({.tag = kTypeChunk, .name = "string", .appears_as_string = true}) {}

  Value as_string(const State& state, uint64_t) const override {
    const Sibling* header = chunk_header(state);
    return header == nullptr ? Value() : concatenate_chunks(ChunkHeader::decode(*header), state);
  }

  std::string name_key(std::string_view name) const override {
    return std::string(name.substr(0, kChunkKeyBytes));
  }
  bool is_same_element(const Sibling&, const Sibling&) const override { return true; }
};

}  // namespace

const DataType& chunk_type() {
  static const ChunkType type;
  return type;
}

void Chunk::copy_to(uint64_t first, std::string* window) const {
  const uint64_t from = std::max(first, offset);
  const uint64_t to = std::min(first + window->size(), end());
  if (from < to) {
    bytes.copy(window->data() + (from - first), to - from, from - offset);
  }
}

bool ChunkHeader::is_header(const Sibling& element) {
  return element.type == kTypeChunk &&
         element.value.bytes().starts_with(chunk_key(element.dot.stamp, 0));
}

ChunkHeader ChunkHeader::decode(const Sibling& element) {
  ChunkHeader header{.generation = element.dot.stamp};
  PackedDecoder decoder(element.value.bytes());
  decoder.raw(kChunkKeyBytes);
  decoder.read(&header.chunk_bytes, &header.origin, &header.split_through);
  header.chunk_bytes = std::max(header.chunk_bytes, 1U);
  return header;
}

std::string ChunkHeader::encode() const {
  return chunk_key(generation, 0) + pack_fields(chunk_bytes, origin, split_through);
}

std::string ChunkHeader::key_of(uint64_t offset) const {
  return chunk_key(generation, offset + 1);
}

std::optional<Chunk> ChunkHeader::chunk_in(const Sibling& element) const {
  PackedDecoder decoder(element.value.bytes());
  decoder.expect(element.type == kTypeChunk);
  decoder.expect(__builtin_bswap64(decoder.fixed<uint64_t>()) == generation);
  const uint64_t position = __builtin_bswap64(decoder.fixed<uint64_t>());
  const Chunk chunk{position - 1, decoder.rest()};
  decoder.expect(position != 0 && position <= kChunkedBytesMax && chunk.end() <= kChunkedBytesMax);
  return decoder.ok() ? std::optional(chunk) : std::nullopt;
}

Sibling chunked_version(const State& state) {
  const Dot newest =
      std::find_if(state.siblings.rbegin(), state.siblings.rend(), is_chunk_or_marker)->dot;
  return {newest, ExpiryTimes(state).expiry_time_ms(*chunk_header(state)), Value(), kTypeString,
          /*is_register=*/true};
}

Dot last_client_write(const State& state) {
  const ChunkHeader header = ChunkHeader::decode(*chunk_header(state));
  const Dot newest = chunked_version(state).dot;
  return newest.stamp == header.split_through ? header.origin : newest;
}

bool shows_chunks(const State& state, uint64_t now_ms) {
  const Sibling* header = chunk_header(state);
  if (header == nullptr) {
    return false;
  }
  const ExpiryTimes expiry(state);
  return expiry.is_alive(*header, now_ms) &&
         std::ranges::none_of(state.siblings, [&](const Sibling& sibling) {
           return sibling.type != kTypeString && sibling.type != kTypeChunk &&
                  expiry.is_alive(sibling, now_ms);
         });
}

State join_chunks(const State& state, bool with_value) {
  const ChunkHeader header = ChunkHeader::decode(*chunk_header(state));
  Sibling version = chunked_version(state);
  if (with_value) {
    version.value = concatenate_chunks(header, state);
  }
  State joined = state;
  erase_siblings(joined, is_chunk_or_marker);
  joined.siblings.insert(std::ranges::upper_bound(joined.siblings, version.dot, {}, &Sibling::dot),
                         version);
  return joined;
}

std::vector<std::pair<Dot, uint64_t>> version_sizes(const State& state) {
  std::vector<std::pair<Dot, uint64_t>> sizes;
  const Sibling* stored_header = chunk_header(state);
  for (const Sibling& sibling : state.siblings) {
    if (&sibling == stored_header) {
      const ChunkHeader header = ChunkHeader::decode(sibling);
      sizes.emplace_back(chunked_version(state).dot, chunked_size(header, state));
    } else if (stored_header == nullptr || !is_chunk_or_marker(sibling)) {
      sizes.emplace_back(sibling.dot, sibling.value.size());
    }
  }
  return sizes;
}

void put_whole_version(State& state, const ClientContext& context, const Dot& dot,
                       const NewVersion* version) {
  const Sibling* header = chunk_header(state);
  const auto is_unseen_part = [&context](const Sibling& sibling) {
    return is_chunk_or_marker(sibling) && !context.covered.covers(sibling.dot);
  };
  if (header == nullptr || context.floor > state.floor ||
      std::ranges::none_of(state.siblings, is_unseen_part)) {
    return apply_put(state, context, dot, version);
  }
  if (context.covered.covers(last_client_write(state))) {
    erase_siblings(state, is_chunk_or_marker);
    return apply_put(state, context, dot, version);
  }
  // The context is not merged, because it may cover chunks that only other replicas hold.
  erase_siblings(state, [&context](const Sibling& sibling) {
    return !is_chunk_or_marker(sibling) && context.covered.covers(sibling.dot);
  });
  apply_put(state, ClientContext(), dot, version);
}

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
