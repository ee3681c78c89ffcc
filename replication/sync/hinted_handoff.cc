#include "replication/sync/hinted_handoff.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <vector>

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

/// Delivers the next page of a lane's hints. It fails if any of them stays undelivered, but such a
/// hint does not hold up the others.
class HintedHandoff::Page final : public Transfer {
 public:
  Page(HintedHandoff& policy, NodeId target, Lane& lane)
      : Transfer(policy.sync_, Reason::kHints, lane.partition, target),
        policy_(policy),
        lane_(lane) {
    timeout_us_ =
        4 * (core_.config.request_timeout_ms * core::kUsPerMs + core_.topology.farthest_us());
    scanner_.start(core_, partition_, lane.cursor, target);
  }

 private:
  /// A hint that is being delivered.
  struct Delivery {
    MessageId id = 0;
    KeyHolder hint;
    Digest digest = 0;  // The digest of the hint as stored.
    Round clean = 0;    // The latest tombstone cleanup whose deletions the hint reflects.
    Destination destination = Destination::kNone;
    size_t acks_missing = 0;
    /// If a recipient rejected the hint because it predates a tombstone cleanup, the number of that
    /// cleanup. Otherwise 0.
    Round rejected_round = 0;

    bool is_answered() const { return acks_missing == 0 || rejected_round != 0; }
  };

  /// The target may be down, and each recipient checks the epoch of the message that it gets.
  /// A backup would miss a hint that moved between the checkpoints of its target and its holder.
  bool may_continue() const override { return !core_.logs->is_paused(); }
  void on_merge_failed() override {}

  void advance() override {
    if (!std::exchange(has_begun_, true)) {
      core::ScanOptions options{.values_wanted = true};
      options.entries_max = is_remote_                    ? kRemotePageEntriesMax
                            : core_.config.cache.evicts() ? kCacheHintPageEntriesMax
                                                          : kHintPageEntriesMax;
      options.bytes_max = is_remote_ ? kRemotePageBytesMax : options.bytes_max;
      const auto visitor = [this](core::VisitedKey& hint) {
        lane_.cursor.seek_after(hint.entry.key);
        deliver(hint.entry, hint.state);
        return true;
      };
      read_page(options, visitor, [this](bool has_ended) { lane_.page_is_last = has_ended; });
    } else if (in_flight() == 0) {
      finish(/*ok=*/undelivered_ == 0);
    }
  }

  std::vector<NodeId> recipients(uint16_t partition, Destination destination) const {
    if (destination == Destination::kToTarget) {
      return {peer_};
    }
    std::vector<NodeId> nodes = core_.topology.holders(partition);
    std::erase_if(nodes, [&](NodeId node) { return node == peer_ || !core_.topology.is_up(node); });
    return nodes;
  }

  /// Returns the W with which this site's clients write the key.
  size_t write_quorum(const KeyRef& key) const {
    const core::Topology& topology = core_.topology;
    const auto replicas = static_cast<uint8_t>(std::ranges::count_if(
        topology.owners(key.partition),
        [&](NodeId node) { return topology.is_in_scope(node, topology.scope_of(key)); }));
    return core::resolve_quorum({}, topology.quorum_of(topology.keyspace_of(key.key)), replicas,
                                replicas)
        .write.needed;
  }

  void deliver(const RangeEntry& entry, State& state) {
    const core::HintMark mark = core::hint_mark(entry.key, state);
    if (!mark.exists) {
      return;  // The hint was deleted, but the engine has not applied the delete yet.
    }
    const Destination destination = core_.topology.has_layers()
                                        ? policy_.destination_of(peer_, entry.key.partition, now_)
                                        : lane_.destination;
    if (destination == Destination::kNone ||
        (destination == Destination::kExpiring && !policy_.is_old(peer_, mark.since_ms, now_))) {
      lane_.has_skipped = true;
      return spend(entropy::BackgroundBudget::kBytesPerKey + entry.record.size());
    }
    const Digest raw = digest(state);
    const Round clean = std::exchange(state.round, 0);
    core_.topology.drop_flushed(entry.key, state);
    if (state.never_written()) {
      core_.hint_store.erase(entry.key, mark, core::HintRemoval::kSuperseded);
      return;
    }
    const std::vector<NodeId> nodes = recipients(entry.key.partition, destination);
    const size_t needed =
        destination == Destination::kExpiring ? write_quorum(entry.key) : nodes.size();
    if (nodes.empty() || nodes.size() < needed) {
      lane_.has_skipped = true;  // A backoff would delay the partitions that have enough replicas.
      return;
    }
    const Value record = core_.store.encode_owned(entry.key, state);
    policy_.budget_bytes_ -= std::max(kMinBytesPerHint, static_cast<double>(record.size()));
    if (!is_urgent_target(core_, peer_)) {
      spend((entropy::BackgroundBudget::kBytesPerKey + record.size()) * nodes.size());
    }
    Replicate message = make_repair(entry.key, record.bytes(), {.clean = clean});
    message.key.hint_for = 0;
    ++undelivered_;
    send(message, nodes,
         std::make_shared<Delivery>(
             Delivery{message.id, KeyHolder(entry.key), raw, clean, destination, needed}));
  }

  void send(const Replicate& message, std::vector<NodeId> nodes,
            const std::shared_ptr<Delivery>& delivery) {
    const bool is_for_self = std::erase(nodes, core_.self) != 0;
    for (const NodeId node : nodes) {
      expect<ReplicateAck>(message.id, node, std::bind_front(&Page::on_ack, this, delivery),
                           message.key.hash);
    }
    // With local quorums, one hint stands for all replicas of a remote site. They all receive it,
    // but only the target must acknowledge it.
    const core::Topology& topology = core_.topology;
    if (delivery->destination == Destination::kToTarget && is_remote_ &&
        topology.scope_of(message.key) == QuorumScope::kLocal) {
      for (const NodeId node : topology.write_targets(message.key.partition)) {
        if (topology.sites().of(node) == topology.sites().of(peer_) && node != peer_) {
          nodes.push_back(node);
        }
      }
    }
    core_.relay.send(nodes, message, now_);
    if (!is_for_self) {
      return;
    }
    if (const Round round = core_.round_marks.required_round(message.key);
        delivery->clean < round) {
      return on_ack(delivery, {.status = AckStatus::kUnclean, .round = round});
    }
    receive(
        message.key, message.record, delivery->clean,
        [this, delivery](const KeyRef& key, const core::LocalKeyState& held, const State& hint) {
          merge(key, held, hint, [this, delivery] { on_ack(delivery, {}); });
        });
  }

  /// Once a hint is answered, it is reloaded, so that it is deleted only if no write was added to
  /// it meanwhile.
  void on_ack(const std::shared_ptr<Delivery>& delivery, const ReplicateAck& ack) {
    if (delivery->is_answered()) {
      return;
    }
    if (ack.status == AckStatus::kUnclean && ack.round > delivery->clean) {
      delivery->rejected_round = ack.round;
    } else if (ack.status == AckStatus::kStored || ack.status == AckStatus::kBootstrapping) {
      --delivery->acks_missing;
    }
    if (delivery->is_answered()) {
      forget(delivery->id);
      const auto then = [this, delivery](bool ok, const KeyRef&, const core::LocalKeyState& held,
                                         Now) { ok ? remove(*delivery, held.state) : void(); };
      core_.loads.load_one(delivery->hint.ref(), now_, awaited(then));
    }
  }

  void remove(const Delivery& delivery, const State& state) {
    const KeyRef hint = delivery.hint.ref();
    const core::HintMark mark = core::hint_mark(hint, state);
    KINDRED_ASSERT(
        delivery.is_answered(),
        "A hint is deleted only after its recipients have stored it or rejected it as outdated.");
    if (delivery.rejected_round != 0 && state.is_newer_than(delivery.rejected_round)) {
      // The hint's label predates the recipient's last tombstone cleanup, but all its versions were
      // written after that cleanup and cannot be deleted data. Update the label and retry later.
      State relabelled = state;
      relabelled.round = delivery.rejected_round;
      if (core_.hint_store.commit(hint, mark, relabelled, /*record=*/{}, core_.config.durability,
                                  0) == StoreStatus::kFailed) {
        ++core_.metrics.storage_failures;  // The hint stays unchanged.
      }
      return;
    }
    --undelivered_;
    // Delete the hint if it is unchanged. This includes a hint that was rejected for predating a
    // tombstone cleanup. That cleanup required this node to have no hints, so the hint had already
    // been delivered and has only reappeared from a restored backup.
    if (!state.never_written() && digest(state) == delivery.digest) {
      const core::HintRemoval why = delivery.rejected_round != 0 ? core::HintRemoval::kSuperseded
                                    : delivery.destination == Destination::kExpiring
                                        ? core::HintRemoval::kExpired
                                        : core::HintRemoval::kDelivered;
      core_.hint_store.erase(hint, mark, why);
    }
  }

  HintedHandoff& policy_;
  Lane& lane_;  // It is not erased before the page has ended.
  bool has_begun_ = false;
  size_t undelivered_ = 0;
};

bool HintedHandoff::active() const {
  const bool has_new_data =
      must_rescan_ || seen_version_ != core_.hints.version() + core_.topology.quorum_version();
  return has_work_ || (core_.hints.pending_count() != 0 && has_new_data);
}

uint8_t HintedHandoff::lane_count(NodeId target) const {
  return core_.topology.sites().is_local(target) || !core_.topology.is_up(target) ? 1
                                                                                  : kRemoteLanes;
}

HintedHandoff::LaneId HintedHandoff::lane_of(NodeId target, uint16_t partition) const {
  const uint32_t slots = core_.topology.partitions().first_layer(partition);
  return {target, static_cast<uint8_t>(slots % lane_count(target))};
}

bool HintedHandoff::is_sending_to_site(uint16_t partition) const {
  return std::ranges::any_of(core_.hints.targets_in(partition), [&](NodeId node) {
    const auto lane = lanes_.find(lane_of(node, partition));
    return !core_.topology.sites().is_local(node) && core_.topology.is_up(node) &&
           core_.topology.cluster().holds(partition, node) &&
           (lane == lanes_.end() || lane->second.backoff_us <= kBackoffFirstUs);
  });
}

void HintedHandoff::hurry(NodeId target) {
  must_rescan_ = true;
  for (auto& [id, lane] : lanes_) {
    if (target == 0 || id.first == target) {
      lane.next_us = lane.next_pass_us = lane.backoff_us = 0;
    }
  }
}

void HintedHandoff::tick(Now now) {
  if (!core_.topology.has_cluster() || (core_.hints.pending_count() == 0 && lanes_.empty())) {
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
  std::erase_if(lanes_, [this](const auto& one) {
    const auto [node, lane] = one.first;
    return !one.second.has_page && (core_.hints.oldest_ms(node) == 0 || lane >= lane_count(node));
  });
  for (const NodeId target : core_.hints.targets()) {
    for (uint8_t lane = 0; lane < lane_count(target); ++lane) {
      lanes_.try_emplace({target, lane});
    }
  }
  for (auto& [id, lane] : lanes_) {
    resume(id, lane, now);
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
  if (core_.topology.is_up(target) && !core_.topology.refuses_writes(target)) {
    return Destination::kToTarget;
  }
  return is_old(target, core_.hints.oldest_ms(target), now) ? Destination::kExpiring
                                                            : Destination::kNone;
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
/// is always the case if this node is leaving or being drained, or the target refuses writes. Its
/// hints would block reaping, which may be what frees its disk.
bool HintedHandoff::is_old(NodeId target, uint64_t since_ms, Now now) const {
  const bool is_late = since_ms + core_.config.hint_ttl_ms < now.cluster_ms && core_.knows_time;
  return core_.topology.is_leaving() || core_.yields || is_late ||
         (core_.topology.is_up(target) && core_.topology.refuses_writes(target));
}

/// Selects the next partition in rotation that has deliverable hints. Returns false if none has.
bool HintedHandoff::choose_partition(const LaneId& id, Lane& lane, Now now) const {
  std::vector<uint16_t> partitions = core_.hints.partitions_of(id.first);
  std::rotate(partitions.begin(), std::ranges::lower_bound(partitions, lane.partition),
              partitions.end());
  for (const uint16_t partition : partitions) {
    if (lane_of(id.first, partition) != id) {
      continue;
    }
    lane.destination = destination_in_any_layer(id.first, partition, now);
    if (lane.destination != Destination::kNone) {
      if (std::exchange(lane.partition, partition) != partition) {
        lane.cursor = {};
      }
      return true;
    }
  }
  return false;
}

void HintedHandoff::resume(const LaneId& id, Lane& lane, Now now) {
  const NodeId target = id.first;
  // Only one page for another site starts in each tick, so that the lanes do not delay clients.
  if (lane.has_page || now.mono_us < lane.next_us ||
      (lane_count(target) > 1 && remote_page_us_ == now.mono_us)) {
    has_work_ = true;
    return;
  }
  const uint16_t position = lane.partition;
  if (!choose_partition(id, lane, now)) {
    return;
  }
  has_work_ = true;
  if (lane.partition < position && now.mono_us < lane.next_pass_us) {
    lane.next_us = lane.next_pass_us;
    return;
  }
  if (budget_bytes_ > 0 && (is_urgent_target(core_, target) ||
                            core_.budget.may_begin(entropy::BackgroundWork::kHints, now.mono_us))) {
    remote_page_us_ = core_.topology.sites().is_local(target) ? remote_page_us_ : now.mono_us;
    lane.has_page = true;
    sync_.start(std::make_shared<Page>(*this, target, lane),
                std::bind_front(&HintedHandoff::finish_page, std::ref(lane)), now);
  }
}

/// Schedules the next page of hints, with a backoff if a delivery in this page failed.
void HintedHandoff::finish_page(Lane& lane, const SyncResult& result, Now now) {
  lane.has_page = false;
  lane.backoff_us = result.ok ? 0 : std::clamp(2 * lane.backoff_us, kBackoffFirstUs, kBackoffMaxUs);
  lane.next_us = now.mono_us + lane.backoff_us;
  if (std::exchange(lane.page_is_last, false)) {
    if (std::exchange(lane.has_skipped, false) || lane.destination == Destination::kExpiring) {
      lane.next_pass_us = now.mono_us + kExpiryScanUs;
    }
    ++lane.partition;  // After the last partition, choose_partition() starts again at the first.
    lane.cursor = {};
  }
}

}  // namespace kindred::sync
