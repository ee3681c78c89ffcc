#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "replication/causal/dot.h"
#include "server/session/call.h"
#include "server/session/waiter.h"

namespace kindred {

/// Lets a command wait until one of its keys holds something for it (docs/design/waiting.md).
///
/// How a command waits: it is a task that holds its arguments (Stages, say), and has a KeyWait.
/// 1. It calls begin(), then asks for what it wants as if it did not wait.
/// 2. Where it gets nothing it calls found_nothing(). That writes the reply where the command may
///    not wait, in MULTI or because its time is over. Else `again` is called, perhaps much later,
///    whenever a try may be worth it: back to asking.
/// 3. Where it gets something, or an error, it replies. That ends the wait.
/// No stage depends on what others did to the keys meanwhile, or on which nodes serve them.
///
/// PopFirst is such a command that takes. One that reads sets `takes` to false, and says by saw()
/// what it has seen.
class KeyWait final : public Waiter {
 public:
  struct Terms {
    uint8_t type = 0;         // of the keys' elements that it wants
    bool takes = true;        // them: one is for one client; else it reads them, as others may
    size_t first_key = 1;     // argument
    size_t keys = 1;          // that many
    uint64_t timeout_ms = 0;  // 0: for ever
    bool checks = false;      // `again` is also called about once a second, without keys
  };
  /// `keys`: those that are said to have something, as numbers from 0 on. Others may as well.
  using Again = std::function<void(Call& call, std::span<const uint32_t> keys)>;
  /// The reply where nothing came in time.
  using TellTimeout = void (*)(Call& call);

  KeyWait(const Terms& terms, Again again, TellTimeout tell_timeout)
      : terms_(terms), again_(std::move(again)), tell_timeout_(tell_timeout) {}

  /// `args` are the command's, which hold as long as this.
  void begin(Call& call, std::span<const std::string_view> args);
  void found_nothing(Call& call);
  /// Whether nobody is there any more for what was taken, so that it has to go back where it was.
  [[nodiscard]] bool is_client_gone(Call& call) const;

  /// Before found_nothing(), of one who reads: only what is written after that stamp is news. A
  /// read's outcome has it in its state (State::highest_stamp()).
  void saw(uint32_t key, Stamp stamp) { seen_[key] = stamp; }
  /// Gives an operation that takes the client's place among those who wait. Before it has waited
  /// it finds nothing where others wait already: what comes is theirs.
  void put_in_line(Operation* operation) const;
  /// What went wrong in a try that came after some waiting, and is no reason to end it: nothing was
  /// taken, and it may go better later.
  bool passes_over(const Outcome& outcome);
  bool is_behind_others() const { return hub_ != nullptr && terms_.takes && !has_waited(); }
  bool has_waited() const { return turn_ != 0; }

 private:
  void woken(Call& call, uint32_t part) override;
  void time_came(Call& call) override;
  void owners_changed(Call& call) override;
  void end_wait(Call& call, WaitEnd why) override;
  void replied() override;

  void try_again(Call& call, std::vector<uint32_t> keys);
  void say(AwaitPart part, uint32_t key);
  void say_of_all(AwaitPart part);
  void set_time(Call& call);
  bool is_over(Call& call) const;
  void tell_end(Call& call);

  Terms terms_;
  Again again_;
  TellTimeout tell_timeout_;
  std::span<const std::string_view> args_;
  SessionHub* hub_ = nullptr;  // null: it may not wait
  ClientToken token_ = 0;      // of key 0
  uint64_t ends_ms_ = 0;       // by mono_ms(); 0: never
  uint64_t turn_ = 0;          // Await::since; 0: it has not waited yet
  uint8_t database_ = 0;
  bool is_trying_ = true;
  bool retries_ = false;  // all keys, after a while: something went wrong
  WaitEnd end_ = WaitEnd::kNone;
  std::vector<uint32_t> tried_;  // since it waited last
  std::vector<uint32_t> woken_;  // while it tried others
  std::vector<Stamp> seen_;      // by key
};

/// The time that a command waits, in milliseconds, from an argument in seconds. Nothing where the
/// error is written.
[[nodiscard]] std::optional<uint64_t> wait_seconds(Call& call, size_t index);

}  // namespace kindred
