#include "replication/types/stream/stream.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "replication/base/bytes.h"
#include "replication/types/data_type.h"
#include "replication/types/integers.h"
#include "replication/types/packing.h"

namespace kindred::types {

namespace {

/// The kind of a stream element, stored in the first byte of its name.
enum class Kind : uint8_t {
  kMetadata = 1,  // Holds the last id, the number of entries added and the highest deleted id.
  kEntry,         // The name has the entry id, and the value has the entry's fields.
  // The name identifies the group. The value has its last delivered id and number of entries read.
  kGroup,
  // The name identifies the group and consumer. The value has the times of a StreamConsumer.
  kConsumer,
  // The name identifies the group and entry. The value has the delivery time, delivery count and
  // consumer.
  kPending,
};

std::string element_name_of(Kind kind) {
  return {static_cast<char>(kind)};
}

std::string name_in_group(Kind kind, std::string_view group) {
  std::string name = element_name_of(kind);
  put_bytes(&name, group);
  return name;
}

std::string with_sortable_id(std::string key, const StreamId& id) {
  ByteWriter(&key).sortable(id.ms);
  ByteWriter(&key).sortable(id.sequence);
  return key;
}

/// Sorts by id and keeps only the last of any duplicates.
template <typename Part>
void put_in_order(std::vector<Part>& parts) {
  const auto is_not_below = [](const Part& a, const Part& b) { return a.id >= b.id; };
  if (std::adjacent_find(parts.begin(), parts.end(), is_not_below) == parts.end()) [[likely]] {
    return;
  }
  std::ranges::stable_sort(parts, {}, &Part::id);
  const auto end = std::unique(parts.rbegin(), parts.rend(),
                               [](const Part& a, const Part& b) { return a.id == b.id; });
  parts.erase(parts.begin(), end.base());
}

}  // namespace

std::optional<StreamId> entry_id(const Element& element) {
  PackedDecoder name(element.name);
  const bool is_entry = name.fixed<uint8_t>() == static_cast<uint8_t>(Kind::kEntry);
  const auto id = name.fixed<StreamId>();
  return is_entry && name.ok() && name.at_end() ? std::optional(id) : std::nullopt;
}

std::string metadata_name() {
  return element_name_of(Kind::kMetadata);
}

std::string entry_name(const StreamId& id) {
  return element_name_of(Kind::kEntry).append(bytes_of(id));
}

std::string group_name(std::string_view group) {
  return element_name_of(Kind::kGroup).append(group);
}

std::string consumer_name(std::string_view group, std::string_view consumer) {
  return name_in_group(Kind::kConsumer, group).append(consumer);
}

std::string pending_name(std::string_view group, const StreamId& id) {
  return name_in_group(Kind::kPending, group).append(bytes_of(id));
}

std::string stream_key(std::string_view name) {
  PackedDecoder decoder(name);
  const auto kind = static_cast<Kind>(decoder.fixed<uint8_t>());
  if (kind == Kind::kMetadata || kind == Kind::kGroup || kind == Kind::kConsumer) {
    return std::string(name);
  }
  std::string prefix =
      kind == Kind::kPending ? name_in_group(kind, decoder.take_bytes()) : std::string(1, '\0');
  const auto id = decoder.fixed<StreamId>();
  const bool is_valid =
      (kind == Kind::kEntry || kind == Kind::kPending) && decoder.ok() && decoder.at_end();
  return is_valid ? with_sortable_id(std::move(prefix), id) : std::string(1, '\xff').append(name);
}

std::string owned_key(std::string_view group, std::string_view consumer, const StreamId& id) {
  std::string key = consumer_name(group, {});
  put_bytes(&key, consumer);
  return with_sortable_id(std::move(key), id);
}

std::optional<PendingEntry> pending_of(const Element& element, std::string_view* group) {
  PackedDecoder name(element.name);
  if (static_cast<Kind>(name.fixed<uint8_t>()) != Kind::kPending) {
    return std::nullopt;
  }
  const std::string_view its_group = name.take_bytes();
  if (group != nullptr) {
    *group = its_group;
  }
  PackedDecoder value(element.value);
  PendingEntry pending;
  pending.id = name.fixed<StreamId>();
  value.read(&pending.delivered_ms, &pending.deliveries);
  pending.consumer = value.rest();
  return name.ok() && name.at_end() && value.ok() ? std::optional(pending) : std::nullopt;
}

StreamId last_delivered(const Element& group) {
  return PackedDecoder(group.value).fixed<StreamId>();
}

std::optional<StreamId> id_after(const StreamId& id) {
  if (id == kHighestStreamId) {
    return std::nullopt;
  }
  return id.sequence == UINT64_MAX ? StreamId{id.ms + 1, 0} : StreamId{id.ms, id.sequence + 1};
}

std::optional<StreamId> id_before(const StreamId& id) {
  if (id.is_zero()) {
    return std::nullopt;
  }
  return id.sequence == 0 ? StreamId{id.ms - 1, UINT64_MAX} : StreamId{id.ms, id.sequence - 1};
}

std::string text_of(const StreamId& id) {
  return std::to_string(id.ms) + "-" + std::to_string(id.sequence);
}

std::string_view bytes_of(const StreamId& id) {
  static_assert(sizeof(StreamId) == 2 * sizeof(uint64_t));
  return {reinterpret_cast<const char*>(&id), sizeof id};
}

std::optional<StreamId> id_from(std::string_view bytes) {
  PackedDecoder decoder(bytes);
  return bytes.size() == sizeof(StreamId) ? std::optional(decoder.fixed<StreamId>()) : std::nullopt;
}

const PendingEntry* StreamGroup::find_pending(const StreamId& id) const {
  const auto found = std::ranges::lower_bound(pending, id, {}, &PendingEntry::id);
  return found != pending.end() && found->id == id ? &*found : nullptr;
}

bool Stream::is_acknowledged(const StreamId& id, const StreamGroup* acknowledging) const {
  return std::ranges::all_of(groups, [&](const auto& named) {
    const StreamGroup& group = named.second;
    return id <= group.last_id && (&group == acknowledging || group.find_pending(id) == nullptr);
  });
}

const StreamGroup* Stream::find_group(std::string_view name) const {
  const auto found = groups.find(name);
  return found == groups.end() ? nullptr : &found->second;
}

size_t Stream::index_of(const StreamId& id) const {
  const auto found = std::ranges::lower_bound(entries, id, {}, &StreamEntry::id);
  return static_cast<size_t>(found - entries.begin());
}

const StreamEntry* Stream::find_entry(const StreamId& id) const {
  const size_t index = index_of(id);
  return index < entries.size() && entries[index].id == id ? &entries[index] : nullptr;
}

int64_t Stream::entries_up_to(const StreamId& id) const {
  const auto added = static_cast<int64_t>(metadata.entries_added);
  if (added == 0 || id == metadata.last_id || (length == 0 && id < metadata.last_id)) {
    return added;
  }
  const bool has_gaps =
      has_gap_after(first_id()) || (!id.is_zero() && id < metadata.max_deleted_id);
  if (id > metadata.last_id || id > first_id() || has_gaps) {
    return StreamGroup::kUnknown;
  }
  return static_cast<int64_t>(metadata.entries_added - length + (id == first_id() ? 1 : 0));
}

bool Stream::has_gap_after(const StreamId& id) const {
  const StreamId& deleted = metadata.max_deleted_id;
  return length != 0 && !deleted.is_zero() && id <= deleted;
}

std::optional<int64_t> Stream::lag_of(const StreamGroup& group) const {
  if (length == 0 || (group.last_id < first_id() && !has_gap_after(first_id()))) {
    return static_cast<int64_t>(length);
  }
  const bool is_counted =
      group.entries_read != StreamGroup::kUnknown && !has_gap_after(group.last_id);
  const int64_t read = is_counted ? group.entries_read : entries_up_to(group.last_id);
  if (read == StreamGroup::kUnknown) {
    return std::nullopt;
  }
  return wrapping_subtract(static_cast<int64_t>(metadata.entries_added), read);
}

StreamGroup& StreamReader::group_of(std::string_view name) {
  if (last_group_ == nullptr || last_name_ != name) {
    last_group_ = &stream_.groups[name];
    last_name_ = name;
  }
  return *last_group_;
}

bool StreamReader::add(const Element& element) {
  PackedDecoder name(element.name);
  PackedDecoder value(element.value);
  const auto kind = static_cast<Kind>(name.fixed<uint8_t>());
  if (kind == Kind::kEntry) [[likely]] {
    const StreamId id = name.fixed<StreamId>();
    if (!name.ok() || !name.at_end()) {
      return false;
    }
    stream_.entries.push_back({id, element.value});
    return true;
  }
  if (kind == Kind::kMetadata) {
    // If the metadata has concurrent versions, take the maximum of each field, so that XADD never
    // reuses an entry id.
    StreamMetadata& metadata = stream_.metadata;
    metadata.last_id = std::max(metadata.last_id, value.fixed<StreamId>());
    metadata.entries_added = std::max(metadata.entries_added, value.fixed<uint64_t>());
    metadata.max_deleted_id = std::max(metadata.max_deleted_id, value.fixed<StreamId>());
    stream_.exists = true;
    return name.at_end() && value.ok() && value.at_end();
  }
  if (kind > Kind::kPending) {
    return false;
  }
  if (parts_ == Parts::kEntries) {
    return true;
  }
  if (kind == Kind::kGroup) {
    StreamGroup& group = group_of(name.rest());
    group.exists = true;
    value.read(&group.last_id, &group.entries_read);
    return value.ok() && value.at_end();
  }
  const std::string_view its_group = name.take_bytes();
  if (kind == Kind::kConsumer) {
    const std::string_view consumer = name.rest();
    if (name.ok()) {
      const auto seen_ms = value.fixed<uint64_t>();
      group_of(its_group).consumers[consumer] = {
          seen_ms, value.at_end() ? seen_ms : value.fixed<uint64_t>()};
    }
    return name.ok() && value.ok() && value.at_end();
  }
  const auto pending = pending_of(element);
  if (pending) {
    group_of(its_group).pending.push_back(*pending);
  }
  return pending.has_value();
}

Stream StreamReader::finish(size_t omitted) {
  put_in_order(stream_.entries);
  stream_.length = stream_.entries.size() + omitted;
  if (!stream_.entries.empty()) {
    stream_.exists = true;
    StreamMetadata& metadata = stream_.metadata;
    metadata.last_id = std::max(metadata.last_id, stream_.entries.back().id);
    metadata.entries_added = std::max(metadata.entries_added, stream_.length);
  }
  // Ignore consumers and pending entries whose group no longer exists. They can appear if a write
  // that timed out takes effect after XGROUP DESTROY.
  std::erase_if(stream_.groups, [](const auto& group) { return !group.second.exists; });
  for (auto& [name, group] : stream_.groups) {
    put_in_order(group.pending);
    const PendingEntry* last = nullptr;
    for (const PendingEntry& pending : group.pending) {
      if (last == nullptr || pending.consumer != last->consumer) {
        group.consumers.try_emplace(pending.consumer,
                                    StreamConsumer{pending.delivered_ms, pending.delivered_ms});
        last = &pending;
      }
    }
  }
  last_group_ = nullptr;
  return std::move(stream_);
}

Stream read_stream(const State& state, uint64_t now_ms, StreamReader::Parts parts, size_t omitted) {
  StreamReader reader(parts);
  const ExpiryTimes expiry(state);
  for (const Sibling& sibling : state.siblings) {
    if (sibling.type == kTypeStream && expiry.is_alive(sibling, now_ms)) {
      reader.add(element_of(sibling));
    }
  }
  return reader.finish(omitted);
}

void StreamChange::put_metadata(const StreamMetadata& metadata) {
  put_.push_back({metadata_name(),
                  pack_fields(metadata.last_id, metadata.entries_added, metadata.max_deleted_id)});
}

void StreamChange::put_entry(const StreamEntry& entry) {
  put_.push_back({entry_name(entry.id), std::string(entry.fields)});
}

void StreamChange::put_group(std::string_view name, const StreamGroup& group) {
  put_.push_back({group_name(name), pack_fields(group.last_id, group.entries_read)});
}

void StreamChange::put_consumer(std::string_view group, std::string_view name,
                                const StreamConsumer& consumer) {
  put_.push_back(
      {consumer_name(group, name), consumer.active_ms == consumer.seen_ms
                                       ? pack_fields(consumer.seen_ms)
                                       : pack_fields(consumer.seen_ms, consumer.active_ms)});
}

void StreamChange::put_pending(std::string_view group, const PendingEntry& pending) {
  std::string value = pack_fields(pending.delivered_ms, pending.deliveries);
  put_.push_back({pending_name(group, pending.id), value.append(pending.consumer)});
}

void StreamChange::remove_entry(const StreamId& id) {
  removed_.push_back(entry_name(id));
}

void StreamChange::remove_entries_below(const std::optional<StreamId>& id) {
  lowest_kept_ = id.value_or(StreamId{});
  keeps_no_entries_ = !id;
}

void StreamChange::remove_consumer(std::string_view group, std::string_view name) {
  removed_.push_back(consumer_name(group, name));
}

void StreamChange::remove_pending(std::string_view group, const StreamId& id) {
  removed_.push_back(pending_name(group, id));
}

bool StreamChange::remove_references(const Stream& stream, const StreamId& id) {
  bool was_pending = false;
  for (const auto& [name, group] : stream.groups) {
    if (group.find_pending(id) != nullptr) {
      remove_pending(name, id);
      was_pending = true;
    }
  }
  return was_pending;
}

ItemWriter StreamChange::items() const {
  ItemWriter items;
  for (const Part& part : put_) {
    items.add(part.name);
    items.add(part.value);
  }
  return items;
}

bool StreamChange::is_removed(const Element& element) const {
  PackedDecoder name(element.name);
  const auto kind = static_cast<Kind>(name.fixed<uint8_t>());
  if (kind == Kind::kEntry && (keeps_no_entries_ || name.fixed<StreamId>() < lowest_kept_)) {
    return true;
  }
  if (removed_group_ && kind >= Kind::kGroup) {
    const std::string_view group = kind == Kind::kGroup ? name.rest() : name.take_bytes();
    if (group == *removed_group_) {
      return true;
    }
  }
  return std::binary_search(removed_.begin(), removed_.end(), element.name, std::less<>());
}

OutcomeCode StreamChange::apply(State* state, uint64_t now_ms, const MutationLimits& limits) {
  for (const Part& part : put_) {
    removed_.push_back(part.name);
  }
  std::sort(removed_.begin(), removed_.end());
  const ExpiryTimes expiry(*state);
  const auto is_dropped = [&](const Sibling& sibling) {
    return sibling.type == kTypeStream && expiry.is_alive(sibling, now_ms) &&
           is_removed(element_of(sibling));
  };
  auto& siblings = state->siblings;
  // Changes that add no entries get twice the element limit. Pending entries count as elements, so
  // a consumer group could otherwise not read a stream that is at the limit.
  const bool adds_entries = std::ranges::any_of(
      put_, [](const Part& part) { return static_cast<Kind>(part.name.front()) == Kind::kEntry; });
  const size_t size_max = adds_entries ? kElementsMax : 2 * kElementsMax;
  const size_t size_before = siblings.size() + limits.omitted.siblings;
  if (size_before + put_.size() > size_max) {
    const auto gone = std::ranges::count_if(siblings, is_dropped);
    const size_t size = size_before - static_cast<size_t>(gone) + put_.size();
    if (size > size_max && size > size_before) {
      return OutcomeCode::kTooManyElements;
    }
  }
  const size_t bytes = std::accumulate(
      put_.begin(), put_.end(), size_t{0},
      [](size_t sum, const Part& part) { return sum + part.name.size() + part.value.size(); });
  const size_t stored = limits.omitted.bytes + value_bytes(*state);
  if (!put_.empty() && bytes + stored > limits.value_bytes_max) {
    const size_t gone =
        std::accumulate(siblings.begin(), siblings.end(), size_t{0},
                        [&is_dropped](size_t sum, const Sibling& sibling) {
                          return sum + (is_dropped(sibling) ? sibling.value.size() : 0);
                        });
    const size_t left = stored - gone + bytes;
    if (left > limits.value_bytes_max && left > stored) {
      return OutcomeCode::kTooLong;
    }
  }
  erase_siblings(*state, is_dropped);
  for (const Part& part : put_) {
    siblings.push_back(new_element(kTypeStream, {part.name, part.value}));
  }
  return OutcomeCode::kOk;
}

}  // namespace kindred::types
