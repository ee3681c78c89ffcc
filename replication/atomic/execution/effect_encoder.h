#pragma once

#include <cstdint>
#include <vector>

#include "replication/atomic/log/log_context.h"
#include "replication/types/execution/staged_key.h"

namespace kindred::atomic {

/// A change to one key, before it is encoded as a KeyEffect for the log.
struct KeyChange {
  KeyRef key;
  types::StagedEffect effect;
  Dot highest;
};

/// Encodes changes to keys for a log entry. Large changes are encoded on a background thread, and
/// the partition is scheduled to run again when they are ready.
class EffectEncoder {
 public:
  /// Starts encoding. The key names in `changes` are copied, so they need not outlive this call.
  EffectEncoder(LogContext& context, uint16_t partition, std::vector<KeyChange> changes);
  EffectEncoder(const EffectEncoder&) = delete;
  EffectEncoder& operator=(const EffectEncoder&) = delete;

  bool is_done() const { return is_done_; }
  /// Returns the encoded changes in the order in which they were given. Requires is_done().
  std::vector<KeyEffect> take();

 private:
  struct LargeEffect {
    size_t index = 0;  // The element of `effects_` that receives the encoded record.
    uint64_t key_hash = 0;
    State state;
    Value record = {};
  };

  void encode_in_background(LogContext& context, uint16_t partition,
                            std::vector<LargeEffect> effects, size_t bytes);

  std::vector<KeyEffect> effects_;
  bool is_done_ = true;
  CallbackGuard guard_;
};

/// Adds `more` to `effects`, and sorts the result by key hash.
void merge_effects(std::vector<KeyEffect> more, std::vector<KeyEffect>* effects);

}  // namespace kindred::atomic
