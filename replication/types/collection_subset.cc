#include "replication/types/collection_subset.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "replication/types/element_commands.h"
#include "replication/types/elements.h"
#include "replication/types/list_commands.h"
#include "replication/types/list_positions.h"
#include "replication/types/read_answer.h"
#include "replication/types/sorted_set.h"

namespace kindred {

namespace {

using What = ElementRequest::What;

constexpr size_t kRandomPicksMax = 1024;

/// A range of consecutive ranks in an ordered collection.
struct Ranks {
  size_t first = 0;  // The lowest rank in the range.
  size_t count = 0;
  bool is_reversed = false;  // Whether to return the elements in descending order.
};

size_t rank_of_score(const Collection& all, double score, bool is_behind) {
  return all.by_position().count_before([&](uint64_t, const Sibling& member) {
    const double its = score_of(element_of(member).value);
    return is_behind ? its <= score : its < score;
  });
}

size_t rank_of_name(const Collection& all, const SortedRange::NameBound& bound, bool is_behind) {
  if (bound.is_lowest || bound.is_highest) {
    return bound.is_lowest ? 0 : all.by_position().size();
  }
  return all.by_position().count_before([&](uint64_t, const Sibling& member) {
    const std::string_view name = element_of(member).name;
    return is_behind ? name <= bound.name : name < bound.name;
  });
}

double score_at(const Collection& all, size_t rank) {
  return score_of(element_of(*all.by_position().at(rank)).value);
}

/// Converts a range to ranks. Returns nullopt for a lexicographic range if the scores differ,
/// because the matching members need not be consecutive.
std::optional<Ranks> find_ranks(const Collection& all, const SortedRange& range) {
  const size_t size = all.by_position().size();
  Ranks ranks;
  ranks.is_reversed = range.is_reversed;
  if (range.by == SortedRange::By::kRank) {
    const auto length = static_cast<int64_t>(size);
    const int64_t first =
        std::max<int64_t>(range.first < 0 ? range.first + length : range.first, 0);
    const int64_t last = std::min(range.last < 0 ? range.last + length : range.last, length - 1);
    if (first > last) {
      return ranks;
    }
    ranks.count = static_cast<size_t>(last - first + 1);
    ranks.first = static_cast<size_t>(range.is_reversed ? length - 1 - last : first);
    return ranks;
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
    return ranks;
  }
  const auto skipped = static_cast<size_t>(range.skipped);
  ranks.count = found - skipped;
  if (range.count >= 0) {
    ranks.count = std::min(ranks.count, static_cast<size_t>(range.count));
  }
  ranks.first = range.is_reversed ? high - skipped - ranks.count : low + skipped;
  return ranks;
}

std::optional<Ranks> ranks_meant(const Collection& all, const ElementRequest& request,
                                 SortedRange* range) {
  if (!all.is_plain() || request.arguments.size() != 1 ||
      !decode_range(request.arguments.front(), range)) {
    return std::nullopt;
  }
  return find_ranks(all, *range);
}

std::vector<const Sibling*> elements_at(const Collection& all, const Ranks& ranks) {
  std::vector<const Sibling*> elements;
  elements.reserve(ranks.count);
  all.by_position().visit(ranks.first, [&](const Sibling& element) {
    if (elements.size() < ranks.count) {
      elements.push_back(&element);
    }
    return elements.size() < ranks.count;
  });
  if (ranks.is_reversed) {
    std::reverse(elements.begin(), elements.end());
  }
  return elements;
}

std::optional<Outcome> excerpt_members(const Collection& all, const ElementRequest& request) {
  SortedRange range;
  const auto ranks = ranks_meant(all, request, &range);
  if (!ranks) {
    return std::nullopt;
  }
  Outcome outcome;
  if (request.what == What::kRange) {
    std::vector<Element> members;
    for (const Sibling* member : elements_at(all, *ranks)) {
      members.push_back(element_of(*member));
    }
    outcome = encode_element_reply(kTypeSortedSet, members);
  }
  outcome.integer = static_cast<int64_t>(ranks->count);
  return outcome;
}

std::optional<Outcome> excerpt_rank(const Collection& all, const ElementRequest& request) {
  if (!all.is_plain() || request.arguments.empty()) {
    return std::nullopt;
  }
  const Sibling* member = nullptr;
  all.visit_versions(request.arguments.front(),
                     [&member](const Sibling& version) { member = &version; });
  Outcome outcome;
  if (member == nullptr) {
    return outcome;
  }
  const TypeOrder order{kTypeSortedSet};
  const uint64_t its_key = order.key(*member);
  const size_t rank = all.by_position().count_before([&](uint64_t key, const Sibling& other) {
    return key != its_key ? key < its_key : order.sorts_before(other, *member);
  });
  outcome.has_value = true;
  outcome.integer =
      static_cast<int64_t>(request.cursor == 0 ? rank : all.by_position().size() - 1 - rank);
  return outcome;
}

/// Executes LRANGE.
std::optional<Outcome> excerpt_places(const Collection& all, const ElementRequest& request) {
  if (!all.is_plain()) {
    return std::nullopt;
  }
  SortedRange range;
  range.first = request.integer;
  range.last = static_cast<int64_t>(request.cursor);
  ItemWriter items;
  for (const Sibling* element : elements_at(all, *find_ranks(all, range))) {
    items.add(bytes_of_element(*element));
  }
  Outcome outcome;
  outcome.has_value = true;
  outcome.value = Value::copied(items.bytes());
  return outcome;
}

std::optional<Outcome> excerpt_for_request(const Collection& all, const ElementRequest& request,
                                           uint64_t now_ms) {
  switch (request.what) {
    case What::kRange:
    case What::kRangeCount:
      return excerpt_members(all, request);
    case What::kRank:
      return excerpt_rank(all, request);
    case What::kListRange:
      return excerpt_places(all, request);
    case What::kListFind:
      if (all.type() != kTypeList || !all.is_plain()) {
        return std::nullopt;
      }
      return find_in_list(request, all.count(),
                          [&all](size_t index) { return all.by_position().at(index); });
    default:
      break;
  }
  CollectionSubset excerpt(all);
  if (!excerpt.add(request)) {
    return std::nullopt;
  }
  MutationLimits limits;
  limits.beside = excerpt.beside();
  return run_read(request, excerpt.state(), now_ms, limits);
}

/// Executes DGET on a large collection; see read_collection(). Without loading all elements, the
/// context token for the client can be built only from the key's version vector. This therefore
/// returns nullopt if the vector is too long for a token or does not cover all known writes.
std::optional<Outcome> read_versions(const Collection& all, std::string_view question,
                                     uint64_t now_ms) {
  ElementRequest request;
  const CausalContext& known = all.head().context;
  if (!decode_request(question, &request) || all.has_ended(now_ms) ||
      all.size() == all.ends().size() || !known.dots().empty() ||
      known.vector().size() > kClientContextEntriesMax) {
    return std::nullopt;
  }
  ElementRequest count;
  count.type = request.type = all.type();
  count.what = What::kCount;
  std::optional<Outcome> outcome = excerpt_for_request(all, count, now_ms);
  CollectionSubset excerpt(all);
  if (!outcome || !excerpt.add(request)) {
    return std::nullopt;
  }
  outcome->is_answered = true;
  outcome->state = excerpt.state();
  size_t rank = all.size() - 1;
  while (all.by_dot().at(rank)->type == kTypeExpiryMarker) {
    --rank;
  }
  if (const Sibling& newest = *all.by_dot().at(rank); outcome->state.find(newest.dot) == nullptr) {
    auto& siblings = outcome->state.siblings;
    siblings.push_back(newest);
    std::sort(siblings.begin(), siblings.end(), DotOrder::sorts_before);
  }
  return outcome;
}

}  // namespace

bool CollectionSubset::add(const Operation& operation) {
  if (operation.modification != Modification::kElements) {
    // Operations such as DEL, SET and EXPIRE need no elements, only the key's existence and TTL.
    return true;
  }
  ElementRequest request;
  return decode_request(operation.value.bytes(), &request) && add(request);
}

bool CollectionSubset::add(const ElementRequest& request) {
  const bool fits_any_type = ElementRequest::is_versioned_write(request.what);
  if ((request.type != all_.type() && !fits_any_type) || request.what == What::kReplace) {
    return true;
  }
  if (all_.type() == kTypeStream) {
    return all_.is_plain() && add_for_stream(request);
  }
  if (all_.type() == kTypeList) {
    return all_.is_plain() && add_for_list(request);
  }
  switch (request.what) {
    case What::kCount:
      return true;
    case What::kFind:
    case What::kRemove:
      return add_names(request, 0, 1);
    case What::kPut:
      return add_names(request, 0, has_values(all_.type()) ? 2 : 1);
    case What::kAddScored:
      return add_names(request, 1, 2);
    case What::kPutIfAbsent:
    case What::kIncrement:
    case What::kIncrementByFloat:
    case What::kPutVersion:
    case What::kRemoveVersion:
      return !request.arguments.empty() && add_names(request, 0, request.arguments.size());
    case What::kTake:
    case What::kPick:
      return add_random(request);
    case What::kPage:
      return add_page(request);
    case What::kTakeRange:
      return add_range(request);
    default:
      return false;
  }
}

bool CollectionSubset::add_for_list(const ElementRequest& request) {
  switch (request.what) {
    case What::kCount:
    case What::kPush:
      return true;
    case What::kRemoveEqual:
      return add_equal(request);
    case What::kPop:
    case What::kListEnd:
      return add_ends(request.what == What::kPop ? request.integer : 1, request.cursor != 0);
    case What::kTrim: {
      const auto [first, last] = trimmed_off(request, all_.by_position().size());
      return add_ends(static_cast<int64_t>(first), /*from_last=*/false) &&
             add_ends(static_cast<int64_t>(last), /*from_last=*/true);
    }
    default:
      return false;
  }
}

/// Selects the list elements that an LREM request removes.
bool CollectionSubset::add_equal(const ElementRequest& request) {
  if (request.arguments.empty()) {
    return false;
  }
  const auto count = static_cast<uint64_t>(request.integer);
  const uint64_t wanted = request.integer < 0 ? 0 - count : count;
  const auto select = [&](const Sibling& element) {
    if (bytes_of_element(element) == request.arguments.front()) {
      named_.push_back(&element);
    }
    return wanted == 0 || named_.size() < wanted;
  };
  if (request.integer >= 0) {
    all_.by_position().visit(0, select);
    return true;
  }
  for (size_t rank = all_.by_position().size();
       rank > 0 && select(*all_.by_position().at(rank - 1));) {
    --rank;
  }
  return true;
}

/// Selects all versions of the names in arguments `first`, `first + stride`, and so on.
bool CollectionSubset::add_names(const ElementRequest& request, size_t first, size_t stride) {
  for (size_t i = first; i < request.arguments.size(); i += stride) {
    add_name(request.arguments[i]);
  }
  return true;
}

void CollectionSubset::add_name(std::string_view name) {
  all_.visit_versions(name, [this](const Sibling& version) { named_.push_back(&version); });
}

bool CollectionSubset::add_ends(int64_t count, bool from_last) {
  const size_t size = all_.by_position().size();
  const auto wanted = static_cast<uint64_t>(std::max<int64_t>(count, 0));
  if (wanted + first_ + last_ > size / kPartMax) {
    return false;
  }
  (from_last ? last_ : first_) += static_cast<size_t>(wanted);
  return true;
}

bool CollectionSubset::add_random(const ElementRequest& request) {
  const size_t size = all_.by_name().size();
  if (request.integer < 0 || !all_.is_plain() ||
      static_cast<uint64_t>(request.integer) > std::min(kRandomPicksMax, size / kPartMax)) {
    return false;
  }
  std::set<size_t> ranks;
  uint64_t chance = request.cursor;
  while (ranks.size() < static_cast<size_t>(request.integer)) {
    chance = chance * 0x5851f42d4c957f2dULL + 0x14057b7ef767814fULL;  // Knuth's MMIX generator
    ranks.insert(static_cast<size_t>((chance >> 17) % size));
  }
  for (const size_t rank : ranks) {
    named_.push_back(all_.by_name().at(rank));
  }
  return true;
}

/// Selects one scan page, including all elements with the same hash as its last one, plus one more
/// element that provides the next cursor.
bool CollectionSubset::add_page(const ElementRequest& request) {
  if (all_.count() <= kPackedElementsMax) {
    return false;
  }
  const size_t first = all_.by_name().count_before(
      [&request](uint64_t place, const Sibling&) { return place < request.cursor; });
  const auto wanted = static_cast<size_t>(std::max<int64_t>(request.integer, 1));
  size_t names = 0;
  uint64_t last_place = 0;  // The hash of the page's last element.
  std::string_view name;
  all_.by_name().visit(first, [&](const Sibling& element) {
    const std::string_view its = element_of(element).name;
    names += names == 0 || its != name ? 1 : 0;
    name = its;
    last_place = names <= wanted ? scan_hash(its) : last_place;
    named_.push_back(&element);
    return names <= wanted || scan_hash(its) == last_place;
  });
  return true;
}

/// Selects exactly the members that the request removes.
bool CollectionSubset::add_range(const ElementRequest& request) {
  SortedRange range;
  const auto ranks = ranks_meant(all_, request, &range);
  if (!ranks || ranks->count > all_.count() / kPartMax) {
    return false;
  }
  named_ = elements_at(all_, *ranks);
  return true;
}

std::vector<const Sibling*> CollectionSubset::chosen() const {
  std::vector<const Sibling*> elements = named_;
  const auto add = [&](size_t from, size_t count) {
    const std::vector<const Sibling*> found = elements_at(all_, {from, count, false});
    elements.insert(elements.end(), found.begin(), found.end());
  };
  if (first_ > 0) {
    add(0, first_);
  }
  if (last_ > 0) {
    add(all_.by_position().size() - last_, last_);
  }
  std::sort(elements.begin(), elements.end(),
            [](const Sibling* a, const Sibling* b) { return a->dot < b->dot; });
  elements.erase(std::unique(elements.begin(), elements.end()), elements.end());
  return elements;
}

void CollectionSubset::prefetch() const {
  for (const Sibling* element : named_) {
    all_.by_dot().prefetch(element->dot.stamp);
  }
}

State CollectionSubset::state() const {
  std::vector<const Sibling*> siblings = chosen();
  siblings.insert(siblings.end(), all_.ends().begin(), all_.ends().end());
  std::sort(siblings.begin(), siblings.end(),
            [](const Sibling* a, const Sibling* b) { return a->dot < b->dot; });
  State state = all_.head();
  state.siblings.reserve(siblings.size());
  for (const Sibling* sibling : siblings) {
    state.siblings.push_back(*sibling);
  }
  return state;
}

OmittedElements CollectionSubset::beside() const {
  OmittedElements beside;
  beside.type = all_.type();
  beside.count = all_.count();
  beside.siblings = all_.size() - all_.ends().size();
  beside.bytes = all_.value_bytes();
  std::set<std::string_view> names;
  for (const Sibling* element : chosen()) {
    --beside.siblings;
    beside.bytes -= element->value.size();
    if (all_.type() == kTypeStream) {
      beside.count -= entry_id(element_of(*element)) ? 1 : 0;
      continue;
    }
    const bool is_first = all_.is_plain() || all_.type() == kTypeList ||
                          names.insert(element_of(*element).name).second;
    beside.count -= is_first ? 1 : 0;
  }
  return beside;
}

std::optional<Outcome> read_collection(const Collection& all, uint16_t flags,
                                       std::string_view question, uint64_t now_ms) {
  const bool is_asked = (flags & op_flag::kWantAnswer) != 0;
  if ((flags & op_flag::kWantState) != 0) {
    return read_versions(all, question, now_ms);
  }
  if (is_asked && !is_element_request(question)) {
    return std::nullopt;
  }
  Outcome outcome;
  if (all.has_ended(now_ms)) {
    if (!all.is_over(now_ms)) {
      // Some elements were written after the expiry time and are still live. The caller must use
      // the full state to tell them apart.
      return std::nullopt;
    }
    outcome.state = all.head();
    answer_read(flags, question, now_ms, &outcome);
    return outcome;
  }
  ElementRequest request;
  if (is_asked) {
    if (!decode_request(question, &request) || request.writes()) {
      return std::nullopt;
    }
    if (request.type == all.type()) {
      std::optional<Outcome> answer = excerpt_for_request(all, request, now_ms);
      if (!answer) {
        return std::nullopt;
      }
      outcome = std::move(*answer);
    } else {
      outcome.code = OutcomeCode::kWrongType;
    }
    outcome.is_answered = true;
  }
  State ends;
  for (const Sibling* end : all.ends()) {
    ends.siblings.push_back(*end);
  }
  Sibling shown;
  shown.type = all.type();
  shown.is_register = true;
  shown.dot = all.highest_dot();
  shown.expire_at_ms = ExpiryTimes(ends).next_expiry_ms(now_ms);
  outcome.state = all.head();
  outcome.state.siblings.assign(1, shown);
  return outcome;
}

}  // namespace kindred
