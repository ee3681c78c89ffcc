#include "server/session/session.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "protocol/resp/ascii.h"
#include "replication/base/assert.h"
#include "server/session/call.h"
#include "server/session/hub.h"
#include "server/session/script_session.h"
#include "server/session/task.h"

namespace kindred {

namespace {

/// Returns whether the command runs immediately inside MULTI instead of being queued.
bool bypasses_queue(CommandId id) {
  return id == CommandId::kExec || id == CommandId::kDiscard || id == CommandId::kMulti ||
         id == CommandId::kQuit || id == CommandId::kReset || id == CommandId::kWatch;
}

/// Returns whether a subscribed RESP2 connection may run the command. Other replies could not be
/// distinguished from pub/sub messages.
bool is_allowed_while_subscribed(CommandId id) {
  switch (id) {
    case CommandId::kSubscribe:
    case CommandId::kPsubscribe:
    case CommandId::kSsubscribe:
    case CommandId::kUnsubscribe:
    case CommandId::kPunsubscribe:
    case CommandId::kSunsubscribe:
    case CommandId::kPing:
    case CommandId::kQuit:
    case CommandId::kReset:
      return true;
    default:
      return false;
  }
}

/// Returns whether the reply may contain stored data, whose size is not known in advance.
bool may_have_large_reply(const CommandSpec& spec, std::span<const std::string_view> args) {
  switch (spec.id) {
    case CommandId::kExec:
    case CommandId::kGetdel:
    case CommandId::kGetex:
    case CommandId::kGetset:
      return true;
    case CommandId::kSet:
      return std::any_of(args.begin() + std::min<std::ptrdiff_t>(3, std::ssize(args)), args.end(),
                         [](std::string_view word) { return equals_ignoring_case(word, "get"); });
    default:
      return spec.has(CommandFlag::kReadonly) || runs_script(spec);
  }
}

/// Returns whether CLIENT PAUSE WRITE delays the command, because it may write or publish.
bool may_write(const CommandSpec* spec, const Transaction& transaction) {
  if (spec == nullptr) {
    return false;
  }
  bool writes = spec->has(CommandFlag::kWrite) || runs_script(*spec) ||
                spec->id == CommandId::kPublish || spec->id == CommandId::kSpublish;
  if (spec->id == CommandId::kExec) {
    transaction.for_each([&](const CommandSpec& queued, const auto&) {
      writes |= queued.has(CommandFlag::kWrite) || runs_script(queued);
    });
  }
  return writes;
}

}  // namespace

/// Tracks the nesting depth of handler calls. Reply slots are freed only after the outermost call,
/// so a synchronous response cannot free the slot of a handler that is still running.
class SessionEntry {
 public:
  explicit SessionEntry(uint16_t& depth) : depth_(depth) { ++depth_; }
  ~SessionEntry() { --depth_; }
  SessionEntry(const SessionEntry&) = delete;
  SessionEntry& operator=(const SessionEntry&) = delete;

 private:
  uint16_t& depth_;
};

Session::Session(SessionHub& hub, SessionId id, ClientInfo info)
    : hub_(hub),
      id_(id),
      info_(std::move(info)),
      reader_(hub.settings().request_limits),
      long_replies_(hub.settings().long_replies_first) {
  replies_.writer().set_large_sender(this);
  set_user(hub.users().find(kDefaultUser), !hub.users().login_needed());
}

Session::~Session() = default;

void Session::reset() {
  transaction_.clear();
  watches_.clear();
  unsubscribe_all();
  hub_.tracking().stop(*this);
  select(0);
  set_resp_version(RespVersion::kResp2);
  info_.name.clear();
  reply_mode_ = ReplyMode::kOn;
  skip_reply_ = false;
  last_write_.clear();
  set_user(hub_.users().find(kDefaultUser), !hub_.users().login_needed());
}

void Session::select(uint8_t database) {
  database_ = database;
  reader_.remap_keys(hub_.layout(), database_);
}

KeyRef Session::key(std::string_view name) const {
  return hub_.layout().client_key(database_, name);
}

// --- parsing and executing ---

void Session::process() {
  KINDRED_ASSERT(depth_ == 0, "Session::process() must not be called from a handler");
  if ((closed_ || killed_) && !transaction_.running()) {
    return;
  }
  hub_.refresh();
  if (config_changes_ != hub_.config_changes()) [[unlikely]] {
    refresh_routes();
  }
  info_.last_active_ms = hub_.now_ms();
  const auto begin = std::chrono::steady_clock::now();
  stalled_ = !run();
  if (input_ended_ && !stalled_) {
    start_close("");
  }
  last_write_.copy_key();
  const auto spent = std::chrono::steady_clock::now() - begin;
  hub_.metrics().distribute_time(
      static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::nanoseconds>(spent).count()));
  changed();
}

/// Executes commands. Returns false if the session stalled with commands left to execute.
bool Session::run() {
  while (!closing_ || transaction_.running()) {
    if (auth_.is_login_delayed() || yields_) {
      return false;
    }
    if (arguments_are_held()) {
      return false;
    }
    if (transaction_.running()) {
      if (is_behind_barrier() || !run_transaction()) {
        return false;
      }
    } else if (reader_.is_batch_done()) {
      if (yield_if_over_budget()) {
        return false;
      }
      if (!parse_batch() && (closing_ || !reader_.take_waiting_input())) {
        return true;
      }
    } else if (is_behind_barrier() || !execute_next()) {
      return false;
    }
  }
  return true;
}

/// Returns whether a task still reads its arguments from the receive buffer. Parsing must wait
/// until it has finished.
bool Session::arguments_are_held() {
  if (slots().empty()) {
    return false;
  }
  const ReplySlot& last = replies_.last();
  return last.task != nullptr && last.task->holds_arguments();
}

/// Returns whether a barrier command such as FLUSHALL or CONFIG SET is in flight. Later commands
/// must wait for it.
bool Session::is_behind_barrier() {
  if (slots().empty()) {
    return false;
  }
  const ReplySlot& last = replies_.last();
  return last.task != nullptr && last.spec->waits_for_all && has_effect(*last.spec) &&
         last.procedure.bytes == 0;
}

/// Parses the next batch of requests. Returns false if no complete request is available.
bool Session::parse_batch() {
  if (const ParseStatus status = reader_.parse(hub_.layout(), database_, login_needed());
      reader_.batch().empty() && status != ParseStatus::kNeedMore) {
    refuse_protocol(status);
  }
  if (reader_.batch().size() > 1) {
    hub_.prefetch_keys_of(*this);
  }
  return !reader_.batch().empty();
}

bool Session::has_room() const {
  const SessionSettings& settings = hub_.settings();
  const bool is_little_unread = replies_.unread_bytes() <= settings.output_backlog_bytes;
  return slots().size() < settings.in_flight_max && (is_little_unread || !output_is_full());
}

/// Returns whether the command may start without risking too much buffered output. A reply's size
/// is not known in advance, so a command that may return a lot of data waits if `long_replies_`
/// commands are in flight. That limit adapts to the sizes of recent replies.
bool Session::has_reply_capacity(const CommandSpec& spec,
                                 std::span<const std::string_view> args) const {
  return slots().size() < long_replies_ || !may_have_large_reply(spec, args);
}

/// Executes the next parsed request. Returns false if it has to be retried later.
bool Session::execute_next() {
  if (!has_room()) {
    return false;
  }
  const ParsedRequest& parsed = reader_.current();
  const std::span<const std::string_view> args = reader_.args_of(parsed);
  const CommandSpec* spec = parsed.spec;
  if (hub_.is_paused() && (!hub_.pauses_only_writes() || may_write(spec, transaction_))) {
    hub_.wait_for_pause_end(*this);
    return false;
  }
  if (!refuse(spec, args)) {
    if (transaction_.queueing() && !bypasses_queue(spec->id)) {
      queue(*spec, args);
    } else if (!execute(*spec, args, parsed.has_key ? &parsed.key : nullptr, spec->run)) {
      return false;
    }
  }
  reader_.advance();
  return true;
}

/// If the request may not run, writes an error reply and returns true.
bool Session::refuse(const CommandSpec* spec, std::span<const std::string_view> args) {
  if (spec == nullptr) {
    reject(nullptr, unknown_command_error(args));
  } else if (spec->is_container() && args.size() > 1) {
    reject(spec, unknown_subcommand_error(*spec, args[1]));
  } else if (!spec->accepts_arg_count(args.size())) {
    reject(spec, arity_error(*spec));
  } else if (!auth_.is_authenticated() && login_needed() && !spec->has(CommandFlag::kNoAuth)) {
    reject(spec, error_text::kNoAuth);
  } else if (transaction_.queueing() && spec->has(CommandFlag::kNoMulti)) {
    reject(spec, error_text::kNotInMulti);
  } else if ((!auth_.may_do_everything() && refuse_access(*spec, args)) ||
             (auth_.is_limited() && refuse_over_limit(*spec, args))) {
    return true;
  } else if (is_in_subscriber_mode() && !is_allowed_while_subscribed(spec->id)) {
    reject(spec, "ERR Can't execute '" + std::string(spec->name) +
                     "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed "
                     "in this context");
  } else if (!hub_.ready() && spec->needs_cluster) {
    reject(spec, "LOADING Kindred is forming or joining a cluster");
  } else if (hub_.is_stopping() && (spec->needs_cluster || spec->id == CommandId::kExec)) {
    reject(spec, error_text::kStopping);
  } else {
    return false;
  }
  return true;
}

void Session::reject(const CommandSpec* spec, std::string_view text) {
  const bool is_exec = spec != nullptr && spec->id == CommandId::kExec;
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

/// Queues a command for EXEC. The queue is limited by client-query-buffer-limit.
void Session::queue(const CommandSpec& spec, std::span<const std::string_view> args) {
  const size_t limit = hub_.settings().request_limits.query_buffer_limit;
  if (!transaction_.broken() && transaction_.queued_bytes() + Transaction::bytes_of(args) > limit) {
    transaction_.give_up();
    reject(&spec, error_text::kTransactionTooLarge);
    return;
  }
  transaction_.queue(spec, args);
  const uint32_t sequence = push_slot(&spec);
  replies_.open(sequence).simple_string("QUEUED");
  close_reply(sequence);
  flush_ready();
}

/// Starts a command. Returns false, without side effects, if it must wait for commands in flight.
bool Session::execute(const CommandSpec& spec, std::span<const std::string_view> args,
                      const KeyRef* key, CommandHandler handler) {
  if (!has_reply_capacity(spec, args) ||
      (hub_.settings().strict_pipeline_order && !slots().empty())) {
    return false;
  }
  if (handler == spec.run &&
      (spec.waits_for_all || spec.keys.first != spec.keys.last || !order_.empty())) {
    handler = route(spec, args);
    if (handler == nullptr) {
      return false;
    }
  }
  if ((spec.needs_cluster || spec.id == CommandId::kExec) && hub_.is_full_for(*this)) {
    hub_.wait_for_capacity(*this);
    return false;
  }
  const bool skipped = skip_reply_;
  const bool was_monitored = hub_.is_monitored() && !spec.has(CommandFlag::kAdmin);
  const uint32_t sequence = push_slot(&spec);
  slots().at(sequence).started_us = hub_.service().mono_us();
  if (tracker_ != nullptr) [[unlikely]] {
    hub_.tracking().note_command(*tracker_, spec, args);
  }
  // MONITOR shows a script before the commands that it calls.
  const bool is_shown_first = was_monitored && spec.group == "scripting";
  if (is_shown_first) {
    show_to_monitors(spec, args);
  }
  bool stalled = false;
  {
    const SessionEntry entry(depth_);
    Call call(*this, sequence, args, key);
    handler(call);
    stalled = call.stalled();
  }
  if (stalled) {
    slots().unpush();
    skip_reply_ = skipped;
    return false;
  }
  // MONITOR shows EXEC after the queued commands, as in Redis.
  const bool shown_later =
      spec.id == CommandId::kExec && (transaction_.running() || !slots().at(sequence).ready);
  if (was_monitored && !is_shown_first && !shown_later) {
    show_to_monitors(spec, args);
  }
  info_.last_command = &spec;
  hub_.metrics().count_call(spec.id);
  if (ReplySlot& slot = slots().at(sequence); slot.ready) {
    note_latency(slot, args);
  } else if (hub_.settings().slow_log_us >= 0) {
    pack_slow_args(spec, args, &slot.shown);
  }
  flush_ready();
  return true;
}

uint32_t Session::push_slot(const CommandSpec* spec) {
  const uint32_t sequence = slots().push();
  ReplySlot& slot = slots().at(sequence);
  slot.spec = spec;
  slot.suppressed = reply_mode_ == ReplyMode::kOff || skip_reply_ ||
                    (transaction_.running() && transaction_.silent());
  skip_reply_ = false;
  return sequence;
}

void Session::skip_next_reply() {
  if (reply_mode_ == ReplyMode::kOn) {
    skip_reply_ = true;
  }
}

// --- responses from the service ---

void Session::count_request() {
  ++outstanding_;
  hub_.count_request();
}

template <typename Deliver>
void Session::answered(const TokenParts& token, Deliver deliver) {
  const uint32_t sequence = slots().sequence_of(token.slot);
  KINDRED_ASSERT(slots().in_use(sequence) && !slots().at(sequence).ready,
                 "a response must belong to a pending reply slot");
  {
    const SessionEntry entry(depth_);
    Call call(*this, sequence, {}, nullptr);
    deliver(call, slots().at(sequence));
  }
  if (script_ != nullptr && depth_ == 1 && slots().at(sequence).ready) [[unlikely]] {
    script_->note_replied();
  }
  if (depth_ == 0 && slots().at(sequence).ready) {
    note_latency(slots().at(sequence), {});
  }
  if (depth_ == 0) {
    last_write_.copy_key();
    flush_ready();
    if (stalled_) {
      hub_.note_stall_ended(*this);
    }
    changed();
  }
}

void Session::operation_done(const TokenParts& token, Outcome& outcome) {
  if (!outcome.strict && !watches_.empty()) [[unlikely]] {
    // This result came from fallback nodes or was produced without a leader, so it may be older
    // than the version that WATCH recorded. EXEC must not commit on the basis of such a read. Force
    // it to fail by altering the recorded fingerprint of one watched key.
    const WatchedKey first = watches_.take().front();
    watches_.add(hub_.layout().client_key(first.database, first.name),
                 first.version_fingerprint + 1);
  }
  last_write_.note_outcome(token, outcome.dot);
  answered(token, [&](Call& call, ReplySlot& slot) {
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

void Session::scan_done(const TokenParts& token, ScanPage& page) {
  answered(token, [&](Call& call, ReplySlot& slot) { slot.task->scan_done(call, page); });
}

void Session::number_done(const TokenParts& token, uint64_t number) {
  answered(token, [&](Call& call, ReplySlot& slot) { slot.task->number_done(call, number); });
}

void Session::keys_done(const TokenParts& token, std::vector<std::string>& keys) {
  answered(token, [&](Call& call, ReplySlot& slot) { slot.task->keys_done(call, keys); });
}

void Session::text_done(const TokenParts& token, std::string& text) {
  answered(token, [&](Call& call, ReplySlot& slot) { slot.task->text_done(call, text); });
}

void Session::status_done(const TokenParts& token, std::string& error) {
  answered(token, [&](Call& call, ReplySlot& slot) { slot.task->status_done(call, error); });
}

void Session::ring_metrics_done(const TokenParts& token, RingMetrics& metrics_snapshot) {
  answered(token, [&](Call& call, ReplySlot& slot) {
    slot.task->ring_metrics_done(call, metrics_snapshot);
  });
}

void Session::notify_waiter(const std::function<void(Waiter&, Call&)>& deliver) {
  if (waiter_ != nullptr) {
    const TokenParts own{id_, slots().head() & (kSlotsMax - 1), 0};
    answered(own, [&](Call& call, ReplySlot&) { deliver(*waiter_, call); });
  }
}

void Session::woken(const TokenParts& token) {
  // Ignore a late wake-up that was meant for an earlier blocking command.
  if (waiter_ != nullptr && slots().sequence_of(token.slot) == slots().head()) {
    answered(token, [&](Call& call, ReplySlot&) { waiter_->woken(call, token.part); });
  }
}

// --- connection lifecycle ---

bool Session::wants_read() const {
  return !is_ending() && (!stalled_ || output_is_full() || waiter_ != nullptr || reads_on_);
}

bool Session::wants_close() const {
  return killed_ ||
         (closing_ && !transaction_.running() && slots().empty() && pending_output_bytes() == 0);
}

void Session::start_close(std::string_view reason) {
  if (!closing_) {
    closing_ = true;
    close_reason_.assign(reason);
    changed();
  }
}

void Session::kill(std::string_view reason) {
  start_close(reason);
  killed_ = true;
  hub_.count_memory(*this);
  changed();
}

void Session::shrink_idle() {
  if (slots().empty() && !reader_.queues_input(stalled_) && reader_.is_batch_done() &&
      pending_output_bytes() == 0) {
    reader_.shrink();
    replies_.shrink();
  }
}

size_t Session::memory_bytes() const {
  return sizeof(*this) + reader_.memory_bytes() + replies_.memory_bytes() + undelivered_bytes_ +
         order_.bytes() + transaction_.queued_bytes() + subscriptions().memory_bytes() +
         (tracker_ != nullptr ? tracker_->prefix_bytes + tracker_->waiting_bytes : 0);
}

void Session::changed() {
  if (!changed_) {
    changed_ = true;
    hub_.note_changed(*this);
  }
}

// --- replies ---

bool Session::take_bulk(std::string_view bytes) {
  return is_internal() ? script_->detach_bulk(bytes)
                       : replies_.take_bulk(bytes, killed_ || closed_);
}

void Session::close_reply(uint32_t sequence) {
  const size_t bytes = replies_.close(sequence, killed_ || closed_);
  if (auth_.is_limited()) {
    auth_.user()->meter().add_reply(auth_.user()->limits(), bytes, hub_.service().mono_us());
  }
  const SessionSettings& settings = hub_.settings();
  const auto fitting = static_cast<uint32_t>(std::min<size_t>(
      settings.output_backlog_bytes / std::max<size_t>(bytes, 1), settings.long_replies_max));
  long_replies_ = std::clamp(long_replies_ + 1, 1U, std::max(fitting, 1U));
}

void Session::flush_ready() {
  KINDRED_ASSERT(depth_ == 0, "no handler runs while its slot is freed");
  while (!slots().empty() && replies_.first().ready) {
    if (replies_.first().task != nullptr) {
      // Copy the last written key's name now, because it may point into the task that is about to
      // be destroyed.
      last_write_.copy_key();
      end_waiter();
      reads_on_ = false;
    }
    if (ReplySlot& slot = replies_.first(); slot.procedure.bytes != 0) [[unlikely]] {
      last_write_.copy_key();
      order_.remove(slot.procedure);
      slot.task.reset();
      slot.replaced_task.reset();
    }
    replies_.flush_first();
  }
  if (!order_.empty() && std::exchange(replies_.first().procedure.awaits_head, false)) {
    wake_task(slots().head());
  }
  flush_pushed();
  check_output_limit();
}

void Session::end_waiter() {
  if (waiter_ != nullptr) {
    std::exchange(waiter_, nullptr)->replied();
    hub_.blocked_clients().set_timer(id_, 0);
  }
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
  if (stalled_ && has_room()) {
    hub_.note_stall_ended(*this);
  }
}

// --- limits on unread output ---

namespace {

/// How long a closing connection may leave its final replies unread.
constexpr uint64_t kFinalOutputTimeoutMs = 60'000;
/// Idle buffers are freed only if the session exceeds this size. Smaller ones are kept for reuse.
constexpr size_t kLargeBytes = 64 * 1024;
/// If the hard client-output-buffer-limit is at least this large, as it is by default, a client
/// that reads slowly has its commands paused, which saves memory. With a smaller limit, its
/// commands keep running and it is disconnected at the limit, as in Redis.
constexpr size_t kLastResortBytes = size_t{1} << 30;

std::string limit_text(const OutputLimit& limit) {
  return std::to_string(limit.hard_bytes) + " " + std::to_string(limit.soft_bytes) + " " +
         std::to_string(limit.soft_s);
}

}  // namespace

/// Identifies the client in log messages.
std::string Session::described() const {
  return info_.peer_address + " (id " + std::to_string(info_.id) +
         (info_.name.empty() ? "" : ", name " + info_.name) + ", user " + info_.user + ")";
}

/// Returns whether execution must pause until the client has read some replies. It does not pause
/// while more input than output is buffered: the client may be sending a whole pipeline before it
/// reads, and pausing would only make the input pile up.
bool Session::output_is_full() const {
  const SessionSettings& settings = hub_.settings();
  const size_t unread = replies_.unread_bytes();
  if (unread <= settings.output_backlog_bytes || unread <= reader_.waiting_bytes()) {
    return false;
  }
  const OutputLimit& limit = settings.output_limit;
  const bool is_tight =
      limit.soft_bytes != 0 || (limit.hard_bytes != 0 && limit.hard_bytes < kLastResortBytes);
  return !is_tight || listens();
}

void Session::check_output_limit() {
  const OutputLimit& limit = hub_.settings().output_limit;
  // `held` is a cheap upper bound on the unread output. A hard limit of 0 means no limit, and
  // `hard_bytes - 1` handles that case by wrapping around to SIZE_MAX.
  const size_t held = replies_.held_bytes();
  const bool is_within =
      held <= limit.hard_bytes - 1 && (limit.soft_bytes | over_soft_since_ms_) == 0;
  if (is_within && auth_.is_authenticated() && !monitors_ && subscriptions_ == nullptr) {
    return;  // This is the fast path, which nearly every reply takes.
  }
  enforce_output_limit();
}

void Session::enforce_output_limit() {
  const SessionSettings& settings = hub_.settings();
  const size_t unread = replies_.unread_bytes() + replies_.deferred_bytes();
  if (!auth_.is_authenticated() && login_needed()) {
    const size_t all = unread + undelivered_bytes_;
    if (all > settings.unauthenticated_output_bytes_max && !killed_) {
      kill(described() + ": " + std::to_string(all) +
           " bytes of replies unread; a client that has not logged in may leave " +
           std::to_string(settings.unauthenticated_output_bytes_max));
    }
    return;
  }
  const OutputLimit& limit = listens() ? settings.pubsub_output_limit : settings.output_limit;
  if (limit.soft_bytes == 0 || unread <= limit.soft_bytes) {
    over_soft_since_ms_ = 0;
  } else if (over_soft_since_ms_ == 0) {
    over_soft_since_ms_ = hub_.service().mono_ms();
    watch();
  }
  const bool too_much = limit.hard_bytes != 0 && unread > limit.hard_bytes;
  const bool too_long = over_soft_since_ms_ != 0 && hub_.service().mono_ms() - over_soft_since_ms_ >
                                                        uint64_t{limit.soft_s} * 1000;
  if ((too_much || too_long) && !killed_) {
    kill(described() + ": " + std::to_string(unread) +
         " bytes of replies unread; client-output-buffer-limit is " +
         (listens() ? "pubsub " : "normal ") + limit_text(limit));
  }
}

void Session::note_undelivered(size_t bytes) {
  undelivered_bytes_ = bytes;
  if (!auth_.is_authenticated()) {
    check_output_limit();
  }
}

void Session::watch() {
  if (!watched_) {
    watched_ = true;
    hub_.schedule_maintenance(*this);
  }
}

bool Session::run_maintenance() {
  check_output_limit();
  if (memory_bytes() > kLargeBytes) {
    shrink_idle();
    hub_.count_memory(*this);
  }
  const uint64_t now_ms = hub_.service().cluster_now_ms();
  const bool takes_nothing = pending_output_bytes() + undelivered_bytes_ > 0 &&
                             info_.last_active_ms + kFinalOutputTimeoutMs < now_ms;
  if (is_ending() && takes_nothing && !killed_) {
    kill(described() + ": did not read its final replies for " +
         std::to_string(kFinalOutputTimeoutMs / 1000) + " s");
  }
  watched_ = !killed_ && (over_soft_since_ms_ != 0 || is_ending() || memory_bytes() > kLargeBytes);
  return watched_;
}

// --- latency and slow log ---

/// Records a finished command's latency, and adds it to SLOWLOG if it was slow. `args` is empty if
/// the command completed asynchronously, in which case the copy saved in `slot` is logged.
void Session::note_latency(const ReplySlot& slot, std::span<const std::string_view> args) {
  const uint64_t now_us = hub_.service().mono_us();
  const uint64_t took_us = now_us - std::min(slot.started_us, now_us);
  hub_.stats().of(slot.spec->id).latency.note(took_us);
  const int64_t slow_us = hub_.settings().slow_log_us;
  if (slow_us < 0 || took_us < static_cast<uint64_t>(slow_us) ||
      slot.spec->has(CommandFlag::kSkipSlowlog)) {
    return;
  }
  note_slow(slot, args, took_us);
}

void Session::note_slow(const ReplySlot& slot, std::span<const std::string_view> args,
                        uint64_t took_us) {
  std::string packed;
  if (slot.shown.empty()) {
    pack_slow_args(*slot.spec, args, &packed);
  }
  SlowCommand command;
  command.at_ms = hub_.service().cluster_now_ms();
  command.took_us = took_us;
  command.args = unpack_slow_args(slot.shown.empty() ? packed : slot.shown);
  command.client_address = info_.peer_address;
  command.client_name = info_.name;
  hub_.note_slow(std::move(command));
}

}  // namespace kindred
