#include "protocol/rdb/value_reader.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <string_view>
#include <vector>

#include "protocol/rdb/packed.h"
#include "protocol/rdb/stream_reader.h"
#include "protocol/resp/number.h"
#include "replication/types/data_type.h"
#include "replication/types/hash/hash.h"
#include "replication/types/zset/sorted_set.h"

namespace kindred::rdb {

namespace {

/// Reads a score stored as a length byte and decimal digits. Lengths 253 to 255 mean NaN, +inf and
/// -inf.
double score_of_text(FieldReader& fields) {
  const uint8_t size = fields.bytes().u8();
  switch (size) {
    case 253:
      return std::nan("");
    case 254:
      return HUGE_VAL;
    case 255:
      return -HUGE_VAL;
    default:
      return resp::parse_double(fields.bytes().raw(size)).value_or(std::nan(""));
  }
}

double binary_score(FieldReader& fields) {
  return types::score_of(fields.bytes().raw(sizeof(double)));
}

/// Gathers the items of a hash, set, sorted set or list.
class CollectionReader {
 public:
  CollectionReader(uint8_t type, FieldReader& fields, Budget budget, Contents* contents)
      : fields_(fields),
        budget_(budget),
        contents_(contents),
        stride_(types::data_type(type).traits().items_per_element()) {
    contents_->type = type;
  }

  // Each take_ method reads one RDB encoding.

  void take_strings() {
    for (uint64_t left = fields_.count() * stride_; left > 0 && fields_.ok(); --left) {
      add(fields_.string());
    }
  }
  void take_scored_as_text() { take_scored(score_of_text); }
  void take_scored() { take_scored(binary_score); }

  /// Reads one ziplist, listpack, zipmap or intset.
  template <typename Reader>
  void take_packed() {
    Reader items(fields_.string());
    while (const auto item = items.next()) {
      if (types::data_type(contents_->type).traits().has_scores && count_ % stride_ == 1) {
        add_score(resp::parse_double(*item).value_or(std::nan("")));
      } else {
        add(*item);
      }
      if (!fields_.ok()) {
        return;
      }
    }
    if (!items.complete()) {
      fields_.fail(DecodeError::kMalformed);
    }
  }

  void take_ziplists() {
    for (uint64_t left = fields_.count(); left > 0 && fields_.ok(); --left) {
      take_packed<ZiplistReader>();
    }
  }

  void take_listpacks() {
    for (uint64_t left = fields_.count(); left > 0 && fields_.ok(); --left) {
      const uint64_t form = fields_.length();
      if (form == kNodePlain) {
        add(fields_.string());
      } else if (form == kNodePacked) {
        take_packed<ListpackReader>();
      } else {
        fields_.fail(DecodeError::kMalformed);
      }
    }
  }

  /// Each field is preceded by 0 if it has no TTL, and otherwise by 1 plus the milliseconds from
  /// the hash's earliest expiry time to its own.
  void take_fields_with_offsets() {
    const uint64_t earliest_ms = fields_.bytes().u64();
    for (uint64_t left = fields_.count(); left > 0 && fields_.ok(); --left) {
      const uint64_t offset = fields_.length();
      add(fields_.string());
      add(fields_.string());
      add_expiry(offset != 0, earliest_ms + offset - 1);
    }
  }

  /// Reads a listpack of names, values and expiry times, in which 0 means no TTL.
  void take_field_triples() {
    fields_.skip(sizeof(uint64_t));  // The earliest expiry time.
    ListpackReader items(fields_.string());
    for (auto item = items.next(); item && fields_.ok(); item = items.next()) {
      add(*item);
      if (count_ % stride_ == 0) {
        const int64_t at_ms = items.next_integer().value_or(0);
        add_expiry(at_ms != 0, static_cast<uint64_t>(at_ms));
      }
    }
    if (!items.complete()) {
      fields_.fail(DecodeError::kMalformed);
    }
  }

  /// Each field is followed by its expiry time or -1. Valkey allows later times than Redis does, so
  /// those are reduced to the maximum, which is in the year 10889.
  void take_valkey_fields() {
    for (uint64_t left = fields_.count(); left > 0 && fields_.ok(); --left) {
      add(fields_.string());
      add(fields_.string());
      const auto at_ms =
          std::min(static_cast<int64_t>(fields_.bytes().u64()), int64_t{types::kFieldExpiryMsMax});
      add_expiry(at_ms != -1, static_cast<uint64_t>(at_ms));
    }
  }

  /// Call this last. It rejects incomplete pairs and, like Redis, empty collections.
  void finish() {
    if (count_ == 0 || count_ % stride_ != 0) {
      fields_.fail(DecodeError::kMalformed);
    }
    if (std::ranges::any_of(expiries_, [](int64_t at_ms) { return at_ms != types::kNoFieldTtl; })) {
      contents_->items.add(types::encode_field_numbers(expiries_));
    }
  }

 private:
  void add_expiry(bool has_ttl, uint64_t at_ms) {
    if (has_ttl && at_ms > types::kFieldExpiryMsMax) {
      fields_.fail(DecodeError::kMalformed);
    } else if (budget_.take_bytes(sizeof at_ms, fields_)) {
      expiries_.push_back(has_ttl ? static_cast<int64_t>(at_ms) : types::kNoFieldTtl);
    }
  }
  void take_scored(double (*read_score)(FieldReader&)) {
    for (uint64_t left = fields_.count(); left > 0 && fields_.ok(); --left) {
      add(fields_.string());
      add_score(read_score(fields_));
    }
  }
  void add(std::string_view item) {
    const bool is_next = count_ % stride_ == 0;
    if (fields_.ok() && (!is_next || budget_.take_element(fields_)) &&
        budget_.take_bytes(item.size(), fields_)) {
      contents_->items.add(item);
      ++count_;
    }
  }
  void add_score(double score) {
    if (std::isnan(score)) {
      fields_.fail(DecodeError::kMalformed);
    }
    add(types::score_bytes(score));
  }

  FieldReader& fields_;
  Budget budget_;
  Contents* contents_;
  size_t stride_;
  size_t count_ = 0;
  std::vector<int64_t> expiries_;  // One for each field, if the encoding has field TTLs.
};

struct CollectionForm {
  ValueType form;
  uint8_t type;
  void (CollectionReader::*take)();
};
constexpr CollectionForm kCollectionForms[] = {
    {ValueType::kList, kTypeList, &CollectionReader::take_strings},
    {ValueType::kSet, kTypeSet, &CollectionReader::take_strings},
    {ValueType::kHash, kTypeHash, &CollectionReader::take_strings},
    {ValueType::kSortedSetOfText, kTypeSortedSet, &CollectionReader::take_scored_as_text},
    {ValueType::kSortedSet, kTypeSortedSet, &CollectionReader::take_scored},
    {ValueType::kHashZipmap, kTypeHash, &CollectionReader::take_packed<ZipmapReader>},
    {ValueType::kListZiplist, kTypeList, &CollectionReader::take_packed<ZiplistReader>},
    {ValueType::kSetIntset, kTypeSet, &CollectionReader::take_packed<IntsetReader>},
    {ValueType::kSortedSetZiplist, kTypeSortedSet, &CollectionReader::take_packed<ZiplistReader>},
    {ValueType::kHashZiplist, kTypeHash, &CollectionReader::take_packed<ZiplistReader>},
    {ValueType::kListOfZiplists, kTypeList, &CollectionReader::take_ziplists},
    {ValueType::kHashListpack, kTypeHash, &CollectionReader::take_packed<ListpackReader>},
    {ValueType::kSortedSetListpack, kTypeSortedSet, &CollectionReader::take_packed<ListpackReader>},
    {ValueType::kSetListpack, kTypeSet, &CollectionReader::take_packed<ListpackReader>},
    {ValueType::kListOfListpacks, kTypeList, &CollectionReader::take_listpacks},
    {ValueType::kHashWithTtls, kTypeHash, &CollectionReader::take_fields_with_offsets},
    {ValueType::kHashListpackWithTtls, kTypeHash, &CollectionReader::take_field_triples},
    {ValueType::kValkeyHashWithTtls, kTypeHash, &CollectionReader::take_valkey_fields},
};

void read_string(FieldReader& fields, Budget budget, Contents* contents) {
  ByteReader ahead = fields.bytes();
  const std::string_view input = ahead.rest();
  const std::string_view string = fields.string();
  if (!budget.take_bytes(string.size(), fields)) {
    return;
  }
  if (string.data() >= input.data() && string.data() < input.data() + input.size()) {
    contents->string = string;
  } else {
    contents->unpacked = fields.take_string();
  }
}

}  // namespace

void read_value(ValueType type, FieldReader& fields, Budget budget, Contents* contents) {
  if (type == ValueType::kString) {
    return read_string(fields, budget, contents);
  }
  if (is_stream(type)) {
    return read_stream(type, fields, budget, contents);
  }
  const auto* form = std::ranges::find(kCollectionForms, type, &CollectionForm::form);
  if (form == std::end(kCollectionForms)) {
    return fields.fail(DecodeError::kUnknownType);
  }
  CollectionReader reader(form->type, fields, budget, contents);
  (reader.*form->take)();
  reader.finish();
}

}  // namespace kindred::rdb
