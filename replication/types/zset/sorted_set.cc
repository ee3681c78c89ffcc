#include "replication/types/zset/sorted_set.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <map>

#include "replication/base/bytes.h"
#include "replication/types/data_type.h"
#include "replication/types/floats.h"
#include "replication/types/integers.h"
#include "replication/types/packing.h"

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

bool is_in_name_range(const SortedRange& range, const Sibling& member) {
  const std::string_view name = element_of(member).name;
  return is_above(name, range.from) && is_below(name, range.to);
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

/// Counts the members below `score`, and also those with that score if `includes_equal` is set.
size_t rank_of_score(const ElementRange& members, double score, bool includes_equal) {
  if (includes_equal && score == HUGE_VAL) {
    return members.count();
  }
  return members.below(score_key(includes_equal ? std::nextafter(score, HUGE_VAL) : score)).count();
}

/// Returns the score that all members have, or nullopt if they differ or there are none.
std::optional<double> common_score(const ElementRange& members) {
  const auto score_at = [&members](size_t rank) {
    return score_of(element_of(members.at(rank)).value);
  };
  if (members.empty()) {
    return std::nullopt;
  }
  const double score = score_at(0);
  return score == score_at(members.count() - 1) ? std::optional(score) : std::nullopt;
}

/// Like rank_of_score(), for a bound of a lexicographic range. As in Redis, the search assumes that
/// the names ascend, so the result is unspecified if different scores order them otherwise.
size_t rank_of_name(const ElementRange& members, const SortedRange::NameBound& bound,
                    bool includes_equal) {
  size_t low = 0;
  size_t high = members.count();
  if (bound.is_lowest || bound.is_highest) {
    return bound.is_lowest ? low : high;
  }
  if (const std::optional<double> score = common_score(members)) {
    return members.below(score_key(*score, bound.name).append(includes_equal ? 1 : 0, '\0'))
        .count();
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

/// Returns the members that the range selects.
ElementRange members_in(const ElementRange& members, const SortedRange& range) {
  if (range.by == SortedRange::By::kRank) {
    const IndexRange ranks = index_range(range.first, range.last, members.count());
    return members.drop(ranks.first, range.is_reversed).take(ranks.count, range.is_reversed);
  }
  const bool by_score = range.by == SortedRange::By::kScore;
  const size_t low = by_score ? rank_of_score(members, range.low, range.is_low_open)
                              : rank_of_name(members, range.from, range.from.is_open);
  const size_t high = by_score ? rank_of_score(members, range.high, !range.is_high_open)
                               : rank_of_name(members, range.to, !range.to.is_open);
  // The casts turn a negative offset or count into one that exceeds any size.
  return members.take(high)
      .drop(low)
      .drop(static_cast<size_t>(range.skipped), range.is_reversed)
      .take(static_cast<size_t>(range.count), range.is_reversed);
}

/// Returns whether a lexicographic range is checked against every member, which gives a useful
/// result although the scores differ. Only a small set can afford that.
bool filters_names(const ElementRange& members, const SortedRange& range) {
  constexpr size_t kFilteredMembersMax = 256;
  return range.by == SortedRange::By::kName && members.count() < kFilteredMembersMax &&
         !common_score(members);
}

/// Calls `visit` for each member that the range selects, in the range's direction, and returns
/// their number.
size_t visit_members(const Elements& elements, const SortedRange& range,
                     FunctionRef<void(const Sibling&)> visit) {
  const ElementRange members = elements.index(Index::kSecondary);
  const bool filters = filters_names(members, range);
  size_t skipped = filters ? static_cast<size_t>(range.skipped) : 0;
  const size_t count_max = filters ? static_cast<size_t>(range.count) : SIZE_MAX;
  size_t count = 0;
  const auto step = [&](const Sibling& member) {
    if (range.by == SortedRange::By::kName && !is_in_name_range(range, member)) {
      return filters;  // Without filtering, this is the unspecified case of rank_of_name().
    }
    if (skipped > 0) {
      --skipped;
    } else if (count < count_max) {
      visit(member);
      ++count;
    }
    return true;
  };
  (filters ? members : members_in(members, range)).visit(step, range.is_reversed);
  return count;
}

/// Returns the scores that a ZADD stores. With `rewrites`, they include the unchanged ones.
std::map<std::string_view, std::string> scores_to_write(std::span<const ScoredMember> members,
                                                        const Elements& stored, uint64_t flags,
                                                        bool rewrites, SortedSet::Added* result) {
  const auto has = [flags](uint64_t flag) { return (flags & flag) != 0; };
  // Each member's score so far, because one ZADD may name a member several times.
  std::map<std::string_view, double> scores;
  for (const ScoredMember& member : members) {
    if (const std::optional<Element> existing = stored.find(member.name)) {
      scores.emplace(member.name, score_of(existing->value));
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
class SortedSetType final : public DataType {
 public:
  SortedSetType()
      : DataType({.tag = kTypeSortedSet,
                  .name = "zset",
                  .has_values = true,
                  .has_scores = true,
                  .has_fields = true,
                  .encoding = "skiplist",
                  .order = Index::kSecondary}) {}

  std::vector<const Sibling*> sorted(const State& state, uint64_t now_ms) const override {
    std::vector<Element> members = elements(state, now_ms);
    std::sort(members.begin(), members.end(), [](const Element& a, const Element& b) {
      const double first = score_of(a.value);
      const double second = score_of(b.value);
      return first != second ? first < second : a.name < b.name;
    });
    std::vector<const Sibling*> leaf(members.size());
    std::ranges::transform(members, leaf.begin(), &Element::stored);
    return leaf;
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
    return DataType::can_restore(items) && has_valid_scores(items);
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

std::optional<SortedSet::Rank> SortedSet::rank(std::string_view name, bool is_reversed) {
  const Elements elements = key_.read(type_);
  const std::optional<Element> member = elements.find(name);
  if (!member) {
    return std::nullopt;
  }
  const double score = score_of(member->value);
  const ElementRange members = elements.index(Index::kSecondary);
  const size_t lower = members.below(score_key(score, name)).count();
  return Rank{is_reversed ? members.count() - 1 - lower : lower, score};
}

void SortedSet::visit_range(const SortedRange& range, ElementVisitor visit) {
  visit_members(key_.read(type_), range, [&](const Sibling& member) { visit(element_of(member)); });
}

size_t SortedSet::count_range(const SortedRange& range) {
  const Elements elements = key_.read(type_);
  const ElementRange members = elements.index(Index::kSecondary);
  return filters_names(members, range) ? visit_members(elements, range, [](const Sibling&) {})
                                       : members_in(members, range).count();
}

size_t SortedSet::take_range(const SortedRange& range, ElementVisitor visit) {
  size_t count = 0;
  key_.write(type_, [&](ElementEditor& editor, const MutationLimits&) {
    count = visit_members(editor, range, [&](const Sibling& member) {
      visit(element_of(member));
      editor.erase(member);
    });
    return count > 0;
  });
  return count;
}

SortedSet::Added SortedSet::add(std::span<const ScoredMember> members, uint64_t flags) {
  Added result;
  result.is_written = key_.write(type_, [&](ElementEditor& editor, const MutationLimits& limits) {
    // Without a quorum, unchanged members are written too. An unreachable replica may have removed
    // the member, and only a new version survives the later merge with that replica.
    const auto scores = scores_to_write(members, editor, flags, editor.is_partial, &result);
    std::vector<Element> elements;
    elements.reserve(scores.size());
    for (const auto& [name, value] : scores) {
      elements.push_back({name, value});
    }
    if (elements.empty() || !has_room_for(key_, elements, editor, limits)) {
      return false;
    }
    if ((flags & score_flag::kIncrement) == 0 || !editor.put_increment(elements.front())) {
      editor.put(elements);
    }
    return true;
  });
  return result;
}

}  // namespace kindred::types
