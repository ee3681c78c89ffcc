// Encodes DUMP payloads.
#include "protocol/rdb/payload.h"

#include <algorithm>
#include <cstddef>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "protocol/rdb/fields.h"
#include "protocol/rdb/packed.h"
#include "protocol/rdb/value_type.h"
#include "protocol/record/hash.h"
#include "replication/types/data_type.h"
#include "replication/types/hash/hash.h"
#include "replication/types/items.h"
#include "replication/types/stream/stream.h"

namespace kindred::rdb {

namespace {

// Redis's defaults for stream-node-max-entries and stream-node-max-bytes.
constexpr size_t kNodeEntriesMax = 100;
constexpr size_t kNodeBytesMax = 4096;

std::string raw_id(const types::StreamId& id) {
  std::string bytes;
  ByteWriter writer(&bytes);
  writer.u64(__builtin_bswap64(id.ms));
  writer.u64(__builtin_bswap64(id.sequence));
  return bytes;
}

void write_id(const types::StreamId& id, FieldWriter& fields) {
  fields.length(id.ms);
  fields.length(id.sequence);
}

/// Encodes entries as one listpack. The header holds the first entry's field names, and each id is
/// a delta from the first id.
std::string pack(std::span<const types::StreamEntry> entries) {
  const types::StreamId first = entries.front().id;
  const std::vector<std::string_view> first_items = types::split_items(entries.front().fields);
  ListpackWriter packed;
  packed.add(static_cast<int64_t>(entries.size()));
  packed.add(int64_t{0});  // The number of deleted entries.
  packed.add(static_cast<int64_t>(first_items.size() / 2));
  for (size_t i = 0; i < first_items.size(); i += 2) {
    packed.add(first_items[i]);
  }
  packed.add(int64_t{0});
  for (const types::StreamEntry& entry : entries) {
    const std::vector<std::string_view> items = types::split_items(entry.fields);
    bool has_same_fields = items.size() == first_items.size();
    for (size_t i = 0; i < items.size() && has_same_fields; i += 2) {
      has_same_fields = items[i] == first_items[i];
    }
    packed.add(has_same_fields ? entry_flag::kSameFields : int64_t{0});
    packed.add(static_cast<int64_t>(entry.id.ms - first.ms));
    packed.add(static_cast<int64_t>(entry.id.sequence - first.sequence));
    if (!has_same_fields) {
      packed.add(static_cast<int64_t>(items.size() / 2));
    }
    for (size_t i = has_same_fields ? 1 : 0; i < items.size(); i += has_same_fields ? 2 : 1) {
      packed.add(items[i]);
    }
    const size_t written = has_same_fields ? 3 + items.size() / 2 : 4 + items.size();
    packed.add(static_cast<int64_t>(written));
  }
  return packed.finish();
}

std::vector<std::span<const types::StreamEntry>> nodes_of(
    const std::vector<types::StreamEntry>& entries) {
  std::vector<std::span<const types::StreamEntry>> nodes;
  size_t begin = 0;
  size_t bytes = 0;
  for (size_t i = 0; i < entries.size(); ++i) {
    bytes += entries[i].fields.size();
    if (i + 1 == entries.size() || i + 1 - begin == kNodeEntriesMax || bytes >= kNodeBytesMax) {
      nodes.emplace_back(&entries[begin], i + 1 - begin);
      begin = i + 1;
      bytes = 0;
    }
  }
  return nodes;
}

void write_group(std::string_view name, const types::StreamGroup& group, FieldWriter& fields) {
  fields.string(name);
  write_id(group.last_id, fields);
  fields.length(static_cast<uint64_t>(group.entries_read));
  fields.length(group.pending.size());
  std::map<std::string_view, std::vector<types::StreamId>> delivered;
  for (const types::PendingEntry& entry : group.pending) {
    fields.bytes().raw(raw_id(entry.id));
    fields.bytes().u64(entry.delivered_ms);
    fields.length(static_cast<uint64_t>(entry.deliveries));
    delivered[entry.consumer].push_back(entry.id);
  }
  fields.length(group.consumers.size());
  for (const auto& [consumer, times] : group.consumers) {
    fields.string(consumer);
    fields.bytes().u64(times.seen_ms);
    fields.length(delivered[consumer].size());
    for (const types::StreamId& id : delivered[consumer]) {
      fields.bytes().raw(raw_id(id));
    }
  }
}

/// Writes a stream and its consumer groups in the format of Redis 7.0, without the leading type
/// byte.
void write_stream(std::string_view contents, FieldWriter& fields) {
  types::StreamReader reader;
  types::ItemReader items(contents);
  for (size_t left = items.count() / 2; left > 0; --left) {
    const std::string_view name = items.next().value_or(std::string_view());
    static_cast<void>(reader.add({name, items.next().value_or(std::string_view())}));
  }
  const types::Stream stream = reader.finish();
  const auto nodes = nodes_of(stream.entries);
  fields.length(nodes.size());
  for (const auto& node : nodes) {
    fields.string(raw_id(node.front().id));
    fields.string(pack(node));
  }
  fields.length(stream.entries.size());
  write_id(stream.metadata.last_id, fields);
  write_id(stream.first_id(), fields);
  write_id(stream.metadata.max_deleted_id, fields);
  fields.length(stream.metadata.entries_added);
  fields.length(stream.groups.size());
  for (const auto& [name, group] : stream.groups) {
    write_group(name, group, fields);
  }
}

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
  const std::vector<std::string_view> items = types::split_items(contents);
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

/// Appends a type byte and a value in its oldest encoding, and returns the RDB version to use.
/// Only streams use listpacks, because Redis compacts other small values when loading them.
/// `contents` has the format of types::contents_of().
/// Returns nullopt if Redis has no such type.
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

std::string encode_native_dump(uint8_t type, std::string_view value) {
  std::string dump(kDumpMagic);
  ByteWriter writer(&dump);
  writer.u8(kDumpVersion);
  writer.u8(type);
  writer.raw(value);
  writer.u64(record::hash64(dump));
  return dump;
}

}  // namespace

std::string encode_payload(uint8_t type, std::string_view contents) {
  std::string payload;
  payload.reserve(contents.size() + 32);
  const std::optional<uint16_t> version = write_value(type, contents, &payload);
  if (!version) {
    return encode_native_dump(type, contents);
  }
  end_payload(*version, &payload);
  return payload;
}

void end_payload(uint16_t version, std::string* payload) {
  ByteWriter writer(payload);
  writer.u16(version);
  writer.u64(crc64(0, *payload));
}

std::string encode_functions(std::span<const std::string_view> libraries) {
  std::string payload;
  FieldWriter writer(&payload);
  for (const std::string_view library : libraries) {
    writer.bytes().u8(kFunction2);
    writer.string(library);
  }
  end_payload(kVersionOfFunctions, &payload);
  return payload;
}

}  // namespace kindred::rdb
