#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "replication/atomic/log/log_context.h"
#include "replication/types/execution/staged_key.h"

namespace kindred::atomic {

/// A change to one key, before it is encoded as a KeyEffect for the log.
struct KeyChange {
  KeyRef key;
  types::StagedKey current;
  /// The earlier state that the replicas hold, or nullopt to send them the full state.
  std::optional<types::StagedKey> base;
  ActorId actor = 0;  // The writer of all changes since `base`.
};

/// Computes and encodes the effects of changes for a log entry. If that needs the disk or takes
/// long, it happens in the background, and the group is scheduled to run afterwards.
class EffectEncoder {
 public:
  /// Starts encoding. The key names in `changes` are copied, so they need not outlive this call.
  EffectEncoder(LogContext& context, uint16_t group, std::vector<KeyChange> changes);
  EffectEncoder(const EffectEncoder&) = delete;
  EffectEncoder& operator=(const EffectEncoder&) = delete;

  bool is_done() const { return pending_ == 0; }
  /// Returns true if a page could not be read. The encoder will then never be done.
  bool has_failed() const { return has_failed_; }
  /// Returns the encoded changes in the order in which they were given. Requires is_done().
  std::vector<KeyEffect> take();

 private:
  struct LargeEffect {
    size_t index = 0;  // The element of `effects_` that receives the encoded record.
    uint64_t key_hash = 0;
    State state;
    Value record = {};
  };

  void compute_later(size_t index, KeyChange change);
  void encode(size_t index, types::StagedEffect effect, bool is_paged);
  void encode_large_effects();
  void finish_job();

  LogContext& context_;
  const uint16_t group_;
  std::vector<KeyEffect> effects_;
  std::vector<LargeEffect> large_;  // The effects that wait for encode_large_effects().
  size_t bytes_ = 0;                // The size of the effects computed so far.
  size_t pending_ = 0;              // The number of background jobs that have not succeeded yet.
  bool has_failed_ = false;
  CallbackGuard guard_;
};

/// Adds `more` to `effects`, and sorts the result by key hash.
void merge_effects(std::vector<KeyEffect> more, std::vector<KeyEffect>* effects);

class TermState;
struct WorkingKey;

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
