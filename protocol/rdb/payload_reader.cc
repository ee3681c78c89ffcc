// Decodes DUMP payloads.
#include "protocol/rdb/payload.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/rdb/fields.h"
#include "protocol/rdb/packed.h"
#include "protocol/rdb/value_type.h"
#include "protocol/record/hash.h"
#include "protocol/resp/number.h"
#include "replication/types/data_type.h"
#include "replication/types/hash/hash.h"
#include "replication/types/stream/stream.h"
#include "replication/types/zset/sorted_set.h"

namespace kindred::rdb {

namespace {

/// Limits the decoded size of a payload, because a small payload can expand enormously.
class Budget {
 public:
  Budget(uint64_t bytes_max, size_t elements_max)
      : bytes_left_(bytes_max), elements_left_(elements_max) {}

  /// Deducts `bytes` from the budget. If too little is left, fails the reader and returns false.
  [[nodiscard]] bool take_bytes(uint64_t bytes, FieldReader& fields) {
    return take(bytes, &bytes_left_, DecodeError::kTooLong, fields);
  }
  [[nodiscard]] bool take_element(FieldReader& fields) {
    return take(1, &elements_left_, DecodeError::kTooManyElements, fields);
  }

 private:
  static bool take(uint64_t wanted, uint64_t* left, DecodeError defect, FieldReader& fields) {
    if (wanted > *left) {
      fields.fail(defect);
      return false;
    }
    *left -= wanted;
    return true;
  }

  uint64_t bytes_left_;
  uint64_t elements_left_;
};

/// Reads a stream and its consumer groups. kStream1 lacks the entries-added and entries-read
/// counters, so they are estimated as Redis does.
class StreamDecoder {
 public:
  StreamDecoder(ValueType type, FieldReader& fields, Budget budget)
      : type_(type), fields_(fields), budget_(budget) {}

  void read() {
    for (uint64_t left = fields_.count(); left > 0 && fields_.ok(); --left) {
      read_node();
    }
    read_metadata();
    for (uint64_t left = fields_.count(); left > 0 && fields_.ok(); --left) {
      read_group();
    }
    if (type_ >= ValueType::kStream4) {
      skip_producers(fields_);
    }
  }
  types::ItemWriter items() const { return change_.items(); }

 private:
  /// A group's pending entries whose consumer has not been read yet.
  using Pending = std::map<types::StreamId, types::PendingEntry>;

  /// Decodes a 16-byte big-endian stream id.
  types::StreamId id_of(std::string_view bytes) {
    if (bytes.size() != sizeof(types::StreamId)) {
      fields_.fail(DecodeError::kMalformed);
      return {};
    }
    ByteReader reader(bytes);
    return {__builtin_bswap64(reader.u64()), __builtin_bswap64(reader.u64())};
  }
  types::StreamId raw_id() { return id_of(fields_.bytes().raw(sizeof(types::StreamId))); }
  types::StreamId id() {
    const uint64_t ms = fields_.length();
    return {ms, fields_.length()};
  }

  /// Reads one listpack of entries. It starts with the entry counts and the field names of its
  /// first entry.
  void read_node() {
    const types::StreamId first = id_of(fields_.string());
    ListpackReader items(fields_.string());
    const auto entries = items.next_integer();
    const auto deleted = items.next_integer();
    const auto field_count = items.next_integer();
    types::ItemWriter names;
    for (int64_t left = field_count.value_or(0); left > 0; --left) {
      if (!take_item(items.next(), &names)) {
        return fields_.fail(DecodeError::kMalformed);
      }
    }
    if (!entries || !deleted || items.next_integer() != 0) {
      return fields_.fail(DecodeError::kMalformed);
    }
    while (const auto flags = items.next()) {
      if (!read_entry(first, *flags, names, items)) {
        return fields_.fail(DecodeError::kMalformed);
      }
    }
    if (!items.complete()) {
      fields_.fail(DecodeError::kMalformed);
    }
  }

  /// Reads one entry. `names` holds the field names of the listpack's first entry. Returns false if
  /// the entry is malformed or exceeds the budget.
  bool read_entry(const types::StreamId& first, std::string_view flag_text,
                  const types::ItemWriter& names, ListpackReader& items) {
    constexpr int kFlagsMax = entry_flag::kDeleted | entry_flag::kSameFields;
    const int flags = flag_text.size() == 1 ? flag_text.front() - '0' : kFlagsMax + 1;
    const auto ms = items.next_integer();
    const auto sequence = items.next_integer();
    if (flags < 0 || flags > kFlagsMax || !ms || !sequence) {
      return false;
    }
    types::ItemWriter fields;
    const bool is_read = (flags & entry_flag::kSameFields) != 0
                             ? read_values(types::ItemReader(names.bytes()), items, &fields)
                             : read_fields(items, &fields);
    if (!is_read || !items.next_integer()) {  // Each entry ends with its number of listpack items.
      return false;
    }
    if ((flags & entry_flag::kDeleted) != 0) {
      return true;
    }
    const types::StreamId id{first.ms + static_cast<uint64_t>(*ms),
                             first.sequence + static_cast<uint64_t>(*sequence)};
    ids_.entries.push_back({id, {}});
    change_.put_entry({id, fields.bytes()});
    return budget_.take_element(fields_);
  }

  bool read_values(types::ItemReader names, ListpackReader& items, types::ItemWriter* fields) {
    for (size_t left = names.count(); left > 0; --left) {
      if (!take_item(names.next(), fields) || !take_item(items.next(), fields)) {
        return false;
      }
    }
    return true;
  }

  bool read_fields(ListpackReader& items, types::ItemWriter* fields) {
    const auto count = items.next_integer();
    for (int64_t left = count.value_or(0); left > 0; --left) {
      if (!take_item(items.next(), fields) || !take_item(items.next(), fields)) {
        return false;
      }
    }
    return count.has_value();
  }

  bool take_item(std::optional<std::string_view> item, types::ItemWriter* items) {
    if (!item || !budget_.take_bytes(sizeof(uint32_t) + item->size(), fields_)) {
      return false;
    }
    items->add(*item);
    return true;
  }

  void read_metadata() {
    fields_.length();  // Skip the number of entries.
    types::StreamMetadata metadata;
    metadata.last_id = id();
    if (type_ == ValueType::kStream1) {
      metadata.entries_added = ids_.entries.size();
    } else {
      id();  // Skip the id of the first entry.
      metadata.max_deleted_id = id();
      metadata.entries_added = fields_.length();
    }
    ids_.length = ids_.entries.size();
    ids_.metadata = metadata;
    change_.put_metadata(metadata);
  }

  void read_group() {
    const std::string name(fields_.string());
    types::StreamGroup group;
    group.last_id = id();
    group.entries_read = type_ == ValueType::kStream1 ? ids_.entries_up_to(group.last_id)
                                                      : static_cast<int64_t>(fields_.length());
    Pending pending;
    for (uint64_t left = fields_.count(); left > 0 && fields_.ok(); --left) {
      types::PendingEntry entry;
      entry.id = raw_id();
      entry.delivered_ms = fields_.bytes().u64();
      entry.deliveries = static_cast<int64_t>(fields_.length());
      if (!pending.emplace(entry.id, entry).second) {
        fields_.fail(DecodeError::kMalformed);
      }
    }
    bool has_nameless = false;
    for (uint64_t left = fields_.count(); left > 0 && fields_.ok(); --left) {
      const std::string consumer(fields_.string());
      has_nameless = has_nameless || consumer.empty();
      read_consumer(name, consumer, &pending);
    }
    if (type_ >= ValueType::kStream5) {
      // Entries that XNACK has released have no consumer, which XPENDING shows as an empty name.
      if (!pending.empty() && !has_nameless && take_part(name, "")) {
        change_.put_consumer(name, "", {0, 0});
      }
      assign_pending(name, "", &pending);
    }
    if (!pending.empty() || !budget_.take_element(fields_) ||
        !budget_.take_bytes(name.size(), fields_)) {
      return fields_.fail(DecodeError::kMalformed);
    }
    change_.put_group(name, group);
  }

  void read_consumer(std::string_view group, std::string_view name, Pending* pending) {
    const uint64_t seen_ms = fields_.bytes().u64();
    if (type_ >= ValueType::kStream3) {
      fields_.bytes().u64();  // Skip the consumer's active time.
    }
    if (!take_part(group, name)) {
      return;
    }
    change_.put_consumer(group, name, {seen_ms, seen_ms});
    assign_pending(group, name, pending);
  }

  /// Reads a list of ids, and moves those entries from `pending` to the consumer `name`.
  void assign_pending(std::string_view group, std::string_view name, Pending* pending) {
    for (uint64_t left = fields_.count(); left > 0 && fields_.ok(); --left) {
      const auto found = pending->find(raw_id());
      if (found == pending->end()) {
        return fields_.fail(DecodeError::kMalformed);
      }
      found->second.consumer = name;
      if (!take_part(group, name)) {
        return;
      }
      change_.put_pending(group, found->second);
      pending->erase(found);
    }
  }

  bool take_part(std::string_view group, std::string_view consumer) {
    return fields_.ok() && budget_.take_element(fields_) &&
           budget_.take_bytes(group.size() + consumer.size(), fields_);
  }

  ValueType type_;
  FieldReader& fields_;
  Budget budget_;
  types::Stream ids_;  // The entry ids read so far, used to estimate missing counters.
  types::StreamChange change_;
};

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

/// Reads a value in any supported RDB encoding. Errors are recorded in `fields`.
void read_value(ValueType type, FieldReader& fields, Budget budget, Contents* contents) {
  if (type == ValueType::kString) {
    return read_string(fields, budget, contents);
  }
  if (is_stream(type)) {
    StreamDecoder decoder(type, fields, budget);
    decoder.read();
    contents->type = kTypeStream;
    contents->items = decoder.items();
    return;
  }
  const auto* form = std::ranges::find(kCollectionForms, type, &CollectionForm::form);
  if (form == std::end(kCollectionForms)) {
    return fields.fail(DecodeError::kUnknownType);
  }
  CollectionReader reader(form->type, fields, budget, contents);
  (reader.*form->take)();
  reader.finish();
}

/// Skips the metadata that modules allow to be discarded, and rejects any other, as Redis does.
void discard_key_metadata(FieldReader& fields) {
  for (uint64_t left = fields.count(); left > 0 && fields.ok(); --left) {
    if ((fields.bytes().u32() & kMetadataIsOptional) == 0) {
      fields.fail(DecodeError::kUnknownType);
    } else if (!skip_module_fields(fields)) {
      fields.fail(DecodeError::kMalformed);
    }
  }
}

/// The minimum memory overhead of a library, in addition to its source.
constexpr size_t kLibraryBytes = 256;

std::string read_preview(FieldReader& fields) {
  const std::string name(fields.string());
  const std::string engine(fields.string());
  if (fields.length() != 0) {
    static_cast<void>(fields.string());  // Skip the description.
  }
  return "#!" + engine + " name=" + name + "\n" + std::string(fields.string());
}

}  // namespace

bool has_valid_footer(std::string_view payload) {
  if (payload.size() < kFooterBytes) {
    return false;
  }
  const std::string_view summed = payload.substr(0, payload.size() - sizeof(uint64_t));
  return load_le<uint64_t>(summed.data() + summed.size()) == crc64(0, summed);
}

uint16_t version_of(std::string_view payload) {
  return load_le<uint16_t>(payload.data() + payload.size() - kFooterBytes);
}

bool is_payload(std::string_view bytes) {
  return bytes.size() > kFooterBytes && has_valid_footer(bytes);
}

DecodeError decode_payload(std::string_view payload, const ContentLimits& limits,
                           Contents* contents) {
  const uint16_t version = version_of(payload);
  FieldReader fields(payload.substr(0, payload.size() - kFooterBytes), limits.bytes_max);
  uint8_t type = fields.bytes().u8();
  if (is_key_metadata(type, version)) {
    discard_key_metadata(fields);
    type = fields.bytes().u8();
  }
  read_value(value_type_of(type, version), fields, Budget(limits.bytes_max, limits.elements_max),
             contents);
  return fields.defect() == DecodeError::kNone && !fields.complete() ? DecodeError::kMalformed
                                                                     : fields.defect();
}

bool decode_native_dump(std::string_view dump, uint8_t* type, std::string_view* value) {
  if (!dump.starts_with(kDumpMagic) || !record::strip_checksum(&dump)) {
    return false;
  }
  ByteReader reader(dump);
  const bool is_known = reader.raw(kDumpMagic.size()) == kDumpMagic && reader.u8() == kDumpVersion;
  *type = reader.u8();
  *value = reader.rest();
  return is_known && reader.complete();
}

std::string describe_unsupported_value(std::string_view payload) {
  return describe_unsupported_type(static_cast<uint8_t>(payload.front()), version_of(payload));
}

std::string describe_unsupported_type(uint8_t type, uint16_t version) {
  const auto known = value_type_of(type, version);
  if (known == ValueType::kModule || known == ValueType::kModuleUnmarked) {
    return "a Redis module value";
  }
  if (is_key_metadata(type, version)) {
    return "a key with metadata of a Redis module";
  }
  if (known == ValueType::kArray) {
    return "a Redis array";
  }
  return "a value of type " + std::to_string(type) + " of RDB version " + std::to_string(version);
}

Result<std::vector<std::string>> decode_functions(std::string_view payload, uint64_t bytes_max) {
  // Any RDB version is accepted, as for keys, because a new encoding would have a new opcode.
  if (!has_valid_footer(payload)) {
    return make_error("DUMP payload version or checksum are wrong");
  }
  FieldReader fields(payload.substr(0, payload.size() - kFooterBytes), bytes_max);
  std::vector<std::string> libraries;
  size_t bytes = 0;
  while (!fields.complete()) {
    const uint8_t type = fields.bytes().u8();
    if (type != kFunction2 && type != kFunctionPreview) {
      return make_error("given type is not a function");
    }
    libraries.push_back(type == kFunction2 ? std::string(fields.string()) : read_preview(fields));
    bytes += libraries.back().size() + kLibraryBytes;
    if (!fields.ok() || bytes > bytes_max) {
      return make_error("Failed loading library payload");
    }
  }
  return libraries;
}

}  // namespace kindred::rdb
