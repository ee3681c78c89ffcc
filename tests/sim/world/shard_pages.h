#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>

#include "tests/sim/world/disk.h"

namespace kindred::sim {

class SimNode;

/// Serves one shard's page reads from the simulated disk, with random delays and failures, and
/// checks the pages that the shard writes.
class ShardPages final : public pages::PageReader {
 public:
  explicit ShardPages(SimNode& node);

  pages::PageCache& cache() { return *cache_; }
  pages::PageStatus read_page(pages::FileId file, pages::PageNumber number, bool may_wait,
                              Value* bytes) override;
  /// Returns the record that results from a paged write. If the write is wrong, the run fails and
  /// the result is nullopt.
  std::optional<DiskRecord> record_after(const KeyRef& key, const DiskRecord& before,
                                         const State& head, const pages::PageWrites& writes);
  void note_replaced(const DiskRecord& before, const DiskRecord& after);
  void release(pages::FileId file) { unreleased_.erase(file); }
  /// Fails the run if the shard has replaced a file without reporting it.
  void check_released();
  uint64_t work_delay_us();

 private:
  SimNode& node_;
  std::shared_ptr<pages::PageCache> cache_;
  /// The files that no key refers to any more, but that snapshots may still read.
  std::map<pages::FileId, std::shared_ptr<PageFile>> replaced_;
  std::set<pages::FileId> unreleased_;
};

}  // namespace kindred::sim
