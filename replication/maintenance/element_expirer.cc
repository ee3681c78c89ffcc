#include "replication/maintenance/element_expirer.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "replication/atomic/commit/participant.h"
#include "replication/base/timing.h"
#include "replication/causal/field_ttl.h"

namespace kindred::maintenance {

namespace {

constexpr uint64_t kFieldGraceMs = core::FieldExpiryQueue::kGraceMs;
/// A failed attempt is repeated after this time. Other replicas give the leader as long to act.
constexpr uint64_t kFieldRetryMs = 1000;
constexpr size_t kFieldAttemptsMax = 128;
/// Purges wait for other sites, so they must leave room for the removal of fields.
constexpr ptrdiff_t kPurgesMax = kFieldAttemptsMax / 2;

}  // namespace

bool ElementExpirer::reaches_all_replicas(uint16_t partition) const {
  return !core_.topology.is_moving(partition) &&
         core_.topology.replicas_up(partition) == core_.topology.replica_count_of(partition);
}

/// Returns whether the removals that were postponed in the partition are possible now.
bool ElementExpirer::may_resume(uint16_t partition) const {
  return reaches_all_replicas(partition) && !core_.topology.cluster().keeps_expired_data();
}

/// Returns true if there are several sites, and a majority of the replicas in each is up. A site
/// that is joining or leaving may hold a renewal without being among the replicas.
bool ElementExpirer::reaches_every_site(uint16_t partition) const {
  std::map<core::SiteId, int> margins;
  for (const NodeId node : core_.topology.owners(partition)) {
    margins[core_.topology.sites().of(node)] += core_.topology.is_up(node) ? 1 : -1;
  }
  return margins.size() > 1 && !core_.topology.is_moving(partition) &&
         std::ranges::all_of(margins, [](const auto& site) { return site.second > 0; });
}

bool ElementExpirer::active() const {
  constexpr uint64_t kSoonMs =
      timing::kSlowTickUs * 3 / 1000;  // This must exceed Shard::kSlowTickMs.
  return !attempts_.empty() || core_.field_expiries.has_due(core_.now_ms + kSoonMs) ||
         std::ranges::any_of(postponed_, std::bind_front(&ElementExpirer::may_resume, this));
}

void ElementExpirer::tick(Now now) {
  if (!has_future_work() || !core_.topology.has_cluster() || !core_.knows_time || core_.draining) {
    return;
  }
  for (size_t started = attempts_.size(); started < kFieldAttemptsMax; ++started) {
    const std::optional<KeyHolder> due = core_.field_expiries.take_due(now.cluster_ms);
    if (!due) {
      break;
    }
    // A running attempt schedules its key again when it ends.
    const KeyRef key = core_.topology.with_partition(due->ref());
    if (attempts_.try_emplace(key.hash, Attempt{KeyHolder(key)}).second) {
      core_.loads.load_one(key, now, std::bind_front(&ElementExpirer::examine, this));
    }
  }
  rescan_partitions(now);
}

void ElementExpirer::rescan_partitions(Now now) {
  // A running scan may already have passed the keys in question.
  if (tree_keeper_.active() || core_.topology.cluster().keeps_expired_data()) {
    return;
  }
  for (const uint16_t partition : core_.field_expiries.take_incomplete(now.cluster_ms)) {
    tree_keeper_.rescan(partition);
  }
  std::erase_if(postponed_, [this](uint16_t partition) {
    const bool is_ready = may_resume(partition);
    if (is_ready) {
      tree_keeper_.rescan(partition);
    }
    return is_ready;
  });
}

void ElementExpirer::examine(bool ok, const KeyRef& key, const core::LocalKeyState& held, Now now) {
  const auto is_migrating = atomic::keys_closed_for_migration(core_.topology.cluster());
  if (!ok || (is_migrating && is_migrating(key))) {
    return finish(key.hash, now.cluster_ms + kFieldRetryMs);
  }
  if (has_string_counter(held.state)) {
    return has_increments_without_ttl(held.state, now.cluster_ms)
               ? submit(attempts_.at(key.hash), now, Modification::kTidyCounters)
               : finish(key.hash, 0);
  }
  if (core_.topology.cluster().keeps_expired_data()) {
    postponed_.insert(key.partition);
    return finish(key.hash, 0);
  }
  const core::KeyStats stats = held.stats();
  const bool has_key_expired =
      stats.expiry_time_ms > kRetiredFieldMs && stats.expiry_time_ms <= now.cluster_ms;
  if (has_key_expired || !core_.topology.cluster().holds(key.partition, core_.self)) {
    return start_purge(key, held, now) ? void() : finish(key.hash, 0);
  }
  const uint64_t expiry_ms = held.large != nullptr ? held.large->field_expiries().first_ms
                                                   : ExpiryTimes(held.state).next_field_expiry_ms();
  const bool is_complete = reaches_all_replicas(key.partition);
  const uint64_t grace_ms = std::max<uint64_t>(kFieldGraceMs, 2 * core_.clock_error_ms());
  Attempt& attempt = attempts_.at(key.hash);
  attempt.until_ms = now.cluster_ms - grace_ms;
  // The indexes of a paged collection still count the elements that one site's TTL has expired.
  const uint64_t overruled_ms =
      held.large != nullptr ? held.large->expiry_times().overruled_expiry_ms() : 0;
  const bool has_retired = stats.field_expiry_ms == kRetiredFieldMs ||
                           (overruled_ms != 0 && overruled_ms <= attempt.until_ms);
  if (has_retired && !is_complete) {
    postponed_.insert(key.partition);
  }
  const bool has_expired = expiry_ms != 0 && expiry_ms <= attempt.until_ms;
  if (has_expired) {
    // If the removal is overdue, as it is without a majority, caches must not wait for it.
    core_.notifications.note_arrival(key, stamp_at_ms(expiry_ms), now);
  }
  // The purge comes first, because fields that expire continuously would otherwise starve it.
  if (start_purge(key, held, now)) {
    return;
  }
  if (!has_expired && !(has_retired && is_complete)) {
    const uint64_t next_ms = has_retired ? expiry_ms : earlier_expiry(expiry_ms, overruled_ms);
    return finish(key.hash, next_ms == 0 ? 0 : next_ms + grace_ms);
  }
  attempt.is_purge = false;
  if (!leadership_.leads(key.partition)) {
    return wait_for_leader(attempt, has_expired ? expiry_ms : kRetiredFieldMs, now);
  }
  attempt.actor = core_.replicas.at(key.partition).actor;
  attempt.may_remove = is_complete;
  return is_complete ? fetch_from_peers(attempt, now) : submit(attempt, now);
}

/// The leader normally acts by itself. However, an idle partition may have none, and either replica
/// may have missed a write, so another replica occasionally repairs the key and sends a request.
void ElementExpirer::wait_for_leader(Attempt& attempt, uint64_t expiry_ms, Now now) {
  const uint64_t overdue_ms = now.cluster_ms - expiry_ms;
  uint64_t& next_us = next_reminder_us_[attempt.key.partition()];
  if (now.mono_us < next_us) {
    return finish(attempt.key.hash(), now.cluster_ms + std::min(overdue_ms, kFieldRetryMs));
  }
  next_us = now.mono_us + kFieldRetryMs * 1000;
  attempt.until_ms -= kFieldRetryMs;
  return overdue_ms < kFieldRetryMs ? submit(attempt, now) : fetch_from_peers(attempt, now);
}

void ElementExpirer::fetch_from_peers(Attempt& attempt, Now now) {
  const auto peers = core_.topology.others_up(attempt.key.partition());
  if (peers.empty()) {
    return submit(attempt, now);
  }
  attempt.pending = peers.size();
  for (const NodeId peer : peers) {
    key_sync_.exchange(attempt.key.ref(), peer, replica::KeySync::Await::kLocalReplica, now,
                       std::bind_front(&ElementExpirer::on_fetched, this, attempt.key.hash()));
  }
}

void ElementExpirer::on_fetched(uint64_t key_hash, const replica::CaughtUp& result, Now now) {
  Attempt& attempt = attempts_.at(key_hash);
  const uint16_t partition = attempt.key.partition();
  attempt.may_remove = attempt.may_remove && result.ok && result.counts &&
                       (attempt.is_purge || leadership_.leads(partition)) &&
                       core_.replicas.at(partition).actor == attempt.actor;
  if (--attempt.pending != 0) {
    return;
  }
  if (!attempt.is_purge) {
    return submit(attempt, now);
  }
  core_.loads.load_one(core_.topology.with_partition(attempt.key.ref()), now,
                       std::bind_front(&ElementExpirer::raise_floor, this));
}

/// Returns false if the key needs no purge, or cannot have one now. An attempt purges at most once.
/// If that fails, the key's next write asks for another attempt.
bool ElementExpirer::start_purge(const KeyRef& key, const core::LocalKeyState& held, Now now) {
  Attempt& attempt = attempts_.at(key.hash);
  // An EXPIRE that ran just before the expiry time may still be on its way to its quorum.
  const uint64_t settled_ms =
      now.cluster_ms - core_.config.request_timeout_ms - core_.config.clock_error_ms;
  const auto is_purge = [](const auto& other) { return other.second.is_purge; };
  if (attempt.is_purge || core_.topology.scope_of(key) != QuorumScope::kLocal ||
      !core_.replicas.serves(key.partition) || held.purgeable_expiry_ms(settled_ms) == 0 ||
      !reaches_every_site(key.partition) ||
      std::ranges::count_if(attempts_, is_purge) >= kPurgesMax) {
    return false;
  }
  attempt.until_ms = settled_ms;
  attempt.actor = core_.replicas.at(key.partition).actor;
  attempt.is_purge = attempt.may_remove = true;
  fetch_from_peers(attempt, now);
  return true;
}

/// The other replicas receive the new floor with the key's next write or repair.
void ElementExpirer::raise_floor(bool ok, const KeyRef& key, const core::LocalKeyState& held,
                                 Now now) {
  Attempt& attempt = attempts_.at(key.hash);
  const uint64_t expiry_ms = ok ? held.purgeable_expiry_ms(attempt.until_ms) : 0;
  if (expiry_ms != 0 && attempt.may_remove && core_.replicas.serves(key.partition) &&
      core_.replicas.at(key.partition).actor == attempt.actor) {
    const auto purged = [expiry_ms](const core::LocalKeyState& current) {
      // If live counters still depend on expired records, the key's next write detaches them.
      if ((current.large == nullptr || current.large->has_counters()) &&
          !types::detach_counters(current.full_state(), expiry_ms).added.empty()) {
        return current;
      }
      State raised;
      raised.floor = floor_of_expiry(expiry_ms);
      return current.merged_with(raised);
    };
    static_cast<void>(
        core_.updates.update(key, held, purged, {.durability = core_.config.durability}, now));
  }
  // Fields may have become due meanwhile.
  attempt.may_remove = false;
  core_.loads.load_one(key, now, std::bind_front(&ElementExpirer::examine, this));
}

void ElementExpirer::submit(const Attempt& attempt, Now now, Modification change) {
  Operation removal;
  removal.kind = OpKind::kModify;
  removal.modification = change;
  removal.key = core_.topology.with_partition(attempt.key.ref());
  removal.expired_by_ms = attempt.until_ms;
  removal.flags = attempt.may_remove ? OpFlags{0} : op_flag::kOnlyRetire;
  atomic::Forwarder::Submission submission;
  submission.group = core_.topology.log_group(removal.key.partition);
  submission.message.operation = std::make_shared<const OwnedOperation>(removal);
  submission.deadline_us = core_.peers.deadline_after(now.mono_us);
  submission.may_fall_back = true;
  submission.stays_here = attempt.may_remove;  // Another leader would lack what was fetched.
  submission.then = std::bind_front(&ElementExpirer::on_reply, this, attempt.key.hash());
  leadership_.forwarder().submit(std::move(submission), now);
}

void ElementExpirer::on_reply(uint64_t key_hash, atomic::Forwarder::Result result,
                              const ExecuteReply* reply, Now now) {
  const KeyRef key = attempts_.at(key_hash).key.ref();
  if (result != atomic::Forwarder::Result::kDone || reply->outcome->code != OutcomeCode::kOk) {
    core_.notifications.note_arrival(key, 0, now);  // The fields may have been removed.
    return finish(key_hash, now.cluster_ms + kFieldRetryMs);
  }
  const auto removal = reply->outcome->detail_as<FieldRemoval>();
  if (removal.has_expired && core_.notifications.wants_expired_fields) {
    core_.notifications.expired_fields.push_back({std::string(key.key), removal.is_emptied});
  }
  finish(key_hash, now.cluster_ms + (removal.may_have_more ? 0 : kFieldGraceMs));
}

void ElementExpirer::finish(uint64_t key_hash, uint64_t next_ms) {
  const auto attempt = attempts_.extract(key_hash);
  if (next_ms != 0) {
    core_.field_expiries.schedule(attempt.mapped().key.ref(), next_ms);
  }
}

}  // namespace kindred::maintenance
