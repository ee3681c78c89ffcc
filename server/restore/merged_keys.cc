#include "server/restore/merged_keys.h"

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "protocol/record/record.h"
#include "replication/atomic/log/log_record.h"
#include "replication/atomic/log/replicated_log.h"
#include "replication/core/replicas/round_marks.h"
#include "replication/core/topology.h"
#include "replication/ports/log_entry.h"
#include "server/restore/checkpoint.h"

namespace kindred::restore {
namespace {

/// Says whether to use a node's log of a partition.
using LogFilter = std::function<bool(NodeId, PartitionIndex)>;

/// Rebuilds a log from its stored records, some of which may have been superseded.
atomic::ReplicatedLog assemble_log(std::vector<atomic::LogRecord> records) {
  std::ranges::sort(records, {}, &atomic::LogRecord::serial);
  std::map<LogIndex, SharedEntry> newest;
  for (const atomic::LogRecord& record : records) {
    if (record.entry != nullptr) {
      newest[record.entry->position.index] = record.entry;
    }
  }
  atomic::ReplicatedLog log(records.back().base);
  for (const auto& [index, entry] : newest) {
    if (atomic::follows(*entry, log.last())) {
      log.append(entry);
    }
  }
  return log;
}

/// Returns the entries that survive among the logs of a partition's replicas, in order. These are
/// the entries of the most recent log, and those that it has dropped but another replica holds.
std::map<LogIndex, SharedEntry> surviving_entries(const std::vector<atomic::ReplicatedLog>& logs) {
  const atomic::ReplicatedLog& latest =
      *std::ranges::max_element(logs, {}, &atomic::ReplicatedLog::last);
  std::map<LogIndex, SharedEntry> entries;
  for (const atomic::ReplicatedLog& log : logs) {
    // An entry survives if a later entry of its log does, or one of the same term.
    bool survives = false;
    for (LogIndex index = log.last().index; index > log.base().position.index; --index) {
      const LogPosition position = log.at(index)->position;
      const LogPosition base = latest.base().position;
      survives =
          survives || (index > base.index ? latest.contains(position) : position.term == base.term);
      if (survives) {
        entries[index] = log.at(index);
      }
    }
  }
  return entries;
}

void append_effects(const std::map<PartitionIndex, std::vector<atomic::ReplicatedLog>>& logs,
                    std::vector<KeyEffect>* effects) {
  std::vector<atomic::TransactionRecords> partitions;
  for (const auto& [partition, replicas] : logs) {
    atomic::TransactionRecords& transactions = partitions.emplace_back();
    atomic::FragmentAssembler fragments;
    for (const auto& [index, logged] : surviving_entries(replicas)) {
      const SharedEntry entry = fragments.assemble(logged);
      effects->insert(effects->end(), entry->effects.begin(), entry->effects.end());
      transactions.add(entry);
    }
  }
  for (const atomic::TransactionRecords& participant : partitions) {
    for (const auto& prepared : participant.prepared()) {
      const auto has_decided = [&prepared](const atomic::TransactionRecords& home) {
        return home.decisions().contains(prepared.first);
      };
      if (std::ranges::any_of(partitions, has_decided)) {
        std::ranges::remove_copy_if(prepared.second.record->effects, std::back_inserter(*effects),
                                    &KeyEffect::is_lock);
      }
    }
  }
}

/// Returns the writes that new leaders would recover from the checkpoints' logs, including those of
/// prepared transactions whose commit was decided.
Result<std::vector<KeyEffect>> read_logged_effects(const Checkpoints& checkpoints,
                                                   const LogFilter& is_usable) {
  std::map<PartitionIndex, std::vector<atomic::ReplicatedLog>> logs;
  for (const auto& checkpoint : checkpoints) {
    std::map<PartitionIndex, std::vector<atomic::LogRecord>> stored;
    const KeyPartitions partitions = checkpoint->config().partitions();
    const Result<> read =
        checkpoint->for_each(record::kind_range(record::StoredKind::kLogRecord),
                             [&](const KeyRef& key, const State& state) {
                               if (auto record = atomic::decode_log_record(state)) {
                                 const auto layer = static_cast<uint32_t>(key.hash >> 32);
                                 const uint16_t group = partitions.in_layer(key.partition, layer);
                                 if (checkpoint->config().log_groups.is_current(
                                         group, core::Topology::number_of(record->promise.epoch))) {
                                   stored[group].push_back(std::move(*record));
                                 }
                               }
                             });
    KINDRED_TRY(read);
    for (auto& [partition, records] : stored) {
      if (is_usable(checkpoint->node(), partition)) {
        logs[partition].push_back(assemble_log(std::move(records)));
      }
    }
  }
  std::vector<KeyEffect> effects;
  append_effects(logs, &effects);
  return effects;
}

constexpr char kOwnRecords = static_cast<char>(record::StoredKind::kRecord);

std::string position_of(const KeyRef& key) {
  std::string stored;
  record::encode_stored_key(key, &stored);
  return stored.substr(1);
}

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
    logged_.emplace(position_of(effect.key.ref()), effect);
  }
  next_logged_ = logged_.begin();
  return {};
}

/// Returns false if the node may hold a deleted value whose tombstone no longer exists.
bool MergedKeys::is_clean(NodeId node, PartitionIndex partition) const {
  return partition >= enforced_rounds_.size() ||
         marks_.at(node)[partition].clean >= enforced_rounds_[partition];
}

/// Opens a cursor for the checkpoint's records and one for each node for which it holds hints, and
/// reads where it places keys and its progress in tombstone cleanup.
Result<> MergedKeys::add_source(Checkpoint& checkpoint) {
  for (const KeyGroups& groups :
       {checkpoint.config().key_groups(), checkpoint.config().other_key_groups()}) {
    if (!std::ranges::contains(placements_, groups)) {
      placements_.push_back(groups);
    }
  }
  record::StoredKeyRange hints = record::kind_range(record::StoredKind::kHint);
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
  std::string_view lowest =
      next_logged_ == logged_.end() ? std::string_view() : next_logged_->first;
  for (const Cursor& cursor : cursors_) {
    if (!cursor.page.empty() && (lowest.empty() || cursor.position() < lowest)) {
      lowest = cursor.position();
    }
  }
  return std::string(lowest);
}

Result<> MergedKeys::merge_record(Checkpoint& checkpoint, std::string_view stored,
                                  std::string_view bytes, State* merged) const {
  KeyRef key;
  State state;
  if (!record::decode_stored_key(stored, partitions_, &key) ||
      !record::decode_record(key, bytes, &state) || !checkpoint.collections().expand(&state)) {
    return checkpoint.unreadable("a record has a wrong checksum");
  }
  const Round enforced = enforced_rounds_[key.partition];
  const bool is_current =
      key.hint_for != 0 ? state.round >= enforced : is_clean(checkpoint.node(), key.partition);
  if (is_current || state.is_newer_than(enforced)) {
    *merged = merge(*merged, state);
    merged->own();
  }
  return {};
}

/// Merges the records at the position that the cursors have reached, and moves past it.
Result<> MergedKeys::merge_next(const std::string& position, State* merged) {
  for (Cursor& cursor : cursors_) {
    if (!cursor.page.empty() && cursor.position() == position) {
      const auto& [stored, bytes] = cursor.page.front();
      KINDRED_TRY(merge_record(cursor.checkpoint, stored, bytes, merged));
      KINDRED_TRY(cursor.advance());
    }
  }
  next_logged_ = logged_.upper_bound(position);
  return merge_logged(position, merged);
}

/// Merges the records at any position, unless `merged` is null. Returns whether there are any.
Result<bool> MergedKeys::look_up(const std::string& position, State* merged) const {
  bool is_found = logged_.contains(position);
  for (const Cursor& cursor : cursors_) {
    const std::string stored = cursor.prefix + position;
    std::optional<std::string> found;
    const auto take = [&found](std::string_view, std::string_view bytes) {
      found = bytes;
      return false;
    };
    KINDRED_TRY(cursor.checkpoint.scan(stored, stored + '\0', take));
    is_found = is_found || found.has_value();
    if (found && merged != nullptr) {
      KINDRED_TRY(merge_record(cursor.checkpoint, stored, *found, merged));
    }
  }
  if (merged != nullptr) {
    KINDRED_TRY(merge_logged(position, merged));
  }
  return is_found;
}

/// A key that is migrating has a frozen state at its old location, and perhaps a later one at its
/// new location. Merging them is what the migration itself does. Returns false if the key must not
/// be visited here, because it has records in a lower slot or a migration has abandoned this one.
Result<bool> MergedKeys::merge_other_locations(const KeyRef& key, State* merged) const {
  const DatabaseId database = database_of(key.key);
  const std::string_view name = key_name(key.key);
  std::set<SlotIndex> slots;
  for (const KeyGroups& groups : placements_) {
    slots.insert(groups.slot_of(database, name));
  }
  if (slots.erase(key.slot) == 0) {
    return false;
  }
  for (const SlotIndex slot : slots) {
    const std::string other = full_key(database, slot, name);
    const Result<bool> is_found = look_up(position_of(record::make_key(other, partitions_)),
                                          slot < key.slot ? nullptr : merged);
    KINDRED_TRY(is_found);
    if (*is_found && slot < key.slot) {
      return false;
    }
  }
  return true;
}

Result<> MergedKeys::merge_logged(const std::string& position, State* merged) const {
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
  return {};
}

Result<> MergedKeys::for_each(const Visit& visit) {
  KINDRED_TRY(open_sources());
  for (std::string position = next_position(); !position.empty(); position = next_position()) {
    const std::string stored = kOwnRecords + position;
    KeyRef key;
    State merged;
    if (!record::decode_stored_key(stored, partitions_, &key)) {
      return make_error("the name of a key is damaged: restore another backup");
    }
    KINDRED_TRY(merge_next(position, &merged));
    const Result<bool> is_visited_here = merge_other_locations(key, &merged);
    KINDRED_TRY(is_visited_here);
    apply_flush(merged, config_.database(database_of(key.key)).flush_stamp);
    if (*is_visited_here && !visit(key, merged)) {
      break;
    }
  }
  return {};
}

}  // namespace kindred::restore
