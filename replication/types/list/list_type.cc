#include <algorithm>

#include "replication/types/collections/collection_subset.h"
#include "replication/types/collections/collection_type.h"
#include "replication/types/collections/visible_elements.h"
#include "replication/types/integers.h"
#include "replication/types/list/list_commands.h"
#include "replication/types/list/list_positions.h"
#include "replication/types/outcomes.h"
#include "replication/types/type_table.h"

namespace kindred::types {

namespace {

using What = ElementRequest::What;

/// Returns the elements from index `first` to `last`, following the rules of LRANGE. They are
/// counted from the nearer end, because hidden versions make that a scan.
VisibleElements list_slice_of(const Collection& all, int64_t first, int64_t last) {
  const IndexRange range = index_range(first, last, all.count());
  const size_t behind = all.count() - range.first - range.count;
  const bool from_end = behind < range.first;
  return VisibleElements(all)
      .take((from_end ? behind : range.first) + range.count, from_end)
      .take(range.count, !from_end);
}

Outcome list_slice_reply(const VisibleElements& elements) {
  ItemWriter items;
  elements.visit([&items](const Sibling& element) {
    items.add(bytes_of_element(element));
    return true;
  });
  return value_outcome(items.take());
}

/// Selects the list elements that an LREM request removes.
void select_equal(const ElementRequest& request, CollectionSubset* subset) {
  const auto count = static_cast<uint64_t>(request.integer);
  const uint64_t wanted = request.integer < 0 ? 0 - count : count;
  uint64_t found = 0;
  const auto select = [&](const Sibling& element) {
    if (bytes_of_element(element) == request.arguments.front()) {
      subset->add_element(element);
      ++found;
    }
    return wanted == 0 || found < wanted;
  };
  VisibleElements(subset->source()).visit(select, /*from_end=*/request.integer < 0);
}

/// Selects the elements around the point at which LINSERT inserts; see insertion_window().
void select_around_pivot(const ElementRequest& request, CollectionSubset* subset) {
  const Collection& all = subset->source();
  size_t pivot = 0;
  VisibleElements(all).visit([&](const Sibling& element) {
    const bool differs = bytes_of_element(element) != request.arguments.front();
    pivot += differs ? 1 : 0;
    return differs;
  });
  if (pivot == all.count()) {
    return;
  }
  const auto slice = [&all](IndexRange indexes) {
    return VisibleElements(all)
        .take(indexes.first + indexes.count)
        .take(indexes.count, /*from_end=*/true);
  };
  const auto element_at = [&slice](size_t index) {
    Sibling found;
    slice({index, 1}).visit([&found](const Sibling& element) {
      found = element;
      return false;
    });
    return found;
  };
  const size_t at = pivot + (request.cursor & 1U);
  if (at == 0 || at == all.count()) {
    slice({pivot, 1}).add_to(subset);
  } else {
    slice(insertion_window(at, all.count(), element_at).value_or(IndexRange{0, all.count()}))
        .add_to(subset);
  }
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
                        .encoding = "quicklist"}) {}

  Element decode(const Sibling& stored) const override { return {bytes_of_element(stored), {}}; }

  Value encode(const Element& element) const override {
    return pushed_element(ListEnd::kLast, element.name).value;
  }

  std::string_view object_encoding(const State& state, uint64_t) const override {
    // A listpack adds two bytes to a short element, of which the stored form already has one.
    const size_t bytes = value_bytes(state) + state.siblings.size();
    return bytes <= kListpackBytesMax ? "listpack" : traits().encoding;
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

  std::optional<Outcome> read_indexed(const ElementRequest& request, const Collection& all,
                                      uint64_t) const override {
    switch (request.what) {
      case What::kAll:
        return list_slice_reply(VisibleElements(all));
      case What::kListRange:
        return list_slice_reply(
            list_slice_of(all, request.integer, static_cast<int64_t>(request.cursor)));
      case What::kListFind:
        return find_in_list(request, all.count(),
                            [&all](const ListVisitor& visitor, bool from_end) {
                              VisibleElements(all).visit(visitor, from_end);
                            });
      default:
        return std::nullopt;
    }
  }

  bool select(const ElementRequest& request, CollectionSubset* subset) const override {
    const Collection& all = subset->source();
    const VisibleElements list(all);
    if (request.what == What::kPop || request.what == What::kListEnd) {
      const int64_t count = request.what == What::kPop ? std::max<int64_t>(request.integer, 0) : 1;
      list.take(static_cast<size_t>(count), /*from_end=*/request.cursor != 0).add_to(subset);
    } else if (request.what == What::kTrim) {
      const auto [first, last] = trimmed_off(request, all.count());
      list.take(first).add_to(subset);
      list.take(std::min(last, all.count() - first), /*from_end=*/true).add_to(subset);
    } else if (request.what == What::kSetAt) {
      list_slice_of(all, request.integer, request.integer).add_to(subset);
    } else if (request.what == What::kRemoveEqual && !request.arguments.empty()) {
      select_equal(request, subset);
    } else if (request.what == What::kInsertAt && !request.arguments.empty()) {
      select_around_pivot(request, subset);
    } else {
      return request.what == What::kCount || request.what == What::kPush;
    }
    return true;
  }

  std::string primary_key(const Sibling& element) const override {
    return list_position_of(element);
  }

  bool is_same_element(const Sibling& a, const Sibling& b) const override {
    return compare_positions(a, b) == 0;
  }
};

}  // namespace

const DataType& list_type() {
  static const ListType type;
  return type;
}

}  // namespace kindred::types
