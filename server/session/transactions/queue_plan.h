#pragma once

#include <utility>
#include <vector>

#include "server/session/transactions/footprint.h"
#include "server/session/transactions/procedure_messages.h"

namespace kindred::session {

class Session;

/// Describes a segment of a MULTI queue: a run of commands that a partition leader executes
/// atomically. Most transactions are a single segment. A command that later scripts depend on,
/// such as FUNCTION LOAD, ends a segment that has used no key.
struct QueuePlan {
  Footprint footprint;  // The partitions of the commands' keys and of the watched keys.
  /// The commands that the partition leader runs, each with its index in the MULTI queue. The
  /// segment's other commands run on the client's node after the commit.
  std::vector<std::pair<size_t, ProcedureCommand>> commands;
  size_t end = 0;  // The queue position at which the next segment starts.
  /// A command that makes atomic execution impossible, or null. An example is an AUTH between a
  /// write and a script: it could run only after the commit, but the script depends on it. Another
  /// is a SWAPDB beside any other use of the data.
  const commands::CommandSpec* obstacle = nullptr;
  bool uses_whole_store = false;
  bool needs_overlay = false;
  bool has_other_effects = false;  // Whether a keyless command such as PUBLISH has visible effects.
  bool changes_tracking = false;
  /// True if the commands use several keys and must stay in the client's site, which cannot run
  /// them atomically. If they use only one, Footprint::is_local is set instead.
  bool runs_key_by_key = false;
};

/// Plans the next group of commands to run atomically, starting at index `start` of the session's
/// MULTI queue. The plan points into the queue, which must outlive it.
QueuePlan plan_segment(Session& session, size_t start);

}  // namespace kindred::session
