#pragma once

#include <boost/intrusive/list.hpp>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <unordered_map>
#include <utility>

#include "replication/pages/page.h"
#include "replication/pages/page_storage.h"

namespace kindred::pages {

class PageCache;

/// The pages of a collection as of one save. Later saves overwrite pages in storage, but first hand
/// the old contents to each snapshot that can still reach them. Thread-safe.
class FileSnapshot {
 public:
  FileSnapshot(std::shared_ptr<PageCache> cache, FileId file, SaveNumber save);
  FileSnapshot(const FileSnapshot&) = delete;
  FileSnapshot& operator=(const FileSnapshot&) = delete;
  ~FileSnapshot();

  FileId file() const { return file_; }
  SaveNumber save() const { return save_; }
  PageCache& cache() const { return *cache_; }
  /// Returns a saved page from memory or from storage. Throws PageFault.
  [[nodiscard]] SharedPage load(const Subtree& subtree) const;
  /// Reads a saved page from storage without caching it. If it is damaged there, the result is
  /// null, or the cached page if there is one and `trusts_cache` is true. Throws PageFault for an
  /// I/O error, and on a thread that may not block.
  [[nodiscard]] SharedPage inspect(const Subtree& subtree, bool trusts_cache) const;

 private:
  friend class PageCache;

  const std::shared_ptr<PageCache> cache_;
  const FileId file_;
  const SaveNumber save_;
  std::unordered_map<PageNumber, SharedPage> overwritten_;  // Guarded by the cache's mutex.
};

struct PageMetrics {
  uint64_t hits = 0;        // Uses of saved pages that were in memory.
  uint64_t misses = 0;      // Pages that were read from storage.
  uint64_t used_bytes = 0;  // The total size of the leaves among all hits and misses.
  uint64_t written = 0;     // Pages that were saved.
  uint64_t cached_bytes = 0;
  uint64_t used_elements = 0;  // The elements in the pages of all hits and misses.
  // The contents of the pages that were saved.
  uint64_t written_elements = 0;
  uint64_t written_bytes = 0;
};

/// A shard's cache of saved pages. It evicts by second chance (CLOCK), and leaves before branches,
/// because a branch serves many leaves. A page is not evicted while anything else refers to it.
/// Create it with std::make_shared. Thread-safe.
class PageCache : public std::enable_shared_from_this<PageCache> {
 public:
  /// `reader` must be valid for as long as any thread uses the cache's collections.
  PageCache(PageReader& reader, size_t bytes_max) : reader_(reader), bytes_max_(bytes_max) {}

  void set_capacity(size_t bytes_max);
  /// Only the thread that sets the capacity may call this.
  size_t capacity() const { return bytes_max_; }
  [[nodiscard]] PageMetrics metrics() const;
  /// Returns whether a collection in memory refers to the file. If so, its pages must not be
  /// erased, even if its key has been deleted.
  [[nodiscard]] bool is_in_use(FileId file) const;
  /// Drops a page of a file that is being erased.
  void forget(FileId file, PageNumber number);

  /// Returns a number above `previous` that this cache has not returned before.
  [[nodiscard]] SaveNumber next_save(SaveNumber previous);
  /// Installs the pages that a save has `written`. `replaced` are the pages that it overwrites or
  /// erases. Call this before passing the save to storage.
  void publish(const FileSnapshot& saved, std::span<const SharedPage> written,
               std::span<const SharedPage> replaced);

 private:
  friend class FileSnapshot;
  using Address = std::pair<FileId, PageNumber>;
  struct AddressHash {
    size_t operator()(const Address& address) const { return address.first + address.second; }
  };
  struct Queue;
  /// It repeats some properties of the page, so that most operations need not touch that.
  struct Cached : boost::intrusive::list_base_hook<> {
    Address address;
    SharedPage page;
    SaveNumber saved_in = 0;
    size_t bytes = 0;
    Queue* queue = nullptr;
    bool was_used = false;  // True if it was found since it last entered its queue.
  };
  /// The pages of one kind. The next candidate for eviction comes last.
  struct Queue {
    boost::intrusive::list<Cached> pages;
    size_t bytes = 0;
  };
  using Index = std::unordered_map<Address, Cached, AddressHash>;

  SharedPage load(const FileSnapshot& snapshot, const Subtree& subtree);
  // These require `mutex_`.
  SharedPage find(const FileSnapshot& snapshot, const Subtree& subtree);
  void insert(FileId file, const SharedPage& page);
  void erase(Index::iterator cached);
  void unlink(Cached& cached);
  void evict();
  void evict_from(Queue& queue, size_t kept_bytes);

  PageReader& reader_;
  mutable std::mutex mutex_;
  size_t bytes_max_;
  Index index_;
  Queue leaves_;
  Queue branches_;
  std::multimap<std::pair<FileId, SaveNumber>, FileSnapshot*> snapshots_;
  SaveNumber last_save_ = 0;
  PageMetrics metrics_;
};

}  // namespace kindred::pages
