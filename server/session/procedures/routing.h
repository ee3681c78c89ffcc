#pragma once

#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/command/introspection.h"
#include "replication/colocation/footprint.h"
#include "server/session/procedures/procedure_messages.h"
#include "server/session/session.h"

namespace kindred::session {

/// A footprint that can also be computed from the arguments of commands.
struct Footprint : colocation::Footprint {
  using colocation::Footprint::add;
  void add(const colocation::KeyLayout& layout, uint8_t database, const commands::CommandSpec& spec,
           std::span<const std::string_view> args) {
    commands::for_each_key(spec, args, [&](size_t index) { add(layout, database, args[index]); });
  }
};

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

/// Returns the footprint of a command outside a transaction.
Footprint footprint_of(Session& session, const commands::CommandSpec& spec,
                       std::span<const std::string_view> args);

/// Decides how to run a command. Returns run_as_procedure to have a partition leader run it
/// atomically, the command's own handler to run it directly, or null if it must wait for earlier
/// commands of the connection. `is_strict` is that of the command's StrictOrder::Place.
commands::CommandHandler route_command(Session& session, const commands::CommandSpec& spec,
                                       std::span<const std::string_view> args, bool is_strict);

/// Returns whether a read must show several of its keys at one moment.
bool has_several_strict_keys(Session& session, const commands::CommandSpec& spec,
                             std::span<const std::string_view> args);

/// Returns whether the command is a read or a mergeable write whose keys all have the local scope.
/// It must then not go to a leader, which would have to wait for other sites.
bool stays_in_site(Session& session, uint8_t database, const commands::CommandSpec& spec,
                   std::span<const std::string_view> args);

/// Returns the lane that admits the command in a cluster with several sites. A connection stays in
/// the WAN lane until its operations have finished, because later replies must wait for them
/// anyway.
Need choose_lane(Session& session, const commands::CommandSpec& spec,
                 std::span<const std::string_view> args);

/// Returns whether a command of a strictly ordered pipeline may share a transaction with its
/// neighbours, without any difference to its reply.
[[nodiscard]] bool may_share_transaction(Session& session, const commands::CommandSpec* spec,
                                         std::span<const std::string_view> args);

}  // namespace kindred::session
