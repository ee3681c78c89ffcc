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
#include "server/session/channels.h"
#include "server/session/client_memory.h"
#include "server/session/input_queue.h"
#include "server/session/large_replies.h"
#include "server/session/reply_slot.h"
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
struct RingFigures;
struct SessionSettings;
struct Tracker;

/// What CLIENT tells of a connection.
struct ClientInfo {
  uint64_t id = 0;
  std::string peer_address;  // "127.0.0.1:50000"
  std::string local_address;
  std::string name;
  std::string lib_name;
  std::string lib_version;
  std::string user = "default";
  uint64_t created_ms = 0;  // cluster clock, as last_active_ms
  uint64_t last_active_ms = 0;
  const CommandSpec* last_command = nullptr;
  int file_descriptor = -1;
};

/// One client's connection without its socket: bytes in, bytes out. The driver reads into
/// writable(), says commit() and process(), and sends output(). Commands run in order; those that
/// may, overlap; replies leave in the order of their commands.
/// One owner (the SessionHub), one thread.
class Session final : private LargeBulkSender {
 public:
  Session(SessionHub& hub, SessionId id, ClientInfo info);
  ~Session() override;
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  SessionId id() const { return id_; }

  // --- the driver's side ---

  /// Where to read() into; only while wants_read(). Valid until process().
  [[nodiscard]] std::span<char> writable(size_t min_bytes) {
    return reads_ahead() ? waiting_input_.writable() : parser_.writable(min_bytes);
  }
  /// The first `size` bytes of the last writable() are filled.
  void commit(size_t size);
  /// Parses what was read, unless something waits before it, and adds its keys to `keys`. So those
  /// of many clients can be brought near together. process() must follow before anything more is
  /// read.
  void parse_ahead(std::vector<KeyRef>* keys);
  /// Parses and executes what was read, as far as nothing has to be waited for, and no more of it
  /// than others can wait for.
  void process();
  /// The client sends nothing more. What it has sent is executed and answered, then the session
  /// wants to be closed.
  void end_input();
  /// Bytes to send now; more may follow them at once. Valid until process(), consumed() or any
  /// answer of the service.
  std::string_view output() const {
    return killed_ || is_held_ ? std::string_view()
                               : large_replies_.next(writer_.view(), sent_bytes_);
  }
  void consumed(size_t size);
  /// The size of the large value that output() is a part of, or that is being read; 0: none.
  size_t leaving_value_bytes() const { return large_replies_.next_value_bytes(sent_bytes_); }
  size_t arriving_value_bytes() const { return parser_.arriving_bytes(); }
  /// So much of what was consumed has not arrived, as far as the driver can tell.
  void note_undelivered(size_t bytes);
  /// False while earlier commands wait for answers: stop reading. Where they wait for the client to
  /// take replies it is true, as a client may send all before it reads any. True again is told
  /// through SessionHub::take_changed().
  bool wants_read() const;
  /// True when the connection is to be closed now: everything that is still to be said is sent, or
  /// killed(): then without waiting for bytes on their way.
  bool wants_close() const;
  bool killed() const { return killed_; }
  /// Why, for the log; empty where the client asked for it.
  std::string_view close_reason() const { return close_reason_; }
  /// Commands not yet answered.
  size_t in_flight() const { return slots_.size(); }
  size_t memory_bytes() const;
  /// Gives back the memory of empty buffers, unless something is under way.
  void shrink_idle();
  /// No more is taken from the client; what is left is to answer it.
  bool is_ending() const { return closing_ || input_ended_; }
  /// Has look_after() called once a second from now on, until that returns false.
  void watch();
  /// Ends a connection that is above a soft limit for too long, or that ends and takes nothing;
  /// gives back memory. Whether it is to be looked after any longer.
  bool look_after();
  /// Ends the connection once the output so far is sent.
  void start_close(std::string_view reason);
  /// Ends the connection without sending the rest.
  void kill(std::string_view reason);

  // --- what commands see ---

  SessionHub& hub() { return hub_; }
  ClientInfo& info() { return info_; }
  const ClientInfo& info() const { return info_; }
  RespVersion resp_version() const { return writer_.version(); }
  void set_resp_version(RespVersion version) { writer_.set_version(version); }
  /// The number of its database.
  uint8_t database() const { return database_; }
  void select(uint8_t database);
  /// KeyLayout::client_key() in that database.
  KeyRef key(std::string_view name) const;
  Transaction& transaction() { return transaction_; }
  const Transaction& transaction() const { return transaction_; }
  const User& user() const { return *user_; }
  const std::shared_ptr<const User>& shared_user() const { return user_; }
  /// Whether the client has to log in before anything else. (Once logged in, it stays so.)
  bool login_needed() const;
  void log_in(std::shared_ptr<const User> user);
  /// Keeps back all further output, and executes nothing, for a time that grows with each wrong
  /// password in a row.
  void note_wrong_password();
  /// The users have changed. Who logged in as one that is gone, or, with `end_changed`, has other
  /// rules now, is cut off.
  void update_user(const Users& users, bool end_changed);
  /// Records for ACL LOG that `user` was refused something.
  void log_refusal(std::string_view reason, std::string_view object, std::string_view user) {
    log_refusal(reason, object, user,
                transaction_.queueing() || transaction_.running() ? "multi" : "toplevel");
  }
  /// The same of a command that a script of its calls.
  void log_script_refusal(const Refusal& refusal, const CommandSpec& spec,
                          std::span<const std::string_view> args);
  /// Whether it runs a script's commands, which wait for no keys.
  bool is_of_script() const { return script_ != nullptr; }
  /// The same, and not of a queue that runs as a script does.
  bool is_of_lua() const { return is_of_lua_; }
  /// Whether its commands are part of an atomic procedure.
  bool is_in_procedure() const { return is_in_procedure_; }
  /// The uncommitted changes that SCAN and DBSIZE have to show. It is null outside a procedure.
  const StoreOverlay* store_overlay() const;
  Watches& watches() { return watches_; }
  /// The client is gone.
  bool is_closed() const { return closed_; }
  /// The command under way takes long: whether the client is still there shows only to who reads
  /// on.
  void read_on() {
    if (!reads_on_) {
      reads_on_ = true;
      changed();
    }
  }
  enum class ReplyMode : uint8_t { kOn, kOff };
  void set_reply_mode(ReplyMode mode) { reply_mode_ = mode; }
  /// The next command runs without a word.
  void skip_next_reply();
  /// The key that this connection wrote last, for WAIT; empty: none.
  const std::string& last_written_key() {
    keep_last_written_key();
    return last_written_key_;
  }
  uint8_t last_written_database() const { return last_written_database_; }
  /// The dot of that write; zero before its answer, and where it changed nothing.
  const Dot& last_written_dot() const { return last_written_dot_; }
  /// A write is asked for under `token`. `key` must hold until the session's step ends: of a whole
  /// pipeline one copy is made.
  void note_write(const KeyRef& key, const TokenParts& token) {
    last_write_order_ = next_write_order();
    newly_written_key_ = key.key;
    last_written_database_ = key.database;
    last_write_ = token;
    last_written_dot_ = Dot{};
  }
  /// Numbers the commands that may write, in the order in which they start.
  uint64_t next_write_order() { return ++write_order_; }
  /// Records a procedure's last write, unless a later command has written.
  void note_finished_write(uint64_t order, const KeyName& key, const Dot& dot);
  void forget_last_write() {
    newly_written_key_ = {};
    last_written_key_.clear();
    last_write_.reset();
    last_written_dot_ = Dot{};
  }

  bool is_first(uint32_t sequence) const { return sequence == slots_.head(); }
  /// Whether all unanswered commands are procedures, and have this home partition if one is given.
  bool has_only_procedures(std::optional<uint16_t> home) const;
  PipelineOrder& order() { return order_; }
  /// Calls number_done() on the command's task in the next turn.
  void wake_task(uint32_t sequence);
  /// Whether MONITOR or CLIENT TRACKING needs to see each of its commands.
  bool is_observed() const;
  /// Reports a command that one of its scripts called to monitors, tracking and the ACL log.
  void note_script_call(const CommandSpec& spec, std::span<const std::string_view> args,
                        uint8_t database, bool is_denied);

  /// The command under way waits for keys, and is told what happens until it has replied. (Its task
  /// owns the waiter.)
  void set_waiter(Waiter* waiter) { waiter_ = waiter; }
  /// It has found nothing so far.
  bool is_waiting() const { return awaits_ms_ != 0; }
  /// Its input ended while it waited: it counts as gone, and its later commands that wait take
  /// nothing.
  bool has_left_a_wait() const { return has_left_a_wait_; }
  void note_left_a_wait() { has_left_a_wait_ = true; }
  /// Does nothing where no command waits.
  void tell_waiter(const std::function<void(Waiter&, Call&)>& tell);
  // Pub/sub and MONITOR. What comes out of turn leaves between replies, never within one.
  const ListenedNames& listened() const;
  void listen(ListenKind kind, std::string_view name);
  void listen_no_more(ListenKind kind, std::string_view name);
  bool monitors() const { return monitors_; }
  void start_monitoring();
  /// Null where it keeps no cache (CLIENT TRACKING). The hub's Tracking owns it.
  Tracker* tracker() const { return tracker_; }
  void set_tracker(Tracker* tracker) { tracker_ = tracker; }
  /// The last of the commands under way that works on keys.
  std::optional<uint32_t> last_reply_about_keys();
  /// Whether that command may still answer with something that it has read by now.
  bool owes_reply(uint32_t sequence) const { return slots_.in_use(sequence) && !is_waiting(); }
  /// Calls write(ReplyWriter&), which writes whole messages.
  template <typename Write>
  void push(Write write) {
    if (closing_) {
      return;
    }
    const bool waits = reply_open_ || transaction_.running();
    if (waits) {
      std::swap(writer_.buffer(), pushed_);
    }
    pushes_large_to_ = waits ? &pushed_large_ : &large_replies_;
    write(writer_);
    pushes_large_to_ = nullptr;
    if (waits) {
      std::swap(writer_.buffer(), pushed_);
    }
    check_output_limit();
    changed();
  }

  /// RESET: as just connected, but for address and id.
  void reset();
  size_t buffered_input_bytes() const { return parser_.buffered_bytes() + waiting_input_.size(); }
  size_t free_input_bytes() const {
    return std::max(parser_.capacity_bytes(), parser_.buffered_bytes()) - parser_.buffered_bytes();
  }
  size_t pending_output_bytes() const {
    return writer_.size() - sent_bytes_ + large_replies_.unsent_bytes();
  }
  /// Ends a connection whose client takes too little of what it is told.
  void check_output_limit();
  [[gnu::noinline]] void enforce_output_limit();
  /// CLIENT NO-EVICT: whether it may be let go where all clients' buffers are too large.
  void set_evictable(bool evictable) { evictable_ = evictable; }
  bool evictable() const { return evictable_; }

 private:
  friend class Call;
  friend class ScriptSession;
  friend class SessionHub;

  struct ParsedRequest {
    const CommandSpec* spec = nullptr;  // null: unknown
    uint32_t first_arg = 0;
    uint32_t arg_count = 0;
    bool has_key = false;
    KeyRef key;  // the first one
  };

  TokenParts token_of(uint32_t sequence, uint32_t part) const {
    return {id_, sequence & (kSlotsMax - 1), part};
  }
  void note_asked();
  bool run();
  bool arguments_are_held();
  bool is_held_up();
  CommandHandler route(const CommandSpec& spec, std::span<const std::string_view> args);
  bool may_pipeline(const Footprint& footprint) const;
  bool may_pipeline_script_or_exec(const CommandSpec& spec,
                                   std::span<const std::string_view> args) const;
  void forget_places();
  bool run_transaction();
  void end_transaction();
  void start_segment();
  bool must_finish();
  void drop_output();
  bool parse_batch();
  ParseStatus parse_requests();
  void list_keys(std::vector<KeyRef>* keys) const;
  void add_to_batch(std::span<const std::string_view> args);
  void refuse_protocol(ParseStatus status);
  bool take_waiting_input();
  bool has_had_its_turn();
  bool reads_ahead() const { return stalled_ || !waiting_input_.empty(); }
  bool output_is_full() const;
  bool has_room() const;
  bool listens() const { return monitors_ || !listened().empty(); }
  std::string described() const;
  bool has_room_for_answer(const CommandSpec& spec, std::span<const std::string_view> args) const;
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
  void release_hold();
  void reject(const CommandSpec* spec, std::string_view text);
  void queue(const CommandSpec& spec, std::span<const std::string_view> args);
  bool execute(const CommandSpec& spec, std::span<const std::string_view> args, const KeyRef* key,
               CommandHandler handler);
  uint32_t push_slot(const CommandSpec* spec);

  ReplyWriter& open_reply(uint32_t sequence);
  [[nodiscard]] bool take_bulk(std::string_view bytes) override;
  void close_reply(uint32_t sequence);
  void flush_ready();
  void flush_pushed();
  void end_waiter();
  void note_latency(const ReplySlot& slot, std::span<const std::string_view> args);
  void note_slow(const ReplySlot& slot, std::span<const std::string_view> args, uint64_t took_us);
  void show_to_monitors(const CommandSpec& spec, std::span<const std::string_view> args);
  void stop_listening();
  bool only_listens() const {
    return listened_ != nullptr && !listened_->empty() && resp_version() == RespVersion::kResp2;
  }
  void changed();
  void keep_last_written_key() {
    if (newly_written_key_.data() != nullptr) {
      last_written_key_.assign(newly_written_key_);
      newly_written_key_ = {};
    }
  }

  template <typename Tell>
  void answered(const TokenParts& token, Tell tell);
  void operation_done(const TokenParts& token, Outcome& outcome);
  void scan_done(const TokenParts& token, ScanPage& page);
  void number_done(const TokenParts& token, uint64_t number);
  void keys_done(const TokenParts& token, std::vector<std::string>& keys);
  void text_done(const TokenParts& token, std::string& text);
  void status_done(const TokenParts& token, std::string& error);
  void ring_figures_done(const TokenParts& token, RingFigures& figures);
  void woken(const TokenParts& token);

  SessionHub& hub_;
  SessionId id_;
  ClientInfo info_;
  std::shared_ptr<const User> user_;  // never null

  RequestParser parser_;
  std::vector<ParsedRequest> batch_;  // parsed out of the last read; views of the parser's buffer
  std::vector<std::string_view> batch_args_;
  size_t batch_next_ = 0;
  size_t turn_requests_ = 0;  // parsed, or taken from a queue, since it last was others' turn
  InputQueue waiting_input_;  // behind what the parser has
  Transaction transaction_;
  Watches watches_;

  ReplyWriter writer_;               // its buffer is the output
  size_t sent_bytes_ = 0;            // of it
  LargeReplies large_replies_;       // that belong into it
  size_t reply_mark_ = 0;            // where the open reply begins
  size_t early_bytes_ = 0;           // replies that are ready before others ahead of them
  uint32_t long_replies_ = 0;        // see SessionSettings::long_replies_first
  uint64_t over_soft_since_ms_ = 0;  // by mono_ms(); 0: not above the soft limit
  size_t undelivered_bytes_ = 0;
  ClientMemory::Share counted_;  // in the hubs' sum
  ReplySlots slots_;
  PipelineOrder order_;
  uint64_t document_changes_ = 0;  // the hub's count when keys were last mapped to partitions
  bool has_stale_routes_ = false;  // commands from before that may be in flight
  uint32_t asked_ = 0;             // questions to the service not yet answered
  Waiter* waiter_ = nullptr;
  uint64_t awaits_ms_ = 0;  // SessionHub::await_time()

  // These are set in an internal session, which runs the commands of scripts and procedures.
  ScriptSession* script_ = nullptr;  // invalid once the session is closed
  bool is_in_procedure_ = false;
  bool is_of_lua_ = false;
  uint64_t script_began_ms_ = 0;

  std::unique_ptr<ListenedNames> listened_;  // null: to nothing, ever
  ReplyBuffer pushed_;                       // out of turn, while a reply is written
  LargeReplies pushed_large_;                // that belong into it
  LargeReplies* pushes_large_to_ = nullptr;  // while a message is written
  Tracker* tracker_ = nullptr;
  bool monitors_ = false;
  uint8_t database_ = 0;
  uint8_t last_written_database_ = 0;

  std::string last_written_key_;
  std::string_view newly_written_key_;  // to be kept before the step ends
  std::optional<TokenParts> last_write_;
  Dot last_written_dot_;
  uint64_t write_order_ = 0;
  uint64_t last_write_order_ = 0;
  std::string close_reason_;
  uint16_t depth_ = 0;  // of nested entries: replies move to the output when the outermost ends
  ReplyMode reply_mode_ = ReplyMode::kOn;
  bool skip_reply_ = false;
  bool authenticated_ = true;
  bool may_do_everything_ = true;  // so that most requests are checked by a look at this
  bool is_limited_ = false;        // by the user's limits
  bool is_held_ = false;           // see note_wrong_password()
  uint8_t wrong_passwords_ = 0;    // in a row
  bool reply_open_ = false;
  uint32_t open_sequence_ = 0;
  bool reads_on_ = false;  // until the command has replied
  bool stalled_ = false;   // something must be answered or sent before more is executed
  bool yields_ = false;    // it is others' turn before more is executed
  bool evictable_ = true;
  bool watched_ = false;      // in the hub's list
  bool input_ended_ = false;  // the client sends nothing more
  bool closing_ = false;      // executes nothing more
  bool killed_ = false;
  bool closed_ = false;        // the client is gone; only answers are still awaited
  bool changed_ = false;       // in the hub's list
  bool resume_noted_ = false;  // in the other one
  bool waits_for_room_ = false;
  bool waits_for_pause_end_ = false;
  bool has_left_a_wait_ = false;
};

}  // namespace kindred
