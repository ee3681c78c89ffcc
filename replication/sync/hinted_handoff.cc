#include "replication/sync/hinted_handoff.h"

#include <algorithm>

#include "replication/base/assert.h"
#include "replication/core/deadlines.h"

namespace kindred::sync {

namespace {

constexpr uint32_t kHintPageEntriesMax = 64;
constexpr uint32_t kCacheHintPageEntriesMax = 512;
// The number of lanes is prime, so that the partitions of any shard spread over all of them.
constexpr uint8_t kRemoteLanes = 13;
constexpr uint32_t kRemotePageEntriesMax = 128;
constexpr uint32_t kRemotePageBytesMax = 128U << 10;
constexpr uint64_t kBackoffFirstUs = 100'000;
constexpr uint64_t kBackoffMaxUs = 10'000'000;
constexpr double kUsPerSecond = 1e6;
constexpr double kBurstS = 0.1;                // The burst allowance, in seconds of the rate limit.
constexpr double kMinBytesPerHint = 512;       // The minimum charged to the rate limit for a hint.
constexpr uint64_t kExpiryScanUs = 1'000'000;  // The interval between scans for expired hints.

/// Returns whether the target's hints bypass the background budget. They block reaping, so a cache
/// accumulates tombstones until they are delivered.
bool is_urgent_target(const core::ShardCore& core, NodeId target) {
  return core.config.cache.evicts() && core.topology.sites().is_local(target) &&
         core.topology.is_up(target);
}

}  // namespace

HintedHandoff::HintedHandoff(core::ShardCore& core, replica::Replica& replica)
    : core_(core),
      replica_(replica),
      items_(core.config.shard_index, core::IdKind::kHandoff, core.config.id_seed) {}

bool HintedHandoff::active() const {
  const bool has_new_data =
      must_rescan_ || seen_version_ != core_.hints.version() + core_.topology.quorum_version();
  return has_work_ || (core_.hints.pending_count() != 0 && has_new_data);
}

uint8_t HintedHandoff::lane_count(NodeId target) const {
  return core_.topology.sites().is_local(target) || !core_.topology.is_up(target) ? 1
                                                                                  : kRemoteLanes;
}

uint8_t HintedHandoff::lane_of(NodeId target, uint16_t partition) const {
  return static_cast<uint8_t>(core_.topology.partitions().first_layer(partition) %
                              lane_count(target));
}

bool HintedHandoff::is_sending_to_site(uint16_t partition) const {
  return std::ranges::any_of(core_.hints.targets_in(partition), [&](NodeId node) {
    const auto target = targets_.find({node, lane_of(node, partition)});
    return !core_.topology.sites().is_local(node) && core_.topology.is_up(node) &&
           core_.topology.cluster().holds(partition, node) &&
           (target == targets_.end() || target->second.backoff_us <= kBackoffFirstUs);
  });
}

void HintedHandoff::on_peer_up(NodeId peer) {
  must_rescan_ = true;
  for (auto& [id, target] : targets_) {
    if (id.first == peer) {
      target.next_us = target.next_pass_us = target.backoff_us = 0;
    }
  }
}

void HintedHandoff::on_yield() {
  must_rescan_ = true;
  for (auto& [id, target] : targets_) {
    target.next_us = target.next_pass_us = target.backoff_us = 0;
  }
}

void HintedHandoff::on_peer_down(NodeId peer, Now now) {
  for (const uint64_t id : items_.ids()) {
    Item* item = items_.find(id);
    if (item != nullptr && std::ranges::find(item->waiting, peer) != item->waiting.end()) {
      finish_item(*item, /*has_failed=*/true, now);
    }
  }
}

uint64_t HintedHandoff::page_timeout_us() const {
  return 4 * (core_.config.request_timeout_ms * core::kUsPerMs + core_.topology.farthest_us());
}

void HintedHandoff::tick(Now now) {
  if (!core_.topology.has_cluster() || (core_.hints.pending_count() == 0 && targets_.empty())) {
    has_work_ = false;
    return;
  }
  const double rate = static_cast<double>(core_.config.hint_bytes_per_s) /
                      std::max<uint8_t>(1, core_.config.shard_count);
  const double passed_s =
      static_cast<double>(now.mono_us - std::min(now.mono_us, budget_at_us_)) / kUsPerSecond;
  budget_bytes_ = std::min(rate * kBurstS, budget_bytes_ + rate * std::min(passed_s, 1.0));
  budget_at_us_ = now.mono_us;
  seen_version_ = core_.hints.version() + core_.topology.quorum_version();
  must_rescan_ = false;
  has_work_ = false;
  std::erase_if(targets_, [this](const auto& one) {
    const auto [node, lane] = one.first;
    return !one.second.has_page && (core_.hints.oldest_ms(node) == 0 || lane >= lane_count(node));
  });
  for (const NodeId target : core_.hints.targets()) {
    for (uint8_t lane = 0; lane < lane_count(target); ++lane) {
      targets_[{target, lane}].lane = lane;
    }
  }
  for (auto& [id, target] : targets_) {
    resume(id.first, target, now);
  }
}

/// Decides where to deliver the target's hints for a partition.
HintedHandoff::Destination HintedHandoff::destination_of(NodeId target, uint16_t partition,
                                                         Now now) const {
  const auto all_up = [this](const std::vector<NodeId>& nodes) {
    return !nodes.empty() &&
           std::ranges::all_of(nodes, [this](NodeId node) { return core_.topology.is_up(node); });
  };
  if (!core_.topology.cluster().holds(partition, target)) {
    return all_up(core_.topology.holders(partition)) ? Destination::kToHolders : Destination::kNone;
  }
  if (core_.topology.is_up(target)) {
    return Destination::kToTarget;
  }
  return is_old(core_.hints.oldest_ms(target), now) ? Destination::kExpiring : Destination::kNone;
}

/// Calls destination_of() for each partition that covers the same hash slots as `partition`, and
/// returns the first available destination. There are several such partitions if key patterns have
/// their own replication factors.
HintedHandoff::Destination HintedHandoff::destination_in_any_layer(NodeId target,
                                                                   uint16_t partition,
                                                                   Now now) const {
  Destination destination = Destination::kNone;
  for (uint32_t p = partition; p < core_.replicas.size() && destination == Destination::kNone;
       p += core_.topology.partitions().slot_partitions()) {
    destination = destination_of(target, static_cast<uint16_t>(p), now);
  }
  return destination;
}

/// Returns whether a hint should go to the other replicas instead of waiting for its target. That
/// is always the case if this node is leaving or being drained.
bool HintedHandoff::is_old(uint64_t since_ms, Now now) const {
  const bool is_late = since_ms + core_.config.hint_ttl_ms < now.cluster_ms && core_.knows_time;
  return core_.topology.is_leaving() || core_.yields || is_late;
}

std::vector<NodeId> HintedHandoff::receivers(NodeId target, uint16_t partition,
                                             Destination destination) const {
  if (destination == Destination::kToTarget) {
    return {target};
  }
  std::vector<NodeId> nodes = core_.topology.holders(partition);
  std::erase_if(nodes, [&](NodeId node) { return node == target || !core_.topology.is_up(node); });
  return nodes;
}

/// Selects the next partition in rotation that has deliverable hints. Returns false if none has.
bool HintedHandoff::choose_partition(NodeId target_id, Target& target, Now now) const {
  const std::vector<uint16_t> partitions = core_.hints.partitions_of(target_id);
  const auto begin =
      std::lower_bound(partitions.begin(), partitions.end(), target.partition) - partitions.begin();
  for (size_t i = 0; i < partitions.size(); ++i) {
    const uint16_t partition = partitions[(static_cast<size_t>(begin) + i) % partitions.size()];
    if (lane_of(target_id, partition) != target.lane) {
      continue;
    }
    const Destination destination = destination_in_any_layer(target_id, partition, now);
    if (destination == Destination::kNone) {
      continue;
    }
    if (partition != target.partition || target.is_at_begin) {
      target.partition = partition;
      target.is_at_begin = false;
      target.scanner.start(core_, partition, {}, target_id);
    }
    target.destination = destination;
    return true;
  }
  return false;
}

void HintedHandoff::resume(NodeId target_id, Target& target, Now now) {
  if (target.has_page) {
    has_work_ = true;
    if (now.mono_us > target.page_deadline_us && !is_being_read(target, now) &&
        !is_transferring(target_id, target, now)) {
      drop_page(target_id, target, now);
    }
    return;
  }
  // Only one batch for another site starts in each tick, so that the lanes do not delay clients.
  if (now.mono_us < target.next_us ||
      (lane_count(target_id) > 1 && remote_page_us_ == now.mono_us)) {
    has_work_ = true;
    return;
  }
  const uint16_t position = target.partition;
  if (!choose_partition(target_id, target, now)) {
    return;
  }
  has_work_ = true;
  if (target.partition < position && now.mono_us < target.next_pass_us) {
    target.next_us = target.next_pass_us;
    return;
  }
  if (budget_bytes_ > 0 && (is_urgent_target(core_, target_id) ||
                            core_.budget.may_begin(entropy::BackgroundWork::kHints, now.mono_us))) {
    read_page(target_id, target, now);
  }
}

bool HintedHandoff::is_being_read(const Target& target, Now now) const {
  const StoreToken id = target.scanner.read_id();
  const uint64_t progress_us =
      id != 0 ? core_.large_work.page_progress_us(id, target.page_deadline_us) : 0;
  return progress_us != 0 && now.mono_us < progress_us + page_timeout_us();
}

/// Returns whether the transfer of a large hint is still making progress. Timing it out would not
/// help, because a retry would take just as long.
bool HintedHandoff::is_transferring(NodeId target_id, const Target& target, Now now) {
  const uint64_t congested_us = std::min(core_.busy.reported_us(target_id),
                                         target.page_deadline_us + core::LargeWork::kKeyWorkUsMax);
  if (!core_.topology.sites().is_local(target_id) &&
      now.mono_us < congested_us + page_timeout_us()) {
    return true;
  }
  for (const uint64_t id : items_.ids()) {
    const KeyRef hint = items_.find(id)->hint.ref();
    const uint64_t key_until_us = target.page_deadline_us + core::LargeWork::kKeyWorkUsMax;
    const uint64_t progress_us =
        hint.hint_for == target_id ? core_.large_work.progress_us(id, hint.hash, key_until_us) : 0;
    if (progress_us != 0 && now.mono_us < progress_us + page_timeout_us()) {
      return true;
    }
  }
  return false;
}

void HintedHandoff::read_page(NodeId target_id, Target& target, Now now) {
  core::ScanOptions options{.values_wanted = true};
  options.entries_max =
      core_.config.cache.evicts() ? kCacheHintPageEntriesMax : kHintPageEntriesMax;
  if (!core_.topology.sites().is_local(target_id)) {
    options.entries_max = kRemotePageEntriesMax;
    options.bytes_max = kRemotePageBytesMax;
    remote_page_us_ = now.mono_us;
  }
  target.has_page = true;
  target.has_failed = false;
  target.items_left = 0;
  target.page_deadline_us = now.mono_us + page_timeout_us();
  target.scanner.read(options, now,
                      std::bind_front(&HintedHandoff::on_page, this, std::ref(target)));
}

void HintedHandoff::on_page(Target& target, const core::ScannedPage& page, Now now) {
  target.has_failed = !page.ok;
  ++target.items_left;  // The extra count prevents completion during the visit.
  target.page_is_last = target.scanner.visit(page, [&](core::VisitedKey& hint) {
    deliver(target, hint, now);
    return true;
  });
  if (--target.items_left == 0) {
    finish_page(target, now);
  }
}

void HintedHandoff::deliver(Target& target, core::VisitedKey& hint, Now now) {
  const RangeEntry& entry = hint.entry;
  State& state = hint.state;
  const core::HintMark mark = core::hint_mark(entry.key, state);
  if (!mark.exists) {
    return;  // The hint was deleted, but the engine has not applied the delete yet.
  }
  const Destination destination = core_.topology.has_layers()
                                      ? destination_of(entry.key.hint_for, entry.key.partition, now)
                                      : target.destination;
  if (destination == Destination::kNone ||
      (destination == Destination::kExpiring && !is_old(mark.since_ms, now))) {
    target.has_skipped = true;
    core_.budget.spend(entropy::BackgroundWork::kHints,
                       entropy::BackgroundBudget::kBytesPerKey + entry.record.size());
    return;
  }
  const Digest raw = digest(state);
  const Round clean = state.round;
  state.round = 0;
  core_.topology.drop_flushed(entry.key, state);
  if (state.never_written()) {
    core_.hint_store.erase(entry.key, mark, core::HintRemoval::kSuperseded);
    return;
  }
  const std::vector<NodeId> nodes = receivers(entry.key.hint_for, entry.key.partition, destination);
  const size_t needed =
      destination == Destination::kExpiring ? write_quorum(entry.key) : nodes.size();
  if (nodes.empty() || nodes.size() < needed) {
    target.has_skipped = true;  // A backoff would delay the partitions that have enough replicas.
    return;
  }
  Item& item = items_.make();
  item.hint.assign(entry.key);
  item.lane = target.lane;
  item.digest = raw;
  item.clean = clean;
  item.destination = destination;
  item.acks_missing = static_cast<uint8_t>(needed);
  ++target.items_left;
  const Value kept = core_.store.encode_owned(entry.key, state);
  const std::string_view record = kept.bytes();
  budget_bytes_ -= std::max(kMinBytesPerHint, static_cast<double>(record.size()));
  if (!is_urgent_target(core_, entry.key.hint_for)) {
    core_.budget.spend(entropy::BackgroundWork::kHints,
                       (entropy::BackgroundBudget::kBytesPerKey + record.size()) * nodes.size());
  }
  Replicate message;
  message.id = item.id;
  message.epoch = core_.topology.epoch(entry.key.partition);
  message.rounds.clean = clean;
  message.key = item.hint.ref();
  message.key.hint_for = 0;
  message.record = record;
  message.durability = core_.config.durability;
  message.is_repair = true;
  item.waiting.assign(nodes.begin(), nodes.end());
  send(item, message, now);
  if (std::ranges::find(nodes, core_.self) != nodes.end()) {
    store_here(message, now);
  }
}

/// Returns the W with which this site's clients write the key.
size_t HintedHandoff::write_quorum(const KeyRef& key) const {
  const core::Topology& topology = core_.topology;
  const bool is_global = topology.scope_of(key) == QuorumScope::kGlobal;
  const auto replicas =
      static_cast<uint8_t>(std::ranges::count_if(topology.owners(key.partition), [&](NodeId node) {
        return is_global || topology.sites().is_local(node);
      }));
  return core::resolve_quorum({}, topology.quorum_of(topology.keyspace_of(key.key)), replicas,
                              replicas)
      .write.needed;
}

/// With local quorums, one hint stands for all replicas of a remote site. They all receive it, but
/// only the target must acknowledge it.
void HintedHandoff::send(const Item& item, const Replicate& message, Now now) {
  const core::Topology& topology = core_.topology;
  const core::SiteId site = topology.sites().of(item.hint.ref().hint_for);
  const bool is_for_site = item.destination == Destination::kToTarget && site != core::kLocalSite &&
                           topology.scope_of(message.key) == QuorumScope::kLocal;
  std::vector<NodeId> nodes(item.waiting.begin(), item.waiting.end());
  std::erase(nodes, core_.self);
  for (const NodeId node : topology.write_targets(message.key.partition)) {
    if (is_for_site && topology.sites().of(node) == site && node != item.waiting.front()) {
      nodes.push_back(node);
    }
  }
  core_.relay.send(nodes, message, now);
}

/// Delivers a hint to the local replica, and acknowledges it if the key then includes it.
void HintedHandoff::store_here(const Replicate& message, Now now) {
  Replicate own = message;
  own.id = 0;
  replica_.on_replicate(core_.self, own, now);
  ReplicateAck refusal{message.id, AckStatus::kFailed};
  if (message.rounds.clean < core_.round_marks.required_round(message.key)) {
    refusal.status = AckStatus::kUnclean;
    refusal.round = core_.round_marks.required_round(message.key);
  }
  core_.loads.load_one(
      message.key, now,
      [this, refusal, record = Value::kept(message.record)](
          bool ok, const KeyRef& key, const core::LocalKeyState& local, Now later) {
        ok ? check_stored(key, local, record, refusal, later) : on_local_ack(refusal, later);
      });
}

void HintedHandoff::check_stored(const KeyRef& key, const core::LocalKeyState& local,
                                 const Value& record, const ReplicateAck& refusal, Now now) {
  State hinted;
  if (!core_.ports.decode(key, record.bytes(), &hinted)) {
    return on_local_ack(refusal, now);
  }
  const auto ack = std::make_shared<ReplicateAck>(refusal);
  if (local.large == nullptr) {
    ack->status = includes(local.state, hinted) ? AckStatus::kStored : ack->status;
    return on_local_ack(*ack, now);
  }
  hinted.own();
  core_.page_work.run(
      key, local.large,
      [ack, local, state = std::move(hinted)] {
        if (local.merged_with(state).digest() == local.digest()) {
          ack->status = AckStatus::kStored;
        }
      },
      [this, ack](bool /*ok*/, Now later) { on_local_ack(*ack, later); }, now);
}

void HintedHandoff::on_local_ack(const ReplicateAck& ack, Now now) {
  if (const Item* item = items_.find(ack.id); item != nullptr && ack.status == AckStatus::kFailed) {
    targets_[{item->hint.ref().hint_for, item->lane}].has_skipped = true;
  }
  on_ack(core_.self, ack, now);
}

void HintedHandoff::on_ack(NodeId from, const ReplicateAck& ack, Now now) {
  Item* item = items_.find(ack.id);
  if (item == nullptr) {
    return;
  }
  const auto it = std::ranges::find(item->waiting, from);
  if (it == item->waiting.end()) {
    return;
  }
  item->waiting.erase(it);
  if (ack.status == AckStatus::kStale) {
    core_.ports.request_cluster_config(from);
  }
  if (ack.status == AckStatus::kUnclean && ack.round > item->clean) {
    item->rejected_round = ack.round;
    return received(*item, now);
  }
  const bool is_stored =
      ack.status == AckStatus::kStored || ack.status == AckStatus::kBootstrapping;
  item->acks_missing -= is_stored && item->acks_missing > 0 ? 1 : 0;
  if (item->acks_missing == 0) {
    return received(*item, now);
  }
  if (item->waiting.size() < item->acks_missing) {
    // The local replica may still be merging the hint. That is no reason to back off, because the
    // next pass confirms it.
    finish_item(*item, /*has_failed=*/from != core_.self, now);
  }
}

/// Reloads a delivered hint, so that it is deleted only if no write was added to it meanwhile.
void HintedHandoff::received(Item& item, Now now) {
  KINDRED_ASSERT(!item.is_verifying, "A delivered hint is reloaded only once.");
  item.is_verifying = true;
  item.waiting.clear();
  State state;
  const LoadStatus status = core_.store.load_hint(item.hint.ref(), &state);
  if (status == LoadStatus::kPending) {
    return core_.ports.load(item.hint.ref(), item.id);
  }
  if (status == LoadStatus::kLoaded) {
    return verified(item, state, now);
  }
  finish_item(item, /*has_failed=*/true, now);
}

void HintedHandoff::on_loaded(uint64_t id, LoadStatus status, const State& state, Now now) {
  Item* item = items_.find(id);
  if (item == nullptr || !item->is_verifying) {
    return;
  }
  if (core_.store.quarantine_if_corrupt(item->hint.ref(), status) == LoadStatus::kLoaded) {
    return verified(*item, state, now);
  }
  finish_item(*item, /*has_failed=*/true, now);
}

void HintedHandoff::verified(Item& item, const State& state, Now now) {
  const KeyRef hint = item.hint.ref();
  KINDRED_ASSERT(
      item.acks_missing == 0 || item.rejected_round != 0,
      "A hint is deleted only after its recipients have stored it or rejected it as outdated.");
  if (item.rejected_round != 0 && state.is_newer_than(item.rejected_round)) {
    return relabel(item, state, now);
  }
  // Delete the hint if it is unchanged. This includes a hint that was rejected for predating a
  // tombstone cleanup. That cleanup required this node to have no hints, so the hint had already
  // been delivered and has only reappeared from a restored backup.
  if (!state.never_written() && digest(state) == item.digest) {
    const core::HintRemoval why = item.rejected_round != 0 ? core::HintRemoval::kSuperseded
                                  : item.destination == Destination::kExpiring
                                      ? core::HintRemoval::kExpired
                                      : core::HintRemoval::kDelivered;
    core_.hint_store.erase(hint, core::hint_mark(hint, state), why);
  }
  finish_item(item, /*has_failed=*/false, now);
}

/// Handles a hint that was rejected because its label predates the recipient's last tombstone
/// cleanup. All its versions were written after that cleanup and cannot be deleted data, so this
/// updates the label and retries.
void HintedHandoff::relabel(Item& item, const State& state, Now now) {
  const KeyRef hint = item.hint.ref();
  State clean = state;
  clean.round = item.rejected_round;
  const core::HintMark mark = core::hint_mark(hint, state);
  if (core_.hint_store.commit(hint, mark, clean, /*record=*/{}, core_.config.durability, 0) ==
      StoreStatus::kFailed) {
    ++core_.metrics.storage_failures;  // The hint stays unchanged.
  }
  finish_item(item, /*has_failed=*/true, now);  // Counting it as failed schedules a retry.
}

void HintedHandoff::finish_item(Item& item, bool has_failed, Now now) {
  const auto it = targets_.find({item.hint.ref().hint_for, item.lane});
  items_.free(item);
  if (it == targets_.end() || it->second.items_left == 0) {
    return;
  }
  Target& target = it->second;
  target.has_failed = target.has_failed || has_failed;
  if (--target.items_left == 0) {
    finish_page(target, now);
  }
}

/// Schedules the next batch of hints, with a backoff if a delivery in this batch failed.
void HintedHandoff::finish_page(Target& target, Now now) {
  target.has_page = false;
  const uint64_t doubled_us = std::clamp(2 * target.backoff_us, kBackoffFirstUs, kBackoffMaxUs);
  target.backoff_us = target.has_failed ? doubled_us : 0;
  target.next_us = target.has_failed ? now.mono_us + doubled_us : 0;
  if ((target.destination == Destination::kExpiring || target.has_skipped) && target.page_is_last) {
    target.next_pass_us = now.mono_us + kExpiryScanUs;
  }
  if (target.page_is_last) {
    ++target.partition;  // After the last partition, choose_partition() starts again at the first.
    target.is_at_begin = true;
    target.page_is_last = false;
    target.has_skipped = false;
  }
}

/// Abandons a batch of hints that has timed out.
void HintedHandoff::drop_page(NodeId target_id, Target& target, Now now) {
  for (const uint64_t id : items_.ids()) {
    Item* item = items_.find(id);
    if (item != nullptr && item->hint.ref().hint_for == target_id && item->lane == target.lane) {
      items_.free(*item);
    }
  }
  target.scanner.cancel();
  target.items_left = 0;
  target.has_failed = true;
  finish_page(target, now);
}

}  // namespace kindred::sync
