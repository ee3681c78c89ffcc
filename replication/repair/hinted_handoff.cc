#include "replication/repair/hinted_handoff.h"

#include <algorithm>

#include "replication/causal/bug_bank.h"
#include "replication/core/deadlines.h"

namespace kindred {

namespace {

constexpr uint32_t kHintPageEntriesMax = 64;
constexpr uint32_t kHintPageBytesMax = 1U << 20;
constexpr uint64_t kBackoffFirstUs = 100'000;
constexpr uint64_t kBackoffMaxUs = 10'000'000;
constexpr double kUsPerSecond = 1e6;
constexpr double kBurstS = 0.1;               // The burst allowance, in seconds of the rate limit.
constexpr double kMinBytesPerHint = 512;      // The minimum charged to the rate limit for a hint.
constexpr uint64_t kLookAgainUs = 1'000'000;  // The interval between scans for expired hints.

}  // namespace

HintedHandoff::HintedHandoff(ShardCore& core, Replica& replica)
    : core_(core),
      replica_(replica),
      items_(core.config.shard_index, IdKind::kHandoff, core.config.id_seed),
      last_read_(first_id(core.config.shard_index, IdKind::kHandoffRead)) {}

bool HintedHandoff::active() const {
  const bool has_new_data =
      must_look_ || seen_version_ != core_.hints.version() + core_.quorum_version();
  return has_work_ || (core_.hints.pending_count() != 0 && has_new_data);
}

void HintedHandoff::on_peer_up(NodeId peer) {
  must_look_ = true;
  if (auto place = targets_.find(peer); place != targets_.end()) {
    place->second.next_us = 0;
    place->second.backoff_us = 0;
  }
}

void HintedHandoff::on_peer_down(NodeId peer, Now now) {
  for (const uint64_t id : items_.ids()) {
    Item* item = items_.find(id);
    if (item != nullptr &&
        std::find(item->waiting.begin(), item->waiting.end(), peer) != item->waiting.end()) {
      item_over(*item, /*has_failed=*/true, now);
    }
  }
}

uint64_t HintedHandoff::request_timeout_us() const {
  return uint64_t{core_.config.request_timeout_ms} * kUsPerMs;
}

void HintedHandoff::tick(Now now) {
  if (!core_.has_cluster() || (core_.hints.pending_count() == 0 && targets_.empty())) {
    has_work_ = false;
    return;
  }
  const double rate = static_cast<double>(core_.config.hint_bytes_per_s) /
                      std::max<uint8_t>(1, core_.config.shard_count);
  const double passed_s =
      static_cast<double>(now.mono_us - std::min(now.mono_us, budget_at_us_)) / kUsPerSecond;
  budget_bytes_ = std::min(rate * kBurstS, budget_bytes_ + rate * std::min(passed_s, 1.0));
  budget_at_us_ = now.mono_us;
  seen_version_ = core_.hints.version() + core_.quorum_version();
  must_look_ = false;
  has_work_ = false;
  std::erase_if(targets_, [this](const auto& one) {
    return !one.second.has_page && core_.hints.oldest_ms(one.first) == 0;
  });
  for (const NodeId target : core_.hints.targets()) {
    targets_.try_emplace(target);
  }
  for (auto& [whose, target] : targets_) {
    go_on(whose, target, now);
  }
}

/// Decides where to deliver the target's hints for a partition.
HintedHandoff::Destination HintedHandoff::destination_of(NodeId target, uint16_t partition,
                                                         Now now) const {
  const auto all_up = [this](const std::vector<NodeId>& nodes) {
    return !nodes.empty() && std::all_of(nodes.begin(), nodes.end(),
                                         [this](NodeId node) { return core_.is_up(node); });
  };
  if (!core_.cluster().holds(partition, target)) {
    return all_up(core_.holders(partition)) ? Destination::kToHolders : Destination::kNone;
  }
  if (core_.is_up(target)) {
    return Destination::kToTarget;
  }
  return is_old(core_.hints.oldest_ms(target), now) ? Destination::kExpiring : Destination::kNone;
}

/// Like destination_of(), but also checks the separate partitions that keyspaces have for the same
/// hash slots. Returns the first destination that is available.
HintedHandoff::Destination HintedHandoff::destination_in_any_layer(NodeId target,
                                                                   uint16_t partition,
                                                                   Now now) const {
  Destination way = Destination::kNone;
  for (uint32_t p = partition; p < core_.copies.size() && way == Destination::kNone;
       p += core_.partitions().slot_partitions()) {
    way = destination_of(target, static_cast<uint16_t>(p), now);
  }
  return way;
}

/// Returns whether a hint should go to the other replicas instead of waiting for its target. That
/// is always the case if this node is leaving or being drained.
bool HintedHandoff::is_old(uint64_t since_ms, Now now) const {
  const bool is_late = since_ms + core_.config.hint_ttl_ms < now.cluster_ms && core_.knows_time;
  return core_.is_leaving() || core_.yields || is_late;
}

std::vector<NodeId> HintedHandoff::receivers(NodeId target, uint16_t partition,
                                             Destination way) const {
  if (way == Destination::kToTarget) {
    return {target};
  }
  std::vector<NodeId> nodes = core_.holders(partition);
  std::erase_if(nodes, [&](NodeId node) { return node == target || !core_.is_up(node); });
  return nodes;
}

/// Selects the next partition in rotation that has deliverable hints. Returns false if none has.
bool HintedHandoff::choose_partition(NodeId whose, Target& target, Now now) const {
  const std::vector<uint16_t> partitions = core_.hints.partitions_of(whose);
  const auto begin =
      std::lower_bound(partitions.begin(), partitions.end(), target.partition) - partitions.begin();
  for (size_t i = 0; i < partitions.size(); ++i) {
    const uint16_t partition = partitions[(static_cast<size_t>(begin) + i) % partitions.size()];
    const Destination way = destination_in_any_layer(whose, partition, now);
    if (way == Destination::kNone) {
      continue;
    }
    if (partition != target.partition || target.is_at_begin) {
      target.partition = partition;
      target.is_at_begin = false;
      target.place.seek_to_first(partition, core_.partitions());
    }
    target.way = way;
    return true;
  }
  return false;
}

void HintedHandoff::go_on(NodeId whose, Target& target, Now now) {
  if (target.has_page) {
    has_work_ = true;
    if (now.mono_us > target.page_ends_us && !is_being_read(target, now) &&
        !is_moving(whose, now)) {
      drop_page(whose, target, now);
    }
    return;
  }
  if (now.mono_us < target.next_us) {
    has_work_ = true;
    return;
  }
  if (!choose_partition(whose, target, now)) {
    return;
  }
  has_work_ = true;
  if (budget_bytes_ > 0 && core_.budget.may_begin(BackgroundWork::kHints, now.mono_us)) {
    read_page(whose, target, now);
  }
}

bool HintedHandoff::is_being_read(const Target& target, Now now) const {
  const uint64_t progress_us =
      target.request != 0 ? core_.page_progress_us(target.request, target.page_ends_us) : 0;
  return progress_us != 0 && now.mono_us < progress_us + 4 * request_timeout_us();
}

/// Returns whether the transfer of a large hint is still making progress. Timing it out would not
/// help, because a retry would take just as long.
bool HintedHandoff::is_moving(NodeId whose, Now now) {
  for (const uint64_t id : items_.ids()) {
    const uint64_t progress_us =
        items_.find(id)->hint.ref().hint_for == whose ? core_.large.progress_us(id) : 0;
    if (progress_us != 0 && now.mono_us < progress_us + 4 * request_timeout_us()) {
      return true;
    }
  }
  return false;
}

void HintedHandoff::read_page(NodeId whose, Target& target, Now now) {
  FetchRange range = target.place.range(target.partition, ++last_read_);
  range.hint_for = whose;
  range.entries_max = kHintPageEntriesMax;
  range.bytes_max = kHintPageBytesMax;
  target.request = range.id;
  target.has_page = true;
  target.has_failed = false;
  target.items_left = 0;
  target.page_ends_us = now.mono_us + 4 * request_timeout_us();
  reads_[range.id] = whose;
  core_.ports.read_range(range, range.id);
}

void HintedHandoff::on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries,
                                  bool done, Now now) {
  const auto read = reads_.find(id);
  if (read == reads_.end()) {
    return;
  }
  const auto place = targets_.find(read->second);
  reads_.erase(read);
  if (place == targets_.end() || place->second.request != id) {
    return;
  }
  Target& target = place->second;
  target.request = 0;
  target.has_failed = !ok;
  target.page_is_last = ok && done;
  if (ok && !entries.empty()) {
    target.place.seek_after(entries.back().key);
  }
  ++target.items_left;  // The extra count keeps the page from completing during the loop.
  for (const RangeEntry& entry : entries) {
    deliver(target, entry, now);
  }
  if (--target.items_left == 0) {
    page_over(target, now);
  }
}

void HintedHandoff::deliver(Target& target, const RangeEntry& entry, Now now) {
  State state;
  if (!core_.ports.decode(entry.key, entry.record, &state)) {
    core_.quarantine(entry.key);
    return;
  }
  const HintMark mark = hint_mark(entry.key, state);
  if (!mark.is_there) {
    return;  // The hint was deleted, but the engine has not applied the delete yet.
  }
  const Destination way = core_.has_layers()
                              ? destination_of(entry.key.hint_for, entry.key.partition, now)
                              : target.way;
  if (way == Destination::kNone || (way == Destination::kExpiring && !is_old(mark.since_ms, now))) {
    target.has_skipped = true;
    return;
  }
  const Digest raw = digest(state);
  const Round clean = state.round;
  state.round = 0;
  core_.filter(entry.key, state);
  if (state.never_written()) {
    core_.erase_hint(entry.key, mark, HintRemoval::kSuperseded);
    return;
  }
  const std::vector<NodeId> nodes = receivers(entry.key.hint_for, entry.key.partition, way);
  const QuorumDefaults quorums = core_.quorum_of(core_.keyspace_of(entry.key.key));
  const uint8_t quorum = std::min(quorums.write, core_.replica_count_of(entry.key.partition));
  const size_t needed = way == Destination::kExpiring ? quorum : nodes.size();
  if (nodes.empty() || nodes.size() < needed) {
    target.has_failed = true;
    return;
  }
  Item& item = items_.make();
  item.hint.assign(entry.key);
  item.digest = raw;
  item.clean = clean;
  item.way = way;
  item.acks_missing = static_cast<uint8_t>(needed);
  ++target.items_left;
  const Value kept = core_.encode_to_keep(entry.key, state);
  const std::string_view record = kept.bytes();
  budget_bytes_ -= std::max(kMinBytesPerHint, static_cast<double>(record.size()));
  core_.budget.spend(BackgroundWork::kHints,
                     (BackgroundBudget::kBytesPerKey + record.size()) * nodes.size());
  Replicate message;
  message.id = item.id;
  message.epoch = core_.epoch(entry.key.partition);
  message.rounds.clean = clean;
  message.key = item.hint.ref();
  message.key.hint_for = 0;
  message.record = record;
  message.durability = core_.config.durability;
  message.is_repair = true;
  item.waiting.assign(nodes.begin(), nodes.end());
  const uint64_t id = item.id;
  for (const NodeId node : nodes) {
    if (node != core_.self) {
      core_.ports.send(node, message);
    }
  }
  if (std::find(nodes.begin(), nodes.end(), core_.self) != nodes.end()) {
    on_ack(core_.self, store_here(message, now), now);
  }
  if (Item* left = items_.find(id); left != nullptr && KINDRED_BUG(hint_dropped_unstored)) {
    core_.erase_hint(entry.key, mark, HintRemoval::kDelivered);
  }
}

/// Delivers a hint to the local replica. The status is kFailed if the write cannot be confirmed.
ReplicateAck HintedHandoff::store_here(const Replicate& message, Now now) {
  Replicate own = message;
  own.id = 0;
  replica_.on_replicate(core_.self, own, now);
  ReplicateAck ack;
  ack.id = message.id;
  ack.status = AckStatus::kFailed;
  State held;
  State hinted;
  if (core_.peek(message.key, &held) && core_.ports.decode(message.key, message.record, &hinted) &&
      includes(held, hinted)) {
    ack.status = AckStatus::kStored;
  } else if (message.rounds.clean < core_.admitted(message.key)) {
    ack.status = AckStatus::kUnclean;
    ack.round = core_.admitted(message.key);
  }
  return ack;
}

void HintedHandoff::on_ack(NodeId from, const ReplicateAck& ack, Now now) {
  Item* item = items_.find(ack.id);
  if (item == nullptr) {
    return;
  }
  const auto place = std::find(item->waiting.begin(), item->waiting.end(), from);
  if (place == item->waiting.end()) {
    return;
  }
  item->waiting.erase(place);
  if (ack.status == AckStatus::kStale) {
    core_.ports.request_cluster_config(from);
  }
  if (ack.status == AckStatus::kUnclean && ack.round > item->clean) {
    item->voids = ack.round;
    return received(*item, now);
  }
  const bool is_held = ack.status == AckStatus::kStored || ack.status == AckStatus::kBootstrapping;
  item->acks_missing -= is_held && item->acks_missing > 0 ? 1 : 0;
  if (item->acks_missing == 0) {
    return received(*item, now);
  }
  if (item->waiting.size() < item->acks_missing) {
    item_over(*item, /*has_failed=*/true, now);
  }
}

/// Reloads a delivered hint, so that it is deleted only if no write was added to it meanwhile.
void HintedHandoff::received(Item& item, Now now) {
  if (item.is_verifying) {
    return;
  }
  item.is_verifying = true;
  item.waiting.clear();
  State state;
  const LoadStatus status = core_.load_hint(item.hint.ref(), &state);
  if (status == LoadStatus::kPending) {
    return core_.ports.load(item.hint.ref(), item.id);
  }
  if (status == LoadStatus::kLoaded) {
    return verified(item, state, now);
  }
  item_over(item, /*has_failed=*/true, now);
}

void HintedHandoff::on_loaded(uint64_t id, LoadStatus status, const State& state, Now now) {
  Item* item = items_.find(id);
  if (item == nullptr || !item->is_verifying) {
    return;
  }
  if (core_.settle_load(item->hint.ref(), status) == LoadStatus::kLoaded) {
    return verified(*item, state, now);
  }
  item_over(*item, /*has_failed=*/true, now);
}

void HintedHandoff::verified(Item& item, const State& state, Now now) {
  const KeyRef hint = item.hint.ref();
  if (item.voids != 0 && state.is_newer_than(item.voids) && !KINDRED_BUG(newer_hint_dropped)) {
    return relabel(item, state, now);
  }
  // Delete the hint if it is unchanged. This includes a hint that was rejected for predating a
  // tombstone cleanup round. That round required this node to have no hints, so the hint had
  // already been delivered and has only reappeared from a restored backup.
  if (!state.never_written() && digest(state) == item.digest) {
    const HintRemoval why = item.voids != 0                      ? HintRemoval::kSuperseded
                            : item.way == Destination::kExpiring ? HintRemoval::kExpired
                                                                 : HintRemoval::kDelivered;
    core_.erase_hint(hint, hint_mark(hint, state), why);
  }
  item_over(item, /*has_failed=*/false, now);
}

/// Labels a rejected hint with the recipient's tombstone cleanup round, so that the next delivery
/// is accepted. This is safe because all of the hint's versions were written after that round.
void HintedHandoff::relabel(Item& item, const State& state, Now now) {
  const KeyRef hint = item.hint.ref();
  State clean = state;
  clean.round = item.voids;
  const HintMark mark = hint_mark(hint, state);
  if (core_.commit_hint(hint, mark, clean, /*record=*/{}, core_.config.durability, 0) ==
      StoreStatus::kFailed) {
    ++core_.metrics.storage_failures;  // The hint stays unchanged.
  }
  item_over(item, /*has_failed=*/true, now);  // Counting it as failed schedules a retry.
}

void HintedHandoff::item_over(Item& item, bool has_failed, Now now) {
  const auto place = targets_.find(item.hint.ref().hint_for);
  items_.free(item);
  if (place == targets_.end() || place->second.items_left == 0) {
    return;
  }
  Target& target = place->second;
  target.has_failed = target.has_failed || has_failed;
  if (--target.items_left == 0) {
    page_over(target, now);
  }
}

/// Schedules the next page, with a backoff if a delivery in this page failed.
void HintedHandoff::page_over(Target& target, Now now) {
  target.has_page = false;
  if (target.has_failed) {
    target.backoff_us = std::clamp(2 * target.backoff_us, kBackoffFirstUs, kBackoffMaxUs);
    target.next_us = now.mono_us + target.backoff_us;
  } else {
    target.backoff_us = 0;
    target.next_us = 0;
  }
  if ((target.way == Destination::kExpiring || target.has_skipped) && target.page_is_last) {
    target.next_us = std::max(target.next_us, now.mono_us + kLookAgainUs);
  }
  if (target.page_is_last) {
    ++target.partition;  // After the last partition, choose_partition() starts again at the first.
    target.is_at_begin = true;
    target.page_is_last = false;
    target.has_skipped = false;
  }
}

/// Abandons a page that has timed out.
void HintedHandoff::drop_page(NodeId whose, Target& target, Now now) {
  for (const uint64_t id : items_.ids()) {
    Item* item = items_.find(id);
    if (item != nullptr && item->hint.ref().hint_for == whose) {
      items_.free(*item);
    }
  }
  target.request = 0;
  target.items_left = 0;
  target.has_failed = true;
  page_over(target, now);
}

}  // namespace kindred
