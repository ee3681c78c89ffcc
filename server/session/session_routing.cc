#include <algorithm>

#include "server/lua/script_bugs.h"
#include "server/session/command_traits.h"
#include "server/session/footprint.h"
#include "server/session/hub.h"
#include "server/session/monitor.h"
#include "server/session/procedure_call.h"
#include "server/session/session.h"

namespace kindred {

namespace {

/// Returns whether a standalone command can be sent to a partition leader for atomic execution.
/// Blocking commands and the versioned commands (DGET, DPUT and so on) cannot.
bool suits_procedure(const CommandSpec& spec, std::span<const std::string_view> args) {
  return (spec.has(CommandFlag::kWrite) || spec.has(CommandFlag::kReadonly)) &&
         !may_block(spec, args) && !is_on_versions(spec);
}

}  // namespace

bool Session::is_observed() const {
  return tracker_ != nullptr || hub_.is_monitored();
}

bool Session::has_only_procedures(std::optional<uint16_t> home) const {
  for (uint32_t i = slots_.size(); i-- > 0;) {
    const ReplySlot& slot = slots_.at(slots_.head() + i);
    if (!slot.ready && (slot.procedure.bytes == 0 || (home && slot.procedure.home != *home))) {
      return false;
    }
  }
  return true;
}

/// Returns whether a command on the partitions in `footprint` can start while earlier commands of
/// the connection are in flight, without the risk of overtaking them.
bool Session::may_pipeline(const Footprint& footprint) const {
  const ReplySlot& head = slots_.at(slots_.head());
  const bool follows_barrier =
      head.procedure.bytes == 0 && head.spec != nullptr && head.spec->waits_for_all;
  return footprint.keys != 0 && order_.admits(footprint) && !follows_barrier &&
         !has_stale_routes_ && !hub_.router().is_migrating() &&
         (footprint.is_one_partition() || has_only_procedures(std::nullopt));
}

/// Returns whether a script or EXEC can start while earlier commands are in flight. It never can
/// while MONITOR or CLIENT TRACKING is active, because they must see the commands inside it in
/// order.
bool Session::may_pipeline_script_or_exec(const CommandSpec& spec,
                                          std::span<const std::string_view> args) const {
  Footprint footprint;
  if (spec.id != CommandId::kExec) {
    footprint.add(hub_.layout(), database_, spec, args);
  } else if (watches_.empty() && transaction_.is_self_contained() &&
             transaction_.queued_bytes() < kLargeValueBytes) {
    transaction_.for_each([&](const CommandSpec& queued, std::span<const std::string_view> words) {
      footprint.add(hub_.layout(), database_, queued, words);
    });
  }
  return !is_observed() && may_pipeline(footprint);
}

/// Decides how to run a command. Returns run_as_procedure to have a partition leader run it
/// atomically, the command's own handler to run it directly, or null if it must wait for earlier
/// commands of the connection.
CommandHandler Session::route(const CommandSpec& spec, std::span<const std::string_view> args) {
  const bool is_idle = slots_.empty();
  has_stale_routes_ &= !is_idle;
  if (spec.id == CommandId::kExec) {
    transaction_.check_access(*user_);
  }
  if (spec.id == CommandId::kExec || is_script_call(spec)) {
    return is_idle || may_pipeline_script_or_exec(spec, args) ? spec.run : nullptr;
  }
  Footprint footprint;
  if (is_on_keys(spec)) {
    footprint.add(hub_.layout(), database_, spec, args);
  }
  const bool is_chained = !KINDRED_SCRIPT_BUG(command_passes_procedure) &&
                          std::ranges::any_of(footprint.partitions, [&](const auto& used) {
                            return order_.has_chain(used.first);
                          });
  const bool has_stages =
      footprint.keys > 1 || computes_keys(spec) ||
      (spec.waits_for_all && spec.has(CommandFlag::kWrite) && !spec.keys.are_streams);
  const bool stays_parallel =
      is_per_key(spec) &&
      (footprint.spans_partitions() || !fits_procedure(footprint, Transaction::bytes_of(args)));
  if (footprint.keys != 0 && (has_stages || is_chained) && suits_procedure(spec, args) &&
      !stays_parallel) {
    return is_idle || may_pipeline(footprint) ? run_as_procedure : nullptr;
  }
  const bool may_overlap =
      order_.empty() || spec.id == CommandId::kMulti || (!is_chained && may_pipeline(footprint));
  return is_idle || (may_overlap && !spec.waits_for_all) ? spec.run : nullptr;
}

const StoreOverlay* Session::store_overlay() const {
  return is_in_procedure_ ? &script_->keys().overlay() : nullptr;
}

void Session::wake_task(uint32_t sequence) {
  ++asked_;
  hub_.wake_next_iteration(token_of(sequence, 0).pack());
}

/// Recomputes the partitions of the keys in already parsed requests, after the cluster
/// configuration has changed.
void Session::refresh_routes() {
  config_changes_ = hub_.config_changes();
  select(database_);
  has_stale_routes_ = !slots_.empty();
}

void Session::note_finished_write(uint64_t order, const KeyName& key, const Dot& dot) {
  if (order >= last_write_order_) {
    forget_last_write();
    last_write_order_ = order;
    last_written_key_ = key.name;
    last_written_database_ = key.database;
    last_written_dot_ = dot;
  }
}

void Session::note_script_call(const CommandSpec& spec, std::span<const std::string_view> args,
                               uint8_t database, bool is_denied) {
  if (is_denied) {
    if (const Refusal refusal = user_->check(spec, args); refusal.denial != Denial::kNone) {
      log_script_refusal(refusal, spec, args);
    }
    return;
  }
  if (tracker_ != nullptr) {
    hub_.tracking().note_script_command(*tracker_, spec, args);
  }
  if (hub_.is_monitored()) {
    hub_.show_to_monitors(monitor_line(hub_.now_ms(), database, "lua", redacted_args(spec, args)));
  }
}

}  // namespace kindred
