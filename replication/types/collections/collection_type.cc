#include "replication/types/collections/collection_type.h"

#include <algorithm>
#include <string>
#include <utility>

#include "replication/causal/element_bytes.h"
#include "replication/causal/field_ttl.h"
#include "replication/pages/page_access.h"
#include "replication/ports/large_ports.h"
#include "replication/types/collections/collection_subset.h"
#include "replication/types/collections/elements.h"
#include "replication/types/outcomes.h"
#include "replication/types/packing.h"

namespace kindred::types {

namespace {

using What = ElementRequest::What;

/// The Redis default of hash-max-listpack-value and the like.
constexpr size_t kListpackItemBytesMax = 64;
/// The memory that a reply needs for each element besides its bytes.
constexpr uint64_t kReplyItemBytes = 64;

/// Measures a reply in which elements may be repeated, before it is built.
class ReplySize {
 public:
  void add(size_t bytes) {
    bytes_ += kReplyItemBytes + bytes;
    largest_ = std::max<uint64_t>(largest_, bytes);
  }

  /// Returns whether the reply may be built, and if so counts that work.
  bool admit(const ElementRequest& request) const {
    if (bytes_ - largest_ > request.reply_bytes_max || bytes_ > kRecordBytesMax) {
      return false;
    }
    pages::charge_work(0, bytes_);
    return true;
  }

 private:
  uint64_t bytes_ = 0;
  uint64_t largest_ = 0;
};

/// A seeded pseudo-random number generator (splitmix64, Steele et al. 2014).
class SplitMix64 {
 public:
  explicit SplitMix64(uint64_t seed) : state_(seed) {}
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
  if (data_type(type).traits().has_values) {
    items->add(element.value);
  }
}

Outcome find_elements(const ElementRequest& request, const Elements& elements) {
  const bool wants_lengths = request.what == What::kLengths;
  const auto results = elements.find(request.arguments);
  ReplySize size;
  for (const auto& found : results) {
    size.add(found && !wants_lengths ? found->value.size() : 0);
  }
  if (!size.admit(request)) {
    return failure(OutcomeCode::kRequestTooLarge);
  }
  ItemWriter items;
  for (const auto& found : results) {
    if (!found) {
      items.add_missing();
    } else if (wants_lengths) {
      items.add(std::to_string(found->value.size()));
    } else {
      items.add(found->value);
    }
  }
  return value_outcome(items.take());
}

/// Picks up to `wanted` distinct elements at random.
std::vector<Element> pick_random(std::vector<Element> all, int64_t wanted, uint64_t seed) {
  SplitMix64 generator(seed);
  if (all.empty()) {
    return {};
  }
  const size_t count = std::min(all.size(), static_cast<size_t>(wanted));
  for (size_t i = 0; i < count && count < all.size(); ++i) {
    std::swap(all[i], all[i + generator.below(all.size() - i)]);
  }
  all.resize(count);
  return all;
}

/// Executes kPick. A negative count allows repetitions.
Outcome pick_random(const ElementRequest& request, std::vector<Element> all) {
  if (request.integer >= 0 || all.empty()) {
    return encode_element_reply(request.type,
                                pick_random(std::move(all), request.integer, request.cursor));
  }
  const uint64_t wanted = 0 - static_cast<uint64_t>(request.integer);
  if (wanted > std::min<uint64_t>(request.reply_bytes_max, kRecordBytesMax) / kReplyItemBytes) {
    return failure(OutcomeCode::kRequestTooLarge);
  }
  pages::charge_work(wanted);
  const auto for_each_pick = [&](auto visit) {
    SplitMix64 generator(request.cursor);
    for (uint64_t i = 0; i < wanted; ++i) {
      visit(all[generator.below(all.size())]);
    }
  };
  ReplySize size;
  for_each_pick([&](const Element& one) { size.add(one.name.size() + one.value.size()); });
  if (!size.admit(request)) {
    return failure(OutcomeCode::kRequestTooLarge);
  }
  ItemWriter items;
  for_each_pick([&](const Element& one) { add_element(&items, request.type, one); });
  return value_outcome(items.take());
}

/// Returns the rest of a scan as one page, in the order of `all`.
Outcome last_scan_page(const ElementRequest& request, const std::vector<Element>& all) {
  ItemWriter items;
  items.add("0");
  for (const Element& element : all) {
    if (scan_hash(element.name) >= request.cursor) {
      add_element(&items, request.type, element);
    }
  }
  return value_outcome(items.take());
}

Outcome scan_page(const ElementRequest& request, const std::vector<Element>& all) {
  std::vector<std::pair<uint64_t, const Element*>> by_hash;
  for (const Element& element : all) {
    if (const uint64_t hash = scan_hash(element.name); hash >= request.cursor) {
      by_hash.emplace_back(hash, &element);
    }
  }
  std::sort(by_hash.begin(), by_hash.end(),
            [](const auto& a, const auto& b) { return a.first < b.first; });
  auto end = std::min(by_hash.size(), static_cast<size_t>(std::max<int64_t>(request.integer, 1)));
  while (end < by_hash.size() && by_hash[end].first == by_hash[end - 1].first) {
    // Elements with the same hash must share a page, because the cursor cannot separate them.
    ++end;
  }
  ItemWriter items;
  items.add(std::to_string(end < by_hash.size() ? by_hash[end].first : 0));
  for (size_t i = 0; i < end; ++i) {
    add_element(&items, request.type, *by_hash[i].second);
  }
  return value_outcome(items.take());
}

/// Returns the position of the named element, or 0 if there is none.
Stamp position_of_name(const std::vector<Element>& all, std::string_view name) {
  const auto found = std::ranges::find(all, name, &Element::name);
  return found != all.end() ? found->position : 0;
}

}  // namespace

std::vector<Element> elements_in(const ElementRequest& request) {
  std::vector<Element> elements;
  const size_t stride = data_type(request.type).traits().items_per_element();
  for (size_t i = 0; i + stride <= request.arguments.size(); i += stride) {
    elements.push_back(
        {request.arguments[i], stride == 2 ? request.arguments[i + 1] : std::string_view()});
  }
  return elements;
}

Element CollectionType::decode(const Sibling& stored) const {
  if (is_ttl_record(stored)) {
    return {field_name_of(stored), {}};
  }
  std::string_view bytes = stored.value.bytes();
  const Stamp position = take_element_position(&bytes);
  if (!traits().has_values) {
    return {bytes, {}, position};
  }
  const auto [name, value] = split_name_and_value(bytes);
  return {name, value, position};
}

Value CollectionType::encode(const Element& element) const {
  const bool has_header =
      element.position != 0 || (!traits().has_values && element.name.starts_with(kPositionPrefix));
  if (!traits().has_values && !has_header) {
    return Value::copied(element.name);
  }
  std::string bytes;
  bytes.reserve((has_header ? kPositionHeaderBytes : 0) + 1 + sizeof(uint32_t) +
                element.name.size() + element.value.size());
  if (has_header) {
    put(&bytes.append(kPositionPrefix), element.position);
  }
  if (!traits().has_values) {
    return Value::taken(std::move(bytes.append(element.name)));
  }
  if (element.name.size() < kLongName) {
    put(&bytes, static_cast<uint8_t>(element.name.size()));
  } else {
    put(&bytes, kLongName, static_cast<uint32_t>(element.name.size()));
  }
  bytes.append(element.name).append(element.value);
  return Value::taken(std::move(bytes));
}

bool CollectionType::accepts(What what) const {
  return (what >= What::kFind && what <= What::kPage) ||
         (what >= What::kPut && what <= What::kRemove) || what == What::kLengths ||
         what == What::kTake || what == What::kReplace || ElementRequest::is_versioned_write(what);
}

Outcome CollectionType::read(const ElementRequest& request, const State& state, uint64_t now_ms,
                             const MutationLimits& limits) const {
  switch (request.what) {
    case What::kFind:
    case What::kLengths:
      return find_elements(request, Elements(state, tag(), now_ms));
    case What::kAll:
      return encode_element_reply(tag(), ordered_elements(state, now_ms));
    case What::kCount:
      return count_outcome(count(state, now_ms) + limits.omitted.count);
    case What::kPick:
      return pick_random(request, candidates(request, state, now_ms));
    case What::kPage:
      return scan(request, state, now_ms, limits.omitted);
    default:
      return malformed_request();
  }
}

std::vector<Element> CollectionType::ordered_elements(const State& state, uint64_t now_ms) const {
  std::vector<Element> all = elements(state, now_ms);
  if (!std::ranges::is_sorted(all, {}, &Element::position)) {
    std::ranges::stable_sort(all, {}, &Element::position);
  }
  return all;
}

std::vector<Element> CollectionType::candidates(const ElementRequest& request, const State& state,
                                                uint64_t now_ms) const {
  return request.integer > 1 ? ordered_elements(state, now_ms) : elements(state, now_ms);
}

/// Like Redis, this ignores COUNT for a collection with a compact encoding.
Outcome CollectionType::scan(const ElementRequest& request, const State& state, uint64_t now_ms,
                             const OmittedElements& omitted) const {
  const std::vector<Element> all = ordered_elements(state, now_ms);
  const bool is_one_page =
      omitted.count == 0 &&
      (all.size() <= kPackedElementsMax || object_encoding(state, now_ms) != traits().encoding);
  return is_one_page ? last_scan_page(request, all) : scan_page(request, all);
}

Outcome CollectionType::write(const ElementRequest& request, State* state, uint64_t now_ms,
                              const MutationLimits& limits) const {
  if (request.what == What::kRemove) {
    const size_t removed = remove_elements(state, tag(), request.arguments, now_ms);
    return write_outcome(removed, removed > 0);
  }
  if (request.what == What::kTake) {
    const int64_t wanted = std::max<int64_t>(request.integer, 0);
    return take_elements(tag(),
                         pick_random(candidates(request, *state, now_ms), wanted, request.cursor),
                         state, now_ms);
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
      return write_outcome(put_elements(state, tag(), elements_in(request), now_ms,
                                        keeps_order(tag(), *state, limits)));
    case What::kPutIfAbsent:
      if (request.arguments.size() < traits().items_per_element()) {
        return malformed_request();
      }
      return Elements(*state, tag(), now_ms).find(request.arguments.front())
                 ? Outcome{}
                 : add_elements(request, state, now_ms);
    default:
      return malformed_request();
  }
}

bool CollectionType::can_restore(std::span<const std::string_view> items) const {
  return !items.empty() && items.size() % traits().items_per_element() == 0;
}

/// Streams an unordered collection into the reply. Clients of Redis expect a compact one in the
/// order of insertion, which only the full state has.
std::optional<Outcome> CollectionType::read_indexed(const ElementRequest& request,
                                                    const Collection& all, uint64_t) const {
  if (request.what != What::kAll || !traits().has_fields || all.count() <= kCompactElementsMax ||
      !all.has_no_hidden_versions()) {
    return std::nullopt;
  }
  pages::charge_work(all.count(), all.value_bytes());
  ItemWriter items;
  all.primary().visit(0, [&](const Sibling& element) {
    add_element(&items, tag(), decode(element));
    return true;
  });
  return value_outcome(items.take());
}

bool CollectionType::select(const ElementRequest& request, CollectionSubset* subset) const {
  switch (request.what) {
    case What::kCount:
      return true;
    case What::kFind:
    case What::kLengths:
    case What::kRemove:
      return subset->add_names(request, 0, 1);
    case What::kPut:
      return subset->add_names(request, 0, traits().items_per_element());
    case What::kPutIfAbsent:
    case What::kPutVersion:
    case What::kRemoveVersion:
      return subset->add_first_name(request);
    case What::kTake:
    case What::kPick:
      return subset->add_random(request);
    case What::kPage:
      return subset->add_page(request);
    default:
      return false;
  }
}

bool fits_listpack(const std::vector<Element>& elements, size_t count_max) {
  return elements.size() <= count_max && std::ranges::all_of(elements, [](const Element& element) {
           return element.name.size() <= kListpackItemBytesMax &&
                  element.value.size() <= kListpackItemBytesMax;
         });
}

bool may_be_compact(const Collection& all) {
  constexpr size_t kStoredBytesMax = kPositionHeaderBytes + 1 + 2 * kListpackItemBytesMax;
  return all.value_bytes() <= kListpackBytesMax ||
         (all.count() <= kCompactElementsMax && all.value_bytes() <= all.size() * kStoredBytesMax);
}

bool may_be_one_scan_page(const Collection& all) {
  return all.count() <= kPackedElementsMax ||
         (all.count() <= kCompactElementsMax && may_be_compact(all));
}

bool keeps_order(uint8_t type, const State& state, const MutationLimits& limits) {
  // This errs towards keeping the order, because half of the state's entries may be field TTLs.
  const size_t size = (limits.omitted.siblings + state.siblings.size()) / 2;
  const size_t size_max = data_type(type).traits().ordered_elements_max;
  return size_max != 0 && size <= size_max;
}

Outcome add_elements(const ElementRequest& request, State* state, uint64_t now_ms) {
  return write_outcome(put_elements(state, request.type, elements_in(request), now_ms));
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

OutcomeCode check_size(const ElementRequest& request, const State& state, uint64_t now_ms,
                       const MutationLimits& limits, AddElements add) {
  const TypeTraits& traits = data_type(request.type).traits();
  size_t bytes = 0;
  for (const std::string_view argument : request.arguments) {
    bytes += argument.size();
  }
  size_t count = request.arguments.size() / traits.items_per_element();
  const size_t omitted = request.what == What::kReplace ? 0 : limits.omitted.count;
  if (request.what != What::kReplace) {
    bytes += limits.omitted.bytes + value_bytes(state);
    count += omitted + state.siblings.size();
  }
  if (bytes > limits.value_bytes_max) {
    return OutcomeCode::kTooLong;
  }
  if (count <= traits.elements_max) {
    return OutcomeCode::kOk;
  }
  // The estimate assumed that every element is new and exceeds the limit, so apply the write to a
  // copy to get the exact count.
  State changed = state;
  if (request.what == What::kReplace) {
    changed.siblings.clear();
  }
  add(request, &changed, now_ms);
  const size_t size = Elements(changed, request.type, now_ms).size() + omitted;
  // A collection can already be above the limit if both sides of a network partition added to it.
  // Writes that do not make it larger are still allowed.
  const bool grows = size > Elements(state, request.type, now_ms).size() + omitted;
  return size > traits.elements_max && grows ? OutcomeCode::kTooManyElements : OutcomeCode::kOk;
}

Outcome encode_element_reply(uint8_t type, const std::vector<Element>& elements) {
  ItemWriter items;
  for (const Element& element : elements) {
    add_element(&items, type, element);
  }
  return value_outcome(items.take());
}

Outcome replace_versions(const ElementRequest& request, const ClientContext& context, State* state,
                         uint64_t now_ms, const MutationLimits& limits) {
  const DataType& type = data_type(request.type);
  if (!type.traits().has_fields) {
    return failure(OutcomeCode::kWrongType);
  }
  const bool puts = request.what == What::kPutVersion;
  if (request.arguments.size() != (puts ? 2 : 1)) {
    return malformed_request();
  }
  const std::string_view name = request.arguments.front();
  std::string value(puts ? request.arguments[1] : std::string_view());
  if (const OutcomeCode code = puts ? type.parse_value(&value) : OutcomeCode::kOk;
      code != OutcomeCode::kOk) {
    return failure(code);
  }
  const ExpiryTimes expiry(*state);
  const auto is_version = [&](const Sibling& sibling) {
    return sibling.type == request.type && element_of(sibling).name == name &&
           expiry.is_alive(sibling, now_ms);
  };
  const auto is_replaced = [&](const Sibling& sibling) {
    return is_version(sibling) && context.covered.covers(sibling.dot);
  };
  auto& siblings = state->siblings;
  const bool replaces = std::ranges::any_of(siblings, is_replaced);
  // Merging replicas can leave a field with more concurrent versions than the limit, so reject only
  // writes that would add yet another.
  const auto versions = static_cast<size_t>(std::ranges::count_if(siblings, is_version));
  if (puts && !replaces && versions >= limits.siblings_max) {
    return sibling_error(OutcomeCode::kTooManySiblings, limits.siblings_max, versions + 1);
  }
  if (puts) {
    ElementRequest written = request;
    written.arguments = {name, value};
    written.arguments.resize(data_type(request.type).traits().items_per_element());
    if (const OutcomeCode code = check_size(written, *state, now_ms, limits);
        code != OutcomeCode::kOk) {
      return failure(code);
    }
  }
  const Stamp position = puts && keeps_order(request.type, *state, limits)
                             ? position_of_name(type.elements(*state, now_ms), name)
                             : 0;
  // A new version has no TTL, so expired versions of the field would reappear beside it.
  erase_siblings(*state, [&](const Sibling& sibling) {
    const uint64_t at_ms = puts ? expiry.field_expiry_ms(sibling) : 0;
    return is_replaced(sibling) ||
           (at_ms != 0 && at_ms <= now_ms && field_name_of(sibling) == name);
  });
  if (puts) {
    const bool knows_type =
        !limits.is_hint || std::ranges::any_of(siblings, [&](const Sibling& one) {
          return one.is_register && one.type == request.type;
        });
    state->siblings.push_back(new_element(request.type, {name, value, position}));
    state->siblings.back().is_register = knows_type;  // See resolve_key_conflicts().
  }
  return write_outcome(0, puts || replaces);
}

}  // namespace kindred::types
