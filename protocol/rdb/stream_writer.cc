#include "protocol/rdb/stream_writer.h"

#include <cstddef>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "protocol/rdb/packed.h"
#include "protocol/rdb/stream_reader.h"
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

std::vector<std::string_view> items_in(std::string_view bytes) {
  types::ItemReader reader(bytes);
  std::vector<std::string_view> items(reader.count());
  for (std::string_view& item : items) {
    item = reader.next().value_or(std::string_view());
  }
  return items;
}

/// Encodes entries as one listpack. The header holds the first entry's field names, and each id is
/// a delta from the first id.
std::string pack(std::span<const types::StreamEntry> entries) {
  const types::StreamId first = entries.front().id;
  const std::vector<std::string_view> first_items = items_in(entries.front().fields);
  ListpackWriter packed;
  packed.add(static_cast<int64_t>(entries.size()));
  packed.add(int64_t{0});  // The number of deleted entries.
  packed.add(static_cast<int64_t>(first_items.size() / 2));
  for (size_t i = 0; i < first_items.size(); i += 2) {
    packed.add(first_items[i]);
  }
  packed.add(int64_t{0});
  for (const types::StreamEntry& entry : entries) {
    const std::vector<std::string_view> items = items_in(entry.fields);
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

}  // namespace

void write_stream(std::string_view contents, FieldWriter& fields) {
  types::StreamReader reader(types::StreamReader::Parts::kAll);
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

}  // namespace kindred::rdb
