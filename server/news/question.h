#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/value.h"

namespace kindred {

/// What every worker of every node in reach is asked (Polls).
struct Question {
  enum class Kind : uint8_t {
    kNothing,        // answered once all that was sent before is taken in. With a script's digest:
                     // how many lack it
    kPublish,        // channel, message: tells the listeners; how many
    kReceivers,      // channel: how many would be told
    kChannels,       // pattern: listeners by channel
    kListeners,      // channels: the same of these
    kPatterns,       // listeners by pattern
    kState,          // how many workers are in each `worker_state`, by the epoch `number`
    kKillScripts,    // kills busy scripts, or functions if `number` is 1; counts each `kill_result`
    kBusyFunctions,  // the running time in milliseconds, by the function's description
    kScriptRuns,     // milliseconds: a leader has run a script of the request `number` for so long
    kScriptVerdict,  // reason: why that script should be aborted; empty if it should continue
  };
  Kind kind = Kind::kNothing;
  bool of_shard_channels = false;
  std::vector<std::string> words = {};
  uint64_t number = 0;
  Value large_message = {};  // of kPublish, in place of its last word, which is empty then; owned

  bool is_about_scripts() const { return kind >= Kind::kKillScripts; }
  bool is_announcement() const { return kind >= Kind::kScriptRuns; }
  std::string_view message() const {
    return large_message.size() != 0 ? large_message.bytes() : std::string_view(words.back());
  }
  /// Of kPublish, behind its channel.
  void add_message(std::string_view bytes) {
    const bool is_large = bytes.size() >= kLargeValueBytes;
    large_message = is_large ? Value::copied(bytes) : Value();
    words.emplace_back(is_large ? std::string_view() : bytes);
  }
  friend bool operator==(const Question&, const Question&) = default;
};

namespace kill_result {
inline constexpr const char* kKilled = "killed";
inline constexpr const char* kUnkillable = "unkillable";
inline constexpr const char* kOtherKind =
    "other";  // a script instead of a function, or the reverse
}  // namespace kill_result

namespace worker_state {
inline constexpr const char* kBehind = "behind";
inline constexpr const char* kWrites = "writes";
inline constexpr const char* kSweeps = "sweeps";
}  // namespace worker_state

/// An answer: numbers by name, of which those of several answers add up. A single one has no name.
using Tally = std::map<std::string, uint64_t>;

inline void add_to(Tally* sum, const Tally& part) {
  for (const auto& [name, count] : part) {
    (*sum)[name] += count;
  }
}

/// Names and numbers in turn, as a session is told.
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

}  // namespace kindred
