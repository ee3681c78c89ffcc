#include "replication/types/stream/stream_entries.h"

#include <algorithm>
#include <set>

#include "replication/types/collections/collection_type.h"
#include "replication/types/stream/stream_index.h"
#include "replication/types/type_table.h"

namespace kindred::types {
namespace {

using Parts = StreamReader::Parts;

/// Approximate trimming removes entries in blocks of this size (stream-node-max-entries in Redis).
constexpr size_t kEntriesPerNode = 100;

/// Returns how many of a stream's `size` entries to remove, given that `over` of them are beyond
/// the MAXLEN or MINID threshold. Approximate trimming ("~") may remove fewer than `over`.
size_t entries_to_trim(const StreamTrim& trim, size_t over, size_t size) {
  if (!trim.is_approximate) {
    return over;
  }
  if (trim.limit != 0 && trim.limit < over) {
    over = static_cast<size_t>(trim.limit);
  }
  return over == size ? over : over - over % kEntriesPerNode;
}

/// Selects the elements of a large stream that a deletion needs.
class DeletionSelector {
 public:
  DeletionSelector(CollectionSubset& subset, bool involves_groups)
      : subset_(subset), index_(subset.source()) {
    select_metadata(subset);
    if (involves_groups) {
      add_groups();
    }
  }

  // Selects the entries that a trim may remove, and the first that it keeps, whose id is the
  // cutoff.
  void add_trimmed(const StreamTrim& trim, bool adds_entry) {
    const size_t stored = subset_.source().count();
    const size_t length = stored + (adds_entry ? 1 : 0);
    if (trim.references == References::kOnlyAcknowledged) {
      return add_trimmed_acknowledged(trim, length);
    }
    size_t over = 0;
    if (trim.by == StreamTrim::By::kLength && length > trim.length) {
      over = length - static_cast<size_t>(trim.length);
    } else if (const auto last = id_before(trim.id); last && trim.by == StreamTrim::By::kId) {
      over = index_.entries({}, *last).count();
      over = over == stored ? length : over;  // The new entry may be below the limit too.
    }
    if (const size_t removed = entries_to_trim(trim, over, length); removed > 0) {
      index_.entries().take(removed + 1).add_to(&subset_);
      if (!groups_.empty()) {
        index_.entries().take(removed).visit([this](const Sibling& entry) {
          add_references(entry_id(element_of(entry)).value_or(StreamId{}));
          return true;
        });
      }
    }
  }

  void add_deleted(const StreamId& id) {
    subset_.add_name(entry_name(id));
    add_references(id);
  }

 private:
  void add_trimmed_acknowledged(const StreamTrim& trim, size_t length) {
    size_t removed = 0;
    index_.entries({}, read_by_all_).visit([&](const Sibling& entry) {
      const StreamId id = entry_id(element_of(entry)).value_or(StreamId{});
      const bool is_reached = trim.reaches(id, removed, length);
      if (is_reached && !add_references(id)) {
        subset_.add_name(entry_name(id));
        ++removed;
      }
      return is_reached;
    });
  }

  void add_groups() {
    index_.groups().add_to(&subset_);
    index_.groups().visit([this](const Sibling& group) {
      groups_.emplace_back(element_of(group).name.substr(group_name({}).size()));
      read_by_all_ = std::min(read_by_all_, last_delivered(element_of(group)));
      return true;
    });
  }

  /// Selects the pending entries that `groups_` have for an id. Returns whether there are any.
  bool add_references(const StreamId& id) {
    bool is_pending = false;
    for (const std::string& group : groups_) {
      pages::charge_work(0, group.size());
      subset_.source().visit_versions(pending_name(group, id), [&](const Sibling& version) {
        subset_.add_element(version);
        is_pending = true;
      });
    }
    return is_pending;
  }

  CollectionSubset& subset_;
  StreamIndex index_;
  std::vector<std::string> groups_;
  StreamId read_by_all_ = kHighestStreamId;  // The lowest last delivered id of `groups_`.
};

/// Returns how many of the oldest entries a trim removes. For a large stream, only the oldest
/// entries and the last one are loaded into `stream`, and `omitted` is the number of the others.
size_t entries_over(const StreamTrim& trim, const Stream& stream, size_t omitted) {
  const size_t size = stream.entries.size() + omitted;
  size_t over = 0;
  if (trim.by == StreamTrim::By::kLength) {
    over = size > trim.length ? size - static_cast<size_t>(trim.length) : 0;
  } else if (trim.by == StreamTrim::By::kId) {
    over = stream.index_of(trim.id);
  }
  return entries_to_trim(trim, over, size);
}

struct Trimmed {
  size_t count = 0;
  bool includes_newest = false;
};

Trimmed trim_acknowledged(const StreamTrim& trim, const Stream& stream, size_t omitted,
                          StreamChange* change) {
  Trimmed trimmed;
  for (const StreamEntry& entry : stream.entries) {
    if (!trim.reaches(entry.id, trimmed.count, stream.entries.size() + omitted)) {
      break;
    }
    if (stream.is_acknowledged(entry.id)) {
      change->remove_entry(entry.id);
      trimmed = {trimmed.count + 1, &entry == &stream.entries.back()};
    }
  }
  return trimmed;
}

/// Adds the removals of XTRIM or XADD to `change`.
Trimmed trim_stream(const StreamTrim& trim, const Stream& stream, size_t omitted,
                    StreamChange* change) {
  if (trim.references == References::kOnlyAcknowledged) {
    return trim_acknowledged(trim, stream, omitted, change);
  }
  const size_t count = entries_over(trim, stream, omitted);
  if (count == 0) {
    return {};
  }
  const bool is_all = count == stream.entries.size();
  change->remove_entries_below(is_all ? std::nullopt : std::optional(stream.entries[count].id));
  if (trim.references == References::kDrop) {
    for (size_t i = 0; i < count; ++i) {
      change->remove_references(stream, stream.entries[i].id);
    }
  }
  return {count, is_all};
}

/// Chooses the id for XADD. Returns nullopt if the sequence numbers are exhausted.
std::optional<StreamId> id_to_add(const IdToAdd& given, const StreamId& last, uint64_t now_ms) {
  if (given.is_any) {
    return now_ms > last.ms ? StreamId{now_ms, 0} : id_after(last);
  }
  if (!given.has_any_sequence || last.ms != given.id.ms) {
    return given.id;
  }
  return last.sequence == UINT64_MAX ? std::nullopt : id_after(last);
}

/// Executes XDEL, XDELEX or XACKDEL.
class EntryRemoval {
 public:
  EntryRemoval(Stream stream, References references, std::optional<std::string_view> group)
      : stream_(std::move(stream)), references_(references), group_(group) {}

  EntryDeletion remove(const StreamId& id) {
    const StreamGroup* group = nullptr;
    if (group_) {
      group = stream_.find_group(*group_);
      if (group == nullptr || group->find_pending(id) == nullptr ||
          !acknowledged_.insert(id).second) {
        return EntryDeletion::kNotFound;
      }
      change_.remove_pending(*group_, id);
    }
    if (references_ == References::kOnlyAcknowledged && !stream_.is_acknowledged(id, group)) {
      return EntryDeletion::kStillNeeded;
    }
    if (references_ == References::kDrop && dereferenced_.insert(id).second &&
        change_.remove_references(stream_, id)) {
      acknowledged_.insert(id);
    }
    const bool is_deleted = stream_.find_entry(id) != nullptr && deleted_.insert(id).second;
    if (is_deleted) {
      change_.remove_entry(id);
    }
    // XACKDEL also reports success for a pending entry that was deleted earlier.
    return is_deleted || group != nullptr ? EntryDeletion::kDeleted : EntryDeletion::kNotFound;
  }

  size_t deleted() const { return deleted_.size(); }

  bool apply(Key& key, State* state, const MutationLimits& limits) {
    if (!deleted_.empty()) {
      stream_.metadata.max_deleted_id =
          std::max(stream_.metadata.max_deleted_id, *deleted_.rbegin());
      change_.put_metadata(stream_.metadata);
    }
    return (!deleted_.empty() || !acknowledged_.empty()) &&
           apply_stream_change(key, change_, state, limits);
  }

 private:
  Stream stream_;
  References references_;
  std::optional<std::string_view> group_;
  StreamChange change_;
  std::set<StreamId> deleted_;
  std::set<StreamId> dereferenced_;  // A repeated id must not copy the groups' names again.
  std::set<StreamId> acknowledged_;  // The ids that some group no longer has pending.
};

StreamError check_last_id(const StreamSetIdArgs& given, const Stream& stream) {
  if (!stream.exists) {
    return StreamError::kNoKey;
  }
  if (given.last_id < stream.metadata.max_deleted_id) {
    return StreamError::kBelowDeletedEntry;
  }
  if (!stream.entries.empty() && given.last_id < stream.entries.back().id) {
    return StreamError::kBelowTopEntry;
  }
  return given.entries_added >= 0 && stream.length > static_cast<uint64_t>(given.entries_added)
             ? StreamError::kEntriesAddedTooSmall
             : StreamError::kNone;
}

/// A stream has one element for each entry, consumer group, consumer and pending entry, and one for
/// its metadata (see stream.h). Its element limit is doubled so that every entry can be pending.
class StreamType final : public CollectionType {
 public:
  StreamType()
      : CollectionType({.tag = kTypeStream,
                        .name = "stream",
                        .has_values = true,
                        .elements_max = 2 * kElementsMax,
                        .encoding = "stream"}) {}

  size_t count(const State& state, uint64_t now_ms) const override {
    return read_stream(state, now_ms, StreamReader::Parts::kEntries).entries.size();
  }

  bool can_restore(std::span<const std::string_view> items) const override {
    StreamReader reader(StreamReader::Parts::kAll);
    for (size_t i = 0; i + 1 < items.size(); i += 2) {
      if (!reader.add({items[i], items[i + 1]})) {
        return false;
      }
    }
    return CollectionType::can_restore(items) && reader.finish().exists;
  }

  std::string name_key(std::string_view name) const override { return stream_key(name); }

  std::string secondary_key(const Sibling& element) const override {
    std::string_view group;
    const auto pending = pending_of(decode(element), &group);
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

void select_metadata(CollectionSubset& subset) {
  subset.add_name(metadata_name());
  StreamIndex(subset.source()).entries().take(1, /*from_end=*/true).add_to(&subset);
}

bool apply_stream_change(Key& key, StreamChange& change, State* state,
                         const MutationLimits& limits) {
  const OutcomeCode code = change.apply(state, key.now_ms(), limits);
  key.fail(code);
  return code == OutcomeCode::kOk;
}

void visit_entries(Key& key, const StreamId& from, const StreamId& to, size_t count,
                   bool is_reversed, FunctionRef<void(const StreamEntry&)> visit) {
  const KeyPart part = key.read(kTypeStream, [&](CollectionSubset& some) {
    StreamIndex(some.source()).entries(from, to).take(count, is_reversed).add_to(&some);
    return true;
  });
  const Stream stream = read_stream(part.state(), key.now_ms(), Parts::kEntries);
  size_t first = stream.index_of(from);
  const auto above = id_after(to);
  for (size_t end = above ? stream.index_of(*above) : stream.entries.size();
       first < end && count > 0; --count) {
    visit(stream.entries[is_reversed ? --end : first++]);
  }
}

AddedEntry add_entry(Key& key, const IdToAdd& id, std::string_view fields, const StreamTrim& trim,
                     bool only_if_present) {
  const bool involves_groups = trim.references != References::kKeep;
  const auto select = [&](CollectionSubset& some) {
    DeletionSelector(some, involves_groups).add_trimmed(trim, /*adds_entry=*/true);
    return true;
  };
  AddedEntry added;
  const auto apply = [&](State* state, const MutationLimits& limits) {
    Stream stream =
        read_stream(*state, key.now_ms(), involves_groups ? Parts::kAll : Parts::kEntries,
                    limits.omitted.count);
    StreamMetadata& metadata = stream.metadata;
    added.id = id_to_add(id, metadata.last_id, key.now_ms()).value_or(StreamId{});
    added.error = !stream.exists && only_if_present      ? StreamError::kNoKey
                  : metadata.last_id == kHighestStreamId ? StreamError::kNoIdLeft
                  : added.id <= metadata.last_id         ? StreamError::kIdTooLow
                                                         : StreamError::kNone;
    if (added.error != StreamError::kNone) {
      return false;
    }
    metadata.last_id = added.id;
    ++metadata.entries_added;
    stream.entries.push_back({added.id, fields});

    StreamChange change;
    change.put_metadata(metadata);
    const Trimmed trimmed = trim_stream(trim, stream, limits.omitted.count, &change);
    if (!trimmed.includes_newest) {
      change.put_entry(stream.entries.back());
    }
    added.has_trimmed = trimmed.count > 0;
    return apply_stream_change(key, change, state, limits);
  };
  key.write({kTypeStream, select, apply});
  return added;
}

size_t trim_entries(Key& key, const StreamTrim& trim) {
  const bool involves_groups = trim.references != References::kKeep;
  const auto select = [&](CollectionSubset& some) {
    DeletionSelector(some, involves_groups).add_trimmed(trim, /*adds_entry=*/false);
    return true;
  };
  size_t removed = 0;
  const auto apply = [&](State* state, const MutationLimits& limits) {
    const Stream stream =
        read_stream(*state, key.now_ms(), involves_groups ? Parts::kAll : Parts::kEntries,
                    limits.omitted.count);
    StreamChange change;
    removed = trim_stream(trim, stream, limits.omitted.count, &change).count;
    change.put_metadata(stream.metadata);
    return removed > 0 && apply_stream_change(key, change, state, limits);
  };
  key.write({kTypeStream, select, apply});
  return removed;
}

size_t delete_entries(Key& key, std::span<const StreamId> ids, References references,
                      std::optional<std::string_view> group, std::vector<EntryDeletion>* results) {
  const bool involves_groups = references != References::kKeep || group;
  const auto select = [&](CollectionSubset& some) {
    DeletionSelector selector(some, involves_groups);
    for (const StreamId& id : ids) {
      selector.add_deleted(id);
    }
    return true;
  };
  size_t deleted = 0;
  const auto apply = [&](State* state, const MutationLimits& limits) {
    EntryRemoval removal(
        read_stream(*state, key.now_ms(), involves_groups ? Parts::kAll : Parts::kEntries,
                    limits.omitted.count),
        references, group);
    for (const StreamId& id : ids) {
      results->push_back(removal.remove(id));
    }
    deleted = removal.deleted();
    return removal.apply(key, state, limits);
  };
  key.write({kTypeStream, select, apply});
  return deleted;
}

StreamError set_last_id(Key& key, const StreamSetIdArgs& given) {
  const auto select = [](CollectionSubset& some) {
    select_metadata(some);
    return true;
  };
  StreamError error = StreamError::kNone;
  const auto apply = [&](State* state, const MutationLimits& limits) {
    Stream stream = read_stream(*state, key.now_ms(), Parts::kEntries, limits.omitted.count);
    if (error = check_last_id(given, stream); error != StreamError::kNone) {
      return false;
    }
    stream.metadata.last_id = given.last_id;
    if (given.entries_added >= 0) {
      stream.metadata.entries_added = static_cast<uint64_t>(given.entries_added);
    }
    if (!given.max_deleted_id.is_zero()) {
      stream.metadata.max_deleted_id = given.max_deleted_id;
    }
    StreamChange change;
    change.put_metadata(stream.metadata);
    return apply_stream_change(key, change, state, limits);
  };
  key.write({kTypeStream, select, apply});
  return error;
}

}  // namespace kindred::types
