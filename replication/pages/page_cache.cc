#include "replication/pages/page_cache.h"

#include <algorithm>
#include <iterator>

namespace kindred::pages {

FileSnapshot::FileSnapshot(std::shared_ptr<PageCache> cache, FileId file, SaveNumber save)
    : cache_(std::move(cache)), file_(file), save_(save) {
  const std::lock_guard lock(cache_->mutex_);
  cache_->snapshots_.emplace(std::pair(file_, save_), this);
}

FileSnapshot::~FileSnapshot() {
  const std::lock_guard lock(cache_->mutex_);
  auto own = cache_->snapshots_.lower_bound({file_, save_});
  while (own->second != this) {
    ++own;
  }
  cache_->snapshots_.erase(own);
}

SharedPage FileSnapshot::load(const Subtree& subtree) const {
  return cache_->load(*this, subtree);
}

SharedPage FileSnapshot::inspect(const Subtree& subtree, bool trusts_cache) const {
  Value bytes;
  const PageStatus status = may_block() ? cache_->reader_.read_once(file_, subtree.number, &bytes)
                                        : PageStatus::kWouldBlock;
  if (status != PageStatus::kOk && status != PageStatus::kCorrupt) {
    throw PageFault{status};
  }
  if (SharedPage page = status == PageStatus::kOk ? Page::decode(bytes, subtree) : nullptr) {
    return page;
  }
  const std::lock_guard lock(cache_->mutex_);
  // A page that a later save has overwritten is not damaged.
  return trusts_cache || overwritten_.contains(subtree.number) ? cache_->find(*this, subtree)
                                                               : nullptr;
}

void PageCache::set_capacity(size_t bytes_max) {
  const std::lock_guard lock(mutex_);
  bytes_max_ = bytes_max;
  evict();
}

PageMetrics PageCache::metrics() const {
  const std::lock_guard lock(mutex_);
  return metrics_;
}

bool PageCache::is_in_use(FileId file) const {
  const std::lock_guard lock(mutex_);
  const auto first = snapshots_.lower_bound({file, 0});
  return first != snapshots_.end() && first->first.first == file;
}

void PageCache::forget(FileId file, PageNumber number) {
  const std::lock_guard lock(mutex_);
  erase(index_.find({file, number}));
}

SaveNumber PageCache::next_save(SaveNumber previous) {
  const std::lock_guard lock(mutex_);
  last_save_ = std::max(last_save_, previous) + 1;
  return last_save_;
}

void PageCache::publish(const FileSnapshot& saved, std::span<const SharedPage> written,
                        std::span<const SharedPage> replaced) {
  const std::lock_guard lock(mutex_);
  const FileId file = saved.file();
  const auto first = snapshots_.upper_bound({file, 0});
  const auto end = snapshots_.lower_bound({file, saved.save()});
  for (const SharedPage& page : written) {
    metrics_.written_elements += page->offsets.size();
    metrics_.written_bytes += page->entries.size();
    insert(file, page);
  }
  for (const SharedPage& page : replaced) {
    for (auto older = first; older != end; ++older) {
      if (older->second->save() >= page->saved_in) {
        older->second->overwritten_.emplace(page->number, page);
      }
    }
    const auto cached = index_.find({file, page->number});
    if (cached != index_.end() && cached->second.saved_in != saved.save()) {
      erase(cached);
    }
  }
  metrics_.written += written.size();
  evict();
}

SharedPage PageCache::load(const FileSnapshot& snapshot, const Subtree& subtree) {
  std::unique_lock lock(mutex_);
  if (SharedPage page = find(snapshot, subtree)) {
    ++metrics_.hits;
    metrics_.used_bytes += page->entries.size();
    metrics_.used_elements += page->offsets.size();
    return page;
  }
  lock.unlock();
  // Even a read that does not block costs much more than handling one element.
  constexpr size_t kReadWork = 32;
  charge_work(kReadWork);
  Value bytes;
  const PageStatus status = reader_.read_page(snapshot.file(), subtree.number, may_block(), &bytes);
  SharedPage page = status == PageStatus::kOk ? Page::decode(bytes, subtree) : nullptr;
  lock.lock();
  // A save may have overwritten the page during the read. The snapshot then has the old contents.
  if (SharedPage kept = find(snapshot, subtree)) {
    return kept;
  }
  if (page == nullptr) {
    lock.unlock();
    throw PageFault{status == PageStatus::kOk ? PageStatus::kCorrupt : status};
  }
  ++metrics_.misses;
  metrics_.used_bytes += page->entries.size();
  metrics_.used_elements += page->offsets.size();
  // After a failed write, the cache can hold another version of the page. If that is in use, it may
  // not be stored yet and must stay.
  const auto other = index_.find({snapshot.file(), page->number});
  if (other == index_.end() || other->second.page.use_count() == 1) {
    insert(snapshot.file(), page);
    evict();
  }
  return page;
}

SharedPage PageCache::find(const FileSnapshot& snapshot, const Subtree& subtree) {
  const auto cached = index_.find({snapshot.file(), subtree.number});
  if (cached != index_.end() && cached->second.saved_in == subtree.saved_in) {
    cached->second.was_used = true;
    return cached->second.page;
  }
  const auto kept = snapshot.overwritten_.find(subtree.number);
  const bool is_kept =
      kept != snapshot.overwritten_.end() && kept->second->saved_in == subtree.saved_in;
  return is_kept ? kept->second : nullptr;
}

void PageCache::insert(FileId file, const SharedPage& page) {
  Cached& cached = index_[{file, page->number}];
  if (cached.is_linked()) {
    unlink(cached);
  }
  cached.address = {file, page->number};
  cached.page = page;
  cached.saved_in = page->saved_in;
  cached.bytes = page->memory_bytes();
  cached.queue = page->is_leaf() ? &leaves_ : &branches_;
  cached.queue->pages.push_front(cached);
  cached.queue->bytes += cached.bytes;
  metrics_.cached_bytes += cached.bytes;
}

void PageCache::unlink(Cached& cached) {
  cached.queue->pages.erase(cached.queue->pages.iterator_to(cached));
  cached.queue->bytes -= cached.bytes;
  metrics_.cached_bytes -= cached.bytes;
}

void PageCache::erase(Index::iterator cached) {
  if (cached != index_.end()) {
    unlink(cached->second);
    index_.erase(cached);
  }
}

void PageCache::evict() {
  evict_from(leaves_,
             bytes_max_ / 4);  // Busy leaves need some room however many branches there are.
  evict_from(branches_, 0);
  evict_from(leaves_, 0);
}

void PageCache::evict_from(Queue& queue, size_t kept_bytes) {
  // A large pending write can pin most pages. Later calls continue where this one gives up.
  constexpr size_t kPinnedMax = 16;
  // If all pages have been used, one call must not walk through the whole cache.
  constexpr size_t kSecondChancesMax = 64;
  size_t pinned = 0;
  size_t second_chances = 0;
  while (metrics_.cached_bytes > bytes_max_ && queue.bytes > kept_bytes && pinned < kPinnedMax) {
    Cached& oldest = queue.pages.back();
    const bool was_used =
        std::exchange(oldest.was_used, false) && second_chances < kSecondChancesMax;
    if (!was_used && oldest.page.use_count() == 1) {
      erase(index_.find(oldest.address));
    } else {
      queue.pages.splice(queue.pages.begin(), queue.pages, queue.pages.iterator_to(oldest));
      ++(was_used ? second_chances : pinned);
    }
  }
}

}  // namespace kindred::pages
