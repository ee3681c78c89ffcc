#pragma once

#include <cstdint>
#include <vector>

#include "replication/atomic/log_context.h"
#include "replication/types/staged_key.h"

namespace kindred {

/// An effect before it is encoded.
struct KeyChange {
  KeyRef key;
  StagedEffect effect;
  Dot highest;
};

/// Encodes effects for the log. Another thread encodes large ones, and then the partition is woken.
class EffectEncoder {
 public:
  /// The keys need to be valid only during this call.
  EffectEncoder(LogContext& context, uint16_t partition, std::vector<KeyChange> changes);
  EffectEncoder(const EffectEncoder&) = delete;
  EffectEncoder& operator=(const EffectEncoder&) = delete;

  bool is_done() const { return is_done_; }
  /// Requires is_done(). The effects are in the order of the changes.
  std::vector<KeyEffect> take();

 private:
  struct LargeEffect {
    size_t index = 0;  // in `effects_`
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

}  // namespace kindred
