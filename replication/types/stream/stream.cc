#include "replication/types/stream/stream.h"

#include <algorithm>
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

template <typename Id>
struct Keyed {
  Id id;
  const Sibling* element;
};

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

/// Returns the id of a stream entry, or nullopt if the element is of another kind.
std::optional<StreamId> entry_id(const Element& element) {
  PackedDecoder name(element.name);
  const bool is_entry = name.fixed<uint8_t>() == static_cast<uint8_t>(Kind::kEntry);
  const auto id = name.fixed<StreamId>();
  return is_entry && name.ok() && name.at_end() ? std::optional(id) : std::nullopt;
}

/// Returns the primary key of an element. The entries come first, by id. They are followed by the
/// metadata, which XADD also writes, and then by the groups, the consumers by group, and the
/// pending entries by group and id. The key of a group or a consumer equals its name.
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

/// Returns the secondary key of a pending entry, which starts with the group's consumer_name()
/// for an empty consumer. Each consumer's entries are adjacent and ordered by id.
std::string owned_key(std::string_view group, std::string_view consumer, const StreamId& id) {
  std::string key = consumer_name(group, {});
  put_bytes(&key, consumer);
  return with_sortable_id(std::move(key), id);
}

/// Decodes a pending entry and the name of its group, or returns nullopt for any other element.
std::optional<PendingEntry> decode_pending(const Element& element, std::string_view* group) {
  PackedDecoder name(element.name);
  if (static_cast<Kind>(name.fixed<uint8_t>()) != Kind::kPending) {
    return std::nullopt;
  }
  *group = name.take_bytes();
  PackedDecoder value(element.value);
  PendingEntry pending;
  pending.id = name.fixed<StreamId>();
  value.read(&pending.delivered_ms, &pending.deliveries);
  pending.consumer = value.rest();
  return name.ok() && name.at_end() && value.ok() ? std::optional(pending) : std::nullopt;
}

StreamConsumer decode_consumer(PackedDecoder& value) {
  const auto seen_ms = value.fixed<uint64_t>();
  return {seen_ms, value.at_end() ? seen_ms : value.fixed<uint64_t>()};
}

ElementRange keys_between(const ElementRange& index, std::string_view low, std::string high) {
  return index.from(low).below(high.append(1, '\0'));
}

/// The prefix must have a byte other than 0xff.
ElementRange keys_with_prefix(const ElementRange& index, std::string prefix) {
  const ElementRange rest = index.from(prefix);
  prefix.resize(prefix.find_last_not_of('\xff') + 1);
  prefix.back() = static_cast<char>(prefix.back() + 1);
  return rest.below(prefix);
}

/// A stream has one element for each entry, consumer group, consumer and pending entry, and one for
/// its metadata. Its element limit is doubled so that every entry can be pending.
class StreamType final : public DataType {
 public:
  StreamType()
      : DataType({.tag = kTypeStream,
                  .name = "stream",
                  .has_values = true,
                  .elements_max = 2 * kElementsMax,
                  .encoding = "stream",
                  .order = Index::kPrimary}) {}

  /// Most elements are entries, which are usually in order already and need no sort keys.
  std::vector<const Sibling*> sorted(const State& state, uint64_t now_ms) const override {
    std::vector<Keyed<StreamId>> entries;
    std::vector<Keyed<std::string>> others;
    entries.reserve(state.siblings.size());
    const ExpiryTimes expiry(state);
    for (const Sibling& sibling : state.siblings) {
      if (sibling.type != kTypeStream || !expiry.is_alive(sibling, now_ms)) {
        continue;
      }
      const Element element = decode(sibling);
      if (const std::optional<StreamId> id = entry_id(element)) {
        entries.push_back({*id, &sibling});
      } else {
        others.push_back({stream_key(element.name), &sibling});
      }
    }
    put_in_order(entries);
    put_in_order(others);
    std::vector<const Sibling*> leaf(entries.size() + others.size());
    const auto rest = std::ranges::transform(entries, leaf.begin(), &Keyed<StreamId>::element).out;
    std::ranges::transform(others, rest, &Keyed<std::string>::element);
    return leaf;
  }

  bool can_restore(std::span<const std::string_view> items) const override {
    StreamReader reader;
    for (size_t i = 0; i + 1 < items.size(); i += 2) {
      if (!reader.add({items[i], items[i + 1]})) {
        return false;
      }
    }
    return DataType::can_restore(items) && reader.finish().exists;
  }

  std::string name_key(std::string_view name) const override { return stream_key(name); }

  std::string secondary_key(const Sibling& element) const override {
    std::string_view group;
    const auto pending = decode_pending(decode(element), &group);
    return pending ? owned_key(group, pending->consumer, pending->id) : std::string();
  }

  bool is_counted(const Sibling& element) const override {
    return entry_id(decode(element)).has_value();
  }
};

}  // namespace

const DataType& stream_type() {
  static const StreamType type;
  return type;
}

StreamEntry entry_of(const Element& element) {
  return {entry_id(element).value_or(StreamId{}), element.value};
}

PendingEntry pending_of(const Element& element) {
  std::string_view group;
  return decode_pending(element, &group).value_or(PendingEntry{});
}

std::string_view group_name_of(const Element& element) {
  return element.name.substr(sizeof(Kind));
}

StreamGroup group_record_of(const Element& element) {
  StreamGroup group;
  group.exists = true;
  PackedDecoder(element.value).read(&group.last_id, &group.entries_read);
  return group;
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

const StreamGroup* Stream::find_group(std::string_view name) const {
  const auto found = groups.find(name);
  return found == groups.end() ? nullptr : &found->second;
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
  note_element();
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
    return name.at_end() && value.ok() && value.at_end();
  }
  if (kind > Kind::kPending) {
    return false;
  }
  if (kind == Kind::kGroup) {
    StreamGroup& group = group_of(name.rest());
    group.exists = true;
    value.read(&group.last_id, &group.entries_read);
    return value.ok() && value.at_end();
  }
  std::string_view its_group = name.take_bytes();
  if (kind == Kind::kConsumer) {
    const std::string_view consumer = name.rest();
    if (name.ok()) {
      group_of(its_group).consumers[consumer] = decode_consumer(value);
    }
    return name.ok() && value.ok() && value.at_end();
  }
  const auto pending = decode_pending(element, &its_group);
  if (pending) {
    group_of(its_group).pending.push_back(*pending);
  }
  return pending.has_value();
}

Stream StreamReader::finish(uint64_t length) {
  put_in_order(stream_.entries);
  stream_.length = std::max<uint64_t>(stream_.entries.size(), length);
  if (!stream_.entries.empty()) {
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

Stream read_stream(const State& state, uint64_t now_ms) {
  StreamReader reader;
  const Elements elements(state, kTypeStream, now_ms);
  StreamIndex(elements).read_metadata(&reader);
  elements.visit([&reader](const Element& element) { reader.add(element); });
  return reader.finish();
}

void StreamIndex::read_metadata(StreamReader* reader) const {
  elements_.visit_versions(element_name_of(Kind::kMetadata),
                           [&](const Sibling& version, bool is_alive) {
                             if (is_alive) {
                               reader->add(element_of(version));
                             }
                           });
  entries().take(1, /*from_end=*/true).for_each([&](const Element& entry) {
    reader->add(elements_.keep(*entry.stored));
  });
  // A DEL that was concurrent with XCLAIM, for example, leaves only the records of a consumer. The
  // key then still exists, so it is an empty stream.
  if (!reader->has_elements() && elements_.index(Index::kPrimary).take(1).count() != 0) {
    reader->note_element();
  }
}

Stream StreamIndex::outline(bool with_first_entry) const {
  StreamReader reader;
  if (with_first_entry) {
    entries().take(1).for_each(
        [&](const Element& entry) { reader.add(elements_.keep(*entry.stored)); });
  }
  read_metadata(&reader);
  return reader.finish(elements_.size());
}

std::optional<StreamEntry> StreamIndex::find_entry(const StreamId& id) const {
  const std::optional<Element> found = elements_.find(entry_name(id));
  return found ? std::optional(StreamEntry{id, found->value}) : std::nullopt;
}

std::optional<StreamGroup> StreamIndex::find_group(std::string_view name) const {
  const std::optional<Element> found = elements_.find(group_name(name));
  return found ? std::optional(group_record_of(*found)) : std::nullopt;
}

std::optional<StreamConsumer> StreamIndex::find_consumer(std::string_view group,
                                                         std::string_view name) const {
  if (const std::optional<Element> found = elements_.find(consumer_name(group, name))) {
    PackedDecoder value(found->value);
    return decode_consumer(value);
  }
  const ElementRange its_pending = owned(group, name);
  if (its_pending.empty()) {
    return std::nullopt;
  }
  const uint64_t delivered_ms = pending_of(element_of(its_pending.at(0))).delivered_ms;
  return StreamConsumer{delivered_ms, delivered_ms};
}

std::optional<PendingEntry> StreamIndex::find_pending(std::string_view group,
                                                      const StreamId& id) const {
  const std::optional<Element> found = elements_.find(pending_name(group, id));
  return found ? std::optional(pending_of(*found)) : std::nullopt;
}

ElementRange StreamIndex::entries(const StreamId& from, const StreamId& to) const {
  // The entries come first, so open bounds usually need no search.
  const ElementRange all = elements_.index(Index::kPrimary);
  const ElementRange lower = to == kHighestStreamId && !all.has_hidden_versions()
                                 ? all.take(elements_.size())
                                 : all.below(stream_key(entry_name(to)).append(1, '\0'));
  return from.is_zero() ? lower : lower.from(stream_key(entry_name(from)));
}

ElementRange StreamIndex::groups() const {
  return keys_with_prefix(elements_.index(Index::kPrimary), group_name({}));
}

ElementRange StreamIndex::consumers(std::string_view group) const {
  return keys_with_prefix(elements_.index(Index::kPrimary), consumer_name(group, {}));
}

ElementRange StreamIndex::pending(std::string_view group, const StreamId& from,
                                  const StreamId& to) const {
  return keys_between(elements_.index(Index::kPrimary), stream_key(pending_name(group, from)),
                      stream_key(pending_name(group, to)));
}

ElementRange StreamIndex::owned(std::string_view group) const {
  return keys_with_prefix(elements_.index(Index::kSecondary), consumer_name(group, {}));
}

ElementRange StreamIndex::owned(std::string_view group, std::string_view consumer,
                                const StreamId& from, const StreamId& to) const {
  return keys_between(elements_.index(Index::kSecondary), owned_key(group, consumer, from),
                      owned_key(group, consumer, to));
}

void StreamChange::put_metadata(const StreamMetadata& metadata) {
  put_.push_back({element_name_of(Kind::kMetadata),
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

ItemWriter StreamChange::items() const {
  ItemWriter items;
  for (const Part& part : put_) {
    items.add(part.name);
    items.add(part.value);
  }
  return items;
}

OutcomeCode StreamChange::apply(ElementEditor& editor, const MutationLimits& limits) const {
  bool adds_entries = false;
  uint64_t bytes = editor.stored_bytes();
  for (const Part& part : put_) {
    if (static_cast<Kind>(part.name.front()) == Kind::kEntry) {
      adds_entries = true;
    } else {
      editor.erase(part.name);
    }
    editor.add(new_element(kTypeStream, {part.name, part.value}));
    bytes += part.name.size() + part.value.size();
  }
  for (const auto& [dot, removed] : editor.removed()) {
    bytes -= removed.value.size();
  }
  // Changes that add no entries get twice the element limit. Pending entries count as elements, so
  // a consumer group could otherwise not read a stream that is at the limit.
  const size_t size_max = adds_entries ? kElementsMax : 2 * kElementsMax;
  const size_t size = editor.stored_versions() - editor.removed().size() + put_.size();
  if (size > std::max(size_max, editor.stored_versions())) {
    return OutcomeCode::kTooManyElements;
  }
  return bytes > std::max(limits.value_bytes_max, editor.stored_bytes()) ? OutcomeCode::kTooLong
                                                                         : OutcomeCode::kOk;
}

}  // namespace kindred::types
