#include "replication/sync/ownership_handoff.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "replication/base/assert.h"

namespace kindred::sync {

namespace {

// With a tick every 5 ms, these limits allow about 50,000 keys per second and shard.
constexpr size_t kPartitionsMax = 2;
constexpr core::ScanOptions kHandoffScan{
    .work = entropy::BackgroundWork::kTransfers, .entries_max = 128, .values_wanted = true};
constexpr uint64_t kHandoffPageTimeoutUs = 5'000'000;
constexpr uint64_t kRetryUs = 50'000;

void request_handoff_digests(core::ShardCore& core, const auto& item, Epoch epoch) {
  Fetch fetch;
  fetch.id = item.id;
  fetch.epoch = epoch;
  fetch.key = item.key.ref();
  for (const NodeId node : item.waiting) {
    core.ports.send(node, fetch);
  }
}

}  // namespace

OwnershipHandoff::OwnershipHandoff(core::ShardCore& core, replica::CatchUps& catch_ups,
                                   const coordinator::Coordinator& coordinator)
    : core_(core),
      catch_ups_(catch_ups),
      coordinator_(coordinator),
      items_(core.config.shard_index, core::IdKind::kOwnershipHandoff, core.config.id_seed) {}

const OwnershipHandoff::Progress* OwnershipHandoff::progress(uint16_t partition) const {
  auto it = handoffs_.find(partition);
  return it == handoffs_.end() ? nullptr : &it->second.progress;
}

void OwnershipHandoff::on_new_cluster() {
  pending_scan_ = true;
  for (auto it = handoffs_.begin(); it != handoffs_.end();) {
    if (core_.replicas.at(it->first).state == core::ReplicaState::kHandingOff) {
      ++it;
      continue;
    }
    drop_items(it->first);
    it = handoffs_.erase(it);
  }
}

/// Across a WAN, each batch waits for a round trip, so more partitions must run at once.
size_t OwnershipHandoff::handoffs_max() const {
  return core_.topology.sites().has_remote() ? 8 * kPartitionsMax : kPartitionsMax;
}

void OwnershipHandoff::start_pending_handoffs() {
  pending_scan_ = false;
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    if (core_.replicas.at(partition).state != core::ReplicaState::kHandingOff ||
        handoffs_.contains(partition)) {
      continue;
    }
    if (handoffs_.size() >= handoffs_max()) {
      pending_scan_ = true;
      return;
    }
    rewind(partition, handoffs_[partition]);
  }
}

void OwnershipHandoff::tick(Now now) {
  if (!core_.topology.has_cluster()) {
    return;
  }
  if (pending_scan_ && handoffs_.size() < handoffs_max()) {
    start_pending_handoffs();
  }
  std::vector<uint16_t> partitions;
  for (const auto& [partition, handoff] : handoffs_) {
    partitions.push_back(partition);
  }
  for (uint16_t partition : partitions) {
    resume(partition, handoffs_[partition], now);
  }
}

void OwnershipHandoff::resume(uint16_t partition, Handoff& handoff, Now now) {
  if (handoff.epoch != core_.topology.epoch(partition)) {
    rewind(partition,
           handoff);  // The partition may have new replicas that lack the keys sent so far.
  }
  const auto is_late = [&] {
    return handoff.has_page && now.mono_us > handoff.page_deadline_us &&
           !is_transferring(partition, now);
  };
  if (is_late()) {
    // A catch-up may outlast any deadline and reports its own failure, so keep waiting for paged
    // keys. Ask for their digests again, in case a message was lost before it could start.
    for (const uint64_t id : items_.ids()) {
      const Item& item = *items_.find(id);
      if (item.partition == partition && item.record.bytes() == kRecordOmitted) {
        request_handoff_digests(core_, item, handoff.epoch);
        handoff.page_deadline_us = now.mono_us + kHandoffPageTimeoutUs;
      }
    }
  }
  if (is_late() || handoff.page_failed) {
    drop_items(partition);
    handoff.has_page = false;
    handoff.page_failed = false;
    handoff.next_page_us = now.mono_us + kRetryUs;
  }
  if (handoff.has_page || now.mono_us < handoff.next_page_us) {
    return;
  }
  // A replica that missed a tombstone cleanup could bring deleted data back, so erase it
  // without a transfer. No acknowledged write is lost, because that cleanup required all current
  // replicas to be complete.
  if (!handoff.erases && core_.replicas.at(partition).missed_round != 0) {
    rewind(partition, handoff);
    handoff.erases = true;
  }
  const bool may_continue =
      handoff.erases ? !coordinator_.is_writing(partition) : holders_are_up(partition);
  if (may_continue) {
    read_page(partition, handoff, now);
  }
}

/// Returns true if a large value of the current batch is still on its way to a replica.
bool OwnershipHandoff::is_transferring(uint16_t partition, Now now) {
  return std::ranges::any_of(items_.ids(), [&](uint64_t id) {
    return items_.find(id)->partition == partition &&
           now.mono_us < core_.large_work.extended_deadline_us(id);
  });
}

void OwnershipHandoff::rewind(uint16_t partition, Handoff& handoff) {
  drop_items(partition);
  handoff = Handoff{};
  handoff.epoch = core_.topology.epoch(partition);
}

bool OwnershipHandoff::holders_are_up(uint16_t partition) const {
  const std::vector<NodeId> holders = core_.topology.holders(partition);
  return !holders.empty() &&
         std::ranges::all_of(holders, [this](NodeId node) { return core_.topology.is_up(node); });
}

void OwnershipHandoff::read_page(uint16_t partition, Handoff& handoff, Now now) {
  handoff.scanner.start(core_, partition, handoff.cursor);
  if (!handoff.scanner.read(kHandoffScan, now,
                            std::bind_front(&OwnershipHandoff::on_page, this, partition))) {
    return;
  }
  handoff.rounds = core_.round_marks.rounds(partition);
  handoff.has_page = true;
  handoff.items_left = 0;
  handoff.page_deadline_us = now.mono_us + kHandoffPageTimeoutUs;
}

void OwnershipHandoff::on_page(uint16_t partition, const core::ScannedPage& page, Now now) {
  Handoff& handoff = handoffs_.at(partition);
  if (!page.ok || (page.entries.empty() && !page.is_last) ||
      handoff.epoch != core_.topology.epoch(partition)) {
    handoff.page_failed = true;
    return;
  }
  handoff.page_is_last = handoff.scanner.visit(page, [&](const core::VisitedKey& key) {
    if (handoff.erases) {
      handoff.page_failed = !erase(key, now);
    } else {
      hand_over(handoff, key);
    }
    return !handoff.page_failed;
  });
  if (handoff.page_failed) {
    return;
  }
  if (handoff.items_left == 0) {
    page_done(partition, handoff);
  }
}

/// Asks every current replica for its digest of the key.
void OwnershipHandoff::hand_over(Handoff& handoff, const core::VisitedKey& key) {
  const RangeEntry& entry = key.entry;
  const State& state = key.state;
  if (state.never_written()) {
    return;
  }
  Item& item = items_.make();
  item.partition = entry.key.partition;
  item.key.assign(entry.key);
  item.record =
      Value::kept(key.was_partly_flushed ? core_.ports.encode(entry.key, state) : entry.record);
  item.digest = digest(state);
  if (entry.full_digest != 0) {
    item.record = Value::borrowed(kRecordOmitted);
    item.digest = entry.full_digest;
  }
  item.rounds = handoff.rounds;
  ++handoff.items_left;
  ++handoff.progress.keys;
  handoff.progress.bytes += item.record.size();
  for (NodeId node : core_.topology.holders(item.partition)) {
    item.waiting.push_back(node);
  }
  request_handoff_digests(core_, item, handoff.epoch);
}

void OwnershipHandoff::on_fetch_reply(NodeId from, const FetchReply& reply, Now now) {
  Item* item = items_.find(reply.id);
  if (item == nullptr) {
    return;
  }
  if (reply.status == FetchStatus::kStale) {
    core_.ports.request_cluster_config(from);
  }
  core_.round_marks.observe_commit(item->partition, reply.rounds.committed);
  if (reply.status != FetchStatus::kOk && reply.status != FetchStatus::kBootstrapping) {
    return fail_page(item->partition);
  }
  if (reply.digest == item->digest) {
    return confirm_key(*item, from);
  }
  if (item->record.bytes() == kRecordOmitted) {
    return catch_ups_.invite(item->key.ref(), from, now,
                             [this, id = item->id, from](const replica::CaughtUp& result, Now) {
                               if (Item* waited = items_.find(id); waited != nullptr) {
                                 result.ok ? confirm_key(*waited, from)
                                           : fail_page(waited->partition);
                               }
                             });
  }
  Replicate message;
  message.id = item->id;
  message.epoch = handoffs_[item->partition].epoch;
  message.rounds = item->rounds;
  message.key = item->key.ref();
  message.record = item->record.bytes();
  core_.budget.spend(entropy::BackgroundWork::kTransfers, item->record.size());
  message.durability = core_.config.durability;
  message.is_repair = true;
  core_.ports.send(from, message);
}

void OwnershipHandoff::on_ack(NodeId from, const ReplicateAck& ack) {
  Item* item = items_.find(ack.id);
  if (item == nullptr) {
    return;
  }
  if (ack.status == AckStatus::kStale) {
    core_.ports.request_cluster_config(from);
  }
  if (ack.status == AckStatus::kStored || ack.status == AckStatus::kBootstrapping) {
    return confirm_key(*item, from);
  }
  core_.round_marks.observe_commit(item->partition, ack.round);
  fail_page(item->partition);
}

void OwnershipHandoff::confirm_key(Item& item, NodeId holder) {
  auto it = std::ranges::find(item.waiting, holder);
  if (it == item.waiting.end()) {
    return;
  }
  item.waiting.erase(it);
  if (!item.waiting.empty()) {
    return;
  }
  const uint16_t partition = item.partition;
  items_.free(item);
  Handoff& handoff = handoffs_[partition];
  KINDRED_ASSERT(
      handoff.items_left > 0 && !handoff.erases,
      "A handoff erases records only after the current replicas have confirmed every key.");
  if (--handoff.items_left == 0) {
    page_done(partition, handoff);
  }
}

/// Abandons the current batch of records. It is read again on a later tick.
void OwnershipHandoff::fail_page(uint16_t partition) {
  drop_items(partition);
  handoffs_[partition].page_failed = true;
}

void OwnershipHandoff::drop_items(uint16_t partition) {
  for (uint64_t id : items_.ids()) {
    if (Item* item = items_.find(id); item != nullptr && item->partition == partition) {
      items_.free(*item);
    }
  }
  if (auto it = handoffs_.find(partition); it != handoffs_.end()) {
    it->second.items_left = 0;
    it->second.scanner.cancel();
  }
}

void OwnershipHandoff::page_done(uint16_t partition, Handoff& handoff) {
  handoff.has_page = false;
  handoff.cursor = handoff.scanner.cursor();
  if (!handoff.page_is_last) {
    return;  // The next tick reads the next batch of records.
  }
  if (handoff.erases) {
    return end(partition);
  }
  handoff.erases = true;
  handoff.cursor = {};
}

/// Erases a scanned record. It cannot have changed since the scan, because a replica being handed
/// off accepts no writes. The delete need not be durable: after a crash, the record is handed off
/// again.
bool OwnershipHandoff::erase(const core::VisitedKey& key, Now now) {
  return core_.store.commit(key.entry.key, key.stats(), core::KeyStats{}, std::string_view(),
                            Durability::kMemory, 0, now) != StoreStatus::kFailed;
}

void OwnershipHandoff::end(uint16_t partition) {
  handoffs_.erase(partition);
  core::LocalReplica& replica = core_.replicas.at(partition);
  replica.state = core::ReplicaState::kNone;
  core_.replicas.note_role_change();
  replica.count.reset();
  replica.is_counted = true;
  replica.first_count.reset();
  replica.tree.reset();
  core_.round_marks.forget(partition);
  if (std::exchange(replica.lacks_records, false) &&
      core_.round_marks.save(partition, {}, 0) == StoreStatus::kFailed) {
    // At worst, a future replica of this partition bootstraps once more than necessary.
    ++core_.metrics.storage_failures;
  }
  ++core_.metrics.handed_off_replicas;
  pending_scan_ = true;
  core_.ports.replicas_changed();
}

void OwnershipHandoff::on_peer_down(NodeId peer) {
  for (auto& [partition, handoff] : handoffs_) {
    const std::vector<NodeId> holders = core_.topology.holders(partition);
    if (!handoff.erases && handoff.has_page && std::ranges::find(holders, peer) != holders.end()) {
      fail_page(partition);
    }
  }
}

}  // namespace kindred::sync
