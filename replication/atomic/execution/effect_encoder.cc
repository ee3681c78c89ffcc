#include "replication/atomic/execution/effect_encoder.h"

#include <algorithm>
#include <iterator>

#include "replication/base/assert.h"

namespace kindred::atomic {

EffectEncoder::EffectEncoder(LogContext& context, uint16_t partition,
                             std::vector<KeyChange> changes) {
  core::ShardCore& core = context.core;
  effects_.reserve(changes.size());
  std::vector<LargeEffect> large;
  size_t bytes = 0;
  for (auto& [key, effect, highest] : changes) {
    effects_.push_back({{}, {}, highest, effect.through, effect.after});
    effects_.back().key.assign(key);
    bytes += value_bytes(effect.state) + effect.state.siblings.size() * sizeof(Sibling);
    if (bytes >= kBackgroundBytesMin && core.large.has_background_threads()) {
      large.push_back({effects_.size() - 1, key.hash, std::move(effect.state)});
    } else {
      effects_.back().record = core.store.encode_owned(key, effect.state);
    }
  }
  if (!large.empty()) {
    encode_in_background(context, partition, std::move(large), bytes);
  }
}

void EffectEncoder::encode_in_background(LogContext& context, uint16_t partition,
                                         std::vector<LargeEffect> effects, size_t bytes) {
  is_done_ = false;
  const auto shared = std::make_shared<std::vector<LargeEffect>>(std::move(effects));
  LargeRecordPorts::BackgroundComputation work;
  work.key_hash = shared->front().key_hash;
  work.bytes = bytes;
  work.compute = [shared](const auto& make_record) {
    for (LargeEffect& effect : *shared) {
      effect.record = make_record(effect.key_hash, std::exchange(effect.state, {}));
    }
  };
  work.then = guard_([this, shared, &context, partition](Now) {
    for (LargeEffect& effect : *shared) {
      effects_[effect.index].record = std::move(effect.record);
    }
    is_done_ = true;
    context.wake(partition);
  });
  context.core.large.run_in_background(std::move(work));
}

std::vector<KeyEffect> EffectEncoder::take() {
  KINDRED_ASSERT(is_done_, "Effects are logged only after they are encoded.");
  return std::move(effects_);
}

void merge_effects(std::vector<KeyEffect> more, std::vector<KeyEffect>* effects) {
  std::ranges::move(more, std::back_inserter(*effects));
  const auto hash_of = [](const KeyEffect& effect) { return effect.key.hash(); };
  if (!std::ranges::is_sorted(*effects, {}, hash_of)) {
    std::ranges::sort(*effects, {}, hash_of);
  }
}

}  // namespace kindred::atomic
