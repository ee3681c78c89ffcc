#include <algorithm>
#include <cstring>

#include "replication/types/collections/collection_subset.h"
#include "replication/types/collections/collection_type.h"
#include "replication/types/integers.h"
#include "replication/types/list/list_commands.h"
#include "replication/types/list/list_positions.h"
#include "replication/types/outcomes.h"
#include "replication/types/type_table.h"

namespace kindred::types {

namespace {

using What = ElementRequest::What;

/// Maps the first eight bytes of a list element's position (its sort key) to an integer with the
/// same sort order.
uint64_t order_of(std::string_view position) {
  uint64_t number = 0;
  std::memcpy(&number, position.data(), std::min(position.size(), sizeof number));
  return __builtin_bswap64(number);
}

/// Selects the list elements that an LREM request removes.
bool select_equal(const ElementRequest& request, CollectionSubset* subset) {
  if (request.arguments.empty()) {
    return false;
  }
  const auto count = static_cast<uint64_t>(request.integer);
  const uint64_t wanted = request.integer < 0 ? 0 - count : count;
  uint64_t found = 0;
  const auto select = [&](const Sibling& element) {
    if (bytes_of_element(element) == request.arguments.front()) {
      subset->add_element(&element);
      ++found;
    }
    return wanted == 0 || found < wanted;
  };
  if (request.integer >= 0) {
    subset->source().by_position().visit(0, select);
    return true;
  }
  for (size_t rank = subset->source().by_position().size();
       rank > 0 && select(*subset->source().by_position().at(rank - 1));) {
    --rank;
  }
  return true;
}

/// A list element is identified by its position (see list_positions.h) instead of by a name.
/// Element::name holds the bytes that the client pushed.
class ListType final : public CollectionType {
 public:
  ListType()
      : CollectionType({.tag = kTypeList,
                        .name = "list",
                        .events = event_class::kList,
                        .has_names = false,
                        .is_ordered = true}) {}

  Element decode(const Sibling& stored) const override { return {bytes_of_element(stored), {}}; }

  Value encode(const Element& element) const override {
    return pushed_element(ListEnd::kLast, element.name).value;
  }

  std::vector<Element> elements(const State& state, uint64_t now_ms) const override {
    std::vector<Element> all;
    for (const uint32_t index : list_order(state, now_ms)) {
      all.push_back(decode(state.siblings[index]));
    }
    return all;
  }

  bool accepts(What what) const override {
    return (what >= What::kListRange && what <= What::kListEnd) ||
           (what >= What::kPush && what <= What::kTrim) || CollectionType::accepts(what);
  }

  Outcome read(const ElementRequest& request, const State& state, uint64_t now_ms,
               const MutationLimits& limits) const override {
    return read_list(request, state, now_ms, limits.omitted);
  }

  Outcome write(const ElementRequest& request, State* state, uint64_t now_ms,
                const MutationLimits& limits) const override {
    return write_list(request, state, now_ms, limits);
  }

  LeaderlessMode leaderless_mode(const ElementWriteHead& request) const override {
    if (request.what == What::kPush && (request.cursor & push_flag::kIfListExists) == 0) {
      return LeaderlessMode::kAdds;
    }
    return CollectionType::leaderless_mode(request);
  }

  std::string_view event_name(const ElementRequest& request) const override {
    switch (request.what) {
      case What::kPush:
        return (request.cursor & push_flag::kAtFirst) != 0 ? "lpush" : "rpush";
      case What::kPop:
        return request.cursor == 0 ? "lpop" : "rpop";
      case What::kSetAt:
        return "lset";
      case What::kInsertAt:
        return "linsert";
      case What::kRemoveEqual:
        return "lrem";
      case What::kTrim:
        return "ltrim";
      default:
        return {};
    }
  }

  std::string_view object_encoding(const State&, uint64_t) const override { return "quicklist"; }

  std::optional<Outcome> read_indexed(const ElementRequest& request,
                                      const Collection& all) const override {
    if (all.has_no_hidden_versions() && request.what == What::kListFind) {
      return find_in_list(request, all.count(),
                          [&all](size_t index) { return all.by_position().at(index); });
    }
    if (!all.has_no_hidden_versions() || request.what != What::kListRange) {
      return std::nullopt;
    }
    const IndexRange range =
        index_range(request.integer, static_cast<int64_t>(request.cursor), all.count());
    ItemWriter items;
    for (const Sibling* element : all.elements_at(range.first, range.count)) {
      items.add(bytes_of_element(*element));
    }
    return value_outcome(items.take());
  }

  bool select(const ElementRequest& request, CollectionSubset* subset) const override {
    if (!subset->source().has_no_hidden_versions()) {
      return false;
    }
    switch (request.what) {
      case What::kCount:
      case What::kPush:
        return true;
      case What::kRemoveEqual:
        return select_equal(request, subset);
      case What::kPop:
      case What::kListEnd:
        return subset->add_ends(request.what == What::kPop ? request.integer : 1,
                                request.cursor != 0);
      case What::kTrim: {
        const auto [first, last] = trimmed_off(request, subset->source().by_position().size());
        return subset->add_ends(static_cast<int64_t>(first), /*from_last=*/false) &&
               subset->add_ends(static_cast<int64_t>(last), /*from_last=*/true);
      }
      default:
        return false;
    }
  }

  uint64_t position_key(const Sibling& element) const override {
    return order_of(list_position_of(element));
  }

  bool sorts_before(const Sibling& a, const Sibling& b) const override {
    const int order = compare_positions(a, b);
    return order != 0 ? order < 0 : a.dot > b.dot;
  }

  bool is_same_element(const Sibling& a, const Sibling& b) const override {
    return compare_positions(a, b) == 0;
  }

  bool has_version(const Collection& all, const Sibling& element) const override {
    // A pushed element's position comes from its unique write id, so there is no need to search.
    if (is_pushed(element, ListEnd::kFirst) || is_pushed(element, ListEnd::kLast)) {
      return false;
    }
    const std::string position = list_position_of(element);
    const uint64_t head = order_of(position);
    const size_t first = all.by_position().count_before([&](uint64_t key, const Sibling& other) {
      return key != head ? key < head : list_position_of(other) < position;
    });
    return first < all.by_position().size() &&
           list_position_of(*all.by_position().at(first)) == position;
  }
};

}  // namespace

const DataType& list_type() {
  static const ListType type;
  return type;
}

}  // namespace kindred::types
