#pragma once

#include <chrono>
#include <list>
#include <mutex>

#include "plugins/api/engine.h"
#include "replication/pages/page_storage.h"

namespace kindred::storage {

/// Reads pages from an engine and verifies their checksums. Thread-safe.
class EnginePageReader final : public pages::PageReader {
 public:
  /// `engine` must outlive the reader. A thread-bound engine must be wrapped in a LockedEngine.
  explicit EnginePageReader(plugins::Engine& engine)
      : engine_(engine), is_nonblocking_(engine.capabilities().nonblocking) {}

  [[nodiscard]] pages::PageStatus read_page(pages::FileId file, pages::PageNumber number,
                                            bool may_wait, Value* bytes) override;
  [[nodiscard]] pages::PageStatus read_once(pages::FileId file, pages::PageNumber number,
                                            Value* bytes) override;

  /// Returns true if a read that is still running began at least `time` ago.
  bool has_waited(std::chrono::milliseconds time) const;

 private:
  using Clock = std::chrono::steady_clock;

  plugins::Status timed_get(std::string_view key, Value* row);

  plugins::Engine& engine_;
  const bool is_nonblocking_;
  mutable std::mutex mutex_;
  std::list<Clock::time_point> read_starts_;  // One for each running read, oldest first.
};

}  // namespace kindred::storage
