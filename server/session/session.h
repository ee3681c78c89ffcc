#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/resp/parser.h"
#include "protocol/resp/writer.h"
#include "replication/ports/operation.h"
#include "replication/ports/scan.h"
#include "server/access/user.h"
#include "server/session/authentication.h"
#include "server/session/channels.h"
#include "server/session/client_memory.h"
#include "server/session/last_write.h"
#include "server/session/reply_queue.h"
#include "server/session/request_reader.h"
#include "server/session/token.h"
#include "server/session/transaction.h"
#include "server/session/waiter.h"
#include "server/session/watches.h"

namespace kindred {

class Call;
class ScriptSession;
class SessionHub;
class StoreOverlay;
class Users;
struct Footprint;
struct RingMetrics;
struct SessionSettings;
struct Tracker;

/// The connection details that CLIENT LIST and CLIENT INFO report.
struct ClientInfo {
  uint64_t id = 0;
  std::string peer_address;  // For example, "127.0.0.1:50000".
  std::string local_address;
  std::string name;
  std::string lib_name;
  std::string lib_version;
  std::string user = "default";
  uint64_t created_ms = 0;  // This and `last_active_ms` use the cluster clock.
  uint64_t last_active_ms = 0;
  const CommandSpec* last_command = nullptr;
  int file_descriptor = -1;
};

/// The protocol state of one client connection, without the socket. The worker reads into
/// writable(), calls commit() and process(), and sends output(). Commands start in order and may
/// overlap, but replies are always sent in command order. The SessionHub owns the session, and only
/// the worker's thread may use it.
class Session final : private LargeBulkSender {
 public:
  Session(SessionHub& hub, SessionId id, ClientInfo info);
  ~Session() override;
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  SessionId id() const { return id_; }

  // --- Interface for the worker's socket I/O ---

  /// Returns the buffer for the next socket read, valid until process(). Requires wants_read().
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
    return killed_ || auth_.is_login_delayed() ? std::string_view() : replies_.output();
  }
  void consumed(size_t size);
  /// These return the size of the large value that is being sent or received, or 0 if there is
  /// none.
  size_t leaving_value_bytes() const { return replies_.leaving_value_bytes(); }
  size_t arriving_value_bytes() const { return reader_.parser().arriving_bytes(); }
  /// Records how many bytes were written to the socket but have not reached the client yet.
  void note_undelivered(size_t bytes);
  /// Returns whether the worker should read from the socket. Reading normally stops while execution
  /// is stalled behind commands in flight. It continues if execution is stalled by unread replies,
  /// because a client may send a whole pipeline before it reads anything.
  /// SessionHub::take_changed() reports when the result may have changed.
  bool wants_read() const;
  /// Returns whether to close the connection now, because the final output has been sent or the
  /// session was killed. A killed connection is closed without waiting for data in transit.
  bool wants_close() const;
  bool killed() const { return killed_; }
  /// Returns why the connection is being closed, for the log, or an empty string if the client
  /// closed it.
  std::string_view close_reason() const { return close_reason_; }
  /// Returns the number of unanswered commands.
  size_t in_flight() const { return slots().size(); }
  size_t memory_bytes() const;
  /// Frees the session's buffers if it is idle.
  void shrink_idle();
  /// Returns whether the session accepts no more input and is only finishing its replies.
  bool is_ending() const { return closing_ || input_ended_; }
  /// Makes the hub call run_maintenance() once a second until it returns false.
  void watch();
  /// Frees unused memory, and closes the connection if it has exceeded the soft output limit for
  /// too long or does not read its final replies. Returns whether the session needs further checks.
  bool run_maintenance();
  /// Closes the connection once the pending output has been sent.
  void start_close(std::string_view reason);
  /// Closes the connection and discards the pending output.
  void kill(std::string_view reason);

  // --- Interface for command handlers ---

  SessionHub& hub() { return hub_; }
  ClientInfo& info() { return info_; }
  const ClientInfo& info() const { return info_; }
  RespVersion resp_version() const { return replies_.writer().version(); }
  void set_resp_version(RespVersion version) { replies_.writer().set_version(version); }
  /// Returns the number of the selected database.
  uint8_t database() const { return database_; }
  void select(uint8_t database);
  /// Returns the KeyLayout::client_key() of `name` in the selected database.
  KeyRef key(std::string_view name) const;
  Transaction& transaction() { return transaction_; }
  const Transaction& transaction() const { return transaction_; }
  const User& user() const { return *auth_.user(); }
  const std::shared_ptr<const User>& shared_user() const { return auth_.user(); }
  /// Returns whether the client must authenticate before it runs other commands.
  bool login_needed() const;
  void log_in(std::shared_ptr<const User> user);
  /// Suspends output and execution for a delay that grows with each consecutive wrong password.
  void note_wrong_password();
  /// Applies a change of the ACL users. The client is disconnected if its user was deleted or, with
  /// `end_changed`, if the user's rules changed.
  void update_user(const Users& users, bool end_changed);
  /// Adds an entry to ACL LOG saying that `user` was denied access to `object`.
  void log_refusal(std::string_view reason, std::string_view object, std::string_view user) {
    log_refusal(reason, object, user,
                transaction_.queueing() || transaction_.running() ? "multi" : "toplevel");
  }
  /// Adds an entry to ACL LOG for a command that one of this client's scripts called.
  void log_script_refusal(const Refusal& refusal, const CommandSpec& spec,
                          std::span<const std::string_view> args);
  /// Returns whether this session has no connection and only runs commands for a script or
  /// transaction. Commands such as BLPOP never block in such a session.
  bool is_internal() const { return script_ != nullptr; }
  /// Returns whether the current command was called by Lua rather than sent or queued by a client.
  bool is_lua_call() const { return is_lua_call_; }
  /// Returns whether this is an internal session whose commands run atomically as one script,
  /// transaction or multi-key command.
  bool is_in_procedure() const { return is_in_procedure_; }
  /// Returns the uncommitted writes of the running script or transaction, which SCAN and DBSIZE
  /// must include in their results. Returns null if the commands are not running atomically.
  const StoreOverlay* store_overlay() const;
  Watches& watches() { return watches_; }
  /// Returns whether the client has disconnected.
  bool is_closed() const { return closed_; }
  /// Keeps reading the socket during a long-running command, so that a disconnect is noticed.
  void read_on() {
    if (!reads_on_) {
      reads_on_ = true;
      changed();
    }
  }
  enum class ReplyMode : uint8_t { kOn, kOff };
  void set_reply_mode(ReplyMode mode) { reply_mode_ = mode; }
  /// Suppresses the reply to the next command.
  void skip_next_reply();
  LastWrite& last_write() { return last_write_; }

  bool is_first(uint32_t sequence) const { return sequence == slots().head(); }
  /// Returns whether every unanswered command was sent to a partition leader as a procedure (a
  /// script, transaction or multi-key command). If `home` is given, they must all have been sent to
  /// that partition.
  bool has_only_procedures(std::optional<uint16_t> home) const;
  PipelineOrder& order() { return order_; }
  /// Calls number_done() on the command's task in the next event loop iteration.
  void wake_task(uint32_t sequence);
  /// Returns whether MONITOR or CLIENT TRACKING needs to see each command of this session.
  bool is_observed() const;
  /// Reports a command that one of this client's scripts called. A denied command goes to ACL LOG,
  /// and any other to MONITOR and CLIENT TRACKING.
  void note_script_call(const CommandSpec& spec, std::span<const std::string_view> args,
                        uint8_t database, bool is_denied);

  /// Registers the waiter of a blocking command, which receives events until the command replies.
  /// The command's task owns the waiter.
  void set_waiter(Waiter* waiter) { waiter_ = waiter; }
  /// Returns whether the client is blocked on keys.
  bool is_waiting() const;
  /// Returns whether the client closed its input while blocked. It then counts as disconnected, and
  /// its remaining blocking commands must not pop any elements.
  bool has_abandoned_wait() const { return has_abandoned_wait_; }
  void mark_wait_abandoned() { has_abandoned_wait_ = true; }
  /// Calls the function with the current waiter. Does nothing if no command is blocked.
  void notify_waiter(const std::function<void(Waiter&, Call&)>& deliver);
  // These methods manage pub/sub and MONITOR. Push messages are sent between replies, never inside
  // one.
  const Subscriptions& subscriptions() const;
  void listen(SubscriptionKind kind, std::string_view name);
  void unsubscribe(SubscriptionKind kind, std::string_view name);
  bool monitors() const { return monitors_; }
  void start_monitoring();
  /// Returns the CLIENT TRACKING state, which the hub owns, or null if tracking is off.
  Tracker* tracker() const { return tracker_; }
  void set_tracker(Tracker* tracker) { tracker_ = tracker; }
  /// Returns the sequence number of the last command in flight that accesses keys.
  std::optional<uint32_t> last_reply_about_keys();
  /// Returns whether the command's reply is still pending, so that a cache invalidation must wait
  /// for it. A blocked command does not count, because it has not read any value yet.
  bool owes_reply(uint32_t sequence) const { return slots().in_use(sequence) && !is_waiting(); }
  /// Sends push messages. `write(ReplyWriter&)` must write complete messages.
  template <typename Write>
  void push(Write write) {
    if (closing_) {
      return;
    }
    replies_.push_message(write, transaction_.running());
    check_output_limit();
    changed();
  }

  /// Implements RESET, which restores the state of a new connection except for the address and id.
  void reset();
  size_t buffered_input_bytes() const { return reader_.buffered_bytes(); }
  const RequestReader& reader() const { return reader_; }
  size_t pending_output_bytes() const { return replies_.pending_bytes(); }
  /// Closes the connection if its unread output exceeds the limit.
  void check_output_limit();
  void enforce_output_limit();
  /// Sets whether maxmemory-clients may evict this client (see CLIENT NO-EVICT).
  void set_evictable(bool evictable) { evictable_ = evictable; }
  bool evictable() const { return evictable_; }

 private:
  friend class Call;
  friend class ScriptSession;
  friend class SessionHub;

  ReplySlots& slots() { return replies_.slots(); }
  const ReplySlots& slots() const { return replies_.slots(); }
  TokenParts token_of(uint32_t sequence, uint32_t part) const {
    return {id_, sequence & (kSlotsMax - 1), part};
  }
  void count_request();
  bool run();
  bool arguments_are_held();
  bool is_behind_barrier();
  CommandHandler route(const CommandSpec& spec, std::span<const std::string_view> args);
  bool may_pipeline(const Footprint& footprint) const;
  bool may_pipeline_script_or_exec(const CommandSpec& spec,
                                   std::span<const std::string_view> args) const;
  void refresh_routes();
  bool run_transaction();
  void end_transaction();
  void start_segment();
  bool must_finish();
  bool parse_batch();
  void refuse_protocol(ParseStatus status);
  bool yield_if_over_budget();
  bool output_is_full() const;
  bool has_room() const;
  bool listens() const { return monitors_ || !subscriptions().empty(); }
  std::string described() const;
  bool has_reply_capacity(const CommandSpec& spec, std::span<const std::string_view> args) const;
  bool execute_next();
  bool refuse(const CommandSpec* spec, std::span<const std::string_view> args);
  bool refuse_in_transaction(const CommandSpec& spec, std::span<const std::string_view> args);
  bool refuse_access(const CommandSpec& spec, std::span<const std::string_view> args);
  bool refuse_over_limit(const CommandSpec& spec, std::span<const std::string_view> args);
  void log_refusal(const Refusal& refusal, const CommandSpec& spec,
                   std::span<const std::string_view> args);
  void log_refusal(std::string_view reason, std::string_view object, std::string_view user,
                   std::string_view context);
  void set_user(std::shared_ptr<const User> user, bool authenticated);
  void end_for_user(std::string_view reason);
  void end_login_delay();
  void reject(const CommandSpec* spec, std::string_view text);
  void queue(const CommandSpec& spec, std::span<const std::string_view> args);
  bool execute(const CommandSpec& spec, std::span<const std::string_view> args, const KeyRef* key,
               CommandHandler handler);
  uint32_t push_slot(const CommandSpec* spec);

  [[nodiscard]] bool take_bulk(std::string_view bytes) override;
  void close_reply(uint32_t sequence);
  void flush_ready();
  void flush_pushed();
  void end_waiter();
  void note_latency(const ReplySlot& slot, std::span<const std::string_view> args);
  void note_slow(const ReplySlot& slot, std::span<const std::string_view> args, uint64_t took_us);
  void show_to_monitors(const CommandSpec& spec, std::span<const std::string_view> args);
  void unsubscribe_all();
  bool is_in_subscriber_mode() const {
    return subscriptions_ != nullptr && !subscriptions_->empty() &&
           resp_version() == RespVersion::kResp2;
  }
  void changed();

  template <typename Deliver>
  void answered(const TokenParts& token, Deliver deliver);
  void operation_done(const TokenParts& token, Outcome& outcome);
  void scan_done(const TokenParts& token, ScanPage& page);
  void number_done(const TokenParts& token, uint64_t number);
  void keys_done(const TokenParts& token, std::vector<std::string>& keys);
  void text_done(const TokenParts& token, std::string& text);
  void status_done(const TokenParts& token, std::string& error);
  void ring_metrics_done(const TokenParts& token, RingMetrics& metrics_snapshot);
  void woken(const TokenParts& token);

  SessionHub& hub_;
  SessionId id_;
  ClientInfo info_;
  Authentication auth_;

  RequestReader reader_;
  Transaction transaction_;
  Watches watches_;

  /// The current limit on commands in flight that may have large replies. See
  /// SessionSettings::long_replies_first.
  uint32_t long_replies_ = 0;
  /// The monotonic time since which the output has exceeded the soft limit, or 0.
  uint64_t over_soft_since_ms_ = 0;
  size_t undelivered_bytes_ = 0;
  ClientMemory::Share counted_;  // This session's current share of the node's client memory.
  ReplyQueue replies_;
  PipelineOrder order_;
  /// The value of SessionHub::config_changes() when this session last mapped its parsed keys to
  /// partitions. If the hub's value differs, they must be mapped again.
  uint64_t config_changes_ = 0;
  /// Whether commands that were routed under an older configuration may be in flight.
  bool has_stale_routes_ = false;
  uint32_t outstanding_ = 0;  // The number of outstanding service requests.
  Waiter* waiter_ = nullptr;

  // The following fields are set only in an internal session, which has no connection and runs the
  // commands of scripts and transactions.
  /// The owner of this internal session. The pointer dangles once the session is closed.
  ScriptSession* script_ = nullptr;
  bool is_in_procedure_ = false;
  bool is_lua_call_ = false;
  uint64_t script_began_ms_ = 0;

  std::unique_ptr<Subscriptions> subscriptions_;  // Null until the first subscription.
  Tracker* tracker_ = nullptr;
  bool monitors_ = false;
  uint8_t database_ = 0;

  LastWrite last_write_;
  std::string close_reason_;
  /// The nesting depth of handler calls. Replies move to the output only at depth 0.
  uint16_t depth_ = 0;
  ReplyMode reply_mode_ = ReplyMode::kOn;
  bool skip_reply_ = false;
  /// Whether to keep reading the socket until the current command replies, so that a disconnect is
  /// noticed.
  bool reads_on_ = false;
  bool stalled_ = false;  // Whether execution waits for a response or for output to drain.
  bool yields_ = false;   // Whether the session has yielded to other clients.
  bool evictable_ = true;
  bool watched_ = false;      // Whether the hub checks this session once a second.
  bool input_ended_ = false;  // Whether the client has closed its sending side.
  bool closing_ = false;      // Whether the session has stopped executing commands.
  bool killed_ = false;
  /// Whether the client has disconnected. The session lives on until its outstanding requests have
  /// completed.
  bool closed_ = false;
  bool changed_ = false;       // Whether the session is in the hub's `changed_` list.
  bool resume_noted_ = false;  // Whether the session is in the hub's `to_resume_` list.
  bool waits_for_capacity_ = false;
  bool waits_for_pause_end_ = false;
  bool has_abandoned_wait_ = false;
};

}  // namespace kindred
