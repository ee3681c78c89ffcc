#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/session/session.h"

namespace kindred {

/// Runs the commands of a script one by one, as their handlers do for clients, in the name of the
/// session that the script is of. What it asks the node is answered to that session's task, which
/// passes it on. One thread.
class ScriptSession {
 public:
  enum class Of : uint8_t { kLua, kQueue };
  explicit ScriptSession(SessionHub& hub, Of of = Of::kLua);

  /// A script begins, as the command of `sequence`.
  void begin(Session& caller, uint32_t sequence, uint64_t now_ms);

  enum class Status : uint8_t {
    kReplied,  // see reply()
    kWaits,    // an answer is missing
    kCannot,   // `keys` can't carry out what it asks
  };
  /// `keys` carries out what it asks; null: the node does.
  Status run(const CommandSpec& spec, std::span<const std::string_view> args, RespVersion version,
             ActionPerformer* keys);
  /// The same, unseen by monitors, tracking and counts of calls.
  Status run_unseen(const CommandSpec& spec, std::span<const std::string_view> args,
                    RespVersion version, ActionPerformer* keys);
  /// `handle` stands in for the command's handler. It may reply, but asks nothing of the node.
  void with_call(const CommandSpec& spec, std::span<const std::string_view> args,
                 RespVersion version, const std::function<void(Call&)>& handle);
  /// In place of the caller's, after begin().
  void select(uint8_t database) { session_.database_ = database; }
  /// In the database that the script has chosen.
  KeyRef key(std::string_view name) const { return session_.key(name); }
  uint8_t database() const { return session_.database(); }
  /// Good until the next run().
  std::string_view reply() const { return session_.writer_.view(); }

  // Answers; true once the reply is there.
  bool operation_done(uint32_t part, Outcome& outcome);
  bool scan_done(ScanPage& page);
  bool number_done(uint64_t number);
  bool keys_done(std::vector<std::string>& keys);
  bool text_done(std::string& text);
  bool status_done(std::string& error);
  bool ring_figures_done(RingFigures& figures);

 private:
  TokenParts token(uint32_t part) const { return {{}, session_.slots_.head(), part}; }
  uint32_t begin_command(const CommandSpec& spec, RespVersion version, ActionPerformer* keys);
  bool take_reply();

  Session session_;
  bool is_starting_ = false;  // answers may come within the call that asks
};

}  // namespace kindred
