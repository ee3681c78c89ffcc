#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "replication/causal/value.h"
#include "replication/pages/page_access.h"

namespace kindred::pages {

/// Identifies the pages of one stored collection. It is random and never 0. A collection that is
/// deleted and created again, or rewritten entirely, gets a new id.
using FileId = uint64_t;
/// Identifies a page within its collection. It is never 0.
using PageNumber = uint64_t;

struct Page;

/// Reads stored pages. The server and the simulator implement it. Thread-safe.
class PageReader {
 public:
  virtual ~PageReader() = default;
  /// Sets `*bytes` to an owned copy of the page. Returns kCorrupt if the page is missing or fails
  /// its checksum, and kWouldBlock only if `may_wait` is false. It need not see pending writes.
  [[nodiscard]] virtual PageStatus read_page(FileId file, PageNumber number, bool may_wait,
                                             Value* bytes) = 0;
  /// Like a read_page() that may wait, but adds nothing to the engine's caches.
  [[nodiscard]] virtual PageStatus read_once(FileId file, PageNumber number, Value* bytes) {
    return read_page(file, number, /*may_wait=*/true, bytes);
  }
};

/// The page changes that must be stored atomically with a collection's new head record.
struct PageWrites {
  struct Write {
    PageNumber number = 0;
    /// The new contents, or null to erase the page. They stay cached for as long as this is held.
    std::shared_ptr<const Page> page;
  };

  FileId file = 0;
  /// If true, no stored head refers to the file yet, so the pages may be written in several batches
  /// before the head. Otherwise they build on the key's previous write and must fail if that fails.
  bool is_new_file = false;
  std::vector<Write> pages;
  /// Marks the file as in use. Hold it until the engine has the pages.
  std::shared_ptr<const void> pin;
};

}  // namespace kindred::pages
