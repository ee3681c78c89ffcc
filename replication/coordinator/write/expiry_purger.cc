#include "replication/coordinator/write/expiry_purger.h"

#include <algorithm>

#include "replication/base/assert.h"

namespace kindred::coordinator {

namespace {

constexpr size_t kPurgesMax = 64;

uint64_t last_expiry_of(const core::LocalKeyState& held, uint64_t now_ms) {
  if (held.large == nullptr) {
    return chunk_header(held.state) != nullptr
               ? 0
               : ExpiryTimes(held.state).last_passed_expiry_ms(now_ms);
  }
  return held.large->type() == kTypeChunk
             ? 0
             : held.large->expiry_times().last_passed_expiry_ms(now_ms);
}

bool is_worth_purging(const core::LocalKeyState& held, uint64_t expiry_ms) {
  constexpr size_t kBytesMin = 1024;
  constexpr size_t kBytesPerVersion = 64;
  size_t bytes = 0;
  for (const Sibling& sibling : held.state.siblings) {
    bytes += sibling.dot < floor_of_expiry(expiry_ms) ? kBytesPerVersion + sibling.value.size() : 0;
  }
  return held.large != nullptr || bytes >= kBytesMin;
}

}  // namespace

bool ExpiryPurger::reaches_every_site(uint16_t partition) const {
  std::map<core::SiteId, int> margins;
  for (const NodeId node : core_.topology.owners(partition)) {
    margins[core_.topology.sites().of(node)] += core_.topology.is_up(node) ? 1 : -1;
  }
  return std::ranges::all_of(margins, [](const auto& site) { return site.second > 0; });
}

void ExpiryPurger::consider(const KeyRef& key, const core::LocalKeyState& held, Now now) {
  // An EXPIRE that ran just before the expiry time may still be on its way to its quorum.
  const uint64_t settled_ms =
      now.cluster_ms - core_.config.request_timeout_ms - core_.config.clock_error_ms;
  const uint64_t expiry_ms = last_expiry_of(held, settled_ms);
  if (expiry_ms == 0 || !is_worth_purging(held, expiry_ms) || purges_.size() >= kPurgesMax ||
      purges_.contains(key.hash) || core_.updates.is_busy(key) ||
      !reaches_every_site(key.partition)) {
    return;
  }
  const auto peers = core_.topology.others_up(key.partition);
  if (peers.empty() || core_.topology.is_moving(key.partition)) {
    return;  // A site that is joining or leaving may hold a renewal without being among the peers.
  }
  purges_[key.hash] = {KeyHolder(key), settled_ms, core_.replicas.at(key.partition).actor,
                       peers.size()};
  for (const NodeId peer : peers) {
    key_sync_.pull(key, peer, now, std::bind_front(&ExpiryPurger::on_pulled, this, key.hash));
  }
}

void ExpiryPurger::on_pulled(uint64_t key_hash, const replica::CaughtUp& result, Now now) {
  Purge& running = purges_.at(key_hash);
  running.has_failed |= !result.ok || !result.counts;
  if (--running.pending != 0) {
    return;
  }
  const Purge purge = std::move(purges_.extract(key_hash).mapped());
  core_.loads.load_one(
      core_.topology.with_partition(purge.key.ref()), now,
      [this, purge](bool ok, const KeyRef& key, const core::LocalKeyState& held, Now later) {
        if (ok && !purge.has_failed) {
          raise_floor(purge, key, held, later);
        }
      });
}

/// The other replicas receive the new floor with the key's next write or repair. If the update
/// fails, that write starts another purge.
void ExpiryPurger::raise_floor(const Purge& purge, const KeyRef& key,
                               const core::LocalKeyState& held, Now now) {
  if (!core_.replicas.serves(key.partition) ||
      core_.replicas.at(key.partition).actor != purge.actor) {
    return;
  }
  if (const uint64_t expiry_ms = last_expiry_of(held, purge.settled_ms); expiry_ms != 0) {
    State raised;
    raised.floor = floor_of_expiry(expiry_ms);
    static_cast<void>(
        core_.updates.merge(key, held, {raised}, {.durability = core_.config.durability}, now));
  }
}

}  // namespace kindred::coordinator
