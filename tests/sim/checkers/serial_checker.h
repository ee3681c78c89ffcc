#pragma once

#include <cstdint>
#include <vector>

#include "replication/causal/state.h"
#include "tests/sim/checkers/serial_history.h"

namespace kindred::sim {

class SimCluster;

/// The keys of the `serial` workload, which share a partition. Those below kLeaderOnlyKey also take
/// plain SETs, and all below kListKey hold numbers.
inline constexpr uint32_t kLeaderOnlyKey = 2;
inline constexpr uint32_t kListKey = 3;
inline constexpr uint32_t kSerialKeys = 4;

/// Collects the history of the `serial` workload and checks it at the end of the run.
class SerialChecker {
 public:
  uint64_t next_id() { return ++last_id_; }
  int64_t next_token() { return last_token_ += kTokenSpacing; }
  void record(Transaction transaction) { history_.push_back(std::move(transaction)); }
  /// When the write of a token was acknowledged, or Transaction::kUnknown.
  uint64_t acknowledged_us(int64_t token) const;
  /// Records what all replicas of a key hold once the cluster has settled.
  void found(uint32_t key, const State& state, uint64_t now_ms);
  void check(SimCluster& cluster, uint32_t first_key);

 private:
  std::vector<Transaction> history_;
  Transaction last_read_;
  uint64_t last_id_ = 0;
  int64_t last_token_ = 0;
};

}  // namespace kindred::sim
