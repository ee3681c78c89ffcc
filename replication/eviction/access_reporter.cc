#include "replication/eviction/access_reporter.h"

#include <algorithm>
#include <utility>

namespace kindred::eviction {

namespace {

constexpr uint64_t kReportDelayUs = 10'000;

void append_use(const KeyUse& use, std::vector<KeyUse>* uses) {
  if (!uses->empty() && uses->back().key_hash == use.key_hash && uses->back().is_access() &&
      use.is_access()) {
    uses->back().amount += use.amount;
  } else {
    uses->push_back(use);
  }
}

}  // namespace

void AccessReporter::add(uint16_t partition, const KeyUse& use, Now now) {
  if (core_.topology.write_targets(partition).empty()) {
    return;
  }
  if (queued_.empty()) {
    due_us_ = now.mono_us + kReportDelayUs;
  }
  queued_.push_back({partition, use});
  if (queued_.size() == kReportedUsesMax) {
    flush();
  }
}

void AccessReporter::poll(Now now) {
  if (now.mono_us >= due_us_) {
    flush();
  }
}

void AccessReporter::flush() {
  std::ranges::stable_sort(
      queued_, {}, [](const Queued& one) { return std::pair(one.partition, one.use.key_hash); });
  std::vector<KeyUse> uses;
  for (auto next = queued_.begin(); next != queued_.end(); uses.clear()) {
    const uint16_t partition = next->partition;
    for (; next != queued_.end() && next->partition == partition; ++next) {
      append_use(next->use, &uses);
    }
    for (const NodeId replica : core_.topology.write_targets(partition)) {
      core_.ports.send(replica, AccessReport{.partition = partition, .uses = uses});
    }
  }
  queued_.clear();
}

}  // namespace kindred::eviction
