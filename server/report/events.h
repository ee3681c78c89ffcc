#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace kindred::report {

/// The number of log messages that a node keeps in memory.
inline constexpr size_t kRecentMessagesMax = 1000;

/// A message that a node has logged recently. It contains no secrets or values.
struct LogMessage {
  uint64_t time_ms = 0;  // The machine's Unix time.
  bool is_warning = false;
  bool is_event = true;  // Whether it belongs in the cluster's history.
  std::string text = {};

  static void fields(auto& io, auto& self) {
    io(self.time_ms, self.is_warning, self.is_event, self.text);
  }
};

struct ClusterEvent {
  LogMessage message;
  std::vector<std::string> nodes;  // The nodes that have logged the message.
};

/// Combines the equal messages that different nodes have logged at about the same time. Each of
/// `logged` has one node. The result starts with the newest event.
std::vector<ClusterEvent> merge_events(std::vector<ClusterEvent> logged);

}  // namespace kindred::report
