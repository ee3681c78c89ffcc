#include "replication/types/zset/sorted_set.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <map>

#include "replication/pages/varints.h"
#include "replication/types/collections/collection.h"
#include "replication/types/integers.h"
#include "replication/types/packing.h"

namespace kindred::types {

namespace {

enum BoundFlag : uint8_t { kIsOpen = 1, kIsLowest = 2, kIsHighest = 4 };

void put_bound(std::string* bytes, const SortedRange::NameBound& bound) {
  put(bytes,
      static_cast<uint8_t>((bound.is_open ? kIsOpen : 0) | (bound.is_lowest ? kIsLowest : 0) |
                           (bound.is_highest ? kIsHighest : 0)));
  put_bytes(bytes, bound.name);
}

SortedRange::NameBound take_bound(PackedDecoder& decoder) {
  const auto flags = decoder.take<uint8_t>();
  return {.name = decoder.take_bytes(),
          .is_open = (flags & kIsOpen) != 0,
          .is_lowest = (flags & kIsLowest) != 0,
          .is_highest = (flags & kIsHighest) != 0};
}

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

}  // namespace

std::string score_bytes(double score) {
  return pack_fields(score == 0 ? 0.0 : score);  // Normalizes negative zero.
}

double score_of(std::string_view value) {
  const auto score = PackedDecoder(value).take<double>();
  return std::isnan(score) ? 0 : score;
}

bool is_score(std::string_view value) {
  return value.size() == sizeof(double) && !std::isnan(PackedDecoder(value).take<double>());
}

std::string score_key(double score, std::string_view name) {
  // Map the score to an unsigned integer with the same sort order.
  constexpr uint64_t kSign = uint64_t{1} << 63;
  const auto bits = std::bit_cast<uint64_t>(score == 0 ? 0.0 : score);
  std::string key;
  pages::put_sortable(&key, (bits & kSign) != 0 ? ~bits : bits | kSign);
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

std::string encode_range(const SortedRange& range) {
  std::string bytes = pack_fields(range.by);
  put(&bytes, static_cast<uint8_t>((range.is_reversed ? 1 : 0) | (range.is_low_open ? 2 : 0) |
                                   (range.is_high_open ? 4 : 0)));
  put(&bytes, range.first, range.last, range.skipped, range.count, range.low, range.high);
  put_bound(&bytes, range.from);
  put_bound(&bytes, range.to);
  return bytes;
}

bool decode_range(std::string_view bytes, SortedRange* range) {
  PackedDecoder decoder(bytes);
  range->by = decoder.take<SortedRange::By>();
  const auto flags = decoder.take<uint8_t>();
  range->is_reversed = (flags & 1U) != 0;
  range->is_low_open = (flags & 2U) != 0;
  range->is_high_open = (flags & 4U) != 0;
  decoder.read(&range->first, &range->last, &range->skipped, &range->count, &range->low,
               &range->high);
  range->from = take_bound(decoder);
  range->to = take_bound(decoder);
  return decoder.ok() && decoder.at_end() && range->by <= SortedRange::By::kName && flags < 8;
}

std::vector<Element> sorted_members(const State& state, uint64_t now_ms) {
  std::vector<Element> members = Elements(state, kTypeSortedSet, now_ms).all();
  std::sort(members.begin(), members.end(), [](const Element& a, const Element& b) {
    const double first = score_of(a.value);
    const double second = score_of(b.value);
    return first != second ? first < second : a.name < b.name;
  });
  return members;
}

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

Outcome add_scored(const ElementRequest& request, State* state, uint64_t now_ms) {
  const auto has = [&request](uint64_t flag) { return (request.cursor & flag) != 0; };
  std::vector<std::string_view> names;
  for (size_t i = 1; i < request.arguments.size(); i += 2) {
    names.push_back(request.arguments[i]);
  }
  // Each member's score so far, because one ZADD may name a member several times.
  std::map<std::string_view, double> scores;
  const auto existing = Elements(*state, kTypeSortedSet, now_ms).find(names);
  for (size_t i = 0; i < names.size(); ++i) {
    if (existing[i]) {
      scores.emplace(names[i], score_of(existing[i]->value));
    }
  }
  Outcome outcome;
  std::map<std::string_view, std::string> written;
  int64_t changed = 0;
  for (size_t i = 0; i < names.size(); ++i) {
    const auto before = scores.find(names[i]);
    const bool exists = before != scores.end();
    if (has(exists ? score_flag::kIfAbsent : score_flag::kIfPresent)) {
      continue;
    }
    double score = score_of(request.arguments[2 * i]);
    if (has(score_flag::kIncrement) && exists) {
      score += before->second;
    }
    if (std::isnan(score)) {
      return failure(OutcomeCode::kNanOrInfinity);
    }
    if (exists && ((has(score_flag::kIfGreater) && score <= before->second) ||
                   (has(score_flag::kIfLess) && score >= before->second))) {
      continue;
    }
    outcome.integer += exists ? 0 : 1;
    const bool is_new = !exists || score != before->second;
    changed += is_new ? 1 : 0;
    scores[names[i]] = score;
    if (!is_new && !has(score_flag::kUnchangedToo)) {
      if (has(score_flag::kIncrement)) {
        outcome.has_value = true;
        outcome.value = Value::copied(score_bytes(score));
      }
      continue;
    }
    written[names[i]] = score_bytes(score);
  }
  std::vector<Element> elements;
  elements.reserve(written.size());
  for (const auto& [name, value] : written) {
    elements.push_back({name, value});
  }
  put_elements(state, kTypeSortedSet, elements, now_ms);
  outcome.applied = !elements.empty();
  outcome.integer = has(score_flag::kCountChanged) ? changed : outcome.integer;
  if (has(score_flag::kIncrement) && outcome.applied) {
    outcome.has_value = true;
    outcome.value = Value::copied(elements.front().value);
  }
  return outcome;
}

}  // namespace kindred::types
