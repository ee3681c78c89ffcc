#pragma once

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>

#include "replication/ports/ports.h"
#include "tests/sim/world/page_file.h"

namespace kindred {

/// Implements the storage of paged collections for a test's ports. The pages are kept in memory,
/// and nothing stays in the page cache.
class MemoryPagePorts : public ShardPorts, private pages::PageReader {
 public:
  StoreStatus store_paged(const KeyRef& key, const State& head, pages::PageWrites writes,
                          Durability durability, StoreToken token) override {
    const StoreStatus status = store(key, encode(key, head), durability, token);
    if (status != StoreStatus::kFailed) {
      files[writes.file].apply(writes);
      expanded(head);
    }
    return status;
  }
  void release_file(const KeyRef&, pages::FileId file) override { released_files.insert(file); }
  pages::PageCache& page_cache() override { return *cache_; }

  /// Returns the full state if `stored` is a head, and otherwise `stored`.
  State expanded(const State& stored) {
    const pages::FileId file = types::StoredCollection::file_of(stored);
    const std::optional<State> full = file != 0 ? files[file].expand(stored) : stored;
    EXPECT_TRUE(full.has_value()) << "a page is missing or has leaked";
    return full.value_or(State{});
  }

  std::map<pages::FileId, sim::PageFile> files;
  std::set<pages::FileId> released_files;
  bool are_pages_cold = false;  // Whether only background work can read pages.
  bool fails_page_reads = false;

 private:
  pages::PageStatus read_page(pages::FileId file, pages::PageNumber number, bool may_wait,
                              Value* bytes) override {
    if (are_pages_cold && !may_wait) {
      return pages::PageStatus::kWouldBlock;
    }
    return fails_page_reads ? pages::PageStatus::kFailed
                            : files[file].read_page(file, number, may_wait, bytes);
  }

  std::shared_ptr<pages::PageCache> cache_ =
      std::make_shared<pages::PageCache>(static_cast<PageReader&>(*this), 0);
};

}  // namespace kindred
