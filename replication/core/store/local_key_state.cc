#include "replication/core/store/local_key_state.h"

#include <algorithm>
#include <utility>
#include "replication/causal/marker_scope.h"
#include "replication/types/collections/difference.h"

namespace kindred::core {

namespace {

/// Only hints use State::round, and SCAN reads no hints. SCAN therefore reuses the field to mark a
/// state as a collection summary.
constexpr Round kRoundOfSummaries = 1;

LocalKeyState merge_into_state(const LocalKeyState& held, const State& other) {
  pages::charge_work(held.state.siblings.size() + other.siblings.size());
  const bool needs_elements = held.large != nullptr && !held.large->is_replaced_by(other);
  return {needs_elements ? merge(held.large->full_state(), other) : merge(held.state, other)};
}

/// Returns when the last hash field of a stripped state expires, or UINT64_MAX for never.
uint64_t last_field_expiry_ms(const State& stripped) {
  uint64_t last_ms = 0;
  for (const Sibling& sibling : stripped.siblings) {
    if (sibling.type == kTypeHash) {
      last_ms = std::max(last_ms, sibling.expire_at_ms == 0 ? UINT64_MAX : sibling.expire_at_ms);
    }
  }
  return last_ms;
}

/// Field TTLs cannot be merged without the names. Unless one replica has seen all writes of the
/// other, the hash therefore counts as alive for as long as it does on either.
void merge_scanned_field_ttls(const State& a, const State& b, State* merged) {
  const uint64_t last_ms = includes_context(a.context, b.context) ? last_field_expiry_ms(a)
                           : includes_context(b.context, a.context)
                               ? last_field_expiry_ms(b)
                               : std::max(last_field_expiry_ms(a), last_field_expiry_ms(b));
  for (Sibling& sibling : merged->siblings) {
    if (sibling.type == kTypeHash) {
      sibling.expire_at_ms = std::max(last_ms, kRetiredFieldMs);
    }
  }
}

}  // namespace

LocalKeyState LocalKeyState::of(types::Collection collection) {
  auto shared = std::make_shared<types::Collection>(std::move(collection));
  return {shared->head(), shared, shared->file()};
}

KeyStats LocalKeyState::stats() const {
  KeyStats result = large != nullptr ? key_stats(*large) : key_stats(state);
  result.file = file;
  return result;
}

uint64_t LocalKeyState::purgeable_expiry_ms(uint64_t now_ms) const {
  constexpr size_t kBytesMin = 1024;
  constexpr size_t kBytesPerVersion = 64;
  if (large != nullptr) {
    return large->type() == kTypeChunk ? 0 : large->expiry_times().last_passed_expiry_ms(now_ms);
  }
  const uint64_t expiry_ms = ExpiryTimes(state).last_passed_expiry_ms(now_ms);
  if (expiry_ms == 0 || chunk_header(state) != nullptr) {
    return 0;
  }
  // Later windows count too, because their markers are kept only once this one has gone.
  Stamp hidden_below = stamp_at_ms(expiry_ms);
  for (const Sibling& sibling : state.siblings) {
    hidden_below = std::max(hidden_below, has_scope(sibling) ? sibling.ttl_stamp : 0);
  }
  size_t bytes = 0;
  for (const Sibling& sibling : state.siblings) {
    bytes += sibling.dot.stamp < hidden_below ? kBytesPerVersion + sibling.value.size() : 0;
  }
  return bytes >= kBytesMin ? expiry_ms : 0;
}

LocalKeyState LocalKeyState::merged_with(const State& other, std::string_view locators,
                                         const Dot& through) const {
  if (large == nullptr || large->is_replaced_by(other) || !large->can_merge(other)) {
    LocalKeyState merged = merge_into_state(*this, other);
    if (!through.is_zero()) {
      merged.state.context.raise(through.actor, through.stamp);
    }
    return merged;
  }
  types::Collection merged = *large;
  types::Collection::is_change(other) ? merged.join(other, locators)
                                      : types::merge_into(&merged, other);
  if (!through.is_zero()) {
    merged.raise(through.actor, through.stamp);
  }
  return of(std::move(merged));
}

LocalKeyState LocalKeyState::merged_with(const types::Collection& other) const {
  if (large != nullptr && large->type() == other.type()) {
    types::Collection merged = *large;
    types::merge_into(&merged, other);
    return of(std::move(merged));
  }
  // The saved pages of `other` cannot be reused, because the key no longer refers to them.
  return other.file() == 0 ? of(other).merged_with(full_state())
                           : merge_into_state(of(other), full_state());
}

LocalKeyState LocalKeyState::without_flushed(Stamp dead_up_to) const {
  if (large->primary().root().newest.stamp <= dead_up_to) {
    LocalKeyState rest{large->summary(), nullptr, file};
    apply_flush(rest.state, dead_up_to);
    return rest;
  }
  types::Collection rest = *large;
  rest.remove_older_than({dead_up_to + 1, 0});
  if (rest.has_counters()) {
    State left = rest.full_state();  // Its increments may continue sums from before the flush.
    apply_flush(left, dead_up_to);
    return {std::move(left), nullptr, file};
  }
  return of(std::move(rest));
}

/// Computes the statistics from a summary of the collection, without visiting every element. The
/// result is exact, because all elements count as one version and newer elements never expire
/// before older ones.
KeyStats key_stats(const types::Collection& collection) {
  const bool never_expires = collection.type() != kTypeChunk && !collection.has_field_ttls() &&
                             collection.expiry_markers().empty() && collection.size() > 0 &&
                             (collection.count() > 0 || !collection.has_counters());
  KeyStats stats = never_expires ? key_stats(collection.head()) : key_stats(collection.summary());
  if (never_expires) {
    stats.live = true;
    stats.siblings = 1;
  } else if (collection.expiry_markers().size() > 1) {
    stats.field_expiry_ms =
        earlier_expiry(stats.field_expiry_ms, collection.expiry_times().overruled_expiry_ms());
  }
  stats.needs_pruning = needs_pruning(stats.clock, collection.size());
  stats.needs_folding = collection.needs_folding();
  stats.file = collection.file();
  stats.digest = std::max<Digest>(collection.digest(), 1);
  stats.size = as_shown(collection.key_size());
  return stats;
}

KeyStats key_stats(const RangeEntry& entry, const State& state) {
  KeyStats stats = key_stats(state);
  if (entry.full_digest != 0) {
    stats.digest = entry.full_digest;
    stats.needs_folding = entry.needs_folding;
    stats.field_expiry_ms =
        earlier_expiry(stats.field_expiry_ms, ExpiryTimes(state).overruled_expiry_ms());
    const auto markers = std::ranges::count(state.siblings, kTypeExpiryMarker, &Sibling::type);
    stats.needs_pruning =
        needs_pruning(stats.clock, entry.full_size.elements + static_cast<size_t>(markers));
  }
  stats.file = entry.file;
  stats.size = entry.full_size.bytes != 0 ? as_shown(entry.full_size) : stats.size;
  return stats;
}

void strip_for_scan(const RangeEntry& entry, State* state) {
  state->round = entry.full_digest != 0 ? kRoundOfSummaries : state->round;
  strip_values(*state);
}

/// Merges two states that may be collection summaries. A summary has all expiry markers but omits
/// most elements, so a missing element must not be treated as removed.
State merge_scanned(const State& a, const State& b) {
  State merged = merge(a, b);
  const auto is_element = [&merged](const Sibling& sibling) {
    return sibling.type != kTypeExpiryMarker && sibling.type != kTypeString &&
           sibling.dot >= merged.floor;
  };
  for (const auto& [outline, other] : {std::pair(&a, &b), std::pair(&b, &a)}) {
    if (outline->round == kRoundOfSummaries && std::ranges::none_of(merged.siblings, is_element)) {
      std::ranges::copy_if(other->siblings, std::back_inserter(merged.siblings), is_element);
      std::sort(merged.siblings.begin(), merged.siblings.end(),
                [](const Sibling& x, const Sibling& y) { return x.dot < y.dot; });
    }
  }
  if (ExpiryTimes(a).has_field_ttls() || ExpiryTimes(b).has_field_ttls()) {
    merge_scanned_field_ttls(a, b, &merged);
  }
  merged.round = std::ranges::any_of(merged.siblings, is_element) ? a.round | b.round : 0;
  return merged;
}

PreparedWrite::PreparedWrite(LocalKeyState after, const Context& context) {
  if (after.large != nullptr &&
      (after.large->primary().size() == 0 || after.large->should_pack(context.limits))) {
    after = {after.large->full_state()};
  }
  if (after.large == nullptr && !types::Collection::should_page(after.state, context.limits)) {
    packed = std::move(after.state);
    stats = key_stats(packed);
    return;
  }
  // Move the collection if it has no other owner. Saving a copy would duplicate its changed pages.
  types::Collection collection =
      after.large == nullptr         ? types::Collection(after.state, context.limits.pages)
      : after.large.use_count() == 1 ? std::move(const_cast<types::Collection&>(*after.large))
                                     : types::Collection(*after.large);
  bytes = collection.unsaved_bytes();
  paged.emplace(std::move(collection), *context.cache, context.new_file);
  stats = key_stats(paged->collection());
}

}  // namespace kindred::core
