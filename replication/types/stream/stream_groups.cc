#include "replication/types/stream/stream_groups.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "replication/types/integers.h"
#include "replication/types/outcomes.h"
#include "replication/types/stream/stream_outcomes.h"

namespace kindred::types {

namespace {

using What = ElementRequest::What;

/// An attempt that finds no entries updates the consumer's seen time only if that is this old. The
/// update is a replicated write and wakes all blocked consumers, so these update it rarely.
constexpr uint64_t kSeenIntervalMs = 50;
constexpr uint64_t kBlockingSeenIntervalMs = 5000;

/// Executes one write request on a consumer group.
class GroupWrite {
 public:
  GroupWrite(const ElementRequest& request, State* state, uint64_t now_ms,
             const MutationLimits& limits)
      : request_(request),
        state_(state),
        now_ms_(now_ms),
        limits_(limits),
        stream_(read_stream(*state, now_ms, StreamReader::Parts::kAll, limits.omitted.count)),
        name_(argument(1)) {
    if (const StreamGroup* group = stream_.find_group(name_); group != nullptr) {
      group_ = *group;
    }
  }

  Outcome create() {
    if (!stream_.exists && !has_flag(stream_flag::kMakesStream)) {
      return stream_error_outcome(StreamError::kNoKey);
    }
    if (group_.exists) {
      return stream_error_outcome(StreamError::kGroupExists);
    }
    if (!stream_.exists) {
      change_.put_metadata(stream_.metadata);
    }
    change_.remove_group(name_);  // Clears any leftovers of an earlier group with this name.
    return store_last_id();
  }

  Outcome set_id() { return is_missing() ? missing() : store_last_id(); }

  Outcome destroy() {
    if (is_missing()) {
      return stream_.exists ? Outcome{} : missing();
    }
    change_.remove_group(name_);
    return done(count_outcome(1));
  }

  Outcome create_consumer() {
    if (is_missing()) {
      return missing();
    }
    if (group_.consumers.contains(consumer())) {
      return {};
    }
    touch_consumer(/*is_active=*/false);
    return done(count_outcome(1));
  }

  Outcome delete_consumer() {
    if (is_missing()) {
      return missing();
    }
    if (!group_.consumers.contains(consumer())) {
      return {};
    }
    change_.remove_consumer(name_, consumer());
    size_t pending = 0;
    for (const PendingEntry& entry : group_.pending) {
      if (entry.consumer == consumer()) {
        change_.remove_pending(name_, entry.id);
        ++pending;
      }
    }
    return done(count_outcome(pending));
  }

  Outcome acknowledge() {
    auto ids = ids_of(request_, 2);
    if (!ids) {
      return malformed_request();
    }
    std::sort(ids->begin(), ids->end());
    ids->erase(std::unique(ids->begin(), ids->end()), ids->end());
    size_t acknowledged = 0;
    for (const StreamId& id : *ids) {
      if (group_.find_pending(id) != nullptr) {
        change_.remove_pending(name_, id);
        ++acknowledged;
      }
    }
    return acknowledged == 0 ? Outcome{} : done(count_outcome(acknowledged));
  }

  /// Executes XREADGROUP. `has_value` is false if there are no new entries.
  Outcome read() {
    if (is_missing()) {
      return missing();
    }
    if (request_.arguments.size() > 3) {
      const auto after = id_from(argument(3));
      return after ? redeliver(*after) : malformed_request();
    }
    const auto from = id_after(group_.last_id);
    size_t index = from ? stream_.index_of(*from) : stream_.entries.size();
    if (index == stream_.entries.size()) {
      return finish_attempt(/*has_received=*/false, {});
    }
    ItemWriter items;
    for (size_t left = entries_wanted(request_); index < stream_.entries.size() && left > 0;
         ++index, --left) {
      const StreamEntry& entry = stream_.entries[index];
      note_read(entry.id);
      encode_stream_entry(entry, &items);
      if (!has_flag(stream_flag::kNotPending)) {
        delivered_.push_back({entry.id, consumer(), now_ms_, 1});
      }
    }
    change_.put_group(name_, group_);
    touch_consumer(/*is_active=*/!has_flag(stream_flag::kNotPending));
    return done(value_outcome(items.bytes()));
  }

  Outcome claim() {
    StreamClaim claim;
    const auto ids = ids_of(request_, 4);
    if (!ids || !decode(argument(3), &claim)) {
      return malformed_request();
    }
    if (is_missing()) {
      return missing();
    }
    if (claim.last_id > group_.last_id) {
      group_.last_id = claim.last_id;
      change_.put_group(name_, group_);
      has_changed_ = true;
    }
    ItemWriter items;
    // The entries claimed so far, which are tracked because the request may repeat an id.
    std::map<StreamId, PendingEntry> claimed;
    for (const StreamId& id : *ids) {
      const PendingEntry* existing = group_.find_pending(id);
      const auto again = claimed.find(id);
      const StreamEntry* entry = stream_.find_entry(id);
      if (entry == nullptr) {
        forget(existing);
        continue;
      }
      PendingEntry pending{id, consumer(), 0, 1};
      if (again != claimed.end() || existing != nullptr) {
        pending = again != claimed.end() ? again->second : *existing;
        if (!is_idle_for(claim.idle_min_ms, pending)) {
          continue;
        }
      } else if (!claim.is_forced) {
        continue;
      }
      if (again != claimed.end() && items.size() > request_.reply_bytes_max) {
        return failure(OutcomeCode::kRequestTooLarge);
      }
      take_over(claim, &pending);
      claimed[id] = pending;
      encode_claimed(claim, *entry, &items);
    }
    for (const auto& [id, pending] : claimed) {
      delivered_.push_back(pending);
    }
    return finish_attempt(!claimed.empty(), value_outcome(items.bytes()));
  }

  /// Executes XAUTOCLAIM. The outcome's `integer` is the number of claimed entries.
  Outcome claim_next() {
    StreamClaim claim;
    if (!decode(argument(3), &claim) || claim.count <= 0) {
      return malformed_request();
    }
    if (is_missing()) {
      return missing();
    }
    auto next = std::ranges::lower_bound(group_.pending, claim.from, {}, &PendingEntry::id);
    int64_t left = claim.count;
    ItemWriter entries;
    ItemWriter lost;
    int64_t claimed_count = 0;
    for (int64_t tries = StreamClaim::kAttemptsPerEntry * claim.count;
         tries > 0 && left > 0 && next != group_.pending.end(); --tries, ++next) {
      const StreamEntry* entry = stream_.find_entry(next->id);
      if (entry == nullptr) {
        forget(&*next);
        lost.add(bytes_of(next->id));
        --left;
      } else if (is_idle_for(claim.idle_min_ms, *next)) {
        PendingEntry pending = *next;
        take_over(claim, &pending);
        delivered_.push_back(pending);
        encode_claimed(claim, *entry, &entries);
        ++claimed_count;
        --left;
      }
    }
    ItemWriter items;
    items.add(bytes_of(next == group_.pending.end() ? StreamId{} : next->id));
    Outcome outcome =
        value_outcome(std::string(items.bytes()).append(entries.bytes()).append(lost.bytes()));
    outcome.integer = claimed_count;
    return finish_attempt(claimed_count > 0, std::move(outcome));
  }

 private:
  std::string_view argument(size_t index) const { return stream_argument(request_, index); }
  std::string_view consumer() const { return argument(2); }
  bool has_flag(uint64_t flag) const { return has_stream_flag(request_, flag); }
  bool is_missing() const { return !group_.exists; }
  Outcome missing() const {
    return stream_error_outcome(stream_.exists ? StreamError::kNoGroup : StreamError::kNoKey);
  }
  Outcome done(Outcome outcome) {
    if (delivery_bytes(delivered_.size(), name_, consumer()) > request_.reply_bytes_max) {
      return failure(OutcomeCode::kRequestTooLarge);
    }
    for (const PendingEntry& pending : delivered_) {
      change_.put_pending(name_, pending);
    }
    outcome.effects = has_new_consumer_ ? effect::kSecondaryChange : 0;
    return apply_stream_change(change_, std::move(outcome), state_, now_ms_, limits_);
  }

  /// Sets the group's last delivered id and entries-read counter from the request.
  Outcome store_last_id() {
    const auto id = id_from(argument(2));
    if (!id) {
      return malformed_request();
    }
    group_.last_id = has_flag(stream_flag::kOfLastEntry) ? stream_.metadata.last_id : *id;
    group_.entries_read =
        std::min(request_.integer, static_cast<int64_t>(stream_.metadata.entries_added));
    change_.put_group(name_, group_);
    return done({});
  }

  void touch_consumer(bool is_active) {
    has_new_consumer_ = !group_.consumers.contains(consumer());
    StreamConsumer& times = group_.consumers[consumer()];
    times.seen_ms = now_ms_;
    if (is_active) {
      times.active_ms = now_ms_;
    }
    change_.put_consumer(name_, consumer(), times);
  }

  bool is_idle_for(int64_t least_ms, const PendingEntry& pending) const {
    return least_ms <= 0 || pending.idle_ms(now_ms_) >= least_ms;
  }

  void note_read(const StreamId& id) {
    if (group_.entries_read != StreamGroup::kUnknown && group_.last_id >= stream_.first_id() &&
        !stream_.has_gap_after(group_.last_id)) {
      group_.entries_read = wrapping_add(group_.entries_read, 1);
    } else {
      group_.entries_read = stream_.entries_up_to(id);
    }
    group_.last_id = id;
  }

  /// Redelivers the consumer's pending entries after an id. Deleted entries have nil fields.
  Outcome redeliver(const StreamId& after) {
    ItemWriter items;
    size_t left = entries_wanted(request_);
    for (const PendingEntry& existing : group_.pending) {
      if (existing.id <= after || existing.consumer != consumer() || left == 0) {
        continue;
      }
      --left;
      if (const StreamEntry* entry = stream_.find_entry(existing.id); entry != nullptr) {
        encode_stream_entry(*entry, &items);
        delivered_.push_back(
            {existing.id, existing.consumer, now_ms_, wrapping_add(existing.deliveries, 1)});
      } else {
        items.add(bytes_of(existing.id));
        items.add_missing();
      }
    }
    touch_consumer(/*is_active=*/false);
    return done(value_outcome(items.bytes()));
  }

  void take_over(const StreamClaim& claim, PendingEntry* pending) const {
    const auto now_ms = static_cast<int64_t>(now_ms_);
    int64_t delivered_ms = claim.idle_ms ? wrapping_subtract(now_ms, *claim.idle_ms)
                                         : claim.delivered_ms.value_or(now_ms);
    if (delivered_ms < 0 || delivered_ms > now_ms) {
      delivered_ms = now_ms;
    }
    pending->consumer = consumer();
    pending->delivered_ms = static_cast<uint64_t>(delivered_ms);
    pending->deliveries =
        claim.deliveries.value_or(wrapping_add(pending->deliveries, claim.ids_only ? 0 : 1));
  }

  static void encode_claimed(const StreamClaim& claim, const StreamEntry& entry,
                             ItemWriter* items) {
    if (claim.ids_only) {
      items->add(bytes_of(entry.id));
    } else {
      encode_stream_entry(entry, items);
    }
  }

  /// Drops the pending record of an entry that has been deleted from the stream.
  void forget(const PendingEntry* existing) {
    if (existing != nullptr) {
      change_.remove_pending(name_, existing->id);
      has_changed_ = true;
    }
  }

  bool is_seen_time_stale() const {
    const auto known = group_.consumers.find(consumer());
    const uint64_t interval_ms =
        has_flag(stream_flag::kMayBlock) ? kBlockingSeenIntervalMs : kSeenIntervalMs;
    return known == group_.consumers.end() || known->second.seen_ms + interval_ms <= now_ms_;
  }

  Outcome finish_attempt(bool has_received, Outcome outcome) {
    if (has_received || (has_flag(stream_flag::kRecordsAttempt) && is_seen_time_stale())) {
      touch_consumer(has_received);
      has_changed_ = true;
    }
    return has_changed_ ? done(std::move(outcome)) : std::move(outcome);
  }

  const ElementRequest& request_;
  State* state_;
  uint64_t now_ms_;
  const MutationLimits& limits_;
  Stream stream_;
  std::string_view name_;
  bool has_new_consumer_ = false;
  StreamGroup group_;  // The working copy of the group.
  StreamChange change_;
  std::vector<PendingEntry> delivered_;  // done() adds these to `change_`.
  bool has_changed_ = false;
};

Outcome pending_summary(std::string_view name, const StreamGroup& group,
                        const StreamCounts& counts) {
  ItemWriter items;
  if (!group.pending.empty()) {
    std::set<std::string_view> consumers;
    for (const PendingEntry& pending : group.pending) {
      consumers.insert(pending.consumer);
    }
    items.add(bytes_of(group.pending.front().id));
    items.add(bytes_of(group.pending.back().id));
    for (const std::string_view consumer : consumers) {
      items.add(consumer);
      items.add(std::to_string(counts.pending(name, consumer)));
    }
  }
  Outcome outcome = value_outcome(items.bytes());
  outcome.integer = static_cast<int64_t>(counts.pending(name));
  return outcome;
}

}  // namespace

Outcome list_pending_entries(const ElementRequest& request, const Stream& stream,
                             const StreamCounts& counts, uint64_t now_ms) {
  const StreamGroup* group =
      request.arguments.size() < 2 ? nullptr : stream.find_group(request.arguments[1]);
  if (group == nullptr) {
    return stream_error_outcome(stream.exists ? StreamError::kNoGroup : StreamError::kNoKey);
  }
  if (request.arguments.size() == 2) {
    return pending_summary(request.arguments[1], *group, counts);
  }
  PendingRange range;
  if (!decode(request.arguments[2], &range)) {
    return malformed_request();
  }
  ItemWriter items;
  int64_t left = range.count;
  for (const PendingEntry& pending : group->pending) {
    if (left > 0 && range.matches(pending, now_ms)) {
      items.add(bytes_of(pending.id));
      items.add(pending.consumer);
      items.add(std::to_string(std::max<int64_t>(pending.idle_ms(now_ms), 0)));
      items.add(std::to_string(pending.deliveries));
      --left;
    }
  }
  return value_outcome(items.bytes());
}

Outcome write_to_groups(const ElementRequest& request, State* state, uint64_t now_ms,
                        const MutationLimits& limits) {
  GroupWrite write(request, state, now_ms, limits);
  switch (request.what) {
    case What::kCreateGroup:
      return write.create();
    case What::kSetGroupId:
      return write.set_id();
    case What::kDestroyGroup:
      return write.destroy();
    case What::kCreateConsumer:
      return write.create_consumer();
    case What::kDeleteConsumer:
      return write.delete_consumer();
    case What::kReadGroup:
      return write.read();
    case What::kAcknowledge:
      return write.acknowledge();
    case What::kClaim:
      return write.claim();
    case What::kClaimNext:
      return write.claim_next();
    default:
      return malformed_request();
  }
}

}  // namespace kindred::types
