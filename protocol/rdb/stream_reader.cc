#include "protocol/rdb/stream_reader.h"

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/rdb/packed.h"
#include "replication/types/stream/stream.h"

namespace kindred::rdb {

namespace {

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
      skip_producers();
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

  /// Skips the deduplication state of idempotent XADD: two limits, each producer's ids with their
  /// entry ids, and two counters.
  void skip_producers() {
    id();
    for (uint64_t left = fields_.count(); left > 0 && fields_.ok(); --left) {
      fields_.string();
      for (uint64_t ids = fields_.count(); ids > 0 && fields_.ok(); --ids) {
        fields_.string();
        id();
      }
    }
    id();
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

}  // namespace

void read_stream(ValueType type, FieldReader& fields, Budget budget, Contents* contents) {
  StreamDecoder decoder(type, fields, budget);
  decoder.read();
  contents->type = kTypeStream;
  contents->items = decoder.items();
}

}  // namespace kindred::rdb
