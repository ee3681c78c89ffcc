#pragma once

#include <algorithm>
#include <array>
#include <boost/intrusive/list.hpp>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "protocol/command/command_spec.h"
#include "replication/base/result.h"
#include "server/session/connection/reply_queue.h"
#include "server/session/shared_counters.h"

namespace kindred::session {

class Session;
class SessionHub;

/// Returns the error for commands that add data if `maxmemory` or the disk reserve is reached, and
/// otherwise null.
const char* no_room_error(SessionHub& hub);
/// Returns whether the command must be refused because it would use up the rest of the disk
/// reserve. That includes commands which Redis allows above `maxmemory`, although they add data.
bool exhausts_reserve(SessionHub& hub, const commands::CommandSpec& spec,
                      std::span<const std::string_view> args);

/// What a session can wait for at the AdmissionGate.
enum class Need : uint8_t {
  /// Room for operations in flight. Commands that may wait for another site are counted
  /// separately, so that they cannot delay those that do not. These two needs are called lanes.
  kOperations,
  kWanOperations,
  kTransfer,       // Credit::transfer.
  kMemory,         // Credit::memory.
  kRoomForWrites,  // A shorter storage queue, or less live data.
  kPauseEnd,       // The end of CLIENT PAUSE, of a backup's hold, or of a check of the libraries.
  kNextIteration,  // The session has yielded to other clients.
  kNothing,
};

/// What one session holds, and what it waits for. Only the AdmissionGate changes it.
struct Account
    : boost::intrusive::list_base_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>> {
  Account(Session& owner, uint32_t long_replies_first)
      : session(owner), long_replies(long_replies_first) {}

  bool waits_for_credit() const { return need == Need::kTransfer || need == Need::kMemory; }
  /// Returns the part of `undelivered_bytes` that the connection may have copied. The kernel holds
  /// the rest.
  size_t copied_bytes() const { return std::min(undelivered_bytes, size_t{256} << 10); }

  Session& session;
  Need need = Need::kNothing;
  size_t wanted_bytes = 0;  // The credit that the session asked for, while waits_for_credit().

  Need lane = Need::kOperations;
  uint32_t operations = 0;  // The operations in flight, which all count towards `lane`.
  bool is_blocked = false;  // While it is set, they do not count, because they may wait forever.
  Credit next;              // The credit of the command that has not started yet.
  Credit running;           // The credit of the commands in flight.
  /// The session's part of the reserved memory, if `round` is the gate's round. It also covers the
  /// replies that the client has not taken yet.
  size_t reserved_bytes = 0;
  uint64_t round = 0;
  ClientMemory::Share buffers;  // The session's part of the node's client memory.

  /// The size of a reply is not known in advance. Its transfer is predicted from the last reply.
  /// Its memory is predicted from a peak, which starts high and follows the replies with data.
  size_t last_reply_bytes = 0;
  size_t peak_reply_bytes = size_t{1} << 20;
  uint32_t long_replies;  // See SessionSettings::long_replies_first.
  /// The bytes that were written to the socket but have not reached the client yet.
  size_t undelivered_bytes = 0;

  /// Whether the latest request writes several keys, and may do so key by key.
  bool is_divisible = false;
  uint64_t awaits_libraries_us = 0;  // When the next command began to wait for the LibraryLease.

  // These are monotonic times, or 0 if the event has not happened.
  uint64_t over_soft_limit_ms = 0;  // When the output exceeded the soft limit.
  uint64_t awaits_eviction_ms = 0;  // When the next command began to wait because of `maxmemory`.
  uint64_t found_full_ms = 0;       // When a command last found the cluster full after waiting.
};

/// Decides whether the sessions of one worker may receive or start a request, so that the node
/// takes on no more work than it has memory for and finishes promptly. See docs/design/runtime.md.
///
/// A session that is refused must stall. It is then not read from, and the timeout of its command
/// has not started. If it has reached a limit of its own connection, its next reply or its client's
/// next read continues it. Otherwise it joins the queue with one Need, and the gate continues the
/// sessions with the same need in arrival order. Only the worker's thread may use the gate.
class AdmissionGate {
 public:
  /// Smaller commands need no credit, because the limit on their number bounds them.
  static constexpr size_t kCreditBytesMin = 2048;
  /// If no session that waits for memory gets a turn for this long, the current reservations stop
  /// counting. A client that stops sending or reading therefore cannot block the others.
  static constexpr uint64_t kPatienceMs = 250;

  explicit AdmissionGate(SessionHub& hub) : hub_(hub) {}

  // --- The steps of a request, in their order ---

  /// Returns whether the session may receive the rest of an incomplete request.
  [[nodiscard]] bool admit_input(Session& session);
  /// Returns whether the limits of the connection allow another command.
  bool has_capacity(const Session& session) const;

  /// How the state of the node affects a request.
  struct Verdict {
    bool waits = false;
    bool is_full = false;          // See no_room_error().
    bool is_disk_stalled = false;  // The request writes, and the storage engine makes no progress.
    bool lacks_libraries = false;  // The request uses function libraries that may be out of date.

    bool may_refuse() const { return is_full || is_disk_stalled || lacks_libraries; }
  };
  /// Applies pauses, the limit on the storage queue and `maxmemory` to a request that has not been
  /// validated yet. `spec` is null for an unknown command.
  [[nodiscard]] Verdict screen(Session& session, const commands::CommandSpec* spec,
                               std::span<const std::string_view> args);
  /// Fails with the error reply if the verdict refuses a valid request.
  static Result<> enforce(Verdict verdict, Session& session, const commands::CommandSpec& spec,
                          std::span<const std::string_view> args);

  /// Returns whether the session may start a command that uses the cluster, and gives it the
  /// necessary credit. `returns_data` is as in ReplySlot.
  [[nodiscard]] bool admit(Session& session, std::span<const std::string_view> args,
                           bool returns_data, Need lane);
  /// Passes that credit on to a command that has not replied at once.
  void start(Account& account, ReplySlot& slot);
  /// Takes back the credit that start() has not used, before the session turns to its next request.
  void advance(Account& account);
  /// Takes back the credit of a command that has replied, and learns from the size of its reply.
  void finish(Account& account, ReplySlot& slot);
  /// Call this when the session stops executing commands.
  void end_turn(Account& account);

  void count_request(Account& account) {
    ++account.operations;
    operations_[static_cast<size_t>(account.lane)] += account.is_blocked ? 0 : 1;
  }
  void set_blocked(Account& account, bool is_blocked);
  void count_response(Account& account);
  /// Returns the number of responses received from the service, so that callers can detect a lack
  /// of progress.
  uint64_t responses() const { return responses_; }

  // --- Buffers ---

  /// Returns whether execution must pause until the client has read some replies. It does not pause
  /// while more input than output is buffered: the client may be sending a whole pipeline before it
  /// reads, and pausing would only make the input pile up.
  bool is_output_full(const Session& session) const;
  /// Disconnects the client if its unread output exceeds client-output-buffer-limit.
  void check_output_limit(Session& session);
  /// Counts the session's buffers, and takes back the memory that it no longer uses. Call this
  /// after sending its output.
  void settle(Session& session);
  /// Disconnects the largest clients of the node if their buffers exceed maxmemory-clients.
  void evict_clients();

  // --- The queue ---

  /// Queues the session. It keeps its place if it already waits for the same need.
  void wait(Account& account, Need need);
  bool is_wanted(Need need) const { return !queue_[static_cast<size_t>(need)].empty(); }
  /// Lets all sessions with this need try again in the next resume().
  void release(Need need);
  /// Continues the stalled sessions, as far as there is room.
  void resume();
  /// Returns the monotonic time at which resume() or end_pause() is due, or kNever.
  uint64_t next_timer_ms() const;

  /// Implements CLIENT PAUSE. An existing pause is never shortened.
  void pause(uint64_t until_ms, bool only_writes);
  void end_pause();
  bool is_paused() const { return pause_ends_ms_ != 0; }
  uint64_t pause_ends_ms() const { return pause_ends_ms_; }

  /// Delays the requests that may write key by key, such as MSET and EXEC, for a backup. The
  /// leaders cannot do that, because they do not see such a request as a whole. Returns true if
  /// none is still running.
  bool hold_divisible_writes();
  void release_divisible_writes();

 private:
  using Waiters = boost::intrusive::list<Account, boost::intrusive::constant_time_size<false>>;

  Waiters& waiters(Need need) { return queue_[static_cast<size_t>(need)]; }
  void continue_later(Account& account);
  [[nodiscard]] bool take_memory(Account& account, size_t bytes);
  [[nodiscard]] bool take_transfer(Account& account, size_t bytes);
  [[nodiscard]] bool take_operations(Account& account, Need lane);
  void grant_memory(Account& account, size_t bytes);
  void grant_transfer(Account& account, size_t bytes);
  void give_back(Account& account, Credit credit);
  Verdict check_storage();
  Verdict check_libraries(Account& account);
  void enforce_output_limit(Session& session);
  bool is_patience_over(uint64_t now_ms) const;
  void resume_writers();
  void resume_for_memory();
  void resume_lane(Need lane);
  void evict_own_clients();

  SessionHub& hub_;
  std::array<Waiters, static_cast<size_t>(Need::kNothing)> queue_;

  std::array<size_t, 2> operations_{};  // The operations in flight in each lane.
  uint64_t responses_ = 0;
  /// The session that has just left the queue, and may pass the others in its lane.
  std::array<const Account*, 2> served_{};
  size_t transfer_bytes_ = 0;  // The sum of `next.transfer` and `running.transfer`.
  size_t reserved_bytes_ = 0;  // The sum of `reserved_bytes` in the current round.
  size_t running_memory_ = 0;  // The sum of `running.memory`.
  uint64_t round_ = 0;
  uint64_t memory_turn_ms_ = 0;  // When the first waiter for memory last got its turn.

  uint64_t storage_full_ms_ = 0;  // When the storage queue was found full, or 0 if it is not.
  uint64_t writers_resumed_ms_ = 0;
  uint64_t pause_ends_ms_ = 0;
  bool pauses_only_writes_ = false;
  bool holds_divisible_writes_ = false;
};

}  // namespace kindred::session
