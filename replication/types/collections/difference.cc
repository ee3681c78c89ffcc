#include "replication/types/collections/difference.h"

#include <algorithm>
#include <span>
#include <vector>

#include "replication/types/packing.h"

namespace kindred::types {

namespace {

enum class RangeVerdict : char {
  kSame = 0,
  kDiffers,
  kEmpty,         // The range differs, and the responder has nothing in it.
  kListed,        // The reply lists all of the responder's elements in the range.
  kListedInPart,  // The reply is full, so it lists only the oldest elements of the range.
};

/// A view of the elements of a collection whose write timestamps lie in a given range.
class Slice {
 public:
  Slice(const Collection& all, const StampRange& range)
      : by_dot_(all.by_dot()),
        range_(range),
        begin_(by_dot_.count_before([&](Stamp at, const Sibling&) { return at < range.first; })),
        end_(by_dot_.count_before([&](Stamp at, const Sibling&) { return at <= range.last; })) {}

  size_t size() const { return end_ - begin_; }
  uint64_t sum() const { return by_dot_.sum_before(end_) - by_dot_.sum_before(begin_); }
  /// Returns whether the slice is too small to split, or has only a single timestamp.
  bool is_short(size_t size_max) const {
    return size() <= size_max || stamp_at(0) == stamp_at(size() - 1);
  }
  /// Splits the range into at most `parts` subranges with similar numbers of elements, and appends
  /// them to `ranges`. Requires !is_short().
  void split(size_t parts, std::vector<StampRange>* ranges) const {
    const Stamp top = stamp_at(size() - 1);
    Stamp first = range_.first;
    for (size_t part = 1; part < parts; ++part) {
      if (const Stamp last = std::min(stamp_at((size() - 1) * part / parts), top - 1);
          last >= first) {
        ranges->push_back({first, last});
        first = last + 1;
      }
    }
    ranges->push_back({first, range_.last});
  }
  /// Calls `visit(sibling)` until it returns false.
  template <typename Visit>
  void visit(Visit visit) const {
    by_dot_.visit(begin_,
                  [&](const Sibling& one) { return one.dot.stamp <= range_.last && visit(one); });
  }
  std::vector<const Sibling*> siblings() const {
    std::vector<const Sibling*> all;
    all.reserve(size());
    visit([&all](const Sibling& one) { return all.emplace_back(&one) != nullptr; });
    return all;
  }

 private:
  Stamp stamp_at(size_t index) const { return by_dot_.at(begin_ + index)->dot.stamp; }

  const RankedElements<DotOrder>& by_dot_;
  StampRange range_;
  size_t begin_;
  size_t end_;
};

/// Merges the peer's elements in one timestamp range (`listed`) into `into`. A local element is
/// removed if the peer's metadata (`head`) shows that the peer has deleted it. The caller must
/// merge that metadata afterwards.
void merge_range(Collection* into, const StampRange& range, const State& head,
                 std::span<const Sibling> listed) {
  std::vector<const Sibling*> gone;
  auto theirs = listed.begin();
  Slice(*into, range).visit([&](const Sibling& own) {
    while (theirs != listed.end() && theirs->dot < own.dot) {
      ++theirs;
    }
    const bool is_dead = head.context.covers(own.dot) || own.dot < head.floor;
    if ((theirs == listed.end() || theirs->dot != own.dot) && is_dead) {
      gone.push_back(&own);
    }
    return true;
  });
  for (const Sibling* sibling : gone) {
    into->remove(sibling);
  }
  for (const Sibling& sibling : listed) {
    if (into->is_unseen(sibling.dot)) {
      into->add(sibling);
    }
  }
}

/// Adds the differences in a range to `found`. Returns false on finding more than `count_max`.
bool compare_range(const Collection& before, const Collection& after, const StampRange& range,
                   size_t count_max, Collection::Joined* found) {
  constexpr size_t kComparedAtOnce = 256;
  const Slice old(before, range);
  const Slice fresh(after, range);
  if (old.size() == fresh.size() && old.sum() == fresh.sum()) {
    return true;
  }
  const size_t surplus = std::max(old.size(), fresh.size()) - std::min(old.size(), fresh.size());
  if (found->added.size() + found->removed.size() + surplus > count_max) {
    return false;
  }
  if (!old.is_short(kComparedAtOnce) && !fresh.is_short(kComparedAtOnce)) {
    std::vector<StampRange> halves;
    old.split(2, &halves);
    return std::ranges::all_of(halves, [&](const StampRange& half) {
      return compare_range(before, after, half, count_max, found);
    });
  }
  const std::vector<const Sibling*> olds = old.siblings();
  const std::vector<const Sibling*> fresh_siblings = fresh.siblings();
  const auto by_dot = [](const Sibling* a, const Sibling* b) { return a->dot < b->dot; };
  std::vector<const Sibling*> gone;
  std::ranges::set_difference(olds, fresh_siblings, std::back_inserter(gone), by_dot);
  std::ranges::set_difference(fresh_siblings, olds, std::back_inserter(found->added), by_dot);
  std::ranges::transform(gone, std::back_inserter(found->removed), &Sibling::dot);
  return true;
}

/// Appends the slice's elements to `listed` until the reply is full. Elements with the same
/// timestamp are kept together, because the next query resumes at the following timestamp.
RangeVerdict list_slice(const Slice& slice, const CausalContext& known,
                        const DifferenceLimits& limits, Siblings* listed, size_t* bytes) {
  size_t count = 0;
  slice.visit([&](const Sibling& sibling) {
    if (count > 0 && (listed->size() >= limits.elements_max || *bytes >= limits.bytes_max) &&
        sibling.dot.stamp != listed->back().dot.stamp) {
      return false;
    }
    ++count;
    listed->push_back(sibling);
    if (known.covers(sibling.dot)) {
      listed->back().value = Value();
    }
    *bytes += listed->back().value.size();
    return true;
  });
  return count == slice.size() ? RangeVerdict::kListed : RangeVerdict::kListedInPart;
}

/// Removes the leading elements whose timestamps lie in `range` from `siblings`, and returns them.
std::span<const Sibling> take_within(const StampRange& range, std::span<const Sibling>* siblings) {
  const auto behind = std::ranges::find_if(*siblings, [&range](const Sibling& sibling) {
    return sibling.dot.stamp < range.first || sibling.dot.stamp > range.last;
  });
  const std::span<const Sibling> within(siblings->begin(), behind);
  *siblings = siblings->subspan(within.size());
  return within;
}

}  // namespace

std::optional<Collection::Joined> difference(const Collection& before, const Collection& after,
                                             size_t count_max) {
  Collection::Joined found;
  return compare_range(before, after, StampRange(), count_max, &found)
             ? std::optional(std::move(found))
             : std::nullopt;
}

void merge_into(Collection* into, const Collection& other) {
  const Collection::Joined differing = *difference(*into, other);
  for (const Dot& dot : differing.removed) {
    if (other.head().context.covers(dot)) {
      into->remove(into->find(dot));
    }
  }
  for (const Sibling* sibling : differing.added) {
    if (into->is_unseen(sibling->dot)) {
      into->add(*sibling);
    }
  }
  into->join_head(other.head());
}

void merge_into(Collection* into, const State& other) {
  if (Collection::is_change(other)) {
    into->join(other);
    return;
  }
  merge_range(into, {0, other.highest_stamp()}, other,
              {other.siblings.data(), other.siblings.size()});
  into->join_head(other);
}

std::optional<DifferencePage> answer_difference(const Collection& all, const CausalContext& known,
                                                std::string_view query,
                                                const DifferenceLimits& limits) {
  DifferencePage page{{}, all.head()};
  Siblings& listed = page.listed.siblings;
  size_t bytes = 0;
  Stamp last = 0;
  PackedDecoder decoder(query);
  do {
    const StampRange range{decoder.take<Stamp>(), decoder.take<Stamp>()};
    const auto sum = decoder.take<uint64_t>();
    const bool wants_list = decoder.take<uint8_t>() != 0;
    if (!decoder.ok() || range.first > range.last ||
        (!page.verdicts.empty() && range.first <= last)) {
      return std::nullopt;
    }
    last = range.last;
    const Slice slice(all, range);
    RangeVerdict verdict = slice.size() == 0 ? RangeVerdict::kEmpty : RangeVerdict::kDiffers;
    if (slice.sum() == sum) {
      verdict = RangeVerdict::kSame;
    } else if (wants_list) {
      verdict = list_slice(slice, known, limits, &listed, &bytes);
    }
    page.verdicts.push_back(static_cast<char>(verdict));
  } while (!decoder.at_end() && page.verdicts.size() < limits.ranges_max &&
           listed.size() < limits.elements_max && bytes < limits.bytes_max);
  return page;
}

/// A lagging replica usually lacks only the newest elements. The first query therefore has a
/// separate range for everything after our newest element, which fetches them in one round trip.
DifferenceWalk::DifferenceWalk(const Collection& own, const DifferenceLimits& limits)
    : own_(own), limits_(limits), merged_(own) {
  const StampRange held{0, std::min(own.highest_dot().stamp, StampRange().last - 1)};
  std::vector<StampRange> ranges;
  if (const Slice slice(own, held); slice.is_short(limits.listed_max)) {
    ranges.push_back(held);
  } else {
    slice.split(limits.parts * limits.parts, &ranges);
  }
  open_.assign(ranges.begin(), ranges.end());
  open_.push_back({.first = held.last + 1});
}

std::string DifferenceWalk::query() const {
  std::string bytes;
  for (size_t i = 0; i < std::min(open_.size(), limits_.ranges_max); ++i) {
    const Slice slice(own_, open_[i]);
    put(&bytes, open_[i].first, open_[i].last, slice.sum(),
        static_cast<uint8_t>(slice.is_short(limits_.listed_max) ? 1 : 0));
  }
  return bytes;
}

bool DifferenceWalk::take(const DifferencePage& page) {
  if (page.verdicts.empty() || page.verdicts.size() > open_.size() ||
      !own_.can_merge(page.listed)) {
    return false;
  }
  std::span<const Sibling> listed(page.listed.siblings.data(), page.listed.siblings.size());
  const Stamp known_until = page.listed.highest_stamp();
  std::vector<StampRange> left;
  size_t examined = 0;
  for (const char byte : page.verdicts) {
    const auto verdict = static_cast<RangeVerdict>(byte);
    const StampRange range = open_.front();
    open_.pop_front();
    if (verdict == RangeVerdict::kSame || range.first > known_until) {
      continue;
    }
    const Slice own(own_, range);
    const std::span<const Sibling> theirs = take_within(range, &listed);
    if (verdict == RangeVerdict::kListed) {
      merge_range(&merged_, range, page.listed, theirs);
    } else if (verdict == RangeVerdict::kListedInPart && !theirs.empty() &&
               theirs.back().dot.stamp < range.last) {
      left.push_back({theirs.back().dot.stamp + 1, range.last});
      merge_range(&merged_, {range.first, theirs.back().dot.stamp}, page.listed, theirs);
    } else if (own.is_short(limits_.listed_max)) {
      return false;  // The peer should have listed this range.
    } else if (verdict != RangeVerdict::kEmpty || own.size() > limits_.elements_max) {
      own.split(limits_.parts, &left);
    } else if (examined < limits_.elements_max) {
      examined += own.size();
      merge_range(&merged_, range, page.listed, {});
    } else {
      left.push_back(range);  // Defer the range to limit the work per page.
    }
  }
  open_.insert(open_.begin(), left.begin(), left.end());
  if (is_done()) {
    merged_.join_head(page.listed);
  }
  return listed.empty();
}

}  // namespace kindred::types
