#include "replication/repair/ownership_handoff.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "replication/causal/bug_bank.h"

namespace kindred {

namespace {

// With a tick every 5 ms, these limits allow about 50,000 keys per second and shard.
constexpr size_t kPartitionsMax = 2;
constexpr uint32_t kDeparturePageEntriesMax = 128;
constexpr uint32_t kDeparturePageBytesMax = 1U << 20;
constexpr uint64_t kDeparturePageTimeoutUs = 5'000'000;
constexpr uint64_t kRetryUs = 50'000;

}  // namespace

OwnershipHandoff::OwnershipHandoff(ShardCore& core, CatchUps& catch_ups,
                                   const Coordinator& coordinator)
    : core_(core),
      catch_ups_(catch_ups),
      coordinator_(coordinator),
      items_(core.config.shard_index, IdKind::kOwnershipHandoff, core.config.id_seed),
      counter_(core.config.id_seed) {}

const OwnershipHandoff::Progress* OwnershipHandoff::progress(uint16_t partition) const {
  auto place = leaving_.find(partition);
  return place == leaving_.end() ? nullptr : &place->second.progress;
}

/// Returns an id for a range read. Its IdKind distinguishes it from item ids.
uint64_t OwnershipHandoff::next_id() {
  return counted_id(core_.config.shard_index, IdKind::kOwnershipHandoffRead, ++counter_);
}

void OwnershipHandoff::on_new_cluster() {
  pending_scan_ = true;
  for (auto place = leaving_.begin(); place != leaving_.end();) {
    if (core_.copies.at(place->first).state == ReplicaState::kHandingOff) {
      ++place;
      continue;
    }
    drop_items(place->first);
    place = leaving_.erase(place);
  }
}

void OwnershipHandoff::find_departing() {
  pending_scan_ = false;
  for (uint32_t p = 0; p < core_.copies.size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    if (core_.copies.at(partition).state != ReplicaState::kHandingOff ||
        leaving_.contains(partition)) {
      continue;
    }
    if (leaving_.size() >= kPartitionsMax) {
      pending_scan_ = true;
      return;
    }
    rewind(partition, leaving_[partition]);
  }
}

void OwnershipHandoff::tick(Now now) {
  if (!core_.has_cluster()) {
    return;
  }
  if (pending_scan_ && leaving_.size() < kPartitionsMax) {
    find_departing();
  }
  std::vector<uint16_t> partitions;
  for (const auto& [partition, leaving] : leaving_) {
    partitions.push_back(partition);
  }
  for (uint16_t partition : partitions) {
    go_on(partition, leaving_[partition], now);
  }
}

void OwnershipHandoff::go_on(uint16_t partition, Leaving& leaving, Now now) {
  if (leaving.epoch != core_.epoch(partition)) {
    rewind(partition, leaving);  // The partition may have new replicas that lack earlier pages.
  }
  const bool is_late = leaving.has_page && now.mono_us > leaving.page_ends_us;
  if (is_late || leaving.page_failed) {
    drop_items(partition);
    leaving.has_page = false;
    leaving.page_failed = false;
    leaving.next_page_us = now.mono_us + kRetryUs;
  }
  if (leaving.has_page || now.mono_us < leaving.next_page_us) {
    return;
  }
  // A replica that missed a tombstone cleanup round could bring deleted data back, so erase it
  // without a transfer. No acknowledged write is lost, because the round required all current
  // replicas to be complete.
  if (!leaving.erases && core_.copies.at(partition).empties_to != 0) {
    rewind(partition, leaving);
    leaving.erases = true;
  }
  if (!leaving.erases && KINDRED_BUG(old_copy_erased_early)) {
    leaving.erases = true;
  }
  const bool may_go_on =
      leaving.erases ? !coordinator_.is_writing(partition) : holders_are_up(partition);
  if (may_go_on && core_.budget.may_begin(BackgroundWork::kTransfers, now.mono_us)) {
    read_page(partition, leaving, now);
  }
}

void OwnershipHandoff::rewind(uint16_t partition, Leaving& leaving) {
  drop_items(partition);
  leaving = Leaving{};
  leaving.epoch = core_.epoch(partition);
  leaving.place.seek_to_first(partition, core_.partitions());
}

bool OwnershipHandoff::holders_are_up(uint16_t partition) const {
  const std::vector<NodeId> holders = core_.holders(partition);
  return !holders.empty() && std::all_of(holders.begin(), holders.end(),
                                         [this](NodeId node) { return core_.is_up(node); });
}

void OwnershipHandoff::read_page(uint16_t partition, Leaving& leaving, Now now) {
  FetchRange range = leaving.place.range(partition, next_id());
  range.entries_max = kDeparturePageEntriesMax;
  range.bytes_max = kDeparturePageBytesMax;
  range.takes_outlines = true;
  leaving.request = range.id;
  leaving.rounds = core_.rounds(partition);
  leaving.has_page = true;
  leaving.items_left = 0;
  leaving.page_ends_us = now.mono_us + kDeparturePageTimeoutUs;
  reads_[range.id] = partition;
  core_.ports.read_range(range, range.id);
}

void OwnershipHandoff::on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries,
                                     bool done, Now now) {
  const auto read = reads_.find(id);
  if (read == reads_.end()) {
    return;
  }
  const uint16_t partition = read->second;
  reads_.erase(read);
  const auto place = leaving_.find(partition);
  if (place == leaving_.end() || place->second.request != id) {
    return;
  }
  Leaving& leaving = place->second;
  leaving.request = 0;
  if (!ok || (entries.empty() && !done) || leaving.epoch != core_.epoch(partition)) {
    leaving.page_failed = true;
    return;
  }
  leaving.page_is_last = done;
  leaving.page_end = leaving.place;
  if (!entries.empty()) {
    leaving.page_end.seek_after(entries.back().key);
  }
  for (const RangeEntry& entry : entries) {
    core_.budget.spend(BackgroundWork::kTransfers, BackgroundBudget::kBytesPerKey);
    if (!leaving.erases) {
      hand_over(leaving, entry);
    } else if (!erase(entry, now)) {
      leaving.page_failed = true;
      return;
    }
  }
  if (leaving.items_left == 0) {
    page_done(partition, leaving);
  }
}

/// Asks every current replica for its digest of the key.
void OwnershipHandoff::hand_over(Leaving& leaving, const RangeEntry& entry) {
  State state;
  if (!core_.ports.decode(entry.key, entry.record, &state)) {
    return;  // Skip the corrupt record. The storage integrity check quarantines such records.
  }
  const bool partly_flushed = core_.filter(entry.key, state);
  if (state.never_written()) {
    return;
  }
  Item& item = items_.make();
  item.partition = entry.key.partition;
  item.key.assign(entry.key);
  item.record = Value::kept(partly_flushed ? core_.ports.encode(entry.key, state) : entry.record);
  item.digest = digest(state);
  if (entry.outlined != 0) {
    item.record = Value::borrowed(kRecordOmitted);
    item.digest = entry.outlined;
  }
  item.rounds = leaving.rounds;
  ++leaving.items_left;
  ++leaving.progress.keys;
  leaving.progress.bytes += item.record.size();
  Fetch fetch;
  fetch.id = item.id;
  fetch.epoch = leaving.epoch;
  fetch.key = item.key.ref();
  for (NodeId node : core_.holders(item.partition)) {
    item.waiting.push_back(node);
    core_.ports.send(node, fetch);
  }
}

void OwnershipHandoff::on_fetch_reply(NodeId from, const FetchReply& reply, Now now) {
  Item* item = items_.find(reply.id);
  if (item == nullptr) {
    return;
  }
  if (reply.status == FetchStatus::kStale) {
    core_.ports.request_cluster_config(from);
  }
  core_.see_round(item->partition, reply.rounds.committed);
  if (reply.status != FetchStatus::kOk && reply.status != FetchStatus::kBootstrapping) {
    return fail_page(item->partition);
  }
  if (reply.digest == item->digest) {
    return holder_has(*item, from);
  }
  if (item->record.bytes() == kRecordOmitted) {
    return catch_ups_.invite(
        item->key.ref(), from, now, [this, id = item->id, from](const CaughtUp& result, Now) {
          if (Item* waited = items_.find(id); waited != nullptr) {
            result.ok ? holder_has(*waited, from) : fail_page(waited->partition);
          }
        });
  }
  Replicate message;
  message.id = item->id;
  message.epoch = leaving_[item->partition].epoch;
  message.rounds = item->rounds;
  message.key = item->key.ref();
  message.record = item->record.bytes();
  core_.budget.spend(BackgroundWork::kTransfers, item->record.size());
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
    return holder_has(*item, from);
  }
  core_.see_round(item->partition, ack.round);
  fail_page(item->partition);
}

void OwnershipHandoff::holder_has(Item& item, NodeId holder) {
  auto place = std::find(item.waiting.begin(), item.waiting.end(), holder);
  if (place == item.waiting.end()) {
    return;
  }
  item.waiting.erase(place);
  if (!item.waiting.empty()) {
    return;
  }
  const uint16_t partition = item.partition;
  items_.free(item);
  Leaving& leaving = leaving_[partition];
  if (--leaving.items_left == 0) {
    page_done(partition, leaving);
  }
}

/// Abandons the current page. It is read again on a later tick.
void OwnershipHandoff::fail_page(uint16_t partition) {
  drop_items(partition);
  leaving_[partition].page_failed = true;
}

void OwnershipHandoff::drop_items(uint16_t partition) {
  for (uint64_t id : items_.ids()) {
    if (Item* item = items_.find(id); item != nullptr && item->partition == partition) {
      items_.free(*item);
    }
  }
  if (auto place = leaving_.find(partition); place != leaving_.end()) {
    place->second.items_left = 0;
    place->second.request = 0;
  }
}

void OwnershipHandoff::page_done(uint16_t partition, Leaving& leaving) {
  leaving.has_page = false;
  leaving.place = leaving.page_end;
  if (!leaving.page_is_last) {
    return;  // The next tick reads the next page.
  }
  if (leaving.erases) {
    return end(partition);
  }
  leaving.erases = true;
  leaving.place.seek_to_first(partition, core_.partitions());
}

/// Erases a scanned record. It cannot have changed since the scan, because a replica being handed
/// off accepts no writes. The delete need not be durable: after a crash, the record is handed off
/// again.
bool OwnershipHandoff::erase(const RangeEntry& entry, Now now) {
  State state;
  if (!core_.ports.decode(entry.key, entry.record, &state)) {
    return true;
  }
  core_.filter(entry.key, state);
  return core_.commit(entry.key, key_stats(entry, state), KeyStats{}, std::string_view(),
                      Durability::kMemory, 0, now) != StoreStatus::kFailed;
}

void OwnershipHandoff::end(uint16_t partition) {
  leaving_.erase(partition);
  LocalReplica& copy = core_.copies.at(partition);
  copy.state = ReplicaState::kNone;
  copy.count.reset();
  copy.tree.reset();
  core_.forget_mark(partition);
  if (std::exchange(copy.lacks_records, false) &&
      core_.save_mark(partition, {}, 0) == StoreStatus::kFailed) {
    // At worst, a future replica of this partition bootstraps once more than necessary.
    ++core_.metrics.storage_failures;
  }
  ++core_.metrics.departed_copies;
  pending_scan_ = true;
  core_.ports.replicas_changed();
}

void OwnershipHandoff::on_peer_down(NodeId peer) {
  for (auto& [partition, leaving] : leaving_) {
    const std::vector<NodeId> holders = core_.holders(partition);
    if (!leaving.erases && leaving.has_page &&
        std::find(holders.begin(), holders.end(), peer) != holders.end()) {
      fail_page(partition);
    }
  }
}

}  // namespace kindred
