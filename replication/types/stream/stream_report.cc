#include "replication/types/stream/stream_report.h"

#include <algorithm>
#include <string>

#include "replication/types/outcomes.h"
#include "replication/types/packing.h"
#include "replication/types/stream/stream_outcomes.h"
#include "replication/types/stream/stream_requests.h"

namespace kindred::types {

namespace {

/// Adds the first entries and the last one. Reports about groups need only their ids.
void report_entries(const ElementRequest& request, const Stream& stream, StreamChange* parts) {
  const auto detail = static_cast<StreamDetail>(request.cursor);
  const bool has_fields = detail == StreamDetail::kStream || detail == StreamDetail::kFull;
  for (size_t i = 0; i < stream.entries.size(); ++i) {
    if (i < entries_wanted(request) || i + 1 == stream.entries.size()) {
      parts->put_entry(
          {stream.entries[i].id, has_fields ? stream.entries[i].fields : std::string_view()});
    }
  }
}

/// Adds the first `wanted` pending entries of each consumer, which include those of the group.
void report_pending(std::string_view name, const StreamGroup& group, size_t wanted,
                    StreamChange* parts) {
  std::map<std::string_view, size_t> reported;
  for (const PendingEntry& pending : group.pending) {
    if (++reported[pending.consumer] <= wanted) {
      parts->put_pending(name, pending);
    }
  }
}

}  // namespace

// The reply has the name and the value of each element, and then one item with the totals.
Outcome report_stream(const ElementRequest& request, const Stream& stream,
                      const StreamCounts& counts) {
  if (!stream.exists) {
    return stream_error_outcome(StreamError::kNoKey);
  }
  const auto detail = static_cast<StreamDetail>(request.cursor);
  StreamChange parts;
  parts.put_metadata(stream.metadata);
  report_entries(request, stream, &parts);
  std::string totals = pack_fields(counts.groups());
  for (const auto& [name, group] : stream.groups) {
    if (detail == StreamDetail::kStream ||
        (detail == StreamDetail::kConsumers && name != stream_argument(request, 1))) {
      continue;
    }
    parts.put_group(name, group);
    put(&totals, counts.consumers(name), counts.pending(name));
    if (detail == StreamDetail::kGroups) {
      continue;
    }
    for (const auto& [consumer, times] : group.consumers) {
      parts.put_consumer(name, consumer, times);
      put(&totals, counts.pending(name, consumer));
    }
    if (detail == StreamDetail::kFull) {
      report_pending(name, group, entries_wanted(request), &parts);
    }
  }
  ItemWriter items = parts.items();
  items.add(totals);
  Outcome outcome = value_outcome(items.take());
  outcome.integer = static_cast<int64_t>(stream.length);
  return outcome;
}

StreamReport decode_stream_report(const Outcome& outcome) {
  StreamReader reader(StreamReader::Parts::kAll);
  ItemReader items(outcome.value.bytes());
  const auto next = [&items] { return items.next().value_or(std::string_view()); };
  size_t left = items.count();
  for (; left >= 2; left -= 2) {
    const std::string_view name = next();
    reader.add({name, next()});
  }
  PackedDecoder numbers(left == 1 ? next() : std::string_view());
  StreamReport report{reader.finish(), numbers.take<uint64_t>(), {}};
  report.stream.length = static_cast<uint64_t>(outcome.integer);
  for (const auto& [name, group] : report.stream.groups) {
    StreamReport::GroupTotals& totals = report.totals[name];
    numbers.read(&totals.consumers, &totals.pending);
    for (const auto& [consumer, times] : group.consumers) {
      numbers.read(&totals.pending_by_consumer[consumer]);
    }
  }
  return report;
}

}  // namespace kindred::types
