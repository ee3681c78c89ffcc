#include "replication/types/collection.h"

#include <algorithm>
#include <bit>
#include <boost/container/flat_set.hpp>
#include <cstring>
#include <iterator>

#include "replication/causal/bug_bank.h"
#include "replication/types/elements.h"
#include "replication/types/list_positions.h"
#include "replication/types/sorted_set.h"
#include "replication/types/stream.h"

namespace kindred {

namespace {

/// Maps a score to an integer with the same sort order.
uint64_t order_of(double score) {
  constexpr uint64_t kSign = uint64_t{1} << 63;
  const auto bits = std::bit_cast<uint64_t>(score == 0 ? 0.0 : score);
  return (bits & kSign) != 0 ? ~bits : bits | kSign;
}

/// Maps the first eight bytes of a list element's position (its sort key) to an integer with the
/// same sort order.
uint64_t order_of(std::string_view place) {
  uint64_t number = 0;
  std::memcpy(&number, place.data(), std::min(place.size(), sizeof number));
  return __builtin_bswap64(number);
}

}  // namespace

uint64_t NameOrder::key(const Sibling& element) {
  return scan_hash(element_of(element).name);
}

bool NameOrder::sorts_before(const Sibling& a, const Sibling& b) {
  const std::string_view first = element_of(a).name;
  const std::string_view second = element_of(b).name;
  return first != second ? first < second : a.dot > b.dot;
}

uint64_t TypeOrder::key(const Sibling& element) const {
  if (type == kTypeStream) {
    return entry_id(element_of(element)).value_or(StreamId{}).ms;
  }
  return type == kTypeList ? order_of(place_of(element))
                           : order_of(score_of(element_of(element).value));
}

bool TypeOrder::sorts_before(const Sibling& a, const Sibling& b) const {
  if (type == kTypeStream) {
    const auto first = entry_id(element_of(a));
    const auto second = entry_id(element_of(b));
    return first != second ? first < second : a.dot > b.dot;
  }
  if (type == kTypeList) {
    const int order = compare_positions(a, b);
    return order != 0 ? order < 0 : a.dot > b.dot;
  }
  return NameOrder::sorts_before(a, b);
}

bool Collection::suits(const State& state, size_t elements_min) {
  if (state.siblings.size() < elements_min || state.siblings.empty()) {
    return false;
  }
  uint8_t type = kTypeExpiryMarker;
  for (const Sibling& sibling : state.siblings) {
    const bool is_end = sibling.type == kTypeExpiryMarker;
    type = is_end ? type : type == kTypeExpiryMarker ? sibling.type : type;
    if (!sibling.is_register || (!is_end && sibling.type != type)) {
      return false;
    }
  }
  return suits(type);
}

bool Collection::suits(uint8_t type) {
  return type == kTypeHash || type == kTypeSet || type == kTypeSortedSet || type == kTypeList ||
         type == kTypeStream;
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
    (kept->type == kTypeExpiryMarker ? ends_ : elements).push_back(kept);
  }
  type_ = elements.front()->type;
  by_dot_.assign(all);
  std::vector<const Sibling*> placed;
  std::copy_if(elements.begin(), elements.end(), std::back_inserter(placed),
               [this](const Sibling* element) { return has_place(*element); });
  by_position_ = RankedElements<TypeOrder>(TypeOrder{type_});
  by_position_.assign(placed);
  if (!is_list()) {
    by_name_.assign(elements);
  }
  const Sibling* before = nullptr;
  const auto count_hidden = [&](const Sibling& element) {
    const bool is_same =
        before != nullptr && (is_list() ? place_of(*before) == place_of(element)
                                        : element_of(*before).name == element_of(element).name);
    hidden_ += is_same ? 1 : 0;
    before = &element;
    return true;
  };
  if (is_list()) {
    by_position_.visit(0, count_hidden);
  } else {
    by_name_.visit(0, count_hidden);
  }
}

bool Collection::has_place(const Sibling& element) const {
  return type_ == kTypeList || type_ == kTypeSortedSet ||
         (type_ == kTypeStream && entry_id(element_of(element)).has_value());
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

State Collection::outline() const {
  State state = head_;
  const size_t skipped = size() - std::min(size(), kSummaryElements + ends_.size());
  auto& siblings = state.siblings;
  siblings.reserve(1 + kSummaryElements + 2 * ends_.size());
  if (skipped > 0) {
    siblings.push_back(*by_dot_.at(0));
    for (const Sibling* end : ends_) {
      if (end->dot > siblings.front().dot && end->dot < by_dot_.at(skipped)->dot) {
        siblings.push_back(*end);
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

bool Collection::has_ended(uint64_t now_ms) const {
  return std::any_of(ends_.begin(), ends_.end(), [now_ms](const Sibling* end) {
    return end->expire_at_ms != 0 && end->expire_at_ms <= now_ms;
  });
}

bool Collection::is_over(uint64_t now_ms) const {
  if (!has_ended(now_ms)) {
    return false;
  }
  State ends;
  for (const Sibling* end : ends_) {
    ends.siblings.push_back(*end);
  }
  const uint64_t ended_ms = ExpiryTimes(ends).last_passed_expiry_ms(now_ms);
  Stamp newest = 0;
  for (size_t rank = size(); rank > 0 && newest == 0; --rank) {
    const Sibling& sibling = *by_dot_.at(rank - 1);
    newest = sibling.type == kTypeExpiryMarker ? 0 : sibling.dot.stamp;
  }
  return ended_ms != 0 && stamp_unix_ms(newest) < ended_ms;
}

bool Collection::takes(const State& state) const {
  return std::ranges::all_of(state.siblings, [this](const Sibling& sibling) {
    return sibling.is_register &&
           (sibling.type == type_ || sibling.type == kTypeExpiryMarker || !is_unseen(sibling.dot));
  });
}

bool Collection::is_replaced_by(const State& state) const {
  const bool knows_all =
      includes_context(state.context, head_.context) || KINDRED_BUG(large_replaced_unseen);
  return (knows_all || state.floor > highest_dot()) &&
         std::ranges::none_of(state.siblings,
                              [this](const Sibling& one) { return find(one.dot) != nullptr; });
}

const Sibling* Collection::find(const Dot& dot) const {
  const Sibling* found = nullptr;
  by_dot_.visit_key(dot.stamp, [&](const Sibling& one) { found = one.dot == dot ? &one : found; });
  return found;
}

bool Collection::has_other(const Sibling& element) const {
  size_t versions = 0;
  if (!is_list()) {
    visit_versions(element_of(element).name, [&versions](const Sibling&) { ++versions; });
    return versions > 0;
  }
  if (is_pushed(element, ListEnd::kFirst) || is_pushed(element, ListEnd::kLast)) {
    return false;
  }
  const std::string place = place_of(element);
  const uint64_t head = order_of(place);
  const size_t first = by_position_.count_before([&](uint64_t key, const Sibling& other) {
    return key != head ? key < head : place_of(other) < place;
  });
  return first < by_position_.size() && place_of(*by_position_.at(first)) == place;
}

const Sibling* Collection::add(const Sibling& sibling) {
  const Sibling* kept = SharedElement::make(sibling);
  value_bytes_ += kept->value.size();
  by_dot_.insert(kept);
  if (kept->type == kTypeExpiryMarker) {
    ends_.insert(std::ranges::upper_bound(ends_, kept->dot, {}, &Sibling::dot), kept);
    return kept;
  }
  hidden_ += has_other(*kept) ? 1 : 0;
  if (has_place(*kept)) {
    by_position_.insert(kept);
  }
  if (!is_list()) {
    by_name_.insert(kept);
  }
  return kept;
}

void Collection::remove(const Sibling* sibling) {
  value_bytes_ -= sibling->value.size();
  if (sibling->type == kTypeExpiryMarker) {
    ends_.erase(std::find(ends_.begin(), ends_.end(), sibling));
  } else {
    if (has_place(*sibling)) {
      by_position_.erase(sibling);
    }
    if (!is_list()) {
      by_name_.erase(sibling);
    }
    hidden_ -= hidden_ > 0 && has_other(*sibling) ? 1 : 0;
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
  if (change.siblings.size() < 2 || change.context.dots().size() > kDotsMax || is_list()) {
    return;
  }
  for (const Dot& dot : change.context.dots()) {
    by_dot_.prefetch(dot.stamp);
  }
  for (const Sibling& sibling : change.siblings) {
    if (sibling.type == kTypeHash || sibling.type == kTypeSet) {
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

}  // namespace kindred
