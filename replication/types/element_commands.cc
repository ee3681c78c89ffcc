#include "replication/types/element_commands.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "replication/types/elements.h"
#include "replication/types/floats.h"
#include "replication/types/geo_search.h"
#include "replication/types/integers.h"
#include "replication/types/list_commands.h"
#include "replication/types/sorted_set.h"
#include "replication/types/stream_commands.h"

namespace kindred {

namespace {

using What = ElementRequest::What;

/// The Redis defaults of hash-max-listpack-value and set-max-intset-entries.
constexpr size_t kPackedBytesMax = 64;
constexpr size_t kIntegersMax = 512;
/// The reply size limit for random picks with repetition, such as SRANDMEMBER with a negative
/// count.
constexpr uint64_t kPickedBytesMax = uint64_t{64} << 20;

Outcome told(Value bytes) {
  Outcome outcome;
  outcome.has_value = true;
  outcome.value = std::move(bytes);
  return outcome;
}

/// A seeded pseudo-random number generator (splitmix64, Steele et al. 2014).
class Chance {
 public:
  explicit Chance(uint64_t seed) : state_(seed) {}
  size_t below(size_t limit) {
    state_ += 0x9e3779b97f4a7c15ULL;
    uint64_t mixed = state_;
    mixed = (mixed ^ (mixed >> 30)) * 0xbf58476d1ce4e5b9ULL;
    mixed = (mixed ^ (mixed >> 27)) * 0x94d049bb133111ebULL;
    return static_cast<size_t>((mixed ^ (mixed >> 31)) % limit);
  }

 private:
  uint64_t state_;
};

void add_element(ItemWriter* items, uint8_t type, const Element& element) {
  items->add(element.name);
  if (has_values(type)) {
    items->add(element.value);
  }
}

Outcome find(const ElementRequest& request, const Elements& elements) {
  ItemWriter items;
  for (const auto& found : elements.find(request.arguments)) {
    if (found) {
      items.add(found->value);
    } else {
      items.add_missing();
    }
  }
  return told(items.take());
}

/// Picks up to `wanted` distinct elements at random. A negative count allows repetitions.
std::vector<Element> pick(std::vector<Element> all, int64_t wanted, uint64_t seed) {
  Chance chance(seed);
  if (all.empty()) {
    return {};
  }
  if (wanted < 0) {
    std::vector<Element> picked;
    for (int64_t i = wanted; i < 0; ++i) {
      picked.push_back(all[chance.below(all.size())]);
    }
    return picked;
  }
  const size_t count = std::min(all.size(), static_cast<size_t>(wanted));
  for (size_t i = 0; i < count && count < all.size(); ++i) {
    std::swap(all[i], all[i + chance.below(all.size() - i)]);
  }
  all.resize(count);
  return all;
}

Outcome pick(const ElementRequest& request, const Elements& elements,
             const MutationLimits& limits) {
  if (request.integer < 0) {
    const std::vector<Element> all = elements.all();
    const size_t bytes =
        std::accumulate(all.begin(), all.end(), size_t{1}, [](size_t sum, const Element& one) {
          return std::max(sum, sizeof(Element) + one.name.size() + one.value.size());
        });
    const uint64_t bytes_max = std::min(limits.value_bytes_max, kPickedBytesMax);
    if (static_cast<uint64_t>(-request.integer) > bytes_max / bytes) {
      return failure(OutcomeCode::kTooLong);
    }
  }
  return encode_element_reply(request.type, pick(elements.all(), request.integer, request.cursor));
}

Outcome page(const ElementRequest& request, const Elements& elements,
             const OmittedElements& beside) {
  const std::vector<Element> all = elements.all();
  std::vector<std::pair<uint64_t, const Element*>> places;
  for (const Element& element : all) {
    if (const uint64_t place = scan_hash(element.name); place >= request.cursor) {
      places.emplace_back(place, &element);
    }
  }
  std::sort(places.begin(), places.end(),
            [](const auto& a, const auto& b) { return a.first < b.first; });
  const bool is_packed = all.size() + beside.count <= kPackedElementsMax;
  auto end = is_packed ? places.size()
                       : std::min(places.size(),
                                  static_cast<size_t>(std::max<int64_t>(request.integer, 1)));
  while (end < places.size() && places[end].first == places[end - 1].first) {
    // Elements with the same hash must share a page, because the cursor cannot separate them.
    ++end;
  }
  ItemWriter items;
  items.add(std::to_string(end < places.size() ? places[end].first : 0));
  for (size_t i = 0; i < end; ++i) {
    add_element(&items, request.type, *places[i].second);
  }
  return told(items.take());
}

/// Parses the arguments as name-value pairs, or as plain names for a set.
std::vector<Element> elements_in(const ElementRequest& request) {
  std::vector<Element> elements;
  const size_t stride = has_values(request.type) ? 2 : 1;
  for (size_t i = 0; i + stride <= request.arguments.size(); i += stride) {
    elements.push_back(
        {request.arguments[i], stride == 2 ? request.arguments[i + 1] : std::string_view()});
  }
  return elements;
}

Outcome add_elements(const ElementRequest& request, State* state, uint64_t now_ms) {
  Outcome outcome;
  outcome.integer =
      static_cast<int64_t>(put_elements(state, request.type, elements_in(request), now_ms));
  outcome.applied = true;
  return outcome;
}

Outcome remove(const ElementRequest& request, State* state, uint64_t now_ms) {
  Outcome outcome;
  outcome.integer =
      static_cast<int64_t>(remove_elements(state, request.type, request.arguments, now_ms));
  outcome.applied = outcome.integer > 0;
  return outcome;
}

Outcome increment(const ElementRequest& request, State* state, uint64_t now_ms) {
  const std::string_view name = request.arguments.front();
  const auto found = Elements(*state, request.type, now_ms).find(name);
  int64_t number = 0;
  if (found && !parse_integer(found->value, &number)) {
    return failure(OutcomeCode::kNotAnInteger);
  }
  Outcome outcome;
  if (__builtin_add_overflow(number, request.integer, &outcome.integer)) {
    return failure(OutcomeCode::kOverflow);
  }
  const std::string sum = std::to_string(outcome.integer);
  const Element changed{name, sum};
  put_elements(state, request.type, {&changed, 1}, now_ms);
  outcome.applied = true;
  return outcome;
}

Outcome increment_by_float(const ElementRequest& request, State* state, uint64_t now_ms) {
  const std::string_view name = request.arguments.front();
  const auto found = Elements(*state, request.type, now_ms).find(name);
  long double number = 0;
  long double by = 0;
  if ((found && !parse_long_double(found->value, &number)) ||
      !parse_long_double(request.arguments[1], &by)) {
    return failure(OutcomeCode::kNotAFloat);
  }
  if (!is_finite(number + by)) {
    return failure(OutcomeCode::kNanOrInfinity);
  }
  const std::string sum = format_long_double(number + by);
  const Element changed{name, sum};
  put_elements(state, request.type, {&changed, 1}, now_ms);
  Outcome outcome = told(Value::copied(sum));
  outcome.applied = true;
  return outcome;
}

Outcome take_elements(uint8_t type, const std::vector<Element>& taken, State* state,
                      uint64_t now_ms) {
  Outcome outcome = encode_element_reply(type, taken);
  outcome.integer = static_cast<int64_t>(taken.size());
  std::vector<std::string> names;  // Copy the names, because removing the elements frees them.
  names.reserve(taken.size());
  for (const Element& element : taken) {
    names.emplace_back(element.name);
  }
  const std::vector<std::string_view> views(names.begin(), names.end());
  remove_elements(state, type, views, now_ms);
  outcome.applied = !taken.empty();
  return outcome;
}

Outcome take(const ElementRequest& request, State* state, uint64_t now_ms) {
  return take_elements(request.type,
                       pick(Elements(*state, request.type, now_ms).all(),
                            std::max<int64_t>(request.integer, 0), request.cursor),
                       state, now_ms);
}

/// Returns the members in the request's range, or nullopt if the range is malformed.
std::optional<std::vector<Element>> members_meant(const ElementRequest& request, const State& state,
                                                  uint64_t now_ms) {
  SortedRange range;
  if (request.arguments.size() != 1 || !decode_range(request.arguments.front(), &range)) {
    return std::nullopt;
  }
  return members_in(range, sorted_members(state, now_ms));
}

Outcome sorted_range_reply(const ElementRequest& request, const State& state, uint64_t now_ms) {
  const auto members = members_meant(request, state, now_ms);
  if (!members) {
    return failure(OutcomeCode::kStorageFailed);
  }
  Outcome outcome =
      request.what == What::kRange ? encode_element_reply(kTypeSortedSet, *members) : Outcome{};
  outcome.integer = static_cast<int64_t>(members->size());
  return outcome;
}

Outcome take_range(const ElementRequest& request, State* state, uint64_t now_ms,
                   const OmittedElements& beside) {
  SortedRange range;
  if (request.arguments.size() != 1 || !decode_range(request.arguments.front(), &range)) {
    return failure(OutcomeCode::kStorageFailed);
  }
  // `state` is a subset of a large collection that holds exactly the members in the requested range
  // (see CollectionSubset), so remove all of them.
  if (beside.count > 0) {
    range.by = SortedRange::By::kRank;
    range.first = 0;
    range.last = -1;
  }
  return take_elements(kTypeSortedSet, members_in(range, sorted_members(*state, now_ms)), state,
                       now_ms);
}

Outcome rank(const ElementRequest& request, const State& state, uint64_t now_ms) {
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

Outcome put_if_absent(const ElementRequest& request, State* state, uint64_t now_ms) {
  const bool is_there =
      Elements(*state, request.type, now_ms).find(request.arguments.front()).has_value();
  return is_there ? Outcome{} : add_elements(request, state, now_ms);
}

/// Returns an error if the request would exceed the key's element or byte limit.
OutcomeCode check_size(const ElementRequest& request, const State& state, uint64_t now_ms,
                       const MutationLimits& limits) {
  if (request.what == What::kRemove || request.what == What::kTake ||
      request.what == What::kTakeRange) {
    return OutcomeCode::kOk;
  }
  const auto add = [](size_t sum, std::string_view bytes) { return sum + bytes.size(); };
  size_t bytes =
      std::accumulate(request.arguments.begin(), request.arguments.end(), size_t{0}, add);
  size_t count = request.arguments.size() / (has_values(request.type) ? 2 : 1);
  const size_t beside = request.what == What::kReplace ? 0 : limits.beside.count;
  if (request.what != What::kReplace) {
    bytes += limits.beside.bytes;
    count += beside;
    for (const Sibling& sibling : state.siblings) {
      bytes += sibling.value.size();
    }
    count += state.siblings.size();
  }
  if (bytes > limits.value_bytes_max) {
    return OutcomeCode::kTooLong;
  }
  if (count <= kElementsMax) {
    return OutcomeCode::kOk;
  }
  // The estimate assumed that every element is new and exceeds the limit, so apply the write to a
  // copy to get the exact count.
  State changed = state;
  if (request.what == What::kReplace) {
    changed.siblings.clear();
  }
  if (request.what == What::kAddScored) {
    static_cast<void>(add_scored(request, &changed, now_ms));
  } else {
    put_elements(&changed, request.type, elements_in(request), now_ms);
  }
  const size_t size = Elements(changed, request.type, now_ms).size() + beside;
  // A collection can already be above the limit if both sides of a network partition added to it.
  // Writes that do not make it larger are still allowed.
  const bool grows = size > Elements(state, request.type, now_ms).size() + beside;
  const size_t size_max = request.type == kTypeStream ? 2 * kElementsMax : kElementsMax;
  return size > size_max && grows ? OutcomeCode::kTooManyElements : OutcomeCode::kOk;
}

/// Returns the minimum number of arguments for a kind of request.
size_t arguments_min(What what) {
  switch (what) {
    case What::kPutIfAbsent:
    case What::kIncrementByFloat:
      return 2;
    case What::kIncrement:
      return 1;
    default:
      return 0;
  }
}

/// Checks that a request, which may come from a peer, is valid for its collection type.
bool fits_type(const ElementRequest& request) {
  if (request.type == kTypeStream) {
    return request.what == What::kReplace;
  }
  if (request.type != kTypeSortedSet) {
    return request.what != What::kAddScored && request.what != What::kTakeRange;
  }
  switch (request.what) {
    case What::kPut:
    case What::kPutIfAbsent:
    case What::kReplace: {
      const std::vector<Element> elements = elements_in(request);
      return std::all_of(elements.begin(), elements.end(),
                         [](const Element& element) { return is_score(element.value); });
    }
    case What::kIncrement:
    case What::kIncrementByFloat:
      return false;
    default:
      return true;
  }
}

}  // namespace

Outcome encode_element_reply(uint8_t type, const std::vector<Element>& elements) {
  ItemWriter items;
  for (const Element& element : elements) {
    add_element(&items, type, element);
  }
  return told(items.take());
}

Outcome run_read(const ElementRequest& request, const State& state, uint64_t now_ms,
                 const MutationLimits& limits) {
  if (is_stream_request(request.what)) {
    return run_stream_read(request, state, now_ms);
  }
  if (request.type == kTypeList) {
    return read_list(request, state, now_ms, limits.beside);
  }
  const Elements elements(state, request.type, now_ms);
  switch (request.what) {
    case What::kFind:
      return find(request, elements);
    case What::kAll:
      return encode_element_reply(request.type, request.type == kTypeSortedSet
                                                    ? sorted_members(state, now_ms)
                                                    : elements.all());
    case What::kCount: {
      Outcome outcome;
      outcome.integer =
          static_cast<int64_t>(count_elements(state, request.type, now_ms) + limits.beside.count);
      return outcome;
    }
    case What::kPick:
      return pick(request, elements, limits);
    case What::kPage:
      return page(request, elements, limits.beside);
    case What::kRange:
    case What::kRangeCount:
      return sorted_range_reply(request, state, now_ms);
    case What::kRank:
      return rank(request, state, now_ms);
    case What::kGeoSearch:
      return run_geo_search(request, state, now_ms);
    default:
      return failure(OutcomeCode::kStorageFailed);
  }
}

Outcome run_write(const ElementRequest& request, State* state, uint64_t now_ms,
                  const MutationLimits& limits) {
  if (is_stream_request(request.what)) {
    return write_to_stream(request, state, now_ms, limits);
  }
  if (request.type == kTypeList) {
    return write_list(request, state, now_ms, limits);
  }
  if (request.arguments.size() < arguments_min(request.what) || !fits_type(request)) {
    return failure(OutcomeCode::kStorageFailed);
  }
  if (const OutcomeCode code = check_size(request, *state, now_ms, limits);
      code != OutcomeCode::kOk) {
    return failure(code);
  }
  switch (request.what) {
    case What::kReplace:
      state->siblings.clear();
      return add_elements(request, state, now_ms);
    case What::kPut:
      return add_elements(request, state, now_ms);
    case What::kPutIfAbsent:
      return put_if_absent(request, state, now_ms);
    case What::kRemove:
      return remove(request, state, now_ms);
    case What::kIncrement:
      return increment(request, state, now_ms);
    case What::kIncrementByFloat:
      return increment_by_float(request, state, now_ms);
    case What::kTake:
      return take(request, state, now_ms);
    case What::kAddScored:
      return add_scored(request, state, now_ms);
    case What::kTakeRange:
      return take_range(request, state, now_ms, limits.beside);
    default:
      return failure(OutcomeCode::kStorageFailed);
  }
}

Outcome replace_versions(const ElementRequest& request, const ClientContext& context, State* state,
                         uint64_t now_ms, const MutationLimits& limits) {
  if (request.type == kTypeStream) {
    // Clients cannot address the parts of a stream by field name.
    return failure(OutcomeCode::kWrongType);
  }
  if (request.type == kTypeList) {
    return failure(OutcomeCode::kWrongType);  // List elements have no names.
  }
  const bool puts = request.what == What::kPutVersion;
  if (request.arguments.size() != (puts ? 2 : 1)) {
    return failure(OutcomeCode::kStorageFailed);
  }
  const std::string_view name = request.arguments.front();
  std::string value(puts ? request.arguments[1] : std::string_view());
  if (puts && request.type == kTypeSortedSet) {
    long double score = 0;
    if (!parse_long_double(value, &score)) {
      return failure(OutcomeCode::kNotAFloat);
    }
    const auto rounded = static_cast<double>(score);
    if (std::isinf(rounded) && !std::isinf(score)) {
      return failure(OutcomeCode::kNotAFloat);
    }
    value = score_bytes(rounded);
  }
  const ExpiryTimes lifetimes(*state);
  const auto is_version = [&](const Sibling& sibling) {
    return sibling.type == request.type && element_of(sibling).name == name &&
           lifetimes.is_alive(sibling, now_ms);
  };
  const auto is_replaced = [&](const Sibling& sibling) {
    return is_version(sibling) && context.covered.covers(sibling.dot);
  };
  auto& siblings = state->siblings;
  const bool replaces = std::any_of(siblings.begin(), siblings.end(), is_replaced);
  // Merging replicas can leave a field with more concurrent versions than the limit, so reject only
  // writes that would add yet another.
  const auto versions =
      static_cast<size_t>(std::count_if(siblings.begin(), siblings.end(), is_version));
  if (puts && !replaces && versions >= limits.siblings_max) {
    Outcome refused = failure(OutcomeCode::kTooManySiblings);
    refused.needed = static_cast<uint8_t>(std::min<size_t>(limits.siblings_max, UINT8_MAX));
    refused.seen = static_cast<uint8_t>(std::min<size_t>(versions + 1, UINT8_MAX));
    return refused;
  }
  if (puts) {
    ElementRequest written = request;
    written.arguments = {name, value};
    written.arguments.resize(has_values(request.type) ? 2 : 1);
    if (const OutcomeCode code = check_size(written, *state, now_ms, limits);
        code != OutcomeCode::kOk) {
      return failure(code);
    }
  }
  siblings.erase(std::remove_if(siblings.begin(), siblings.end(), is_replaced), siblings.end());
  Outcome outcome;
  outcome.applied = puts || replaces;
  if (puts) {
    state->siblings.push_back(new_element(request.type, {name, value}));
  }
  return outcome;
}

size_t count_elements(const State& state, uint8_t type, uint64_t now_ms) {
  return type == kTypeStream
             ? read_stream(state, now_ms, StreamReader::Parts::kEntries).entries.size()
             : Elements(state, type, now_ms).size();
}

std::string_view encoding_of_elements(const State& state, uint8_t type, uint64_t now_ms) {
  constexpr size_t kPackedFieldsMax = 512;
  if (type == kTypeStream) {
    return "stream";
  }
  if (type == kTypeList) {
    return "quicklist";
  }
  const std::vector<Element> all = Elements(state, type, now_ms).all();
  int64_t number = 0;
  if (type == kTypeSet) {
    const bool are_integers = std::all_of(all.begin(), all.end(), [&](const Element& element) {
      return parse_integer(element.name, &number);
    });
    return are_integers && all.size() <= kIntegersMax ? "intset" : "hashtable";
  }
  const bool is_packed =
      all.size() <= (type == kTypeSortedSet ? kPackedElementsMax : kPackedFieldsMax) &&
      std::all_of(all.begin(), all.end(), [](const auto& one) {
        return one.name.size() <= kPackedBytesMax && one.value.size() <= kPackedBytesMax;
      });
  return is_packed ? "listpack" : type == kTypeSortedSet ? "skiplist" : "hashtable";
}

}  // namespace kindred
