#include "replication/types/string/string_read.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <optional>
#include <string>

#include "replication/types/integers.h"

namespace kindred::types {
namespace {

/// The longest string for which Redis uses the embstr encoding.
constexpr size_t kEmbeddedBytesMax = 44;

/// An inclusive range of bit offsets.
struct BitSpan {
  uint64_t first = 0;
  uint64_t last = 0;
};

/// Converts the range to bit offsets in a string of this size. Returns nullopt if empty.
std::optional<BitSpan> span_of(const BitRange& range, size_t bytes) {
  const auto units = static_cast<int64_t>(bytes) * (range.is_in_bits ? 8 : 1);
  const int64_t from = std::max<int64_t>(range.first < 0 ? range.first + units : range.first, 0);
  const int64_t to =
      std::min(std::max<int64_t>(range.last < 0 ? range.last + units : range.last, 0), units - 1);
  if (from > to) {
    return std::nullopt;
  }
  const auto first = static_cast<uint64_t>(from);
  const auto last = static_cast<uint64_t>(to);
  return range.is_in_bits ? BitSpan{first, last} : BitSpan{first * 8, last * 8 + 7};
}

/// Divides a range of bits into blocks, and calls `visit(bytes, bits, start)` for each until it
/// returns false. `bytes` begin at the bit offset `start`, and `bits` is relative to them.
template <typename Visit>
void visit_blocks(const StringSource& string, const BitSpan& span, Visit visit) {
  constexpr uint64_t kBlockBits = 8 * 8192;
  for (uint64_t first = span.first; first <= span.last;) {
    const uint64_t last = std::min(span.last, first | (kBlockBits - 1));
    const uint64_t start = first - first % 8;
    const Value block = string.read(start / 8, (last - start) / 8 + 1);
    if (!visit(block.bytes(), BitSpan{first - start, last - start}, start)) {
      return;
    }
    first = last + 1;
  }
}

/// Counts the set bits in `span`, which begins in the first of the bytes and ends in the last.
int64_t count_bits(std::string_view bytes, const BitSpan& span) {
  const unsigned before = static_cast<uint8_t>(bytes.front()) & ~(0xffU >> span.first);
  const unsigned after = static_cast<uint8_t>(bytes.back()) & (0x7fU >> span.last % 8);
  int64_t count = -std::popcount(before) - std::popcount(after);
  for (uint64_t word = 0; bytes.size() >= sizeof word; bytes.remove_prefix(sizeof word)) {
    std::memcpy(&word, bytes.data(), sizeof word);
    count += std::popcount(word);
  }
  for (const char byte : bytes) {
    count += std::popcount(static_cast<uint8_t>(byte));
  }
  return count;
}

std::optional<uint64_t> find_bit(std::string_view value, const BitSpan& span, bool set) {
  for (uint64_t bit = span.first; bit <= span.last;) {
    const auto byte = static_cast<uint8_t>(value[bit / 8]);
    if (bit % 8 == 0 && byte == (set ? 0 : 0xff)) {
      bit += 8;
      continue;
    }
    if (((byte >> (7 - bit % 8)) & 1U) == (set ? 1U : 0U)) {
      return bit;
    }
    ++bit;
  }
  return std::nullopt;
}

}  // namespace

Value slice(const StringSource& string, int64_t first, int64_t last) {
  const auto span = span_of({.first = first, .last = last}, string.size);
  if (!span || (first < 0 && last < 0 && first > last)) {
    return {};
  }
  return string.read(span->first / 8, (span->last - span->first + 1) / 8);
}

int64_t bit_count(const StringSource& string, const BitRange& range) {
  const auto span = span_of(range, string.size);
  if (!span || (range.first < 0 && range.last < 0 && range.first > range.last)) {
    return 0;
  }
  int64_t count = 0;
  visit_blocks(string, *span, [&count](std::string_view bytes, const BitSpan& bits, uint64_t) {
    count += count_bits(bytes, bits);
    return true;
  });
  return count;
}

int64_t bit_position(const StringSource& string, const BitRange& range, bool is_set) {
  const auto span = span_of(range, string.size);
  if (!span) {
    return -1;
  }
  int64_t position = is_set || range.is_end_given ? -1 : static_cast<int64_t>(string.size) * 8;
  visit_blocks(string, *span, [&](std::string_view bytes, const BitSpan& bits, uint64_t start) {
    const auto found = find_bit(bytes, bits, is_set);
    position = found ? static_cast<int64_t>(start + *found) : position;
    return !found;
  });
  return position;
}

BitfieldResult field_at(const StringSource& string, const BitfieldOp& field) {
  const uint64_t first = std::min(field.first_byte(), string.size);
  std::string bytes(string.read(first, std::min(field.byte_count(), string.size - first)).bytes());
  return run_bitfield(field.within_its_bytes(), bytes);
}

std::string_view encoding_of(const StringSource& string) {
  if (string.size > kEmbeddedBytesMax) {
    return "raw";
  }
  int64_t number = 0;
  return parse_integer(string.read(0, string.size).bytes(), &number) ? "int" : "embstr";
}

}  // namespace kindred::types
