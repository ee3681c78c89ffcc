#include "replication/sync/anti_entropy.h"

#include "replication/base/assert.h"

namespace kindred::sync {

namespace {

// The limit on concurrent anti-entropy exchanges per shard. It is high because most only compare
// root hashes; deeper comparisons have a separate limit.
constexpr size_t kExchangesMax = 256;

}  // namespace

/// Returns whether this node initiates the exchange with `peer`, so that each pair is compared once
/// per cycle. The role alternates by partition and cycle, because only the initiator sees the
/// result.
bool AntiEntropy::is_initiator(uint16_t partition, NodeId peer) const {
  return (core_.self < peer) == ((partition + cycles_) % 2 == 0);
}

void AntiEntropy::start_cycle(Now now) {
  if (!core_.topology.has_cluster() || core_.draining || !core_.storage.accepts_writes()) {
    return;
  }
  core_.replicas.may_need_tree_rebuild =
      true;  // Check once per cycle whether the trees need resizing.
  if (is_cycle_) {
    return;
  }
  is_cycle_ = true;
  has_cycle_failed_ = false;
  cycle_began_us_ = now.mono_us;
  ++cycles_;
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    if (!core_.topology.is_mine(partition) || !core_.replicas.serves(partition)) {
      continue;
    }
    for (const NodeId peer : core_.topology.others_up(partition)) {
      if (core_.topology.sites().is_local(peer) && is_initiator(partition, peer)) {
        waiting_.push_back({partition, peer});
      }
    }
  }
  resume(now);
}

void AntiEntropy::repair(uint16_t partition, RepairToken token, const RepairReport& report,
                         Now now) {
  Repair asked;
  asked.done = [this, token](const RepairReport& sum) { core_.ports.reply_repair(token, sum); };
  asked.begun_before = begun_;
  const bool serves = core_.topology.has_cluster() && partition < core_.replicas.size() &&
                      core_.topology.is_mine(partition) && core_.replicas.serves(partition);
  asked.report = report;
  asked.report.ok = report.ok && serves;
  if (serves) {
    for (const NodeId peer : core_.topology.owners(partition)) {
      if (peer != core_.self) {
        asked.pairs.push_back({partition, peer});
        waiting_.push_front({partition, peer});
      }
    }
  }
  if (asked.pairs.empty()) {
    return core_.ports.reply_repair(token, asked.report);
  }
  repairs_.emplace(partition, std::move(asked));
  resume(now);
}

void AntiEntropy::exchange(uint16_t partition, NodeId peer, Now now,
                           std::function<void(bool ok)> done, ExchangeKind kind) {
  const Pair pair{partition, peer, kind};
  std::erase(waiting_, pair);
  waiting_.push_front(pair);
  if (done) {
    const auto report = [done = std::move(done)](const RepairReport& result) { done(result.ok); };
    repairs_.emplace(partition, Repair{report, begun_, {pair}, {.ok = true}});
  }
  resume(now);
}

void AntiEntropy::tick(Now now) {
  exchanges_.tick(now);
  resume(now);
}

void AntiEntropy::on_peer_down(NodeId peer, Now now) {
  exchanges_.on_peer_down(peer);
  resume(now);
}

void AntiEntropy::resume(Now now) {
  for (bool again = true; again;) {
    for (const ExchangeResult& result : exchanges_.take_ended()) {
      if (result.kind != ExchangeKind::kProbe) {
        ++(result.ok ? core_.metrics.exchanges : core_.metrics.failed_exchanges);
      }
      core_.metrics.exchanged_keys += result.keys_compared;
      core_.metrics.exchange_repairs += result.keys_repaired;
      core_.metrics.exchanged_bytes += result.bytes;
      end_pair(result);
    }
    exchanges_.resume(now);
    again = exchanges_.has_ended();
    if (running_.size() >= kExchangesMax) {
      continue;
    }
    // Only one exchange at a time may run for the same partition and peer. After a restart, an
    // exchange waits until the local tree has been built.
    const auto pair = std::ranges::find_if(waiting_, [this](const Pair& one) {
      return core_.replicas.at(one.partition).is_counted && !running_.contains(one);
    });
    if (pair != waiting_.end()) {
      const Pair next = *pair;
      waiting_.erase(pair);
      running_.emplace(next, ++begun_);
      if (!exchanges_.start(next.partition, next.peer, next.kind, now)) {
        end_pair({.partition = next.partition,
                  .peer = next.peer,
                  .ok = next.kind == ExchangeKind::kProbe,
                  .kind = next.kind});
      }
      again = true;
    }
  }
  const auto is_local = [this](const auto& entry) {
    return core_.topology.sites().is_local(entry.first.peer);
  };
  if (is_cycle_ && waiting_.empty() && std::ranges::none_of(running_, is_local)) {
    is_cycle_ = false;
    if (!has_cycle_failed_) {
      core_.metrics.last_full_cycle_ms = (now.mono_us - cycle_began_us_) / 1000;
    }
  }
}

void AntiEntropy::end_pair(const ExchangeResult& result) {
  const Pair pair{result.partition, result.peer, result.kind};
  const auto ended = running_.extract(pair);
  KINDRED_ASSERT(!ended.empty(), "Only a running exchange can finish.");
  has_cycle_failed_ = has_cycle_failed_ || (!result.ok && result.kind != ExchangeKind::kProbe);
  const auto [first, behind] = repairs_.equal_range(pair.partition);
  for (auto asked = first; asked != behind;) {
    Repair& repair = asked->second;
    if (ended.mapped() <= repair.begun_before || std::erase(repair.pairs, pair) == 0) {
      ++asked;
      continue;
    }
    repair.report.ok = repair.report.ok && result.ok;
    repair.report.exchanges += result.ok ? 1 : 0;
    repair.report.keys_compared += result.keys_compared;
    repair.report.keys_repaired += result.keys_repaired;
    repair.report.bytes += result.bytes;
    if (!repair.pairs.empty()) {
      ++asked;
      continue;
    }
    repair.done(repair.report);
    asked = repairs_.erase(asked);
  }
}

}  // namespace kindred::sync
