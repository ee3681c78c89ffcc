#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/value.h"

namespace kindred::notifications {

/// A query that a Notifier sends to every worker of every reachable node. Its arguments are in
/// `words` and `number`.
struct PollQuery {
  enum class Kind : uint8_t {
    /// Does nothing, so its answer only confirms that all earlier messages have been processed. If
    /// `words` holds a script's SHA1 digest, the answer also counts the workers that lack that
    /// script.
    kNothing,
    kPublish,    // Takes a channel and a message, publishes the message and counts its receivers.
    kReceivers,  // Counts the clients that would receive a message on the given channel.
    kChannels,   // Counts the subscribers of each channel that matches the given pattern.
    kListeners,  // Counts the subscribers of each given channel.
    kPatterns,   // Counts the subscribers of each pattern.
    /// Counts the workers whose cluster configuration is older than version `number`, those with
    /// unfinished writes, and those still erasing obsolete records. `worker_state` names the
    /// counts.
    kState,
    /// Runs SCRIPT KILL, or FUNCTION KILL if `number` is 1. The answer counts the outcomes under
    /// the names in `kill_result`.
    kKillScripts,
    kBusyFunctions,  // Maps each busy function's description to its running time in milliseconds.
    /// Sent by the partition leader that is running a script, to tell the client's node how long it
    /// has run. `number` is the request ID and `words[0]` is the time in milliseconds.
    kScriptRuns,
    /// The response to kScriptRuns for the request ID `number`. `words[0]` is the reason to abort
    /// the script, or an empty string to let it continue.
    kScriptVerdict,
    /// Announces that a Sentinel client uses the service name `words[0]`.
    kSentinelName,
    kLargeKeys,  // Counts the replicas of each key that has at least `number` bytes, by full key.
  };
  Kind kind = Kind::kNothing;
  bool of_shard_channels = false;
  std::vector<std::string> words = {};
  uint64_t number = 0;
  /// The message of a kPublish query, if it is too large to copy for each receiver. The last
  /// element of `words`, which normally holds the message, is then empty.
  Value large_message = {};

  bool is_about_scripts() const {
    return kind >= Kind::kKillScripts && kind <= Kind::kScriptVerdict;
  }
  bool takes_one_word() const {
    return kind == Kind::kReceivers || kind == Kind::kChannels || kind == Kind::kScriptRuns ||
           kind == Kind::kScriptVerdict || kind == Kind::kSentinelName;
  }
  bool is_announcement() const { return kind >= Kind::kScriptRuns; }
  std::string_view message() const {
    return large_message.size() != 0 ? large_message.bytes() : std::string_view(words.back());
  }
  /// Adds the message of a kPublish query. The channel must have been added first.
  void add_message(std::string_view bytes) {
    const bool is_large = bytes.size() >= kLargeValueBytes;
    large_message = is_large ? Value::copied(bytes) : Value();
    words.emplace_back(is_large ? std::string_view() : bytes);
  }
  /// `large_message` is not encoded. It travels as the attachment of the survey's request.
  static void fields(auto& io, auto& self) {
    io.choice(self.kind, Kind::kLargeKeys);
    io(self.of_shard_channels, self.words);
    io.varint(self.number);
    io.check(self.kind != Kind::kPublish || self.words.size() == 2);
    io.check(!self.takes_one_word() || self.words.size() == 1);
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
