#include "replication/atomic/execution/large_write.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "replication/atomic/execution/term_state.h"
#include "replication/base/assert.h"

namespace kindred::atomic {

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
