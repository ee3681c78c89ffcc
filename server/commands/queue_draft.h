#pragma once

#include <string>
#include <vector>

#include "server/commands/script_keys.h"
#include "server/session/call.h"
#include "server/session/script_session.h"

namespace kindred {

/// Runs the queue of an EXEC on what was read of its keys, as a script would. That is for commands
/// whose writes depend on what they read of other keys: SMOVE, SORT, ZUNIONSTORE and the like.
class QueueDraft {
 public:
  explicit QueueDraft(SessionHub& hub) : keys_(hub), commands_(hub) {}

  /// False where the queue has a script, one of Dynamo's commands, SELECT or HELLO.
  static bool suits(const Transaction& transaction);

  ScriptKeys& keys() { return keys_; }

  enum class End : uint8_t {
    kRun,
    kLacksKeys,  // see ScriptKeys::missing()
    kCannot,     // a command needs more than a draft knows, or all is too much
  };
  /// All commands on keys, once these are added. `now_ms`: what the draft began with.
  End run(Call& exec, uint64_t now_ms);
  /// See Transaction::set_replies().
  std::vector<std::string> take_replies() { return std::move(replies_); }

 private:
  End run_command(const CommandSpec& spec, const std::vector<std::string>& args,
                  RespVersion version);

  ScriptKeys keys_;
  ScriptSession commands_;
  std::vector<std::string> replies_;
  size_t reply_bytes_ = 0;
};

}  // namespace kindred
