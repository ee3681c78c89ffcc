#include "replication/eviction/evictions.h"

#include <algorithm>

namespace kindred::eviction {

namespace {

constexpr size_t kEvictionsMax = 2048;
/// How long the result of an answered request may take to reach the local replica.
constexpr uint64_t kArrivalUs = 50'000;

}  // namespace

Evictions::Evictions(core::ShardCore& core, coordinator::Coordinator& coordinator,
                     Survived survived)
    : core_(core), coordinator_(coordinator), survived_(std::move(survived)) {
  coordinator_.set_internal_client(std::bind_front(&Evictions::on_reply, this));
}

bool Evictions::is_full() const {
  return running_.size() >= std::min<size_t>(kEvictionsMax, core_.config.operations_max / 4 + 1);
}

void Evictions::start(Candidate victim, Now now) {
  const ClientToken token = ++last_token_;
  if (!unchanged_.try_emplace(victim.hash, token).second) {
    return;  // The scan has found a key that is already being evicted.
  }
  freeing_bytes_ += victim.bytes;
  Operation eviction;
  eviction.kind = OpKind::kModify;
  eviction.modification = Modification::kEvict;
  eviction.flags = victim.is_string ? op_flag::kMergeable : OpFlags{0};
  eviction.expected_digest = victim.digest;
  running_[token].victim = std::move(victim);
  submit(token, std::move(eviction), now);
}

void Evictions::submit(ClientToken token, Operation operation, Now now) {
  // The key is copied, because an immediate reply would destroy the victim.
  const KeyHolder key(running_.at(token).victim.key());
  operation.key = core_.topology.with_partition(key.ref());
  coordinator_.submit({.client = token, .is_internal = true}, operation, now);
}

bool Evictions::is_unchanged(ClientToken token) const {
  const auto found = unchanged_.find(running_.at(token).victim.hash);
  return found != unchanged_.end() && found->second == token;
}

void Evictions::on_key_changed(uint64_t key_hash) {
  const auto found = unchanged_.find(key_hash);
  if (found == unchanged_.end()) {
    return;
  }
  const auto running = running_.find(found->second);
  unchanged_.erase(found);
  freeing_bytes_ -= running->second.victim.bytes;
  // The reply to the eviction is still needed, because it decides who reports the event.
  if (running->second.phase != Phase::kEvicting) {
    running_.erase(running);
  }
}

void Evictions::notify(const Candidate& victim, const Outcome& outcome) {
  core::ReplicaNotifications& notifications = core_.notifications;
  const bool is_evicted = outcome.code == OutcomeCode::kOk && outcome.applied;
  if (notifications.wants_evicted && (is_evicted || outcome.code == OutcomeCode::kNoQuorumWrite)) {
    notifications.evicted.push_back({victim.name, is_evicted});
  }
}

/// The coordinator is on the stack, so the next step is left to poll().
void Evictions::on_reply(ClientToken token, const Outcome& outcome) {
  const auto found = running_.find(token);
  if (found == running_.end()) {
    return;
  }
  Running& running = found->second;
  if (running.phase == Phase::kEvicting) {
    notify(running.victim, outcome);
  }
  if (!is_unchanged(token)) {
    running_.erase(found);
    return;
  }
  running.phase = running.phase == Phase::kEvicting ? Phase::kAnswered : Phase::kRepaired;
  due_.emplace_back(polled_us_ + kArrivalUs + core_.topology.farthest_us(), token);
}

void Evictions::advance(ClientToken token, Running& running, Now now) {
  const KeyHolder key(core_.topology.with_partition(running.victim.key()));
  if (running.phase == Phase::kAnswered) {
    running.phase = Phase::kRepairing;
    Operation read;  // A read repairs the replicas that it finds outdated.
    read.flags = op_flag::kWithoutValues;
    read.quorum.r = std::max<uint8_t>(core_.topology.replicas_up(key.partition()), 1);
    read.quorum.is_global = true;
    return submit(token, std::move(read), now);
  }
  running.phase = Phase::kLoading;
  const auto then = [this, token](bool ok, const KeyRef& loaded, const core::LocalKeyState& held,
                                  Now later) {
    if (!running_.contains(token)) {
      return;
    }
    if (!ok) {
      due_.emplace_back(later.mono_us + kArrivalUs, token);
      return;
    }
    on_key_changed(loaded.hash);
    survived_(loaded, held.stats(), later.cluster_ms);
  };
  core_.loads.load_one(key.ref(), now, then);
}

void Evictions::poll(Now now) {
  polled_us_ = now.mono_us;
  while (!due_.empty() && due_.front().first <= now.mono_us) {
    const ClientToken token = due_.front().second;
    due_.pop_front();
    if (const auto found = running_.find(token); found != running_.end()) {
      advance(token, found->second, now);
    }
  }
}

}  // namespace kindred::eviction
