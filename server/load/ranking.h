#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

// The questions and answers behind RING HOTKEYS, RING HOTPARTITIONS and RING BIGKEYS. Every worker
// of every node contributes a Ranking, and merge_rankings() combines them.
namespace kindred::load {

enum class Subject : uint8_t { kHotKeys, kHotPartitions, kBigKeys };

struct Query {
  static constexpr uint32_t kCountMax = 100;

  Subject subject = Subject::kHotKeys;
  bool by_bytes = false;
  uint32_t count = 10;
  /// The ACL rules of the user who asks, or an empty string if that user may do everything.
  std::string user_rules = {};

  /// Returns how many rows a worker or node contributes. That is more than `count`, because a key
  /// can be among the hottest of the cluster without being so on each node.
  size_t partial_count() const;

  static void fields(auto& io, auto& self) {
    io.choice(self.subject, Subject::kBigKeys);
    io(self.by_bytes, self.count, self.user_rules);
    io.check(self.count <= kCountMax);
  }
};

struct Load {
  uint64_t requests = 0;
  uint64_t bytes = 0;

  Load& operator+=(const Load& other) {
    requests += other.requests;
    bytes += other.bytes;
    return *this;
  }
  static void fields(auto& io, auto& self) { io.varint(self.requests, self.bytes); }
  friend bool operator==(const Load&, const Load&) = default;
};

/// A key or a partition.
struct Row {
  uint64_t id = 0;  // Identifies the key or partition on all nodes.
  Load load = {};   // For a big key, `load.bytes` is its size.
  uint16_t partition = 0;
  uint8_t database = 0;   // The number that SELECT takes.
  std::string name = {};  // It is shorter than `name_length` if it was cut.
  uint64_t name_length = 0;
  uint8_t type = 0;  // The type and the number of elements are set only for big keys.
  uint64_t elements = 0;

  static void fields(auto& io, auto& self) {
    io(self.id, self.load, self.partition, self.database, self.name, self.type);
    io.varint(self.name_length, self.elements);
  }
  friend bool operator==(const Row&, const Row&) = default;
};

struct Ranking {
  std::vector<Row> rows;
  Load total;            // The load on all keys, including those without a row.
  uint64_t span_ms = 0;  // The time in which the load was counted.

  /// Sorts the rows, highest first, and keeps at most `count`.
  void keep_top(size_t count, bool by_bytes);

  static void fields(auto& io, auto& self) { io(self.rows, self.total, self.span_ms); }
};

/// Returns the top `count` rows of all parts. Loads are added, whereas a big key has the size of
/// its largest replica.
[[nodiscard]] Ranking merge_rankings(std::span<const Ranking> parts, const Query& query,
                                     size_t count);

}  // namespace kindred::load
