#include "replication/types/collections/collection_subset.h"

#include <algorithm>
#include <utility>

#include "replication/pages/page_access.h"
#include "replication/types/collections/collection_type.h"
#include "replication/types/collections/elements.h"
#include "replication/types/execution/large_strings.h"
#include "replication/types/execution/read_answer.h"
#include "replication/types/outcomes.h"
#include "replication/types/string/string_read.h"

namespace kindred::types {

namespace {

using What = ElementRequest::What;

size_t random_rank(size_t size, uint64_t* random_state) {
  // This is Knuth's MMIX generator.
  *random_state = *random_state * 0x5851f42d4c957f2dULL + 0x14057b7ef767814fULL;
  return static_cast<size_t>((*random_state >> 17) % size);
}

/// Returns the newest version of a name. Its dot is zero if there is none.
Sibling visible_version(const Collection& all, std::string_view name) {
  Sibling newest;
  all.visit_versions(name, [&newest](const Sibling& version) {
    if (version.dot > newest.dot && !is_ttl_record(version)) {
      newest = version;
    }
  });
  return newest;
}

/// Returns a random one of the elements that clients see. There must be one, and it must have a
/// name.
Sibling random_element(const Collection& all, uint64_t now_ms, uint64_t* random_state) {
  if (all.has_field_ttls()) {
    const size_t rank = all.field_expiries().first_unexpired(all.secondary(), now_ms) +
                        random_rank(all.count_at(now_ms), random_state);
    if (rank < all.secondary().size()) {
      return visible_version(all, all.secondary().at(rank).value.bytes());
    }
  }
  // Only the elements without a TTL remain to choose from.
  while (true) {
    Sibling element = all.primary().at(random_rank(all.primary().size(), random_state));
    const std::string_view name = element_of(element).name;
    if (all.has_field_ttls() &&
        (is_ttl_record(element) || all.resolve_field(name).expire_at_ms() != 0)) {
      continue;
    }
    if (all.has_no_hidden_versions() || visible_version(all, name).dot == element.dot) {
      return element;
    }
  }
}

/// Answers a kPick with a negative count, which allows repetitions. Returns nullopt if the reply
/// would be larger than the collection.
std::optional<Outcome> pick_with_repetition(const Collection& all, const ElementRequest& request,
                                            uint64_t now_ms) {
  const uint64_t wanted = 0 - static_cast<uint64_t>(request.integer);
  std::vector<Sibling> picked;
  std::vector<Element> elements;
  uint64_t random_state = request.cursor;
  for (uint64_t bytes = 0; picked.size() < wanted; bytes += picked.back().value.size()) {
    if (wanted > all.count() || bytes > all.value_bytes()) {
      return std::nullopt;
    }
    elements.push_back(element_of(picked.emplace_back(random_element(all, now_ms, &random_state))));
  }
  return encode_element_reply(all.type(), elements);
}

std::optional<Outcome> read_from_indexes(const Collection& all, const ElementRequest& request,
                                         uint64_t now_ms) {
  const DataType& type = data_type(all.type());
  if (std::optional<Outcome> outcome = type.read_indexed(request, all, now_ms)) {
    return outcome;
  }
  if (request.what == What::kPick && request.integer < 0) {
    return pick_with_repetition(all, request, now_ms);
  }
  CollectionSubset subset(all, now_ms);
  if (!subset.add(request)) {
    return std::nullopt;
  }
  return type.read(request, subset.state(), now_ms, {.omitted = subset.omitted()});
}

/// Answers an ElementRequest or a StringQuery, or returns nullopt if that needs the full state.
std::optional<Outcome> answer_from_indexes(const Collection& all, std::string_view bytes,
                                           uint64_t now_ms) {
  if (ElementRequest request; is_element_request(bytes)) {
    if (!decode_request(bytes, &request) || request.writes()) {
      return std::nullopt;
    }
    return request.type == all.type() ? read_from_indexes(all, request, now_ms)
                                      : failure(OutcomeCode::kWrongType);
  }
  StringQuery query;
  if (!decode_string_query(bytes, &query)) {
    return std::nullopt;
  }
  switch (query.what) {
    case StringQuery::What::kSize:
      return size_outcome(all.count_at(now_ms), all.value_bytes());
    case StringQuery::What::kEncoding: {
      if (may_be_compact(all)) {
        return std::nullopt;
      }
      return value_outcome(data_type(all.type()).traits().encoding);
    }
    case StringQuery::What::kContents: {
      auto contents = read_from_indexes(all, contents_request(all.type()), now_ms);
      if (contents) {
        contents->integer = all.type();
      }
      return contents;
    }
    default:
      return failure(OutcomeCode::kWrongType);
  }
}

/// Executes DGET on a large collection; see read_collection(). Without loading all elements, the
/// context token for the client can be built only from the key's version vector. This therefore
/// returns nullopt if the vector is too long for a token or does not cover all known writes.
std::optional<Outcome> read_versions(const Collection& all, std::string_view query,
                                     uint64_t now_ms) {
  ElementRequest request;
  const CausalContext& known = all.head().context;
  if (!decode_request(query, &request) || all.has_passed_expiry(now_ms) ||
      all.size() == all.expiry_markers().size() || !known.dots().empty() ||
      known.vector().size() > kClientContextEntriesMax) {
    return std::nullopt;
  }
  request.type = all.type();
  const ElementRequest count{.what = What::kCount, .type = all.type()};
  std::optional<Outcome> outcome = read_from_indexes(all, count, now_ms);
  CollectionSubset subset(all, now_ms);
  if (!outcome || !subset.add(request)) {
    return std::nullopt;
  }
  outcome->is_answered = true;
  if (uint64_t seed = 0; all.has_field_ttls() && outcome->integer > 0) {
    // The newest element may have expired, so another one has to show the type.
    subset.add_element(random_element(all, now_ms, &seed));
  }
  outcome->state = subset.state();
  const Dot newest = all.primary().root().newest;
  if (!all.has_field_ttls() && outcome->state.find(newest) == nullptr) {
    Siblings& siblings = outcome->state.siblings;
    all.primary().visit_dots(newest, newest, [&siblings](const Sibling& element) {
      siblings.push_back(element);
      return false;
    });
    sort_by_dot({siblings.data(), siblings.size()});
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
    return true;  // A WRONGTYPE error or a replacement of the key needs no elements.
  }
  return data_type(all_.type()).select(request, this);
}

bool CollectionSubset::add_names(const ElementRequest& request, size_t first, size_t stride) {
  for (size_t i = first; i < request.arguments.size(); i += stride) {
    add_name(request.arguments[i]);
  }
  return true;
}

bool CollectionSubset::add_first_name(const ElementRequest& request) {
  return !request.arguments.empty() && add_names(request, 0, request.arguments.size());
}

/// Selects a hash field's versions together with its TTL records.
void CollectionSubset::add_field(std::string_view name) {
  ResolvedField added;
  all_.visit_versions(name, [&](const Sibling& sibling) {
    if (selected_.emplace(sibling.dot, sibling).second) {
      added.add(sibling);
    }
  });
  counted_ += added.is_alive(now_ms_) ? 1 : 0;
}

void CollectionSubset::add_expiring_fields(size_t first, size_t count) {
  for (const Sibling& entry : all_.secondary().range(first, count)) {
    add_field(entry.value.bytes());
  }
}

bool CollectionSubset::add_all_alive() {
  const size_t alive = all_.count_at(now_ms_);
  if (alive >= all_.count() / 4 || all_.persistent_fields() > 0) {
    return false;
  }
  add_expiring_fields(all_.secondary().size() - alive, alive);
  return true;
}

void CollectionSubset::add_element(const Sibling& element) {
  if (all_.has_field_ttls()) {
    return add_field(field_name_of(element));
  }
  if (!selected_.emplace(element.dot, element).second) {
    return;
  }
  const DataType& type = data_type(all_.type());
  counted_ += type.is_counted(element) ? 1 : 0;
  if (!all_.has_no_hidden_versions()) {
    all_.primary().visit_key(type.primary_key(element), [&](const Sibling& other) {
      if (type.is_same_element(element, other)) {
        selected_.emplace(other.dot, other);
      }
      return true;
    });
  }
}

void CollectionSubset::add_ranks(const pages::ElementTree& index, size_t first, size_t count) {
  for (const Sibling& element : index.range(first, count)) {
    add_element(element);
  }
}

void CollectionSubset::add_name(std::string_view name) {
  pages::charge_work(0, name.size());
  if (all_.has_field_ttls()) {
    return add_field(name);
  }
  all_.visit_versions(name, [this](const Sibling& version) { add_element(version); });
}

bool CollectionSubset::add_random(const ElementRequest& request) {
  // Sampling would take long to find the last few elements of a large share.
  if (request.integer < 0 || static_cast<uint64_t>(request.integer) > all_.count_at(now_ms_) / 2) {
    return add_all_alive();
  }
  uint64_t random_state = request.cursor;
  while (counted_ < static_cast<size_t>(request.integer)) {
    add_element(random_element(all_, now_ms_, &random_state));
  }
  return true;
}

/// Selects one scan page, including all elements with the same hash as its last one, plus one more
/// element that provides the next cursor.
bool CollectionSubset::add_page(const ElementRequest& request) {
  if (may_be_one_scan_page(all_)) {
    return false;
  }
  std::string cursor;
  pages::put_sortable(&cursor, request.cursor);
  const auto wanted = static_cast<size_t>(std::max<int64_t>(request.integer, 1));
  uint64_t last_hash = 0;  // The hash of the page's last element.
  all_.primary().visit(all_.primary().lower_bound(cursor), [&](const Sibling& element) {
    add_element(element);
    const uint64_t hash = scan_hash(element_of(element).name);
    last_hash = counted_ <= wanted ? hash : last_hash;
    return hash == last_hash;
  });
  return true;
}

State CollectionSubset::state() const {
  State state = all_.head();
  Siblings& siblings = state.siblings;
  siblings.reserve(selected_.size() + all_.expiry_markers().size());
  siblings.assign(all_.expiry_markers().begin(), all_.expiry_markers().end());
  for (const auto& [dot, element] : selected_) {
    siblings.push_back(element);
  }
  sort_by_dot({siblings.data(), siblings.size()});
  return state;
}

OmittedElements CollectionSubset::omitted() const {
  OmittedElements omitted;
  omitted.type = all_.type();
  omitted.count = all_.count_at(now_ms_) - counted_;
  omitted.siblings = all_.primary().size() - selected_.size();
  omitted.bytes = all_.value_bytes();
  for (const auto& [dot, element] : selected_) {
    omitted.bytes -= element.value.size();
  }
  return omitted;
}

std::optional<Outcome> read_collection(const Collection& all, uint16_t flags,
                                       std::string_view query, uint64_t now_ms) {
  if (all.type() == kTypeChunk) {
    return read_large_string(all, flags, query, now_ms);
  }
  const bool has_query = (flags & op_flag::kWantAnswer) != 0;
  if ((flags & op_flag::kWantState) != 0 && (!has_query || is_element_request(query))) {
    return read_versions(all, query, now_ms);
  }
  Outcome outcome;
  if (all.is_fully_expired(now_ms) || all.have_all_fields_expired(now_ms)) {
    outcome.state = all.head();
    answer_read(flags, query, now_ms, &outcome);
    return outcome;
  }
  if (all.has_passed_expiry(now_ms)) {
    // Some elements were written after the expiry time and are still live. The caller must use the
    // full state to tell them apart.
    return std::nullopt;
  }
  if (has_query) {
    std::optional<Outcome> answer = answer_from_indexes(all, query, now_ms);
    if (!answer) {
      return std::nullopt;
    }
    outcome = std::move(*answer);
    outcome.is_answered = true;
  }
  Sibling shown;
  shown.type = all.type();
  shown.is_register = true;
  shown.dot = all.highest_dot();
  shown.expire_at_ms = all.expiry_times().next_expiry_ms(now_ms);
  outcome.state = all.head();
  outcome.state.siblings.assign(1, shown);
  return outcome;
}

}  // namespace kindred::types
