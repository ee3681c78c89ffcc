#include "replication/atomic/leader/effect_encoder.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "replication/atomic/leader/term_state.h"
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

void FragmentStream::start(std::deque<Value> records, size_t piece_bytes_min) {
  KINDRED_ASSERT(may_start(), "The fragments of different writes are never interleaved.");
  // Each piece takes a round trip and a disk sync, so a huge write gets larger ones.
  constexpr size_t kPiecesMax = 64;
  size_t bytes = 0;
  for (const Value& record : records) {
    bytes += record.size();
  }
  records_ = std::move(records);
  piece_bytes_ = std::max(piece_bytes_min, bytes / kPiecesMax + 1);
}

void FragmentStream::finish() {
  KINDRED_ASSERT(is_in_run_ && !has_bytes_left(), "A write commits after all of its fragments.");
  is_finished_ = true;
}

Fragment FragmentStream::next() {
  Fragment fragment{.continues = is_in_run_, .has_more = is_active() && !is_finished_};
  is_in_run_ = fragment.has_more;
  is_finished_ = false;
  if (has_bytes_left()) {
    const Value& record = fragment.record = records_.front();
    fragment.record_bytes = record.size();
    fragment.offset = offset_;
    fragment.bytes = record.slice(record.bytes().substr(offset_, piece_bytes_));
    offset_ = (offset_ + fragment.bytes.size()) % record.size();
    if (offset_ == 0) {
      records_.pop_front();
    }
  }
  return fragment;
}

bool LargeWrite::is_needed(const core::ShardConfig& config, const types::StagedKey& base,
                           const types::StagedKey& changed, size_t bytes) {
  const uint64_t before = base.is_large() ? base.collection()->count() : 0;
  const uint64_t after = changed.is_large() ? changed.collection()->count() : 0;
  return bytes > 2 * config.fragment_bytes ||
         std::max(before, after) - std::min(before, after) > config.loop_work_max;
}

LargeWrite::LargeWrite(TermState& term, std::vector<Change> changes)
    : term_(term), changes_(std::move(changes)) {
  std::ranges::sort(changes_, {}, [](const Change& change) { return change.key->name.hash(); });
  std::vector<KeyChange> encoded;
  encoded.reserve(changes_.size());
  for (const auto& [key, changed] : changes_) {
    KINDRED_ASSERT(key->is_open, "No other request writes the keys of a large write.");
    encoded.push_back({key->name.ref(), changed,
                       key->is_unsure ? std::nullopt : std::optional(key->current),
                       term.working_set.actor(key->name.ref())});
  }
  encoder_.emplace(term.context, term.group(), std::move(encoded));
}

void LargeWrite::take_effects() {
  effects_ = encoder_->take();
  encoder_.reset();
  for (KeyEffect& effect : effects_) {
    is_too_large_ |= effect.record.size() > kFragmentedRecordBytesMax;
    if (effect.record.size() > term_.core.config.fragment_bytes) {
      unsent_.push_back(std::exchange(effect.record, {}));
    }
  }
}

Outcome LargeWrite::error(uint64_t key_hash) const {
  return is_too_large_ ? failure(OutcomeCode::kRecordTooLarge) : term_.load_failure(key_hash);
}

LargeWrite::Status LargeWrite::advance() {
  if (encoder_) {
    if (!encoder_->is_done()) {
      return encoder_->has_failed() ? Status::kFailed : Status::kWaiting;
    }
    take_effects();
  }
  if (is_too_large_) {
    return Status::kFailed;
  }
  FragmentStream& stream = term_.fragments;
  if (!unsent_.empty() && stream.may_start()) {
    stream.start(std::exchange(unsent_, {}), term_.core.config.fragment_bytes);
    is_streaming_ = true;
  }
  // Any other request in the same entry would have to wait until the write is applied.
  OpenBatch& batch = term_.batch;
  if (!unsent_.empty() || (is_streaming_ && stream.has_bytes_left()) || batch.operations != 0) {
    return Status::kWaiting;
  }
  if (is_streaming_) {
    stream.finish();
  }
  for (auto& [key, changed] : changes_) {
    term_.working_set.note_large_write(*key, std::move(changed), term_.open_index());
  }
  std::ranges::move(effects_, std::back_inserter(batch.committed));
  batch.has_large_write = true;
  return Status::kCommitted;
}

}  // namespace kindred::atomic
