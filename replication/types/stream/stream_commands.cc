#include "replication/types/stream/stream_commands.h"

#include <algorithm>
#include <optional>
#include <set>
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

Stream read_for_deletion(const ElementRequest& request, const State& state, uint64_t now_ms,
                         const MutationLimits& limits) {
  const bool needs_groups = has_stream_flag(request, stream_flag::kInvolvesGroups);
  return read_stream(state, now_ms, needs_groups ? Parts::kAll : Parts::kEntries,
                     limits.omitted.count);
}

struct Trimmed {
  size_t count = 0;
  bool includes_newest = false;
};

Trimmed trim_acknowledged(const StreamTrim& trim, const Stream& stream, size_t omitted,
                          StreamChange* change) {
  Trimmed trimmed;
  for (const StreamEntry& entry : stream.entries) {
    if (!trim.reaches(entry.id, trimmed.count, stream.entries.size() + omitted)) {
      break;
    }
    if (stream.is_acknowledged(entry.id)) {
      change->remove_entry(entry.id);
      trimmed = {trimmed.count + 1, &entry == &stream.entries.back()};
    }
  }
  return trimmed;
}

/// Adds the removals of XTRIM or XADD to `change`.
Trimmed trim_stream(const ElementRequest& request, const StreamTrim& trim, const Stream& stream,
                    size_t omitted, StreamChange* change) {
  if (has_stream_flag(request, stream_flag::kOnlyAcknowledged)) {
    return trim_acknowledged(trim, stream, omitted, change);
  }
  const size_t count = entries_over(trim, stream, omitted);
  if (count == 0) {
    return {};
  }
  const bool is_all = count == stream.entries.size();
  change->remove_entries_below(is_all ? std::nullopt : std::optional(stream.entries[count].id));
  if (has_stream_flag(request, stream_flag::kDropsReferences)) {
    for (size_t i = 0; i < count; ++i) {
      change->remove_references(stream, stream.entries[i].id);
    }
  }
  return {count, is_all};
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
  Stream stream = read_for_deletion(request, *state, now_ms, limits);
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
  const Trimmed trimmed = trim_stream(request, trim, stream, limits.omitted.count, &change);
  if (!trimmed.includes_newest) {
    change.put_entry(stream.entries.back());
  }
  Outcome outcome = value_outcome(bytes_of(*id));
  outcome.effects = trimmed.count > 0 ? effect::kSecondaryChange : 0;
  return apply_stream_change(change, std::move(outcome), state, now_ms, limits);
}

Outcome trim_entries(const ElementRequest& request, State* state, uint64_t now_ms,
                     const MutationLimits& limits) {
  StreamTrim trim;
  if (request.arguments.size() != 1 || !decode(request.arguments.front(), &trim)) {
    return malformed_request();
  }
  const Stream stream = read_for_deletion(request, *state, now_ms, limits);
  StreamChange change;
  const size_t over = trim_stream(request, trim, stream, limits.omitted.count, &change).count;
  if (over == 0) {
    return {};
  }
  change.put_metadata(stream.metadata);
  return apply_stream_change(change, count_outcome(over), state, now_ms, limits);
}

/// Executes XDEL, XDELEX or XACKDEL.
class EntryRemoval {
 public:
  EntryRemoval(const ElementRequest& request, Stream stream)
      : request_(request), stream_(std::move(stream)) {}

  EntryDeletion remove(const StreamId& id) {
    const StreamGroup* group = nullptr;
    if (has_stream_flag(request_, stream_flag::kAcknowledges)) {
      const std::string_view name = stream_argument(request_, 1);
      group = stream_.find_group(name);
      if (group == nullptr || group->find_pending(id) == nullptr ||
          !acknowledged_.insert(id).second) {
        return EntryDeletion::kNotFound;
      }
      change_.remove_pending(name, id);
    }
    if (has_stream_flag(request_, stream_flag::kOnlyAcknowledged) &&
        !stream_.is_acknowledged(id, group)) {
      return EntryDeletion::kStillNeeded;
    }
    if (has_stream_flag(request_, stream_flag::kDropsReferences) &&
        dereferenced_.insert(id).second && change_.remove_references(stream_, id)) {
      acknowledged_.insert(id);
    }
    const bool is_deleted = stream_.find_entry(id) != nullptr && deleted_.insert(id).second;
    if (is_deleted) {
      change_.remove_entry(id);
    }
    // XACKDEL also reports success for a pending entry that was deleted earlier.
    return is_deleted || group != nullptr ? EntryDeletion::kDeleted : EntryDeletion::kNotFound;
  }

  Outcome finish(Outcome outcome, State* state, uint64_t now_ms, const MutationLimits& limits) {
    outcome.integer = static_cast<int64_t>(deleted_.size());
    if (!deleted_.empty()) {
      stream_.metadata.max_deleted_id =
          std::max(stream_.metadata.max_deleted_id, *deleted_.rbegin());
      change_.put_metadata(stream_.metadata);
    } else if (acknowledged_.empty()) {
      return outcome;
    } else {
      outcome.effects = effect::kUnchanged;  // Acknowledgements emit no event.
    }
    return apply_stream_change(change_, std::move(outcome), state, now_ms, limits);
  }

 private:
  const ElementRequest& request_;
  Stream stream_;
  StreamChange change_;
  std::set<StreamId> deleted_;
  std::set<StreamId> dereferenced_;  // A repeated id must not copy the groups' names again.
  std::set<StreamId> acknowledged_;  // The ids that some group no longer has pending.
};

Outcome remove_entries(const ElementRequest& request, State* state, uint64_t now_ms,
                       const MutationLimits& limits) {
  const bool reports_each = request.what == What::kDeleteEntries;
  const auto ids = ids_of(request, reports_each ? 2 : 0);
  if (!ids) {
    return malformed_request();
  }
  EntryRemoval removal(request, read_for_deletion(request, *state, now_ms, limits));
  std::string results;
  for (const StreamId& id : *ids) {
    results.push_back(static_cast<char>(removal.remove(id)));
  }
  return removal.finish(reports_each ? value_outcome(std::string_view(results)) : Outcome{}, state,
                        now_ms, limits);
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
  if (given.last_id < stream.metadata.max_deleted_id) {
    return stream_error_outcome(StreamError::kBelowDeletedEntry);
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
    case What::kDeleteEntries:
      return remove_entries(request, state, now_ms, limits);
    case What::kSetLastId:
      return set_last_id(request, state, now_ms, limits);
    default:
      return write_to_groups(request, state, now_ms, limits);
  }
}

}  // namespace kindred::types
