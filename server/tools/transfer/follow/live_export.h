#pragma once

#include "server/tools/transfer/follow/live_import.h"

namespace kindred::transfer {

/// Keeps a Redis or Valkey equal to a Kindred cluster until the user finishes, or `status` holds an
/// error. See docs/design/tools.md. The process may be killed at any time.
void run_live_export(const FollowOptions& options, FollowOperator& user, TransferStatus& status);

}  // namespace kindred::transfer
