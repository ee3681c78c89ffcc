#include "replication/types/string/string_read.h"

#include <algorithm>
#include <bit>
#include <optional>
#include <vector>

#include "replication/types/hll/hyperloglog.h"
#include "replication/types/integers.h"
#include "replication/types/packing.h"
#include "replication/types/string/bitfield.h"

namespace kindred::types {

namespace {

enum StringQueryFlag : uint8_t { kIsInBits = 1, kIsEndGiven = 2, kIsSetWanted = 4, kAllFlags = 7 };
/// The longest string for which Redis uses the embstr encoding.
constexpr size_t kEmbeddedBytesMax = 44;

/// An inclusive range of bit offsets.
struct BitSpan {
  uint64_t first = 0;
  uint64_t last = 0;
};

/// Converts the query's range to bit offsets in a string of this size. Returns nullopt if empty.
std::optional<BitSpan> span_of(const StringQuery& query, size_t bytes) {
  const auto units = static_cast<int64_t>(bytes) * (query.is_in_bits ? 8 : 1);
  const int64_t from = std::max<int64_t>(query.first < 0 ? query.first + units : query.first, 0);
  const int64_t to =
      std::min(std::max<int64_t>(query.last < 0 ? query.last + units : query.last, 0), units - 1);
  if (from > to) {
    return std::nullopt;
  }
  const auto first = static_cast<uint64_t>(from);
  const auto last = static_cast<uint64_t>(to);
  return query.is_in_bits ? BitSpan{first, last} : BitSpan{first * 8, last * 8 + 7};
}

/// Returns a substring by the rules of GETRANGE: negative offsets count from the end, and both
/// offsets are clamped to the string.
std::string_view slice(std::string_view value, int64_t first, int64_t last) {
  const auto span = span_of({.first = first, .last = last}, value.size());
  if (!span || (first < 0 && last < 0 && first > last)) {
    return {};
  }
  return value.substr(span->first / 8, (span->last - span->first + 1) / 8);
}

/// Returns the byte of `value` at index `byte`, with the bits outside `span` cleared.
uint8_t masked(std::string_view value, uint64_t byte, const BitSpan& span) {
  auto bits = static_cast<uint8_t>(value[byte]);
  if (byte == span.first / 8) {
    bits = static_cast<uint8_t>(bits & (0xffU >> (span.first % 8)));
  }
  if (byte == span.last / 8) {
    bits = static_cast<uint8_t>(bits & (0xffU << (7 - span.last % 8)));
  }
  return bits;
}

int64_t count_bits(std::string_view value, const BitSpan& span) {
  int64_t count = 0;
  for (uint64_t byte = span.first / 8; byte <= span.last / 8; ++byte) {
    count += std::popcount(masked(value, byte, span));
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

/// Executes BITPOS. As in Redis, a search for 0 without an end offset treats the string as padded
/// with zeros.
int64_t bit_position(std::string_view value, const StringQuery& query) {
  const auto span = span_of(query, value.size());
  if (!span) {
    return -1;
  }
  const auto found = find_bit(value, *span, query.is_set_wanted);
  if (found) {
    return static_cast<int64_t>(*found);
  }
  return query.is_set_wanted || query.is_end_given ? -1 : static_cast<int64_t>(value.size()) * 8;
}

int64_t bit_at(std::string_view value, int64_t offset) {
  const auto bit = static_cast<uint64_t>(offset);
  const uint64_t byte = bit / 8;
  return byte < value.size() ? (static_cast<uint8_t>(value[byte]) >> (7 - bit % 8)) & 1 : 0;
}

std::string_view encoding_of(std::string_view value) {
  int64_t number = 0;
  if (parse_integer(value, &number)) {
    return "int";
  }
  return value.size() <= kEmbeddedBytesMax ? "embstr" : "raw";
}

void set_reply_value(Outcome* outcome, std::string_view value) {
  outcome->has_value = true;
  outcome->value = Value::copied(value);
}

}  // namespace

std::string encode_string_query(const StringQuery& query) {
  const auto flags = static_cast<uint8_t>((query.is_in_bits ? kIsInBits : 0) |
                                          (query.is_end_given ? kIsEndGiven : 0) |
                                          (query.is_set_wanted ? kIsSetWanted : 0));
  std::string bytes = pack_fields(query.what, flags, query.first, query.last);
  return bytes.append(query.program);
}

bool decode_string_query(std::string_view bytes, StringQuery* query) {
  PackedDecoder decoder(bytes);
  uint8_t flags = 0;
  decoder.read(&query->what, &flags, &query->first, &query->last);
  query->is_in_bits = (flags & kIsInBits) != 0;
  query->is_end_given = (flags & kIsEndGiven) != 0;
  query->is_set_wanted = (flags & kIsSetWanted) != 0;
  query->program = decoder.take_rest();
  return decoder.ok() && flags <= kAllFlags && query->what >= StringQuery::What::kLength &&
         query->what <= StringQuery::What::kDistinct;
}

void evaluate_string_query(const StringQuery& query, const Sibling* found, Outcome* outcome) {
  if (found != nullptr && found->type != kTypeString) {
    outcome->code = OutcomeCode::kWrongType;
    return;
  }
  const std::string_view value = found == nullptr ? std::string_view() : found->value.bytes();
  switch (query.what) {
    case StringQuery::What::kLength:
      outcome->integer = static_cast<int64_t>(value.size());
      return;
    case StringQuery::What::kRange:
      return set_reply_value(outcome, slice(value, query.first, query.last));
    case StringQuery::What::kBit:
      outcome->integer = bit_at(value, query.first);
      return;
    case StringQuery::What::kBitCount: {
      const bool is_empty = query.first < 0 && query.last < 0 && query.first > query.last;
      const auto span = is_empty ? std::nullopt : span_of(query, value.size());
      outcome->integer = span ? count_bits(value, *span) : 0;
      return;
    }
    case StringQuery::What::kBitPosition:
      outcome->integer = found != nullptr      ? bit_position(value, query)
                         : query.is_set_wanted ? -1
                                               : 0;
      return;
    case StringQuery::What::kBitfield: {
      std::vector<BitfieldOp> ops;
      if (!decode_bitfield(query.program, &ops) || bytes_written(ops) > 0) {
        outcome->code = OutcomeCode::kStorageFailed;
        return;
      }
      return set_reply_value(outcome, encode_results(read_bitfield(ops, value)));
    }
    case StringQuery::What::kEncoding:
    case StringQuery::What::kContents:
      if (found != nullptr) {
        const bool is_encoding = query.what == StringQuery::What::kEncoding;
        set_reply_value(outcome, is_encoding ? encoding_of(value) : value);
      }
      return;
    case StringQuery::What::kDistinct:
      outcome->integer = found == nullptr ? 0 : count_of_hyperloglog(value);
      return;
  }
}

}  // namespace kindred::types
