#pragma once

#include <cstdint>
#include <map>
#include <string_view>
#include <utility>

#include "replication/types/stream/stream.h"

namespace kindred::types {

class Collection;

/// Counts the parts of a stream for XINFO and XPENDING.
class StreamCounts {
 public:
  /// If `all` is null, `stream` must be complete. Otherwise the counts come from the indexes of
  /// `all`, and the methods may throw pages::PageFault. Both must outlive this object.
  StreamCounts(const Stream& stream, const Collection* all);

  uint64_t groups() const;
  // The group must be in `stream`.
  uint64_t consumers(std::string_view group) const;
  uint64_t pending(std::string_view group) const;
  uint64_t pending(std::string_view group, std::string_view consumer) const;

 private:
  const Stream& stream_;
  const Collection* all_;
  /// The number of pending entries by group and consumer, if `all_` is null.
  std::map<std::pair<std::string_view, std::string_view>, uint64_t> owned_;
};

}  // namespace kindred::types
