#include "server/node/cluster/memory_notices.h"

#include <algorithm>
#include <string>

#include "protocol/peer/control/peer_messages.h"

namespace kindred::node {
namespace {

constexpr uint64_t kMemoryCheckMs = 10;
constexpr uint64_t kMemoryNoticeRepeatUs = 250'000;
/// A notice expires unless it is repeated, because the one that revokes it may be lost.
constexpr uint64_t kMemoryNoticeTtlUs = 1'000'000;
constexpr uint64_t kFullWarningIntervalUs = 60'000'000;

}  // namespace

void MemoryNotices::refresh() {
  using enum health::MemoryPressure;
  const uint64_t now_us = io::Loop::mono_us();
  const CacheSettings cache = context_.config->cache;
  session::SharedCounters& counters = context_.shared.sessions;

  const bool is_serving = context_.state.is_ready && !context_.state.is_stopping;
  const health::MemoryPressure own = is_serving ? counters.own_pressure(cache) : kNone;
  if (own != sent_.pressure || (own != kNone && now_us >= sent_.at_us + kMemoryNoticeRepeatUs)) {
    announce({own, now_us});
  }

  std::erase_if(received_, [now_us](const auto& one) {
    return one.second.at_us + kMemoryNoticeTtlUs <= now_us;
  });
  health::MemoryPressure worst = kNone;
  for (const auto& [member, notice] : received_) {
    worst = std::max(worst, notice.pressure);
  }
  counters.peer_pressure.store(worst, std::memory_order_relaxed);

  if (cache.maxmemory != 0 || worst != kNone) {
    timer_.start(kMemoryCheckMs);
  }
}

void MemoryNotices::receive(NodeId from, health::MemoryPressure pressure) {
  received_[from] = {pressure, io::Loop::mono_us()};
  refresh();
}

void MemoryNotices::member_down(NodeId member) {
  received_.erase(member);
  const membership::Member* down = channel_.cluster_config()->find_member(member);
  if (down != nullptr && context_.state.is_ready && context_.config->cache.evicts()) {
    context_.log.warning("The tombstones of evicted keys will accumulate while " + down->name +
                         " is unreachable; restart it, or remove it with RING REMOVE");
  }
}

void MemoryNotices::announce(const Notice& own) {
  sent_ = own;
  if (own.pressure == health::MemoryPressure::kFull && own.at_us >= next_warning_us_) {
    next_warning_us_ = own.at_us + kFullWarningIntervalUs;
    context_.log.warning(
        "This node is over maxmemory and can evict nothing, so commands that add data fail with "
        "OOM; delete keys, raise maxmemory or change maxmemory-policy");
  }
  const std::string frame =
      peer::control_frame(channel_.origin(), peer::MemoryNotice{own.pressure});
  for (const NodeId member : channel_.live_peers()) {
    channel_.send_frame(member, frame);
  }
}

}  // namespace kindred::node
