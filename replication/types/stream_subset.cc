// Selects the elements of a large stream that a request needs.
#include <algorithm>

#include "replication/types/collection_subset.h"
#include "replication/types/elements.h"
#include "replication/types/stream_commands.h"
#include "replication/types/stream_requests.h"

namespace kindred {

namespace {

using What = ElementRequest::What;

}  // namespace

/// Selects the elements that a stream request needs. The stream's metadata record is always
/// selected, because it shows that the stream exists and commands such as XADD update it.
bool CollectionSubset::add_for_stream(const ElementRequest& request) {
  const auto& arguments = request.arguments;
  add_name(metadata_name());
  switch (request.what) {
    case What::kCount:
      return true;
    case What::kAddEntry:
      return arguments.size() == 3 && add_trimmed(arguments[1], /*adds_entry=*/true);
    case What::kTrimEntries:
      return arguments.size() == 1 && add_trimmed(arguments.front(), /*adds_entry=*/false);
    case What::kRemoveEntries:
      for (const std::string_view id : arguments) {
        add_name(entry_name(id_from(id).value_or(StreamId{})));
      }
      return true;
    case What::kExistence:
      for (const std::string_view group : arguments) {
        add_name(group_name(group));
      }
      return true;
    case What::kEntries:
      return add_entries(request);
    case What::kReadGroup:
      return arguments.size() == 3 && add_undelivered(request);
    case What::kAcknowledge:
      if (arguments.size() < 2) {
        return false;
      }
      add_name(group_name(arguments[1]));
      for (size_t i = 2; i < arguments.size(); ++i) {
        add_name(pending_name(arguments[1], id_from(arguments[i]).value_or(StreamId{})));
      }
      return true;
    default:
      return false;
  }
}

/// Selects the oldest entries that a trim may remove, plus the first entry that it keeps, whose id
/// serves as the cutoff.
bool CollectionSubset::add_trimmed(std::string_view trim, bool adds_entry) {
  StreamTrim what;
  if (!decode(trim, &what)) {
    return false;
  }
  const size_t size = all_.by_position().size();
  const size_t length = size + (adds_entry ? 1 : 0);
  size_t gone = 0;
  if (what.by == StreamTrim::By::kLength && length > what.length) {
    gone = length - static_cast<size_t>(what.length);
  } else if (what.by == StreamTrim::By::kId) {
    gone = rank_of(what.id, /*is_behind=*/false);
  }
  if (gone < size) {
    gone = entries_to_trim(what, gone, length);
  }
  if (gone > size / kPartMax) {
    return false;
  }
  first_ = gone + 1;
  return true;
}

bool CollectionSubset::add_entries(const ElementRequest& request) {
  const auto from = request.arguments.empty() ? std::nullopt : id_from(request.arguments.front());
  const auto to = request.arguments.size() != 2 ? std::nullopt : id_from(request.arguments[1]);
  if (!from || !to || request.integer < 0) {
    return false;
  }
  size_t rank = rank_of(*from, /*is_behind=*/false);
  size_t end = std::max(rank, rank_of(*to, /*is_behind=*/true));
  if (const auto wanted = static_cast<size_t>(request.integer); wanted > 0 && wanted < end - rank) {
    const bool is_reversed = (request.cursor & stream_flag::kReversed) != 0;
    rank = is_reversed ? end - wanted : rank;
    end = rank + wanted;
  }
  if (end - rank > all_.size() / 2) {
    return false;
  }
  if (rank < end) {
    all_.by_position().visit(rank, [&](const Sibling& entry) {
      named_.push_back(&entry);
      return ++rank < end;
    });
  }
  return true;
}

/// Selects what XREADGROUP needs for ">": the group, the consumer and the undelivered entries.
bool CollectionSubset::add_undelivered(const ElementRequest& request) {
  const std::string_view name = request.arguments[1];
  const Sibling* group = nullptr;
  all_.visit_versions(group_name(name), [&group](const Sibling& version) { group = &version; });
  if (group == nullptr) {
    return true;
  }
  named_.push_back(group);
  add_name(consumer_name(name, request.arguments[2]));
  // Also select the stream's first entry, which is needed to compute the group's entries-read
  // counter.
  first_ = 1;
  const size_t size = all_.by_position().size();
  const size_t wanted = request.integer <= 0 ? size : static_cast<size_t>(request.integer);
  size_t rank = rank_of(last_delivered(element_of(*group)), /*is_behind=*/true);
  const size_t end = std::min(size, std::max(rank, first_) + wanted);
  if (end - rank > size / 2) {
    return false;
  }
  all_.by_position().visit(rank, [&](const Sibling& entry) {
    named_.push_back(&entry);
    // Select the entry's pending record too, so that it gets replaced. One can exist if XGROUP
    // SETID moved the group back to entries that were already delivered.
    add_name(pending_name(name, entry_id(element_of(entry)).value_or(StreamId{})));
    return ++rank < end;
  });
  return true;
}

size_t CollectionSubset::rank_of(const StreamId& id, bool is_behind) const {
  return all_.by_position().count_before([&](uint64_t, const Sibling& entry) {
    const auto its = entry_id(element_of(entry));
    return is_behind ? its <= id : its < id;
  });
}

}  // namespace kindred
