#include "replication/types/collections/difference.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "replication/base/bytes.h"

namespace kindred::types {

namespace {

enum class RangeVerdict : char {
  kSame = 0,
  kDiffers,
  kEmpty,         // The range differs, and the responder has nothing in it.
  kListed,        // The reply lists all of the responder's elements in the range.
  kListedInPart,  // The reply is full, so it lists only the first elements of the range.
};

/// Returns whether `key` divides the range into two parts that are not empty.
bool is_inside(std::string_view key, const KeyInterval& range) {
  return key > range.first && (range.end.empty() || key < range.end);
}

/// A view of the elements of a collection whose primary keys lie in a given range. For the whole
/// collection, size(), sum() and is_short() read no pages.
class Slice {
 public:
  Slice(const Collection& all, const KeyInterval& range)
      : tree_(all.primary()),
        range_(range),
        begin_(range.first.empty() ? 0 : tree_.lower_bound(range.first)),
        end_(range.end.empty() ? tree_.size() : tree_.lower_bound(range.end)) {}

  size_t size() const { return end_ - begin_; }
  bool is_whole() const { return range_.first.empty() && range_.end.empty(); }
  uint64_t sum() const { return tree_.sum_before(end_) - tree_.sum_before(begin_); }
  std::string key_at(size_t index) const { return tree_.key_at(begin_ + index); }
  /// Returns whether the slice is too small to split, or is a subrange with only a single key.
  bool is_short(size_t size_max) const {
    return size() <= size_max || (!is_whole() && key_at(0) == key_at(size() - 1));
  }

  /// Splits the range into at least two and at most `parts` subranges with similar numbers of
  /// elements, and appends them to `ranges`. Requires !is_short().
  void split(size_t parts, std::deque<KeyInterval>* ranges) const {
    const size_t second_key = tree_.upper_bound(key_at(0)) - begin_;
    parts = std::min(parts, size());
    std::string first = range_.first;
    for (size_t part = 1; part < parts; ++part) {
      const size_t index = std::max(second_key, size() * part / parts);
      // If all elements have the same key, the range is split just after that key.
      if (std::string end = index < size() ? key_at(index) : key_at(0) + '\0'; end > first) {
        ranges->push_back({std::exchange(first, end), end});
      }
    }
    ranges->push_back({std::move(first), range_.end});
  }

  void visit(const pages::ElementTree::Visitor& visitor) const {
    if (size_t left = size(); left > 0) {
      tree_.visit(begin_, [&](const Sibling& element) { return visitor(element) && --left > 0; });
    }
  }

 private:
  const pages::ElementTree& tree_;
  const KeyInterval range_;
  const size_t begin_;
  const size_t end_;
};

/// Removes the local version `own` if the peer has seen it but no longer holds it.
void remove_if_deleted(Collection* into, const Sibling& own, const State& peer) {
  const bool is_dead = peer.context.covers(own.dot) || own.dot < peer.floor;
  if (is_dead && peer.find(own.dot) == nullptr) {
    into->remove(own);
  }
}

/// Removes the elements of `own` that the peer has deleted. `own` is a slice of an earlier snapshot
/// of `into`, and `peer` must list all of the peer's elements in that range.
void remove_deleted(Collection* into, const Slice& own, const State& peer) {
  own.visit([&](const Sibling& element) {
    remove_if_deleted(into, element, peer);
    return true;
  });
}

/// Adds the peer's elements that `into` has never seen. Returns false if one was already added.
bool add_unseen(Collection* into, const State& peer) {
  for (const Sibling& sibling : peer.siblings) {
    if (sibling.type == kTypeExpiryMarker || !into->is_unseen(sibling.dot)) {
      continue;
    }
    bool is_new = true;
    into->primary().visit_key(data_type(sibling.type).primary_key(sibling),
                              [&](const Sibling& held) {
                                is_new = held.dot != sibling.dot;
                                return is_new;
                              });
    if (!is_new) {
      return false;
    }
    into->add(sibling);
  }
  return true;
}

/// Completes a merge with the peer's TTL markers and version metadata.
void merge_head(Collection* into, const State& peer) {
  for (const Sibling& own :
       Siblings(into->expiry_markers().begin(), into->expiry_markers().end())) {
    remove_if_deleted(into, own, peer);
  }
  for (const Sibling& sibling : peer.siblings) {
    if (sibling.type == kTypeExpiryMarker && into->is_unseen(sibling.dot)) {
      into->add(sibling);
    }
  }
  into->join_head(peer);
}

/// Appends the slice's elements to `listed` until the reply is full, and returns their number.
/// Elements with the same key are kept together, because the next query resumes at a key.
size_t list_slice(const Slice& slice, const CausalContext& known, const DifferenceLimits& limits,
                  Siblings* listed, size_t* bytes) {
  size_t count = 0;
  slice.visit([&](const Sibling& sibling) {
    if (count > 0 && (listed->size() >= limits.elements_max || *bytes >= limits.bytes_max) &&
        slice.key_at(count) != slice.key_at(count - 1)) {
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
  return count;
}

}  // namespace

Difference difference(const Collection& before, const Collection& after) {
  Difference found;
  pages::ElementTree::compare(before.primary(), after.primary(), &found.removed, &found.added);
  std::ranges::set_difference(before.expiry_markers(), after.expiry_markers(),
                              std::back_inserter(found.removed), {}, &Sibling::dot, &Sibling::dot);
  std::ranges::set_difference(after.expiry_markers(), before.expiry_markers(),
                              std::back_inserter(found.added), {}, &Sibling::dot, &Sibling::dot);
  sort_by_dot(found.removed);
  sort_by_dot(found.added);
  return found;
}

void merge_into(Collection* into, const Collection& other) {
  const Difference differing = difference(*into, other);
  for (const Sibling& sibling : differing.removed) {
    if (other.head().context.covers(sibling.dot)) {
      into->remove(sibling);
    }
  }
  for (const Sibling& sibling : differing.added) {
    if (into->is_unseen(sibling.dot)) {
      into->add(sibling);
    }
  }
  into->join_head(other.head());
}

void merge_into(Collection* into, const State& other) {
  if (Collection::is_change(other)) {
    into->join(other);
    return;
  }
  pages::charge_work(other.siblings.size());
  const pages::ElementTree before = into->primary();
  before.visit_dots(Dot(), {other.highest_stamp(), ~ActorId{0}}, [&](const Sibling& own) {
    remove_if_deleted(into, own, other);
    return true;
  });
  add_unseen(into, other);
  merge_head(into, other);
}

std::optional<DifferencePage> answer_difference(const Collection& all, const CausalContext& known,
                                                std::string_view query,
                                                const DifferenceLimits& limits) {
  DifferencePage page{{}, all.head()};
  Siblings& listed = page.listed.siblings;
  size_t bytes = 0;
  std::string previous_end;
  ByteReader reader(query);
  do {
    const KeyInterval range{std::string(reader.sized()), std::string(reader.sized())};
    const uint64_t sum = reader.u64();
    const bool wants_list = reader.varint() != 0;
    if (!reader.ok() || range.first < previous_end ||
        (range.end.empty() ? !reader.at_end() : range.end <= range.first)) {
      return std::nullopt;
    }
    previous_end = range.end;
    const Slice slice(all, range);
    RangeVerdict verdict = slice.size() == 0 ? RangeVerdict::kEmpty : RangeVerdict::kDiffers;
    std::string stopped_at;
    if (slice.sum() == sum) {
      verdict = RangeVerdict::kSame;
    } else if (wants_list) {
      const size_t count = list_slice(slice, known, limits, &listed, &bytes);
      verdict = count == slice.size() ? RangeVerdict::kListed : RangeVerdict::kListedInPart;
      stopped_at = count == slice.size() ? "" : slice.key_at(count);
    }
    page.verdicts.append(1, static_cast<char>(verdict)).append(stopped_at);
  } while (!reader.at_end() && page.verdicts.size() < limits.ranges_max &&
           listed.size() < limits.elements_max && bytes < limits.bytes_max);
  listed.insert(listed.end(), all.expiry_markers().begin(), all.expiry_markers().end());
  sort_by_dot({listed.data(), listed.size()});
  return page;
}

DifferenceWalk::DifferenceWalk(const Collection& own, const DifferenceLimits& limits)
    : own_(own), limits_(limits), merged_(own) {
  // The first query compares the whole collection, so equal replicas read no pages.
  open_.emplace_back();
}

std::string DifferenceWalk::query() const {
  std::string bytes;
  for (size_t i = 0; i < std::min(open_.size(), limits_.ranges_max); ++i) {
    const Slice slice(own_, open_[i]);
    ByteWriter(&bytes).sized(open_[i].first);
    ByteWriter(&bytes).sized(open_[i].end);
    ByteWriter(&bytes).u64(slice.sum());
    ByteWriter(&bytes).varint(slice.is_short(limits_.listed_max) ? 1 : 0);
  }
  return bytes;
}

bool DifferenceWalk::take(const DifferencePage& page) {
  if (page.verdicts.empty() || !own_.can_merge(page.listed)) {
    return false;
  }
  std::deque<KeyInterval> left;
  size_t examined = 0;
  for (std::string_view verdicts = page.verdicts; !verdicts.empty(); open_.pop_front()) {
    if (open_.empty()) {
      return false;
    }
    const auto verdict = static_cast<RangeVerdict>(verdicts.front());
    verdicts.remove_prefix(1);
    if (verdict == RangeVerdict::kSame) {
      continue;
    }
    const KeyInterval& range = open_.front();
    const Slice own(own_, range);
    if (verdict == RangeVerdict::kListed) {
      remove_deleted(&merged_, own, page.listed);
    } else if (verdict == RangeVerdict::kListedInPart && is_inside(verdicts, range)) {
      left.push_back({std::string(std::exchange(verdicts, {})), range.end});
      remove_deleted(&merged_, Slice(own_, {range.first, left.back().first}), page.listed);
    } else if (own.is_short(limits_.listed_max) ||
               (verdict != RangeVerdict::kDiffers && verdict != RangeVerdict::kEmpty)) {
      return false;  // The peer should have listed this range, or the verdict is invalid.
    } else if (verdict != RangeVerdict::kEmpty || own.size() > limits_.elements_max) {
      own.split(own.is_whole() ? limits_.parts * limits_.parts : limits_.parts, &left);
    } else if (examined < limits_.elements_max) {
      examined += own.size();
      remove_deleted(&merged_, own, page.listed);
    } else {
      left.push_back(range);  // Defer the range to limit the work per page.
    }
  }
  open_.insert(open_.begin(), left.begin(), left.end());
  if (!add_unseen(&merged_, page.listed)) {
    return false;
  }
  if (is_done()) {
    merge_head(&merged_, page.listed);
  }
  return true;
}

}  // namespace kindred::types
