#include "replication/types/stream/stream_commands.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "replication/types/outcomes.h"
#include "replication/types/stream/stream_groups.h"
#include "replication/types/stream/stream_outcomes.h"
#include "replication/types/stream/stream_report.h"
#include "replication/types/stream/stream_selector.h"

namespace kindred::types {

namespace {

using What = ElementRequest::What;
using Parts = StreamReader::Parts;

/// Approximate trimming removes entries in blocks of this size (stream-node-max-entries in Redis).
constexpr size_t kEntriesPerNode = 100;

/// Returns how many of the oldest entries a trim removes. For a large stream, only the oldest
/// entries and the last one are loaded into `stream`, and `omitted` is the number of the others.
size_t entries_over(const StreamTrim& trim, const Stream& stream, size_t omitted) {
  const size_t size = stream.entries.size() + omitted;
  size_t over = 0;
  if (trim.by == StreamTrim::By::kLength) {
    over = size > trim.length ? size - static_cast<size_t>(trim.length) : 0;
  } else if (trim.by == StreamTrim::By::kId) {
    over = stream.index_of(trim.id);
  }
  return entries_to_trim(trim, over, size);
}

void remove_oldest(size_t count, const Stream& stream, StreamChange* change) {
  change->remove_entries_below(
      count == stream.entries.size() ? std::nullopt : std::optional(stream.entries[count].id));
}

/// Chooses the id for XADD. Returns nullopt if the sequence numbers are exhausted.
std::optional<StreamId> id_to_add(const StreamId& given, uint64_t flags, const StreamId& last,
                                  uint64_t now_ms) {
  if ((flags & stream_flag::kAnyId) != 0) {
    return now_ms > last.ms ? StreamId{now_ms, 0} : id_after(last);
  }
  if ((flags & stream_flag::kAnySequence) == 0 || last.ms != given.ms) {
    return given;
  }
  return last.sequence == UINT64_MAX ? std::nullopt : id_after(last);
}

Outcome add_entry(const ElementRequest& request, State* state, uint64_t now_ms,
                  const MutationLimits& limits) {
  StreamTrim trim;
  const auto given = request.arguments.size() == 3 ? id_from(request.arguments[0]) : std::nullopt;
  if (!given || !decode(request.arguments[1], &trim)) {
    return malformed_request();
  }
  Stream stream = read_stream(*state, now_ms, Parts::kEntries, limits.omitted.count);
  if (!stream.exists && (request.cursor & stream_flag::kOnlyIfPresent) != 0) {
    return {};
  }
  StreamMetadata& metadata = stream.metadata;
  if (metadata.last_id == kHighestStreamId) {
    return stream_error_outcome(StreamError::kNoIdLeft);
  }
  const auto id = id_to_add(*given, request.cursor, metadata.last_id, now_ms);
  if (!id) {
    return stream_error_outcome(StreamError::kNoSequenceLeft);
  }
  if (*id <= metadata.last_id) {
    return stream_error_outcome(StreamError::kIdTooLow);
  }
  metadata.last_id = *id;
  ++metadata.entries_added;
  stream.entries.push_back({*id, request.arguments[2]});
  StreamChange change;
  change.put_metadata(metadata);
  const size_t over = entries_over(trim, stream, limits.omitted.count);
  if (over < stream.entries.size()) {
    change.put_entry(stream.entries.back());
  }
  if (over > 0) {
    remove_oldest(over, stream, &change);
  }
  Outcome outcome = value_outcome(bytes_of(*id));
  outcome.effects = over > 0 ? effect::kSecondaryChange : 0;
  return apply_stream_change(change, std::move(outcome), state, now_ms, limits);
}

Outcome trim_entries(const ElementRequest& request, State* state, uint64_t now_ms,
                     const MutationLimits& limits) {
  StreamTrim trim;
  if (request.arguments.size() != 1 || !decode(request.arguments.front(), &trim)) {
    return malformed_request();
  }
  const Stream stream = read_stream(*state, now_ms, Parts::kEntries, limits.omitted.count);
  const size_t over = entries_over(trim, stream, limits.omitted.count);
  if (over == 0) {
    return {};
  }
  StreamChange change;
  change.put_metadata(stream.metadata);
  remove_oldest(over, stream, &change);
  return apply_stream_change(change, count_outcome(over), state, now_ms, limits);
}

Outcome remove_entries(const ElementRequest& request, State* state, uint64_t now_ms,
                       const MutationLimits& limits) {
  auto ids = ids_of(request, 0);
  if (!ids) {
    return malformed_request();
  }
  std::sort(ids->begin(), ids->end());
  ids->erase(std::unique(ids->begin(), ids->end()), ids->end());
  Stream stream = read_stream(*state, now_ms, Parts::kEntries, limits.omitted.count);
  StreamChange change;
  size_t removed = 0;
  for (const StreamId& id : *ids) {
    if (stream.find_entry(id) != nullptr) {
      change.remove_entry(id);
      stream.metadata.max_deleted_id = std::max(stream.metadata.max_deleted_id, id);
      ++removed;
    }
  }
  if (removed == 0) {
    return {};
  }
  change.put_metadata(stream.metadata);
  return apply_stream_change(change, count_outcome(removed), state, now_ms, limits);
}

Outcome set_last_id(const ElementRequest& request, State* state, uint64_t now_ms,
                    const MutationLimits& limits) {
  StreamSetIdArgs given;
  if (request.arguments.size() != 1 || !decode(request.arguments.front(), &given)) {
    return malformed_request();
  }
  Stream stream = read_stream(*state, now_ms, Parts::kEntries, limits.omitted.count);
  if (!stream.exists) {
    return stream_error_outcome(StreamError::kNoKey);
  }
  if (!stream.entries.empty() && given.last_id < stream.entries.back().id) {
    return stream_error_outcome(StreamError::kBelowTopEntry);
  }
  const bool has_added = given.entries_added >= 0;
  const auto added = static_cast<uint64_t>(given.entries_added);
  if (has_added && stream.length > 0 && stream.length > added) {
    return stream_error_outcome(StreamError::kEntriesAddedTooSmall);
  }
  stream.metadata.last_id = given.last_id;
  if (has_added) {
    stream.metadata.entries_added = added;
  }
  if (!given.max_deleted_id.is_zero()) {
    stream.metadata.max_deleted_id = given.max_deleted_id;
  }
  StreamChange change;
  change.put_metadata(stream.metadata);
  return apply_stream_change(change, {}, state, now_ms, limits);
}

/// Executes XRANGE or XREVRANGE. `has_value` reports whether the stream exists.
Outcome run_xrange(const ElementRequest& request, const Stream& stream) {
  const auto ids = ids_of(request, 0);
  if (!ids || ids->size() != 2 || request.integer < 0) {
    return malformed_request();
  }
  ItemWriter items;
  size_t first = stream.index_of(ids->front());
  const auto above = id_after(ids->back());
  size_t end = above ? stream.index_of(*above) : stream.entries.size();
  const size_t wanted = entries_wanted(request);
  const bool is_reversed = (request.cursor & stream_flag::kReversed) != 0;
  for (size_t returned = 0; first < end && returned < wanted; ++returned) {
    encode_stream_entry(stream.entries[is_reversed ? --end : first++], &items);
  }
  Outcome outcome = value_outcome(items.bytes());
  outcome.has_value = stream.exists;
  return outcome;
}

Outcome check_stream_exists(const ElementRequest& request, const Stream& stream) {
  if (!stream.exists) {
    return stream_error_outcome(StreamError::kNoKey);
  }
  const bool exists =
      request.arguments.empty() || stream.find_group(request.arguments.front()) != nullptr;
  return exists ? value_outcome(bytes_of(stream.metadata.last_id))
                : stream_error_outcome(StreamError::kNoGroup);
}

/// `state` is the entire stream if `all` is null. Otherwise it is a subset of `all` that lacks
/// `omitted` entries.
Outcome answer_stream_read(const ElementRequest& request, const State& state, uint64_t now_ms,
                           const Collection* all, size_t omitted) {
  const Parts parts = request.what == What::kEntries ? Parts::kEntries : Parts::kAll;
  const Stream stream = read_stream(state, now_ms, parts, omitted);
  switch (request.what) {
    case What::kEntries:
      return run_xrange(request, stream);
    case What::kExistence:
      return check_stream_exists(request, stream);
    case What::kStreamParts:
      return report_stream(request, stream, StreamCounts(stream, all));
    case What::kPendingEntries:
      return list_pending_entries(request, stream, StreamCounts(stream, all), now_ms);
    default:
      return malformed_request();
  }
}

}  // namespace

size_t entries_to_trim(const StreamTrim& trim, size_t over, size_t size) {
  if (!trim.is_approximate) {
    return over;
  }
  if (trim.limit != 0 && trim.limit < over) {
    over = static_cast<size_t>(trim.limit);
  }
  return over == size ? over : over - over % kEntriesPerNode;
}

Outcome run_stream_read(const ElementRequest& request, const State& state, uint64_t now_ms) {
  return answer_stream_read(request, state, now_ms, /*all=*/nullptr, /*omitted=*/0);
}

Outcome run_stream_read(const ElementRequest& request, const Collection& all, uint64_t now_ms) {
  CollectionSubset subset(all);
  StreamSelector(request, &subset).select_for_read(now_ms);
  return answer_stream_read(request, subset.state(), now_ms, &all, subset.omitted().count);
}

Outcome write_to_stream(const ElementRequest& request, State* state, uint64_t now_ms,
                        const MutationLimits& limits) {
  switch (request.what) {
    case What::kAddEntry:
      return add_entry(request, state, now_ms, limits);
    case What::kTrimEntries:
      return trim_entries(request, state, now_ms, limits);
    case What::kRemoveEntries:
      return remove_entries(request, state, now_ms, limits);
    case What::kSetLastId:
      return set_last_id(request, state, now_ms, limits);
    default:
      return write_to_groups(request, state, now_ms, limits);
  }
}

}  // namespace kindred::types
