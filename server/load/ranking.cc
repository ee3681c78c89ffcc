#include "server/load/ranking.h"

#include <algorithm>
#include <tuple>
#include <unordered_map>

#include "protocol/record/bytes.h"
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

std::string encode_query(const Query& query) {
  std::string bytes;
  record::ByteWriter out(&bytes);
  out.u8(static_cast<uint8_t>(query.subject));
  out.boolean(query.by_bytes);
  out.u32(query.count);
  out.sized(query.user_rules);
  return bytes;
}

std::optional<Query> decode_query(std::string_view bytes) {
  record::ByteReader in(bytes);
  Query query{static_cast<Subject>(in.u8()), in.boolean(), in.u32(), std::string(in.sized())};
  if (!in.complete() || query.subject > Subject::kBigKeys || query.count > Query::kCountMax) {
    return std::nullopt;
  }
  return query;
}

std::string encode_ranking(const Ranking& ranking) {
  std::string bytes;
  record::ByteWriter out(&bytes);
  out.varint(ranking.total.requests);
  out.varint(ranking.total.bytes);
  out.varint(ranking.span_ms);
  out.varint(ranking.rows.size());
  for (const Row& row : ranking.rows) {
    out.varint(row.id);
    out.varint(row.load.requests);
    out.varint(row.load.bytes);
    out.u16(row.partition);
    out.u8(row.database);
    out.sized(row.name);
    out.varint(row.name_length);
    out.u8(row.type);
    out.varint(row.elements);
  }
  return bytes;
}

std::optional<Ranking> decode_ranking(std::string_view bytes) {
  constexpr size_t kRowBytesMin = 10;
  record::ByteReader in(bytes);
  Ranking ranking;
  ranking.total = {in.varint(), in.varint()};
  ranking.span_ms = in.varint();
  ranking.rows.resize(in.count(kRowBytesMin));
  for (Row& row : ranking.rows) {
    row.id = in.varint();
    row.load = {in.varint(), in.varint()};
    row.partition = in.u16();
    row.database = in.u8();
    row.name = in.sized();
    row.name_length = in.varint();
    row.type = in.u8();
    row.elements = in.varint();
  }
  if (!in.complete()) {
    return std::nullopt;
  }
  return ranking;
}

}  // namespace kindred::load
