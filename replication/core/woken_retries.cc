#include "replication/core/woken_retries.h"

#include <algorithm>

#include "replication/causal/bug_bank.h"

namespace kindred {

void WokenRetries::expect(uint64_t key_hash, uint64_t turn, uint64_t now_us) {
  if (!KINDRED_BUG(woken_clients_race)) {
    tries_.insert({{key_hash, turn}, {.until_us = now_us + kTimeoutUs}});
  }
}

/// Only one entry is removed, because clients on different nodes may have blocked at the same time.
void WokenRetries::cancel(uint64_t key_hash, uint64_t turn) {
  const auto [first, last] = tries_.equal_range({key_hash, turn});
  const auto expected =
      std::find_if(first, last, [](const auto& one) { return one.second.request == 0; });
  if (expected != last) {
    tries_.erase(expected);
  }
}

void WokenRetries::hold(uint64_t key_hash, uint64_t turn, uint64_t request) {
  cancel(key_hash, turn);
  tries_.insert({{key_hash, turn}, {.request = request}});
}

std::vector<uint64_t> WokenRetries::take_due(uint64_t now_us) {
  std::vector<uint64_t> due;
  for (auto one = tries_.begin(); one != tries_.end();) {
    if (now_us < one->second.until_us) {
      one = tries_.upper_bound({one->first.first, UINT64_MAX});  // Skip to the next key.
      continue;
    }
    if (one->second.request != 0) {
      due.push_back(one->second.request);
    }
    one = tries_.erase(one);
  }
  return due;
}

}  // namespace kindred
