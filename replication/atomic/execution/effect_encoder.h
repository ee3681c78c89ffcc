#pragma once

#include <cstdint>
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

}  // namespace kindred::atomic
