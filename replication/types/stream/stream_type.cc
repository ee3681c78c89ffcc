
#include "replication/types/collections/collection_subset.h"
#include "replication/types/collections/collection_type.h"
#include "replication/types/stream/stream.h"
#include "replication/types/stream/stream_commands.h"
#include "replication/types/stream/stream_requests.h"
#include "replication/types/stream/stream_selector.h"
#include "replication/types/type_table.h"

namespace kindred::types {

namespace {

using What = ElementRequest::What;

/// Redis emits no event for reading or acknowledging entries.
constexpr EventName kStreamEvents[] = {{What::kAddEntry, "xadd"},
                                       {What::kTrimEntries, "xtrim"},
                                       {What::kRemoveEntries, "xdel"},
                                       {What::kDeleteEntries, "xdel"},
                                       {What::kSetLastId, "xsetid"},
                                       {What::kCreateGroup, "xgroup-create"},
                                       {What::kSetGroupId, "xgroup-setid"},
                                       {What::kDestroyGroup, "xgroup-destroy"},
                                       {What::kCreateConsumer, "xgroup-createconsumer"},
                                       {What::kDeleteConsumer, "xgroup-delconsumer"}};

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
                        .elements_max = 2 * kElementsMax,
                        .encoding = "stream"}) {}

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

  bool can_restore(std::span<const std::string_view> items) const override {
    StreamReader reader(StreamReader::Parts::kAll);
    for (size_t i = 0; i + 1 < items.size(); i += 2) {
      if (!reader.add({items[i], items[i + 1]})) {
        return false;
      }
    }
    return CollectionType::can_restore(items) && reader.finish().exists;
  }

  std::optional<Outcome> read_indexed(const ElementRequest& request, const Collection& all,
                                      uint64_t now_ms) const override {
    return is_stream_request(request.what) ? run_stream_read(request, all, now_ms)
                                           : CollectionType::read_indexed(request, all, now_ms);
  }

  bool select(const ElementRequest& request, CollectionSubset* subset) const override {
    if (!is_stream_request(request.what) || !request.writes()) {
      return request.what == What::kCount;
    }
    StreamSelector(request, subset).select_for_write();
    return true;
  }

  std::string name_key(std::string_view name) const override { return stream_key(name); }

  std::string secondary_key(const Sibling& element) const override {
    std::string_view group;
    const auto pending = pending_of(decode(element), &group);
    return pending ? owned_key(group, pending->consumer, pending->id) : std::string();
  }

  bool is_counted(const Sibling& element) const override {
    return entry_id(decode(element)).has_value();
  }
};

}  // namespace

const DataType& stream_type() {
  static const StreamType type;
  return type;
}

}  // namespace kindred::types
