#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/script_keys.h"
#include "server/commands/script_run.h"
#include "server/commands/stages.h"
#include "server/session/script_session.h"

namespace kindred {

/// EXEC of a queue that is no list of actions, since what it writes depends on what it reads: it
/// has a script, SMOVE, SORT, ZUNIONSTORE or the like. It runs on what was read of its keys, as a
/// script does, and again where they have changed before it is written.
class QueueDraft final : public Stages {
 public:
  /// `keys`: one or more, of one partition. They begin with the `watched` ones, and view their
  /// names or the queue.
  QueueDraft(SessionHub& hub, std::vector<KeyRef> keys, std::vector<WatchedKey> watched);

  /// False where a command without keys changes what later ones do: HELLO; for scripts also AUTH,
  /// CLIENT TRACKING, CLIENT CACHING and SCRIPT FLUSH.
  static bool suits(const Transaction& transaction);

  // These go to the script that is under way, if there is one.
  void operation_done(Call& call, uint32_t part, Outcome& outcome) override;
  void scan_done(Call& call, ScanPage& page) override;
  void number_done(Call& call, uint64_t number) override;
  void keys_done(Call& call, std::vector<std::string>& keys) override;
  void text_done(Call& call, std::string& text) override;
  void status_done(Call& call, std::string& error) override;
  void ring_figures_done(Call& call, RingFigures& figures) override;

 private:
  /// The actions of a command whose reply tells dots, which only the owner can give.
  struct OfVersions {
    size_t command = 0;
    size_t first_action = 0;
    size_t actions = 0;
  };

  void begin(Call& call) override;
  void read_keys(Call& call);
  void begin_draft(Call& call, std::span<const Outcome> reads);
  void go_on(Call& call);
  bool run_next(Call& call);
  bool run_command(Call& call, const CommandSpec& spec);
  bool read_missing_keys(Call& call);
  bool start_script(Call& call, const CommandSpec& spec);
  bool take_script(Call& call);
  void follow_script(Call& call);
  bool keep(Call& call, Transaction::Drafted drafted);
  void write(Call& call);
  void written(Call& call, const Outcome& outcome);
  void try_again(Call& call);
  void release_claim(Call& call);
  bool take_versions(std::string_view outcomes);

  std::vector<KeyRef> refs_;
  std::vector<WatchedKey> watched_;
  std::deque<std::string> found_names_;  // of keys that commands named as they ran
  uint64_t began_us_ = 0;
  std::optional<ScriptClaims::Ticket> claim_;  // once it has lost against other writes
  uint64_t tried_ms_ = 0;                      // when it last began again
  std::string written_key_;                    // the operation's, which may outlive the queue

  // Of one try.
  ScriptKeys keys_;
  ScriptSession commands_;
  uint64_t began_ms_ = 0;
  uint64_t turn_began_us_ = 0;
  std::vector<std::string_view> args_;  // of the command that runs
  std::unique_ptr<ScriptRun> script_;   // where that is a script
  std::vector<Transaction::Drafted> drafted_;
  std::vector<OfVersions> of_versions_;
  size_t drafted_bytes_ = 0;
};

}  // namespace kindred
