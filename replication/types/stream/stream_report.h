#pragma once

#include <cstdint>
#include <map>
#include <string_view>

#include "replication/types/element_request.h"
#include "replication/types/stream/stream.h"
#include "replication/types/stream/stream_counts.h"

namespace kindred::types {

/// The result of a kStreamParts request (XINFO): the requested parts of a stream, and the total
/// numbers of its parts.
struct StreamReport {
  struct GroupTotals {
    uint64_t consumers = 0;
    uint64_t pending = 0;
    std::map<std::string_view, uint64_t> pending_by_consumer;
  };

  Stream stream;
  uint64_t groups = 0;
  /// This has an entry for each group and each consumer in `stream`.
  std::map<std::string_view, GroupTotals> totals;
};

/// Executes a kStreamParts request.
[[nodiscard]] Outcome report_stream(const ElementRequest& request, const Stream& stream,
                                    const StreamCounts& counts);
/// Decodes a successful outcome of report_stream(). The result points into `outcome`.
[[nodiscard]] StreamReport decode_stream_report(const Outcome& outcome);

}  // namespace kindred::types
