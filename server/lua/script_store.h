#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "server/lua/script.h"

namespace kindred {

/// The scripts that a node knows, whoever brought them. Of those that came with EVAL the ones used
/// last stay. Those that SCRIPT LOAD brought to any node are kept: each has a stamp, and counts
/// while that is above the stamp of the last SCRIPT FLUSH. So nodes may hear of both in any order
/// (docs/design/scripts.md). Stamps and times are the cluster's. Any thread.
class ScriptStore {
 public:
  using Known = std::shared_ptr<const Script>;

  /// `sha` in any case. Null where it is unknown.
  [[nodiscard]] Known find(std::string_view sha);
  [[nodiscard]] bool has(std::string_view sha);
  /// 0 where it is not kept.
  [[nodiscard]] uint64_t stamp_of(std::string_view sha);
  [[nodiscard]] bool keeps(std::string_view sha) { return stamp_of(sha) != 0; }

  /// EVAL. False where those that are kept leave no room.
  [[nodiscard]] bool add(Known script);
  /// SCRIPT LOAD; the same.
  [[nodiscard]] bool load(Known script, uint64_t now_ms);
  /// SCRIPT FLUSH.
  void flush(uint64_t now_ms);

  // What nodes tell each other, and save.

  struct Stamped {
    Known script;
    uint64_t stamp_ms = 0;
  };
  struct Kept {
    uint64_t flushed_ms = 0;
    std::vector<Stamped> scripts;
  };
  [[nodiscard]] Kept kept();
  [[nodiscard]] uint64_t flushed_ms();
  /// Equal where both keep the same scripts, and know of the same flush.
  [[nodiscard]] uint64_t digest();
  /// A script with a shorter text can still be kept.
  [[nodiscard]] size_t room_bytes();
  /// Whether it is kept now.
  bool hear(Stamped told);
  /// Whether that was news.
  bool hear_flush(uint64_t flushed_ms);

  size_t size();
  size_t bytes();

 private:
  struct Entry {
    Known script;
    uint64_t stamp_ms = 0;                      // 0: it is not kept
    std::list<std::string_view>::iterator use;  // of such a one
  };
  using Entries = std::unordered_map<std::string_view, Entry>;  // by the script's own sha

  Entries::iterator find_entry(std::string_view sha);
  bool put(Known script, uint64_t stamp_ms);
  void flush_up_to(uint64_t stamp_ms);
  void forget_unused();

  std::mutex mutex_;
  Entries entries_;
  std::list<std::string_view> uses_;  // the last one first
  size_t bytes_ = 0;
  uint64_t flushed_ms_ = 0;
  uint64_t highest_ms_ = 0;  // of all stamps of scripts
};

}  // namespace kindred
