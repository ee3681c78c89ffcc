#include <algorithm>
#include <cmath>

#include "replication/types/collections/collection_subset.h"
#include "replication/types/collections/collection_type.h"
#include "replication/types/floats.h"
#include "replication/types/geo/geo_search.h"
#include "replication/types/integers.h"
#include "replication/types/outcomes.h"
#include "replication/types/type_table.h"
#include "replication/types/zset/sorted_set.h"

namespace kindred::types {

namespace {

using What = ElementRequest::What;

/// Decodes the SortedRange that is the request's only argument. Returns false if it is malformed.
bool requested_range(const ElementRequest& request, SortedRange* range) {
  return request.arguments.size() == 1 && decode_range(request.arguments.front(), range);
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

Outcome read_member_range(const ElementRequest& request, const State& state, uint64_t now_ms) {
  SortedRange range;
  if (!requested_range(request, &range)) {
    return malformed_request();
  }
  const std::vector<Element> members = members_in(range, sorted_members(state, now_ms));
  Outcome outcome =
      request.what == What::kRange ? encode_element_reply(kTypeSortedSet, members) : Outcome{};
  outcome.integer = static_cast<int64_t>(members.size());
  return outcome;
}

Outcome take_range(const ElementRequest& request, State* state, uint64_t now_ms,
                   const OmittedElements& omitted) {
  SortedRange range;
  if (!requested_range(request, &range)) {
    return malformed_request();
  }
  // `state` is a subset of a large collection that holds exactly the members in the requested range
  // (see CollectionSubset), so remove all of them.
  if (omitted.count > 0) {
    range.by = SortedRange::By::kRank;
    range.first = 0;
    range.last = -1;
  }
  return take_elements(kTypeSortedSet, members_in(range, sorted_members(*state, now_ms)), state,
                       now_ms);
}

Outcome rank_outcome(const ElementRequest& request, size_t rank, size_t size, double score) {
  Outcome outcome = count_outcome(request.cursor == 0 ? rank : size - 1 - rank);
  outcome.has_value = true;
  if (request.integer != 0) {
    outcome.value = Value::copied(score_bytes(score));
  }
  return outcome;
}

Outcome read_member_rank(const ElementRequest& request, const State& state, uint64_t now_ms) {
  const std::vector<Element> members = sorted_members(state, now_ms);
  for (size_t i = 0; i < members.size() && !request.arguments.empty(); ++i) {
    if (members[i].name == request.arguments.front()) {
      return rank_outcome(request, i, members.size(), score_of(members[i].value));
    }
  }
  return {};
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

Outcome read_indexed_range(const Collection& all, const ElementRequest& request) {
  SortedRange range;
  if (request.what != What::kAll && !requested_range(request, &range)) {
    return malformed_request();
  }
  if (request.what == What::kRangeCount) {
    return count_outcome(find_ranks(all, range).count);
  }
  ItemWriter items;
  int64_t count = 0;
  visit_member_range(all, range, [&](const Sibling& stored) {
    const Element member = element_of(stored);
    items.add(member.name);
    items.add(member.value);
    ++count;
  });
  Outcome outcome = value_outcome(items.take());
  outcome.integer = request.what == What::kRange ? count : 0;
  return outcome;
}

Outcome read_indexed_rank(const Collection& all, const ElementRequest& request) {
  const auto score =
      request.arguments.empty() ? std::nullopt : find_score(all, request.arguments.front());
  if (!score) {
    return {};
  }
  const size_t rank = all.secondary().lower_bound(score_key(*score, request.arguments.front()));
  return rank_outcome(request, rank, all.secondary().size(), *score);
}

/// Selects exactly the members that the request removes.
bool select_member_range(const ElementRequest& request, CollectionSubset* subset) {
  SortedRange range;
  if (!requested_range(request, &range)) {
    return false;
  }
  visit_member_range(subset->source(), range,
                     [subset](const Sibling& member) { subset->add_element(member); });
  return true;
}

/// Each member of a sorted set is an element whose value is its score. The score is stored before
/// the name. Geospatial indexes are sorted sets too.
class SortedSetType final : public CollectionType {
 public:
  SortedSetType()
      : CollectionType({.tag = kTypeSortedSet,
                        .name = "zset",
                        .events = event_class::kSortedSet,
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

  bool accepts(What what) const override {
    return what == What::kRange || what == What::kRangeCount || what == What::kRank ||
           what == What::kGeoSearch || what == What::kAddScored || what == What::kTakeRange ||
           CollectionType::accepts(what);
  }

  Outcome read(const ElementRequest& request, const State& state, uint64_t now_ms,
               const MutationLimits& limits) const override {
    switch (request.what) {
      case What::kRange:
      case What::kRangeCount:
        return read_member_range(request, state, now_ms);
      case What::kRank:
        return read_member_rank(request, state, now_ms);
      case What::kGeoSearch:
        return run_geo_search(request, state, now_ms);
      default:
        return CollectionType::read(request, state, now_ms, limits);
    }
  }

  Outcome write(const ElementRequest& request, State* state, uint64_t now_ms,
                const MutationLimits& limits) const override {
    switch (request.what) {
      case What::kAddScored:
        if (const OutcomeCode code = check_size(request, *state, now_ms, limits, add_scored);
            code != OutcomeCode::kOk) {
          return failure(code);
        }
        return add_scored(request, state, now_ms);
      case What::kTakeRange:
        return take_range(request, state, now_ms, limits.omitted);
      case What::kPut:
      case What::kPutIfAbsent:
      case What::kReplace:
        return has_valid_scores(request.arguments)
                   ? CollectionType::write(request, state, now_ms, limits)
                   : malformed_request();
      default:
        return CollectionType::write(request, state, now_ms, limits);
    }
  }

  LeaderlessMode leaderless_mode(const ElementWriteHead& request) const override {
    if (request.what == What::kAddScored && (request.cursor & ~score_flag::kCountChanged) == 0) {
      return LeaderlessMode::kAdds;  // This is a ZADD without NX, XX, GT, LT or INCR.
    }
    // ZREM needs a leader, because job schedulers use its reply to claim a job.
    return request.what == What::kRemove ? LeaderlessMode::kRefused
                                         : CollectionType::leaderless_mode(request);
  }

  void adapt_to_partial_read(ElementRequest* request) const override {
    if (request->what == What::kAddScored) {
      request->cursor |= score_flag::kUnchangedToo;
    }
  }

  std::string_view event_name(const ElementRequest& request) const override {
    SortedRange range;
    switch (request.what) {
      case What::kAddScored:
        return (request.cursor & score_flag::kIncrement) != 0 ? "zincr" : "zadd";
      case What::kRemove:
        return "zrem";
      case What::kTakeRange:
        // For ZREMRANGEBYSCORE and its relatives, the server uses the command's name instead.
        return requested_range(request, &range) && range.is_reversed ? "zpopmax" : "zpopmin";
      default:
        return {};
    }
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

  std::optional<Outcome> read_indexed(const ElementRequest& request, const Collection& all,
                                      uint64_t now_ms) const override {
    switch (request.what) {
      case What::kAll:
      case What::kRange:
      case What::kRangeCount:
        return read_indexed_range(all, request);
      case What::kRank:
        return read_indexed_rank(all, request);
      default:
        return CollectionType::read_indexed(request, all, now_ms);
    }
  }

  bool select(const ElementRequest& request, CollectionSubset* subset) const override {
    switch (request.what) {
      case What::kAddScored:
        return subset->add_names(request, 1, 2);
      case What::kTakeRange:
        return select_member_range(request, subset);
      case What::kGeoSearch:
        return select_geo_matches(request, subset);
      default:
        return CollectionType::select(request, subset);
    }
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

}  // namespace kindred::types
