#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/command/command_spec.h"
#include "replication/ports/operation.h"
#include "replication/types/execution/fingerprint.h"
#include "server/access/user.h"
#include "server/session/command_traits.h"
#include "server/session/procedures/procedure_messages.h"
#include "server/session/request_memory.h"

namespace kindred::session {

/// A connection's MULTI queue. During EXEC, the session steps through it one command at a time.
class Transaction {
 public:
  /// Returns true between MULTI and EXEC or DISCARD.
  bool queueing() const { return state_ == State::kQueueing; }
  /// Returns true from EXEC until the last queued command has finished.
  bool running() const { return state_ == State::kRunning; }
  /// Returns true if the queue holds ordinary pipelined commands instead of a MULTI block. They
  /// run as one transaction, which keeps their order across log groups (see should_gather()).
  bool is_pipeline() const { return is_pipeline_; }
  /// Returns true while more commands of that pipeline may be added.
  bool is_gathering() const { return is_pipeline_ && state_ == State::kNone; }
  bool broken() const { return broken_; }
  size_t size() const { return commands_.size(); }
  size_t queued_bytes() const { return queued_bytes_; }

  void begin() { state_ = State::kQueueing; }
  /// Records that a command was rejected while queueing, so that EXEC aborts.
  void set_broken() { broken_ = true; }
  /// Frees the queued commands and makes the coming EXEC fail with EXECABORT.
  void discard_and_fail();
  /// Returns how much queue() would add to queued_bytes().
  static size_t bytes_of(std::span<const std::string_view> args);
  /// Returns the memory that the queue would use with one more command of this bytes_of().
  RequestMemory memory_with(size_t bytes) const {
    RequestMemory after = memory_;
    after.add_value(bytes);
    return after;
  }
  /// Appends a command and retains its arguments. Does nothing if the transaction is broken.
  void queue(const commands::CommandSpec& spec, std::span<const std::string_view> args);
  /// Appends a command of a pipeline. It gets its reply when the queue runs.
  void gather(const commands::CommandSpec& spec, std::span<const std::string_view> args) {
    is_pipeline_ = true;
    queue(spec, args);
  }
  /// Starts execution. `silent` suppresses the replies, for CLIENT REPLY.
  void run(bool silent) {
    state_ = State::kRunning;
    silent_ = silent;
  }
  bool silent() const { return silent_; }
  void clear();

  template <typename Visit>
  void for_each(Visit visit) const {
    for (const Queued& queued : commands_) {
      visit(*queued.spec, queued.args);
    }
  }

  /// Checks each queued command against the user's ACL rules. This is done when EXEC begins.
  void check_access(const access::User& user);

  /// Returns whether EXEC can be answered without the session stepping through the queue. That
  /// requires every command to be permitted by the ACL rules, and to be either PUBLISH or an
  /// ordinary Redis command on keys.
  bool is_self_contained() const;
  /// Returns the stored result of the queued command at this index. Its reply is empty if the
  /// command has not run yet.
  CommandResult& result_of(size_t command) { return commands_[command].result; }
  const commands::CommandSpec& spec_of(size_t command) const { return *commands_[command].spec; }
  /// The arguments are valid until clear().
  std::span<const std::string_view> args_of(size_t command) const {
    return commands_[command].args;
  }
  bool is_refused(size_t command) const {
    return commands_[command].refusal.denial != access::Denial::kNone;
  }

  /// Sets where the next segment starts. Commands such as AUTH split the queue into segments,
  /// each of which runs atomically. When EXEC reaches index `position`, the session calls
  /// `handler`, which runs that segment and stores its results in the queue.
  void set_next_segment(size_t position, commands::CommandHandler handler) {
    segment_start_ = position;
    segment_handler_ = handler;
  }
  bool is_at_segment() const { return segment_handler_ != nullptr && next_ == segment_start_; }
  commands::CommandHandler take_segment_handler() {
    return std::exchange(segment_handler_, nullptr);
  }
  size_t position() const { return next_; }

  /// Returns whether any remaining command has effects that other connections see.
  bool has_effects_left() const { return next_ < effects_end_; }
  bool at_end() const { return next_ == commands_.size(); }
  const access::Refusal& next_refusal() const { return commands_[next_].refusal; }
  void advance() { ++next_; }

 private:
  enum class State : uint8_t { kNone, kQueueing, kRunning };
  struct Queued {
    const commands::CommandSpec* spec = nullptr;
    std::vector<std::string_view> args;
    std::vector<Value> kept;  // Owns the memory that `args` points into.
    access::Refusal refusal;
    CommandResult result;
  };

  State state_ = State::kNone;
  bool broken_ = false;
  bool silent_ = false;
  bool is_pipeline_ = false;
  std::vector<Queued> commands_;
  size_t next_ = 0;
  size_t effects_end_ = 0;  // The position after the last command with visible effects.
  size_t queued_bytes_ = 0;
  RequestMemory memory_;
  size_t segment_start_ = 0;
  commands::CommandHandler segment_handler_ = nullptr;
};

/// The keys that a connection watches.
class Watches {
 public:
  bool empty() const { return watched_.empty(); }
  /// Watches a key. A key that is already watched keeps its first fingerprint.
  void add(WatchedKey key) {
    if (names_.emplace(key.database, key.name).second) {
      watched_.push_back(std::move(key));
    }
  }
  /// Makes the next EXEC fail. There must be a watched key.
  void invalidate() { watched_.front().version_fingerprint = types::kChangedFingerprint; }
  const std::vector<WatchedKey>& all() const { return watched_; }
  std::span<WatchedKey> edit() { return watched_; }
  void clear() { take(); }
  /// Removes and returns all watched keys. References to the elements stay valid.
  std::vector<WatchedKey> take() {
    names_.clear();
    return std::exchange(watched_, {});
  }

 private:
  std::vector<WatchedKey> watched_;
  std::set<std::pair<uint8_t, std::string>> names_;
};

}  // namespace kindred::session
