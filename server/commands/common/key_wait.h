#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string_view>
#include <vector>

#include "replication/causal/dot.h"
#include "server/session/call.h"
#include "server/session/task.h"

namespace kindred::commands {

/// Blocks a command until one of its keys has data for it (docs/design/types.md). A blocking
/// command is a task, such as AsyncTask, that holds its arguments and owns a KeyWait.
///
/// The command calls begin() and then makes a non-blocking attempt. If the attempt yields data or
/// an error, the command replies, which ends the wait. Otherwise it calls found_nothing(). That
/// writes the timeout reply if the command may not block or has timed out, and otherwise calls
/// `retry` whenever another attempt may succeed.
///
/// Each attempt is independent of the earlier ones and of which nodes serve the keys. PopFirst is
/// an example that consumes elements. A command that only reads sets `takes` to false and reports
/// its position with saw().
class KeyWait final : public session::Waiter {
 public:
  struct Options {
    uint8_t type = 0;  // The data type to wait for.
    /// Whether the command consumes elements, so that each goes to only one client.
    bool takes = true;
    size_t first_key = 1;     // The argument index of the first key.
    size_t keys = 1;          // The number of keys.
    uint64_t timeout_ms = 0;  // The timeout, or 0 to wait forever.
    /// Whether to also call the `retry` callback about once a second with an empty key list.
    /// XREADGROUP uses this to notice that its stream or group was deleted.
    bool checks = false;
  };
  /// The callback that retries the command after a wake-up. `keys` lists the keys that caused the
  /// wake-up, as indexes into the command's keys. Other keys may have data too.
  using Retry = std::function<void(Call& call, std::span<const uint32_t> keys)>;
  /// Writes the reply for a timeout.
  using TimeoutRenderer = void (*)(Call& call);

  KeyWait(const Options& options, Retry retry, TimeoutRenderer render_timeout)
      : options_(options), retry_(std::move(retry)), render_timeout_(render_timeout) {}

  /// Prepares the wait. `args` are the command's arguments, which must outlive this object.
  void begin(Call& call, std::span<const std::string_view> args);
  void found_nothing(Call& call);
  /// Returns whether the client has disconnected. Elements popped for it must then be put back.
  [[nodiscard]] bool is_client_gone(Call& call) const;

  /// Records the highest timestamp that a reader has seen in a key (State::highest_stamp()), so
  /// that only later writes wake it. Call this before found_nothing().
  void saw(uint32_t key, Stamp stamp) { seen_[key] = stamp; }
  /// Marks a pop with the client's position in the queue of blocked clients, so that clients are
  /// served in arrival order. If the client has not blocked yet and others are waiting, the pop
  /// returns nothing.
  void set_wait_position(Operation* operation) const;
  /// Returns whether a client that is already blocked should keep waiting after this error, because
  /// nothing was consumed and a later attempt may succeed.
  bool should_keep_waiting(const Outcome& outcome);
  bool is_behind_others() const { return hub_ != nullptr && options_.takes && !has_waited(); }
  bool has_waited() const { return ticket_ != 0; }

 private:
  void woken(Call& call, uint32_t part) override;
  void on_timer(Call& call) override;
  void owners_changed(Call& call) override;
  void end_wait(Call& call, session::WaitEnd why) override;
  void replied() override;

  void try_again(Call& call, std::vector<uint32_t> keys);
  void send_wait(AwaitStatus part, uint32_t key);
  void send_wait_for_all_keys(AwaitStatus part);
  void schedule_timer(Call& call);
  bool has_timed_out(Call& call) const;
  void render_end(Call& call);

  Options options_;
  Retry retry_;
  TimeoutRenderer render_timeout_;
  std::span<const std::string_view> args_;
  session::SessionHub* hub_ = nullptr;  // Null if the command may not block.
  /// The token that identifies wake-ups for the first key. Later keys add their index to it.
  ClientToken token_ = 0;
  uint64_t deadline_ms_ = 0;  // The monotonic deadline, or 0 for none.
  /// The client's position in the arrival order of blocked clients (Await::since), or 0 before the
  /// command first blocks.
  uint64_t ticket_ = 0;
  uint8_t database_ = 0;
  bool is_trying_ = true;
  /// Whether an attempt failed with a temporary error. The next timer event then retries all keys.
  bool retries_ = false;
  session::WaitEnd end_ = session::WaitEnd::kNone;
  std::vector<uint32_t> tried_;  // The keys tried since the command last blocked.
  std::vector<uint32_t> woken_;  // The keys whose wake-ups arrived during an attempt.
  std::vector<Stamp> seen_;      // The highest timestamp seen in each key.
};

}  // namespace kindred::commands
