// EXEC once it has begun: how its queue runs, and what of a session goes on when its client has
// gone.
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/command/introspection.h"
#include "protocol/record/key.h"
#include "protocol/resp/ascii.h"
#include "protocol/resp/number.h"
#include "server/session/call.h"
#include "server/session/hub.h"
#include "server/session/monitor.h"
#include "server/session/procedure_effects.h"
#include "server/session/session.h"
#include "server/session/task.h"

namespace kindred {

namespace {

/// A hold begins so much before now: the node that stamps the write may have a clock that is
/// behind.
constexpr uint64_t kHoldClockErrorMs = 50;

/// Whether it may put elements into a key that clients wait for.
bool may_wake(const CommandSpec& spec) {
  const auto& of = spec.categories;
  const bool is_of_waited_type = of.has(AclCategory::kList) || of.has(AclCategory::kSortedset) ||
                                 of.has(AclCategory::kGeo) || of.has(AclCategory::kStream) ||
                                 of.has(AclCategory::kKeyspace);
  return (is_of_waited_type && spec.has(CommandFlag::kDenyoom)) || runs_script(spec) ||
         spec.id == CommandId::kRename || spec.id == CommandId::kRenamenx ||
         spec.id == CommandId::kMove;
}

/// Where it writes: MOVE and COPY may name another database than the `selected` one.
uint8_t database_written(const CommandSpec& spec, std::span<const std::string_view> args,
                         uint8_t selected) {
  std::string_view named = spec.id == CommandId::kMove ? args[2] : "";
  for (size_t i = 3; spec.id == CommandId::kCopy && i + 1 < args.size(); ++i) {
    named = equals_ignoring_case(args[i], "db") ? args[i + 1] : named;
  }
  const auto number = parse_int64(named);
  return number && *number >= 0 && *number < kDatabases ? static_cast<uint8_t>(*number) : selected;
}

}  // namespace

/// Sends the queue like a pipeline. Commands on keys overlap unless they share one. Any other waits
/// for those before it and is waited for, as what it does may be seen beside any key. False: wait.
bool Session::run_transaction() {
  if (transaction_.at_end()) {
    if (!slots_.empty()) {
      return false;
    }
    end_transaction();
    return true;
  }
  if (has_had_its_turn()) {
    return false;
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
  // A client that takes no replies must not leave the queue half written; see check_output_limit().
  if (transaction_.has_effects_left() ? slots_.size() >= hub_.settings().in_flight_max
                                      : !has_room()) {
    if (slots_.empty()) {
      release_wakes();  // all is written, and the rest waits for the client
    }
    return false;
  }
  const std::span<const std::string_view> args = transaction_.next_args();
  if (refuse_in_transaction(spec, args)) {
    transaction_.advance();
    return true;
  }
  const bool has_run = transaction_.next_result().reply.size() != 0;
  if (may_wake(spec) && !has_run) {
    hold_wakes(spec, args);
  }
  if (!execute(spec, args, nullptr, has_run ? ReplayTask::run_queued : spec.run)) {
    return false;
  }
  ++turn_requests_;
  keep_last_written_key();
  transaction_.advance();
  return true;
}

/// Who waits for the command's keys is woken once the queue has run, as in Redis.
void Session::hold_wakes(const CommandSpec& spec, std::span<const std::string_view> args) {
  const KeyLayout& layout = hub_.layout();
  const DatabaseId database = layout.id_of(database_written(spec, args, database_));
  for_each_key(spec, args, [&](size_t index) {
    const auto [hold, is_new] =
        transaction_.holds().try_emplace(layout.full_key(database, args[index]));
    if (is_new) {
      hold->second = hub_.take_turn();
      say_hold(AwaitPart::kBegin, hold->first, hold->second);
    }
  });
}

void Session::release_wakes() {
  for (const auto& [full_key, turn] : std::exchange(transaction_.holds(), {})) {
    say_hold(AwaitPart::kEnd, full_key, turn);
  }
}

void Session::say_hold(AwaitPart part, const std::string& full_key, uint64_t turn) {
  Await hold;
  hold.part = part;
  hold.type = kTypeString;
  hold.takes = false;
  hold.since = turn;
  hold.seen = stamp_at_ms(hub_.service().cluster_now_ms() - kHoldClockErrorMs);
  hold.key = make_key(full_key, hub_.layout().partitions());
  hub_.service().await(TokenParts{id_, 0, 0}.pack(), hold);
}

void Session::end_transaction() {
  release_wakes();
  if (hub_.is_monitored()) {
    constexpr std::string_view kShown[] = {"exec"};
    hub_.show_to_monitors(monitor_line(hub_.now_ms(), database_, info_.peer_address, kShown));
  }
  transaction_.clear();
  flush_pushed();
}

/// Whether something has begun that is to be done to its end: a queue, or a write of several
/// stages.
bool Session::must_finish() {
  if (transaction_.running()) {
    return true;
  }
  for (uint32_t i = 0; i < slots_.size() && !is_of_script(); ++i) {
    const ReplySlot& slot = slots_.at(slots_.head() + i);
    if (slot.task != nullptr && !slot.ready &&
        (slot.spec->has(CommandFlag::kWrite) || slot.spec->id == CommandId::kExec ||
         runs_script(*slot.spec))) {
      return true;
    }
  }
  return false;
}

/// Nobody is left to read it.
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
