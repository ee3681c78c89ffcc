#include "replication/types/collections/collection.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "replication/base/assert.h"
#include "replication/base/bytes.h"
#include "replication/types/string/chunks.h"

namespace kindred::types {

namespace {

/// The first byte of encoded locators, which distinguishes an empty list from an unknown one.
constexpr char kLocatorsFormat = 1;

/// Returns the type of the state's first element, or kTypeExpiryMarker if it has none.
uint8_t first_element_type(const State& state) {
  const auto first = std::ranges::find_if(
      state.siblings, [](const Sibling& sibling) { return sibling.type != kTypeExpiryMarker; });
  return first == state.siblings.end() ? kTypeExpiryMarker : first->type;
}

size_t random_rank(size_t size, uint64_t* random_state) {
  // This is Knuth's MMIX generator.
  *random_state = *random_state * 0x5851f42d4c957f2dULL + 0x14057b7ef767814fULL;
  return static_cast<size_t>((*random_state >> 17) % size);
}

/// Returns the element that clients see of a name. Its dot is zero if there is none.
Sibling visible_version(const Collection& all, std::string_view name, uint64_t now_ms) {
  return all.resolve_counter(name).shown(now_ms).value_or(Sibling());
}

constexpr uint64_t kOrphanMs = kRetiredFieldMs - 1;

/// Returns the time by which the field is sorted, or 0 if it has no entry.
uint64_t indexed_ms(const ResolvedField& field) {
  return field.expire_at_ms() != 0 && !field.has_versions() ? kOrphanMs : field.expire_at_ms();
}

std::string expiry_key(uint64_t at_ms, const Dot& record) {
  std::string key;
  for (const uint64_t number : {at_ms, record.stamp, record.actor}) {
    ByteWriter(&key).sortable(number);
  }
  return key;
}

uint64_t expiry_at_rank(const pages::ElementTree& tree, size_t rank) {
  return __builtin_bswap64(ByteReader(tree.key_at(rank)).u64());
}

void count_inserted(uint64_t at_ms, FieldExpiryIndex* index) {
  if (at_ms <= kRetiredFieldMs) {
    ++(at_ms == kOrphanMs ? index->orphans : index->retired);
  } else {
    index->first_ms = earlier_expiry(index->first_ms, at_ms);
    index->last_ms = std::max(index->last_ms, at_ms);
  }
}

void count_erased(uint64_t at_ms, const pages::ElementTree& tree, FieldExpiryIndex* index) {
  if (at_ms <= kRetiredFieldMs) {
    --(at_ms == kOrphanMs ? index->orphans : index->retired);
  } else if (tree.size() == index->leftovers()) {
    index->first_ms = index->last_ms = 0;
  } else if (at_ms == index->first_ms) {
    index->first_ms = expiry_at_rank(tree, index->leftovers());
  } else if (at_ms == index->last_ms) {
    index->last_ms = expiry_at_rank(tree, tree.size() - 1);
  }
}

}  // namespace

size_t FieldExpiryIndex::first_unexpired(const pages::ElementTree& tree, uint64_t now_ms) const {
  if (first_ms == 0 || now_ms < first_ms) {
    return leftovers();
  }
  return now_ms >= last_ms ? tree.size() : tree.lower_bound(expiry_key(now_ms + 1, Dot()));
}

void FieldExpiryIndex::update(std::string_view name, const ResolvedField& before,
                              const ResolvedField& after, pages::ElementTree* tree) {
  const uint64_t old_ms = indexed_ms(before);
  const uint64_t new_ms = indexed_ms(after);
  if (old_ms == new_ms && before.record() == after.record()) {
    return;
  }
  if (old_ms != 0) {
    tree->erase(expiry_key(old_ms, before.record()), before.record());
    count_erased(old_ms, *tree, this);
  }
  if (new_ms != 0) {
    tree->insert(expiry_key(new_ms, after.record()),
                 {.dot = after.record(), .value = Value::borrowed(name)});
    count_inserted(new_ms, this);
  }
}

bool Collection::should_page(const State& state, const PagingLimits& limits) {
  if (state.siblings.size() < 2) {
    return false;
  }
  const KeySize size = kindred::key_size(state);
  // Even a few chunks can stand for a very long string, so they are always paged.
  const bool is_large = size.type == kTypeChunk || size.elements >= limits.elements_min ||
                        (size.elements > 1 && size.bytes >= limits.bytes_min);
  return is_large && data_type(size.type).is_collection() &&
         std::ranges::all_of(state.siblings, [&size](const Sibling& sibling) {
           return sibling.is_register &&
                  (sibling.type == size.type || sibling.type == kTypeExpiryMarker);
         });
}

bool Collection::should_pack(const PagingLimits& limits) const {
  return primary_.size() == 0 ||
         (type() != kTypeChunk && primary_.size() < limits.elements_min / 2 &&
          value_bytes_ < limits.bytes_min / 2);
}

Collection::Collection(uint8_t type, const pages::PageLimits& limits)
    : type_(&data_type(type)), primary_(type, limits), secondary_(type, limits) {}

Collection::Collection(const State& state, const pages::PageLimits& limits)
    : Collection(first_element_type(state), limits) {
  KINDRED_ASSERT(type_->is_collection(), "Only a state with elements is paged.");
  head_.context = state.context;
  head_.floor = state.floor;
  pages::charge_work(state.siblings.size());
  // Inserting in key order fills each page before starting the next.
  std::vector<std::pair<std::string, const Sibling*>> sorted;
  sorted.reserve(state.siblings.size());
  for (const Sibling& sibling : state.siblings) {
    sorted.emplace_back(sibling.type == type() ? type_->primary_key(sibling) : "", &sibling);
  }
  std::ranges::sort(sorted);
  for (const auto& [key, sibling] : sorted) {
    add(*sibling);
  }
}

bool Collection::has_same_origin(const Collection& other) const {
  return file() == other.file() && (file() == 0 || snapshot_->save() == other.snapshot_->save());
}

KeySize Collection::key_size() const {
  return {value_bytes_, static_cast<uint32_t>(primary_.size()), type()};
}

Digest Collection::digest() const {
  return digest_of_many(head_.context, head_.floor, sum_of_dots());
}

uint64_t Collection::sum_of_dots() const {
  uint64_t sum = primary_.root().sum;
  for (const Sibling& marker : expiry_markers_) {
    sum += digest_of(marker.dot);
  }
  return sum;
}

Dot Collection::highest_dot() const {
  return std::max({head_.floor, primary_.root().newest,
                   expiry_markers_.empty() ? Dot() : expiry_markers_.back().dot});
}

State Collection::full_state() const {
  pages::charge_work(size(), value_bytes_);
  State state = head_;
  state.siblings.reserve(size());
  state.siblings.assign(expiry_markers_.begin(), expiry_markers_.end());
  primary_.visit(0, [&state](const Sibling& element) {
    state.siblings.push_back(element);
    return true;
  });
  sort_by_dot({state.siblings.data(), state.siblings.size()});
  return state;
}

State Collection::part_with(std::span<const std::string_view> names) const {
  State state = head_;
  Siblings& siblings = state.siblings = expiry_markers_;
  for (const std::string_view name : names) {
    pages::charge_work(0, name.size());
    visit_versions(name, [&siblings](const Sibling& version) { siblings.push_back(version); });
  }
  sort_by_dot({siblings.data(), siblings.size()});
  siblings.erase(std::unique(siblings.begin(), siblings.end()), siblings.end());
  return state;
}

State Collection::expiring_fields(size_t first, size_t count) const {
  const std::vector<Sibling> entries = secondary_.range(first, count);
  std::vector<std::string_view> names;
  names.reserve(entries.size());
  for (const Sibling& entry : entries) {
    names.push_back(entry.value.bytes());
  }
  return part_with(names);
}

Sibling Collection::random_element(uint64_t now_ms, uint64_t* random_state) const {
  if (has_field_ttls()) {
    const size_t rank = field_expiries_.first_unexpired(secondary_, now_ms) +
                        random_rank(count_at(now_ms), random_state);
    if (rank < secondary_.size()) {
      return visible_version(*this, secondary_.at(rank).value.bytes(), now_ms);
    }
  }
  // Only the elements without a TTL remain to choose from.
  while (true) {
    Sibling element = primary_.at(random_rank(primary_.size(), random_state));
    const std::string_view name = element_of(element).name;
    if (has_field_ttls() && (is_ttl_record(element) || resolve_field(name).expire_at_ms() != 0)) {
      continue;
    }
    if (has_no_hidden_versions()) {
      return element;
    }
    if (Sibling shown = visible_version(*this, name, now_ms); shown.dot == element.dot) {
      return shown;
    }
  }
}

State Collection::summary() const {
  State state = head_;
  state.siblings = expiry_markers_;
  const Dot ends[] = {primary_.root().oldest, primary_.root().newest};
  for (const Dot& dot : std::span(ends).first(std::min<size_t>(primary_.size(), 2))) {
    state.siblings.push_back({.dot = dot,
                              .value = dot == head_.floor ? chunk_header_ : Value(),
                              .type = type(),
                              .is_register = true});
  }
  if (has_counters() && count_ == 0) {
    for (size_t i = expiry_markers_.size(); i < state.siblings.size(); ++i) {
      state.siblings[i].value = new_counter_record(type(), {}).value;  // Clients see no reset.
    }
  }
  if (has_field_ttls()) {
    const FieldExpiryIndex& fields = field_expiries_;
    state.siblings[expiry_markers_.size()].expire_at_ms =
        fields.leftovers() > 0 ? kRetiredFieldMs : fields.first_ms;
    state.siblings.back().expire_at_ms =
        persistent_fields() > 0 ? 0 : std::max(fields.last_ms, kRetiredFieldMs);
  }
  if (expiry_markers_.size() > 1) {
    // An overruled marker could expire both ends, but not the elements between them. It therefore
    // gets an empty window, and only says when ElementExpirer has to look at the elements.
    const ExpiryTimes times = expiry_times();
    for (Sibling& one : state.siblings) {
      one.ttl_stamp = times.is_overruled(one) ? stamp_at_ms(one.expire_at_ms) : one.ttl_stamp;
    }
  }
  sort_by_dot({state.siblings.data(), state.siblings.size()});
  return state;
}

ExpiryTimes Collection::expiry_times() const {
  State markers;
  markers.siblings = expiry_markers_;
  return ExpiryTimes(markers);
}

bool Collection::has_passed_expiry(uint64_t now_ms) const {
  if (type() == kTypeChunk) {
    return is_fully_expired(now_ms);
  }
  if (std::ranges::none_of(expiry_markers_,
                           [now_ms](const Sibling& marker) { return marker.expired(now_ms); })) {
    return false;
  }
  const ExpiryTimes times = expiry_times();
  return times.last_passed_expiry_ms(now_ms) != 0 ||
         (times.overruled_expiry_ms() != 0 && times.overruled_expiry_ms() <= now_ms);
}

bool Collection::is_fully_expired(uint64_t now_ms) const {
  if (type() == kTypeChunk) {
    return !summary().has_live_sibling(now_ms);  // A string expires as a whole.
  }
  return has_passed_expiry(now_ms) &&
         stamp_unix_ms(primary_.root().newest.stamp) < expiry_times().last_passed_expiry_ms(now_ms);
}

std::optional<Sibling> Collection::shown(uint64_t now_ms) const {
  const bool have_all_fields_expired =
      has_field_ttls() && persistent_fields() == 0 && field_expiries_.last_ms <= now_ms;
  if (primary_.size() == 0 || have_all_fields_expired || (has_counters() && count_ == 0)) {
    return std::nullopt;
  }
  return Sibling{highest_dot(), expiry_times().next_expiry_ms(now_ms), Value(), type(),
                 /*is_register=*/true};
}

size_t Collection::count_at(uint64_t now_ms) const {
  return count_ + field_expiries_.orphans - field_expiries_.first_unexpired(secondary_, now_ms);
}

bool Collection::can_merge(const State& state) const {
  return std::ranges::all_of(state.siblings, [this](const Sibling& sibling) {
    return sibling.is_register &&
           (sibling.type == type() || sibling.type == kTypeExpiryMarker || !is_unseen(sibling.dot));
  });
}

bool Collection::is_replaced_by(const State& state) const {
  const bool knows_all = includes_context(state.context, head_.context);
  return (knows_all || state.floor > highest_dot()) &&
         std::ranges::none_of(state.siblings,
                              [this](const Sibling& one) { return head_.context.covers(one.dot); });
}

bool Collection::is_covered_by(const CausalContext& context) const {
  const auto covers = [&](const Dot& dot) { return context.covers(dot); };
  const auto covers_writer = [&](const auto& writer) {
    return context.stamp_of(writer.first) >= head_.context.stamp_of(writer.first);
  };
  return std::ranges::all_of(writers_, covers_writer) &&
         std::ranges::all_of(head_.context.dots(), covers) &&
         std::ranges::all_of(expiry_markers_, covers, &Sibling::dot);
}

bool Collection::prune(std::span<const ActorId> in_use) {
  std::vector<ActorId> kept(in_use.begin(), in_use.end());
  for (const auto& [actor, elements] : writers_) {
    kept.push_back(actor);
  }
  for (const Sibling& marker : expiry_markers_) {
    kept.push_back(marker.dot.actor);
  }
  std::ranges::sort(kept);
  return kindred::prune(head_, kept);
}

void Collection::visit_versions(std::string_view name,
                                const std::function<void(const Sibling&)>& visit) const {
  primary_.visit_key(type_->name_key(name), [&](const Sibling& element) {
    if (type_->decode(element).name == name) {
      visit(element);
    }
    return true;
  });
}

ResolvedField Collection::resolve_field(std::string_view name) const {
  ResolvedField field;
  visit_versions(name, [&field](const Sibling& sibling) { field.add(sibling); });
  return field;
}

NamedCounter Collection::resolve_counter(std::string_view name) const {
  NamedCounter counter(type(), name);
  visit_versions(name, [&counter](const Sibling& sibling) { counter.add(sibling); });
  return counter;
}

void Collection::add(const Sibling& sibling) {
  if (sibling.type == kTypeExpiryMarker) {
    const auto later = std::ranges::find_if(
        expiry_markers_, [&](const Sibling& marker) { return marker.dot > sibling.dot; });
    expiry_markers_.insert(later, sibling)->value = Value::copied(sibling.value.bytes());
    return;
  }
  const std::string key = type_->primary_key(sibling);
  account_for(sibling, newest_version(sibling, key), /*is_added=*/true);
  primary_.insert(key, sibling);
  // The header of a newer string has a higher key.
  if (ChunkHeader::is_header(sibling) && sibling.value.bytes() > chunk_header_.bytes()) {
    chunk_header_ = Value::copied(sibling.value.bytes());
  }
}

void Collection::remove(const Sibling& sibling) {
  if (sibling.type == kTypeExpiryMarker) {
    const auto marker = std::ranges::find(expiry_markers_, sibling.dot, &Sibling::dot);
    KINDRED_ASSERT(marker != expiry_markers_.end(), "Only a stored TTL marker is removed.");
    expiry_markers_.erase(marker);
    return;
  }
  const std::string key = type_->primary_key(sibling);
  primary_.erase(key, sibling.dot);
  account_for(sibling, hidden_ > 0 ? newest_version(sibling, key) : std::nullopt,
              /*is_added=*/false);
}

std::optional<Sibling> Collection::newest_version(const Sibling& element,
                                                  std::string_view key) const {
  std::optional<Sibling> newest;
  primary_.visit_key(key, [&](const Sibling& other) {
    if (type_->is_same_element(element, other) && !is_counter_record(element) &&
        !is_counter_record(other)) {
      newest = other;
    }
    return !newest;
  });
  return newest;
}

void Collection::account_for(const Sibling& element, const std::optional<Sibling>& rival,
                             bool is_added) {
  const auto adjust = [is_added](uint64_t& total, uint64_t amount) {
    total = is_added ? total + amount : total - amount;
  };
  adjust(value_bytes_, element.value.size());
  count_writer(element.dot.actor, is_added);
  if (const bool is_record = is_ttl_record(element); is_record || has_field_ttls()) {
    adjust(field_expiries_.records, is_record ? 1 : 0);
    update_field_expiry(element, is_added);
  }
  if (const bool is_record = is_counter_record(element); is_record || has_counters()) {
    adjust(counter_records_, is_record ? 1 : 0);
    adjust(hidden_, rival ? 1 : 0);
    return account_for_counter(element, is_added);
  }
  if (!rival) {
    adjust(count_, type_->is_counted(element) ? 1 : 0);
    update_secondary(element, is_added);
    return;
  }
  adjust(hidden_, 1);
  if (element.dot > rival->dot) {
    update_secondary(element, is_added);
    update_secondary(*rival, !is_added);
  }
}

void Collection::account_for_counter(const Sibling& element, bool is_added) {
  const NamedCounter without = resolve_counter(type_->identity(element));
  NamedCounter with = without;
  with.add(element);
  const NamedCounter& before = is_added ? without : with;
  const NamedCounter& after = is_added ? with : without;
  foldable_counters_ += after.counter().needs_folding() ? 1 : 0;
  foldable_counters_ -= before.counter().needs_folding() ? 1 : 0;
  // Neither a score nor whether a name is counted depends on the time.
  if (const std::optional<Sibling> shown = before.shown(0)) {
    --count_;
    update_secondary(*shown, /*is_added=*/false);
  }
  if (const std::optional<Sibling> shown = after.shown(0)) {
    ++count_;
    update_secondary(*shown, /*is_added=*/true);
  }
}

void Collection::update_secondary(const Sibling& element, bool is_added) {
  if (const std::string key = type_->secondary_key(element); !key.empty()) {
    is_added ? secondary_.insert(key, element) : secondary_.erase(key, element.dot);
  }
}

void Collection::update_field_expiry(const Sibling& element, bool is_added) {
  const std::string_view name = field_name_of(element);
  const ResolvedField without = resolve_field(name);
  ResolvedField with = without;
  with.add(element);
  field_expiries_.update(name, is_added ? without : with, is_added ? with : without, &secondary_);
}

void Collection::count_writer(ActorId actor, bool is_added) {
  const auto writer = std::ranges::find(writers_, actor, &std::pair<ActorId, uint64_t>::first);
  if (writer == writers_.end()) {
    writers_.emplace_back(actor, 1);
  } else if (is_added) {
    ++writer->second;
  } else if (--writer->second == 0) {
    writers_.erase(writer);
  }
}

void Collection::remove_older_than(const Dot& dot) {
  const auto remove_if_older = [&](const Sibling& sibling) {
    if (sibling.dot < dot) {
      remove(sibling);
    }
    return true;
  };
  const Collection before = *this;
  std::ranges::for_each(before.expiry_markers_, remove_if_older);
  before.primary_.visit_dots(Dot(), dot, remove_if_older);
}

void Collection::join_head(const State& other) {
  head_.context.join(other.context);
  if (other.floor > head_.floor) {
    head_.floor = other.floor;
    remove_older_than(head_.floor);
  }
  // This is the rule of resolve_key_conflicts().
  const auto is_void = [this](const Sibling& marker) {
    return is_end_marker(marker) && type() != kTypeChunk && primary_.size() > 0 &&
           primary_.root().oldest < marker.dot;
  };
  expiry_markers_.erase(std::remove_if(expiry_markers_.begin(), expiry_markers_.end(), is_void),
                        expiry_markers_.end());
}

/// Returns the elements and TTL markers of this collection that the delta removes.
std::vector<Sibling> Collection::find_removed(const State& change,
                                              std::string_view locators) const {
  pages::charge_work(change.context.dots().size());
  std::set<Dot> wanted;
  for (const Dot& dot : change.context.dots()) {
    if (change.find(dot) == nullptr && head_.context.covers(dot)) {
      wanted.insert(wanted.end(), dot);
    }
  }
  std::vector<Sibling> removed;
  const pages::ElementTree::Visitor take_if_wanted = [&](const Sibling& sibling) {
    if (wanted.erase(sibling.dot) > 0) {
      removed.push_back(sibling);
    }
    return !wanted.empty();
  };
  std::ranges::for_each(expiry_markers_, take_if_wanted);
  if (locators.starts_with(kLocatorsFormat)) {
    ByteReader reader(locators.substr(1));
    while (!wanted.empty() && !reader.at_end()) {
      primary_.visit_key(reader.sized(), take_if_wanted);
    }
    if (reader.ok()) {
      return removed;
    }
  }
  // An overwritten element has the key of its successor. Any others require a search.
  for (const Sibling& added : change.siblings) {
    if (!wanted.empty() && added.type == type()) {
      primary_.visit_key(type_->primary_key(added), take_if_wanted);
    }
  }
  if (!wanted.empty()) {
    primary_.visit_dots(Dot(*wanted.begin()), Dot(*wanted.rbegin()), take_if_wanted);
  }
  return removed;
}

void Collection::join(const State& change, std::string_view locators) {
  for (const Sibling& sibling : find_removed(change, locators)) {
    remove(sibling);
  }
  for (const Sibling& sibling : change.siblings) {
    if (is_unseen(sibling.dot) && !(sibling.dot < change.floor)) {
      add(sibling);
    }
  }
  join_head(change);
}

std::string locators_of(std::span<const Sibling> removed) {
  std::string locators(1, kLocatorsFormat);
  for (const Sibling& sibling : removed) {
    if (sibling.type != kTypeExpiryMarker) {
      ByteWriter(&locators).sized(data_type(sibling.type).primary_key(sibling));
    }
  }
  return locators;
}

void sort_by_dot(std::span<Sibling> siblings) {
  std::ranges::sort(siblings, {}, &Sibling::dot);
}

}  // namespace kindred::types
