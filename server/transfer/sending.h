#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/transfer/bookmark.h"
#include "server/transfer/connection.h"
#include "server/transfer/progress.h"

namespace kindred::transfer {

/// Commands on their way to the target, many at a time, but no more than some megabytes. What comes
/// of them goes to the progress, under the name of the key, which is the second word.
///
/// A node lets a connection's writes of strings and of collections take turns where their keys
/// might be the same, so of either kind many go together.
class Sending {
 public:
  /// Whether commands may overtake each other, and be sent again where a node was overloaded or too
  /// few were in reach.
  enum class Repeats : uint8_t { kNo, kYes };

  /// `place`: where commands come from that are sent here, if an import goes on.
  Sending(Connection& target, Progress& progress, Repeats repeats, Bookmark::Place place = {});

  /// Behind a SELECT that the target refuses, commands fail and are not sent.
  /// False where the connection broke. `position`: where the command comes from.
  [[nodiscard]] bool send(std::vector<std::string> words, uint64_t position = 0);
  /// Waits for all that is under way.
  [[nodiscard]] bool finish();

  /// How far it came, and what failed on the way.
  Bookmark::Place place() const;

 private:
  struct Command {
    std::vector<std::string> words;
    uint64_t position = 0;
    size_t bytes = 0;
    int times_sent = 0;
  };

  [[nodiscard]] bool select(const std::string& database);
  [[nodiscard]] bool send_gathered();
  void send(Command command);
  void fail(const Command& command, std::string_view why);
  bool make_room();
  bool take_reply();
  bool drain(size_t commands_left, size_t bytes_left);

  Connection& target_;
  Progress& progress_;
  Repeats repeats_;
  std::array<std::deque<Command>, 2> gathered_;  // strings and others, until they are enough
  size_t gathered_bytes_ = 0;
  std::deque<Command> under_way_;
  std::deque<Command> again_;
  size_t bytes_ = 0;        // under way
  size_t again_bytes_ = 0;  // of those that wait to be sent again
  uint64_t word_bytes_max_ = 0;
  std::string database_ = "0";
  std::string database_error_;  // why the target did not take it
  uint64_t next_position_;
  std::set<uint64_t> left_over_;
};

}  // namespace kindred::transfer
