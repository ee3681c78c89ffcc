#include "protocol/rdb/value_writer.h"

#include <algorithm>
#include <vector>

#include "protocol/rdb/fields.h"
#include "protocol/rdb/stream_writer.h"
#include "replication/types/data_type.h"
#include "replication/types/hash/hash.h"
#include "replication/types/items.h"

namespace kindred::rdb {

namespace {

void write_type(ValueType type, FieldWriter& fields) {
  fields.bytes().u8(static_cast<uint8_t>(type));
}

void write_collection(uint8_t type, std::string_view contents, FieldWriter& fields) {
  const types::TypeTraits& traits = types::data_type(type).traits();
  types::ItemReader items(contents);
  const size_t count = items.count();
  fields.length(count / traits.items_per_element());
  for (size_t i = 0; i < count; ++i) {
    const std::string_view item = items.next().value_or(std::string_view());
    if (traits.has_scores && i % 2 == 1) {
      fields.bytes().raw(item);  // Kindred and RDB both store scores as binary doubles.
    } else {
      fields.string(item);
    }
  }
}

/// Writes the encoding of Redis 7.4, in which expiry times are offsets from the earliest one.
void write_hash_with_ttls(std::string_view contents, FieldWriter& fields) {
  types::ItemReader reader(contents);
  std::vector<std::string_view> items(reader.count());
  std::ranges::generate(items, [&reader] { return reader.next().value_or(std::string_view()); });
  std::vector<int64_t> expiries = types::field_expiries_in(items);
  expiries.resize(items.size() / 2, types::kNoFieldTtl);
  int64_t earliest_ms = types::kFieldExpiryMsMax;
  for (const int64_t at_ms : expiries) {
    earliest_ms = at_ms == types::kNoFieldTtl ? earliest_ms : std::min(earliest_ms, at_ms);
  }
  fields.bytes().u64(static_cast<uint64_t>(earliest_ms));
  fields.length(expiries.size());
  for (size_t i = 0; i < expiries.size(); ++i) {
    fields.length(expiries[i] == types::kNoFieldTtl
                      ? 0
                      : static_cast<uint64_t>(expiries[i] - earliest_ms) + 1);
    fields.string(items[2 * i]);
    fields.string(items[2 * i + 1]);
  }
}

}  // namespace

std::optional<uint16_t> write_value(uint8_t type, std::string_view contents, std::string* out) {
  FieldWriter fields(out);
  switch (type) {
    case kTypeStream:
      write_type(ValueType::kStream2, fields);
      write_stream(contents, fields);
      return kVersionOfStream2;
    case kTypeHash:
      if (types::ItemReader(contents).count() % 2 != 0) {  // See types::field_expiries_in().
        write_type(ValueType::kHashWithTtls, fields);
        write_hash_with_ttls(contents, fields);
        return kVersionOfFieldTtls;
      }
      write_type(ValueType::kHash, fields);
      break;
    case kTypeSet:
      write_type(ValueType::kSet, fields);
      break;
    case kTypeSortedSet:
      write_type(ValueType::kSortedSet, fields);
      break;
    case kTypeList:
      write_type(ValueType::kList, fields);
      break;
    case kTypeString:
      write_type(ValueType::kString, fields);
      fields.string(contents);
      return kVersionOfScoresAsDoubles;
    default:
      return std::nullopt;
  }
  write_collection(type, contents, fields);
  return kVersionOfScoresAsDoubles;
}

}  // namespace kindred::rdb
