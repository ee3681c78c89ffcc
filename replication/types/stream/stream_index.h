#pragma once

#include <cstddef>
#include <string_view>

#include "replication/types/collections/visible_elements.h"
#include "replication/types/stream/stream.h"

namespace kindred::types {

/// Finds the parts of a large stream in its indexes; see stream_key() and owned_key(). Each search
/// takes O(log N) and may throw pages::PageFault. The collection must outlive this object.
class StreamIndex {
 public:
  explicit StreamIndex(const Collection& all) : all_(all) {}

  // Ranges of ids include both bounds.
  VisibleElements entries(const StreamId& from = {}, const StreamId& to = kHighestStreamId) const;
  VisibleElements groups() const;
  VisibleElements consumers(std::string_view group) const;
  VisibleElements pending(std::string_view group, const StreamId& from = {},
                          const StreamId& to = kHighestStreamId) const;

  /// These return the ranks in Collection::secondary() of a group's or a consumer's pending
  /// entries.
  IndexRange owned(std::string_view group) const;
  IndexRange owned(std::string_view group, std::string_view consumer, const StreamId& from = {},
                   const StreamId& to = kHighestStreamId) const;

 private:
  const Collection& all_;
};

}  // namespace kindred::types
