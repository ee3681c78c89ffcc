#include "replication/types/collections/named_elements.h"

#include <algorithm>
#include <utility>

#include "replication/base/bytes.h"
#include "replication/ports/large_ports.h"
#include "replication/types/collections/collection_subset.h"
#include "replication/types/collections/collection_type.h"
#include "replication/types/outcomes.h"

namespace kindred::types {
namespace {

/// The estimated memory overhead of one element in a reply, in addition to its name and value.
constexpr uint64_t kReplyItemBytes = 64;

/// Measures a reply in which elements may be repeated, before it is built.
class ReplySize {
 public:
  void add(size_t bytes) {
    bytes_ += kReplyItemBytes + bytes;
    largest_ = std::max<uint64_t>(largest_, bytes);
  }

  /// Counts the work of building the reply, or fails the key and returns false if it is too large.
  bool admit(Key& key) const {
    if (bytes_ - largest_ > key.memory_bytes_max() || bytes_ > kRecordBytesMax) {
      key.fail(OutcomeCode::kRequestTooLarge);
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

/// Picks up to `wanted` distinct elements at random. They are in order if it returns them all.
std::vector<Element> pick_distinct(uint8_t type, const State& state, uint64_t now_ms, size_t wanted,
                                   uint64_t seed) {
  std::vector<Element> all = wanted > 1 ? data_type(type).ordered_elements(state, now_ms)
                                        : data_type(type).elements(state, now_ms);
  SplitMix64 generator(seed);
  const size_t count = std::min(all.size(), wanted);
  for (size_t i = 0; i < count && count < all.size(); ++i) {
    std::swap(all[i], all[i + generator.below(all.size() - i)]);
  }
  all.resize(count);
  return all;
}

/// Picks elements with repetitions from the indexes. Returns false without visiting any if they
/// would be larger than the collection.
bool pick_indexed(const Collection& all, uint64_t now_ms, uint64_t wanted, uint64_t seed,
                  ElementVisitor visit) {
  std::vector<Sibling> picked;
  for (uint64_t bytes = 0; picked.size() < wanted; bytes += picked.back().value.size()) {
    if (wanted > all.count() || bytes > all.value_bytes()) {
      return false;
    }
    picked.push_back(random_element(all, now_ms, &seed));
  }
  for (const Sibling& element : picked) {
    visit(element_of(element));
  }
  return true;
}

void pick_repeatedly(Key& key, const std::vector<Element>& all, uint64_t wanted, uint64_t seed,
                     ElementVisitor visit) {
  if (wanted > std::min<uint64_t>(key.memory_bytes_max(), kRecordBytesMax) / kReplyItemBytes) {
    return key.fail(OutcomeCode::kRequestTooLarge);
  }
  pages::charge_work(wanted);
  const auto for_each_pick = [&](ElementVisitor each) {
    SplitMix64 generator(seed);
    for (uint64_t i = 0; i < wanted; ++i) {
      each(all[generator.below(all.size())]);
    }
  };
  ReplySize size;
  for_each_pick([&](const Element& one) { size.add(one.name.size() + one.value.size()); });
  if (size.admit(key)) {
    for_each_pick(visit);
  }
}

uint64_t scan_page(const std::vector<Element>& all, uint64_t cursor, size_t count,
                   ElementVisitor visit) {
  std::vector<std::pair<uint64_t, const Element*>> by_hash;
  for (const Element& element : all) {
    if (const uint64_t hash = scan_hash(element.name); hash >= cursor) {
      by_hash.emplace_back(hash, &element);
    }
  }
  std::sort(by_hash.begin(), by_hash.end(),
            [](const auto& a, const auto& b) { return a.first < b.first; });
  size_t end = 0;
  // Elements with the same hash must share a page, because the cursor cannot separate them.
  for (; end < by_hash.size() && (end < count || by_hash[end].first == by_hash[end - 1].first);
       ++end) {
    visit(*by_hash[end].second);
  }
  return end < by_hash.size() ? by_hash[end].first : 0;
}

/// Expired fields count towards the page's size, so that the work stays bounded however many there
/// are.
uint64_t scan_indexed(const Collection& all, uint64_t now_ms, uint64_t cursor, size_t count,
                      ElementVisitor visit) {
  std::string start;
  ByteWriter(&start).sortable(cursor);
  State page;
  uint64_t next_cursor = 0;
  std::optional<uint64_t> last_hash;
  all.primary().visit(all.primary().lower_bound(start), [&](const Sibling& element) {
    const uint64_t hash = scan_hash(element_of(element).name);
    if (std::exchange(last_hash, hash) != hash && count-- == 0) {
      next_cursor = hash;
      return false;
    }
    page.siblings.push_back(element);
    return true;
  });
  sort_by_dot({page.siblings.data(), page.siblings.size()});
  scan_page(newest_elements(page, all.type(), now_ms), cursor, SIZE_MAX, visit);
  return next_cursor;
}

/// Returns the position of the named element, or 0 if there is none.
Stamp position_of_name(const std::vector<Element>& all, std::string_view name) {
  const auto found = std::ranges::find(all, name, &Element::name);
  return found != all.end() ? found->position : 0;
}

bool replace_seen_versions(Key& key, uint8_t type, const Element& element, bool puts, State* state,
                           const MutationLimits& limits) {
  const std::string_view name = element.name;
  const uint64_t now_ms = key.now_ms();
  const ExpiryTimes expiry(*state);
  const auto is_version = [&](const Sibling& sibling) {
    return sibling.type == type && element_of(sibling).name == name &&
           expiry.is_alive(sibling, now_ms);
  };
  const auto is_replaced = [&](const Sibling& sibling) {
    return is_version(sibling) && key.client_context().covered.covers(sibling.dot);
  };
  auto& siblings = state->siblings;
  const bool replaces = std::ranges::any_of(siblings, is_replaced);
  // Merging replicas can leave a field with more concurrent versions than the limit, so reject only
  // writes that would add yet another.
  const auto versions = static_cast<size_t>(std::ranges::count_if(siblings, is_version));
  if (puts && !replaces && versions >= limits.siblings_max) {
    key.fail(sibling_error(OutcomeCode::kTooManySiblings, limits.siblings_max, versions + 1));
    return false;
  }
  if (puts && !has_room_for(key, type, {&element, 1}, *state, limits)) {
    return false;
  }
  const Stamp position = puts && keeps_order(type, *state, limits)
                             ? position_of_name(data_type(type).elements(*state, now_ms), name)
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
          return one.is_register && one.type == type;
        });
    state->siblings.push_back(new_element(type, {name, element.value, position}));
    state->siblings.back().is_register = knows_type;  // See resolve_key_conflicts().
  }
  return puts || replaces;
}

}  // namespace

size_t NamedElements::size() {
  if (const Collection* all = key_.indexes(type_)) {
    return all->count_at(key_.now_ms());
  }
  return data_type(type_).count(key_.read(type_, kSelectAll).state(), key_.now_ms());
}

void NamedElements::visit(ElementVisitor visit) {
  const DataType& type = data_type(type_);
  if (const Collection* all = key_.indexes(type_);
      all != nullptr && type.visit_indexed(*all, visit)) {
    return;
  }
  const KeyPart part =
      key_.read(type_, [](CollectionSubset& some) { return some.add_all_alive(); });
  for (const Element& element : type.ordered_elements(part.state(), key_.now_ms())) {
    visit(element);
  }
}

void NamedElements::find(Names names, FunctionRef<void(std::optional<std::string_view>)> visit) {
  const KeyPart part =
      key_.read(type_, [&](CollectionSubset& some) { return some.add_names(names); });
  const auto results = Elements(part.state(), type_, key_.now_ms()).find(names);
  ReplySize size;
  for (const auto& found : results) {
    size.add(found ? found->value.size() : 0);
  }
  if (size.admit(key_)) {
    for (const auto& found : results) {
      visit(found ? std::optional(found->value) : std::nullopt);
    }
  }
}

std::optional<size_t> NamedElements::value_size(std::string_view name) {
  const KeyPart part = key_.read(type_, [&](CollectionSubset& some) {
    return some.add_names({&name, 1});
  });
  const auto found = Elements(part.state(), type_, key_.now_ms()).find(name);
  return found ? std::optional(found->value.size()) : std::nullopt;
}

void NamedElements::pick(int64_t count, uint64_t seed, ElementVisitor visit) {
  const uint64_t now_ms = key_.now_ms();
  const uint64_t wanted =
      count < 0 ? 0 - static_cast<uint64_t>(count) : static_cast<uint64_t>(count);
  const Collection* all = key_.indexes(type_);
  if (!key_.holds(type_) ||
      (count < 0 && all != nullptr && pick_indexed(*all, now_ms, wanted, seed, visit))) {
    return;
  }
  const KeyPart part =
      key_.read(type_, [&](CollectionSubset& some) { return some.add_random(count, seed); });
  if (count >= 0) {
    std::ranges::for_each(pick_distinct(type_, part.state(), now_ms, wanted, seed), visit);
  } else if (const auto elements = data_type(type_).elements(part.state(), now_ms);
             !elements.empty()) {
    pick_repeatedly(key_, elements, wanted, seed, visit);
  }
}

uint64_t NamedElements::scan(uint64_t cursor, size_t count, ElementVisitor visit) {
  const uint64_t now_ms = key_.now_ms();
  if (const Collection* all = key_.indexes(type_); all != nullptr && !may_be_one_scan_page(*all)) {
    return scan_indexed(*all, now_ms, cursor, count, visit);
  }
  const DataType& type = data_type(type_);
  const KeyPart part = key_.read(type_, kSelectAll);
  const std::vector<Element> all = type.ordered_elements(part.state(), now_ms);
  if (all.size() > kPackedElementsMax &&
      type.object_encoding(part.state(), now_ms) == type.traits().encoding) {
    return scan_page(all, cursor, count, visit);
  }
  for (const Element& element : all) {
    if (scan_hash(element.name) >= cursor) {
      visit(element);
    }
  }
  return 0;
}

size_t NamedElements::put(std::span<const Element> elements) {
  size_t added = 0;
  key_.write({type_, [&](CollectionSubset& some) { return some.add_names_of(elements); },
              [&](State* state, const MutationLimits& limits) {
                if (!has_room_for(key_, type_, elements, *state, limits)) {
                  return false;
                }
                added = put_elements(state, type_, elements, key_.now_ms(),
                                     keeps_order(type_, *state, limits));
                return true;
              }});
  return added;
}

size_t NamedElements::remove(Names names) {
  size_t removed = 0;
  key_.write({type_, [&](CollectionSubset& some) { return some.add_names(names); },
              [&](State* state, const MutationLimits&) {
                removed = remove_elements(state, type_, names, key_.now_ms());
                return removed > 0;
              }});
  return removed;
}

bool NamedElements::take_random(int64_t count, uint64_t seed, ElementVisitor visit) {
  return key_.write({type_, [&](CollectionSubset& some) { return some.add_random(count, seed); },
                     [&](State* state, const MutationLimits&) {
                       const std::vector<Element> taken = pick_distinct(
                           type_, *state, key_.now_ms(), static_cast<size_t>(count), seed);
                       take_elements(type_, taken, visit, state, key_.now_ms());
                       return !taken.empty();
                     }});
}

void replace_versions(Key& key, std::string_view name, std::optional<std::string_view> value) {
  const uint8_t type = key.shown() != nullptr ? key.shown()->type : kTypeHash;
  const TypeTraits& traits = data_type(type).traits();
  std::string parsed(traits.has_values ? value.value_or("") : "");
  key.fail(!traits.has_fields ? OutcomeCode::kWrongType
           : value            ? data_type(type).parse_value(&parsed)
                              : OutcomeCode::kOk);
  key.write(
      {type,
       [&](CollectionSubset& some) {
         return some.add_names({&name, 1});
       },
       [&](State* state, const MutationLimits& limits) {
         return replace_seen_versions(key, type, {name, parsed}, value.has_value(), state, limits);
       }});
}

bool keeps_order(uint8_t type, const State& state, const MutationLimits& limits) {
  // Up to half of the entries may be field TTLs, so halving gives a lower bound on the elements.
  const size_t size = (limits.omitted.siblings + state.siblings.size()) / 2;
  const size_t size_max = data_type(type).traits().ordered_elements_max;
  return size_max != 0 && size <= size_max;
}

bool has_room_for(Key& key, uint8_t type, std::span<const Element> added, const State& state,
                  const MutationLimits& limits) {
  size_t bytes = limits.omitted.bytes + value_bytes(state);
  for (const Element& element : added) {
    bytes += element.name.size() + element.value.size();
  }
  if (bytes > limits.value_bytes_max) {
    key.fail(OutcomeCode::kTooLong);
    return false;
  }
  const size_t size_max = data_type(type).traits().elements_max;
  if (limits.omitted.count + state.siblings.size() + added.size() <= size_max) {
    return true;
  }
  // That estimate assumed that every element is new, so count exactly on a copy. A collection can
  // already be above the limit if both sides of a network partition added to it. Writes that do not
  // make it larger are still allowed.
  State changed = state;
  if (put_elements(&changed, type, added, key.now_ms()) > 0 &&
      Elements(changed, type, key.now_ms()).size() + limits.omitted.count > size_max) {
    key.fail(OutcomeCode::kTooManyElements);
    return false;
  }
  return true;
}

void take_elements(uint8_t type, std::span<const Element> taken, ElementVisitor visit, State* state,
                   uint64_t now_ms) {
  std::vector<std::string> names;  // Copy the names, because removing the elements frees them.
  names.reserve(taken.size());
  for (const Element& element : taken) {
    visit(element);
    names.emplace_back(element.name);
  }
  const std::vector<std::string_view> views(names.begin(), names.end());
  remove_elements(state, type, views, now_ms);
}

}  // namespace kindred::types
