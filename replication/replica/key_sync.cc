#include "replication/replica/key_sync.h"

#include <algorithm>
#include <memory>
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
constexpr size_t kServedMax = 8192;
// The snapshot for a peer's catch-up is dropped if it has not been used for this long.
constexpr uint64_t kSnapshotKeptUs = 2 * kCatchUpTimeoutUs;

}  // namespace

void KeySync::add(const KeyRef& key, NodeId peer, Kind kind, Now now, Callback then,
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

void KeySync::list(const KeyRef& key, NodeId peer, const pages::KeyInterval* range, Now now,
                   Callback then) {
  std::string query;
  if (range != nullptr) {
    ByteWriter(&query).sized(range->first);
    ByteWriter(&query).sized(range->end);
  }
  add(key, peer, Kind::kList, now, std::move(then), std::move(query));
}

void KeySync::exchange(const KeyRef& key, NodeId peer, Await await, Now now, Callback then) {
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

KeySync::Run* KeySync::find(uint64_t id) {
  const auto found = by_id_.find(id);
  return found == by_id_.end() ? nullptr : found->second;
}

bool KeySync::may_merge(const Run& run) const {
  const KeyRef key = key_of(run);
  return run.preconditions == core::Preconditions::of(core_, key) &&
         core_.replicas.at(key.partition).knows_round &&
         replica_.agreement(core_.self, key.partition, core_.topology.epoch(key.partition)) ==
             Replica::Agreement::kSame;
}

void KeySync::begin(Run& run, Now now) {
  by_id_.erase(run.id);
  run.id = core::counted_id(core_.config.shard_index, core::IdKind::kCatchUp, ++counter_);
  by_id_[run.id] = &run;
  run.page = 0;
  run.heard_us = now.mono_us;
  run.record = Value();
  if (run.kind == Kind::kInvite || run.kind == Kind::kList) {
    ask(run, now);
  } else if (core_.storage.accepts_deletions()) {
    load(run, now, &KeySync::begin_walk);
  } else {
    run.phase = Run::Phase::kFailed;
  }
}

/// The callback may keep a reference to `run`, because a catch-up is never ended while it is
/// loading.
void KeySync::load(Run& run, Now now, void (KeySync::*then)(Run&, core::LocalKeyState&, Now)) {
  run.phase = Run::Phase::kLoading;
  core_.loads.load_one(
      key_of(run), now,
      [this, &run, then](bool ok, const KeyRef&, core::LocalKeyState& held, Now later) {
        if (ok) {
          (this->*then)(run, held, later);
        } else {
          run.phase = Run::Phase::kFailed;
        }
      });
}

/// Starts the comparison. If the local key is not a large collection, an empty hash is used until
/// the peer's first page reveals the real type.
void KeySync::begin_walk(Run& run, core::LocalKeyState& held, Now now) {
  run.preconditions = core::Preconditions::of(core_, key_of(run));
  run.heard_us = now.mono_us;
  run.own = run.kind == Kind::kReplace ? nullptr : held.large;
  run.walk.emplace(run.own != nullptr ? *run.own : types::Collection(kTypeHash),
                   core_.config.difference_limits);
  advance_walk(run, nullptr, now);
}

/// Merges the page, unless it is null, and then continues with the next query or stores the result.
void KeySync::advance_walk(Run& run, std::shared_ptr<const types::DifferencePage> page, Now now) {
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
    run.walk->is_done() ? load(run, later, &KeySync::store) : ask_or_queue(run, later);
  };
  run.phase = Run::Phase::kLoading;
  core_.page_work.run(key_of(run), run.own, work, then, now);
}

void KeySync::ask_or_queue(Run& run, Now now) {
  if (run.is_long || run.result.bytes < 2 * core_.config.difference_limits.bytes_max ||
      try_become_long(run)) {
    return ask(run, now);
  }
  release_snapshots(run);
  run.phase = Run::Phase::kQueued;
}

bool KeySync::try_become_long(Run& run) {
  // Transfers from other sites leave one slot free, because a local read may be waiting for it.
  run.is_long = long_runs_ + (core_.topology.sites().is_local(run.peer) ? 0 : 1) < kLongCatchUpsMax;
  long_runs_ += run.is_long ? 1 : 0;
  return run.is_long;
}

void KeySync::ask(Run& run, Now now) {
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

void KeySync::release_snapshots(Run& run) {
  if (run.walk && core_.topology.is_up(run.peer)) {
    core_.ports.send(run.peer, DifferenceFetch{run.id, 0, key_of(run), DifferenceStep::kEnd});
  }
  run.walk.reset();
  run.own = nullptr;
}

/// Schedules a restart after a temporary problem, for example if the peer has a different cluster
/// configuration or is behind in tombstone cleanup.
void KeySync::pause(Run& run, Now now) {
  if (++run.tries == kCatchUpTriesMax) {
    return end(run, /*ok=*/false, now);
  }
  release_snapshots(run);
  run.phase = Run::Phase::kPaused;
  run.due_us = now.mono_us + (core::kEpochRetryUs << run.tries) / 2;
}

void KeySync::on_reply(NodeId from, const DifferenceReply& reply, Now now) {
  Run* run = find(reply.id);
  if (run == nullptr || run->peer != from || run->phase != Run::Phase::kAsking ||
      run->page != reply.page) {
    return;
  }
  run->heard_us = now.mono_us;
  run->result.bytes += reply.verdicts.size() + reply.next_key.size() + reply.record.size();
  if (reply.status == FetchStatus::kStale) {
    core_.ports.request_cluster_config(from);
  }
  run->result.is_damaged = reply.status == FetchStatus::kDamaged;
  if (reply.status == FetchStatus::kFailed || reply.status == FetchStatus::kNotOwner ||
      run->result.is_damaged) {
    return end(*run, /*ok=*/run->result.is_damaged && run->kind == Kind::kList, now);
  }
  if (reply.status == FetchStatus::kInProgress) {
    return;
  }
  if (reply.status != FetchStatus::kOk && reply.status != FetchStatus::kBootstrapping) {
    return pause(*run, now);
  }
  if (run->kind == Kind::kInvite) {
    return end(*run, /*ok=*/reply.status == FetchStatus::kOk, now);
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

void KeySync::take_page(Run& run, const DifferenceReply& reply, Now now) {
  const KeyRef key = key_of(run);
  types::DifferencePage page{std::string(reply.verdicts), {}};
  if (!core_.store.decode_received(key, reply.record, &page.listed)) {
    return end(run, /*ok=*/false, now);
  }
  run.digest = reply.digest;
  run.result.counts = reply.status == FetchStatus::kOk;
  run.result.head.context = page.listed.context;
  run.result.head.floor = page.listed.floor;
  core_.clock.observe(now.cluster_ms, page.listed.highest_stamp());
  if (core::LocalKeyState held; run.kind == Kind::kPullUnlessSeen && core_.store.peek(key, &held) &&
                                has_seen_all(held.state, run.result.head)) {
    return end(run, /*ok=*/true, now);
  }
  if (++run.page > kFewPages) {
    core_.large.note_progress(key.hash);
    core_.replicas.at(key.partition).pulls_until_us =
        now.mono_us + 2 * (kAskAgainUs + core_.topology.distance_us(run.peer));
  }
  if (core_.round_marks.is_reaped(key, reply.digest)) {
    // Ignore the peer's state, which all replicas have already agreed to remove.
    return load(run, now, &KeySync::store);
  }
  if (reply.type == kTypeString) {
    run.record = Value::kept(reply.record);
    return load(run, now, &KeySync::store);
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

void KeySync::take_listing(Run& run, const DifferenceReply& reply, Now now) {
  const KeyRef key = key_of(run);
  CaughtUp& result = run.result;
  if (!core_.store.decode_received(key, reply.record, &result.head)) {
    return end(run, /*ok=*/false, now);
  }
  result.head.own();
  result.listed = std::exchange(result.head.siblings, {});
  result.counts = reply.status == FetchStatus::kOk;
  result.is_damaged = reply.has_gaps;
  result.next = reply.next_key;
  if (reply.rounds.clean < core_.round_marks.required_round(key)) {
    result = {};  // The peer has missed a tombstone cleanup, so its data may have been deleted.
  }
  end(run, /*ok=*/true, now);
}

/// Stores the differences from all pages in one write. If only some were stored, the version vector
/// would claim to have seen the missing elements, which would then look deleted.
void KeySync::store(Run& run, core::LocalKeyState& held, Now now) {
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

std::optional<core::Updated> KeySync::store_merged(Run& run, const core::LocalKeyState& held,
                                                   core::UpdateOptions options, Now now) {
  const auto change = [merged = run.walk->merged()](const core::LocalKeyState& current) {
    const bool is_unchanged = current.large != nullptr && current.large->has_same_origin(merged);
    return is_unchanged ? core::LocalKeyState::of(merged) : current.merged_with(merged);
  };
  return core_.updates.update(key_of(run), held, change, std::move(options), now);
}

/// If the peer has seen all local writes, the result of a merge is the peer's state.
std::optional<core::Updated> KeySync::store_replaced(Run& run, const core::LocalKeyState& held,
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
std::optional<core::Updated> KeySync::store_record(Run& run, const core::LocalKeyState& held,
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

void KeySync::on_updated(Run& run, const core::Updated& updated, Now now) {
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

void KeySync::on_stored(uint64_t id, bool ok, Now now) {
  Run* run = find(id);
  if (run == nullptr) {
    return;
  }
  KINDRED_ASSERT(run->phase == Run::Phase::kStoring,
                 "Synchronising a key never restarts while the result is being stored.");
  if (!ok) {
    core_.store.note_failed_store(key_of(*run));
  }
  end(*run, ok, now);
}

void KeySync::end(Run& run, bool ok, Now now) {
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

void KeySync::check_timers(Run& run, Now now) {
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

void KeySync::tick(Now now) {
  std::erase_if(served_, [now](const auto& one) {
    return one.second.snapshot && !one.second.is_answering &&
           now.mono_us >= one.second.asked_us + kSnapshotKeptUs;
  });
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

/// Returns true if the budget allows a push, and the state was not sent to `node` recently.
bool KeySync::may_push(uint64_t key_hash, Digest state, NodeId node, Now now) {
  constexpr uint64_t kOdd = 0x9e3779b97f4a7c15;
  const uint64_t name = (key_hash ^ state * kOdd ^ node) * kOdd;
  RecentPush& recent = recent_pushes_[(name >> 54) % recent_pushes_.size()];
  if (!core_.budget.may_begin(entropy::BackgroundWork::kReadRepair, now.mono_us) ||
      (recent.name == name && now.mono_us < recent.until_us)) {
    return false;
  }
  recent = {name, now.mono_us + kAskAgainUs};
  return true;
}

void KeySync::push(const KeyRef& key, const State& state, const Rounds& rounds,
                   const std::vector<NodeId>& nodes, Now now) {
  const auto send = [this, kept = KeyHolder(key), epoch = core_.topology.epoch(key.partition),
                     rounds, nodes, pushed = digest(state)](const Value& record, Now later) {
    const Replicate message{.epoch = epoch,
                            .rounds = rounds,
                            .key = core_.topology.with_partition(kept.ref()),
                            .record = record.bytes(),
                            .durability = core_.config.durability,
                            .is_repair = true};
    for (const NodeId node : nodes) {
      if (!may_push(kept.hash(), pushed, node, later)) {
        ++core_.metrics.read_repairs_skipped;
        continue;
      }
      core_.budget.spend(entropy::BackgroundWork::kReadRepair,
                         entropy::BackgroundBudget::kBytesPerKey + record.size());
      ++core_.metrics.read_repairs;
      node == core_.self ? replica_.on_replicate(node, message, later)
                         : core_.ports.send(node, message);
    }
  };
  if (!core_.store.is_slow_to_encode(key, state) || !core_.large.has_background_threads()) {
    return send(core_.store.encode_owned(key, state), now);
  }
  // Only one large state is encoded at a time, because encoding doubles its memory use.
  if (std::exchange(is_encoding_push_, true)) {
    core_.metrics.read_repairs_skipped += nodes.size();
    return;
  }
  core::encode_later(core_, key.hash, state, [this, send](const Value& record, Now later) {
    is_encoding_push_ = false;
    send(record, later);
  });
}

// The following functions answer other nodes. They return pages of differences from a snapshot of
// the collection, and pull a key from a peer on request.

void KeySync::send_status(NodeId to, const DifferenceFetch& message, FetchStatus status) {
  core_.ports.send(to, DifferenceReply{.id = message.id, .status = status, .page = message.page});
}

/// Returns kOk if the local replica can serve the request, and otherwise the reason why not. A
/// replica that is being handed off still serves pages, so that the new replicas can fetch its
/// data.
FetchStatus KeySync::check(NodeId from, const DifferenceFetch& message) const {
  if (!core_.topology.has_cluster()) {
    return FetchStatus::kNotOwner;
  }
  const core::LocalReplica& replica = core_.replicas.at(message.key.partition);
  const auto agreed = replica_.agreement(from, message.key.partition, message.epoch);
  const bool hands_out = agreed == Replica::Agreement::kNotHeld && replica.missed_round == 0 &&
                         replica.state == core::ReplicaState::kHandingOff &&
                         message.part == DifferenceStep::kPage;
  if (agreed != Replica::Agreement::kSame && !hands_out) {
    return Replica::fetch_status(agreed);
  }
  const Stamp dead_up_to = core_.topology.dead().up_to(message.key);
  if (message.dead_up_to > dead_up_to) {
    core_.ports.request_cluster_config(from);
    return FetchStatus::kBehind;
  }
  return message.dead_up_to < dead_up_to ? FetchStatus::kStale : FetchStatus::kOk;
}

void KeySync::on_fetch(NodeId from, const DifferenceFetch& message, Now now) {
  const Requester requester(from, message.id);
  if (message.part == DifferenceStep::kEnd) {
    served_.erase(requester);
    return;
  }
  if (const FetchStatus status = check(from, message); status != FetchStatus::kOk) {
    return send_status(from, message, status);
  }
  if (const auto known = served_.find(requester); known != served_.end()) {
    if (known->second.snapshot) {
      answer(from, message, known->second, now);
    } else if (message.part == DifferenceStep::kInvite) {
      send_status(from, message, FetchStatus::kInProgress);
    }
    return;
  }
  if (served_.size() >= kServedMax) {
    return send_status(from, message, FetchStatus::kOverloaded);
  }
  served_.try_emplace(requester);
  if (message.part != DifferenceStep::kInvite) {
    return serve(from, message, now);
  }
  pull(message.key, from, now, [this, requester](const CaughtUp& result, Now) {
    served_.erase(requester);
    const FetchStatus status = result.ok ? FetchStatus::kOk : FetchStatus::kFailed;
    core_.ports.send(requester.first, DifferenceReply{.id = requester.second, .status = status});
  });
}

void KeySync::serve(NodeId from, const DifferenceFetch& message, Now now) {
  const auto then = [this, from, message, known = std::string(message.known),
                     query = std::string(message.query)](
                        bool ok, const KeyRef& key, const core::LocalKeyState& held, Now later) {
    DifferenceFetch asked = message;
    asked.key = key;
    asked.known = known;
    asked.query = query;
    served_.erase({from, asked.id});
    const auto* entry = core_.store.damage().find(key.hash);
    const bool is_corrupt = entry != nullptr && entry->damage == core::Damage::kRecord;
    // The stored state is stale if the disk refuses the key's committed log entries.
    const bool is_complete =
        ok && (asked.part != DifferenceStep::kPage || !core_.store.is_stranded(key));
    const FetchStatus status = is_complete  ? check(from, asked)
                               : is_corrupt ? FetchStatus::kDamaged
                                            : FetchStatus::kFailed;
    status == FetchStatus::kOk ? answer_first(from, asked, held, later)
                               : send_status(from, asked, status);
  };
  core_.loads.load_one(message.key, now, then);
}

void KeySync::answer_first(NodeId from, const DifferenceFetch& message,
                           const core::LocalKeyState& held, Now now) {
  const uint16_t partition = message.key.partition;
  const bool counts = core_.replicas.at(partition).state == core::ReplicaState::kBootstrapped;
  DifferenceReply reply{.id = message.id,
                        .rounds = core_.round_marks.rounds(partition),
                        .status = counts ? FetchStatus::kOk : FetchStatus::kBootstrapping,
                        .page = message.page,
                        .digest = held.digest()};
  const bool is_listing = message.part == DifferenceStep::kList;
  if (is_listing && message.query.empty()) {
    State head;
    head.context = held.state.context;
    head.floor = held.state.floor;
    reply.record = core_.ports.encode(message.key, head);
    return core_.ports.send(from, reply);
  }
  if (held.large == nullptr) {
    if (!held.state.never_written()) {
      reply.record = core_.ports.encode(message.key, held.state);
    }
    return core_.ports.send(from, reply);
  }
  if (is_listing) {
    return answer_list(from, message, held.large, reply);
  }
  reply.type = held.large->type();
  Served& served = served_[{from, message.id}];
  served.snapshot = held.large;
  served.reply = reply;
  answer(from, message, served, now);
}

void KeySync::answer_list(NodeId from, const DifferenceFetch& message,
                          const core::SharedCollection& all, DifferenceReply reply) {
  ByteReader reader(message.query);
  const pages::KeyInterval range{std::string(reader.sized()), std::string(reader.sized())};
  if (!reader.ok()) {
    ++core_.metrics.damaged_records_received;
    return send_status(from, message, FetchStatus::kFailed);
  }
  const auto page = std::make_shared<std::optional<types::DifferencePage>>();
  const auto work = [page, all, range, bytes_max = core_.config.difference_limits.bytes_max] {
    State listed = all->head();
    pages::Inspection read{.range = range, .bytes_max = bytes_max};
    read.visit = [&listed](Sibling&& element) { listed.siblings.push_back(std::move(element)); };
    all->primary().inspect(&read);
    types::sort_by_dot({listed.siblings.data(), listed.siblings.size()});
    *page = types::DifferencePage{{}, std::move(listed), !read.gaps.empty(), read.next};
  };
  const auto then = [this, page, from, reply, key = KeyHolder(message.key)](bool ok, Now now) {
    served_.erase({from, reply.id});
    // A lost key is left out, or its replicas would keep prompting each other to try again.
    if (ok && (*page)->has_gaps && !core_.store.damage().contains(key.hash())) {
      core_.store.damage().report(key.ref(), core::Damage::kPages);
    }
    send_page(from, reply, key.ref(), *page, now);
  };
  served_.try_emplace({from, message.id});
  core_.page_work.run_later(message.key, all, work, then);
}

void KeySync::answer(NodeId from, const DifferenceFetch& message, Served& served, Now now) {
  if (served.is_answering) {
    return;
  }
  served.asked_us = now.mono_us;
  State known;
  if (!core_.store.decode_received(message.key, message.known, &known)) {
    return send_status(from, message, FetchStatus::kFailed);
  }
  served.is_answering = true;
  served.reply.page = message.page;
  const auto page = std::make_shared<std::optional<types::DifferencePage>>();
  core_.page_work.run(
      message.key, served.snapshot,
      [page, snapshot = served.snapshot, context = std::move(known.context),
       query = std::string(message.query), limits = core_.config.difference_limits] {
        *page = types::answer_difference(*snapshot, context, query, limits);
      },
      [this, page, from, reply = served.reply, key = KeyHolder(message.key)](bool ok, Now later) {
        core_.metrics.damaged_records_received += ok && !page->has_value() ? 1 : 0;
        send_page(from, reply, key.ref(), *page, later);
      },
      now);
}

void KeySync::send_page(NodeId to, DifferenceReply reply, const KeyRef& key,
                        const std::optional<types::DifferencePage>& page, Now now) {
  if (const auto served = served_.find({to, reply.id}); served != served_.end()) {
    served->second.is_answering = false;
    served->second.asked_us = now.mono_us;
  }
  if (!page) {
    reply.status = FetchStatus::kFailed;
    return core_.ports.send(to, reply);
  }
  reply.has_gaps = page->has_gaps;
  auto send = [this, to, reply, next_key = page->next_key,
               verdicts = page->verdicts](std::string_view record) mutable {
    reply.next_key = next_key;
    reply.verdicts = verdicts;
    reply.record = record;
    core_.ports.send(to, reply);
  };
  if (!core_.store.is_slow_to_encode(key, page->listed)) {
    return send(core_.ports.encode(key, page->listed));
  }
  core::encode_later(core_, key.hash, page->listed,
                     [send](const Value& record, Now) mutable { send(record.bytes()); });
}

}  // namespace kindred::replica
