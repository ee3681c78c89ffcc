#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/tools/transfer/progress.h"
#include "server/tools/transfer/retrying_client.h"

namespace kindred::transfer {

/// The progress of an import from a file.
struct ResumePoint {
  /// All keys before this file offset have been imported, except those in `left_over`.
  uint64_t position = 0;
  std::set<uint64_t> left_over;  // The offsets of keys that failed or are unacknowledged.
};

/// Pipelines commands to the target server, with limits on the commands and bytes in flight. Each
/// success or failure is reported to Progress. Commands that restore strings and collections are
/// batched separately, because alternating between the two can stall a Kindred node's pipeline.
class CommandSender {
 public:
  /// Commands may be reordered, and retried after transient errors such as TRYAGAIN or
  /// NOQUORUM. BUSYKEY means that the key was kept, and is not a failure.
  /// `resume_point` is the saved progress if an import is being resumed.
  CommandSender(RetryingClient& target, Progress& progress, ResumePoint resume_point = {});

  /// Queues a command that came from file offset `position`. If the target rejected the last
  /// SELECT, the command is recorded as failed and is not sent. Returns false if the transfer has
  /// failed.
  bool send(std::vector<std::string> words, uint64_t position = 0);
  /// Sends all queued commands and waits for their replies, including retries.
  bool finish();

  /// Returns the progress to save for resuming, including failed and unacknowledged commands.
  ResumePoint resume_point() const;

 private:
  struct Command {
    std::vector<std::string> words;
    uint64_t position = 0;
    size_t bytes = 0;
    int attempts = 0;
  };

  [[nodiscard]] bool select(const std::string& database);
  [[nodiscard]] bool send_gathered();
  void send(Command command);
  void fail(const Command& command, std::string_view why);
  bool drain_if_full();
  bool drain(size_t commands_left, size_t bytes_left);

  RetryingClient& target_;
  Progress& progress_;
  /// The unsent commands for strings (index 0) and other types (index 1).
  std::array<std::deque<Command>, 2> gathered_;
  size_t gathered_bytes_ = 0;
  std::deque<Command> in_flight_;
  std::deque<Command> retry_queue_;
  size_t bytes_ = 0;        // The size of the commands in flight.
  size_t retry_bytes_ = 0;  // The size of the commands awaiting a retry.
  uint64_t word_bytes_max_ = 0;
  std::string database_ = "0";
  std::string database_error_;  // The error from the last SELECT, or empty.
  uint64_t next_position_;
  std::set<uint64_t> left_over_;
};

}  // namespace kindred::transfer
