// The methods of Session that are compiled separately from session.cc, so that they are not inlined
// into the flattened GET and SET path.
#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/command/command_table.h"
#include "server/lua/script_bugs.h"
#include "server/session/call.h"
#include "server/session/client_list.h"
#include "server/session/command_traits.h"
#include "server/session/footprint.h"
#include "server/session/hub.h"
#include "server/session/monitor.h"
#include "server/session/procedure_call.h"
#include "server/session/procedure_effects.h"
#include "server/session/session.h"
#include "server/session/task.h"

namespace kindred {

// --- input ---

void Session::commit(size_t size) {
  ++hub_.stats().reads;
  hub_.stats().bytes_received += size;
  reader_.commit(size, stalled_);
  const size_t limit = hub_.settings().request_limits.query_buffer_limit;
  if (reader_.waiting_bytes() > limit) {
    kill(described() + ": " + std::to_string(reader_.waiting_bytes()) +
         " bytes of commands are waiting to run; client-query-buffer-limit is " +
         std::to_string(limit));
  }
}

void Session::parse_ahead(std::vector<KeyRef>* keys) {
  const bool is_idle =
      !stalled_ && slots().empty() && reader_.is_batch_done() && !transaction_.running();
  if (is_idle && !closing_ && !killed_ && !auth_.is_login_delayed() && reader_.has_budget() &&
      config_changes_ == hub_.config_changes()) {
    // A parse error recurs in process(), which reports it.
    static_cast<void>(reader_.parse(hub_.layout(), database_, login_needed()));
    reader_.list_keys(keys);
  }
}

void Session::end_input() {
  input_ended_ = true;
  notify_waiter([](Waiter& waiter, Call& call) { waiter.end_wait(call, WaitEnd::kGone); });
  process();
}

void Session::refuse_protocol(ParseStatus status) {
  ++hub_.stats().protocol_errors;
  std::string reason(reader_.parser().error_text());
  if (status == ParseStatus::kError) {
    reject(nullptr, reason);
  }
  // The client receives Redis's exact error text. Only the log names the limit that was exceeded.
  if (const int64_t length = reader_.parser().refused_bulk_length(); length != 0) {
    reason += ": an argument of " + std::to_string(length) + " bytes; proto-max-bulk-len is " +
              std::to_string(hub_.settings().value_bytes_max());
  }
  start_close(described() + ": " + reason);
}

/// If the session has used up its budget of requests and has more to do, pauses it until the
/// next event loop iteration so that other clients can run, and returns true.
bool Session::yield_if_over_budget() {
  const bool has_more = buffered_input_bytes() > 0 || transaction_.running();
  if (reader_.has_budget() || !has_more) {
    return false;
  }
  reader_.renew_budget();
  yields_ = true;
  hub_.note_yields(*this);
  return true;
}

// --- authentication, ACL checks and rate limits ---

namespace {

std::string denied_text(Denial denial, const CommandSpec& spec) {
  switch (denial) {
    case Denial::kNone:
      return "";
    case Denial::kCommand:
      return "NOPERM this user has no permissions to run the '" + std::string(spec.name) +
             "' command";
    case Denial::kKey:
      return "NOPERM this user has no permissions to access one of the keys used as arguments";
    case Denial::kChannel:
      return "NOPERM this user has no permissions to access one of the channels used as arguments";
  }
  return "";
}

bool is_acl_change(const CommandSpec* spec) {
  return spec != nullptr && (spec->id == CommandId::kAclDeluser ||
                             spec->id == CommandId::kAclLoad || spec->id == CommandId::kAclSetuser);
}

std::string_view denied_at_exec(Denial denial) {
  switch (denial) {
    case Denial::kNone:
      return "";
    case Denial::kCommand:
      return "no permission to execute the command or subcommand";
    case Denial::kKey:
      return "no permission to touch the specified keys";
    case Denial::kChannel:
      return "no permission to access one of the channels used as arguments to the command";
  }
  return "";
}

}  // namespace

void Session::set_user(std::shared_ptr<const User> user, bool authenticated) {
  auth_.set_user(std::move(user), authenticated);
  info_.user = auth_.user()->name();
  reader_.set_authenticated(!login_needed());
}

bool Session::login_needed() const {
  return !auth_.is_authenticated() && hub_.users().login_needed();
}

void Session::log_in(std::shared_ptr<const User> user) {
  auth_.reset_wrong_passwords();
  set_user(std::move(user), true);
}

void Session::update_user(const Users& users, bool end_changed) {
  std::shared_ptr<const User> now = users.find(auth_.user()->name());
  const bool is_default = auth_.user()->name() == kDefaultUser;
  if (now == nullptr || (end_changed && !is_default && *now != *auth_.user())) {
    end_for_user("its ACL user was deleted or reloaded with different rules");
    return;
  }
  for (const SubscriptionKind kind :
       {SubscriptionKind::kChannel, SubscriptionKind::kPattern, SubscriptionKind::kShardChannel}) {
    for (const std::string& name : subscriptions().of(kind)) {
      if (!now->may_subscribe(name, kind == SubscriptionKind::kPattern)) {
        end_for_user("its ACL user lost access to a subscribed channel");
        return;
      }
    }
  }
  set_user(std::move(now), auth_.is_authenticated());
}

/// Disconnects the client because its ACL user was changed or deleted. If the client made that
/// change itself, it receives the reply first.
void Session::end_for_user(std::string_view reason) {
  const bool asked = slots().size() == 1 && is_acl_change(replies_.first().spec);
  return asked ? start_close(reason) : kill(reason);
}

namespace {

std::string_view refused_as(Denial denial) {
  return denial == Denial::kCommand ? "command" : denial == Denial::kKey ? "key" : "channel";
}

std::string_view refused_object(const Refusal& refusal, const CommandSpec& spec,
                                std::span<const std::string_view> args) {
  return refusal.denial == Denial::kCommand ? spec.name : args[refusal.argument];
}

}  // namespace

void Session::log_refusal(const Refusal& refusal, const CommandSpec& spec,
                          std::span<const std::string_view> args) {
  log_refusal(refused_as(refusal.denial), refused_object(refusal, spec, args),
              auth_.user()->name());
}

void Session::log_script_refusal(const Refusal& refusal, const CommandSpec& spec,
                                 std::span<const std::string_view> args) {
  log_refusal(refused_as(refusal.denial), refused_object(refusal, spec, args), auth_.user()->name(),
              "lua");
}

/// If the ACL rules deny the request, writes an error reply and returns true.
bool Session::refuse_access(const CommandSpec& spec, std::span<const std::string_view> args) {
  const Refusal refusal = auth_.user()->check(spec, args);
  if (refusal.denial == Denial::kNone) {
    return false;
  }
  log_refusal(refusal, spec, args);
  reject(&spec, denied_text(refusal.denial, spec));
  return true;
}

/// If the user exceeds a rate limit, writes an error reply and returns true. Commands that end a
/// session or transaction are always accepted.
bool Session::refuse_over_limit(const CommandSpec& spec, std::span<const std::string_view> args) {
  if (spec.has(CommandFlag::kNoAuth) || spec.id == CommandId::kExec ||
      spec.id == CommandId::kDiscard) {
    return false;
  }
  size_t bytes = 0;
  for (const std::string_view arg : args) {
    bytes += arg.size();
  }
  const RateLimits& limits = auth_.user()->limits();
  const RateMeter::Over over = auth_.user()->meter().take(limits, bytes, hub_.service().mono_us());
  if (over == RateMeter::Over::kNothing) {
    return false;
  }
  const bool of_requests = over == RateMeter::Over::kRequests;
  reject(&spec, "TRYAGAIN user '" + auth_.user()->name() + "' is over its limit of " +
                    std::to_string(of_requests ? limits.requests : limits.bytes) +
                    (of_requests ? " requests" : " bytes") +
                    " a second at this node; nothing was done");
  return true;
}

/// If the user lost permission for a command after it was queued, writes an error reply and returns
/// true.
bool Session::refuse_in_transaction(const CommandSpec& spec,
                                    std::span<const std::string_view> args) {
  const Refusal refusal = transaction_.next_refusal();
  if (refusal.denial == Denial::kNone) {
    return false;
  }
  log_refusal(refusal, spec, args);
  reject(&spec,
         "NOPERM ACLs rules changed between the moment the transaction was accumulated and "
         "the EXEC call. This command is no longer allowed for the following reason: " +
             std::string(denied_at_exec(refusal.denial)));
  return true;
}

void Session::log_refusal(std::string_view reason, std::string_view object, std::string_view user,
                          std::string_view context) {
  AccessLog::Entry entry;
  entry.reason = reason;
  entry.context = context;
  entry.object = object;
  entry.user = user;
  entry.client = client_line(*this, hub_.now_ms());
  hub_.access_log().add(std::move(entry), hub_.now_ms());
}

void Session::note_wrong_password() {
  if (hub_.settings().login_delay_ms == 0) {
    return;
  }
  const uint32_t failures = auth_.note_wrong_password();
  hub_.schedule_login_delay(*this, uint64_t{hub_.settings().login_delay_ms} * failures);
  // Close the connection after too many wrong passwords. The socket is neither read nor written
  // during a login delay, so a client that pipelined many attempts and then disconnected would
  // otherwise keep its session for a long time.
  if (failures == Authentication::kWrongPasswordsMax && login_needed()) {
    start_close(described() + ": " + std::to_string(Authentication::kWrongPasswordsMax) +
                " wrong passwords in a row");
  }
}

void Session::end_login_delay() {
  auth_.end_login_delay();
  hub_.note_stall_ended(*this);
  changed();
}

// --- routing ---

namespace {

/// Returns whether a standalone command can be sent to a partition leader for atomic execution.
/// Blocking commands and the versioned commands (DGET, DPUT and so on) cannot.
bool suits_procedure(const CommandSpec& spec, std::span<const std::string_view> args) {
  return (spec.has(CommandFlag::kWrite) || spec.has(CommandFlag::kReadonly)) &&
         !may_block(spec, args) && !is_on_versions(spec);
}

}  // namespace

bool Session::is_waiting() const {
  return hub_.blocked_clients().contains(id_);
}

bool Session::is_observed() const {
  return tracker_ != nullptr || hub_.is_monitored();
}

bool Session::has_only_procedures(std::optional<uint16_t> home) const {
  for (uint32_t i = slots().size(); i-- > 0;) {
    const ReplySlot& slot = slots().at(slots().head() + i);
    if (!slot.ready && (slot.procedure.bytes == 0 || (home && slot.procedure.home != *home))) {
      return false;
    }
  }
  return true;
}

/// Returns whether a command on the partitions in `footprint` can start while earlier commands of
/// the connection are in flight, without the risk of overtaking them.
bool Session::may_pipeline(const Footprint& footprint) const {
  const ReplySlot& head = replies_.first();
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
  const bool is_idle = slots().empty();
  has_stale_routes_ &= !is_idle;
  if (spec.id == CommandId::kExec) {
    transaction_.check_access(*auth_.user());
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
  ++outstanding_;
  hub_.wake_next_iteration(token_of(sequence, 0).pack());
}

/// Recomputes the partitions of the keys in already parsed requests, after the cluster
/// configuration has changed.
void Session::refresh_routes() {
  config_changes_ = hub_.config_changes();
  select(database_);
  has_stale_routes_ = !slots().empty();
}

void Session::note_script_call(const CommandSpec& spec, std::span<const std::string_view> args,
                               uint8_t database, bool is_denied) {
  if (is_denied) {
    if (const Refusal refusal = auth_.user()->check(spec, args); refusal.denial != Denial::kNone) {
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

// --- subscriptions and MONITOR ---

namespace {

const Subscriptions kNoSubscriptions;

}  // namespace

const Subscriptions& Session::subscriptions() const {
  return subscriptions_ != nullptr ? *subscriptions_ : kNoSubscriptions;
}

void Session::listen(SubscriptionKind kind, std::string_view name) {
  if (closed_) {
    return;
  }
  if (subscriptions_ == nullptr) {
    subscriptions_ = std::make_unique<Subscriptions>();
  }
  if (subscriptions_->add(kind, name)) {
    hub_.channels().add(kind, name, id_);
  }
}

void Session::unsubscribe(SubscriptionKind kind, std::string_view name) {
  if (subscriptions_ != nullptr && subscriptions_->remove(kind, name)) {
    hub_.channels().remove(kind, name, id_);
  }
}

void Session::start_monitoring() {
  if (!monitors_ && !closed_) {
    monitors_ = true;
    hub_.pubsub().add_monitor(id_);
  }
}

/// Ends all subscriptions and MONITOR, after RESET or a disconnect.
void Session::unsubscribe_all() {
  if (subscriptions_ != nullptr) {
    for (const SubscriptionKind kind : {SubscriptionKind::kChannel, SubscriptionKind::kPattern,
                                        SubscriptionKind::kShardChannel}) {
      for (const std::string& name : subscriptions_->of(kind)) {
        hub_.channels().remove(kind, name, id_);
      }
    }
    subscriptions_.reset();
  }
  if (monitors_) {
    monitors_ = false;
    hub_.pubsub().remove_monitor(id_);
  }
}

std::optional<uint32_t> Session::last_reply_about_keys() {
  for (uint32_t sequence = slots().head() + slots().size(); sequence-- != slots().head();) {
    const CommandSpec* spec = slots().at(sequence).spec;
    if (spec != nullptr &&
        (is_on_keys(*spec) || has_effect(*spec) || spec->id == CommandId::kExec) &&
        !spec->has(CommandFlag::kAdmin)) {
      return sequence;
    }
  }
  return std::nullopt;
}

void Session::show_to_monitors(const CommandSpec& spec, std::span<const std::string_view> args) {
  hub_.show_to_monitors(
      monitor_line(hub_.now_ms(), database_, info_.peer_address, redacted_args(spec, args)));
}

// --- the queued commands of EXEC ---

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
  const CommandSpec& spec = transaction_.next_spec();
  if (closed_ && !has_effect(spec) && spec.id != CommandId::kSelect) {
    transaction_.advance();
    return true;
  }
  if (!slots().empty()) {
    const CommandSpec* const last = replies_.last().spec;
    if (!is_on_keys(spec) || !is_on_keys(*last)) {
      return false;
    }
  }
  // Unread replies normally pause execution. Do not pause while the transaction has writes left, or
  // a client that stops reading could leave it half applied. check_output_limit() still bounds the
  // memory.
  if (transaction_.has_effects_left() ? slots().size() >= hub_.settings().in_flight_max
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
  reader_.spend_budget();
  last_write_.copy_key();
  transaction_.advance();
  return true;
}

/// Starts the next atomic part of a transaction that a command such as FLUSHDB has split. The task
/// needs a reply slot to receive the leader's response, but it only stores the results in the MULTI
/// queue, so its own reply is suppressed.
void Session::start_segment() {
  const uint32_t sequence = push_slot(find_command("exec"));
  slots().at(sequence).suppressed = true;
  slots().at(sequence).started_us = hub_.service().mono_us();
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
  for (uint32_t i = 0; i < slots().size() && !is_internal(); ++i) {
    const ReplySlot& slot = slots().at(slots().head() + i);
    if (slot.task != nullptr && !slot.ready &&
        (slot.spec->has(CommandFlag::kWrite) || slot.spec->id == CommandId::kExec ||
         runs_script(*slot.spec))) {
      return true;
    }
  }
  return false;
}

}  // namespace kindred
