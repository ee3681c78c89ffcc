#include "replication/types/stream/stream_access.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string>

#include "replication/types/integers.h"

namespace kindred::types {
namespace {

/// Approximate trimming removes entries in blocks of this size (stream-node-max-entries in Redis).
constexpr size_t kEntriesPerNode = 100;

/// An attempt that finds no entries updates the consumer's seen time only if that is this old.
constexpr uint64_t kSeenIntervalMs = 50;
constexpr uint64_t kBlockingSeenIntervalMs = 5000;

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

bool is_idle_for(int64_t least_ms, const PendingEntry& pending, uint64_t now_ms) {
  return least_ms <= 0 || pending.idle_ms(now_ms) >= least_ms;
}

/// Applies `change` and returns true, or fails the key.
bool apply_stream_change(Key& key, const StreamChange& change, ElementEditor& editor,
                         const MutationLimits& limits) {
  const OutcomeCode code = change.apply(editor, limits);
  key.fail(code);
  return code == OutcomeCode::kOk;
}

/// Removes entries for XADD, XTRIM, XDEL, XDELEX and XACKDEL.
class EntryRemoval {
 public:
  EntryRemoval(ElementEditor& editor, References references)
      : editor_(editor), index_(editor), references_(references) {
    if (references != References::kKeep) {
      index_.groups().for_each([this](const Element& group) {
        groups_.push_back(group_name_of(editor_.keep(*group.stored)));
        read_by_all_ = std::min(read_by_all_, group_record_of(group).last_id);
      });
    }
  }

  /// Returns the number of entries that it has removed.
  size_t removed() const { return removed_; }
  const StreamId& highest_deleted() const { return highest_deleted_; }

  /// Trims the stream as if it ended with the entry `added`, if there is one. Returns whether that
  /// entry is trimmed too.
  bool trim(const StreamTrim& trim, std::optional<StreamId> added) {
    const size_t length = editor_.size() + (added ? 1 : 0);
    if (references_ == References::kOnlyAcknowledged) {
      return trim_acknowledged(trim, length, added);
    }
    size_t over = 0;
    if (trim.by == StreamTrim::By::kLength && length > trim.length) {
      over = length - static_cast<size_t>(trim.length);
    } else if (const auto last = id_before(trim.id); last && trim.by == StreamTrim::By::kId) {
      over = index_.entries({}, *last).count() + (added && *added <= *last ? 1 : 0);
    }
    removed_ = entries_to_trim(trim, over, length);
    if (removed_ == 0) {
      return false;
    }
    index_.entries().take(removed_).for_each([this](const Element& entry) {
      editor_.erase(*entry.stored);
      drop_references(entry_of(entry).id);
    });
    if (!added || removed_ < length) {
      return false;
    }
    drop_references(*added);
    return true;
  }

  /// `acknowledging` is the group of an XACKDEL, which must exist.
  EntryDeletion remove(const StreamId& id, std::optional<std::string_view> acknowledging) {
    if (acknowledging && !editor_.erase(pending_name(*acknowledging, id))) {
      return EntryDeletion::kNotFound;
    }
    if (references_ == References::kOnlyAcknowledged && !is_acknowledged(id, acknowledging)) {
      return EntryDeletion::kStillNeeded;
    }
    drop_references(id);
    if (editor_.erase(entry_name(id))) {
      ++removed_;
      highest_deleted_ = std::max(highest_deleted_, id);
      return EntryDeletion::kDeleted;
    }
    // XACKDEL also reports success for a pending entry that was deleted earlier.
    return acknowledging ? EntryDeletion::kDeleted : EntryDeletion::kNotFound;
  }

 private:
  bool trim_acknowledged(const StreamTrim& trim, size_t length, std::optional<StreamId> added) {
    index_.entries({}, read_by_all_).visit([&](const Sibling& entry) {
      const StreamId id = entry_of(element_of(entry)).id;
      const bool is_reached = trim.reaches(id, removed_, length);
      if (is_reached && is_acknowledged(id)) {
        editor_.erase(entry);
        ++removed_;
      }
      return is_reached;
    });
    const bool trims_added =
        added && trim.reaches(*added, removed_, length) && is_acknowledged(*added);
    removed_ += trims_added ? 1 : 0;
    return trims_added;
  }

  /// Returns whether every group has read and acknowledged the entry. The group `acknowledging`
  /// is about to acknowledge it.
  bool is_acknowledged(const StreamId& id,
                       std::optional<std::string_view> acknowledging = std::nullopt) const {
    return id <= read_by_all_ && std::ranges::all_of(groups_, [&](std::string_view group) {
             return group == acknowledging || !is_pending(group, id);
           });
  }

  /// Unlike StreamIndex::find_pending(), this does not keep the entry's page in memory. A trim may
  /// ask about all pending entries of the stream.
  bool is_pending(std::string_view group, const StreamId& id) const {
    bool exists = false;
    editor_.visit_versions(pending_name(group, id), [&exists](const Sibling&, bool is_alive) {
      exists = exists || is_alive;
    });
    return exists;
  }

  /// With the DELREF option, removes an id from the pending entries of all groups.
  void drop_references(const StreamId& id) {
    if (references_ == References::kDrop) {
      for (const std::string_view group : groups_) {
        editor_.erase(pending_name(group, id));
      }
    }
  }

  ElementEditor& editor_;
  const StreamIndex index_;
  const References references_;
  std::vector<std::string_view> groups_;     // It is empty with the KEEPREF option.
  StreamId read_by_all_ = kHighestStreamId;  // The lowest last delivered id of `groups_`.
  size_t removed_ = 0;
  StreamId highest_deleted_;
};

}  // namespace

void visit_entries(Key& key, const StreamId& from, const StreamId& to, size_t count,
                   bool is_reversed, FunctionRef<void(const StreamEntry&)> visit) {
  const Elements elements = key.read(kTypeStream);
  StreamIndex(elements)
      .entries(from, to)
      .take(count, is_reversed)
      .for_each([&](const Element& entry) { visit(entry_of(entry)); }, is_reversed);
}

AddedEntry add_entry(Key& key, const IdToAdd& id, std::string_view fields, const StreamTrim& trim,
                     bool only_if_present) {
  AddedEntry added;
  key.write(kTypeStream, [&](ElementEditor& editor, const MutationLimits& limits) {
    Stream stream = StreamIndex(editor).outline();
    StreamMetadata& metadata = stream.metadata;
    added.id = id_to_add(id, metadata.last_id, key.clock_ms()).value_or(StreamId{});
    added.error = !stream.exists && only_if_present      ? StreamError::kNoKey
                  : metadata.last_id == kHighestStreamId ? StreamError::kNoIdLeft
                  : added.id <= metadata.last_id         ? StreamError::kIdTooLow
                                                         : StreamError::kNone;
    if (added.error != StreamError::kNone) {
      return false;
    }
    metadata.last_id = added.id;
    ++metadata.entries_added;

    StreamChange change;
    change.put_metadata(metadata);
    EntryRemoval removal(editor, trim.references);
    if (!removal.trim(trim, added.id)) {
      change.put_entry({added.id, fields});
    }
    added.has_trimmed = removal.removed() > 0;
    return apply_stream_change(key, change, editor, limits);
  });
  return added;
}

size_t trim_entries(Key& key, const StreamTrim& trim) {
  size_t removed = 0;
  key.write(kTypeStream, [&](ElementEditor& editor, const MutationLimits& limits) {
    EntryRemoval removal(editor, trim.references);
    removal.trim(trim, /*added=*/std::nullopt);
    if (removed = removal.removed(); removed == 0) {
      return false;
    }
    StreamChange change;
    change.put_metadata(StreamIndex(editor).outline().metadata);
    return apply_stream_change(key, change, editor, limits);
  });
  return removed;
}

size_t delete_entries(Key& key, std::span<const StreamId> ids, References references,
                      std::optional<std::string_view> group, std::vector<EntryDeletion>* results) {
  size_t deleted = 0;
  key.write(kTypeStream, [&](ElementEditor& editor, const MutationLimits& limits) {
    const StreamIndex index(editor);
    const bool lacks_group = group && !index.find_group(*group);
    EntryRemoval removal(editor, references);
    for (const StreamId& id : ids) {
      results->push_back(lacks_group ? EntryDeletion::kNotFound : removal.remove(id, group));
    }
    StreamChange change;
    if (deleted = removal.removed(); deleted > 0) {
      StreamMetadata metadata = index.outline().metadata;
      metadata.max_deleted_id = std::max(metadata.max_deleted_id, removal.highest_deleted());
      change.put_metadata(metadata);
    }
    return !editor.removed().empty() && apply_stream_change(key, change, editor, limits);
  });
  return deleted;
}

StreamError set_last_id(Key& key, const StreamSetIdArgs& given) {
  StreamError error = StreamError::kNone;
  key.write(kTypeStream, [&](ElementEditor& editor, const MutationLimits& limits) {
    Stream stream = StreamIndex(editor).outline();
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
    return apply_stream_change(key, change, editor, limits);
  });
  return error;
}

bool ConsumerGroup::write(Change change, bool needs_group) {
  return key_.write(kTypeStream, [&](ElementEditor& editor, const MutationLimits& limits) {
    const StreamIndex index(editor);
    group_ = index.find_group(name_).value_or(StreamGroup());
    if (!group_.exists && needs_group) {
      error_ = index.outline().exists ? StreamError::kNoGroup : StreamError::kNoKey;
      return false;
    }
    if (!change(editor, index)) {
      return false;
    }
    if (delivered_bytes() > key_.memory_bytes_max()) {
      key_.fail(OutcomeCode::kRequestTooLarge);
      return false;
    }
    for (const PendingEntry& pending : delivered_) {
      change_.put_pending(name_, pending);
    }
    return apply_stream_change(key_, change_, editor, limits);
  });
}

void ConsumerGroup::store_last_id(const Stream& stream, std::optional<StreamId> id,
                                  int64_t entries_read) {
  group_.last_id = id.value_or(stream.metadata.last_id);
  group_.entries_read = std::min(entries_read, static_cast<int64_t>(stream.metadata.entries_added));
  change_.put_group(name_, group_);
}

void ConsumerGroup::create(std::optional<StreamId> id, int64_t entries_read, bool makes_stream) {
  const auto change = [&](ElementEditor& editor, const StreamIndex& index) {
    const Stream stream = index.outline();
    if (group_.exists || (!stream.exists && !makes_stream)) {
      error_ = group_.exists ? StreamError::kGroupExists : StreamError::kNoKey;
      return false;
    }
    if (!stream.exists) {
      change_.put_metadata(stream.metadata);
    }
    // An earlier group with this name may have left consumers and pending entries behind.
    editor.erase(index.consumers(name_));
    editor.erase(index.pending(name_));
    store_last_id(stream, id, entries_read);
    return true;
  };
  write(change, /*needs_group=*/false);
}

void ConsumerGroup::set_id(std::optional<StreamId> id, int64_t entries_read) {
  write([&](ElementEditor&, const StreamIndex& index) {
    store_last_id(index.outline(), id, entries_read);
    return true;
  });
}

bool ConsumerGroup::destroy() {
  return write([&](ElementEditor& editor, const StreamIndex& index) {
    editor.erase(index.consumers(name_));
    editor.erase(index.pending(name_));
    return editor.erase(group_name(name_));
  });
}

bool ConsumerGroup::create_consumer() {
  return write([&](ElementEditor&, const StreamIndex& index) {
    touch_consumer(index, /*is_active=*/false);
    return has_new_consumer_;
  });
}

std::optional<size_t> ConsumerGroup::delete_consumer() {
  size_t pending = 0;
  const bool existed = write([&](ElementEditor& editor, const StreamIndex& index) {
    const ElementRange owned = index.owned(name_, consumer_);
    pending = owned.count();
    editor.erase(owned);
    return editor.erase(consumer_name(name_, consumer_)) || pending > 0;
  });
  return existed ? std::optional(pending) : std::nullopt;
}

size_t ConsumerGroup::acknowledge(std::span<const StreamId> ids) {
  size_t acknowledged = 0;
  write([&](ElementEditor& editor, const StreamIndex&) {
    for (const StreamId& id : ids) {
      acknowledged += editor.erase(pending_name(name_, id)) ? 1 : 0;
    }
    return acknowledged > 0;
  });
  return acknowledged;
}

void ConsumerGroup::read_new(size_t count, bool makes_pending, Attempt attempt,
                             EntryVisitor visit) {
  write([&](ElementEditor&, const StreamIndex& index) {
    const auto from = id_after(group_.last_id);
    const ElementRange undelivered = index.entries(from.value_or(kHighestStreamId));
    if (!from || undelivered.empty()) {
      return record_attempt(index, /*has_received=*/false, attempt);
    }
    // The entries-read counter depends on the first id.
    const Stream stream = index.outline(/*with_first_entry=*/true);
    undelivered.take(count).for_each([&](const Element& element) {
      const StreamEntry entry = entry_of(element);
      note_read(stream, entry.id);
      visit(entry);
      if (makes_pending) {
        delivered_.push_back({entry.id, consumer_, key_.clock_ms(), 1});
      }
    });
    change_.put_group(name_, group_);
    touch_consumer(index, /*is_active=*/makes_pending);
    return true;
  });
}

void ConsumerGroup::read_pending(const StreamId& after, size_t count, EntryVisitor visit) {
  write([&](ElementEditor&, const StreamIndex& index) {
    if (const auto from = id_after(after)) {
      index.owned(name_, consumer_, *from).take(count).for_each([&](const Element& element) {
        const PendingEntry existing = pending_of(element);
        const std::optional<StreamEntry> entry = index.find_entry(existing.id);
        visit(entry.value_or(StreamEntry{existing.id, {}}));
        if (entry) {
          delivered_.push_back(
              {existing.id, consumer_, key_.clock_ms(), wrapping_add(existing.deliveries, 1)});
        }
      });
    }
    touch_consumer(index, /*is_active=*/false);
    return true;
  });
}

void ConsumerGroup::claim(const StreamClaim& claim, std::span<const StreamId> ids,
                          EntryVisitor visit) {
  write([&](ElementEditor& editor, const StreamIndex& index) {
    bool has_changed = claim.last_id > group_.last_id;
    if (has_changed) {
      group_.last_id = claim.last_id;
      change_.put_group(name_, group_);
    }
    // The entries claimed so far, which are tracked because the request may repeat an id.
    std::map<StreamId, PendingEntry> claimed;
    uint64_t reply_bytes = 0;
    for (const StreamId& id : ids) {
      const auto again = claimed.find(id);
      const std::optional<PendingEntry> existing =
          again != claimed.end() ? again->second : index.find_pending(name_, id);
      const std::optional<StreamEntry> entry = index.find_entry(id);
      if (!entry && existing) {
        editor.erase(pending_name(name_, id));
        has_changed = true;
      }
      if (!entry || !(existing ? is_idle_for(claim.idle_min_ms, *existing, key_.clock_ms())
                               : claim.is_forced)) {
        continue;
      }
      if (again != claimed.end() && reply_bytes > key_.memory_bytes_max()) {
        key_.fail(OutcomeCode::kRequestTooLarge);
        return false;
      }
      reply_bytes += sizeof id + (claim.ids_only ? 0 : entry->fields.size());
      PendingEntry pending = existing.value_or(PendingEntry{id, consumer_, 0, 1});
      take_over(claim, &pending);
      claimed[id] = pending;
      visit(*entry);
    }
    for (const auto& [id, pending] : claimed) {
      delivered_.push_back(pending);
    }
    return record_attempt(index, !claimed.empty(), Attempt::kRecorded) || has_changed;
  });
}

StreamId ConsumerGroup::claim_next(const StreamClaim& claim, EntryVisitor visit) {
  StreamId cursor;
  write([&](ElementEditor& editor, const StreamIndex& index) {
    int64_t left = claim.count;
    int64_t tries = StreamClaim::kAttemptsPerEntry * claim.count;
    index.pending(name_, claim.from).visit([&](const Sibling& stored) {
      const PendingEntry pending = pending_of(element_of(stored));
      if (tries-- <= 0 || left <= 0) {
        cursor = pending.id;
        return false;
      }
      if (const std::optional<StreamEntry> entry = index.find_entry(pending.id); !entry) {
        editor.erase(stored);
        visit({pending.id, {}});
        --left;
      } else if (is_idle_for(claim.idle_min_ms, pending, key_.clock_ms())) {
        take_over(claim, &delivered_.emplace_back(pending));
        visit(*entry);
        --left;
      }
      return true;
    });
    return record_attempt(index, !delivered_.empty(), Attempt::kRecorded) || left < claim.count;
  });
  return cursor;
}

void ConsumerGroup::touch_consumer(const StreamIndex& index, bool is_active) {
  const std::optional<StreamConsumer> known = index.find_consumer(name_, consumer_);
  has_new_consumer_ = !known;
  const uint64_t now_ms = key_.clock_ms();
  change_.put_consumer(name_, consumer_,
                       {now_ms, is_active ? now_ms : known.value_or(StreamConsumer()).active_ms});
}

/// Returns whether it has changed the consumer.
bool ConsumerGroup::record_attempt(const StreamIndex& index, bool has_received, Attempt attempt) {
  const auto is_stale = [&] {
    const std::optional<StreamConsumer> known = index.find_consumer(name_, consumer_);
    const uint64_t interval_ms =
        attempt == Attempt::kBlocking ? kBlockingSeenIntervalMs : kSeenIntervalMs;
    return !known || known->seen_ms + interval_ms <= key_.clock_ms();
  };
  if (!has_received && (attempt == Attempt::kUnrecorded || !is_stale())) {
    return false;
  }
  touch_consumer(index, has_received);
  return true;
}

void ConsumerGroup::note_read(const Stream& stream, const StreamId& id) {
  if (group_.entries_read != StreamGroup::kUnknown && group_.last_id >= stream.first_id() &&
      !stream.has_gap_after(group_.last_id)) {
    group_.entries_read = wrapping_add(group_.entries_read, 1);
  } else {
    group_.entries_read = stream.entries_up_to(id);
  }
  group_.last_id = id;
}

void ConsumerGroup::take_over(const StreamClaim& claim, PendingEntry* pending) const {
  const auto now_ms = static_cast<int64_t>(key_.clock_ms());
  int64_t delivered_ms = claim.idle_ms ? wrapping_subtract(now_ms, *claim.idle_ms)
                                       : claim.delivered_ms.value_or(now_ms);
  if (delivered_ms < 0 || delivered_ms > now_ms) {
    delivered_ms = now_ms;
  }
  pending->consumer = consumer_;
  pending->delivered_ms = static_cast<uint64_t>(delivered_ms);
  pending->deliveries =
      claim.deliveries.value_or(wrapping_add(pending->deliveries, claim.ids_only ? 0 : 1));
}

StreamView::StreamView(Key& key, FunctionRef<void(StreamView&)> load)
    : elements_(key.read(kTypeStream)) {
  load(*this);
  index_.read_metadata(&reader_);
  stream_ = reader_.finish(elements_.size());
}

void StreamView::add(const ElementRange& range) {
  range.for_each([this](const Element& element) { reader_.add(elements_.keep(*element.stored)); });
}

void StreamView::add_group(std::string_view group) {
  if (const std::optional<Element> found = elements_.find(group_name(group))) {
    reader_.add(*found);
  }
}

void StreamView::add_owned_by_each(std::string_view group, size_t wanted) {
  for (ElementRange rest = index_.owned(group); !rest.empty();) {
    const Sibling first = rest.at(0);
    const ElementRange owned = index_.owned(group, pending_of(element_of(first)).consumer);
    add(owned.take(wanted));
    rest = rest.drop(std::max<size_t>(owned.count(), 1));
  }
}

StreamView StreamView::of_group(Key& key, std::string_view group) {
  return {key, [&](StreamView& view) { view.add_group(group); }};
}

StreamView StreamView::of_first_entry(Key& key) {
  return {key, [](StreamView& view) { view.add(view.index_.entries().take(1)); }};
}

StreamView StreamView::of_groups(Key& key) {
  return {key, [](StreamView& view) {
            view.add(view.index_.entries().take(1));
            view.add(view.index_.groups());
            view.index_.groups().for_each(
                [&](const Element& group) { view.add_owned_by_each(group_name_of(group), 1); });
          }};
}

uint64_t StreamView::consumers(std::string_view group) const {
  const auto has_lost_record = [&](const auto& consumer) {
    return !elements_.find(consumer_name(group, consumer.first));
  };
  const auto lost = std::ranges::count_if(stream_.groups.at(group).consumers, has_lost_record);
  return index_.consumers(group).count() + static_cast<uint64_t>(lost);
}

StreamView StreamView::of_consumers(Key& key, std::string_view group) {
  return {key, [&](StreamView& view) {
            view.add_group(group);
            view.add(view.index_.consumers(group));
            // These reveal the consumers that have lost their records in a merge.
            view.add_owned_by_each(group, 1);
          }};
}

StreamView StreamView::of_all(Key& key, size_t count) {
  return {key, [&](StreamView& view) {
            view.add(view.index_.entries().take(count));
            view.add(view.index_.groups());
            view.index_.groups().for_each([&](const Element& group) {
              view.add(view.index_.consumers(group_name_of(group)));
              view.add_owned_by_each(group_name_of(group), count);
            });
          }};
}

StreamView StreamView::of_pending(Key& key, std::string_view group) {
  return {key, [&](StreamView& view) {
            view.add_group(group);
            view.add_owned_by_each(group, 1);
            view.add(view.index_.pending(group).take(1, /*from_end=*/true));
          }};
}

StreamView StreamView::of_pending(Key& key, std::string_view group, const PendingRange& range) {
  const auto load = [&](StreamView& view) {
    view.add_group(group);
    int64_t left = range.count;
    const ElementRange candidates =
        range.consumer ? view.index_.owned(group, *range.consumer, range.from, range.to)
                       : view.index_.pending(group, range.from, range.to);
    candidates.visit([&](const Sibling& stored) {
      if (left > 0 && range.matches(pending_of(element_of(stored)), key.clock_ms())) {
        view.reader_.add(view.elements_.keep(stored));
        --left;
      }
      return left > 0;
    });
  };
  return {key, load};
}

}  // namespace kindred::types
