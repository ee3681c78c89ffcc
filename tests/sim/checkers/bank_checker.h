#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/causal/state.h"
#include "tests/sim/checkers/append_history.h"

namespace kindred::sim {

class SimCluster;

/// The keys of the `bank` workload are accounts, then strings that also take plain SETs, then
/// lists. Each holds entries, which consist of a sign and the id of the request that wrote them.
/// The sign is '+' for a deposit of 1, '-' for a withdrawal of 1, and otherwise '.'.
inline constexpr uint32_t kBankAccounts = 5;
inline constexpr uint32_t kBankStrings = 7;
inline constexpr uint32_t kBankKeys = 9;

/// The concatenated entries of a string or a list.
[[nodiscard]] std::string bank_entries(const State& state);
[[nodiscard]] std::vector<uint32_t> writers_of(std::string_view entries);
[[nodiscard]] int64_t balance_of(std::string_view entries);
/// Returns whether the entries of all accounts have one deposit for each withdrawal of a request.
[[nodiscard]] bool are_transfers_whole(std::string_view entries);

/// Collects the history of the `bank` workload and checks it at the end of the run.
class BankChecker {
 public:
  uint32_t next_id() const { return static_cast<uint32_t>(history_.size()); }
  void add(AppendCall call) { history_.push_back(std::move(call)); }
  AppendCall& call(uint32_t id) { return history_[id]; }
  /// Records an answer. Returns when the request began or an earlier one was last answered,
  /// whichever is later.
  uint64_t note_answer(uint32_t id, uint64_t now_us);
  void note_commit_after_healing() { has_committed_after_healing_ = true; }
  bool has_committed_after_healing() const { return has_committed_after_healing_; }
  /// Records what all replicas of a key hold once the cluster has settled.
  void found(uint32_t key, const State& state);
  void check(SimCluster& cluster, uint32_t first_key);

 private:
  std::vector<AppendCall> history_;
  /// The request id and time of each answer, in order of time.
  std::vector<std::pair<uint32_t, uint64_t>> answers_;
  AppendCall last_read_;
  std::string last_entries_;
  bool has_committed_after_healing_ = false;
};

}  // namespace kindred::sim
