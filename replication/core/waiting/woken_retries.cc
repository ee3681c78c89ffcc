#include "replication/core/waiting/woken_retries.h"

#include <algorithm>

namespace kindred::core {

void WokenRetries::expect(uint64_t key_hash, uint64_t blocked_since, uint64_t now_us) {
  retries_.insert({{key_hash, blocked_since}, {.until_us = now_us + kTimeoutUs}});
}

/// Only one entry is removed, because clients on different nodes may have blocked at the same time.
void WokenRetries::cancel(uint64_t key_hash, uint64_t blocked_since) {
  const auto [first, last] = retries_.equal_range({key_hash, blocked_since});
  const auto expected =
      std::find_if(first, last, [](const auto& one) { return one.second.request == 0; });
  if (expected != last) {
    retries_.erase(expected);
  }
}

void WokenRetries::hold(uint64_t key_hash, uint64_t blocked_since, uint64_t request) {
  cancel(key_hash, blocked_since);
  retries_.insert({{key_hash, blocked_since}, {.request = request}});
}

std::vector<uint64_t> WokenRetries::take_due(uint64_t now_us) {
  std::vector<uint64_t> due;
  for (auto one = retries_.begin(); one != retries_.end();) {
    if (now_us < one->second.until_us) {
      one = retries_.upper_bound({one->first.first, UINT64_MAX});  // Skip to the next key.
      continue;
    }
    if (one->second.request != 0) {
      due.push_back(one->second.request);
    }
    one = retries_.erase(one);
  }
  return due;
}

}  // namespace kindred::core
