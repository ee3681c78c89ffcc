#include "server/storage/paged/page_batches.h"

#include <string>
#include <utility>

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

size_t add_pages(std::string_view stored_key, const pages::PageWrites& writes,
                 plugins::WriteBatch* batch, size_t first, size_t bytes_max,
                 std::vector<Value>* large_rows) {
  std::string row;
  const auto put = [&](const std::string& key, std::string_view content) {
    record::encode_page_row(key, content, &row);
    if (large_rows == nullptr || row.size() < kLargeValueBytes) {
      return batch->put(key, row);
    }
    large_rows->push_back(Value::adopted(std::exchange(row, {})));
    batch->put_borrowed(key, large_rows->back().bytes());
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
    } else {
      put(key, page.page->encode().bytes());
    }
  }
  return next;
}

plugins::Durability strongest_durability(const plugins::Engine& engine) {
  return engine.capabilities().can_sync ? plugins::Durability::kGroup : plugins::Durability::kAsync;
}

plugins::Status sync_if_possible(plugins::Engine& engine) {
  return engine.capabilities().can_sync
             ? engine.apply(plugins::WriteBatch(), plugins::Durability::kGroup)
             : plugins::Status();
}

}  // namespace kindred::storage
