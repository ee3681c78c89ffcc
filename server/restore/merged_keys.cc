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

std::string MergedKeys::open_sources() {
  for (const auto& checkpoint : checkpoints_) {
    if (std::string error = add_source(*checkpoint); !error.empty()) {
      return error;
    }
  }
  for (PartitionIndex partition = 0; partition < partitions_.count(); ++partition) {
    enforced_rounds_.push_back(enforced_round(partition));
  }
  std::vector<KeyEffect> logged;
  std::string error =
      read_logged_effects(checkpoints_, std::bind_front(&MergedKeys::is_clean, this), &logged);
  for (const KeyEffect& effect : logged) {
    std::string stored;
    record::encode_stored_key(effect.key.ref(), &stored);
    logged_.emplace(stored.substr(1), effect);
  }
  return error;
}

/// Returns false if the node may hold a deleted value whose tombstone no longer exists.
bool MergedKeys::is_clean(NodeId node, PartitionIndex partition) const {
  return partition >= enforced_rounds_.size() ||
         marks_.at(node)[partition].clean >= enforced_rounds_[partition];
}

/// Opens a cursor for the checkpoint's records and one for each node for which it holds hints, and
/// reads its progress in tombstone cleanup.
std::string MergedKeys::add_source(Checkpoint& checkpoint) {
  record::StoredKeyRange hints = record::kind_range(record::StoredKind::kHint);
  for (std::string prefix(1, kOwnRecords); !prefix.empty(); hints.begin = prefix + '\xff') {
    if (std::string error = cursors_.emplace_back(checkpoint, prefix).advance(); !error.empty()) {
      return error;
    }
    prefix.clear();
    const plugins::Status status = checkpoint.engine().scan(
        hints.begin, hints.end, [&prefix](std::string_view key, std::string_view) {
          prefix = key.substr(0, 1 + record::kHintTargetBytes);
          return false;
        });
    if (!status.ok()) {
      return checkpoint.unreadable(status.text());
    }
  }
  std::vector<core::RoundMark>& marks = marks_[checkpoint.node()];
  marks.resize(partitions_.count());
  return checkpoint.for_each(record::kind_range(record::StoredKind::kRoundMark),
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
  for (const RecordCursor& cursor : cursors_) {
    if (!cursor.at_end() && (lowest.empty() || cursor.position() < lowest)) {
      lowest = cursor.position();
    }
  }
  return std::string(lowest);
}

std::string MergedKeys::merge_stored(const std::string& position, State* merged) {
  for (RecordCursor& cursor : cursors_) {
    if (cursor.at_end() || cursor.position() != position) {
      continue;
    }
    KeyRef key;
    State state;
    if (!record::decode_stored_key(cursor.stored_key(), partitions_, &key) ||
        !record::decode_record(key, cursor.bytes(), &state) ||
        !cursor.checkpoint().collections().expand(&state)) {
      return cursor.checkpoint().unreadable("a record has a wrong checksum");
    }
    const Round enforced = enforced_rounds_[key.partition];
    const bool is_current = key.hint_for != 0 ? state.round >= enforced
                                              : is_clean(cursor.checkpoint().node(), key.partition);
    if (is_current || state.is_newer_than(enforced)) {
      *merged = merge(*merged, state);
      merged->own();
    }
    if (std::string error = cursor.advance(); !error.empty()) {
      return error;
    }
  }
  return "";
}

std::string MergedKeys::merge_logged(const std::string& position, State* merged) {
  const auto [first, end] = logged_.equal_range(position);
  std::deque<State> states;
  for (auto logged = first; logged != end; ++logged) {
    const KeyEffect& effect = logged->second;
    if (effect.record.size() == 0 ||
        !record::decode_record(effect.key.ref(), effect.record.bytes(), &states.emplace_back())) {
      return "a log entry is damaged: restore another backup";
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
  return "";
}

std::string MergedKeys::for_each(const Visit& visit) {
  if (std::string error = open_sources(); !error.empty()) {
    return error;
  }
  const core::DeadRecords dead(config_);
  for (std::string position = next_position(); !position.empty(); position = next_position()) {
    const std::string stored = kOwnRecords + position;
    KeyRef key;
    State merged;
    std::string error = record::decode_stored_key(stored, partitions_, &key)
                            ? merge_stored(position, &merged)
                            : "the name of a key is damaged: restore another backup";
    error = error.empty() ? merge_logged(position, &merged) : error;
    if (!error.empty()) {
      return error;
    }
    apply_flush(merged, dead.up_to(key));
    if (!visit(key, merged)) {
      break;
    }
  }
  return "";
}

}  // namespace kindred::restore
