#include <algorithm>

#include "replication/types/collections/collection_subset.h"
#include "replication/types/collections/collection_type.h"
#include "replication/types/stream/stream.h"
#include "replication/types/stream/stream_commands.h"
#include "replication/types/stream/stream_requests.h"
#include "replication/types/type_table.h"

namespace kindred::types {

namespace {

using What = ElementRequest::What;

/// Redis emits no event for reading or acknowledging entries.
constexpr EventName kStreamEvents[] = {{What::kAddEntry, "xadd"},
                                       {What::kTrimEntries, "xtrim"},
                                       {What::kRemoveEntries, "xdel"},
                                       {What::kSetLastId, "xsetid"},
                                       {What::kCreateGroup, "xgroup-create"},
                                       {What::kSetGroupId, "xgroup-setid"},
                                       {What::kDestroyGroup, "xgroup-destroy"},
                                       {What::kCreateConsumer, "xgroup-createconsumer"},
                                       {What::kDeleteConsumer, "xgroup-delconsumer"}};

/// Counts the entries below `id`, plus the entry `id` itself if `includes_equal` is set.
size_t rank_of_entry(const Collection& all, const StreamId& id, bool includes_equal) {
  return all.by_position().count_before([&](uint64_t, const Sibling& entry) {
    const auto its = entry_id(element_of(entry));
    return includes_equal ? its <= id : its < id;
  });
}

/// Selects the oldest entries that a trim may remove, plus the first entry that it keeps, whose id
/// serves as the cutoff.
bool select_trimmed(std::string_view trim, bool adds_entry, CollectionSubset* subset) {
  StreamTrim what;
  if (!decode(trim, &what)) {
    return false;
  }
  const size_t size = subset->source().by_position().size();
  const size_t length = size + (adds_entry ? 1 : 0);
  size_t gone = 0;
  if (what.by == StreamTrim::By::kLength && length > what.length) {
    gone = length - static_cast<size_t>(what.length);
  } else if (what.by == StreamTrim::By::kId) {
    gone = rank_of_entry(subset->source(), what.id, /*includes_equal=*/false);
  }
  if (gone < size) {
    gone = entries_to_trim(what, gone, length);
  }
  if (gone > size / CollectionSubset::kPartMax) {
    return false;
  }
  subset->add_ranks(0, gone + 1);
  return true;
}

bool select_entries(const ElementRequest& request, CollectionSubset* subset) {
  const auto from = request.arguments.empty() ? std::nullopt : id_from(request.arguments.front());
  const auto to = request.arguments.size() != 2 ? std::nullopt : id_from(request.arguments[1]);
  if (!from || !to || request.integer < 0) {
    return false;
  }
  size_t rank = rank_of_entry(subset->source(), *from, /*includes_equal=*/false);
  size_t end = std::max(rank, rank_of_entry(subset->source(), *to, /*includes_equal=*/true));
  if (const auto wanted = static_cast<size_t>(request.integer); wanted > 0 && wanted < end - rank) {
    const bool is_reversed = (request.cursor & stream_flag::kReversed) != 0;
    rank = is_reversed ? end - wanted : rank;
    end = rank + wanted;
  }
  if (end - rank > subset->source().size() / 2) {
    return false;
  }
  subset->add_ranks(rank, end - rank);
  return true;
}

/// Selects what XREADGROUP needs for ">": the group, the consumer and the undelivered entries.
bool select_undelivered(const ElementRequest& request, CollectionSubset* subset) {
  const std::string_view name = request.arguments[1];
  const Sibling* group = nullptr;
  subset->source().visit_versions(group_name(name),
                                  [&group](const Sibling& version) { group = &version; });
  if (group == nullptr) {
    return true;
  }
  subset->add_element(group);
  subset->add_name(consumer_name(name, request.arguments[2]));
  // Also select the stream's first entry, which is needed to compute the group's entries-read
  // counter.
  subset->add_ranks(0, 1);
  const size_t size = subset->source().by_position().size();
  const size_t wanted = request.integer <= 0 ? size : static_cast<size_t>(request.integer);
  size_t rank =
      rank_of_entry(subset->source(), last_delivered(element_of(*group)), /*includes_equal=*/true);
  const size_t end = std::min(size, std::max<size_t>(rank, 1) + wanted);
  if (end - rank > size / 2) {
    return false;
  }
  subset->source().by_position().visit(rank, [&](const Sibling& entry) {
    subset->add_element(&entry);
    // Select the entry's pending record too, so that it gets replaced. One can exist if XGROUP
    // SETID moved the group back to entries that were already delivered.
    subset->add_name(pending_name(name, entry_id(element_of(entry)).value_or(StreamId{})));
    return ++rank < end;
  });
  return true;
}

/// Selects the elements that a stream request needs. The stream's metadata record is always
/// selected, because it shows that the stream exists and commands such as XADD update it.
bool select_for_stream(const ElementRequest& request, CollectionSubset* subset) {
  const auto& arguments = request.arguments;
  subset->add_name(metadata_name());
  switch (request.what) {
    case What::kCount:
      return true;
    case What::kAddEntry:
      return arguments.size() == 3 && select_trimmed(arguments[1], /*adds_entry=*/true, subset);
    case What::kTrimEntries:
      return arguments.size() == 1 &&
             select_trimmed(arguments.front(), /*adds_entry=*/false, subset);
    case What::kRemoveEntries:
      for (const std::string_view id : arguments) {
        subset->add_name(entry_name(id_from(id).value_or(StreamId{})));
      }
      return true;
    case What::kExistence:
      for (const std::string_view group : arguments) {
        subset->add_name(group_name(group));
      }
      return true;
    case What::kEntries:
      return select_entries(request, subset);
    case What::kReadGroup:
      return arguments.size() == 3 && select_undelivered(request, subset);
    case What::kAcknowledge:
      if (arguments.size() < 2) {
        return false;
      }
      subset->add_name(group_name(arguments[1]));
      for (size_t i = 2; i < arguments.size(); ++i) {
        subset->add_name(pending_name(arguments[1], id_from(arguments[i]).value_or(StreamId{})));
      }
      return true;
    default:
      return false;
  }
}

/// A stream has one element for each entry, consumer group, consumer and pending entry, and one for
/// its metadata (see stream.h). Its element limit is doubled so that every entry can be pending.
class StreamType final : public CollectionType {
 public:
  StreamType()
      : CollectionType({.tag = kTypeStream,
                        .name = "stream",
                        .events = event_class::kStream,
                        .event_names = kStreamEvents,
                        .has_values = true,
                        .is_ordered = true,
                        .elements_max = 2 * kElementsMax}) {}

  size_t count(const State& state, uint64_t now_ms) const override {
    return read_stream(state, now_ms, StreamReader::Parts::kEntries).entries.size();
  }

  bool accepts(What what) const override {
    return is_stream_request(what) || CollectionType::accepts(what);
  }

  Outcome read(const ElementRequest& request, const State& state, uint64_t now_ms,
               const MutationLimits& limits) const override {
    return is_stream_request(request.what) ? run_stream_read(request, state, now_ms)
                                           : CollectionType::read(request, state, now_ms, limits);
  }

  Outcome write(const ElementRequest& request, State* state, uint64_t now_ms,
                const MutationLimits& limits) const override {
    return request.what == What::kReplace ? CollectionType::write(request, state, now_ms, limits)
                                          : write_to_stream(request, state, now_ms, limits);
  }

  std::string_view object_encoding(const State&, uint64_t) const override { return "stream"; }

  bool can_restore(std::span<const std::string_view> items) const override {
    StreamReader reader(StreamReader::Parts::kAll);
    for (size_t i = 0; i + 1 < items.size(); i += 2) {
      if (!reader.add({items[i], items[i + 1]})) {
        return false;
      }
    }
    return CollectionType::can_restore(items) && reader.finish().exists;
  }

  bool select(const ElementRequest& request, CollectionSubset* subset) const override {
    return subset->source().has_no_hidden_versions() && select_for_stream(request, subset);
  }

  bool has_position(const Sibling& element) const override {
    return entry_id(decode(element)).has_value();
  }

  uint64_t position_key(const Sibling& element) const override {
    return entry_id(decode(element)).value_or(StreamId{}).ms;
  }

  bool sorts_before(const Sibling& a, const Sibling& b) const override {
    const auto first = entry_id(decode(a));
    const auto second = entry_id(decode(b));
    return first != second ? first < second : a.dot > b.dot;
  }
};

}  // namespace

const DataType& stream_type() {
  static const StreamType type;
  return type;
}

}  // namespace kindred::types
