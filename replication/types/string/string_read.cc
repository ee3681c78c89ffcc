#include "replication/types/string/string_read.h"

#include <algorithm>
#include <bit>
#include <cstring>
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
Value slice(const StringSource& string, int64_t first, int64_t last) {
  const auto span = span_of({.first = first, .last = last}, string.size);
  if (!span || (first < 0 && last < 0 && first > last)) {
    return {};
  }
  return string.read(span->first / 8, (span->last - span->first + 1) / 8);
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

int64_t bit_count(const StringSource& string, const StringQuery& query) {
  const auto span = span_of(query, string.size);
  if (!span || (query.first < 0 && query.last < 0 && query.first > query.last)) {
    return 0;
  }
  int64_t count = 0;
  visit_blocks(string, *span, [&count](std::string_view bytes, const BitSpan& bits, uint64_t) {
    count += count_bits(bytes, bits);
    return true;
  });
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
int64_t bit_position(const StringSource& string, const StringQuery& query) {
  const auto span = span_of(query, string.size);
  if (!span) {
    return -1;
  }
  int64_t position =
      query.is_set_wanted || query.is_end_given ? -1 : static_cast<int64_t>(string.size) * 8;
  visit_blocks(string, *span, [&](std::string_view bytes, const BitSpan& bits, uint64_t start) {
    const auto found = find_bit(bytes, bits, query.is_set_wanted);
    position = found ? static_cast<int64_t>(start + *found) : position;
    return !found;
  });
  return position;
}

BitfieldResult field_at(const StringSource& string, const BitfieldOp& field) {
  const uint64_t first = std::min(field.first_byte(), string.size);
  const Value bytes = string.read(first, std::min(field.byte_count(), string.size - first));
  const BitfieldOp local = field.within_its_bytes();
  return read_bitfield({&local, 1}, bytes.bytes()).front();
}

std::string_view encoding_of(const StringSource& string) {
  if (string.size > kEmbeddedBytesMax) {
    return "raw";
  }
  int64_t number = 0;
  return parse_integer(string.read(0, string.size).bytes(), &number) ? "int" : "embstr";
}

void set_reply_value(Outcome* outcome, Value value) {
  outcome->has_value = true;
  outcome->value = std::move(value);
  outcome->value.own();
}

void read_fields(const StringSource& string, std::string_view program, Outcome* outcome) {
  std::vector<BitfieldOp> fields;
  if (!decode_bitfield(program, &fields) || bytes_written(fields) > 0) {
    outcome->code = OutcomeCode::kStorageFailed;
    return;
  }
  std::vector<BitfieldResult> results;
  results.reserve(fields.size());
  for (const BitfieldOp& field : fields) {
    results.push_back(field_at(string, field));
  }
  set_reply_value(outcome, Value::taken(encode_results(results)));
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
  using Kind = StringQuery::What;
  if (found == nullptr && query.what == Kind::kBitPosition) {
    outcome->integer = query.is_set_wanted ? -1 : 0;
    return;
  }
  if (found == nullptr && query.what != Kind::kRange && query.what != Kind::kBitfield) {
    outcome->integer = 0;
    return;
  }
  const std::string_view value = found == nullptr ? std::string_view() : found->value.bytes();
  const auto read = [value](uint64_t offset, uint64_t count) {
    return Value::borrowed(value.substr(offset, count));
  };
  evaluate_string_query(query, StringSource{value.size(), read}, outcome);
}

void evaluate_string_query(const StringQuery& query, const StringSource& string, Outcome* outcome) {
  switch (query.what) {
    case StringQuery::What::kLength:
      outcome->integer = static_cast<int64_t>(string.size);
      return;
    case StringQuery::What::kRange:
      return set_reply_value(outcome, slice(string, query.first, query.last));
    case StringQuery::What::kBit:
      outcome->integer = *field_at(string, {.offset_bits = static_cast<uint64_t>(query.first)});
      return;
    case StringQuery::What::kBitCount:
      outcome->integer = bit_count(string, query);
      return;
    case StringQuery::What::kBitPosition:
      outcome->integer = bit_position(string, query);
      return;
    case StringQuery::What::kBitfield:
      return read_fields(string, query.program, outcome);
    case StringQuery::What::kEncoding:
      return set_reply_value(outcome, Value::borrowed(encoding_of(string)));
    case StringQuery::What::kContents:
      return set_reply_value(outcome, string.read(0, string.size));
    case StringQuery::What::kSize:
      outcome->integer = 1;
      return set_reply_value(outcome, Value::taken(std::to_string(string.size)));
    case StringQuery::What::kDistinct:
      outcome->integer = count_of_hyperloglog(string.read(0, string.size).bytes());
      return;
  }
}

}  // namespace kindred::types
