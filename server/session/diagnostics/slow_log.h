#pragma once

#include <cstdint>
#include <deque>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include <algorithm>
#include "protocol/command/command_spec.h"
#include "server/access/user.h"

namespace kindred::session {

/// A SLOWLOG entry. The duration runs from the start of the command to its reply.
struct SlowCommand {
  uint64_t id = 0;
  uint64_t at_ms = 0;
  uint64_t took_us = 0;
  std::vector<std::string> args;  // The arguments, as truncated by pack_slow_args().
  std::string client_address;
  std::string client_name;

  static void fields(auto& io, auto& self) {
    io(self.id, self.at_ms, self.took_us, self.args, self.client_address, self.client_name);
  }
};

/// Stores a command's arguments in `packed` for SLOWLOG, truncated and with passwords redacted.
/// Every command in flight needs such a copy in case it turns out to be slow, so a single string is
/// used to keep it cheap.
void pack_slow_args(const commands::CommandSpec& spec, std::span<const std::string_view> args,
                    std::string* packed);
[[nodiscard]] std::vector<std::string> unpack_slow_args(std::string_view packed);

/// Returns whether RING SLOWLOG may show the entry to the user. A user who may not access all keys
/// sees only commands whose keys are all known and readable.
bool may_see(const access::User& user, const SlowCommand& command);

/// The most recent slow commands of one worker, newest first. Not thread-safe.
class SlowLog {
 public:
  /// Adds an entry and drops the oldest entries beyond `length_max`.
  void add(SlowCommand command, size_t length_max) {
    commands_.push_front(std::move(command));
    trim(length_max);
  }
  void trim(size_t length_max) { commands_.resize(std::min(commands_.size(), length_max)); }
  void clear() { commands_.clear(); }
  const std::deque<SlowCommand>& commands() const { return commands_; }

 private:
  std::deque<SlowCommand> commands_;
};

}  // namespace kindred::session
