#include "replication/atomic/execution/effect_encoder.h"

#include <algorithm>
#include <iterator>

#include "replication/base/assert.h"

namespace kindred::atomic {

namespace {

types::StagedEffect effect_of(const KeyChange& change) {
  return change.base ? change.current.effect_since(*change.base, change.actor)
                     : types::StagedEffect{change.current.full_state(), {}, 0};
}

}  // namespace

EffectEncoder::EffectEncoder(LogContext& context, uint16_t group, std::vector<KeyChange> changes)
    : context_(context), group_(group), effects_(changes.size()) {
  for (size_t i = 0; i < changes.size(); ++i) {
    KeyChange& change = changes[i];
    effects_[i].key.assign(change.key);
    effects_[i].highest = change.current.highest_dot();
    types::StagedEffect effect;
    if (context.core.page_work.try_now([&] { effect = effect_of(change); })) {
      encode(i, std::move(effect), change.current.is_large());
    } else {
      compute_later(i, std::move(change));
    }
  }
  encode_large_effects();
}

void EffectEncoder::compute_later(size_t index, KeyChange change) {
  ++pending_;
  const auto effect = std::make_shared<types::StagedEffect>();
  const core::SharedCollection source = change.base.value_or(change.current).shared_collection();
  const auto then = [this, index, effect, is_paged = change.current.is_large()](bool ok, Now) {
    if (!ok) {
      has_failed_ = true;
      return context_.wake(group_);
    }
    encode(index, std::move(*effect), is_paged);
    encode_large_effects();
    finish_job();
  };
  context_.core.page_work.run_later(
      effects_[index].key.ref(), source,
      [effect, change = std::move(change)] { *effect = effect_of(change); }, guard_(then));
}

void EffectEncoder::encode(size_t index, types::StagedEffect effect, bool is_paged) {
  KeyEffect& encoded = effects_[index];
  const size_t versions = effect.state.siblings.size() + effect.state.context.dots().size();
  encoded.through = effect.through;
  encoded.after = effect.after;
  encoded.locators = Value::taken(std::move(effect.locators));
  encoded.versions = is_paged ? versions : 0;
  bytes_ += value_bytes(effect.state) + versions * sizeof(Sibling);
  if (bytes_ >= kBackgroundBytesMin && context_.core.large.has_background_threads()) {
    large_.push_back({index, encoded.key.hash(), std::move(effect.state)});
  } else {
    encoded.record = context_.core.store.encode_owned(encoded.key.ref(), effect.state);
  }
}

void EffectEncoder::finish_job() {
  --pending_;
  context_.wake(group_);
}

void EffectEncoder::encode_large_effects() {
  if (large_.empty()) {
    return;
  }
  ++pending_;
  const auto shared = std::make_shared<std::vector<LargeEffect>>(std::exchange(large_, {}));
  LargeRecordPorts::BackgroundComputation work;
  work.key_hash = shared->front().key_hash;
  work.bytes = bytes_;
  work.compute = [shared](const auto& make_record) {
    for (LargeEffect& effect : *shared) {
      effect.record = make_record(effect.key_hash, std::exchange(effect.state, {}));
    }
  };
  work.then = guard_([this, shared](Now) {
    for (LargeEffect& effect : *shared) {
      effects_[effect.index].record = std::move(effect.record);
    }
    finish_job();
  });
  context_.core.large.run_in_background(std::move(work));
}

std::vector<KeyEffect> EffectEncoder::take() {
  KINDRED_ASSERT(is_done(), "Effects are logged only after they are encoded.");
  return std::move(effects_);
}

void merge_effects(std::vector<KeyEffect> more, std::vector<KeyEffect>* effects) {
  std::ranges::move(more, std::back_inserter(*effects));
  const auto hash_of = [](const KeyEffect& effect) { return effect.key.hash(); };
  if (!std::ranges::is_sorted(*effects, {}, hash_of)) {
    std::ranges::stable_sort(*effects, {}, hash_of);
  }
}

}  // namespace kindred::atomic
