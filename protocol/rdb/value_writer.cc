#include "protocol/rdb/value_writer.h"

#include "protocol/rdb/fields.h"
#include "protocol/rdb/stream_writer.h"
#include "replication/types/data_type.h"
#include "replication/types/element_request.h"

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

}  // namespace

std::optional<uint16_t> write_value(uint8_t type, std::string_view contents, std::string* out) {
  FieldWriter fields(out);
  switch (type) {
    case kTypeStream:
      write_type(ValueType::kStream2, fields);
      write_stream(contents, fields);
      return kVersionOfStream2;
    case kTypeHash:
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
