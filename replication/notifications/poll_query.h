#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/value.h"

namespace kindred::notifications {

/// A query that a Notifier sends to every worker of every reachable node.
struct PollQuery {
  enum class Kind : uint8_t {
    kNothing,      // Its answer only confirms that all earlier messages have been processed.
    kLacksScript,  // Like kNothing, but counts the workers that lack the script with a given SHA1.
    kPublish,      // Publishes message() on the given channel, and counts its receivers.
    kReceivers,    // Counts the clients that would receive a message on the given channel.
    kChannels,     // Counts the subscribers of each channel that matches the given pattern.
    kListeners,    // Counts the subscribers of each given channel.
    kPatterns,     // Counts the subscribers of each pattern.
    /// Counts the workers whose cluster configuration is older than `epoch`, those with unfinished
    /// writes, and those still erasing obsolete records. `worker_state` names the counts.
    kState,
    kLargeKeys,      // Counts the replicas of each key that has at least `bytes_min`, by full key.
    kKillScripts,    // Runs SCRIPT KILL, and counts the outcomes under the names in `kill_result`.
    kKillFunctions,  // Does the same for FUNCTION KILL.
    kBusyFunctions,  // Maps each busy function's description to its running time in milliseconds.
    /// Sent by the partition leader that is running a script, to tell the client's node that the
    /// request `request_id` has run for `running_ms`.
    kScriptRuns,
    kScriptVerdict,  // The response to kScriptRuns, with its `request_id` and an `abort_reason`.
    kSentinelName,   // Announces that a Sentinel client uses the given service name.
  };
  Kind kind = Kind::kNothing;
  bool of_shard_channels = false;
  std::vector<std::string> names = {};  // What the query is about, such as channels.
  uint64_t epoch = 0;
  uint64_t bytes_min = 0;
  uint64_t request_id = 0;
  uint64_t running_ms = 0;
  std::string abort_reason = {};  // It is empty if the script may continue.
  std::string small_message = {};
  Value large_message = {};  // Replaces `small_message` if copying it would be too slow.

  bool is_barrier() const { return kind == Kind::kNothing || kind == Kind::kLacksScript; }
  bool is_about_scripts() const {
    return kind >= Kind::kKillScripts && kind <= Kind::kScriptVerdict;
  }
  bool takes_one_name() const {
    return (kind >= Kind::kLacksScript && kind <= Kind::kChannels) || kind == Kind::kSentinelName;
  }
  bool is_announcement() const { return kind >= Kind::kScriptRuns; }
  std::string_view message() const {
    return large_message.size() != 0 ? large_message.bytes() : std::string_view(small_message);
  }
  void set_message(std::string_view bytes) {
    const bool is_large = bytes.size() >= kLargeValueBytes;
    large_message = is_large ? Value::copied(bytes) : Value();
    small_message = is_large ? std::string_view() : bytes;
  }
  /// `large_message` is not encoded. It travels as the attachment of the survey's request.
  static void fields(auto& io, auto& self) {
    io.choice(self.kind, Kind::kSentinelName);
    io(self.of_shard_channels, self.names);
    if (self.kind == Kind::kPublish) {
      io(self.small_message);
    } else {
      io.varint(self.epoch, self.bytes_min, self.request_id, self.running_ms);
      io(self.abort_reason);
    }
    io.check(!self.takes_one_name() || self.names.size() == 1);
  }
  friend bool operator==(const PollQuery&, const PollQuery&) = default;
};

namespace kill_result {
inline constexpr const char* kKilled = "killed";
inline constexpr const char* kOtherKind =
    "other";  // A script is running but the command was FUNCTION KILL, or the reverse.
}  // namespace kill_result

namespace worker_state {
inline constexpr const char* kBehind = "behind";
inline constexpr const char* kWrites = "writes";
inline constexpr const char* kSweeps = "sweeps";
}  // namespace worker_state

/// The answer to a query: named counts that are summed over all responders. An answer with a single
/// count uses the empty name.
using Tally = std::map<std::string, uint64_t>;

inline void add_to(Tally* sum, const Tally& part) {
  for (const auto& [name, count] : part) {
    (*sum)[name] += count;
  }
}

/// Flattens a tally into alternating names and counts, the form that sessions receive.
inline std::vector<std::string> pack_tally(const Tally& tally) {
  std::vector<std::string> texts;
  for (const auto& [name, count] : tally) {
    texts.push_back(name);
    texts.push_back(std::to_string(count));
  }
  return texts;
}
inline Tally unpack_tally(const std::vector<std::string>& texts) {
  Tally tally;
  for (size_t i = 0; i + 1 < texts.size(); i += 2) {
    tally[texts[i]] = std::stoull(texts[i + 1]);
  }
  return tally;
}

}  // namespace kindred::notifications
