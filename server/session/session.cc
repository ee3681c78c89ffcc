#include "server/session/session.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "protocol/resp/ascii.h"
#include "replication/ring/invariant.h"
#include "server/session/call.h"
#include "server/session/hub.h"
#include "server/session/script_session.h"

namespace kindred {

namespace {

/// Up to this many requests are parsed at once, so that their keys can be prefetched together.
constexpr size_t kBatchMax = 32;
/// Returns the command or subcommand that a request names. Returns the parent command if the
/// subcommand is unknown, and null if the command is unknown.
const CommandSpec* find_spec(std::span<const std::string_view> args) {
  const CommandSpec* spec = find_command(args[0]);
  if (spec != nullptr && spec->is_container() && args.size() > 1) {
    const CommandSpec* subcommand = find_subcommand(*spec, args[1]);
    return subcommand != nullptr ? subcommand : spec;
  }
  return spec;
}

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
[[gnu::noinline]] bool may_write(const CommandSpec* spec, const Transaction& transaction) {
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
      parser_(hub.settings().request_limits),
      long_replies_(hub.settings().long_replies_first) {
  writer_.set_large_sender(this);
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
  forget_last_write();
  set_user(hub_.users().find(kDefaultUser), !hub_.users().login_needed());
}

void Session::select(uint8_t database) {
  database_ = database;
  for (size_t i = batch_next_; i < batch_.size(); ++i) {
    if (batch_[i].has_key) {
      batch_[i].key = key(batch_[i].key.key);
    }
  }
}

KeyRef Session::key(std::string_view name) const {
  return hub_.layout().client_key(database_, name);
}

// --- parsing and executing ---

void Session::process() {
  require(depth_ == 0, "Session::process() must not be called from a handler");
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
  keep_last_written_key();
  const auto spent = std::chrono::steady_clock::now() - begin;
  hub_.distribute_time(
      static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::nanoseconds>(spent).count()));
  changed();
}

/// Executes commands. Returns false if the session stalled with commands left to execute.
bool Session::run() {
  while (!closing_ || transaction_.running()) {
    if (is_login_delayed_ || yields_) {
      return false;
    }
    if (arguments_are_held()) {
      return false;
    }
    if (transaction_.running()) {
      if (is_behind_barrier() || !run_transaction()) {
        return false;
      }
    } else if (batch_next_ == batch_.size()) {
      if (yield_if_over_budget()) {
        return false;
      }
      if (!parse_batch() && !take_waiting_input()) {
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
  if (slots_.empty()) {
    return false;
  }
  const ReplySlot& last = slots_.at(slots_.head() + slots_.size() - 1);
  return last.task != nullptr && last.task->holds_arguments();
}

/// Returns whether a barrier command such as FLUSHALL or CONFIG SET is in flight. Later commands
/// must wait for it.
bool Session::is_behind_barrier() {
  if (slots_.empty()) {
    return false;
  }
  const ReplySlot& last = slots_.at(slots_.head() + slots_.size() - 1);
  return last.task != nullptr && last.spec->waits_for_all && has_effect(*last.spec) &&
         last.procedure.bytes == 0;
}

/// Parses the next batch of requests. Returns false if no complete request is available.
bool Session::parse_batch() {
  if (const ParseStatus status = parse_requests();
      batch_.empty() && status != ParseStatus::kNeedMore) {
    refuse_protocol(status);
  }
  if (batch_.size() > 1) {
    hub_.prefetch_keys_of(*this);
  }
  return !batch_.empty();
}

/// Parses the next requests into `batch_` and returns the parser's last status. Callers may ignore
/// a parse error for now, because the parser reports it again on the next call.
[[gnu::noinline, gnu::flatten]] ParseStatus Session::parse_requests() {
  batch_.clear();
  batch_args_.clear();
  batch_next_ = 0;
  // Parse one request at a time until the client has authenticated. Unauthenticated clients have
  // lower size limits, which must not be applied to the requests that follow an AUTH.
  const size_t batch_max = login_needed() ? 1 : kBatchMax;
  Request request;
  ParseStatus status = ParseStatus::kNeedMore;
  while (batch_.size() < batch_max && (status = parser_.next(request)) == ParseStatus::kRequest) {
    add_to_batch(request.args);
  }
  requests_since_yield_ += batch_.size();
  return status;
}

void Session::add_to_batch(std::span<const std::string_view> args) {
  ParsedRequest& parsed = batch_.emplace_back();
  parsed.spec = find_spec(args);
  parsed.first_arg = static_cast<uint32_t>(batch_args_.size());
  parsed.arg_count = static_cast<uint32_t>(args.size());
  batch_args_.insert(batch_args_.end(), args.begin(), args.end());
  if (parsed.spec != nullptr) {
    const auto first = static_cast<size_t>(parsed.spec->keys.first);
    if (first != 0 && first < args.size()) {
      parsed.has_key = true;
      // Construct the key in place, because copying it would cause a store-forwarding stall.
      new (&parsed.key) KeyRef(hub_.layout().client_key(database_, args[first]));
    }
  }
}

bool Session::has_room() const {
  const SessionSettings& settings = hub_.settings();
  const bool is_little_unread =
      pending_output_bytes() + early_bytes_ <= settings.output_backlog_bytes;
  return slots_.size() < settings.in_flight_max && (is_little_unread || !output_is_full());
}

/// Returns whether the command may start without risking too much buffered output. A reply's size
/// is not known in advance, so a command that may return a lot of data waits if `long_replies_`
/// commands are in flight. That limit adapts to the sizes of recent replies.
bool Session::has_reply_capacity(const CommandSpec& spec,
                                 std::span<const std::string_view> args) const {
  return slots_.size() < long_replies_ || !may_have_large_reply(spec, args);
}

/// Executes the next parsed request. Returns false if it has to be retried later.
[[gnu::noinline, gnu::flatten]] bool Session::execute_next() {
  if (!has_room()) {
    return false;
  }
  const ParsedRequest& parsed = batch_[batch_next_];
  const std::span<const std::string_view> args(batch_args_.data() + parsed.first_arg,
                                               parsed.arg_count);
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
  ++batch_next_;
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
  } else if (!authenticated_ && login_needed() && !spec->has(CommandFlag::kNoAuth)) {
    reject(spec, error_text::kNoAuth);
  } else if (transaction_.queueing() && spec->has(CommandFlag::kNoMulti)) {
    reject(spec, error_text::kNotInMulti);
  } else if ((!may_do_everything_ && refuse_access(*spec, args)) ||
             (is_limited_ && refuse_over_limit(*spec, args))) {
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

[[gnu::noinline]] void Session::reject(const CommandSpec* spec, std::string_view text) {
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
  open_reply(sequence).error(text);
  // Rejections do not count towards the user's rate limit. Otherwise a client that retries too
  // quickly would never get through.
  const bool is_limited = std::exchange(is_limited_, false);
  close_reply(sequence);
  is_limited_ = is_limited;
  flush_ready();
}

/// Queues a command for EXEC. The queue is limited by client-query-buffer-limit.
[[gnu::noinline]] void Session::queue(const CommandSpec& spec,
                                      std::span<const std::string_view> args) {
  const size_t limit = hub_.settings().request_limits.query_buffer_limit;
  if (!transaction_.broken() && transaction_.queued_bytes() + Transaction::bytes_of(args) > limit) {
    transaction_.give_up();
    reject(&spec, error_text::kTransactionTooLarge);
    return;
  }
  transaction_.queue(spec, args);
  const uint32_t sequence = push_slot(&spec);
  open_reply(sequence).simple_string("QUEUED");
  close_reply(sequence);
  flush_ready();
}

/// Starts a command. Returns false, without side effects, if it must wait for commands in flight.
bool Session::execute(const CommandSpec& spec, std::span<const std::string_view> args,
                      const KeyRef* key, CommandHandler handler) {
  if (!has_reply_capacity(spec, args) ||
      (hub_.settings().strict_pipeline_order && !slots_.empty())) {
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
  slots_.at(sequence).started_us = hub_.service().mono_us();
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
    slots_.unpush();
    skip_reply_ = skipped;
    return false;
  }
  // MONITOR shows EXEC after the queued commands, as in Redis.
  const bool shown_later =
      spec.id == CommandId::kExec && (transaction_.running() || !slots_.at(sequence).ready);
  if (was_monitored && !is_shown_first && !shown_later) {
    show_to_monitors(spec, args);
  }
  info_.last_command = &spec;
  hub_.count_call(spec.id);
  if (ReplySlot& slot = slots_.at(sequence); slot.ready) {
    note_latency(slot, args);
  } else if (hub_.settings().slow_log_us >= 0) {
    pack_slow_args(spec, args, &slot.shown);
  }
  flush_ready();
  return true;
}

uint32_t Session::push_slot(const CommandSpec* spec) {
  const uint32_t sequence = slots_.push();
  ReplySlot& slot = slots_.at(sequence);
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
  ++asked_;
  hub_.count_request();
}

template <typename Tell>
void Session::answered(const TokenParts& token, Tell tell) {
  const uint32_t sequence = slots_.sequence_of(token.slot);
  require(slots_.in_use(sequence) && !slots_.at(sequence).ready,
          "a response must belong to a pending reply slot");
  {
    const SessionEntry entry(depth_);
    Call call(*this, sequence, {}, nullptr);
    tell(call, slots_.at(sequence));
  }
  if (script_ != nullptr && depth_ == 1 && slots_.at(sequence).ready) [[unlikely]] {
    script_->note_replied();
  }
  if (depth_ == 0 && slots_.at(sequence).ready) {
    note_latency(slots_.at(sequence), {});
  }
  if (depth_ == 0) {
    keep_last_written_key();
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
  if (last_write_ == token && !outcome.dot.is_zero()) {
    last_written_dot_ = outcome.dot;
  }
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

void Session::notify_waiter(const std::function<void(Waiter&, Call&)>& tell) {
  if (waiter_ != nullptr) {
    const TokenParts own{id_, slots_.head() & (kSlotsMax - 1), 0};
    answered(own, [&](Call& call, ReplySlot&) { tell(*waiter_, call); });
  }
}

void Session::woken(const TokenParts& token) {
  // Ignore a late wake-up that was meant for an earlier blocking command.
  if (waiter_ != nullptr && slots_.sequence_of(token.slot) == slots_.head()) {
    answered(token, [&](Call& call, ReplySlot&) { waiter_->woken(call, token.part); });
  }
}

// --- connection lifecycle ---

bool Session::wants_read() const {
  return !is_ending() && (!stalled_ || output_is_full() || waiter_ != nullptr || reads_on_);
}

bool Session::wants_close() const {
  return killed_ ||
         (closing_ && !transaction_.running() && slots_.empty() && pending_output_bytes() == 0);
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
  if (slots_.empty() && !reads_ahead() && batch_next_ == batch_.size() &&
      pending_output_bytes() == 0) {
    batch_ = {};
    batch_args_ = {};
    batch_next_ = 0;
    parser_.shrink_idle();
    writer_.buffer().reset(0);
    slots_ = ReplySlots();
  }
}

size_t Session::memory_bytes() const {
  return sizeof(*this) + parser_.capacity_bytes() + waiting_input_.capacity_bytes() +
         writer_.buffer().capacity_bytes() + large_replies_.memory_bytes() + early_bytes_ +
         pushed_.capacity_bytes() + pushed_large_.memory_bytes() + undelivered_bytes_ +
         slots_.capacity_bytes() + order_.bytes() + batch_.capacity() * sizeof(ParsedRequest) +
         batch_args_.capacity() * sizeof(std::string_view) + transaction_.queued_bytes() +
         subscriptions().memory_bytes() +
         (tracker_ != nullptr ? tracker_->prefix_bytes + tracker_->waiting_bytes : 0);
}

void Session::changed() {
  if (!changed_) {
    changed_ = true;
    hub_.note_changed(*this);
  }
}

}  // namespace kindred
