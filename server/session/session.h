#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "server/session/clients/admission_gate.h"
#include "server/session/connection/client_state.h"
#include "server/session/connection/reply_queue.h"
#include "server/session/connection/request_reader.h"
#include "server/session/connection/write_history.h"
#include "server/session/procedures/strict_order.h"
#include "server/session/procedures/transaction.h"
#include "server/session/pubsub/pubsub.h"
#include "server/session/service/token.h"
#include "server/session/task.h"

namespace kindred::session {

class Call;
class ScriptSession;
class SessionHub;
class StoreOverlay;
struct Tracker;

/// Records which lists of the SessionTable contain a session, so that none has it twice.
struct Listing {
  bool is_changed = false;
  bool is_resumable = false;
  bool is_maintained = false;
  uint64_t timer_ms = 0;
};

/// Describes how an internal session runs the commands of a script or transaction. In a client's
/// session, all fields keep their default values.
struct InternalMode {
  ScriptSession* owner = nullptr;  // The pointer dangles once the session is closed.
  /// Whether the commands run atomically as one script, transaction or multi-key command.
  bool is_in_procedure = false;
  /// Whether the current command was called by Lua rather than sent or queued by a client.
  bool is_lua_call = false;
  RequestTag tag = 0;          // The tag of the script or transaction.
  uint32_t databases = 0;      // The number of databases at the client's node, or 0 if unknown.
  uint64_t frozen_now_ms = 0;  // The time that all commands of an atomic run see, or 0.
  /// The uncommitted writes of an atomic run, which SCAN and DBSIZE must include, or null.
  const StoreOverlay* store_overlay = nullptr;
};

/// The protocol state of one client connection, without the socket. The worker reads into
/// writable(), calls commit() and process(), and sends output(). Commands start in order and may
/// overlap, but replies are always sent in command order. The SessionHub owns the session, and only
/// the worker's thread may use it.
class Session final : private resp::LargeBulkSender {
 public:
  /// Idle buffers are freed only if the session exceeds this size. Smaller ones are kept for reuse.
  static constexpr size_t kIdleBytesMax = 64 * 1024;

  Session(SessionHub& hub, SessionId id, ClientInfo info);
  ~Session() override;
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  SessionId id() const { return id_; }

  // --- Interface for the worker's socket I/O ---

  [[nodiscard]] std::span<char> writable(size_t min_bytes) {
    return reader_.writable(min_bytes, stalled_);
  }
  /// Records that `size` bytes were read into the buffer from writable().
  void commit(size_t size);
  /// If the session is idle, parses its input and appends the keys to `keys`, so that the keys of
  /// many clients can be prefetched together. Call process() before reading more input.
  void parse_ahead(std::vector<KeyRef>* keys);
  /// Parses and executes buffered input until it runs out, a command has to wait, or the session
  /// must yield to other clients.
  void process();
  /// Records that the client has closed its sending side. The session answers the commands received
  /// so far and then asks to be closed.
  void end_input();
  /// Returns the next chunk of bytes to send. The view is valid until process(), consumed() or any
  /// response from the service.
  std::string_view output() const {
    return lifecycle_.killed() || auth_.is_login_delayed() ? std::string_view() : replies_.output();
  }
  void consumed(size_t size);
  /// Records how many bytes were written to the socket but have not reached the client yet.
  void note_undelivered(size_t bytes);
  /// Returns whether the worker should read from the socket. Reading normally stops while execution
  /// is stalled behind commands in flight. It continues if execution is stalled by unread replies,
  /// because a client may send a whole pipeline before it reads anything.
  /// SessionTable::take_changed() reports when the result may have changed.
  bool wants_read() const;
  /// Returns whether to close the connection now, because the final output has been sent or the
  /// session was killed. A killed connection is closed without waiting for data in transit.
  bool wants_close() const;
  /// Closes the connection once the pending output has been sent.
  void start_close(std::string_view reason);
  /// Closes the connection and discards the pending output.
  void kill(std::string_view reason);

  size_t memory_bytes() const;
  /// Frees the session's buffers if it is idle.
  void shrink_idle();
  /// Frees unused memory, and closes the connection if it has exceeded the soft output limit for
  /// too long or does not read its final replies. Returns whether the session needs further checks.
  bool run_maintenance();

  // --- The parts of a session ---

  SessionHub& hub() { return hub_; }
  ClientInfo& info() { return info_; }
  const ClientInfo& info() const { return info_; }
  Transaction& transaction() { return transaction_; }
  const Transaction& transaction() const { return transaction_; }
  Watches& watches() { return watches_; }
  const Watches& watches() const { return watches_; }
  WriteHistory& write_history() { return write_history_; }
  /// Makes a strictly ordered pipeline run command by command for a while. That is much faster than
  /// transactions across groups that wait for each other's locks.
  void pause_gathering();
  bool is_gathering_paused() const;
  /// Returns false for `pipeline-order partition`.
  bool keeps_strict_order() const;
  colocation::ProcedureOrder& order() { return order_; }
  StrictOrder& strict_order() { return strict_order_; }
  RequestReader& reader() { return reader_; }
  const RequestReader& reader() const { return reader_; }
  ReplyQueue& replies() { return replies_; }
  const ReplyQueue& replies() const { return replies_; }
  Subscriber& subscriber() { return subscriber_; }
  const Subscriber& subscriber() const { return subscriber_; }
  Authentication& auth() { return auth_; }
  Listing& listing() { return listing_; }
  Account& account() { return account_; }
  const Lifecycle& lifecycle() const { return lifecycle_; }
  const InternalMode& internal() const { return internal_; }
  /// Returns the CLIENT TRACKING state, which the hub owns, or null if tracking is off.
  Tracker* tracker() const { return tracker_; }
  void set_tracker(Tracker* tracker) { tracker_ = tracker; }

  // --- Interface for command handlers ---

  resp::RespVersion resp_version() const { return replies_.writer().version(); }
  /// Returns the number of the selected database.
  uint8_t database() const { return database_; }
  void select(uint8_t database);
  /// Returns the number of databases that the session may use.
  uint32_t database_count() const;
  /// Returns the key `name` of the selected database, with its hash and partition.
  KeyRef key(std::string_view name) const;
  const access::User& user() const { return *auth_.user(); }
  void set_user(std::shared_ptr<const access::User> user, bool authenticated);
  /// Returns whether the client must authenticate before it runs other commands.
  bool login_needed() const;
  /// Returns whether this session has no connection and only runs commands for a script or
  /// transaction. Commands such as BLPOP never block in such a session.
  bool is_internal() const { return internal_.owner != nullptr; }
  /// Calls number_done() on the command's task in the next event loop iteration.
  void wake_task(uint32_t sequence);
  /// Calls wake_task() for the oldest command once all output has been sent.
  void wake_task_when_sent();
  /// Implements RESET, which restores the state of a new connection except for the address and id.
  void reset();
  /// Keeps reading the socket during a long-running command, so that a disconnect is noticed.
  void keep_reading();
  /// Sends push messages between replies, never inside one. `write` must write complete messages.
  void push(const PubSub::Write& write);

  /// Registers the waiter of a blocking command, which receives events until the command replies.
  /// The command's task owns the waiter.
  void set_waiter(Waiter* waiter);
  /// Returns whether the client is blocked on keys.
  bool is_waiting() const { return waiter_ != nullptr && listing_.timer_ms != 0; }
  /// Returns whether a blocking command is under way, even if it has not found its keys empty yet.
  bool can_unblock() const { return waiter_ != nullptr && !waiter_->is_ending(); }
  /// Returns whether the client closed its input while blocked. It then counts as disconnected, and
  /// its remaining blocking commands must not pop any elements.
  bool has_abandoned_wait() const { return has_abandoned_wait_; }
  void mark_wait_abandoned() { has_abandoned_wait_ = true; }
  /// Calls the function with the current waiter. Does nothing if no command is blocked.
  void notify_waiter(const Waiter::Event& deliver);

  // --- Interface for the hub ---

  using Continuation = std::function<void(Call&, ReplySlot&)>;
  /// Calls `deliver` for the command that `token` belongs to, and sends the replies that are ready.
  void continue_command(const TokenParts& token, const Continuation& deliver);
  void operation_done(const TokenParts& token, Outcome& outcome);
  void woken(const TokenParts& token);
  /// Continues a client that is blocked on keys or delayed after a wrong password. It cannot be
  /// both: AUTH and HELLO wait for all earlier replies, and no command starts during the delay.
  void on_timer();
  void count_response();
  /// Ends the subscriptions and waits of a client that has disconnected, and discards its output.
  void disconnect();
  /// Returns whether a transaction or multi-stage write has started and must run to completion.
  bool must_finish() const {
    return transaction_.running() || (!is_internal() && replies_.has_unfinished_write());
  }
  /// Returns whether the session is closed and can be destroyed.
  bool is_finished() const {
    return lifecycle_.is_closed() && depth_ == 0 && outstanding_ == 0 && !must_finish();
  }

 private:
  friend class Call;
  friend class ScriptSession;

  ReplySlots& slots() { return replies_.slots(); }
  const ReplySlots& slots() const { return replies_.slots(); }
  TokenParts token_of(uint32_t sequence, uint32_t part) const {
    return {id_, sequence & (kSlotsMax - 1), part};
  }
  uint32_t push_slot(const commands::CommandSpec* spec) {
    return replies_.reserve(spec, transaction_.running() && transaction_.silent());
  }

  RequestTag tag_of(const commands::CommandSpec& spec) const {
    return is_internal() ? internal_.tag : auth_.tag() | (static_cast<RequestTag>(spec.id) + 1);
  }

  resp::ParseStatus parse();
  bool parse_batch();
  void refuse_protocol(resp::ParseStatus status);
  bool run();
  bool yield_if_over_budget();
  bool execute_next();
  void reject(const commands::CommandSpec* spec, std::string_view text);
  void queue(const commands::CommandSpec& spec, std::span<const std::string_view> args);
  bool execute(const commands::CommandSpec& spec, std::span<const std::string_view> args,
               const KeyRef* key, commands::CommandHandler handler);
  void refuse_behind_failure(const commands::CommandSpec& spec);
  void end_failed_pipeline();
  bool run_transaction();
  [[nodiscard]] bool run_gathered();
  void start_segment();
  void end_transaction();
  void count_request();
  [[nodiscard]] bool take_bulk(std::string_view bytes) override;
  void close_reply(uint32_t sequence);
  void flush_ready();
  void flush_pushed();

  SessionHub& hub_;
  SessionId id_;
  ClientInfo info_;
  Authentication auth_;
  RequestReader reader_;
  Transaction transaction_;  // Declared before `replies_`, whose tasks point into the MULTI queue.
  Watches watches_;
  ReplyQueue replies_;
  Subscriber subscriber_;
  Lifecycle lifecycle_;
  Listing listing_;
  Account account_;
  InternalMode internal_;
  colocation::ProcedureOrder order_;
  StrictOrder strict_order_;
  uint64_t gathers_from_ms_ = 0;
  uint64_t gathered_at_us_ = 0;  // When the gathered commands that are running were started.
  WriteHistory write_history_;
  Waiter* waiter_ = nullptr;
  Tracker* tracker_ = nullptr;
  /// The value of StoreGateway::config_changes() when this session last mapped its parsed keys to
  /// partitions. If the current value differs, they must be mapped again.
  uint64_t config_changes_ = 0;
  uint32_t outstanding_ = 0;  // The number of outstanding service requests.
  /// The nesting depth of handler calls. Replies move to the output only at depth 0.
  uint16_t depth_ = 0;
  uint64_t turn_end_us_ = 0;  // When the current process() must yield, or 0 if not yet decided.
  uint8_t database_ = 0;
  /// Whether to keep reading the socket until the current command replies, so that a disconnect is
  /// noticed.
  bool keeps_reading_ = false;
  bool stalled_ = false;  // Whether execution waits for a response or for output to drain.
  bool has_abandoned_wait_ = false;
  bool wakes_when_sent_ = false;
};

}  // namespace kindred::session
