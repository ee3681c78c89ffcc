#include "replication/types/collections/named_elements.h"

#include <algorithm>
#include <set>
#include <utility>

#include "replication/base/bytes.h"
#include "replication/base/small_vector.h"
#include "replication/ports/large_ports.h"
#include "replication/types/collections/collection.h"
#include "replication/types/data_type.h"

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
std::vector<Element> pick_distinct(const Elements& elements, uint64_t now_ms, size_t wanted,
                                   uint64_t seed) {
  std::vector<Element> all;
  // Sampling would take long to find the last few elements of a large share.
  if (elements.paged() != nullptr && wanted <= elements.size() / 2) {
    for (std::set<Dot> picked; all.size() < wanted;) {
      const Sibling element = elements.paged()->random_element(now_ms, &seed);
      if (picked.insert(element.dot).second) {
        all.push_back(elements.keep(element));
      }
    }
    return all;
  }
  all = wanted > 1 ? elements.type().ordered_elements(elements.state(), now_ms) : elements.all();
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
    picked.push_back(all.random_element(now_ms, &seed));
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
  if (all.has_counters()) {
    page = with_counters_resolved(page, now_ms);
  }
  scan_page(newest_elements(page, all.type(), now_ms), cursor, SIZE_MAX, visit);
  return next_cursor;
}

/// Returns false if the size of a paged collection rules out Redis's compact encodings.
bool may_be_compact(const Collection& all) {
  constexpr size_t kStoredBytesMax = kPositionFieldBytes + 1 + 2 * kListpackItemBytesMax;
  return all.value_bytes() <= kListpackBytesMax ||
         (all.count() <= kCompactElementsMax &&
          (all.has_counters() || all.value_bytes() <= all.size() * kStoredBytesMax));
}

/// Returns false if a paged collection is certainly too large for a scan to ignore COUNT.
bool may_be_one_scan_page(const Collection& all) {
  return all.count() <= kPackedElementsMax ||
         (all.count() <= kCompactElementsMax && may_be_compact(all));
}

/// Returns whether an element that is known to have the editor's type remains after the edit.
bool keeps_typed_element(const ElementEditor& editor) {
  return editor.paged() != nullptr ||
         std::ranges::any_of(editor.state().siblings, [&editor](const Sibling& one) {
           return one.is_register && one.type == editor.type().tag() &&
                  !editor.removed().contains(one.dot);
         });
}

bool replace_seen_versions(Key& key, Element element, bool puts, ElementEditor& editor,
                           const MutationLimits& limits) {
  size_t versions = 0;
  bool replaces = false;
  ResolvedField field;
  editor.visit_versions(element.name, [&](const Sibling& version, bool is_alive) {
    field.add(version);
    if (is_alive && versions++ == 0) {
      element.position = editor.inherited_position(version);
    }
    if (is_alive && key.operation().context.covered.covers(version.dot)) {
      editor.erase_version(version);
      replaces = true;
    }
  });
  if (!puts) {
    return replaces;
  }
  // Merging replicas can leave a field with more concurrent versions than the limit, so reject only
  // writes that would add yet another.
  if (!replaces && versions >= limits.siblings_max) {
    key.fail(sibling_error(OutcomeCode::kTooManySiblings, limits.siblings_max, versions + 1));
    return false;
  }
  if (!has_room_for(key, {&element, 1}, editor, limits)) {
    return false;
  }
  // Increments would be added to the new version, so their sum becomes a version of its own.
  if (const std::optional<Element> sum =
          editor.is_counter(element.name) && !replaces ? editor.find(element.name) : std::nullopt) {
    editor.put({&*sum, 1});
  }
  // A new version has no TTL, so expired versions of the field would reappear beside it.
  editor.visit_versions(element.name, [&](const Sibling& version, bool) {
    if (is_ttl_record(version) || !field.is_alive(key.now_ms()) ||
        editor.is_counter(element.name)) {
      editor.erase_version(version);
    }
  });
  Sibling written = new_element(editor.type().tag(), element);
  // See resolve_key_conflicts().
  written.is_register = !limits.is_hint || keeps_typed_element(editor);
  editor.add(std::move(written));
  return true;
}

}  // namespace

void NamedElements::find(Names names, FunctionRef<void(std::optional<std::string_view>)> visit) {
  const Elements elements = key_.read(type_);
  boost::container::small_vector<std::optional<std::string_view>, 4> values;
  ReplySize size;
  for (const std::string_view name : names) {
    const std::optional<Element> found = elements.find(name);
    values.push_back(found ? std::optional(found->value) : std::nullopt);
    size.add(found ? found->value.size() : 0);
  }
  if (size.admit(key_)) {
    std::ranges::for_each(values, visit);
  }
}

std::optional<size_t> NamedElements::value_size(std::string_view name) {
  const Elements elements = key_.read(type_);
  const std::optional<Element> found = elements.find(name);
  return found ? std::optional(found->value.size()) : std::nullopt;
}

void NamedElements::pick(int64_t count, uint64_t seed, ElementVisitor visit) {
  const uint64_t now_ms = key_.now_ms();
  const uint64_t wanted =
      count < 0 ? 0 - static_cast<uint64_t>(count) : static_cast<uint64_t>(count);
  const Elements elements = key_.read(type_);
  if (count >= 0) {
    std::ranges::for_each(pick_distinct(elements, now_ms, wanted, seed), visit);
  } else if (elements.paged() == nullptr ||
             !pick_indexed(*elements.paged(), now_ms, wanted, seed, visit)) {
    if (const std::vector<Element> all = elements.all(); !all.empty()) {
      pick_repeatedly(key_, all, wanted, seed, visit);
    }
  }
}

uint64_t NamedElements::scan(uint64_t cursor, size_t count, ElementVisitor visit) {
  const uint64_t now_ms = key_.now_ms();
  const Elements elements = key_.read(type_);
  if (const Collection* all = elements.paged(); all != nullptr && !may_be_one_scan_page(*all)) {
    return scan_indexed(*all, now_ms, cursor, count, visit);
  }
  const DataType& type = elements.type();
  const std::vector<Element> all = type.ordered_elements(elements.state(), now_ms);
  if (all.size() > kPackedElementsMax &&
      type.object_encoding(elements.state(), now_ms) == type.traits().encoding) {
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
  key_.write(type_, [&](ElementEditor& editor, const MutationLimits& limits) {
    if (!has_room_for(key_, elements, editor, limits)) {
      return false;
    }
    added = editor.put(elements);
    return true;
  });
  return added;
}

size_t NamedElements::remove(Names names) {
  size_t removed = 0;
  key_.write(type_, [&](ElementEditor& editor, const MutationLimits&) {
    for (const std::string_view name : names) {
      removed += editor.erase(name) ? 1 : 0;
    }
    return removed > 0;
  });
  return removed;
}

bool NamedElements::take_random(int64_t count, uint64_t seed, ElementVisitor visit) {
  return key_.write(type_, [&](ElementEditor& editor, const MutationLimits&) {
    const std::vector<Element> taken =
        pick_distinct(editor, key_.now_ms(), static_cast<size_t>(count), seed);
    for (const Element& element : taken) {
      visit(element);
      editor.erase(*element.stored);
    }
    return !taken.empty();
  });
}

void replace_versions(Key& key, std::string_view name, std::optional<std::string_view> value) {
  const uint8_t type = key.shown() != nullptr ? key.shown()->type : kTypeHash;
  const TypeTraits& traits = data_type(type).traits();
  std::string parsed(traits.has_values ? value.value_or("") : "");
  key.fail(!traits.has_fields ? OutcomeCode::kWrongType
           : value            ? data_type(type).parse_value(&parsed)
                              : OutcomeCode::kOk);
  key.write(type, [&](ElementEditor& editor, const MutationLimits& limits) {
    return replace_seen_versions(key, {name, parsed}, value.has_value(), editor, limits);
  });
}

bool has_room_for(Key& key, std::span<const Element> added, const Elements& elements,
                  const MutationLimits& limits) {
  const Collection* paged = elements.paged();
  // The fields of a large hash may remain for a while after all of them have expired.
  const bool has_expired =
      paged != nullptr && paged->has_field_ttls() && !paged->shown(key.now_ms());
  uint64_t bytes = has_expired ? 0 : elements.stored_bytes();
  for (const Element& element : added) {
    bytes += element.name.size() + element.value.size();
  }
  if (bytes > limits.value_bytes_max) {
    key.fail(OutcomeCode::kTooLong);
    return false;
  }
  const size_t size_max = elements.type().traits().elements_max;
  if ((paged != nullptr ? paged->count() : elements.stored_versions()) + added.size() <= size_max) {
    return true;
  }
  // That estimate assumed that every element is new, so count exactly. A collection can already be
  // above the limit if both sides of a network partition added to it. Writes that do not make it
  // larger are still allowed.
  std::set<std::string_view> new_names;
  for (const Element& element : added) {
    if (!elements.find(element.name)) {
      new_names.insert(element.name);
    }
  }
  if (!new_names.empty() && elements.size() + new_names.size() > size_max) {
    key.fail(OutcomeCode::kTooManyElements);
    return false;
  }
  return true;
}

std::string_view encoding_of(const Elements& elements, uint64_t now_ms) {
  return elements.paged() != nullptr && !may_be_compact(*elements.paged())
             ? elements.type().traits().encoding
             : elements.type().object_encoding(elements.state(), now_ms);
}

}  // namespace kindred::types
