#include "replication/sync/partition_sync.h"

#include <algorithm>
#include <utility>

#include "replication/sync/exchange.h"

namespace kindred::sync {

namespace {

// The limit on concurrent exchanges for each reason. It is high because most only compare root
// hashes; deeper comparisons also need a slot.
constexpr size_t kExchangesMax = 256;

size_t index_of_reason(Reason reason) {
  return static_cast<size_t>(reason);
}

}  // namespace

void PartitionSync::start(std::shared_ptr<Transfer> transfer, Transfer::Done done, Now now) {
  // If the first tick ends the transfer, this may be its last reference.
  const std::shared_ptr<Transfer> started = std::move(transfer);
  started->number_ = ++last_number_;
  started->done_ = std::move(done);
  transfers_[started->number_] = started;
  started->tick(now);
}

/// A bootstrap or handoff turns to peers in all sites, so only the cluster's shape counts for it.
bool PartitionSync::uses_wan_slot(Reason reason, NodeId peer) const {
  const core::Sites& sites = core_.topology.sites();
  return reason <= Reason::kHandoff ? sites.has_remote() : !sites.is_local(peer);
}

bool PartitionSync::has_slot(Reason reason, NodeId peer) const {
  const ReasonRules& rules = rules_of(reason);
  const bool is_wan = uses_wan_slot(reason, peer);
  return slots_[index_of_reason(rules.pool)][is_wan] < (is_wan ? rules.wan_slots : rules.slots);
}

bool PartitionSync::grant_slot(Transfer& transfer) {
  if (!has_slot(transfer.reason_, transfer.peer_)) {
    return false;
  }
  auto& pool = slots_[index_of_reason(rules_of(transfer.reason_).pool)];
  transfer.slot_ = &pool[uses_wan_slot(transfer.reason_, transfer.peer_)];
  transfer.wants_slot_ = false;
  ++*transfer.slot_;
  return true;
}

void PartitionSync::exchange(uint16_t partition, NodeId peer, Reason reason, Transfer::Done done,
                             Now now) {
  if (const Request request{reason, partition, peer}; may_start(request)) {
    start_exchange(request, {std::move(done)}, now);
  } else {
    waiting_[request].push_back(std::move(done));
  }
}

bool PartitionSync::is_full(Reason reason) const {
  return exchanges_[index_of_reason(reason)].size() >= kExchangesMax;
}

/// After a restart, an exchange waits until the local tree has been built.
bool PartitionSync::may_start(const Request& request) const {
  const bool is_postponed = postpones_ && request.reason == Reason::kLeader &&
                            !core_.topology.sites().is_local(request.peer);
  return !is_postponed && !is_full(request.reason) &&
         core_.replicas.at(request.partition).is_counted &&
         !exchanges_[index_of_reason(request.reason)].contains(request);
}

void PartitionSync::start_exchange(const Request& request, std::vector<Transfer::Done> callbacks,
                                   Now now) {
  exchanges_[index_of_reason(request.reason)].insert(request);
  auto done = [this, request, all = std::move(callbacks)](const SyncResult& result, Now later) {
    exchanges_[index_of_reason(request.reason)].erase(request);
    // An exchange that could not even send a request does not count.
    if (request.reason != Reason::kProbe && result.bytes != 0) {
      ++(result.ok ? core_.metrics.exchanges : core_.metrics.failed_exchanges);
    }
    core_.metrics.exchanged_keys += result.keys_compared;
    core_.metrics.exchange_repairs += result.keys_repaired;
    core_.metrics.exchanged_bytes += result.bytes;
    for (const Transfer::Done& one : all) {
      one(result, later);
    }
  };
  start(std::make_shared<Exchange>(*this, request.reason, request.partition, request.peer),
        std::move(done), now);
}

void PartitionSync::on_ended(const std::shared_ptr<Transfer>& transfer, Now now) {
  transfers_.erase(transfer->number_);
  if (transfer->slot_ != nullptr) {
    --*transfer->slot_;
  }
  std::exchange(transfer->done_, nullptr)(transfer->result_, now);
  schedule(now);
}

/// Hands out the free slots by priority and age, and starts the exchanges that can start.
void PartitionSync::schedule(Now now) {
  must_schedule_ = true;
  if (std::exchange(is_scheduling_, true)) {
    return;  // A transfer has ended during the loop below.
  }
  while (std::exchange(must_schedule_, false)) {
    std::shared_ptr<Transfer> next;
    for (const auto& [number, one] : transfers_) {
      if (one->wants_slot_ && (next == nullptr || one->reason_ < next->reason_) &&
          has_slot(one->reason_, one->peer_)) {
        next = one;
      }
    }
    if (next != nullptr && grant_slot(*next)) {
      must_schedule_ = true;
      next->tick(now);
    }
    for (auto at = waiting_.begin(); at != waiting_.end();) {
      if (const Reason reason = at->first.reason; is_full(reason)) {
        at = waiting_.upper_bound({reason, UINT16_MAX, ~NodeId{0}});
      } else if (may_start(at->first)) {
        auto taken = waiting_.extract(at++);
        start_exchange(taken.key(), std::move(taken.mapped()), now);
      } else {
        ++at;
      }
    }
  }
  is_scheduling_ = false;
}

/// Returns a copy of the transfers, because they may start and end while the caller visits them.
std::vector<std::shared_ptr<Transfer>> PartitionSync::running() const {
  std::vector<std::shared_ptr<Transfer>> all;
  for (const auto& [number, transfer] : transfers_) {
    all.push_back(transfer);
  }
  return all;
}

void PartitionSync::on_reply(NodeId from, MessageId id, const Transfer::Reply& reply, Now now) {
  const auto found = transfers_.find(static_cast<uint32_t>(id >> Transfer::kRequestBits));
  if (found != transfers_.end()) {
    found->second->on_reply(from, id, reply, now);
  }
}

void PartitionSync::on_peer_down(NodeId peer, Now now) {
  const auto is_to_peer = [peer](const auto& request) { return request.first.second == peer; };
  for (const auto& transfer : running()) {
    if (transfer->peer_ == peer || std::ranges::any_of(transfer->requests_, is_to_peer)) {
      transfer->run(now, [&] { transfer->finish(/*ok=*/false); });
    }
  }
}

void PartitionSync::tick(Now now) {
  for (const auto& transfer : running()) {
    transfer->tick(now);
  }
  schedule(now);
}

}  // namespace kindred::sync
