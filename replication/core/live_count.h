#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>

#include "replication/causal/state.h"
#include "replication/entropy/saved_copy.h"
#include "replication/keyspace/full_key.h"

namespace kindred {

/// How a key counts: whether it has a version, when its last version dies, how many it has; and
/// what the copy's tree knows of it.
struct LiveMark {
  /// So many actors' writes may stand beside each other; more elements than that share some.
  static constexpr size_t kActorsMax = 16;

  bool live = false;
  uint64_t dies_at_ms = 0;  // 0: never
  bool written = false;     // live or a tombstone
  size_t siblings = 0;      // expired ones too, as long as they are kept
  bool is_crowded = false;  // its context knows many actors beside those of its siblings
  size_t clock = 0;         // entries and single dots of its context
  Digest digest = 0;        // tree_digest()
};
[[nodiscard]] LiveMark live_mark_of_written(const State& state);
[[nodiscard]] inline LiveMark live_mark(const State& state) {
  return state.never_written() ? LiveMark{} : live_mark_of_written(state);
}
/// See LiveMark.
constexpr bool is_crowded(size_t clock, size_t siblings) {
  // The owners' entries, and some to spare, so that not every restart is worth a round.
  constexpr size_t kUsualEntries = 6;
  return clock > std::min(siblings, LiveMark::kActorsMax) + kUsualEntries;
}

/// Live keys of one copy, expired ones taken off as time passes without touching them: expiry times
/// are counted in ticks of kTickMs, rounded up.
class LiveCount {
 public:
  static constexpr uint64_t kTickMs = 64;
  /// Keys by siblings: tombstones, 1, 2, 3-4, 5-8, 9-16, 17 and more.
  using SiblingHistogram = std::array<uint64_t, 7>;

  void change(const LiveMark& before, const LiveMark& after, uint64_t now_ms);
  uint64_t live(uint64_t now_ms);
  /// Live keys that have an expiry time.
  uint64_t expiring(uint64_t now_ms);
  /// The time that these have left, added up.
  uint64_t time_left_ms(uint64_t now_ms);
  /// Keys whose time ran out while they were counted. Never falls.
  uint64_t expired(uint64_t now_ms);
  const SiblingHistogram& by_siblings() const { return by_siblings_; }
  /// Keys without a version, and those whose versions have all expired.
  uint64_t dead(uint64_t now_ms);
  /// Keys whose contexts should be pruned.
  uint64_t crowded() const { return static_cast<uint64_t>(std::max<int64_t>(crowded_, 0)); }
  /// The same by the size of their clocks, tombstones among them; the first is always none.
  const SiblingHistogram& by_clock() const { return by_clock_; }
  void reset();
  /// All that it knows, and what another one knew.
  CountFigures figures() const;
  void restore(const CountFigures& figures);

 private:
  void add_dying(uint64_t dies_at_ms, int64_t by);
  void expire(uint64_t now_ms);
  static uint64_t tick_of(uint64_t ms) { return ms / kTickMs + 1; }

  SiblingHistogram by_siblings_{};
  SiblingHistogram by_clock_{};
  int64_t live_ = 0;
  int64_t written_ = 0;
  int64_t crowded_ = 0;
  int64_t expiring_ = 0;
  uint64_t expired_ = 0;
  uint64_t dying_sum_ = 0;             // of the ticks of all keys in dying_, modulo 2^64
  uint64_t passed_tick_ = 0;           // all ticks up to this one are taken off
  std::map<uint64_t, int64_t> dying_;  // tick -> keys that die then
};

/// A copy's LiveCount for each database. The figures are sums over all of them.
class CopyCount {
 public:
  LiveCount& of(DatabaseId database) { return database == 0 ? first_ : others_[database]; }
  /// Calls visit(DatabaseId, LiveCount&) for those that have counted anything.
  template <typename Visit>
  void for_each(Visit visit) {
    visit(DatabaseId{0}, first_);
    for (auto& [database, count] : others_) {
      visit(database, count);
    }
  }
  uint64_t live(uint64_t now_ms);
  uint64_t dead(uint64_t now_ms);
  uint64_t crowded();
  void reset(DatabaseSet databases = kAllDatabases);
  void save(SavedCopy* saved) const;
  void restore(const SavedCopy& saved);

 private:
  LiveCount first_;
  std::map<DatabaseId, LiveCount> others_;
};

}  // namespace kindred
