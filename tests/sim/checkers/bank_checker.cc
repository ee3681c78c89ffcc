#include "tests/sim/checkers/bank_checker.h"

#include <algorithm>
#include <map>
#include <numeric>

#include "replication/types/string/chunks.h"
#include "tests/sim/world/cluster.h"

namespace kindred::sim {

std::string bank_entries(const State& state) {
  if (chunk_header(state) != nullptr) {
    return bank_entries(types::join_chunks(state));
  }
  // Chunks that have lost their header may follow the string.
  for (auto newest = state.siblings.rbegin(); newest != state.siblings.rend(); ++newest) {
    if (newest->type == kTypeString) {
      return std::string(newest->value.bytes());
    }
  }
  const std::vector<std::string> elements = jobs_in(state, kTypeList, /*now_ms=*/0);
  return std::accumulate(elements.begin(), elements.end(), std::string());
}

std::vector<uint32_t> writers_of(std::string_view entries) {
  std::vector<uint32_t> ids;
  for (const char letter : entries) {
    if (ids.empty() || letter < '0' || letter > '9') {
      ids.push_back(0);
    } else {
      ids.back() = ids.back() * 10 + static_cast<uint32_t>(letter - '0');
    }
  }
  return ids;
}

int64_t balance_of(std::string_view entries) {
  return std::ranges::count(entries, '+') - std::ranges::count(entries, '-');
}

bool are_transfers_whole(std::string_view entries) {
  const std::vector<uint32_t> writers = writers_of(entries);
  std::map<uint32_t, int64_t> balances;
  auto writer = writers.begin();
  for (const char letter : entries) {
    if (letter < '0' || letter > '9') {
      balances[*writer++] += balance_of({&letter, 1});
    }
  }
  return std::ranges::all_of(balances, [](const auto& one) { return one.second == 0; });
}

uint64_t BankChecker::note_answer(uint32_t id, uint64_t now_us) {
  answers_.emplace_back(id, now_us);
  const auto earlier = std::find_if(answers_.rbegin(), answers_.rend(),
                                    [id](const auto& answer) { return answer.first < id; });
  return std::max(history_[id].began_us, earlier == answers_.rend() ? 0 : earlier->second);
}

void BankChecker::found(uint32_t key, const State& state) {
  last_read_.uses.push_back({KeyUse::Kind::kRead, key, writers_of(bank_entries(state))});
  last_entries_ += bank_entries(state);
}

void BankChecker::check(SimCluster& cluster, uint32_t first_key) {
  for (const AppendCall& one : history_) {
    cluster.probes().add(one.result == AppendCall::Result::kUnknown           ? "bank_unknown"
                         : one.result == AppendCall::Result::kAborted         ? "bank_aborted"
                         : one.guarantee == AppendCall::Guarantee::kUnordered ? "bank_exempt"
                                                                              : "bank_checked");
  }
  last_read_.began_us = last_read_.ended_us = cluster.queue().now_us();
  last_read_.result = AppendCall::Result::kCommitted;
  history_.push_back(last_read_);
  if (cluster.plan().flush_every_ms != 0) {
    // check_appends() infers the order of transactions from the final values, which a flush has
    // partly erased. Check only that each transfer has survived whole or not at all.
    if (!are_transfers_whole(last_entries_)) {
      cluster.oracle().fail("half of a transfer has survived a flush: " + last_entries_);
    }
  } else if (const std::string violation = check_appends(std::move(history_)); !violation.empty()) {
    cluster.oracle().fail("k0 is key " + std::to_string(first_key) + ": " + violation);
  }
  if (!has_committed_after_healing_) {
    cluster.oracle().fail("no transaction on all keys commits after healing");
  }
}

}  // namespace kindred::sim
