#include "replication/types/collections/collection.h"

#include <algorithm>
#include <boost/container/flat_set.hpp>
#include <iterator>

#include "replication/base/assert.h"

namespace kindred::types {

uint64_t NameOrder::key(const Sibling& element) {
  return scan_hash(element_of(element).name);
}

bool NameOrder::sorts_before(const Sibling& a, const Sibling& b) {
  const std::string_view first = element_of(a).name;
  const std::string_view second = element_of(b).name;
  return first != second ? first < second : a.dot > b.dot;
}

bool Collection::should_index(const State& state, size_t elements_min) {
  if (state.siblings.size() < elements_min || state.siblings.empty()) {
    return false;
  }
  uint8_t type = kTypeExpiryMarker;
  for (const Sibling& sibling : state.siblings) {
    const bool is_marker = sibling.type == kTypeExpiryMarker;
    type = is_marker ? type : type == kTypeExpiryMarker ? sibling.type : type;
    if (!sibling.is_register || (!is_marker && sibling.type != type)) {
      return false;
    }
  }
  return data_type(type).is_collection();
}

Collection::Collection(const State& state) {
  head_.context = state.context;
  head_.floor = state.floor;
  std::vector<const Sibling*> all;
  std::vector<const Sibling*> elements;
  all.reserve(state.siblings.size());
  elements.reserve(state.siblings.size());
  for (const Sibling& sibling : state.siblings) {
    value_bytes_ += sibling.value.size();
    const Sibling* kept = SharedElement::make(sibling);
    all.push_back(kept);
    (kept->type == kTypeExpiryMarker ? expiry_markers_ : elements).push_back(kept);
  }
  KINDRED_ASSERT(!elements.empty(), "Only a state with elements is indexed as a collection.");
  type_ = &data_type(elements.front()->type);
  by_dot_.assign(all);
  std::vector<const Sibling*> positioned;
  std::ranges::copy_if(elements, std::back_inserter(positioned),
                       [this](const Sibling* element) { return type_->has_position(*element); });
  by_position_ = RankedElements<TypeOrder>(TypeOrder{type_});
  by_position_.assign(positioned);
  if (has_names()) {
    by_name_.assign(elements);
  }
  const Sibling* before = nullptr;
  const auto count_hidden = [&](const Sibling& element) {
    hidden_ += before != nullptr && type_->is_same_element(*before, element) ? 1 : 0;
    before = &element;
    return true;
  };
  if (!has_names()) {
    by_position_.visit(0, count_hidden);
  } else {
    by_name_.visit(0, count_hidden);
  }
}

Digest Collection::digest() const {
  return size() < kManyElements
             ? kindred::digest(full_state())
             : digest_of_many(head_.context, head_.floor, by_dot_.sum_before(size()));
}

Dot Collection::highest_dot() const {
  return size() == 0 ? head_.floor : std::max(head_.floor, by_dot_.last()->dot);
}

State Collection::full_state() const {
  State state = head_;
  state.siblings.reserve(size());
  by_dot_.visit(0, [&state](const Sibling& sibling) {
    state.siblings.push_back(sibling);
    return true;
  });
  return state;
}

State Collection::summary() const {
  State state = head_;
  const size_t skipped = size() - std::min(size(), kSummaryElements + expiry_markers_.size());
  auto& siblings = state.siblings;
  siblings.reserve(1 + kSummaryElements + 2 * expiry_markers_.size());
  if (skipped > 0) {
    siblings.push_back(*by_dot_.at(0));
    for (const Sibling* marker : expiry_markers_) {
      if (marker->dot > siblings.front().dot && marker->dot < by_dot_.at(skipped)->dot) {
        siblings.push_back(*marker);
      }
    }
    std::sort(siblings.begin(), siblings.end(), DotOrder::sorts_before);
  }
  by_dot_.visit(skipped, [&siblings](const Sibling& sibling) {
    siblings.push_back(sibling);
    return true;
  });
  return state;
}

bool Collection::has_passed_expiry(uint64_t now_ms) const {
  return std::ranges::any_of(expiry_markers_,
                             [now_ms](const Sibling* marker) { return marker->expired(now_ms); });
}

bool Collection::is_fully_expired(uint64_t now_ms) const {
  if (!has_passed_expiry(now_ms)) {
    return false;
  }
  const uint64_t last_expiry_ms = expiry_times().last_passed_expiry_ms(now_ms);
  Stamp newest = 0;
  for (size_t rank = size(); rank > 0 && newest == 0; --rank) {
    const Sibling& sibling = *by_dot_.at(rank - 1);
    newest = sibling.type == kTypeExpiryMarker ? 0 : sibling.dot.stamp;
  }
  return last_expiry_ms != 0 && stamp_unix_ms(newest) < last_expiry_ms;
}

bool Collection::can_merge(const State& state) const {
  return std::ranges::all_of(state.siblings, [this](const Sibling& sibling) {
    return sibling.is_register &&
           (sibling.type == type() || sibling.type == kTypeExpiryMarker || !is_unseen(sibling.dot));
  });
}

bool Collection::is_replaced_by(const State& state) const {
  const bool knows_all = includes_context(state.context, head_.context);
  return (knows_all || state.floor > highest_dot()) &&
         std::ranges::none_of(state.siblings,
                              [this](const Sibling& one) { return find(one.dot) != nullptr; });
}

std::vector<const Sibling*> Collection::elements_at(size_t first, size_t count) const {
  std::vector<const Sibling*> elements;
  if (count > 0) {
    elements.reserve(count);
    by_position_.visit(first, [&](const Sibling& element) {
      elements.push_back(&element);
      return elements.size() < count;
    });
  }
  return elements;
}

ExpiryTimes Collection::expiry_times() const {
  State markers;
  for (const Sibling* marker : expiry_markers_) {
    markers.siblings.push_back(*marker);
  }
  return ExpiryTimes(markers);
}

const Sibling* Collection::find(const Dot& dot) const {
  const Sibling* found = nullptr;
  by_dot_.visit_key(dot.stamp, [&](const Sibling& one) { found = one.dot == dot ? &one : found; });
  return found;
}

const Sibling* Collection::add(const Sibling& sibling) {
  const Sibling* kept = SharedElement::make(sibling);
  value_bytes_ += kept->value.size();
  by_dot_.insert(kept);
  if (kept->type == kTypeExpiryMarker) {
    expiry_markers_.insert(std::ranges::upper_bound(expiry_markers_, kept->dot, {}, &Sibling::dot),
                           kept);
    return kept;
  }
  hidden_ += type_->has_version(*this, *kept) ? 1 : 0;
  if (type_->has_position(*kept)) {
    by_position_.insert(kept);
  }
  if (has_names()) {
    by_name_.insert(kept);
  }
  return kept;
}

void Collection::remove(const Sibling* sibling) {
  KINDRED_ASSERT(sibling != nullptr, "Only an element of the collection can be removed.");
  value_bytes_ -= sibling->value.size();
  if (sibling->type == kTypeExpiryMarker) {
    expiry_markers_.erase(std::find(expiry_markers_.begin(), expiry_markers_.end(), sibling));
  } else {
    if (type_->has_position(*sibling)) {
      by_position_.erase(sibling);
    }
    if (has_names()) {
      by_name_.erase(sibling);
    }
    hidden_ -= hidden_ > 0 && type_->has_version(*this, *sibling) ? 1 : 0;
  }
  // This must come last, because `by_dot_` owns the element and may free it.
  by_dot_.erase(sibling);
}

void Collection::join_head(const State& other, std::vector<Dot>* removed) {
  head_.context.join(other.context);
  if (other.floor <= head_.floor) {
    return;
  }
  head_.floor = other.floor;
  while (size() > 0 && by_dot_.at(0)->dot < head_.floor) {
    if (removed != nullptr) {
      removed->push_back(by_dot_.at(0)->dot);
    }
    remove(by_dot_.at(0));
  }
}

bool Collection::prune(std::span<const ActorId> in_use) {
  boost::container::flat_set<ActorId> kept;
  for (const ActorId actor : in_use) {
    // This loop avoids flat_set's range constructor, which takes seconds to compile.
    kept.insert(actor);
  }
  by_dot_.visit(0, [&kept](const Sibling& sibling) {
    kept.insert(sibling.dot.actor);
    return true;
  });
  return kindred::prune(head_, std::vector<ActorId>(kept.begin(), kept.end()));
}

// Prefetches the memory that applying `change` will touch. Otherwise each changed element would
// incur three cache misses in sequence: a leaf in each of two indexes, and the element that it
// replaces.
void Collection::prefetch(const State& change) const {
  constexpr size_t kDotsMax = 256;  // More prefetches would evict each other from the cache.
  if (change.siblings.size() < 2 || change.context.dots().size() > kDotsMax || !has_names()) {
    return;
  }
  for (const Dot& dot : change.context.dots()) {
    by_dot_.prefetch(dot.stamp);
  }
  for (const Sibling& sibling : change.siblings) {
    if (sibling.type == type() && !type_->traits().is_ordered) {
      by_name_.prefetch(NameOrder::key(sibling));
    }
  }
  for (const Dot& dot : change.context.dots()) {
    by_dot_.visit_key(dot.stamp, [](const Sibling& element) { __builtin_prefetch(&element); });
  }
}

Collection::Joined Collection::join(const State& change) {
  prefetch(change);
  Joined joined;
  for (const Dot& dot : change.context.dots()) {
    if (const Sibling* known = change.find(dot) == nullptr ? find(dot) : nullptr;
        known != nullptr) {
      remove(known);
      joined.removed.push_back(dot);
    }
  }
  for (const Sibling& sibling : change.siblings) {
    if (is_unseen(sibling.dot) && !(sibling.dot < change.floor)) {
      joined.added.push_back(add(sibling));
    }
  }
  join_head(change, &joined.removed);
  return joined;
}

std::vector<Dot> all_dots(const std::vector<Dot>& ascending, std::vector<Dot> more) {
  if (more.empty()) {
    return ascending;
  }
  more.insert(more.end(), ascending.begin(), ascending.end());
  std::ranges::sort(more);
  more.erase(std::unique(more.begin(), more.end()), more.end());
  return more;
}

State change_of(const std::vector<Dot>& read, const State& after, const Dot& dot) {
  State change;
  change.floor = after.floor;
  auto before = read.begin();
  for (const Sibling& sibling : after.siblings) {
    for (; before != read.end() && *before < sibling.dot; ++before) {
      change.context.add_dot(*before);
    }
    if (before != read.end() && *before == sibling.dot) {
      ++before;
      continue;
    }
    change.context.add_dot(sibling.dot);
    change.siblings.push_back(sibling);
  }
  for (; before != read.end(); ++before) {
    change.context.add_dot(*before);
  }
  change.context.add_dot(dot);
  return change;
}

}  // namespace kindred::types
