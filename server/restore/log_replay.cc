#include "server/restore/log_replay.h"

#include <algorithm>
#include <map>

#include "replication/atomic/log/fragment_assembler.h"
#include "replication/atomic/log/log_record.h"
#include "replication/atomic/log/replicated_log.h"
#include "replication/atomic/log/transaction_records.h"
#include "replication/core/topology.h"

namespace kindred::restore {
namespace {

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
        const std::vector<KeyEffect>& committed = prepared.second.record->effects;
        effects->insert(effects->end(), committed.begin(), committed.end());
      }
    }
  }
}

}  // namespace

std::string read_logged_effects(const Checkpoints& checkpoints, const LogFilter& is_usable,
                                std::vector<KeyEffect>* effects) {
  std::map<PartitionIndex, std::vector<atomic::ReplicatedLog>> logs;
  for (const auto& checkpoint : checkpoints) {
    std::map<PartitionIndex, std::vector<atomic::LogRecord>> stored;
    const KeyPartitions partitions = checkpoint->config().partitions();
    std::string error =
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
    if (!error.empty()) {
      return error;
    }
    for (auto& [partition, records] : stored) {
      if (is_usable(checkpoint->node(), partition)) {
        logs[partition].push_back(assemble_log(std::move(records)));
      }
    }
  }
  append_effects(logs, effects);
  return "";
}

}  // namespace kindred::restore
