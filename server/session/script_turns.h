#pragma once

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <mutex>
#include <optional>
#include <unordered_map>

#include "replication/ports/ports.h"

namespace kindred {

class SessionHub;

/// Which worker of a node may run scripts that write a key. Each worker has a line for the key; if
/// their first ones ran at once, all but one would have to begin again. This only saves work:
/// isolation does not depend on it. Any thread.
class ScriptTurns {
 public:
  struct Script {
    const SessionHub* hub = nullptr;  // only compared
    ClientToken token = 0;

    friend bool operator==(const Script&, const Script&) = default;
  };

  /// True: it is its turn. Else a later leave() names it.
  [[nodiscard]] bool enter(uint64_t key_hash, const Script& script) {
    const std::lock_guard lock(mutex_);
    auto& line = lines_[key_hash];
    line.push_back(script);
    return line.size() == 1;
  }

  /// Of one that has entered. Returns whose turn has come by that.
  [[nodiscard]] std::optional<Script> leave(uint64_t key_hash, const Script& script) {
    const std::lock_guard lock(mutex_);
    auto& line = lines_.at(key_hash);
    const bool had_turn = line.front() == script;
    line.erase(std::find(line.begin(), line.end(), script));
    if (line.empty()) {
      lines_.erase(key_hash);
      return std::nullopt;
    }
    return had_turn ? std::optional(line.front()) : std::nullopt;
  }

 private:
  std::mutex mutex_;
  std::unordered_map<uint64_t, boost::container::small_vector<Script, 2>> lines_;
};

}  // namespace kindred
