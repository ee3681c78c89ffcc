#include "tests/sim/checkers/serial_checker.h"

#include <algorithm>
#include <string>

#include "tests/sim/world/cluster.h"

namespace kindred::sim {

namespace {

/// A GET with R below a majority may miss any write that was not acknowledged when it began, even
/// if others have read that write. Returns the earliest time whose state it may therefore show.
uint64_t earliest_view_us(const Transaction& get, const std::vector<Transaction>& history) {
  uint64_t unfinished_us = get.began_us;
  uint64_t finished_us = 0;
  for (const Transaction& other : history) {
    for (const Command& command : other.commands) {
      if (command.key != get.commands.front().key || command.kind == Command::Kind::kGet) {
        continue;
      }
      if (other.ended_us >= get.began_us || other.is_leaderless) {
        unfinished_us = std::min(unfinished_us, other.began_us);
      } else if (command.kind != Command::Kind::kSetIfAbsent &&
                 command.kind != Command::Kind::kGetDelete) {
        finished_us = std::max(finished_us, other.began_us);
      }
    }
  }
  return std::max(unfinished_us, finished_us);
}

}  // namespace

uint64_t SerialChecker::acknowledged_us(int64_t token) const {
  for (const Transaction& transaction : history_) {
    if (std::ranges::count(transaction.commands, token, &Command::token) != 0) {
      return transaction.ended_us;
    }
  }
  return Transaction::kUnknown;
}

void SerialChecker::found(uint32_t key, const State& state, uint64_t now_ms) {
  Command& read = last_read_.commands.emplace_back();
  read.key = key;
  if (key == kListKey) {
    read.kind = Command::Kind::kRange;
    for (const std::string& element : jobs_in(state, kTypeList, now_ms)) {
      read.elements.push_back(std::stoll(element));
    }
  } else if (!state.siblings.empty()) {
    read.seen = std::stoll(std::string(state.siblings.back().value.bytes()));
  }
}

void SerialChecker::check(SimCluster& cluster, uint32_t first_key) {
  // A write of unknown outcome counts as leaderless only if the stores prove that it was written
  // outside the log.
  for (Transaction& write : history_) {
    const Command& command = write.commands.front();
    if (!write.is_known() && (write.is_plain || command.kind == Command::Kind::kPush)) {
      const size_t versions = cluster.oracle().unlogged_versions(first_key + command.key,
                                                                 std::to_string(command.token));
      write.is_leaderless = versions > 0;
    }
    cluster.probes().add("serial_unknown", write.is_known() ? 0 : 1);
  }
  const bool reads_minority = !cluster.plan().has_sites() &&
                              2U * cluster.plan().read_quorum(first_key) <= cluster.plan().replicas;
  for (Transaction& get : history_) {
    if (reads_minority && get.is_plain && get.commands.front().kind == Command::Kind::kGet) {
      get.began_us = earliest_view_us(get, history_);
      get.pipeline = 0;
    }
  }
  last_read_.began_us = last_read_.ended_us = cluster.queue().now_us();
  history_.push_back(last_read_);
  const SerialVerdict verdict = check_serializable(history_, kSerialKeys);
  cluster.probes().add("serial_checked", verdict.checked);
  cluster.probes().add("serial_exempt", verdict.exempt);
  if (!verdict.violation.empty()) {
    cluster.oracle().fail("k0 is key " + std::to_string(first_key) + ": " + verdict.violation,
                          verdict.at_us);
  }
}

}  // namespace kindred::sim
