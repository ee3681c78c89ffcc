#include "replication/types/zset/sorted_set.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <map>

#include "replication/base/bytes.h"
#include "replication/types/collections/collection_subset.h"
#include "replication/types/collections/collection_type.h"
#include "replication/types/floats.h"
#include "replication/types/integers.h"
#include "replication/types/packing.h"
#include "replication/types/type_table.h"

namespace kindred::types {
namespace {

bool is_above(std::string_view name, const SortedRange::NameBound& bound) {
  if (bound.is_lowest || bound.is_highest) {
    return bound.is_lowest;
  }
  return bound.is_open ? name > bound.name : name >= bound.name;
}

bool is_below(std::string_view name, const SortedRange::NameBound& bound) {
  if (bound.is_lowest || bound.is_highest) {
    return bound.is_highest;
  }
  return bound.is_open ? name < bound.name : name <= bound.name;
}

/// Returns up to `count` elements from index `first`, or all the rest if `count` is negative.
std::vector<Element> part_of(const std::vector<Element>& all, int64_t first, int64_t count) {
  const auto size = static_cast<int64_t>(all.size());
  if (first < 0 || first >= size || count == 0) {
    return {};
  }
  const int64_t end = count < 0 ? size : first + std::min(count, size - first);
  return {all.begin() + first, all.begin() + end};
}

/// Returns whether a member lies within the range's bounds. A range by rank accepts every member.
bool is_in_range(const SortedRange& range, const Element& element) {
  if (range.by == SortedRange::By::kRank) {
    return true;
  }
  if (range.by == SortedRange::By::kName) {
    return is_above(element.name, range.from) && is_below(element.name, range.to);
  }
  const double score = score_of(element.value);
  return (range.is_low_open ? score > range.low : score >= range.low) &&
         (range.is_high_open ? score < range.high : score <= range.high);
}

/// Returns all live members, sorted by score and then by name.
std::vector<Element> sorted_members(const State& state, uint64_t now_ms) {
  std::vector<Element> members = Elements(state, kTypeSortedSet, now_ms).all();
  std::sort(members.begin(), members.end(), [](const Element& a, const Element& b) {
    const double first = score_of(a.value);
    const double second = score_of(b.value);
    return first != second ? first < second : a.name < b.name;
  });
  return members;
}

/// Returns the members of `sorted` that the range selects, in the range's direction.
std::vector<Element> members_in(const SortedRange& range, std::vector<Element> sorted) {
  std::erase_if(sorted, [&](const Element& element) { return !is_in_range(range, element); });
  if (range.is_reversed) {
    std::reverse(sorted.begin(), sorted.end());
  }
  if (range.by != SortedRange::By::kRank) {
    return part_of(sorted, range.skipped, range.count);
  }
  const IndexRange ranks = index_range(range.first, range.last, sorted.size());
  return part_of(sorted, static_cast<int64_t>(ranks.first), static_cast<int64_t>(ranks.count));
}

/// Returns whether every second item of a list of members and scores is a valid score.
bool has_valid_scores(std::span<const std::string_view> items) {
  for (size_t i = 1; i < items.size(); i += 2) {
    if (!is_score(items[i])) {
      return false;
    }
  }
  return true;
}

// The following functions use the indexes of a large sorted set.

/// Counts the members below `score`, and also those with that score if `includes_equal` is set.
size_t rank_of_score(const Collection& all, double score, bool includes_equal) {
  if (includes_equal && score == HUGE_VAL) {
    return all.secondary().size();
  }
  return all.secondary().lower_bound(
      score_key(includes_equal ? std::nextafter(score, HUGE_VAL) : score));
}

double score_at(const Collection& all, size_t rank) {
  return score_of(element_of(all.secondary().at(rank)).value);
}

/// Like rank_of_score(), for a bound of a lexicographic range. As in Redis, the search assumes that
/// the names ascend, so the result is unspecified if different scores order them otherwise.
size_t rank_of_name(const Collection& all, const SortedRange::NameBound& bound,
                    bool includes_equal) {
  const pages::ElementTree& members = all.secondary();
  size_t low = 0;
  size_t high = members.size();
  if (bound.is_lowest || bound.is_highest || high == 0) {
    return bound.is_lowest ? low : high;
  }
  if (const double score = score_at(all, 0); score == score_at(all, high - 1)) {
    const std::string key = score_key(score, bound.name);
    return includes_equal ? members.upper_bound(key) : members.lower_bound(key);
  }
  while (low < high) {
    const size_t middle = low + (high - low) / 2;
    const int order = element_of(members.at(middle)).name.compare(bound.name);
    if (order < 0 || (order == 0 && includes_equal)) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

/// Converts a range to ranks in the secondary index.
IndexRange find_ranks(const Collection& all, const SortedRange& range) {
  const size_t size = all.secondary().size();
  if (range.by == SortedRange::By::kRank) {
    const IndexRange indexes = index_range(range.first, range.last, size);
    return IndexRange{range.is_reversed ? size - indexes.first - indexes.count : indexes.first,
                      indexes.count};
  }
  size_t low = 0;
  size_t high = 0;
  if (range.by == SortedRange::By::kScore) {
    low = rank_of_score(all, range.low, range.is_low_open);
    high = rank_of_score(all, range.high, !range.is_high_open);
  } else {
    low = rank_of_name(all, range.from, range.from.is_open);
    high = rank_of_name(all, range.to, !range.to.is_open);
  }
  const size_t found = high > low ? high - low : 0;
  if (range.skipped < 0 || static_cast<uint64_t>(range.skipped) >= found) {
    return IndexRange{};
  }
  const auto skipped = static_cast<size_t>(range.skipped);
  IndexRange ranks{.count = found - skipped};
  if (range.count >= 0) {
    ranks.count = std::min(ranks.count, static_cast<size_t>(range.count));
  }
  ranks.first = range.is_reversed ? high - skipped - ranks.count : low + skipped;
  return ranks;
}

/// Calls `visit` for each stored member that the range selects, in the range's direction. It stops
/// at a name outside the range, which it can meet only in the unspecified case of rank_of_name().
template <typename Visit>
void visit_member_range(const Collection& all, const SortedRange& range, Visit visit) {
  const IndexRange ranks = find_ranks(all, range);
  size_t left = ranks.count;
  const auto step = [&](const Sibling& member) {
    if (!is_in_range(range, element_of(member))) {
      return false;
    }
    visit(member);
    return --left > 0;
  };
  if (left > 0 && range.is_reversed) {
    all.secondary().visit_reverse(ranks.first + ranks.count, step);
  } else if (left > 0) {
    all.secondary().visit(ranks.first, step);
  }
}

/// Returns the scores that a ZADD stores. With `rewrites`, they include the unchanged ones.
std::map<std::string_view, std::string> scores_to_write(std::span<const ScoredMember> members,
                                                        const Elements& stored, uint64_t flags,
                                                        bool rewrites, SortedSet::Added* result) {
  const auto has = [flags](uint64_t flag) { return (flags & flag) != 0; };
  std::vector<std::string_view> names;
  for (const ScoredMember& member : members) {
    names.push_back(member.name);
  }
  // Each member's score so far, because one ZADD may name a member several times.
  std::map<std::string_view, double> scores;
  const auto existing = stored.find(names);
  for (size_t i = 0; i < names.size(); ++i) {
    if (existing[i]) {
      scores.emplace(names[i], score_of(existing[i]->value));
    }
  }

  std::map<std::string_view, std::string> written;
  for (const ScoredMember& member : members) {
    const auto before = scores.find(member.name);
    const bool exists = before != scores.end();
    if (has(exists ? score_flag::kIfAbsent : score_flag::kIfPresent)) {
      continue;
    }
    // The addition also normalizes negative zero.
    const double score =
        member.score + (has(score_flag::kIncrement) && exists ? before->second : 0.0);
    if (std::isnan(score)) {
      result->is_nan = true;
      return {};
    }
    if (exists && ((has(score_flag::kIfGreater) && score <= before->second) ||
                   (has(score_flag::kIfLess) && score >= before->second))) {
      continue;
    }
    const bool is_new = !exists || score != before->second;
    result->added += exists ? 0 : 1;
    result->changed += is_new ? 1 : 0;
    result->last = scores[member.name] = score;
    if (is_new || rewrites) {
      written[member.name] = score_bytes(score);
    }
  }
  return written;
}

/// Each member of a sorted set is an element whose value is its score. The score is stored before
/// the name. Geospatial indexes are sorted sets too.
class SortedSetType final : public CollectionType {
 public:
  SortedSetType()
      : CollectionType({.tag = kTypeSortedSet,
                        .name = "zset",
                        .has_values = true,
                        .has_scores = true,
                        .has_fields = true,
                        .encoding = "skiplist"}) {}

  Element decode(const Sibling& stored) const override {
    const std::string_view bytes = stored.value.bytes();
    if (bytes.size() < sizeof(double)) {
      return {bytes, {}};
    }
    return {bytes.substr(sizeof(double)), bytes.substr(0, sizeof(double))};
  }

  Value encode(const Element& element) const override {
    return Value::taken(std::move(std::string(element.value).append(element.name)));
  }

  std::vector<Element> ordered_elements(const State& state, uint64_t now_ms) const override {
    return sorted_members(state, now_ms);
  }

  std::string_view object_encoding(const State& state, uint64_t now_ms) const override {
    return fits_listpack(elements(state, now_ms), kPackedElementsMax) ? "listpack"
                                                                      : traits().encoding;
  }

  OutcomeCode parse_value(std::string* value) const override {
    long double score = 0;
    if (!parse_long_double(*value, &score)) {
      return OutcomeCode::kNotAFloat;
    }
    const auto rounded = static_cast<double>(score);
    if (std::isinf(rounded) && !std::isinf(score)) {
      return OutcomeCode::kNotAFloat;
    }
    *value = score_bytes(rounded);
    return OutcomeCode::kOk;
  }

  bool can_restore(std::span<const std::string_view> items) const override {
    return CollectionType::can_restore(items) && has_valid_scores(items);
  }

  bool visit_indexed(const Collection& all, ElementVisitor visit) const override {
    visit_member_range(all, SortedRange(), [&](const Sibling& member) { visit(decode(member)); });
    return true;
  }

  std::string secondary_key(const Sibling& element) const override {
    const Element member = decode(element);
    return score_key(score_of(member.value), member.name);
  }
};

}  // namespace

const DataType& sorted_set_type() {
  static const SortedSetType type;
  return type;
}

std::string score_bytes(double score) {
  return pack_fields(score == 0 ? 0.0 : score);  // Normalizes negative zero.
}

double score_of(std::string_view value) {
  const auto score = PackedDecoder(value).fixed<double>();
  return std::isnan(score) ? 0 : score;
}

bool is_score(std::string_view value) {
  return value.size() == sizeof(double) && !std::isnan(PackedDecoder(value).fixed<double>());
}

std::string score_key(double score, std::string_view name) {
  // Map the score to an unsigned integer with the same sort order.
  constexpr uint64_t kSign = uint64_t{1} << 63;
  const auto bits = std::bit_cast<uint64_t>(score == 0 ? 0.0 : score);
  std::string key;
  ByteWriter(&key).sortable((bits & kSign) != 0 ? ~bits : bits | kSign);
  key.append(name);
  return key;
}

std::optional<double> find_score(const Collection& all, std::string_view name) {
  std::optional<double> newest;
  all.visit_versions(name, [&newest](const Sibling& version) {
    newest = newest.value_or(score_of(element_of(version).value));
  });
  return newest;
}

std::optional<SortedSet::Rank> SortedSet::rank(std::string_view name, bool is_reversed) {
  const auto result = [is_reversed](size_t rank, size_t size, double score) {
    return Rank{is_reversed ? size - 1 - rank : rank, score};
  };
  if (const Collection* all = key_.indexes(type_)) {
    const auto score = find_score(*all, name);
    if (!score) {
      return std::nullopt;
    }
    return result(all->secondary().lower_bound(score_key(*score, name)), all->secondary().size(),
                  *score);
  }
  const KeyPart part = key_.read(type_, kSelectAll);
  const std::vector<Element> members = sorted_members(part.state(), key_.now_ms());
  const auto found = std::ranges::find(members, name, &Element::name);
  if (found == members.end()) {
    return std::nullopt;
  }
  return result(static_cast<size_t>(found - members.begin()), members.size(),
                score_of(found->value));
}

void SortedSet::visit_range(const SortedRange& range, ElementVisitor visit) {
  if (const Collection* all = key_.indexes(type_)) {
    return visit_member_range(*all, range,
                              [&](const Sibling& member) { visit(element_of(member)); });
  }
  const KeyPart part = key_.read(type_, kSelectAll);
  std::ranges::for_each(members_in(range, sorted_members(part.state(), key_.now_ms())), visit);
}

size_t SortedSet::count_range(const SortedRange& range) {
  if (const Collection* all = key_.indexes(type_)) {
    return find_ranks(*all, range).count;
  }
  size_t count = 0;
  visit_range(range, [&count](const Element&) { ++count; });
  return count;
}

size_t SortedSet::take_range(const SortedRange& range, ElementVisitor visit) {
  const auto select = [&](CollectionSubset& some) {
    visit_member_range(some.source(), range,
                       [&](const Sibling& member) { some.add_element(member); });
    return true;
  };
  size_t count = 0;
  const auto apply = [&](State* state, const MutationLimits& limits) {
    // A subset holds exactly the members in the range.
    SortedRange all;
    all.is_reversed = range.is_reversed;
    const std::vector<Element> taken =
        members_in(limits.omitted.count > 0 ? all : range, sorted_members(*state, key_.now_ms()));
    take_elements(type_, taken, visit, state, key_.now_ms());
    count = taken.size();
    return count > 0;
  };
  key_.write({type_, select, apply});
  return count;
}

SortedSet::Added SortedSet::add(std::span<const ScoredMember> members, uint64_t flags) {
  const auto select = [&](CollectionSubset& some) {
    for (const ScoredMember& member : members) {
      some.add_name(member.name);
    }
    return true;
  };
  Added result;
  const auto apply = [&](State* state, const MutationLimits& limits) {
    // Without a quorum, unchanged members are written too. An unreachable replica may have removed
    // the member, and only a new version survives the later merge with that replica.
    const auto scores = scores_to_write(members, Elements(*state, type_, key_.now_ms()), flags,
                                        limits.is_partial, &result);
    std::vector<Element> elements;
    elements.reserve(scores.size());
    for (const auto& [name, value] : scores) {
      elements.push_back({name, value});
    }
    if (elements.empty() || !has_room_for(key_, type_, elements, *state, limits)) {
      return false;
    }
    put_elements(state, type_, elements, key_.now_ms());
    return true;
  };
  result.is_written = key_.write({type_, select, apply});
  return result;
}

}  // namespace kindred::types
