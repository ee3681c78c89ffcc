#include "replication/types/collections/collection_subset.h"

#include <algorithm>
#include <set>
#include <utility>

#include "replication/types/collections/collection_type.h"
#include "replication/types/collections/elements.h"
#include "replication/types/execution/read_answer.h"

namespace kindred::types {

namespace {

using What = ElementRequest::What;

constexpr size_t kRandomPicksMax = 1024;

std::optional<Outcome> read_from_indexes(const Collection& all, const ElementRequest& request,
                                         uint64_t now_ms) {
  const DataType& type = data_type(all.type());
  if (std::optional<Outcome> outcome = type.read_indexed(request, all)) {
    return outcome;
  }
  CollectionSubset subset(all);
  if (!subset.add(request)) {
    return std::nullopt;
  }
  return type.read(request, subset.state(), now_ms, {.omitted = subset.omitted()});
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
  CollectionSubset subset(all);
  if (!outcome || !subset.add(request)) {
    return std::nullopt;
  }
  outcome->is_answered = true;
  outcome->state = subset.state();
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

void CollectionSubset::add_ranks(size_t first, size_t count) {
  const std::vector<const Sibling*> elements = all_.elements_at(first, count);
  selected_.insert(selected_.end(), elements.begin(), elements.end());
}

void CollectionSubset::add_name(std::string_view name) {
  all_.visit_versions(name, [this](const Sibling& version) { selected_.push_back(&version); });
}

bool CollectionSubset::add_ends(int64_t count, bool from_last) {
  const size_t size = all_.by_position().size();
  const auto wanted = static_cast<uint64_t>(std::max<int64_t>(count, 0));
  if (wanted + selected_.size() > size / kPartMax) {
    return false;
  }
  add_ranks(from_last ? size - wanted : 0, wanted);
  return true;
}

bool CollectionSubset::add_random(const ElementRequest& request) {
  const size_t size = all_.by_name().size();
  if (request.integer < 0 || !all_.has_no_hidden_versions() ||
      static_cast<uint64_t>(request.integer) > std::min(kRandomPicksMax, size / kPartMax)) {
    return false;
  }
  std::set<size_t> ranks;
  uint64_t random_state = request.cursor;
  while (ranks.size() < static_cast<size_t>(request.integer)) {
    random_state =
        random_state * 0x5851f42d4c957f2dULL + 0x14057b7ef767814fULL;  // Knuth's MMIX generator
    ranks.insert(static_cast<size_t>((random_state >> 17) % size));
  }
  for (const size_t rank : ranks) {
    selected_.push_back(all_.by_name().at(rank));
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
      [&request](uint64_t hash, const Sibling&) { return hash < request.cursor; });
  const auto wanted = static_cast<size_t>(std::max<int64_t>(request.integer, 1));
  size_t names = 0;
  uint64_t last_hash = 0;  // The hash of the page's last element.
  std::string_view name;
  all_.by_name().visit(first, [&](const Sibling& element) {
    const std::string_view its = element_of(element).name;
    names += names == 0 || its != name ? 1 : 0;
    name = its;
    last_hash = names <= wanted ? scan_hash(its) : last_hash;
    selected_.push_back(&element);
    return names <= wanted || scan_hash(its) == last_hash;
  });
  return true;
}

std::vector<const Sibling*> CollectionSubset::chosen() const {
  std::vector<const Sibling*> elements = selected_;
  std::ranges::sort(elements, {}, &Sibling::dot);
  elements.erase(std::unique(elements.begin(), elements.end()), elements.end());
  return elements;
}

void CollectionSubset::prefetch() const {
  for (const Sibling* element : selected_) {
    all_.by_dot().prefetch(element->dot.stamp);
  }
}

State CollectionSubset::state() const {
  std::vector<const Sibling*> siblings = chosen();
  siblings.insert(siblings.end(), all_.expiry_markers().begin(), all_.expiry_markers().end());
  std::ranges::sort(siblings, {}, &Sibling::dot);
  State state = all_.head();
  state.siblings.reserve(siblings.size());
  for (const Sibling* sibling : siblings) {
    state.siblings.push_back(*sibling);
  }
  return state;
}

OmittedElements CollectionSubset::omitted() const {
  OmittedElements omitted;
  omitted.type = all_.type();
  omitted.count = all_.count();
  omitted.siblings = all_.size() - all_.expiry_markers().size();
  omitted.bytes = all_.value_bytes();
  const DataType& type = data_type(all_.type());
  std::set<std::string_view> names;
  for (const Sibling* element : chosen()) {
    --omitted.siblings;
    omitted.bytes -= element->value.size();
    if (type.traits().is_ordered && !type.has_position(*element)) {
      continue;  // Clients do not count internal elements, such as a stream's consumer groups.
    }
    const bool is_first =
        all_.has_no_hidden_versions() || names.insert(type.decode(*element).name).second;
    omitted.count -= is_first ? 1 : 0;
  }
  return omitted;
}

std::optional<Outcome> read_collection(const Collection& all, uint16_t flags,
                                       std::string_view query, uint64_t now_ms) {
  const bool has_query = (flags & op_flag::kWantAnswer) != 0;
  if ((flags & op_flag::kWantState) != 0) {
    return read_versions(all, query, now_ms);
  }
  if (has_query && !is_element_request(query)) {
    return std::nullopt;
  }
  Outcome outcome;
  if (all.has_passed_expiry(now_ms)) {
    if (!all.is_fully_expired(now_ms)) {
      // Some elements were written after the expiry time and are still live. The caller must use
      // the full state to tell them apart.
      return std::nullopt;
    }
    outcome.state = all.head();
    answer_read(flags, query, now_ms, &outcome);
    return outcome;
  }
  ElementRequest request;
  if (has_query) {
    if (!decode_request(query, &request) || request.writes()) {
      return std::nullopt;
    }
    if (request.type == all.type()) {
      std::optional<Outcome> answer = read_from_indexes(all, request, now_ms);
      if (!answer) {
        return std::nullopt;
      }
      outcome = std::move(*answer);
    } else {
      outcome.code = OutcomeCode::kWrongType;
    }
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
