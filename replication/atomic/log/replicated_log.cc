#include "replication/atomic/log/replicated_log.h"

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>

#include "replication/base/assert.h"
#include "replication/types/outcome_bytes.h"

namespace kindred::atomic {

namespace {

constexpr uint64_t kHistoryRetentionMs = 10'000;
constexpr size_t kRepliesPerSourceMax = 131'072;

}  // namespace

const SharedEntry& ReplicatedLog::at(LogIndex index) const {
  KINDRED_ASSERT(index > base_.position.index && index <= last().index,
                 "Only entries that are still in the log are accessed.");
  return entries_[index - base_.position.index - 1];
}

LogPosition ReplicatedLog::position_of(LogIndex index) const {
  return index == base_.position.index ? base_.position : at(index)->position;
}

bool ReplicatedLog::contains(const LogPosition& position) const {
  return position.index >= base_.position.index && position.index <= last().index &&
         position_of(position.index) == position;
}

std::vector<SharedEntry> ReplicatedLog::entries_after(LogIndex index) const {
  std::vector<SharedEntry> entries;
  while (index < last().index) {
    entries.push_back(at(++index));
  }
  return entries;
}

Stamp ReplicatedLog::highest_stamp() const {
  Stamp highest = 0;
  const auto raise = [&highest](const auto& logged) {
    for (const KeyEffect& effect : logged.effects) {
      highest = std::max({highest, effect.highest.stamp, effect.through.stamp});
    }
  };
  for (const SharedEntry& entry : entries_) {
    raise(*entry);
    std::ranges::for_each(entry->prepared, raise);
  }
  return highest;
}

void ReplicatedLog::append(SharedEntry entry) {
  KINDRED_ASSERT(follows(*entry, last()), "A log has no gaps and its terms do not decrease.");
  bytes_ += entry->bytes();
  entries_.push_back(std::move(entry));
}

void ReplicatedLog::discard_from(LogIndex index) {
  KINDRED_ASSERT(index > committed_, "A committed entry is never discarded.");
  while (last().index >= index) {
    bytes_ -= entries_.back()->bytes();
    entries_.pop_back();
  }
}

const SharedEntry& ReplicatedLog::commit_next() {
  KINDRED_ASSERT(has_uncommitted(), "The commit index never passes the end of the log.");
  return at(++committed_);
}

LogIndex ReplicatedLog::truncation_point(LogIndex index) const {
  // A leader that resigns leaves its run unfinished. That is certain once the next entry commits.
  while (index > base_.position.index && at(index)->fragment.has_more &&
         (index >= committed_ || at(index + 1)->fragment.continues)) {
    --index;
  }
  return index;
}

void ReplicatedLog::truncate_through(LogIndex index) {
  KINDRED_ASSERT(index <= committed_, "Only committed entries are truncated.");
  while (base_.position.index < index) {
    const LogEntry& entry = *entries_.front();
    base_.position = entry.position;
    base_.horizon = std::max(base_.horizon, horizon_of(entry));
    bytes_ -= entry.bytes();
    entries_.pop_front();
  }
}

bool follows(const LogEntry& entry, const LogPosition& previous) {
  return entry.position.index == previous.index + 1 && entry.previous_term == previous.term &&
         entry.position.term >= previous.term;
}

bool is_chain(LogPosition previous, std::span<const SharedEntry> entries, Term term) {
  // Larger indexes are rejected, so that arithmetic on them cannot overflow.
  constexpr LogIndex kIndexMax = LogIndex{1} << 62;
  if (previous.index > kIndexMax) {
    return false;
  }
  for (const SharedEntry& entry : entries) {
    if (!follows(*entry, std::exchange(previous, entry->position))) {
      return false;
    }
  }
  return previous.term <= term;
}

const KeyEffect* find_effect(std::span<const KeyEffect> effects, const KeyRef& key) {
  const auto hash_of = [](const KeyEffect& effect) { return effect.key.hash(); };
  for (auto effect = std::ranges::lower_bound(effects, key.hash, {}, hash_of);
       effect != effects.end() && effect->key.hash() == key.hash; ++effect) {
    if (effect->key.ref().key == key.key) {
      return &*effect;
    }
  }
  return nullptr;
}

bool mentions(const LogEntry& entry, const KeyRef& key) {
  const auto has_key = [&key](const auto& effects) { return find_effect(effects, key) != nullptr; };
  return has_key(entry.effects) ||
         std::ranges::any_of(entry.prepared, has_key, &PrepareRecord::effects);
}

bool mentions_any(const LogEntry& entry, const std::function<bool(const KeyRef&)>& matches) {
  const auto has_match = [&matches](const auto& effects) {
    return std::ranges::any_of(effects,
                               [&](const KeyEffect& one) { return matches(one.key.ref()); });
  };
  return has_match(entry.effects) ||
         std::ranges::any_of(entry.prepared, has_match, &PrepareRecord::effects);
}

Stamp horizon_of(const LogEntry& entry) {
  Stamp horizon = 0;
  for (const LoggedReply& reply : entry.replies) {
    horizon = std::max(horizon, reply.request.sequence);
  }
  return horizon;
}

void TransactionRecords::add(const SharedEntry& committed) {
  for (const PrepareRecord& record : committed->prepared) {
    prepared_[record.transaction] = {committed, &record};
  }
  for (const TransactionId& id : committed->resolved) {
    prepared_.erase(id);
  }
  for (const DecisionRecord& record : committed->decisions) {
    decisions_[record.transaction] = {committed, &record};
  }
  for (const LoggedReply& reply : committed->replies) {
    if (types::recipient_of(reply.outcome.bytes()) != 0) {
      kept_replies_.erase(kept_replies_.lower_bound({reply.request.source, 0}),
                          kept_replies_.lower_bound({reply.request.source, reply.finished_below}));
      kept_replies_[reply.request] = {committed, &reply};
    }
  }
}

void TransactionRecords::drop_through(LogIndex index) {
  if (std::exchange(dropped_through_, index) == index) {
    return;
  }
  const auto is_dropped = [index](const auto& one) { return one.second.index() <= index; };
  std::erase_if(decisions_, is_dropped);
  std::erase_if(prepared_, is_dropped);
  std::erase_if(kept_replies_, is_dropped);
}

void RequestHistory::add(std::span<const LoggedReply> replies, Now now) {
  for (const LoggedReply& reply : replies) {
    Source& source = sources_[reply.request.source];
    source.used_us = now.mono_us;
    source.finished_below = std::max(source.finished_below, reply.finished_below);
    auto& outcomes = source.outcomes;
    outcomes.insert_or_assign(outcomes.end(), reply.request.sequence, reply.outcome);
    while (!outcomes.empty() && outcomes.begin()->first < source.finished_below) {
      outcomes.erase(outcomes.begin());
    }
    if (outcomes.size() > kRepliesPerSourceMax) {
      forget(outcomes.extract(outcomes.begin()).key());
    }
  }
}

void RequestHistory::expire(Now now) {
  std::erase_if(sources_, [&](const auto& one) {
    const Source& source = one.second;
    const bool is_idle = now.mono_us > source.used_us + kHistoryRetentionMs * 1000;
    if (is_idle) {
      forget(source.outcomes.empty() ? source.finished_below : source.outcomes.rbegin()->first);
    }
    return is_idle;
  });
}

const Value* RequestHistory::find(const RequestId& request) const {
  const auto source = sources_.find(request.source);
  if (source == sources_.end()) {
    return nullptr;
  }
  const auto outcome = source->second.outcomes.find(request.sequence);
  return outcome == source->second.outcomes.end() ? nullptr : &outcome->second;
}

bool RequestHistory::is_finished(const RequestId& request) const {
  const auto source = sources_.find(request.source);
  return source != sources_.end() && request.sequence < source->second.finished_below;
}

std::vector<LoggedReply> RequestHistory::replies() const {
  std::vector<LoggedReply> all;
  for (const auto& [id, source] : sources_) {
    for (const auto& [sequence, outcome] : source.outcomes) {
      // A reply with a recipient can be very large, and the candidate finds it in the log.
      const bool is_in_log = types::recipient_of(outcome.bytes()) != 0;
      all.push_back({{id, sequence}, source.finished_below, is_in_log ? Value() : outcome});
    }
  }
  return all;
}

SharedEntry FragmentAssembler::assemble(SharedEntry entry) {
  const Fragment& fragment = entry->fragment;
  if (!fragment.continues) {
    assembled_.clear();
    partial_.reset();
  }
  if (fragment.has_more) {
    take_fragment(fragment);
  } else if (fragment.continues) {
    return with_assembled_records(*entry);
  }
  return entry;
}

/// Ignores a piece that does not fit. Its record is then missing, which counts as corruption.
void FragmentAssembler::take_fragment(const Fragment& fragment) {
  const std::string_view piece = fragment.bytes.bytes();
  if (piece.empty() || fragment.record_bytes > kFragmentedRecordBytesMax) {
    return;
  }
  if (fragment.record.size() != 0) {
    if (fragment.offset == 0) {
      assembled_.push_back(fragment.record);
    }
    return;
  }
  if (fragment.offset == 0) {
    partial_ = ByteBlock::make(static_cast<uint32_t>(fragment.record_bytes));
    partial_bytes_ = 0;
  }
  if (partial_ == nullptr || fragment.offset != partial_bytes_ ||
      piece.size() > partial_->size() - partial_bytes_) {
    return;
  }
  std::ranges::copy(piece, partial_->data() + partial_bytes_);
  partial_bytes_ += piece.size();
  if (const std::string_view all(partial_->data(), partial_->size());
      all.size() == partial_bytes_) {
    assembled_.push_back(Value::shared(std::exchange(partial_, nullptr), all));
  }
}

SharedEntry FragmentAssembler::with_assembled_records(const LogEntry& entry) {
  auto whole = std::make_shared<LogEntry>(entry);
  for (KeyEffect& effect : whole->effects) {
    if (effect.record.size() == 0 && !assembled_.empty()) {
      effect.record = std::move(assembled_.front());
      assembled_.pop_front();
    }
  }
  return whole;
}

}  // namespace kindred::atomic
