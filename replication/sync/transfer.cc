#include "replication/sync/transfer.h"

#include <algorithm>
#include <iterator>

#include "replication/base/assert.h"
#include "replication/sync/partition_sync.h"

namespace kindred::sync {

const ReasonRules& rules_of(Reason reason) {
  using core::IdKind;
  using Work = entropy::BackgroundWork;
  static constexpr ReasonRules kRules[] = {
      {IdKind::kBootstrap, Work::kTransfers, Reason::kBootstrap, 8, 24},
      {IdKind::kOwnershipHandoff, Work::kTransfers, Reason::kHandoff, 2, 16},
      {IdKind::kHandoff, Work::kHints, Reason::kHints},
      {IdKind::kExchangedKey, Work::kExchanges, Reason::kPeriodic, 4, 16},  // kLeader
      {IdKind::kExchangedKey, Work::kExchanges, Reason::kPeriodic, 4, 16},  // kRequested
      {IdKind::kExchangedKey, Work::kExchanges, Reason::kPeriodic, 4, 16},
      // These must not queue behind the other exchanges, which take more round trips.
      {IdKind::kExchangedKey, Work::kExchanges, Reason::kOutage, 8, 16},
      {IdKind::kExchangedKey, Work::kExchanges, Reason::kProbe},
  };
  static_assert(std::size(kRules) == kReasons);
  return kRules[static_cast<size_t>(reason)];
}

Transfer::Transfer(PartitionSync& owner, Reason reason, uint16_t partition, NodeId peer)
    : sync_(owner),
      core_(owner.core()),
      reason_(reason),
      partition_(partition),
      peer_(peer),
      epoch_(core_.topology.epoch(partition)),
      is_remote_(!core_.topology.sites().is_local(peer)) {}

bool Transfer::may_continue() const {
  return core_.topology.epoch(partition_) == epoch_ && core_.topology.is_up(peer_);
}

/// Every event of a transfer passes through here. A local operation may complete during the step
/// that starts it, so steps nest, and only the outermost one advances or ends the transfer.
void Transfer::run(Now now, FunctionRef<void()> step) {
  if (has_ended_) {
    return;
  }
  now_ = now;
  const bool is_nested = std::exchange(is_running_, true);
  may_continue() ? step() : finish(/*ok=*/false);
  if (is_nested) {
    return;
  }
  if (!has_ended_) {
    may_continue() ? advance() : finish(/*ok=*/false);
  }
  is_running_ = false;
  if (has_ended_) {
    scanner_.cancel();
    sync_.on_ended(shared_from_this(), now);
  }
}

void Transfer::finish(bool ok) {
  KINDRED_ASSERT(!ok || in_flight() == 0,
                 "A transfer succeeds only after all its keys are stored or acknowledged.");
  if (!std::exchange(has_ended_, true)) {
    result_.ok = ok;
  }
}

bool Transfer::take_slot() {
  wants_slot_ = slot_ == nullptr && !sync_.grant_slot(*this);
  return !wants_slot_;
}

void Transfer::spend(uint64_t bytes) {
  result_.bytes += bytes;
  core_.budget.spend(rules_of(reason_).work, bytes);
}

MessageId Transfer::next_id() {
  last_request_ = (last_request_ + 1) % (1U << kRequestBits);
  return core::counted_id(core_.config.shard_index, rules_of(reason_).ids,
                          uint64_t{number_} << kRequestBits | last_request_);
}

void Transfer::forget(MessageId id) {
  requests_.erase(requests_.lower_bound({id, 0}), requests_.lower_bound({id + 1, 0}));
}

Replicate Transfer::make_repair(const KeyRef& key, std::string_view record, const Rounds& rounds) {
  return {.id = next_id(),
          .epoch = core_.topology.epoch(key.partition),
          .rounds = rounds,
          .key = key,
          .record = record,
          .durability = core_.config.durability,
          .is_repair = true};
}

void Transfer::on_reply(NodeId from, MessageId id, const Reply& reply, Now now) {
  const auto request = requests_.extract({id, from});
  if (request.empty()) {
    return;
  }
  heard_us_ = now.mono_us;
  std::visit(
      [&](const auto& typed) {
        if (typed.status == decltype(typed.status)::kStale) {
          core_.ports.request_cluster_config(from);
        }
        // This may show that the replica has missed a cleanup round, which ends the transfer.
        if constexpr (requires { typed.rounds; }) {
          core_.round_marks.observe_commit(partition_, typed.rounds.committed);
        }
      },
      reply);
  run(now, [&] { request.mapped().handle(reply); });
}

/// Resumes a transfer that was waiting for the budget, and ends one that cannot go on.
void Transfer::tick(Now now) {
  run(now, [&] { is_late(now) ? finish(/*ok=*/false) : void(); });
}

bool Transfer::is_late(Now now) const {
  const auto is_recent = [&](uint64_t time_us) { return now.mono_us <= time_us + timeout_us_; };
  if (requests_.empty() || is_recent(heard_us_)) {
    return false;
  }
  // Congestion extends the timeout only up to a limit, because a full link drops messages.
  const uint64_t limit_us = heard_us_ + timing::kExtensionUsMax;
  if (is_remote_ && is_recent(std::min(core_.peers.busy_us(peer_), limit_us))) {
    return false;
  }
  // A large record is answered only at its end, and a retry would take just as long.
  return std::ranges::none_of(requests_, [&](const auto& one) {
    return is_recent(core_.peers.progress_us(one.first.first, one.second.key_hash, limit_us));
  });
}

void Transfer::read_page(const core::ScanOptions& options,
                         std::function<bool(core::VisitedKey&)> visitor,
                         std::function<void(bool has_ended)> then) {
  // The scanner is a member and drops its callback, so that need not keep the transfer alive.
  scanner_.read(options, now_, [this, visitor, then](const core::ScannedPage& page, Now now) {
    run(now, [&] {
      const bool has_ended = scanner_.visit(page, visitor);
      scanner_.has_failed() ? finish(/*ok=*/false) : then(has_ended);
    });
  });
}

void Transfer::receive(const KeyRef& key, std::string_view record, Round clean,
                       const Received& then) {
  core::LocalKeyState held;
  if (const LoadStatus status = core_.store.load(key, &held); status != LoadStatus::kPending) {
    return on_loaded(status == LoadStatus::kLoaded, key, held, record, clean, then);
  }
  const auto resume = [this, partition = key.partition, kept = Value::kept(record), clean, then](
                          LoadStatus status, core::KeyLoads::Keys keys,
                          std::span<core::LocalKeyState> states, Now) {
    // A split may have moved the key to a partition to which `clean` does not apply.
    const bool ok = status == LoadStatus::kLoaded && keys.front().partition == partition;
    on_loaded(ok, keys.front(), states.front(), kept.bytes(), clean, then);
  };
  core_.loads.wait({&key, 1}, awaited(resume));
}

void Transfer::on_loaded(bool ok, const KeyRef& key, const core::LocalKeyState& held,
                         std::string_view record, Round clean, const Received& then) {
  // If tombstones were removed after the sender read the record, merging it could bring deleted
  // data back. A replica that does not know the latest cleanup round cannot tell.
  const core::LocalReplica& local = core_.replicas.at(key.partition);
  if (!ok || !core_.is_admitted || !local.is_assigned() || !local.knows_round ||
      local.missed_round != 0 || clean < core_.round_marks.required_round(key)) {
    return on_merge_failed();
  }
  replica::Replica::Incoming incoming;
  const AckStatus status = sync_.replica().read(key, record, &incoming, now_);
  if (incoming.is_flushed) {
    incoming.state.clear();
  } else if (status != AckStatus::kStored) {
    return on_merge_failed();
  }
  then(key, held, incoming.state);
}

void Transfer::merge(const KeyRef& key, const core::LocalKeyState& held, const State& incoming,
                     std::function<void()> then) {
  const auto on_stored = awaited([this, next = std::move(then)](bool ok, Now) {
    if (!ok) {
      on_merge_failed();
    } else if (next) {
      next();
    }
  });
  const StoreToken token = core_.stores.next_token();
  // The write can outlive the transfer, and its effects on the replica must still be handled.
  const auto on_merged = [&shard = core_, is_late_write = reason_ != Reason::kBootstrap,
                          name = KeyHolder(key), token,
                          on_stored](const core::Updated& updated, Now now) {
    if (is_late_write && updated.before != updated.after) {
      shard.notifications.note_arrival(name.ref(), 0, now);
    }
    if (updated.status != StoreStatus::kPending) {
      return on_stored(updated.status == StoreStatus::kDone, now);
    }
    shard.stores.wait(token, [&shard, partition = name.partition(), on_stored](bool ok, Now later) {
      if (!ok) {
        ++shard.metrics.storage_failures;
        shard.replicas.retire_actor(partition);
      }
      on_stored(ok, later);
    });
  };
  core::UpdateOptions options{.durability = core_.config.durability,
                              .token = token,
                              .skips_unchanged = true,
                              .then = on_merged};
  if (const auto updated = core_.updates.merge(key, held, {incoming}, std::move(options), now_)) {
    on_merged(*updated, now_);
  }
}

}  // namespace kindred::sync
