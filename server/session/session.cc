#include "server/session/session.h"

#include <chrono>
#include <utility>

#include "protocol/command/comparison.h"
#include "protocol/command/errors.h"
#include "replication/base/assert.h"
#include "server/session/call.h"
#include "server/session/diagnostics/observers.h"
#include "server/session/hub.h"
#include "server/session/permissions.h"
#include "server/session/procedures/procedure_call.h"
#include "server/session/procedures/routing.h"
#include "server/session/procedures/script_session.h"
#include "server/session/service/outcome_text.h"
#include "server/session/task.h"

namespace kindred::session {

namespace {

/// How long a closing connection may leave its final replies unread.
constexpr uint64_t kFinalOutputTimeoutMs = 60'000;

/// Returns whether the command runs immediately inside MULTI instead of being queued.
bool bypasses_queue(commands::CommandId id) {
  return id == commands::CommandId::kExec || id == commands::CommandId::kDiscard ||
         id == commands::CommandId::kMulti || id == commands::CommandId::kQuit ||
         id == commands::CommandId::kReset || id == commands::CommandId::kWatch;
}

/// Tracks the nesting depth of handler calls. Reply slots are freed only after the outermost call,
/// so a synchronous response cannot free the slot of a handler that is still running.
class HandlerScope {
 public:
  explicit HandlerScope(uint16_t& depth) : depth_(depth) { ++depth_; }
  ~HandlerScope() { --depth_; }
  HandlerScope(const HandlerScope&) = delete;
  HandlerScope& operator=(const HandlerScope&) = delete;

 private:
  uint16_t& depth_;
};

}  // namespace

Session::Session(SessionHub& hub, SessionId id, ClientInfo info)
    : hub_(hub),
      id_(id),
      info_(std::move(info)),
      reader_(hub.settings().request_limits),
      subscriber_(info_.is_sentinel ? hub.sentinel().pubsub() : hub.pubsub(), *this),
      account_(*this, hub.settings().long_replies_first) {
  replies_.writer().set_large_sender(this);
  set_user(hub.users().find(access::kDefaultUser), !hub.users().login_needed());
}

Session::~Session() = default;

void Session::reset() {
  transaction_.clear();
  watches_.clear();
  subscriber_.unsubscribe_all();
  hub_.tracking().stop(*this);
  select(0);
  replies_.writer().set_version(resp::RespVersion::kResp2);
  info_.name.clear();
  info_.evictable = true;
  info_.no_touch = false;
  info_.ignores_expiry = false;
  info_.has_strict_order.reset();
  replies_.set_enabled(true);
  replies_.set_skips_next(false);
  write_history_.clear();
  set_user(hub_.users().find(access::kDefaultUser), !hub_.users().login_needed());
}

void Session::select(uint8_t database) {
  database_ = database;
  reader_.remap_keys(hub_.gateway().layout(), database_);
}

uint32_t Session::database_count() const {
  return internal_.databases != 0 ? internal_.databases : hub_.gateway().database_count();
}

KeyRef Session::key(std::string_view name) const {
  return hub_.gateway().layout().client_key(database_, name);
}

void Session::set_user(std::shared_ptr<const access::User> user, bool authenticated) {
  auth_.set_user(std::move(user), authenticated);
  if (info_.is_sentinel) {
    auth_.set_limited(false);  // Anonymous clients must not use up the default user's rate limits.
  }
  info_.user = auth_.user()->name();
  reader_.set_authenticated(!login_needed());
}

bool Session::login_needed() const {
  return !auth_.is_authenticated() && hub_.users().login_needed();
}

// --- input ---

void Session::commit(size_t size) {
  ++hub_.stats().reads;
  hub_.stats().bytes_received += size;
  reader_.commit(size, stalled_);
  const size_t limit = hub_.settings().request_limits.query_buffer_limit;
  if (reader_.waiting_bytes() > limit) {
    kill(info_.describe() + ": " + std::to_string(reader_.waiting_bytes()) +
         " bytes of commands are waiting to run; client-query-buffer-limit is " +
         std::to_string(limit));
  }
}

void Session::parse_ahead(std::vector<KeyRef>* keys) {
  const bool is_idle =
      !stalled_ && slots().empty() && reader_.is_batch_done() && !transaction_.running();
  if (is_idle && !lifecycle_.is_closing() && !auth_.is_login_delayed() && reader_.has_budget() &&
      config_changes_ == hub_.gateway().config_changes()) {
    // Ignore parse errors here. process() will get the same error from the parser and report it.
    static_cast<void>(parse());
    reader_.list_keys(keys);
  }
}

void Session::end_input() {
  lifecycle_.end_input();
  notify_waiter([](Waiter& waiter, Call& call) { waiter.end_wait(call, WaitEnd::kGone); });
  process();
}

resp::ParseStatus Session::parse() {
  return reader_.parse(hub_.gateway().layout(), database_, login_needed(), hub_.settings().renames);
}

/// Parses the next batch of requests. Returns false if no complete request is available.
bool Session::parse_batch() {
  if (const resp::ParseStatus status = parse();
      reader_.batch().empty() && status != resp::ParseStatus::kNeedMore) {
    refuse_protocol(status);
  }
  if (reader_.batch().size() > 1) {
    std::vector<KeyRef>& keys = hub_.prefetch_buffer();
    keys.clear();
    reader_.list_keys(&keys);
    if (!keys.empty()) {
      hub_.service().prefetch(keys);
    }
  }
  return !reader_.batch().empty();
}

void Session::refuse_protocol(resp::ParseStatus status) {
  ++hub_.stats().protocol_errors;
  std::string reason(reader_.parser().error_text());
  if (status == resp::ParseStatus::kError) {
    reject(nullptr, reason);
  }
  // The client receives Redis's exact error text. Only the log names the limit that was exceeded.
  if (const int64_t length = reader_.parser().refused_bulk_length(); length != 0) {
    reason += ": an argument of " + std::to_string(length) + " bytes; proto-max-bulk-len is " +
              std::to_string(hub_.settings().value_bytes_max());
  }
  start_close(info_.describe() + ": " + reason);
}

// --- executing commands ---

void Session::process() {
  KINDRED_ASSERT(depth_ == 0, "Session::process() must not be called from a handler.");
  if (lifecycle_.is_gone() && !transaction_.running()) {
    return;
  }
  hub_.refresh();
  if (config_changes_ != hub_.gateway().config_changes()) [[unlikely]] {
    // The keys of requests that are already parsed may now belong to other partitions.
    config_changes_ = hub_.gateway().config_changes();
    select(database_);
    order_.set_stale_routes(!slots().empty());
  }
  info_.last_active_ms = hub_.gateway().now_ms();
  const auto begin = std::chrono::steady_clock::now();
  turn_end_us_ = 0;
  stalled_ = !run();
  end_failed_pipeline();
  hub_.gate().end_turn(account_);
  if (lifecycle_.has_input_ended() && !stalled_) {
    start_close("");
  }
  const auto spent = std::chrono::steady_clock::now() - begin;
  hub_.metrics().distribute_time(
      static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::nanoseconds>(spent).count()));
  hub_.sessions().note_changed(*this);
}

/// Executes commands. Returns false if the session stalled with commands left to execute.
bool Session::run() {
  while (!lifecycle_.is_closing() || transaction_.running()) {
    if (auth_.is_login_delayed() || account_.need == Need::kNextIteration ||
        replies_.arguments_are_held()) {
      return false;
    }
    if (transaction_.running()) {
      if (replies_.is_behind_barrier() || !run_transaction()) {
        return false;
      }
    } else if (transaction_.is_gathering() && reader_.is_batch_done()) {
      // A protocol error is reported by the next parse, after the gathered commands have run.
      static_cast<void>(parse());
      if (reader_.is_batch_done() && (!reader_.has_budget() || !reader_.take_waiting_input()) &&
          !run_gathered()) {
        return false;
      }
    } else if (reader_.is_batch_done()) {
      if (yield_if_over_budget()) {
        return false;
      }
      if (!parse_batch() && (lifecycle_.is_closing() || !reader_.take_waiting_input())) {
        return lifecycle_.is_closing() || hub_.gate().admit_input(*this);
      }
    } else if (replies_.is_behind_barrier() || !execute_next()) {
      return false;
    }
  }
  return true;
}

/// If the session has used up its budget of requests or time and has more to do, pauses it until
/// the next event loop iteration so that other clients can run, and returns true.
bool Session::yield_if_over_budget() {
  constexpr uint64_t kTurnUs = 10'000;
  if (reader_.buffered_bytes() == 0 && !transaction_.running()) {
    return false;
  }
  const uint64_t now_us = hub_.service().precise_us();
  turn_end_us_ = turn_end_us_ == 0 ? now_us + kTurnUs : turn_end_us_;
  if (reader_.has_budget() && now_us < turn_end_us_) {
    return false;
  }
  reader_.renew_budget();
  hub_.gate().wait(account_, Need::kNextIteration);
  return true;
}

/// Executes the next parsed request. Returns false if it has to be retried later.
bool Session::execute_next() {
  AdmissionGate& gate = hub_.gate();
  if (!gate.has_capacity(*this) || account_.waits_for_credit()) {
    return false;
  }
  const ParsedRequest& parsed = reader_.current();
  const std::span<const std::string_view> args = reader_.args_of(parsed);
  const commands::CommandSpec* spec = parsed.spec;
  const bool gathers = should_gather(*this);
  if (transaction_.is_gathering() && !gathers) {
    return run_gathered();
  }
  if (gathers && !slots().empty()) {
    return false;  // An EXEC in flight may still need `transaction_`.
  }
  const AdmissionGate::Verdict verdict = gate.screen(*this, spec, args);
  if (verdict.waits) {
    return false;
  }
  Result<> allowed = check_request(*this, spec, args);
  if (allowed && verdict.may_refuse()) [[unlikely]] {
    allowed = AdmissionGate::enforce(verdict, *this, *spec, args);
  }
  if (!allowed && transaction_.is_gathering()) {
    return run_gathered();  // Those commands must be answered first.
  }
  if (!allowed) {
    reject(spec, allowed.error());
  } else if (gathers) {
    transaction_.gather(*spec, args);
  } else if (transaction_.queueing() && !bypasses_queue(spec->id)) {
    queue(*spec, args);
  } else if (!execute(*spec, args, parsed.has_key ? &parsed.key : nullptr, spec->run)) {
    return false;
  }
  gate.advance(account_);
  reader_.advance();
  return true;
}

void Session::reject(const commands::CommandSpec* spec, std::string_view text) {
  const bool is_exec = spec != nullptr && spec->id == commands::CommandId::kExec;
  std::string abort_text;
  if (transaction_.queueing()) {
    transaction_.set_broken();
    if (is_exec) {
      transaction_.clear();
      abort_text = "EXECABORT Transaction discarded because of: ";
      abort_text += text.starts_with("ERR ") ? text.substr(4) : text;
      text = abort_text;
    }
  }
  const uint32_t sequence = push_slot(spec);
  hub_.stats().count_error(text);
  if (spec == nullptr || is_client_traffic(*spec)) {
    ++hub_.metrics().traffic().requests;
    hub_.metrics().traffic().count_error(text);
  }
  if (spec != nullptr) {
    ++hub_.stats().of(spec->id).rejected;
  }
  replies_.open(sequence).error(text);
  // Rejections do not count towards the user's rate limit. Otherwise a client that retries too
  // quickly would never get through.
  const bool is_limited = auth_.is_limited();
  auth_.set_limited(false);
  close_reply(sequence);
  auth_.set_limited(is_limited);
  flush_ready();
}

/// Queues a command for EXEC. The queue is limited by client-query-buffer-limit and
/// request-memory-limit.
void Session::queue(const commands::CommandSpec& spec, std::span<const std::string_view> args) {
  const size_t limit = hub_.settings().request_limits.query_buffer_limit;
  const size_t bytes = Transaction::bytes_of(args);
  const bool is_buffer_full = transaction_.queued_bytes() + bytes > limit;
  if (!transaction_.broken() && (is_buffer_full || transaction_.memory_with(bytes).exceeds(
                                                       hub_.settings().request_memory_bytes_max))) {
    transaction_.discard_and_fail();
    reject(&spec,
           is_buffer_full ? commands::error_text::kTransactionTooLarge : kRequestTooLargeError);
    return;
  }
  transaction_.queue(spec, args);
  const uint32_t sequence = push_slot(&spec);
  replies_.open(sequence).simple_string("QUEUED");
  close_reply(sequence);
  flush_ready();
}

/// Starts a command. Returns false, without side effects, if it must wait for commands in flight.
bool Session::execute(const commands::CommandSpec& spec, std::span<const std::string_view> args,
                      const KeyRef* key, commands::CommandHandler handler) {
  const RequestScope scope(tag_of(spec));
  const StrictOrder::Place place =
      handler == spec.run ? place_of(*this, spec, args, key) : StrictOrder::Place();
  if (place.is_strict && strict_order_.status().has_failed()) [[unlikely]] {
    refuse_behind_failure(spec);
    return true;
  }
  if ((slots().size() >= account_.long_replies && may_have_large_reply(spec, args)) ||
      (place.is_strict && (!strict_order_.admits(place) || awaits_larger_batch(*this, place)))) {
    return false;
  }
  if (handler == spec.run && (spec.waits_for_all || spec.keys.first != spec.keys.last ||
                              !order_.empty() || commands::is_compare_and_set(spec, args))) {
    handler = route_command(*this, spec, args, place.is_strict);
    if (handler == nullptr) {
      return false;
    }
  }
  const bool may_block = spec.has(commands::CommandFlag::kBlocking);
  const bool returns_data = spec.needs_cluster && !may_block && may_have_large_reply(spec, args);
  const bool uses_cluster = spec.needs_cluster || spec.id == commands::CommandId::kExec;
  if (uses_cluster &&
      !hub_.gate().admit(*this, args, returns_data,
                         hub_.gateway().has_several_sites() ? choose_lane(*this, spec, args)
                                                            : Need::kOperations)) {
    return false;
  }
  const bool skipped = replies_.skips_next();
  const bool was_monitored =
      hub_.pubsub().is_monitored() && !spec.has(commands::CommandFlag::kAdmin);
  const uint32_t sequence = push_slot(&spec);
  slots().at(sequence).started_us =
      transaction_.is_pipeline() ? gathered_at_us_ : latency_clock_us(hub_, spec);
  slots().at(sequence).returns_data = returns_data;
  slots().at(sequence).is_strict = place.is_strict;
  slots().at(sequence).is_strict_write = place.is_strict && place.writes;
  slots().at(sequence).is_blocking = session::may_block(spec, args);
  if (tracker_ != nullptr) [[unlikely]] {
    hub_.tracking().note_command(*tracker_, spec, args);
  }
  // MONITOR shows a script before the commands that it calls.
  const bool is_shown_first = was_monitored && spec.group == "scripting";
  if (is_shown_first) {
    show_to_monitors(*this, spec, args);
  }
  bool stalled = false;
  {
    const HandlerScope entry(depth_);
    Call call(*this, sequence, args, key);
    handler(call);
    stalled = call.stalled();
  }
  if (stalled) {
    slots().unpush();
    replies_.set_skips_next(skipped);
    return false;
  }
  if (place.is_strict) {
    strict_order_.add(place);
  }
  if (spec.audited) [[unlikely]] {
    audit_command(*this, spec, args, database_);
  }
  // MONITOR shows EXEC after the queued commands, as in Redis.
  const bool shown_later = spec.id == commands::CommandId::kExec &&
                           (transaction_.running() || !slots().at(sequence).ready);
  if (was_monitored && !is_shown_first && !shown_later) {
    show_to_monitors(*this, spec, args);
  }
  info_.last_command = &spec;
  hub_.metrics().count_call(spec.id);
  ReplySlot& slot = slots().at(sequence);
  // A queued command whose reply is stored was counted where it ran.
  if (hub_.settings().tracks_hot_keys && is_on_keys(spec) && handler != ReplayTask::run_queued) {
    if (const uint32_t times = hub_.hot_keys().sample()) {
      count_key_request(*this, slot, args, key, times);
    }
  }
  if (slot.ready) {
    note_latency(*this, slot, args);
  } else {
    if (!may_block) {  // A blocking command may wait forever, so it gives up its credit.
      hub_.gate().start(account_, slot);
    }
    if (hub_.settings().slow_log_us >= 0) {
      pack_slow_args(hub_, spec, args, &slot.shown);
    }
  }
  flush_ready();
  return true;
}

// --- the order of strict commands ---

bool Session::keeps_strict_order() const {
  return info_.has_strict_order.value_or(hub_.settings().strict_pipeline_order);
}

void Session::refuse_behind_failure(const commands::CommandSpec& spec) {
  if (spec.id == commands::CommandId::kExec) {
    transaction_.clear();
    watches_.clear();
  }
  reject(&spec, outcome_error(strict_order_.status().refusal(), /*is_write=*/true, 0));
}

/// Lets strict commands run again once all that were queued behind a failed write have been
/// refused. This happens before the last of the errors is sent, so a client that waits for its
/// replies is never refused because of an error that it has seen.
void Session::end_failed_pipeline() {
  if (strict_order_.status().has_failed() && strict_order_.in_flight() == 0 &&
      !transaction_.running() && reader_.is_batch_done() && reader_.buffered_bytes() == 0 &&
      !hub_.service().has_unread_input(info_.file_descriptor)) [[unlikely]] {
    strict_order_.status().reset();
  }
}

// --- the queued commands of EXEC ---

bool Session::is_gathering_paused() const {
  return hub_.service().mono_ms() < gathers_from_ms_;
}

void Session::pause_gathering() {
  constexpr uint64_t kPauseMs = 2000;
  gathers_from_ms_ = hub_.service().mono_ms() + kPauseMs;
}

/// Starts the gathered commands of a strictly ordered pipeline. Returns false if they have to wait.
bool Session::run_gathered() {
  if (!hub_.gate().admit(*this, {}, /*returns_data=*/false, Need::kOperations)) {
    return false;
  }
  gathered_at_us_ = hub_.service().mono_us();
  transaction_.run(/*silent=*/false);
  if (transaction_.size() > 1) {
    transaction_.set_next_segment(0, commands::find_command("exec")->run);
  }
  return true;
}

/// Processes the next command of the MULTI queue during EXEC. If the partition leader has already
/// run the command, this sends the stored reply. Otherwise it starts the command. A command without
/// keys runs only while no other is in flight. Returns false if the session has to wait.
bool Session::run_transaction() {
  if (transaction_.at_end()) {
    if (!slots().empty()) {
      return false;
    }
    end_transaction();
    return true;
  }
  if (yield_if_over_budget()) {
    return false;
  }
  if (transaction_.is_at_segment()) {
    if (!slots().empty()) {
      return false;
    }
    start_segment();
    return true;
  }
  const commands::CommandSpec& spec = transaction_.spec_of(transaction_.position());
  if (lifecycle_.is_closed() && !has_effect(spec) && spec.id != commands::CommandId::kSelect) {
    transaction_.advance();
    return true;
  }
  if (!slots().empty() && (!is_on_keys(spec) || !is_on_keys(*replies_.last().spec))) {
    return false;
  }
  // Unread replies normally pause execution. Do not pause while the transaction has writes left, or
  // a client that stops reading could leave it half applied. The output limit still bounds the
  // memory.
  if (transaction_.has_effects_left() ? slots().size() >= hub_.settings().in_flight_max
                                      : !hub_.gate().has_capacity(*this)) {
    return false;
  }
  const std::span<const std::string_view> args = transaction_.args_of(transaction_.position());
  const bool has_run = transaction_.result_of(transaction_.position()).reply.size() != 0;
  access::Refusal refusal = transaction_.next_refusal();
  // A client can make its transaction last long enough to outlive its rights. Writes to keys still
  // finish, so that the transaction is not half applied.
  if (refusal.denial == access::Denial::kNone && !has_run && !auth_.may_do_everything() &&
      !(is_on_keys(spec) && spec.has(commands::CommandFlag::kWrite))) {
    refusal = user().check(spec, args);
  }
  if (refusal.denial != access::Denial::kNone) {
    log_denial(*this, refusal, spec, args);
    reject(&spec, revoked_permission_error(refusal.denial));
    transaction_.advance();
    return true;
  }
  if (!execute(spec, args, nullptr, has_run ? ReplayTask::run_queued : spec.run)) {
    return false;
  }
  reader_.spend_budget();
  transaction_.advance();
  return true;
}

/// Starts the next atomic part of a transaction that a command such as AUTH has split. The task
/// needs a reply slot to receive the leader's response, but it only stores the results in the MULTI
/// queue, so its own reply is suppressed.
void Session::start_segment() {
  transaction_.check_access(user());
  const uint32_t sequence = push_slot(commands::find_command("exec"));
  slots().at(sequence).suppressed = true;
  slots().at(sequence).started_us = hub_.service().mono_us();
  {
    const HandlerScope entry(depth_);
    const RequestScope scope(tag_of(*slots().at(sequence).spec));
    Call call(*this, sequence, {}, nullptr);
    transaction_.take_segment_handler()(call);
  }
  flush_ready();
}

void Session::end_transaction() {
  if (hub_.pubsub().is_monitored() && !transaction_.is_pipeline()) {
    constexpr std::string_view kShown[] = {"exec"};
    show_to_monitors(*this, *commands::find_command("exec"), kShown);
  }
  transaction_.clear();
  flush_pushed();
}

// --- responses from the service ---

void Session::count_request() {
  ++outstanding_;
  hub_.gate().count_request(account_);
}

void Session::count_response() {
  KINDRED_ASSERT(outstanding_ > 0, "A session must not get more responses than it has requested.");
  --outstanding_;
  hub_.gate().count_response(account_);
}

void Session::wake_task(uint32_t sequence) {
  ++outstanding_;
  hub_.wake_next_iteration(token_of(sequence, 0).pack());
}

void Session::wake_task_when_sent() {
  wakes_when_sent_ = replies_.pending_bytes() != 0;
  if (!wakes_when_sent_) {
    wake_task(slots().head());
  }
}

void Session::continue_command(const TokenParts& token, const Continuation& deliver) {
  const uint32_t sequence = slots().sequence_of(token.slot);
  KINDRED_ASSERT(slots().in_use(sequence) && !slots().at(sequence).ready,
                 "A response must belong to a pending reply slot.");
  {
    const HandlerScope entry(depth_);
    const RequestScope scope(tag_of(*slots().at(sequence).spec));
    Call call(*this, sequence, {}, nullptr);
    deliver(call, slots().at(sequence));
  }
  if (is_internal() && depth_ == 1 && slots().at(sequence).ready) [[unlikely]] {
    internal_.owner->note_replied();
  }
  if (depth_ == 0) {
    // The client did not send the EXEC of gathered commands. They are counted one by one.
    if (const ReplySlot& slot = slots().at(sequence);
        slot.ready &&
        !(transaction_.is_pipeline() && slot.spec->id == commands::CommandId::kExec)) {
      note_latency(*this, slot, {});
    }
    flush_ready();
    if (stalled_) {
      hub_.sessions().note_stall_ended(*this);
    }
    hub_.sessions().note_changed(*this);
  }
}

void Session::operation_done(const TokenParts& token, Outcome& outcome) {
  if (!outcome.strict && !watches_.empty()) [[unlikely]] {
    // This result came from fallback nodes or was produced without a leader, so it may be older
    // than the version that WATCH recorded. EXEC must not commit on the basis of such a read.
    watches_.invalidate();
  }
  write_history_.note_outcome(token, outcome);
  continue_command(token, [&](Call& call, ReplySlot& slot) {
    if (slot.procedure.bytes == 0 || slot.replaced_task != nullptr) {
      call.note_lookup(outcome);
    }
    if (slot.task != nullptr) {
      slot.task->operation_done(call, token.part, outcome);
      return;
    }
    slot.render(call, outcome);
  });
}

void Session::set_waiter(Waiter* waiter) {
  KINDRED_ASSERT(!auth_.is_login_delayed(), "No command may block during a login delay.");
  waiter_ = waiter;
}

void Session::on_timer() {
  if (auth_.is_login_delayed()) {
    auth_.end_login_delay();
    hub_.sessions().note_stall_ended(*this);
    hub_.sessions().note_changed(*this);
  } else if (waiter_ != nullptr) {
    // The client counts as blocked only while it has a timer. The waiter normally sets another.
    constexpr uint64_t kNextTimeMs = 1000;
    hub_.sessions().set_timer(*this, hub_.service().mono_ms() + kNextTimeMs);
    notify_waiter([](Waiter& waiter, Call& call) { waiter.on_timer(call); });
  }
}

void Session::notify_waiter(const Waiter::Event& deliver) {
  if (waiter_ != nullptr) {
    continue_command(token_of(slots().head(), 0),
                     [&](Call& call, ReplySlot&) { deliver(*waiter_, call); });
  }
}

void Session::woken(const TokenParts& token) {
  // Ignore a late wake-up that was meant for an earlier blocking command.
  if (waiter_ != nullptr && slots().sequence_of(token.slot) == slots().head()) {
    continue_command(token, [&](Call& call, ReplySlot&) { waiter_->woken(call, token.part); });
  }
}

// --- output ---

bool Session::take_bulk(std::string_view bytes) {
  return is_internal() ? internal_.owner->detach_bulk(bytes)
                       : replies_.take_bulk(bytes, lifecycle_.is_gone());
}

void Session::close_reply(uint32_t sequence) {
  const size_t bytes = replies_.close(sequence, lifecycle_.is_gone());
  if (auth_.is_limited()) {
    auth_.user()->meter().add_reply(auth_.user()->limits(), bytes, hub_.service().mono_us());
  }
  ReplySlot& slot = slots().at(sequence);
  slot.reply_bytes = bytes;
  if (!slot.counted_keys.empty()) {
    count_late_reply(hub_.hot_keys(), slot);
  }
  hub_.gate().finish(account_, slot);
}

void Session::flush_ready() {
  KINDRED_ASSERT(depth_ == 0, "A reply slot must not be freed while a handler runs.");
  while (!slots().empty() && replies_.first().ready) {
    if (replies_.first().task != nullptr) {
      if (waiter_ != nullptr) {
        waiter_->answer_unblocker(Unblocking::kNotBlocked);
        std::exchange(waiter_, nullptr)->replied();
        hub_.sessions().set_timer(*this, 0);
      }
      keeps_reading_ = false;
    }
    if (ReplySlot& slot = replies_.first(); slot.procedure.bytes != 0) [[unlikely]] {
      order_.remove(slot.procedure);
    }
    if (replies_.first().is_strict) {
      strict_order_.remove();
    }
    replies_.flush_first();
  }
  end_failed_pipeline();
  if (!order_.empty() && std::exchange(replies_.first().procedure.awaits_head, false)) {
    wake_task(slots().head());
  }
  flush_pushed();
  hub_.gate().check_output_limit(*this);
}

void Session::flush_pushed() {
  if (replies_.has_deferred_messages() && !transaction_.running()) {
    replies_.flush_deferred_messages();
  }
}

void Session::consumed(size_t size) {
  replies_.consume(size);
  ++hub_.stats().writes;
  hub_.stats().bytes_sent += size;
  info_.last_active_ms = hub_.service().cluster_now_ms();
  if (wakes_when_sent_) [[unlikely]] {
    wake_task_when_sent();
  }
  if (stalled_ && hub_.gate().has_capacity(*this)) {
    hub_.sessions().note_stall_ended(*this);
  }
}

void Session::note_undelivered(size_t bytes) {
  account_.undelivered_bytes = bytes;
  if (!auth_.is_authenticated()) {
    hub_.gate().check_output_limit(*this);
  }
}

void Session::push(const PubSub::Write& write) {
  if (!lifecycle_.is_closing()) {
    replies_.push_message(write, transaction_.running());
    hub_.gate().check_output_limit(*this);
    hub_.sessions().note_changed(*this);
  }
}

// --- connection lifecycle ---

bool Session::wants_read() const {
  return !lifecycle_.is_ending() &&
         (!stalled_ || hub_.gate().is_output_full(*this) || waiter_ != nullptr || keeps_reading_);
}

bool Session::wants_close() const {
  return lifecycle_.killed() || (lifecycle_.is_closing() && !transaction_.running() &&
                                 slots().empty() && replies_.pending_bytes() == 0);
}

void Session::keep_reading() {
  if (!std::exchange(keeps_reading_, true)) {
    hub_.sessions().note_changed(*this);
  }
}

void Session::start_close(std::string_view reason) {
  if (lifecycle_.start_close(reason)) {
    hub_.sessions().note_changed(*this);
  }
}

void Session::kill(std::string_view reason) {
  start_close(reason);
  lifecycle_.mark_killed();
  hub_.gate().settle(*this);
  hub_.sessions().note_changed(*this);
}

void Session::disconnect() {
  KINDRED_ASSERT(depth_ == 0, "A session must not be closed from within its own handler.");
  subscriber_.unsubscribe_all();
  hub_.tracking().stop(*this);
  hub_.tracking().note_closing(*this);
  lifecycle_.mark_closed();
  hub_.gate().settle(*this);
  auth_.end_login_delay();
  replies_.drop_output();
  notify_waiter([](Waiter& waiter, Call& call) { waiter.end_wait(call, WaitEnd::kGone); });
  hub_.sessions().set_timer(*this, 0);
  if (transaction_.running()) {
    hub_.sessions().note_stall_ended(*this);
  }
}

// --- memory ---

size_t Session::memory_bytes() const {
  return sizeof(*this) + reader_.memory_bytes() + replies_.memory_bytes() +
         account_.copied_bytes() + order_.bytes() + write_history_.memory_bytes() +
         transaction_.queued_bytes() + subscriber_.memory_bytes() +
         (tracker_ != nullptr ? tracker_->prefix_bytes + tracker_->waiting_bytes : 0);
}

void Session::shrink_idle() {
  if (slots().empty() && !reader_.queues_input(stalled_) && reader_.is_batch_done() &&
      replies_.pending_bytes() == 0) {
    reader_.shrink();
    replies_.shrink();
  }
}

bool Session::run_maintenance() {
  hub_.gate().check_output_limit(*this);
  if (memory_bytes() > kIdleBytesMax) {
    shrink_idle();
    hub_.gate().settle(*this);
  }
  const uint64_t now_ms = hub_.service().cluster_now_ms();
  const bool has_stopped_reading = replies_.pending_bytes() + account_.undelivered_bytes > 0 &&
                                   info_.last_active_ms + kFinalOutputTimeoutMs < now_ms;
  if (lifecycle_.is_ending() && has_stopped_reading && !lifecycle_.killed()) {
    kill(info_.describe() + ": did not read its final replies for " +
         std::to_string(kFinalOutputTimeoutMs / 1000) + " s");
  }
  return !lifecycle_.killed() && (account_.over_soft_limit_ms != 0 || lifecycle_.is_ending() ||
                                  memory_bytes() > kIdleBytesMax);
}

}  // namespace kindred::session
