#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "replication/types/collections/collection_subset.h"
#include "replication/types/stream/stream_index.h"
#include "replication/types/stream/stream_requests.h"

namespace kindred::types {

/// Selects the elements of a large stream that one request needs. For a malformed request it
/// selects little, and leaves the error to the command. The methods may throw pages::PageFault.
class StreamSelector {
 public:
  /// The arguments must outlive this object.
  StreamSelector(const ElementRequest& request, CollectionSubset* subset)
      : request_(request),
        subset_(subset),
        index_(subset->source()),
        group_(stream_argument(request, 1)),
        consumer_(stream_argument(request, 2)) {}

  void select_for_read(uint64_t now_ms);
  void select_for_write();

 private:
  using What = ElementRequest::What;

  StreamId id_argument(size_t index) const;

  void add_metadata();
  void add_trimmed(std::string_view encoded_trim, bool adds_entry);
  void add_trimmed_acknowledged(const StreamTrim& trim, size_t length);
  void add_deleted(size_t first_id);
  /// Selects the records of all groups, and fills in `groups_` and `read_by_all_`.
  void add_groups();
  /// Selects the pending entries that `groups_` have for an id. Returns whether there are any.
  bool add_references(const StreamId& id);
  void add_for_group_write();
  void add_for_consumer_write(const StreamId& delivered);
  void add_undelivered(const StreamId& delivered);
  void add_history();
  void add_claimable();
  void add_pending_range(uint64_t now_ms);
  void add_reported();
  /// Selects the first `wanted` pending entries of each of the group's consumers.
  void add_owned_by_each(std::string_view group, size_t wanted);
  void add_owned(IndexRange ranks, size_t wanted);
  void add_entry_of(const Sibling& pending);

  const ElementRequest& request_;
  CollectionSubset* subset_;
  StreamIndex index_;
  // These are meaningful only if the request takes such arguments.
  std::string_view group_;
  std::string_view consumer_;
  std::vector<std::string> groups_;
  StreamId read_by_all_ = kHighestStreamId;  // The lowest last delivered id of `groups_`.
};

}  // namespace kindred::types
