#pragma once

#include <cstddef>
#include <string_view>
#include <vector>

#include "plugins/api/engine.h"
#include "replication/pages/page_storage.h"

namespace kindred::storage {

// These functions turn the save of a paged collection into engine writes. `stored_key` is the
// engine key of the collection's head record.

/// The size of each batch when a large new file is written piece by piece.
inline constexpr size_t kPageBatchBytes = size_t{1} << 20;

/// Returns the approximate size of the rows that a save writes.
[[nodiscard]] size_t page_bytes(const pages::PageWrites& writes);

/// Adds pages to `batch`, starting at the index `first`, until it has `bytes_max` bytes. Returns
/// the index of the next page. The first page of a new file comes with the row that names its
/// owner. Unless `large_rows` is null, it receives the large rows, which the batch only borrows.
size_t add_pages(std::string_view stored_key, const pages::PageWrites& writes,
                 plugins::WriteBatch* batch, size_t first = 0, size_t bytes_max = SIZE_MAX,
                 std::vector<Value>* large_rows = nullptr);

/// Returns kGroup if the engine can sync, and otherwise kAsync.
plugins::Durability strongest_durability(const plugins::Engine& engine);

/// Makes all earlier logged writes durable, if the engine can sync. This call blocks.
[[nodiscard]] plugins::Status sync_if_possible(plugins::Engine& engine);

}  // namespace kindred::storage
