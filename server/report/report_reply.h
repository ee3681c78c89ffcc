#pragma once

#include "protocol/resp/writer.h"
#include "server/report/cluster_report.h"

namespace kindred::report {

/// Writes the reply to RING REPORT, including the diagnosis. docs/report.md describes its fields.
void write_report(resp::ReplyWriter& reply, const ClusterReport& report, bool with_partitions);

}  // namespace kindred::report
