// Runs the queued commands of EXEC, including after the client has disconnected.
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/command/command_table.h"
#include "server/session/call.h"
#include "server/session/hub.h"
#include "server/session/monitor.h"
#include "server/session/procedure_effects.h"
#include "server/session/session.h"
#include "server/session/task.h"

namespace kindred {

/// Processes the next command of the MULTI queue during EXEC. If the partition leader has already
/// run the command, this sends the stored reply. Otherwise it starts the command. A command without
/// keys runs only while no other is in flight. Returns false if the session has to wait.
bool Session::run_transaction() {
  if (transaction_.at_end()) {
    if (!slots_.empty()) {
      return false;
    }
    end_transaction();
    return true;
  }
  if (yield_if_over_budget()) {
    return false;
  }
  if (transaction_.is_at_segment()) {
    if (!slots_.empty()) {
      return false;
    }
    start_segment();
    return true;
  }
  const CommandSpec& spec = transaction_.next_spec();
  if (closed_ && !has_effect(spec) && spec.id != CommandId::kSelect) {
    transaction_.advance();
    return true;
  }
  if (!slots_.empty()) {
    const CommandSpec* const last = slots_.at(slots_.head() + slots_.size() - 1).spec;
    if (!is_on_keys(spec) || !is_on_keys(*last)) {
      return false;
    }
  }
  // Unread replies normally pause execution. Do not pause while the transaction has writes left, or
  // a client that stops reading could leave it half applied. check_output_limit() still bounds the
  // memory.
  if (transaction_.has_effects_left() ? slots_.size() >= hub_.settings().in_flight_max
                                      : !has_room()) {
    return false;
  }
  const std::span<const std::string_view> args = transaction_.next_args();
  if (refuse_in_transaction(spec, args)) {
    transaction_.advance();
    return true;
  }
  const bool has_run = transaction_.next_result().reply.size() != 0;
  if (!execute(spec, args, nullptr, has_run ? ReplayTask::run_queued : spec.run)) {
    return false;
  }
  ++requests_since_yield_;
  keep_last_written_key();
  transaction_.advance();
  return true;
}

/// Starts the next atomic part of a transaction that a command such as FLUSHDB has split. The task
/// needs a reply slot to receive the leader's response, but it only stores the results in the MULTI
/// queue, so its own reply is suppressed.
void Session::start_segment() {
  const uint32_t sequence = push_slot(find_command("exec"));
  slots_.at(sequence).suppressed = true;
  slots_.at(sequence).started_us = hub_.service().mono_us();
  ++depth_;
  {
    Call call(*this, sequence, {}, nullptr);
    transaction_.take_segment_handler()(call);
  }
  --depth_;
  flush_ready();
}

void Session::end_transaction() {
  if (hub_.is_monitored()) {
    constexpr std::string_view kShown[] = {"exec"};
    hub_.show_to_monitors(monitor_line(hub_.now_ms(), database_, info_.peer_address, kShown));
  }
  transaction_.clear();
  flush_pushed();
}

/// Returns whether a transaction or multi-stage write has started and must run to completion.
bool Session::must_finish() {
  if (transaction_.running()) {
    return true;
  }
  for (uint32_t i = 0; i < slots_.size() && !is_internal(); ++i) {
    const ReplySlot& slot = slots_.at(slots_.head() + i);
    if (slot.task != nullptr && !slot.ready &&
        (slot.spec->has(CommandFlag::kWrite) || slot.spec->id == CommandId::kExec ||
         runs_script(*slot.spec))) {
      return true;
    }
  }
  return false;
}

/// Discards all output after the client has disconnected.
void Session::drop_output() {
  writer_.buffer().reset(0);
  sent_bytes_ = 0;
  large_replies_ = LargeReplies();
  pushed_.reset(0);
  pushed_large_ = LargeReplies();
  for (uint32_t i = 0; i < slots_.size(); ++i) {
    slots_.at(slots_.head() + i).early.reset(0);
    slots_.at(slots_.head() + i).early_large.reset();
  }
  early_bytes_ = 0;
}

}  // namespace kindred
