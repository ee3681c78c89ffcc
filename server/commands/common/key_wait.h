#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/dot.h"
#include "server/session/call.h"
#include "server/session/task.h"

namespace kindred::commands {

/// Returns the monotonic time at which a wait times out, or 0 if `timeout_ms` is 0.
[[nodiscard]] uint64_t wait_deadline_ms(Call& call, uint64_t timeout_ms);
/// Writes the reply of a wait that ends without data. WaitEnd::kNone means a timeout.
void reply_wait_end(Call& call, session::Waiter& waiter, session::WaitEnd end);
[[nodiscard]] std::string too_many_awaited_keys_error();
/// Returns true for the errors after which nothing was consumed and a later attempt may succeed.
[[nodiscard]] bool is_passing_failure(OutcomeCode code);

/// Blocks XREAD until one of its streams has new entries (docs/design/blocking.md). The command's
/// task holds its arguments and owns the KeyWait.
///
/// The command calls begin() and then reads. If that yields entries or an error, the command
/// replies, which ends the wait. Otherwise it reports its positions with saw() and calls
/// found_nothing(). That writes a null if the command may not block or has timed out, and otherwise
/// calls `retry` whenever another read may succeed.
class KeyWait final : public session::Waiter {
 public:
  struct Options {
    size_t first_key = 1;     // The argument index of the first key.
    size_t keys = 1;          // The number of keys.
    uint64_t timeout_ms = 0;  // The timeout, or 0 to wait forever.
  };
  /// The callback that retries the command after a wake-up. `keys` lists the keys that caused the
  /// wake-up, as indexes into the command's keys. Other keys may have data too.
  using Retry = std::function<void(Call& call, std::span<const uint32_t> keys)>;

  KeyWait(const Options& options, Retry retry) : options_(options), retry_(std::move(retry)) {}

  /// Prepares the wait. `args` are the command's arguments, which must outlive this object.
  void begin(Call& call, std::span<const std::string_view> args);
  void found_nothing(Call& call);

  /// Records the highest timestamp that a reader has seen in a key (State::highest_stamp()), so
  /// that only later writes wake it. Call this before found_nothing().
  void saw(uint32_t key, Stamp stamp) { seen_[key] = stamp; }
  /// Returns whether a client that is already blocked should keep waiting after this error, because
  /// nothing was consumed and a later attempt may succeed.
  bool should_keep_waiting(const Outcome& outcome);

 private:
  void woken(Call& call, uint32_t part) override;
  void on_timer(Call& call) override;
  void owners_changed(Call& call) override;
  void end_wait(Call& call, session::WaitEnd why) override;
  bool is_ending() const override { return end_ != session::WaitEnd::kNone; }
  void replied() override;

  void try_again(Call& call, std::vector<uint32_t> keys);
  void send_wait(AwaitStatus part, uint32_t key);
  void send_wait_for_all_keys(AwaitStatus part);
  void schedule_timer(Call& call);
  bool has_timed_out(Call& call) const;

  Options options_;
  Retry retry_;
  std::span<const std::string_view> args_;
  session::SessionHub* hub_ = nullptr;  // Null if the command may not block.
  /// The token that identifies wake-ups for the first key. Later keys add their index to it.
  ClientToken token_ = 0;
  uint64_t deadline_ms_ = 0;  // The monotonic deadline, or 0 for none.
  bool has_waited_ = false;
  uint8_t database_ = 0;
  DatabaseId database_id_ = 0;
  bool is_trying_ = true;
  /// Whether an attempt failed with a temporary error. The next timer event then retries all keys.
  bool retries_ = false;
  session::WaitEnd end_ = session::WaitEnd::kNone;
  std::vector<uint32_t> tried_;  // The keys tried since the command last blocked.
  std::vector<uint32_t> woken_;  // The keys whose wake-ups arrived during an attempt.
  std::vector<Stamp> seen_;      // The highest timestamp seen in each key.
};

}  // namespace kindred::commands
