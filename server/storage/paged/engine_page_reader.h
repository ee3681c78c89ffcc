#pragma once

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

 private:
  plugins::Engine& engine_;
  const bool is_nonblocking_;
};

}  // namespace kindred::storage
