#include "server/restore/merged_keys.h"

#include <algorithm>
#include <deque>

#include "protocol/record/record.h"
#include "replication/core/dead_records.h"
#include "replication/core/replicas/round_marks.h"
#include "server/restore/log_replay.h"

namespace kindred::restore {
namespace {

constexpr char kOwnRecords = static_cast<char>(record::StoredKind::kRecord);

}  // namespace

Result<> MergedKeys::Cursor::advance() {
  constexpr size_t kPageBytes = size_t{1} << 20;
  if (!page.empty()) {
    page.pop_front();
  }
  if (!page.empty()) {
    return {};
  }
  size_t size = 0;
  const auto add = [&](std::string_view key, std::string_view value) {
    page.emplace_back(key, value);
    size += sizeof(page.back()) + key.size() + value.size();
    return size < kPageBytes;
  };
  // A slot number follows the prefix, and its first byte is never 0xff.
  KINDRED_TRY(checkpoint.scan(unread_from, prefix + '\xff', add));
  if (!page.empty()) {
    unread_from = page.back().first + '\0';
  }
  return {};
}

Result<> MergedKeys::open_sources() {
  for (const auto& checkpoint : checkpoints_) {
    KINDRED_TRY(add_source(*checkpoint));
  }
  for (PartitionIndex partition = 0; partition < partitions_.count(); ++partition) {
    enforced_rounds_.push_back(enforced_round(partition));
  }
  const auto logged =
      read_logged_effects(checkpoints_, std::bind_front(&MergedKeys::is_clean, this));
  KINDRED_TRY(logged);
  for (const KeyEffect& effect : *logged) {
    std::string stored;
    record::encode_stored_key(effect.key.ref(), &stored);
    logged_.emplace(stored.substr(1), effect);
  }
  return {};
}

/// Returns false if the node may hold a deleted value whose tombstone no longer exists.
bool MergedKeys::is_clean(NodeId node, PartitionIndex partition) const {
  return partition >= enforced_rounds_.size() ||
         marks_.at(node)[partition].clean >= enforced_rounds_[partition];
}

/// Opens a cursor for the checkpoint's records and one for each node for which it holds hints, and
/// reads its progress in tombstone cleanup.
Result<> MergedKeys::add_source(Checkpoint& checkpoint) {
  record::StoredKeyRange hints = record::all_hints_range();
  for (std::string prefix(1, kOwnRecords); !prefix.empty(); hints.begin = prefix + '\xff') {
    cursors_.push_back({checkpoint, prefix});
    KINDRED_TRY(cursors_.back().advance());
    prefix.clear();
    const auto take_prefix = [&prefix](std::string_view key, std::string_view) {
      prefix = key.substr(0, 1 + record::kHintTargetBytes);
      return false;
    };
    KINDRED_TRY(checkpoint.scan(hints.begin, hints.end, take_prefix));
  }
  std::vector<core::RoundMark>& marks = marks_[checkpoint.node()];
  marks.resize(partitions_.count());
  return checkpoint.for_each(record::all_round_marks_range(),
                             [&](const KeyRef& key, const State& state) {
                               for (uint32_t layer = 0; layer < partitions_.layers(); ++layer) {
                                 marks[partitions_.in_layer(key.partition, layer)] =
                                     core::stored_round_mark(state, partitions_, layer);
                               }
                             });
}

/// Returns the tombstone cleanup round for which a copy of the partition must be clean. A round may
/// have committed between two nodes' checkpoints, so the result never excludes a majority of the
/// replicas, which may be the only ones to hold an acknowledged write.
Round MergedKeys::enforced_round(PartitionIndex partition) const {
  Round committed = 0;
  std::vector<Round> clean;
  for (const NodeId replica : config_.serving_replicas(partition)) {
    if (const auto found = marks_.find(replica); found != marks_.end()) {
      committed = std::max(committed, found->second[partition].round);
      clean.push_back(found->second[partition].clean);
    }
  }
  std::ranges::sort(clean);
  return clean.empty() ? 0 : std::min(committed, clean[(clean.size() - 1) / 2]);
}

/// Returns the lowest position that has not been merged, or an empty string at the end.
std::string MergedKeys::next_position() const {
  std::string_view lowest = logged_.empty() ? std::string_view() : logged_.begin()->first;
  for (const Cursor& cursor : cursors_) {
    if (!cursor.page.empty() && (lowest.empty() || cursor.position() < lowest)) {
      lowest = cursor.position();
    }
  }
  return std::string(lowest);
}

Result<> MergedKeys::merge_stored(const std::string& position, State* merged) {
  for (Cursor& cursor : cursors_) {
    if (cursor.page.empty() || cursor.position() != position) {
      continue;
    }
    KeyRef key;
    State state;
    if (!record::decode_stored_key(cursor.page.front().first, partitions_, &key) ||
        !record::decode_record(key, cursor.page.front().second, &state) ||
        !cursor.checkpoint.collections().expand(&state)) {
      return cursor.checkpoint.unreadable("a record has a wrong checksum");
    }
    const Round enforced = enforced_rounds_[key.partition];
    const bool is_current = key.hint_for != 0 ? state.round >= enforced
                                              : is_clean(cursor.checkpoint.node(), key.partition);
    if (is_current || state.is_newer_than(enforced)) {
      *merged = merge(*merged, state);
      merged->own();
    }
    KINDRED_TRY(cursor.advance());
  }
  return {};
}

Result<> MergedKeys::merge_logged(const std::string& position, State* merged) {
  const auto [first, end] = logged_.equal_range(position);
  std::deque<State> states;
  for (auto logged = first; logged != end; ++logged) {
    const KeyEffect& effect = logged->second;
    if (effect.record.size() == 0 ||
        !record::decode_record(effect.key.ref(), effect.record.bytes(), &states.emplace_back())) {
      return make_error("a log entry is damaged: restore another backup");
    }
  }
  // A merge copies both states, and a log may hold thousands of changes to one large collection.
  // They are therefore merged in pairs first.
  for (; states.size() > 1; states.erase(states.begin(), states.begin() + 2)) {
    states.push_back(merge(states[0], states[1]));
  }
  if (!states.empty()) {
    *merged = merge(*merged, states.front());
    merged->own();
  }
  logged_.erase(first, end);
  return {};
}

Result<> MergedKeys::for_each(const Visit& visit) {
  KINDRED_TRY(open_sources());
  const core::DeadRecords dead(config_);
  for (std::string position = next_position(); !position.empty(); position = next_position()) {
    const std::string stored = kOwnRecords + position;
    KeyRef key;
    State merged;
    if (!record::decode_stored_key(stored, partitions_, &key)) {
      return make_error("the name of a key is damaged: restore another backup");
    }
    KINDRED_TRY(merge_stored(position, &merged));
    KINDRED_TRY(merge_logged(position, &merged));
    apply_flush(merged, dead.up_to(key));
    if (!visit(key, merged)) {
      break;
    }
  }
  return {};
}

}  // namespace kindred::restore
