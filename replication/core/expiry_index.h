#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <unordered_set>
#include <utility>
#include <vector>

#include "replication/core/live_count.h"
#include "replication/ports/operation.h"

namespace kindred {

/// The keys of a shard's copies that die by time, the soonest first, while somebody wants to hear
/// of them. Where they take too much memory it has those before its horizon alone. Stores keep it
/// right; ExpiryWatch puts in what was there before.
class ExpiryIndex {
 public:
  /// The order of the keys: when one dies, then its hash.
  using Moment = std::pair<uint64_t, uint64_t>;
  struct Entry {
    uint64_t dies_at_ms = 0;
    std::string key;
  };

  explicit ExpiryIndex(size_t bytes_max) : bytes_max_(bytes_max) {}

  bool is_on() const { return is_on_; }
  /// Either way it is empty afterwards.
  void turn(bool is_on);
  void note_change(const KeyRef& key, const LiveMark& before, const LiveMark& after,
                   uint64_t now_ms) {
    if (is_on_) [[unlikely]] {
      change(key, before, after, now_ms);
    }
  }

  /// A page of records is being read. Of a key that changes meanwhile it may show what is no more.
  void begin_page() { changed_.emplace(); }
  void add_found(const KeyRef& key, uint64_t dies_at_ms);
  void end_page() { changed_.reset(); }

  /// Keys from here on were left out; nothing: none was.
  const std::optional<Moment>& horizon() const { return horizon_; }
  bool has_room() const { return bytes_ <= bytes_max_ / 2; }
  /// Before those that were left out are looked for.
  void lift_horizon() { horizon_.reset(); }
  void drop(DatabaseSet databases);

  /// Takes out those that died up to that time, `count_max` at most.
  std::vector<Entry> take_dead(uint64_t up_to_ms, size_t count_max);
  /// Those that had died, and were written again before they were taken out.
  std::vector<Entry>& replaced() { return replaced_; }

 private:
  using Keys = std::map<Moment, std::string>;

  void change(const KeyRef& key, const LiveMark& before, const LiveMark& after, uint64_t now_ms);
  void add(const KeyRef& key, uint64_t dies_at_ms);
  Entry take(Keys::iterator at);

  size_t bytes_max_;
  bool is_on_ = false;
  Keys keys_;
  size_t bytes_ = 0;
  std::optional<Moment> horizon_;
  std::optional<std::unordered_set<uint64_t>> changed_;  // hashes, while a page is read
  std::vector<Entry> replaced_;
};

}  // namespace kindred
