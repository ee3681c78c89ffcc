#include "replication/replica/catch_ups.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"
#include "replication/base/bytes.h"
#include "replication/base/timing.h"
#include "replication/types/data_type.h"

namespace kindred::replica {

namespace {

constexpr uint64_t kAskAgainUs = timing::kBackgroundResendUs;
// A catch-up fails if the peer is unresponsive for this long.
constexpr uint64_t kCatchUpTimeoutUs = timing::kSyncTimeoutUs;
// The maximum number of attempts. The delay between them doubles each time.
constexpr uint32_t kCatchUpTriesMax = 8;
// After this many pages, a catch-up reports progress so that waiting requests do not time out.
constexpr uint32_t kFewPages = 8;
// Received elements stay in memory until the catch-up ends, so only this many catch-ups at a time
// may transfer more than two full pages.
constexpr size_t kLongCatchUpsMax = 3;

}  // namespace

void CatchUps::add(const KeyRef& key, NodeId peer, Kind kind, Now now, Callback then,
                   std::string query) {
  const auto [found, is_new] = runs_.try_emplace({std::string(key.key), peer, kind});
  Run& run = found->second;
  std::vector<Callback>& list = is_new ? run.waiting : run.next;
  if (then || list.empty()) {
    list.push_back(std::move(then));
  }
  if (is_new) {
    run.key.assign(key);
    run.peer = peer;
    run.kind = kind;
    run.query = std::move(query);
    begin(run, now);
  }
}

void CatchUps::list(const KeyRef& key, NodeId peer, const pages::KeyInterval* range, Now now,
                    Callback then) {
  std::string query;
  if (range != nullptr) {
    ByteWriter(&query).sized(range->first);
    ByteWriter(&query).sized(range->end);
  }
  add(key, peer, Kind::kList, now, std::move(then), std::move(query));
}

void CatchUps::exchange(const KeyRef& key, NodeId peer, Await await, Now now, Callback then) {
  pull(key, peer, now,
       [this, kept = KeyHolder(key), peer, await, then = std::move(then)](const CaughtUp& pulled,
                                                                          Now later) {
         if (!pulled.ok || !pulled.is_ahead) {
           return then(pulled, later);
         }
         if (await == Await::kLocalReplica) {
           invite(kept.ref(), peer, later, nullptr);
           return then(pulled, later);
         }
         invite(kept.ref(), peer, later, [pulled, then](const CaughtUp& invited, Now at_last) {
           CaughtUp both = pulled;
           both.ok = invited.ok;
           then(both, at_last);
         });
       });
}

CatchUps::Run* CatchUps::find(uint64_t id) {
  const auto found = by_id_.find(id);
  return found == by_id_.end() ? nullptr : found->second;
}

CatchUps::Preconditions CatchUps::preconditions_of(const KeyRef& key) const {
  return {core_.replicas.at(key.partition).actor, core_.round_marks.required_round(key),
          core_.topology.dead().up_to(key)};
}

bool CatchUps::may_merge(const Run& run) const {
  const KeyRef key = key_of(run);
  return run.preconditions == preconditions_of(key) &&
         core_.replicas.at(key.partition).knows_round &&
         replica_.agreement(core_.self, key.partition, core_.topology.epoch(key.partition)) ==
             Replica::Agreement::kSame;
}

bool CatchUps::has_seen(const KeyRef& key, const State& head) {
  core::LocalKeyState held;
  return core_.store.peek(key, &held) && has_seen_all(held.state, head);
}

void CatchUps::begin(Run& run, Now now) {
  by_id_.erase(run.id);
  run.id = core::counted_id(core_.config.shard_index, core::IdKind::kCatchUp, ++counter_);
  by_id_[run.id] = &run;
  run.page = 0;
  run.heard_us = now.mono_us;
  run.record = Value();
  if (run.kind == Kind::kInvite || run.kind == Kind::kList) {
    ask(run, now);
  } else if (core_.storage.accepts_writes()) {
    load(run, now, &CatchUps::begin_walk);
  } else {
    run.phase = Run::Phase::kFailed;
  }
}

/// The callback may keep a reference to `run`, because a catch-up is never ended while it is
/// loading.
void CatchUps::load(Run& run, Now now, void (CatchUps::*then)(Run&, core::LocalKeyState&, Now)) {
  run.phase = Run::Phase::kLoading;
  const KeyRef key = key_of(run);
  loads_.load({&key, 1}, now,
              [this, &run, then](LoadStatus status, core::KeyLoads::Keys,
                                 std::span<core::LocalKeyState> held, Now later) {
                if (status == LoadStatus::kLoaded) {
                  (this->*then)(run, held.front(), later);
                } else {
                  run.phase = Run::Phase::kFailed;
                }
              });
}

/// Starts the comparison. If the local key is not a large collection, an empty hash is used until
/// the peer's first page reveals the real type.
void CatchUps::begin_walk(Run& run, core::LocalKeyState& held, Now now) {
  run.preconditions = preconditions_of(key_of(run));
  run.heard_us = now.mono_us;
  run.own = run.kind == Kind::kReplace ? nullptr : held.large;
  run.walk.emplace(run.own != nullptr ? *run.own : types::Collection(kTypeHash),
                   core_.config.difference_limits);
  advance_walk(run, nullptr, now);
}

/// Merges the page, unless it is null, and then continues with the next query or stores the result.
void CatchUps::advance_walk(Run& run, std::shared_ptr<const types::DifferencePage> page, Now now) {
  struct Step {
    types::DifferenceWalk walk;
    std::string query = {};
    bool is_valid = true;
  };
  const auto step = std::make_shared<Step>(Step{*run.walk});
  const auto work = [step, received = std::move(page)] {
    Step next{step->walk};
    next.is_valid = received == nullptr || next.walk.take(*received);
    next.query = next.is_valid && !next.walk.is_done() ? next.walk.query() : std::string();
    *step = std::move(next);
  };
  const auto then = [this, &run, step](bool ok, Now later) {
    if (!ok || !step->is_valid) {
      core_.metrics.damaged_records_received += ok ? 1 : 0;
      run.phase = Run::Phase::kFailed;
      return;
    }
    run.walk = std::move(step->walk);
    run.query = std::move(step->query);
    run.heard_us = later.mono_us;
    run.walk->is_done() ? load(run, later, &CatchUps::store) : ask_or_queue(run, later);
  };
  run.phase = Run::Phase::kLoading;
  core_.page_work.run(key_of(run), run.own, work, then, now);
}

void CatchUps::ask_or_queue(Run& run, Now now) {
  if (run.is_long || run.result.bytes < 2 * core_.config.difference_limits.bytes_max ||
      try_become_long(run)) {
    return ask(run, now);
  }
  release_snapshots(run);
  run.phase = Run::Phase::kQueued;
}

bool CatchUps::try_become_long(Run& run) {
  // Transfers from other sites leave one slot free, because a local read may be waiting for it.
  run.is_long = long_runs_ + (core_.topology.sites().is_local(run.peer) ? 0 : 1) < kLongCatchUpsMax;
  long_runs_ += run.is_long ? 1 : 0;
  return run.is_long;
}

void CatchUps::ask(Run& run, Now now) {
  const KeyRef key = key_of(run);
  const DifferenceStep step = run.kind == Kind::kInvite ? DifferenceStep::kInvite
                              : run.kind == Kind::kList ? DifferenceStep::kList
                                                        : DifferenceStep::kPage;
  DifferenceFetch fetch{run.id,   core_.topology.epoch(key.partition), key, step,
                        run.page, core_.topology.dead().up_to(key)};
  fetch.query = run.query;
  if (step == DifferenceStep::kPage && !run.walk->own().head().never_written()) {
    fetch.known = core_.ports.encode(key, run.walk->own().head());
  }
  run.phase = Run::Phase::kAsking;
  run.due_us = now.mono_us + kAskAgainUs + 2 * core_.topology.distance_us(run.peer);
  run.result.bytes += key.key.size() + fetch.known.size() + run.query.size();
  core_.ports.send(run.peer, fetch);
}

void CatchUps::release_snapshots(Run& run) {
  if (run.walk && core_.topology.is_up(run.peer)) {
    core_.ports.send(run.peer, DifferenceFetch{run.id, 0, key_of(run), DifferenceStep::kEnd});
  }
  run.walk.reset();
  run.own = nullptr;
}

/// Schedules a restart after a temporary problem, for example if the peer has a different cluster
/// configuration or is behind in tombstone cleanup.
void CatchUps::pause(Run& run, Now now) {
  if (++run.tries == kCatchUpTriesMax) {
    return end(run, /*ok=*/false, now);
  }
  release_snapshots(run);
  run.phase = Run::Phase::kPaused;
  run.due_us = now.mono_us + (core::kEpochRetryUs << run.tries) / 2;
}

void CatchUps::on_reply(NodeId from, const DifferenceReply& reply, Now now) {
  Run* run = find(reply.id);
  if (run == nullptr || run->peer != from || run->phase != Run::Phase::kAsking ||
      run->page != reply.page) {
    return;
  }
  run->heard_us = now.mono_us;
  run->result.bytes += reply.verdicts.size() + reply.record.size();
  if (reply.status == FetchStatus::kStale) {
    core_.ports.request_cluster_config(from);
  }
  run->result.is_damaged = reply.status == FetchStatus::kDamaged;
  if (reply.status == FetchStatus::kFailed || reply.status == FetchStatus::kNotOwner ||
      run->result.is_damaged) {
    return end(*run, /*ok=*/run->result.is_damaged && run->kind == Kind::kList, now);
  }
  if (reply.status != FetchStatus::kOk && reply.status != FetchStatus::kBootstrapping) {
    return pause(*run, now);
  }
  if (run->kind == Kind::kInvite) {
    return reply.status == FetchStatus::kOk ? end(*run, /*ok=*/true, now) : void();
  }
  core_.round_marks.observe_commit(key_of(*run).partition, reply.rounds.committed);
  if (run->kind == Kind::kList) {
    return take_listing(*run, reply, now);
  }
  const bool is_same_snapshot = run->page == 0 || reply.digest == run->digest;
  if (!is_same_snapshot || !may_merge(*run) || reply.rounds.clean < run->preconditions.round) {
    return pause(*run, now);
  }
  take_page(*run, reply, now);
}

void CatchUps::take_page(Run& run, const DifferenceReply& reply, Now now) {
  const KeyRef key = key_of(run);
  types::DifferencePage page{std::string(reply.verdicts), {}};
  if (!core_.ports.decode(key, reply.record, &page.listed)) {
    ++core_.metrics.damaged_records_received;
    return end(run, /*ok=*/false, now);
  }
  run.digest = reply.digest;
  run.result.counts = reply.status == FetchStatus::kOk;
  run.result.head.context = page.listed.context;
  run.result.head.floor = page.listed.floor;
  core_.clock.observe(now.cluster_ms, page.listed.highest_stamp());
  if (run.kind == Kind::kPullUnlessSeen && has_seen(key, run.result.head)) {
    return end(run, /*ok=*/true, now);
  }
  if (++run.page > kFewPages) {
    core_.large.note_progress(key.hash);
    core_.replicas.at(key.partition).pulls_until_us =
        now.mono_us + 2 * (kAskAgainUs + core_.topology.distance_us(run.peer));
  }
  if (core_.round_marks.is_reaped(key, reply.digest)) {
    // Ignore the peer's state, which all replicas have already agreed to remove.
    return load(run, now, &CatchUps::store);
  }
  if (reply.type == kTypeString) {
    run.record = Value::kept(reply.record);
    return load(run, now, &CatchUps::store);
  }
  if (reply.type != run.walk->own().type() && types::data_type(reply.type).is_collection()) {
    const bool has_asked_for_all = run.walk->own().head().never_written();
    run.walk.emplace(types::Collection(reply.type), core_.config.difference_limits);
    run.own = nullptr;
    if (!has_asked_for_all) {
      return advance_walk(run, nullptr, now);
    }
  }
  page.listed.own();
  advance_walk(run, std::make_shared<const types::DifferencePage>(std::move(page)), now);
}

void CatchUps::take_listing(Run& run, const DifferenceReply& reply, Now now) {
  const KeyRef key = key_of(run);
  CaughtUp& result = run.result;
  if (!core_.ports.decode(key, reply.record, &result.head)) {
    ++core_.metrics.damaged_records_received;
    return end(run, /*ok=*/false, now);
  }
  result.head.own();
  result.listed = std::exchange(result.head.siblings, {});
  result.counts = reply.status == FetchStatus::kOk;
  result.is_damaged = reply.verdicts.starts_with('\1');
  result.next = reply.verdicts.empty() ? "" : reply.verdicts.substr(1);
  if (reply.rounds.clean < core_.round_marks.required_round(key)) {
    result = {};  // The peer has missed a tombstone cleanup, so its data may have been deleted.
  }
  end(run, /*ok=*/true, now);
}

/// Stores the differences from all pages in one write. If only some were stored, the version vector
/// would claim to have seen the missing elements, which would then look deleted.
void CatchUps::store(Run& run, core::LocalKeyState& held, Now now) {
  if (!may_merge(run)) {
    return pause(run, now);
  }
  run.phase = Run::Phase::kStoring;
  const core::UpdateOptions options{.durability = core_.config.durability,
                                    .token = run.id,
                                    .skips_unchanged = true,
                                    .then = [this, &run](const core::Updated& updated, Now later) {
                                      on_updated(run, updated, later);
                                    }};
  const auto updated = run.kind == Kind::kReplace ? store_replaced(run, held, options, now)
                       : run.walk->is_done()      ? store_merged(run, held, options, now)
                                                  : store_record(run, held, options, now);
  if (updated) {
    on_updated(run, *updated, now);
  }
}

std::optional<core::Updated> CatchUps::store_merged(Run& run, const core::LocalKeyState& held,
                                                    core::UpdateOptions options, Now now) {
  const auto change = [merged = run.walk->merged()](const core::LocalKeyState& current) {
    const bool is_unchanged = current.large != nullptr && current.large->has_same_origin(merged);
    return is_unchanged ? core::LocalKeyState::of(merged) : current.merged_with(merged);
  };
  return core_.updates.update(key_of(run), held, change, std::move(options), now);
}

/// If the peer has seen all local writes, the result of a merge is the peer's state.
std::optional<core::Updated> CatchUps::store_replaced(Run& run, const core::LocalKeyState& held,
                                                      core::UpdateOptions options, Now now) {
  core::LocalKeyState theirs;
  if (run.walk->is_done()) {
    theirs = core::LocalKeyState::of(run.walk->merged());
  } else if (!core_.ports.decode(key_of(run), run.record.bytes(), &theirs.state)) {
    return core::Updated{};
  }
  theirs.state.own();
  const auto change = [theirs, counts = run.result.counts](const core::LocalKeyState& current) {
    if (!counts || !has_seen_all(theirs.state, current.state)) {
      throw pages::PageFault{pages::PageStatus::kFailed};
    }
    return theirs;
  };
  options.skips_unchanged = false;
  return core_.updates.update(key_of(run), held, change, std::move(options), now);
}

/// Merges the full record from a peer on which the key is not paged.
std::optional<core::Updated> CatchUps::store_record(Run& run, const core::LocalKeyState& held,
                                                    core::UpdateOptions options, Now now) {
  State incoming;
  if (!core_.ports.decode(key_of(run), run.record.bytes(), &incoming)) {
    return core::Updated{};
  }
  if (incoming.never_written()) {
    run.digest = 0;
    const Digest own = held.stats().digest;
    return core::Updated{.status = StoreStatus::kDone, .before = own, .after = own};
  }
  return core_.updates.merge(key_of(run), held, {incoming, run.record.bytes()}, std::move(options),
                             now);
}

void CatchUps::on_updated(Run& run, const core::Updated& updated, Now now) {
  if (updated.is_outdated) {
    return pause(run, now);
  }
  run.result.has_new_data = updated.after != updated.before;
  run.result.is_ahead = updated.after != run.digest;
  if (run.result.has_new_data && updated.status != StoreStatus::kFailed) {
    core_.repaired_from.emplace(key_of(run).partition, run.peer);
    core_.notifications.note_arrival(key_of(run), 0, now);
  }
  if (updated.status != StoreStatus::kPending) {
    end(run, updated.status == StoreStatus::kDone, now);
  }
}

void CatchUps::on_stored(uint64_t id, bool ok, Now now) {
  Run* run = find(id);
  if (run == nullptr) {
    return;
  }
  KINDRED_ASSERT(run->phase == Run::Phase::kStoring,
                 "Synchronising a key never restarts while the result is being stored.");
  if (!ok) {
    ++core_.metrics.storage_failures;
    core_.replicas.retire_actor(key_of(*run).partition);
  }
  end(*run, ok, now);
}

void CatchUps::end(Run& run, bool ok, Now now) {
  release_snapshots(run);
  long_runs_ -= std::exchange(run.is_long, false) ? 1 : 0;
  CaughtUp result = std::exchange(run.result, {});
  result.ok = ok;
  core_.metrics.catch_ups += ok && run.kind != Kind::kInvite && run.kind != Kind::kList ? 1 : 0;
  core_.metrics.catch_up_bytes += result.bytes;
  const std::vector<Callback> waited = std::exchange(run.waiting, std::exchange(run.next, {}));
  if (run.waiting.empty()) {
    by_id_.erase(run.id);
    runs_.erase(Name(run.key.ref().key, run.peer, run.kind));
  } else {
    run.tries = 0;
    begin(run, now);
  }
  for (const Callback& then : waited) {
    if (then) {
      then(result, now);
    }
  }
}

void CatchUps::check_timers(Run& run, Now now) {
  if (run.phase == Run::Phase::kLoading || run.phase == Run::Phase::kStoring) {
    return;
  }
  if (run.phase == Run::Phase::kFailed || !core_.topology.is_up(run.peer)) {
    return end(run, /*ok=*/false, now);
  }
  if (run.phase == Run::Phase::kQueued && try_become_long(run)) {
    return begin(run, now);
  }
  if (now.mono_us < run.due_us) {
    return;
  }
  if (run.phase == Run::Phase::kQueued) {
    run.due_us = now.mono_us + kAskAgainUs;
    return core_.large.note_progress(run.key.hash());
  }
  if (run.phase == Run::Phase::kPaused) {
    return begin(run, now);
  }
  const uint64_t progress_us =
      core_.peers.progress_us(run.id, run.key.hash(), run.heard_us + timing::kExtensionUsMax);
  if (now.mono_us >= std::max(run.heard_us, progress_us) + kCatchUpTimeoutUs) {
    end(run, /*ok=*/false, now);
  } else if (now.mono_us >= core_.peers.extended_deadline_us(run.id)) {
    ask(run, now);  // Resend the request, since no large reply is in transit.
  }
}

void CatchUps::tick(Now now) {
  std::vector<uint64_t> ids;  // Copy the ids, because catch-ups may start and end during the loop.
  ids.reserve(by_id_.size());
  for (const auto& [id, run] : by_id_) {
    ids.push_back(id);
  }
  for (const uint64_t id : ids) {
    if (Run* run = find(id); run != nullptr) {
      check_timers(*run, now);
    }
  }
}

}  // namespace kindred::replica
