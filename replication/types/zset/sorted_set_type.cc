#include <algorithm>
#include <bit>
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

Outcome read_member_rank(const ElementRequest& request, const State& state, uint64_t now_ms) {
  const std::vector<Element> members = sorted_members(state, now_ms);
  Outcome outcome;
  for (size_t i = 0; i < members.size() && !request.arguments.empty(); ++i) {
    if (members[i].name == request.arguments.front()) {
      outcome.has_value = true;
      outcome.integer = static_cast<int64_t>(request.cursor == 0 ? i : members.size() - 1 - i);
    }
  }
  return outcome;
}

// The following functions use the indexes of a large sorted set.

size_t rank_of_score(const Collection& all, double score, bool includes_equal) {
  return all.by_position().count_before([&](uint64_t, const Sibling& member) {
    const double its = score_of(element_of(member).value);
    return includes_equal ? its <= score : its < score;
  });
}

size_t rank_of_name(const Collection& all, const SortedRange::NameBound& bound,
                    bool includes_equal) {
  if (bound.is_lowest || bound.is_highest) {
    return bound.is_lowest ? 0 : all.by_position().size();
  }
  return all.by_position().count_before([&](uint64_t, const Sibling& member) {
    const std::string_view name = element_of(member).name;
    return includes_equal ? name <= bound.name : name < bound.name;
  });
}

double score_at(const Collection& all, size_t rank) {
  return score_of(element_of(*all.by_position().at(rank)).value);
}

/// Converts a range to ranks. Returns nullopt for a lexicographic range if the scores differ,
/// because the matching members need not be consecutive.
std::optional<IndexRange> find_ranks(const Collection& all, const SortedRange& range) {
  const size_t size = all.by_position().size();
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
    if (size > 0 && score_at(all, 0) != score_at(all, size - 1)) {
      return std::nullopt;
    }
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

std::optional<IndexRange> requested_ranks(const Collection& all, const ElementRequest& request,
                                          SortedRange* range) {
  if (!all.has_no_hidden_versions() || !requested_range(request, range)) {
    return std::nullopt;
  }
  return find_ranks(all, *range);
}

std::optional<Outcome> read_indexed_range(const Collection& all, const ElementRequest& request) {
  SortedRange range;
  const auto ranks = requested_ranks(all, request, &range);
  if (!ranks) {
    return std::nullopt;
  }
  Outcome outcome;
  if (request.what == What::kRange) {
    std::vector<Element> members;
    for (const Sibling* member : all.elements_at(ranks->first, ranks->count)) {
      members.push_back(element_of(*member));
    }
    if (range.is_reversed) {
      std::ranges::reverse(members);
    }
    outcome = encode_element_reply(kTypeSortedSet, members);
  }
  outcome.integer = static_cast<int64_t>(ranks->count);
  return outcome;
}

std::optional<Outcome> read_indexed_rank(const Collection& all, const ElementRequest& request) {
  if (!all.has_no_hidden_versions() || request.arguments.empty()) {
    return std::nullopt;
  }
  const Sibling* member = nullptr;
  all.visit_versions(request.arguments.front(),
                     [&member](const Sibling& version) { member = &version; });
  Outcome outcome;
  if (member == nullptr) {
    return outcome;
  }
  const TypeOrder order{&sorted_set_type()};
  const uint64_t its_key = order.key(*member);
  const size_t rank = all.by_position().count_before([&](uint64_t key, const Sibling& other) {
    return key != its_key ? key < its_key : order.sorts_before(other, *member);
  });
  outcome.has_value = true;
  outcome.integer =
      static_cast<int64_t>(request.cursor == 0 ? rank : all.by_position().size() - 1 - rank);
  return outcome;
}

/// Selects exactly the members that the request removes.
bool select_member_range(const ElementRequest& request, CollectionSubset* subset) {
  SortedRange range;
  const auto ranks = requested_ranks(subset->source(), request, &range);
  if (!ranks || ranks->count > subset->source().count() / CollectionSubset::kPartMax) {
    return false;
  }
  subset->add_ranks(ranks->first, ranks->count);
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
                        .is_ordered = true}) {}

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
      case What::kAll:
        return encode_element_reply(tag(), sorted_members(state, now_ms));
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

  std::string_view object_encoding(const State& state, uint64_t now_ms) const override {
    return fits_listpack(elements(state, now_ms), kPackedElementsMax) ? "listpack" : "skiplist";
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

  std::optional<Outcome> read_indexed(const ElementRequest& request,
                                      const Collection& all) const override {
    switch (request.what) {
      case What::kRange:
      case What::kRangeCount:
        return read_indexed_range(all, request);
      case What::kRank:
        return read_indexed_rank(all, request);
      default:
        return std::nullopt;
    }
  }

  bool select(const ElementRequest& request, CollectionSubset* subset) const override {
    switch (request.what) {
      case What::kAddScored:
        return subset->add_names(request, 1, 2);
      case What::kTakeRange:
        return select_member_range(request, subset);
      default:
        return CollectionType::select(request, subset);
    }
  }

  uint64_t position_key(const Sibling& element) const override {
    // Map the score to an unsigned integer with the same sort order.
    constexpr uint64_t kSign = uint64_t{1} << 63;
    const double score = score_of(decode(element).value);
    const auto bits = std::bit_cast<uint64_t>(score == 0 ? 0.0 : score);
    return (bits & kSign) != 0 ? ~bits : bits | kSign;
  }
};

}  // namespace

const DataType& sorted_set_type() {
  static const SortedSetType type;
  return type;
}

}  // namespace kindred::types
