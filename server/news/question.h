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
    kNothing,    // answered once all that was sent before is taken in. With a script's digest:
                 // how many lack it
    kPublish,    // channel, message: tells the listeners; how many
    kReceivers,  // channel: how many would be told
    kChannels,   // pattern: listeners by channel
    kListeners,  // channels: the same of these
    kPatterns,   // listeners by pattern
    kState,      // how many workers are in each `worker_state`, by the epoch `number`
    kClaim,      // of ScriptClaims, with the ticket `number`
    kRelease,    // the same
  };
  Kind kind = Kind::kNothing;
  bool of_shard_channels = false;
  std::vector<std::string> words = {};
  uint64_t number = 0;
  Value large_message = {};  // of kPublish, in place of its last word, which is empty then; owned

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
