#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/commands/script_keys.h"
#include "server/commands/script_request.h"
#include "server/session/call.h"
#include "server/session/task.h"
#include "server/session/worker_scripts.h"

namespace kindred {

/// The handler of EVAL, FCALL and their like.
void run_script_command(Call& call);

/// Runs a script or a function. One on keys of one partition runs on what
/// was read of them, and what it writes is one transaction: where a key has changed meanwhile it
/// runs again. Any other runs as a client would that sends command after command.
class ScriptRun final : public Task, private RunningScript {
 public:
  /// `of_queue`: the draft of the EXEC that it is a part of, which `call` is of then. Null: it has
  /// one of its own.
  ScriptRun(Call& call, ScriptRequest request, ScriptKeys* of_queue = nullptr);
  ~ScriptRun() override;

  /// In place of start(), on the draft of a queue. It writes nothing: see end() whenever one of its
  /// methods has returned.
  void start_in_queue(Call& call, uint8_t database, uint64_t now_ms);
  enum class End : uint8_t {
    kNotYet,
    kRun,     // see take_drafted()
    kFailed,  // or was killed: the error is written, and the draft is void
    kCannot,  // it needs more than a draft has
  };
  End end() const { return end_; }
  Transaction::Drafted take_drafted();

  void start(Call& call) override;
  bool holds_arguments() const override { return own_request_.empty(); }
  void operation_done(Call& call, uint32_t part, Outcome& outcome) override;
  void scan_done(Call& call, ScanPage& page) override;
  void number_done(Call& call, uint64_t number) override;
  void keys_done(Call& call, std::vector<std::string>& keys) override;
  void text_done(Call& call, std::string& text) override;
  void status_done(Call& call, std::string& error) override;
  void ring_figures_done(Call& call, RingFigures& figures) override;

 private:
  enum class Wait : uint8_t {
    kLine,     // for the scripts before it that begin with the same key
    kAlone,    // for the commands before it on its connection
    kShared,   // one of these has done it with its own: for its turn to reply
    kWave,     // for others to begin with (ScriptWaves)
    kWorkers,  // for scripts of other workers that write its first key
    kClaim,    // of another script
    kTurn,     // as it has run for a while
    kKeys,     // for keys to be read
    kCommand,  // for what a command asked of the node
    kCount,    // of those who listen to a channel
    kWrite,    // for the transaction
    kPublish,  // for what is told once all is written
  };

  uint64_t began_us() const override { return began_us_; }
  bool is_function() const override { return script_.script == nullptr; }
  void describe(ReplyWriter& reply) const override;
  bool has_written() const override;
  void kill() override;

  void begin(Call& call);
  std::vector<std::string_view> unknown_keys(std::span<const std::string_view> names) const;
  void remember_keys();
  void read_keys(Call& call);
  void keys_read(Call& call);
  void run_script(Call& call);
  bool start_runner(Call& call);
  bool end_load(Call& call);
  void go_on(Call& call);
  void wait_turn(Call& call);
  bool follows_select(Call& call);
  bool carry_out(Call& call);
  const CommandSpec* check_command(Call& call);
  void check_access(Call& call);
  bool has_keys(Call& call, const CommandSpec& spec, std::span<const std::string_view> names);
  bool run_on_keys(Call& call, const CommandSpec& spec);
  bool run_beside_keys(Call& call, const CommandSpec& spec);
  bool run_at_node(Call& call, const CommandSpec& spec);
  void run_apart(Call& call);
  bool publish_later(Call& call, const CommandSpec& spec);
  void take_count(Call& call, uint64_t receivers);
  bool give_up(std::string_view text);
  bool is_needed_by_exec(Call& call) const;
  bool is_slow(Call& call) const;
  bool is_abandoned(Call& call);
  void end_if_unwanted(Call& call);
  void take_reply(Call& call);
  void end_script(Call& call);
  void write(Call& call);
  void written(Call& call, Outcome& outcome);
  void publish(Call& call);
  void reply(Call& call);
  void fail(Call& call, std::string_view error);
  void fail(Call& call, const Outcome& outcome);
  void leave();
  void give_place_back();

  // script_order.cc
  void copy_arguments();
  void enter_line(Call& call);
  void take_turn(Call& call);
  void begin_in_wave(Call& call);
  void begin_in_turn(Call& call);
  void let_other_workers_go();
  void claim_slot();
  bool go_alone(Call& call);
  void stand_aside(Call& call);
  void defer();
  bool is_held_back() const;
  bool admit(Call& call);
  void note_partitions(const CommandSpec& spec);
  void turn_busy_if_slow(Call& call);

  // script_sharing.cc
  void count_sharers();
  void run_sharers();
  bool may_share(const ScriptRun& first) const;
  bool run_with(ScriptRun& first);
  bool run_shared_command(Call& call, ScriptKeys& keys);
  std::vector<ScriptRun*> take_sharers();
  void answer_sharers(const Outcome& outcome);

  struct Asked {
    KeyRef key;
    Access access = Access::kPlain;
    uint8_t bucket = 0;
    Outcome outcome;
  };

  SessionHub& hub_;
  Session& session_;
  RunnableScript script_;
  std::span<const std::string_view> request_;
  std::span<const std::string_view> key_names_;
  std::span<const std::string_view> args_;
  boost::container::small_vector<char, 128>
      own_arguments_;  // what these are views of, if not of the input
  boost::container::small_vector<std::string_view, 8> own_request_;  // of own_arguments_
  bool reads_only_;
  bool is_of_queue_;
  End end_ = End::kNotYet;
  uint64_t began_us_ = 0;
  uint64_t began_ms_ = 0;  // what it is told of the time
  uint64_t gone_us_ = 0;   // when its client was seen to be gone; 0: it is there
  int32_t seed_ = 0;

  bool runs_apart_ = false;  // command after command
  bool reads_quorum_;        // else one copy, as the transaction will tell whether that was right
  bool has_sent_write_ = false;
  bool has_tried_write_ = false;
  bool computes_long_ = false;  // then it ends soon after its client's input does
  bool is_deferred_ = false;    // behind its connection's earlier commands
  bool is_killed_ = false;
  bool has_given_up_ = false;
  bool is_busy_ = false;  // see WorkerScripts::Busy
  /// Databases and partitions that it has used apart, since it last made some busy.
  std::set<std::pair<uint8_t, uint16_t>> used_partitions_;
  Wait wait_ = Wait::kLine;
  bool is_in_line_ = false;
  bool is_among_workers_ = false;  // in ScriptTurns
  uint8_t database_ = 0;           // of the keys that it names
  SlotIndex slot_ = 0;             // of the first of them
  std::optional<ScriptClaims::Ticket> claim_;
  uint64_t line_ = 0;
  ClientToken line_token_ = 0;
  uint32_t sequence_;       // of its command
  size_t sharers_max_ = 0;  // those that were behind it in line as it began
  bool shares_ = true;      // its transaction with others
  bool is_sharer_ = false;  // what it did is in the draft of the first in line
  Outcome shared_failure_;

  WorkerScripts::Place* place_ = nullptr;
  ScriptKeys own_keys_;
  ScriptKeys& keys_;  // those, or the queue's
  boost::container::small_vector<Asked, 1> asked_;
  std::vector<std::string> keys_before_;  // of a try that has lost, where they were many
  size_t missing_ = 0;
  bool is_asking_ = false;                // answers may come within the call that asks
  const CommandSpec* command_ = nullptr;  // that waits for its keys
  std::string written_key_;               // the operation's, which may outlive the keys
  std::vector<Transaction::Publication> publications_;
  size_t publication_bytes_ = 0;
  size_t published_ = 0;
  ReplyWriter result_;
};

}  // namespace kindred
