#pragma once

#include <utility>
#include <vector>

#include "server/session/footprint.h"
#include "server/session/procedure_messages.h"

namespace kindred {

class Session;

/// Describes a segment of a MULTI queue, which runs as one procedure. A queue without a flush or
/// SWAPDB usually is a single segment.
struct QueuePlan {
  Footprint footprint;  // Includes the watched keys.
  /// The commands that the leader runs, with their queue positions. The others run after the
  /// commit.
  std::vector<std::pair<size_t, ProcedureCommand>> commands;
  size_t end = 0;  // The queue position at which the next segment starts.
  /// A command that would have to take effect in the middle of the procedure, or null.
  const CommandSpec* obstacle = nullptr;
  bool uses_whole_store = false;
  bool needs_overlay = false;
  bool has_other_effects = false;  // Whether a keyless command such as PUBLISH has visible effects.
  bool changes_tracking = false;
};

/// Plans the segment that starts at a position of the session's queue. The plan views the queue.
QueuePlan plan_segment(Session& session, size_t start);

}  // namespace kindred
