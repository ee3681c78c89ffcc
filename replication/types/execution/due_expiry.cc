#include "replication/types/execution/due_expiry.h"

#include <algorithm>
#include <utility>

#include "replication/causal/field_ttl.h"
#include "replication/types/collections/collection.h"

namespace kindred::types {

DueExpiry due_expiry(const State& state, const Collection* all, uint64_t now_ms,
                     bool with_retired) {
  const auto has_passed = [now_ms](uint64_t at_ms) {
    return at_ms > kEndedKeyMs && at_ms <= now_ms;
  };
  const auto fields_are_due = [&](uint64_t first_ms, bool has_retired) {
    return has_passed(first_ms) || (with_retired && has_retired) ? DueExpiry::kFields
                                                                 : DueExpiry::kNone;
  };
  if (all != nullptr) {
    return std::ranges::any_of(all->expiry_markers(), has_passed, &Sibling::expire_at_ms) &&
                   all->is_fully_expired(now_ms)
               ? DueExpiry::kKey
               : fields_are_due(all->field_expiries().first_ms,
                                all->field_expiries().leftovers() != 0);
  }
  const auto ends_key = [&](const Sibling& one) {
    return has_passed(one.expire_at_ms) &&
           (one.type == kTypeString || one.type == kTypeExpiryMarker);
  };
  if (std::ranges::any_of(state.siblings, ends_key) && !state.has_live_sibling(now_ms)) {
    return DueExpiry::kKey;
  }
  const ExpiryTimes expiry(state);
  return fields_are_due(expiry.next_field_expiry_ms(), expiry.has_retired_fields());
}

uint64_t next_expiry_ms(const StagedKey& key) {
  uint64_t next_ms = UINT64_MAX;
  const auto lower = [&next_ms](uint64_t at_ms) {
    next_ms = at_ms > kEndedKeyMs ? std::min(next_ms, at_ms) : next_ms;
  };
  if (key.is_large()) {
    std::ranges::for_each(key.collection()->expiry_markers(), lower, &Sibling::expire_at_ms);
    lower(key.collection()->field_expiries().first_ms);
    return next_ms;
  }
  for (const Sibling& one : key.head().siblings) {
    lower(one.type == kTypeString || one.type == kTypeExpiryMarker ? one.expire_at_ms : 0);
  }
  lower(ExpiryTimes(key.head()).next_field_expiry_ms());
  return next_ms;
}

Dot end_expired_key(const StagingContext& context, StagedKey* key) {
  const State& head = key->head();
  const Dot dot{std::max(context.stamp_above, head.highest_stamp()) + 1, context.actor};
  State ended;
  ended.context = head.context;
  ended.floor = head.floor;
  // As in any write, expired elements that arrive later are dropped by the floor.
  const ExpiryTimes expiry =
      key->is_large() ? key->collection()->expiry_times() : ExpiryTimes(head);
  if (const uint64_t at_ms = expiry.last_passed_expiry_ms(context.time.now_ms); at_ms != 0) {
    ended.floor = std::max(ended.floor, floor_of_expiry(at_ms));
  }
  ended.context.raise(dot.actor, dot.stamp);
  ended.siblings.push_back({.dot = dot, .expire_at_ms = kEndedKeyMs, .value = {}});
  *key = StagedKey(std::move(ended));
  return dot;
}

}  // namespace kindred::types
