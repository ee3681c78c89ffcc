#include "server/storage/paged/engine_page_reader.h"

#include "protocol/record/page_record.h"
#include "replication/types/collections/stored_collection.h"

namespace kindred::storage {
namespace {

pages::PageStatus verify_page(std::string_view key, const Value& row, Value* bytes) {
  *bytes = row.slice(record::decode_page_row(key, row.bytes()));
  return bytes->size() != 0 ? pages::PageStatus::kOk : pages::PageStatus::kCorrupt;
}

/// Reads a row of a non-blocking engine, sharing its buffer if it is large. This takes a scan,
/// because get() always copies, and another thread's write could invalidate try_get()'s view.
plugins::Status share_row(plugins::Engine& engine, const std::string& key, Value* row) {
  return engine.scan(key, key + '\0', [row](std::string_view, std::string_view value) {
    *row = Value::copied(value);
    return false;
  });
}

}  // namespace

pages::PageStatus EnginePageReader::read_page(pages::FileId file, pages::PageNumber number,
                                              bool may_wait, Value* bytes) {
  const std::string key = record::page_key(file, number);
  if (!may_wait && !is_nonblocking_) {
    plugins::PinnedValue pinned;
    const bool is_found = engine_.try_get(key, &pinned) == plugins::TryGet::kFound;
    return is_found && pinned.view().size() < kBackgroundBytesMin
               ? verify_page(key, Value::copied(pinned.view()), bytes)
               : pages::PageStatus::kWouldBlock;
  }
  Value row;
  const plugins::Status status =
      is_nonblocking_ ? share_row(engine_, key, &row) : timed_get(key, &row);
  if (status.ok()) {
    return may_wait || row.size() < kBackgroundBytesMin ? verify_page(key, row, bytes)
                                                        : pages::PageStatus::kWouldBlock;
  }
  return status.not_found() || status.code == plugins::StatusCode::kCorruption
             ? pages::PageStatus::kCorrupt
             : pages::PageStatus::kFailed;
}

// Scans do not fill the caches. A missing page leaves the row empty, which fails the checksum. A
// scan also fails on a corrupt block next to the page, which a lookup does not touch.
pages::PageStatus EnginePageReader::read_once(pages::FileId file, pages::PageNumber number,
                                              Value* bytes) {
  const std::string key = record::page_key(file, number);
  Value row;
  const plugins::Status status = share_row(engine_, key, &row);
  return status.ok() ? verify_page(key, row, bytes)
         : status.code == plugins::StatusCode::kCorruption
             ? read_page(file, number, /*may_wait=*/true, bytes)
             : pages::PageStatus::kFailed;
}

plugins::Status EnginePageReader::timed_get(std::string_view key, Value* row) {
  std::unique_lock lock(mutex_);
  const auto start = read_starts_.insert(read_starts_.end(), Clock::now());
  lock.unlock();
  std::string value;
  plugins::Status status = engine_.get(key, &value);
  *row = Value::taken(std::move(value));
  lock.lock();
  read_starts_.erase(start);
  return status;
}

bool EnginePageReader::has_waited(std::chrono::milliseconds time) const {
  const std::lock_guard lock(mutex_);
  return !read_starts_.empty() && Clock::now() - read_starts_.front() >= time;
}

bool OfflineCollections::verify(const State& stored) {
  if (!types::StoredCollection::is_head(stored)) {
    return true;
  }
  const auto collection = types::StoredCollection::open(stored, *cache_);
  const auto read_all = [&collection] {
    for (const pages::ElementTree* tree : {&collection->primary(), &collection->secondary()}) {
      tree->visit(0, [](const Sibling&) { return true; });
    }
  };
  return collection && pages::run_blocking(read_all) == pages::PageStatus::kOk;
}

bool OfflineCollections::expand(State* state) {
  if (!types::StoredCollection::is_head(*state)) {
    return true;
  }
  const auto collection = types::StoredCollection::open(*state, *cache_);
  const auto read_all = [&] { *state = collection->full_state(); };
  return collection && pages::run_blocking(read_all) == pages::PageStatus::kOk;
}

}  // namespace kindred::storage
