#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "plugins/api/engine.h"
#include "replication/pages/page_cache.h"

namespace kindred::storage {

/// Erases the pages of one worker's deleted and rewritten collections. A file is garbage if the key
/// that owns it no longer refers to it and nothing in memory does. The collector checks this for
/// the files that are reported to it, and for all stored files in a *search*, which runs after each
/// start. See docs/design/formats.md.
///
/// Only one thread at a time may call start(), begin_round() and erase_some(). The other methods
/// are thread-safe.
class PageCollector {
 public:
  /// Returns whether this worker stores the record with this engine key. It is called on the
  /// collecting thread.
  using Owns = std::function<bool(std::string_view stored_key)>;

  /// The interval at which the worker starts a round while has_work() is true.
  static constexpr uint64_t kRoundMs = 50;
  static constexpr pages::FileId kUnknownFile = 0;

  /// The arguments must outlive the collector.
  PageCollector(plugins::Engine& engine, pages::PageCache& cache)
      : engine_(engine), cache_(cache) {}

  /// Enables the collector and requests a search.
  void start(Owns owns);

  /// Reports a file that may be garbage, after the write that replaced its head has completed.
  /// kUnknownFile requests a search.
  void suspect(pages::FileId file);

  bool has_work() const { return has_work_.load(std::memory_order_relaxed); }
  /// Returns the number of files that have been erased completely.
  uint64_t erased_files() const { return erased_files_.load(std::memory_order_relaxed); }
  uint64_t erased_bytes() const { return erased_bytes_.load(std::memory_order_relaxed); }

  /// Takes over the reported files, and a few more from the search.
  void begin_round();
  bool is_round_done() const { return candidates_.empty() && garbage_.empty(); }
  /// Continues the round with a few milliseconds of work. Returns the error if the engine fails.
  /// The round then ends, and a later one repeats the work.
  [[nodiscard]] plugins::Status erase_some();

 private:
  enum class Verdict : uint8_t { kKeep, kErase, kRetry };
  struct Garbage {
    pages::FileId file = 0;
    std::string next_key;  // The engine key from which pages remain.
  };

  void search_some();
  void check_candidates();
  Verdict check(pages::FileId file);
  Verdict check_record(std::string_view stored_key, pages::FileId file);
  plugins::Status erase_batch();
  void update_has_work();

  plugins::Engine& engine_;
  pages::PageCache& cache_;
  Owns owns_;
  std::string search_from_;  // Empty unless a search is running.
  std::deque<pages::FileId> candidates_;
  std::deque<Garbage> garbage_;
  std::atomic<bool> has_work_{false};
  std::atomic<uint64_t> erased_files_{0};
  std::atomic<uint64_t> erased_bytes_{0};

  std::mutex mutex_;  // Guards the members below.
  std::vector<pages::FileId> suspects_;
  bool wants_search_ = false;
};

}  // namespace kindred::storage
