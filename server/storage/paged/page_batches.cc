#include "server/storage/paged/page_batches.h"

#include <algorithm>

#include "protocol/record/page_record.h"
#include "replication/pages/page.h"

namespace kindred::storage {

size_t page_bytes(const pages::PageWrites& writes) {
  constexpr size_t kRowOverheadBytes = 64;
  size_t bytes = 0;
  for (const pages::PageWrites::Write& page : writes.pages) {
    bytes += kRowOverheadBytes + (page.page != nullptr ? page.page->encoded_bytes() : 0);
  }
  return bytes;
}

std::vector<Value> encode_page_rows(const pages::PageWrites& writes) {
  std::vector<Value> rows;
  rows.reserve(writes.pages.size());
  for (const pages::PageWrites::Write& page : writes.pages) {
    std::string row;
    if (page.page != nullptr) {
      record::encode_page_row(record::page_key(writes.file, page.number),
                              page.page->encode().bytes(), &row);
    }
    rows.push_back(Value::taken(std::move(row)));
  }
  return rows;
}

size_t add_pages(std::string_view stored_key, const pages::PageWrites& writes,
                 plugins::WriteBatch* batch, size_t first, size_t bytes_max,
                 std::span<const Value> rows) {
  std::string row;
  const auto put = [&](const std::string& key, std::string_view content) {
    record::encode_page_row(key, content, &row);
    batch->put(key, row);
  };
  if (writes.is_new_file && first == 0) {
    put(record::page_owner_key(writes.file), stored_key);
  }
  size_t next = first;
  for (; next < writes.pages.size() && (next == first || batch->payload_bytes() < bytes_max);
       ++next) {
    const pages::PageWrites::Write& page = writes.pages[next];
    const std::string key = record::page_key(writes.file, page.number);
    if (page.page == nullptr) {
      batch->remove(key);
    } else if (rows.empty()) {
      put(key, page.page->encode().bytes());
    } else {
      batch->put_borrowed(key, rows[next].bytes());
    }
  }
  return next;
}

plugins::Status write_paged(plugins::Engine& engine, std::string_view stored_key,
                            std::string_view head, const pages::PageWrites& writes,
                            plugins::Durability durability) {
  const size_t bytes_max = writes.is_new_file ? kPageBatchBytes : SIZE_MAX;
  plugins::WriteBatch batch;
  size_t next = add_pages(stored_key, writes, &batch, 0, bytes_max);
  while (next < writes.pages.size()) {
    plugins::Status status = engine.apply(batch, plugins::Durability::kAsync);
    batch.clear();
    next = add_pages(stored_key, writes, &batch, next, bytes_max);
    if (status.ok() && next == writes.pages.size()) {
      // The head must not reach the disk before the earlier batches.
      status = sync_if_possible(engine);
    }
    if (!status.ok()) {
      return status;
    }
  }
  batch.put(stored_key, head);
  return engine.apply(batch, std::max(durability, plugins::Durability::kAsync));
}

plugins::Status sync_if_possible(plugins::Engine& engine) {
  return engine.capabilities().can_sync
             ? engine.apply(plugins::WriteBatch(), plugins::Durability::kGroup)
             : plugins::Status();
}

}  // namespace kindred::storage
