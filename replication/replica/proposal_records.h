#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <utility>

#include "replication/core/shard_core.h"
#include "replication/replica/kept_write.h"

namespace kindred {

/// A proposal as the record that its guard stores (docs/design/formats.md#a-proposal).
[[nodiscard]] State record_of(const Proposal& proposal);
/// Null where `record` is none of these. Its keys have the partitions that they had then.
[[nodiscard]] std::shared_ptr<const KeptProposal> read_proposal(const State& record);

/// The keys under which a shard stores its proposals. A few are used again and again, so that an
/// engine does not gather a tombstone for each transaction.
class ProposalKeys {
 public:
  [[nodiscard]] KeyRef take(uint16_t partition, const KeyPartitions& partitions);
  /// A start found a proposal there.
  void note_taken(const KeyRef& key) { taken_.emplace(key.partition, key.hash); }
  void give_back(const KeyRef& key) { taken_.erase({key.partition, key.hash}); }

 private:
  std::set<std::pair<uint16_t, uint64_t>> taken_;  // partition, number
};

}  // namespace kindred
