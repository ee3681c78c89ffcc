#include "replication/types/stream/stream_groups.h"

#include <algorithm>
#include <map>

#include "replication/types/integers.h"

namespace kindred::types {
namespace {

/// An attempt that finds no entries updates the consumer's seen time only if that is this old.
constexpr uint64_t kSeenIntervalMs = 50;
constexpr uint64_t kBlockingSeenIntervalMs = 5000;

using Delivered = const std::optional<StreamId>&;

bool is_idle_for(int64_t least_ms, const PendingEntry& pending, uint64_t now_ms) {
  return least_ms <= 0 || pending.idle_ms(now_ms) >= least_ms;
}

// The following functions select elements of a large stream.

void select_entry_of(const Sibling& pending, CollectionSubset& subset) {
  subset.add_name(entry_name(pending_of(element_of(pending)).value_or(PendingEntry{}).id));
}

void select_owned(IndexRange ranks, size_t wanted, CollectionSubset& subset) {
  subset.add_ranks(subset.source().secondary(), ranks.first, std::min(ranks.count, wanted));
}

/// Selects the first `wanted` pending entries of each of the group's consumers.
void select_owned_by_each(std::string_view group, size_t wanted, CollectionSubset& subset) {
  const StreamIndex index(subset.source());
  const IndexRange all = index.owned(group);
  for (size_t rank = all.first; rank < all.first + all.count;) {
    const Sibling first = subset.source().secondary().at(rank);
    const IndexRange ranks =
        index.owned(group, pending_of(element_of(first)).value_or(PendingEntry{}).consumer);
    select_owned(ranks, wanted, subset);
    rank += std::max<size_t>(ranks.count, 1);
  }
}

void select_members_of(std::string_view group, CollectionSubset& subset) {
  const StreamIndex index(subset.source());
  index.consumers(group).add_to(&subset);
  index.pending(group).add_to(&subset);
}

void select_undelivered(std::string_view group, const StreamId& from, size_t count,
                        CollectionSubset& subset) {
  const StreamIndex index(subset.source());
  const VisibleElements entries = index.entries(from).take(count);
  if (entries.empty()) {
    return;
  }
  entries.add_to(&subset);
  index.entries().take(1).add_to(&subset);  // The entries-read counter depends on the first id.
  // If XGROUP SETID has moved the group back, there may be pending entries to replace.
  if (!index.pending(group, from).empty()) {
    entries.visit([&](const Sibling& entry) {
      subset.add_name(pending_name(group, entry_id(element_of(entry)).value_or(StreamId{})));
      return true;
    });
  }
}

}  // namespace

bool ConsumerGroup::write(SelectMore select, FunctionRef<bool()> change, bool needs_group) {
  const auto select_group = [&](CollectionSubset& some) {
    select_metadata(some);
    std::optional<StreamId> delivered;
    some.source().visit_versions(group_name(name_), [&](const Sibling& version) {
      delivered = delivered.value_or(last_delivered(element_of(version)));
      some.add_element(version);
    });
    if (delivered || !needs_group) {
      some.add_name(consumer_name(name_, consumer_));
      select(some, delivered);
    }
    return true;
  };
  const auto apply = [&](State* state, const MutationLimits& limits) {
    stream_ = read_stream(*state, key_.now_ms(), StreamReader::Parts::kAll, limits.omitted.count);
    if (const StreamGroup* group = stream_.find_group(name_); group != nullptr) {
      group_ = *group;
    } else if (needs_group) {
      error_ = stream_.exists ? StreamError::kNoGroup : StreamError::kNoKey;
      return false;
    }
    if (!change()) {
      return false;
    }
    if (delivered_bytes() > key_.memory_bytes_max()) {
      key_.fail(OutcomeCode::kRequestTooLarge);
      return false;
    }
    for (const PendingEntry& pending : delivered_) {
      change_.put_pending(name_, pending);
    }
    return apply_stream_change(key_, change_, state, limits);
  };
  return key_.write({kTypeStream, select_group, apply});
}

void ConsumerGroup::store_last_id(std::optional<StreamId> id, int64_t entries_read) {
  group_.last_id = id.value_or(stream_.metadata.last_id);
  group_.entries_read =
      std::min(entries_read, static_cast<int64_t>(stream_.metadata.entries_added));
  change_.put_group(name_, group_);
}

void ConsumerGroup::create(std::optional<StreamId> id, int64_t entries_read, bool makes_stream) {
  // An earlier group with this name may have left consumers and pending entries behind.
  const auto select = [&](CollectionSubset& some, Delivered delivered) {
    if (!delivered) {
      select_members_of(name_, some);
    }
  };
  const auto change = [&] {
    if (group_.exists || (!stream_.exists && !makes_stream)) {
      error_ = group_.exists ? StreamError::kGroupExists : StreamError::kNoKey;
      return false;
    }
    if (!stream_.exists) {
      change_.put_metadata(stream_.metadata);
    }
    change_.remove_group(name_);
    store_last_id(id, entries_read);
    return true;
  };
  write(select, change, /*needs_group=*/false);
}

void ConsumerGroup::set_id(std::optional<StreamId> id, int64_t entries_read) {
  write([](CollectionSubset&, Delivered) {},
        [&] {
          store_last_id(id, entries_read);
          return true;
        });
}

bool ConsumerGroup::destroy() {
  return write([&](CollectionSubset& some, Delivered) { select_members_of(name_, some); },
               [&] {
                 change_.remove_group(name_);
                 return true;
               });
}

bool ConsumerGroup::create_consumer() {
  return write([](CollectionSubset&, Delivered) {},
               [&] {
                 touch_consumer(/*is_active=*/false);
                 return has_new_consumer_;
               });
}

std::optional<size_t> ConsumerGroup::delete_consumer() {
  const auto select = [&](CollectionSubset& some, Delivered) {
    select_owned(StreamIndex(some.source()).owned(name_, consumer_), SIZE_MAX, some);
  };
  size_t pending = 0;
  const auto change = [&] {
    change_.remove_consumer(name_, consumer_);
    for (const PendingEntry& entry : group_.pending) {
      if (entry.consumer == consumer_) {
        change_.remove_pending(name_, entry.id);
        ++pending;
      }
    }
    return group_.consumers.contains(consumer_);
  };
  return write(select, change) ? std::optional(pending) : std::nullopt;
}

size_t ConsumerGroup::acknowledge(std::vector<StreamId> ids) {
  std::sort(ids.begin(), ids.end());
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  const auto select = [&](CollectionSubset& some, Delivered) {
    for (const StreamId& id : ids) {
      some.add_name(pending_name(name_, id));
    }
  };
  size_t acknowledged = 0;
  write(select, [&] {
    for (const StreamId& id : ids) {
      if (group_.find_pending(id) != nullptr) {
        change_.remove_pending(name_, id);
        ++acknowledged;
      }
    }
    return acknowledged > 0;
  });
  return acknowledged;
}

void ConsumerGroup::read_new(size_t count, bool makes_pending, Attempt attempt,
                             EntryVisitor visit) {
  const auto select = [&](CollectionSubset& some, Delivered delivered) {
    if (const auto from = id_after(*delivered)) {
      select_undelivered(name_, *from, count, some);
    }
  };
  write(select, [&] {
    const auto from = id_after(group_.last_id);
    const auto undelivered =
        std::span(stream_.entries).subspan(from ? stream_.index_of(*from) : stream_.entries.size());
    if (undelivered.empty()) {
      return record_attempt(/*has_received=*/false, attempt);
    }
    for (const StreamEntry& entry : undelivered.first(std::min(count, undelivered.size()))) {
      note_read(entry.id);
      visit(entry);
      if (makes_pending) {
        delivered_.push_back({entry.id, consumer_, key_.now_ms(), 1});
      }
    }
    change_.put_group(name_, group_);
    touch_consumer(/*is_active=*/makes_pending);
    return true;
  });
}

void ConsumerGroup::read_pending(const StreamId& after, size_t count, EntryVisitor visit) {
  const auto select = [&](CollectionSubset& some, Delivered) {
    const auto from = id_after(after);
    const IndexRange ranks =
        from ? StreamIndex(some.source()).owned(name_, consumer_, *from) : IndexRange{};
    select_owned(ranks, count, some);
    for (const Sibling& pending :
         some.source().secondary().range(ranks.first, std::min(ranks.count, count))) {
      select_entry_of(pending, some);
    }
  };
  write(select, [&] {
    size_t left = count;
    for (const PendingEntry& existing : group_.pending) {
      if (existing.id <= after || existing.consumer != consumer_ || left == 0) {
        continue;
      }
      --left;
      const StreamEntry* entry = stream_.find_entry(existing.id);
      visit(entry != nullptr ? *entry : StreamEntry{existing.id, {}});
      if (entry != nullptr) {
        delivered_.push_back(
            {existing.id, consumer_, key_.now_ms(), wrapping_add(existing.deliveries, 1)});
      }
    }
    touch_consumer(/*is_active=*/false);
    return true;
  });
}

void ConsumerGroup::claim(const StreamClaim& claim, std::span<const StreamId> ids,
                          EntryVisitor visit) {
  const auto select = [&](CollectionSubset& some, Delivered) {
    for (const StreamId& id : ids) {
      some.add_name(entry_name(id));
      some.add_name(pending_name(name_, id));
    }
  };
  write(select, [&] {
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
      const PendingEntry* existing =
          again != claimed.end() ? &again->second : group_.find_pending(id);
      const StreamEntry* entry = stream_.find_entry(id);
      if (entry == nullptr && existing != nullptr) {
        change_.remove_pending(name_, id);
        has_changed = true;
      }
      if (entry == nullptr ||
          !(existing != nullptr ? is_idle_for(claim.idle_min_ms, *existing, key_.now_ms())
                                : claim.is_forced)) {
        continue;
      }
      if (again != claimed.end() && reply_bytes > key_.memory_bytes_max()) {
        key_.fail(OutcomeCode::kRequestTooLarge);
        return false;
      }
      reply_bytes += sizeof id + (claim.ids_only ? 0 : entry->fields.size());
      PendingEntry pending = existing != nullptr ? *existing : PendingEntry{id, consumer_, 0, 1};
      take_over(claim, &pending);
      claimed[id] = pending;
      visit(*entry);
    }
    for (const auto& [id, pending] : claimed) {
      delivered_.push_back(pending);
    }
    return record_attempt(!claimed.empty(), Attempt::kRecorded) || has_changed;
  });
}

StreamId ConsumerGroup::claim_next(const StreamClaim& claim, EntryVisitor visit) {
  // This selects the pending entries that may be examined, and one more for the next cursor.
  const auto select = [&](CollectionSubset& some, Delivered) {
    const size_t examined = std::min(static_cast<size_t>(claim.count), some.source().size()) *
                            (claim.idle_min_ms > 0 ? StreamClaim::kAttemptsPerEntry : 1);
    const VisibleElements candidates = StreamIndex(some.source()).pending(name_, claim.from);
    candidates.take(examined + 1).add_to(&some);
    candidates.take(examined).visit([&some](const Sibling& pending) {
      select_entry_of(pending, some);
      return true;
    });
  };
  StreamId cursor;
  write(select, [&] {
    auto next = std::ranges::lower_bound(group_.pending, claim.from, {}, &PendingEntry::id);
    int64_t left = claim.count;
    for (int64_t tries = StreamClaim::kAttemptsPerEntry * claim.count;
         tries > 0 && left > 0 && next != group_.pending.end(); --tries, ++next) {
      const StreamEntry* entry = stream_.find_entry(next->id);
      if (entry == nullptr) {
        change_.remove_pending(name_, next->id);
        visit({next->id, {}});
        --left;
      } else if (is_idle_for(claim.idle_min_ms, *next, key_.now_ms())) {
        take_over(claim, &delivered_.emplace_back(*next));
        visit(*entry);
        --left;
      }
    }
    cursor = next == group_.pending.end() ? StreamId{} : next->id;
    return record_attempt(!delivered_.empty(), Attempt::kRecorded) || left < claim.count;
  });
  return cursor;
}

void ConsumerGroup::touch_consumer(bool is_active) {
  has_new_consumer_ = !group_.consumers.contains(consumer_);
  StreamConsumer& times = group_.consumers[consumer_];
  times.seen_ms = key_.now_ms();
  if (is_active) {
    times.active_ms = key_.now_ms();
  }
  change_.put_consumer(name_, consumer_, times);
}

/// Returns whether it has changed the consumer.
bool ConsumerGroup::record_attempt(bool has_received, Attempt attempt) {
  const auto known = group_.consumers.find(consumer_);
  const uint64_t interval_ms =
      attempt == Attempt::kBlocking ? kBlockingSeenIntervalMs : kSeenIntervalMs;
  const bool is_stale =
      known == group_.consumers.end() || known->second.seen_ms + interval_ms <= key_.now_ms();
  if (!has_received && (attempt == Attempt::kUnrecorded || !is_stale)) {
    return false;
  }
  touch_consumer(has_received);
  return true;
}

void ConsumerGroup::note_read(const StreamId& id) {
  if (group_.entries_read != StreamGroup::kUnknown && group_.last_id >= stream_.first_id() &&
      !stream_.has_gap_after(group_.last_id)) {
    group_.entries_read = wrapping_add(group_.entries_read, 1);
  } else {
    group_.entries_read = stream_.entries_up_to(id);
  }
  group_.last_id = id;
}

void ConsumerGroup::take_over(const StreamClaim& claim, PendingEntry* pending) const {
  const auto now_ms = static_cast<int64_t>(key_.now_ms());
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

StreamView::StreamView(Key& key, FunctionRef<void(CollectionSubset&, const StreamIndex&)> select)
    : all_(key.indexes(kTypeStream)),
      part_(key.read(kTypeStream,
                     [&](CollectionSubset& some) {
                       select_metadata(some);
                       select(some, StreamIndex(some.source()));
                       return true;
                     })),
      stream_(read_stream(part_.state(), key.now_ms(), StreamReader::Parts::kAll,
                          part_.omitted.count)) {}

StreamView StreamView::of_group(Key& key, std::string_view group) {
  return {key,
          [&](CollectionSubset& some, const StreamIndex&) { some.add_name(group_name(group)); }};
}

StreamView StreamView::of_first_entry(Key& key) {
  return {key, [](CollectionSubset& some, const StreamIndex& index) {
            index.entries().take(1).add_to(&some);
          }};
}

StreamView StreamView::of_groups(Key& key) {
  return {key, [](CollectionSubset& some, const StreamIndex& index) {
            index.entries().take(1).add_to(&some);
            index.groups().add_to(&some);
          }};
}

StreamView StreamView::of_consumers(Key& key, std::string_view group) {
  return {key, [&](CollectionSubset& some, const StreamIndex& index) {
            some.add_name(group_name(group));
            index.consumers(group).add_to(&some);
          }};
}

StreamView StreamView::of_all(Key& key, size_t count) {
  return {key, [&](CollectionSubset& some, const StreamIndex& index) {
            index.entries().take(count).add_to(&some);
            index.groups().visit([&](const Sibling& group) {
              const std::string_view name = element_of(group).name.substr(group_name({}).size());
              some.add_element(group);
              index.consumers(name).add_to(&some);
              select_owned_by_each(name, count, some);
              return true;
            });
          }};
}

StreamView StreamView::of_pending(Key& key, std::string_view group) {
  return {key, [&](CollectionSubset& some, const StreamIndex& index) {
            some.add_name(group_name(group));
            select_owned_by_each(group, 1, some);
            index.pending(group).take(1, /*from_end=*/true).add_to(&some);
          }};
}

StreamView StreamView::of_pending(Key& key, std::string_view group, const PendingRange& range) {
  return {key, [&](CollectionSubset& some, const StreamIndex& index) {
            some.add_name(group_name(group));
            int64_t left = range.count;
            const auto select = [&](const Sibling& stored) {
              if (const auto pending = pending_of(element_of(stored));
                  pending && range.matches(*pending, key.now_ms())) {
                some.add_element(stored);
                --left;
              }
              return left > 0;
            };
            if (left > 0 && !range.consumer) {
              index.pending(group, range.from, range.to).visit(select);
            } else if (IndexRange ranks =
                           left > 0 ? index.owned(group, *range.consumer, range.from, range.to)
                                    : IndexRange{};
                       ranks.count > 0) {
              some.source().secondary().visit(ranks.first, [&](const Sibling& stored) {
                return select(stored) && --ranks.count > 0;
              });
            }
          }};
}

uint64_t StreamView::groups() const {
  return all_ != nullptr ? StreamIndex(*all_).groups().count() : stream_.groups.size();
}

uint64_t StreamView::consumers(std::string_view group) const {
  return all_ != nullptr ? StreamIndex(*all_).consumers(group).count()
                         : stream_.groups.at(group).consumers.size();
}

uint64_t StreamView::pending(std::string_view group) const {
  return all_ != nullptr ? StreamIndex(*all_).owned(group).count
                         : stream_.groups.at(group).pending.size();
}

uint64_t StreamView::pending(std::string_view group, std::string_view consumer) const {
  return all_ != nullptr
             ? StreamIndex(*all_).owned(group, consumer).count
             : static_cast<uint64_t>(std::ranges::count(stream_.groups.at(group).pending, consumer,
                                                        &PendingEntry::consumer));
}

}  // namespace kindred::types
