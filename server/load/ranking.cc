#include "server/load/ranking.h"

#include <algorithm>
#include <tuple>
#include <unordered_map>

#include "replication/keyspace/full_key.h"

namespace kindred::load {

size_t Query::partial_count() const {
  constexpr size_t kPartitionsMax = 1024;
  constexpr size_t kSpareKeys = 32;
  if (subject == Subject::kHotPartitions) {
    return kPartitionsMax;
  }
  return subject == Subject::kHotKeys ? size_t{3} * count + kSpareKeys : count;
}

void Ranking::keep_top(size_t count, bool by_bytes) {
  const auto end = rows.begin() + static_cast<ptrdiff_t>(std::min(count, rows.size()));
  std::ranges::partial_sort(rows, end, std::greater(), [&](const Row& row) {
    return std::tuple(by_bytes ? row.load.bytes : row.load.requests, row.load.bytes, row.id);
  });
  rows.erase(end, rows.end());
}

Ranking merge_rankings(std::span<const Ranking> parts, const Query& query, size_t count) {
  Ranking merged;
  std::unordered_map<uint64_t, size_t> positions;
  for (const Ranking& part : parts) {
    merged.total += part.total;
    merged.span_ms = std::max(merged.span_ms, part.span_ms);
    for (const Row& row : part.rows) {
      const auto [position, is_new] = positions.try_emplace(row.id, merged.rows.size());
      if (is_new) {
        merged.rows.push_back(row);
      } else if (Row& known = merged.rows[position->second]; query.subject != Subject::kBigKeys) {
        known.load += row.load;
      } else if (row.load.bytes > known.load.bytes) {
        known = row;
      }
    }
  }
  merged.keep_top(count, query.by_bytes);
  return merged;
}

}  // namespace kindred::load
