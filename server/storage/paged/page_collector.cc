#include "server/storage/paged/page_collector.h"

#include <utility>

#include "protocol/record/page_record.h"
#include "protocol/record/record.h"
#include "protocol/record/state_bytes.h"
#include "replication/types/collections/stored_collection.h"
#include "server/storage/paged/page_batches.h"

namespace kindred::storage {
namespace {

/// If more files than this are waiting, a search finds the others.
constexpr size_t kSuspectsMax = 65'536;
constexpr size_t kSearchedPerRound = 128;
constexpr size_t kCheckedAtOnce = 256;
constexpr size_t kErasedAtOnce = 1024;

}  // namespace

void PageCollector::start(Owns owns) {
  owns_ = std::move(owns);
  suspect(kUnknownFile);
}

void PageCollector::suspect(pages::FileId file) {
  const std::lock_guard lock(mutex_);
  if (file == kUnknownFile || suspects_.size() >= kSuspectsMax) {
    wants_search_ = true;
  } else {
    suspects_.push_back(file);
  }
  has_work_.store(true, std::memory_order_relaxed);
}

void PageCollector::begin_round() {
  if (!owns_ || !is_round_done()) {
    return;
  }
  {
    const std::lock_guard lock(mutex_);
    candidates_.assign(suspects_.begin(), suspects_.end());
    suspects_.clear();
    if (search_from_.empty() && std::exchange(wants_search_, false)) {
      search_from_ = record::page_owner_key(0);
    }
  }
  if (!search_from_.empty()) {
    search_some();
  }
  update_has_work();
}

void PageCollector::update_has_work() {
  const std::lock_guard lock(mutex_);
  has_work_.store(wants_search_ || !suspects_.empty() || !search_from_.empty() || !is_round_done(),
                  std::memory_order_relaxed);
}

// After a read error, the next round continues from the same position. Corrupt engine files end the
// search, because only a salvage repairs them, and that drops all garbage.
void PageCollector::search_some() {
  size_t visited = 0;
  const std::string from = search_from_;
  const auto visit = [&](std::string_view key, std::string_view row) {
    if (owns_(record::decode_page_row(key, row))) {
      candidates_.push_back(record::file_in_owner_key(key));
    }
    search_from_.assign(key).push_back('\0');
    return ++visited < kSearchedPerRound;
  };
  const plugins::Status status =
      engine_.scan(from, record::kind_range(record::StoredKind::kPageOwner).end, visit);
  if (status.ok() ? visited < kSearchedPerRound : status.code == plugins::StatusCode::kCorruption) {
    search_from_.clear();
  }
}

plugins::Status PageCollector::erase_some() {
  plugins::Status status;
  if (garbage_.empty()) {
    check_candidates();
    // A crash must not bring back a head whose pages are gone.
    status = garbage_.empty() ? status : sync_if_possible(engine_);
  }
  status = status.ok() ? erase_batch() : status;
  if (!status.ok()) {
    for (const Garbage& garbage : std::exchange(garbage_, {})) {
      suspect(garbage.file);
    }
    for (const pages::FileId file : std::exchange(candidates_, {})) {
      suspect(file);
    }
  }
  update_has_work();
  return status;
}

void PageCollector::check_candidates() {
  for (size_t i = 0; i < kCheckedAtOnce && !candidates_.empty(); ++i) {
    const pages::FileId file = candidates_.front();
    candidates_.pop_front();
    const Verdict verdict = check(file);
    if (verdict == Verdict::kErase) {
      garbage_.push_back({file, record::pages_range(file).begin});
    } else if (verdict == Verdict::kRetry) {
      suspect(file);
    }
  }
}

// The file must be unused both before and after its key is read. The first test protects a new file
// whose head arrives meanwhile, and the second a file that is opened just before its key is
// deleted.
PageCollector::Verdict PageCollector::check(pages::FileId file) {
  const std::string key = record::page_owner_key(file);
  std::string row;
  if (const plugins::Status status = engine_.get(key, &row); !status.ok()) {
    return status.code == plugins::StatusCode::kIoError ? Verdict::kRetry : Verdict::kKeep;
  }
  const std::string_view owner = record::decode_page_row(key, row);
  const bool was_in_use = cache_.is_in_use(file);
  const Verdict verdict = owner.empty() ? Verdict::kKeep : check_record(owner, file);
  return verdict == Verdict::kErase && (was_in_use || cache_.is_in_use(file)) ? Verdict::kRetry
                                                                              : verdict;
}

// The pages of a corrupt record are kept until the record is quarantined.
PageCollector::Verdict PageCollector::check_record(std::string_view stored_key,
                                                   pages::FileId file) {
  plugins::PinnedValue pinned;
  std::string copy;
  if (!engine_.capabilities().nonblocking ||
      engine_.try_get(stored_key, &pinned) != plugins::TryGet::kFound) {
    const plugins::Status status = engine_.get(stored_key, &copy);
    if (status.not_found()) {
      return Verdict::kErase;
    }
    if (!status.ok()) {
      return status.code == plugins::StatusCode::kIoError ? Verdict::kRetry : Verdict::kKeep;
    }
  }
  const std::string_view bytes = copy.empty() ? pinned.view() : copy;
  State state;
  // This may run on an event loop, where the checksum of a large string would take too long.
  const bool is_valid =
      bytes.size() < kLargeValueBytes
          ? record::decode_record(record::key_with_hash(stored_key), bytes, &state)
          : record::load_state(bytes.substr(record::kRecordChecksumBytes), &state);
  return is_valid && types::StoredCollection::file_of(state) != file ? Verdict::kErase
                                                                     : Verdict::kKeep;
}

// A file's owner row is erased last, so that a search finds what a crash has left of the file.
plugins::Status PageCollector::erase_batch() {
  plugins::WriteBatch batch;
  size_t finished = 0;
  uint64_t bytes = 0;
  while (finished < garbage_.size() && batch.size() < kErasedAtOnce) {
    Garbage& garbage = garbage_[finished];
    const std::string from = garbage.next_key;
    const auto remove = [&](std::string_view key, std::string_view page) {
      bytes += page.size();
      batch.remove(key);
      cache_.forget(garbage.file, record::number_in_page_key(key));
      garbage.next_key.assign(key);
      return batch.size() < kErasedAtOnce;
    };
    if (plugins::Status status = engine_.scan(from, record::pages_range(garbage.file).end, remove);
        !status.ok()) {
      return status;
    }
    if (batch.size() < kErasedAtOnce) {
      batch.remove(record::page_owner_key(garbage.file));
      ++finished;
    }
  }
  plugins::Status status =
      batch.empty() ? plugins::Status() : engine_.apply(batch, plugins::Durability::kAsync);
  if (status.ok()) {
    garbage_.erase(garbage_.begin(), garbage_.begin() + static_cast<std::ptrdiff_t>(finished));
    erased_bytes_.fetch_add(bytes, std::memory_order_relaxed);
    erased_files_.fetch_add(finished, std::memory_order_relaxed);
  }
  return status;
}

}  // namespace kindred::storage
