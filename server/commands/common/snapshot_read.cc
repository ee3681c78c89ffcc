#include "server/commands/common/snapshot_read.h"

#include <vector>

#include "replication/colocation/snapshot_check.h"
#include "server/session/procedures/procedure_call.h"

namespace kindred::commands {

Async<bool> read_snapshot(Call& call, GatherOptions options, OpFlags flags,
                          FunctionRef<void(size_t position, Outcome& outcome)> take) {
  const auto prepare = [&flags](size_t, Operation* read) { read->flags = flags; };
  session::Session& session = call.session();
  if (session.is_internal() || call.slot().procedure.bytes != 0 ||
      !session::has_several_strict_keys(session, call.spec(), call.args())) {
    co_return co_await gather(call, options, prepare, take);
  }

  // route_command() has waited for the earlier commands, and the later ones wait for this one.
  call.slot().is_parallel = options.holds_arguments = true;
  const uint64_t config_changes = call.hub().gateway().config_changes();
  std::vector<bool> is_strict;
  for (const std::string_view name : call.args().subspan(1)) {
    is_strict.push_back(call.hub().gateway().is_strict(session.key(name)));
  }
  colocation::SnapshotCheck check(is_strict.size());
  const auto take_first = [&](size_t key, Outcome& outcome) {
    if (is_strict[key]) {
      check.note_first(key, outcome);
    }
    take(key, outcome);
  };
  const auto take_second = [&](size_t key, Outcome& outcome) {
    if (is_strict[key]) {
      check.note_second(key, outcome);
    }
  };

  flags |= colocation::SnapshotCheck::kFirstFlags;
  if (!co_await gather(call, options, prepare, take_first)) {
    co_return false;
  }
  call.slot().are_lookups_counted = true;
  options.keeps_values = false;
  flags = colocation::SnapshotCheck::kSecondFlags;
  if (!co_await gather(call, options, prepare, take_second)) {
    co_return false;
  }
  if (check.is_one_moment() && config_changes == call.hub().gateway().config_changes()) {
    co_return true;
  }
  call.slot().replaced_task = std::move(call.slot().task);
  session::run_as_procedure(call);
  co_return false;
}

}  // namespace kindred::commands
