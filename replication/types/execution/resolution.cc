#include "replication/types/execution/resolution.h"

#include <algorithm>
#include <vector>

#include "replication/types/collections/elements.h"
#include "replication/types/mutation.h"

namespace kindred::types {

Resolution::Resolution(const State& state, const Keyspace* keyspace, const KeyRef& key,
                       uint64_t now_ms, const Resolve& by)
    : shown_(winner(state, now_ms)), living_(shown_ == nullptr ? 0 : 1) {
  if (const auto collection = collection_of(state, now_ms); collection) {
    computed_ = *collection;
    shown_ = &computed_;
    return;
  }
  if (state.siblings.size() < 2) {
    return;
  }
  const ExpiryTimes expiry(state);
  living_ = static_cast<size_t>(std::ranges::count_if(
      state.siblings, [&](const Sibling& sibling) { return expiry.is_alive(sibling, now_ms); }));
  if (living_ > 1 && keyspace != nullptr && keyspace->resolver != kResolverLww) {
    resolve(state, *keyspace, key, now_ms, by);
  }
}

void Resolution::resolve(const State& state, const Keyspace& keyspace, const KeyRef& key,
                         uint64_t now_ms, const Resolve& by) {
  std::vector<std::string_view> values;
  bool are_strings = true;
  uint64_t expire_at_ms = 1;
  const ExpiryTimes expiry(state);
  for (const Sibling& sibling : state.siblings) {
    if (!expiry.is_alive(sibling, now_ms)) {
      continue;
    }
    values.push_back(sibling.value.bytes());
    are_strings &= sibling.type == kTypeString;
    const bool is_for_ever = sibling.expire_at_ms == 0 || expire_at_ms == 0;
    expire_at_ms = is_for_ever ? 0 : std::max(expire_at_ms, sibling.expire_at_ms);
  }
  std::sort(values.begin(), values.end());
  values.erase(std::unique(values.begin(), values.end()), values.end());
  if (values.size() == 1 && are_strings) {
    return;
  }
  std::string resolved;
  if (!are_strings || keyspace.resolver == kResolverSiblings ||
      !by(keyspace.resolver, key, values, &resolved)) {
    is_open_ = true;
    return;
  }
  computed_.dot = shown_->dot;
  // The merged value has the latest expiry time of the versions that it was built from.
  computed_.expire_at_ms = expire_at_ms;
  computed_.value = Value::copied(resolved);
  shown_ = &computed_;
}

}  // namespace kindred::types
