#pragma once

#include <cstddef>
#include <deque>
#include <optional>
#include <vector>

#include "replication/atomic/execution/effect_encoder.h"
#include "replication/atomic/execution/working_set.h"

namespace kindred::atomic {

class TermState;

/// Cuts the records of one LargeWrite at a time into a Fragment for each log entry.
class FragmentStream {
 public:
  /// The leader sets this to false while its log holds too many unapplied bytes. No further large
  /// write starts meanwhile.
  void set_has_room(bool has_room) { has_room_ = has_room; }
  bool may_start() const { return has_room_ && !is_active(); }
  bool is_active() const { return has_bytes_left() || is_in_run_; }
  bool has_bytes_left() const { return !records_.empty(); }

  void start(std::deque<Value> records, size_t piece_bytes_min);
  /// Makes the next entry the last of the run.
  void finish();
  /// Returns the fragment for the entry that is being sealed.
  Fragment next();

 private:
  std::deque<Value> records_;
  size_t offset_ = 0;  // The bytes of the first record that have been logged.
  size_t piece_bytes_ = 0;
  bool has_room_ = false;
  bool is_in_run_ = false;
  bool is_finished_ = false;
};

/// Logs a large write without delaying the group's other requests (docs/design/leader.md). Its
/// request keeps the keys locked and open, while the effects are encoded in the background and
/// their records travel in fragments. The write then commits in an entry of its own.
///
/// A run of fragments must be finished, so only the end of the term may destroy a waiting write.
class LargeWrite {
 public:
  struct Change {
    WorkingKey* key = nullptr;
    types::StagedKey changed;
  };
  enum class Status : uint8_t {
    kWaiting,
    kCommitted,  // The write is in the current batch, which takes no further requests.
    kFailed,     // See error(). Nothing was applied.
  };

  /// Returns true if the change, which logs about `bytes`, is slow to encode, send or apply.
  static bool is_needed(const core::ShardConfig& config, const types::StagedKey& base,
                        const types::StagedKey& changed, size_t bytes);

  LargeWrite(TermState& term, std::vector<Change> changes);

  /// Call it whenever the group runs, until it no longer returns kWaiting.
  [[nodiscard]] Status advance();
  /// Returns the reply after kFailed. `key_hash` names the key, if there is only one.
  Outcome error(uint64_t key_hash = 0) const;

 private:
  void take_effects();

  TermState& term_;
  std::vector<Change> changes_;
  std::optional<EffectEncoder> encoder_;
  std::vector<KeyEffect> effects_;
  std::deque<Value> unsent_;  // The records that wait for the FragmentStream.
  bool is_streaming_ = false;
  bool is_too_large_ = false;
};

}  // namespace kindred::atomic
