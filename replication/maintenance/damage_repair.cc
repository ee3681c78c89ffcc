#include "replication/maintenance/damage_repair.h"

#include <algorithm>
#include <utility>

#include "replication/base/timing.h"
#include "replication/types/data_type.h"

namespace kindred::maintenance {

namespace {

constexpr uint64_t kFirstRepairRetryUs =
    timing::kUrgentResendUs;  // The delay doubles with each attempt.
constexpr uint32_t kRepairRetryDoublingsMax = 5;
/// Writes in a damaged page that no other replica has are given up only in this attempt or later,
/// which leaves time for hints to arrive.
constexpr uint32_t kPatientAttempts = 7;

}  // namespace

void DamageRepair::Listed::add(const Sibling& element) {
  sum += elements.try_emplace(element.dot, element).second ? digest_of(element.dot) : 0;
}

void DamageRepair::tick(Now now) {
  core::DamagedKeys& damage = core_.store.damage();
  const auto is_due = [&](uint64_t hash) {
    // Requests may be waiting for the first attempts, so only the later ones wait for the budget.
    return now.mono_us >= damage.find(hash)->due_us &&
           (damage.is_repairing(hash) ||
            core_.budget.may_begin(entropy::BackgroundWork::kScrubs, now.mono_us));
  };
  while (!attempt_) {
    const auto next = std::ranges::find_if(damage.wanted(), is_due);
    if (next == damage.wanted().end()) {
      return;
    }
    attempt_.emplace(Attempt{damage.find(*next)->key});
    attempts_ = damage.find(*next)->attempts;
    core_.loads.load_one(
        key(), now, [this](bool ok, const KeyRef&, const core::LocalKeyState& held, Now later) {
          on_loaded(ok, held, later);
        });
  }
}

void DamageRepair::on_loaded(bool ok, const core::LocalKeyState& held, Now now) {
  if (!ok) {
    const auto* entry = core_.store.damage().find(attempt_->key.hash());
    return entry != nullptr && entry->damage == core::Damage::kRecord
               ? begin_asking(now)
               : finish(Result::kTryAgain, now);
  }
  if (held.large == nullptr) {
    return finish(has_lost_version(held.state) ? Result::kLost : Result::kIntact, now);
  }
  // The pages of a pending write are only in the cache.
  const bool is_storing = core_.ports.is_storing(key());
  const auto stored =
      std::make_shared<pages::Inspection>(pages::Inspection{.trusts_cache = is_storing});
  const auto readable = std::make_shared<pages::Inspection>();
  const auto work = [stored, readable, own = held.large] {
    own->primary().inspect(stored.get());
    if (!stored->gaps.empty()) {
      own->primary().inspect(readable.get());  // A cached page needs no help from a peer.
    }
    own->secondary().inspect(stored.get());
  };
  const auto then = [this, stored, readable, is_storing](bool is_read, Now later) {
    core_.budget.spend(entropy::BackgroundWork::kScrubs, stored->bytes + readable->bytes);
    if (!is_read || stored->gaps.empty()) {
      return finish(is_read ? Result::kIntact : Result::kTryAgain, later);
    }
    if (is_storing && !core_.replicas.at(key().partition).is_assigned()) {
      return finish(Result::kTryAgain, later);  // The write may have failed.
    }
    core_.metrics.damaged_pages += attempts_ == 0 ? stored->gaps.size() : 0;
    for (pages::Gap& gap : readable->gaps) {
      attempt_->patches.push_back({std::move(gap)});
    }
    begin_asking(later);
  };
  attempt_->own = held.large;
  core_.page_work.run_later(key(), nullptr, work, then);
}

void DamageRepair::begin_asking(Now now) {
  const core::LocalReplica& replica = core_.replicas.at(key().partition);
  if (attempt_->own == nullptr ? !replica.is_assigned() || replica.missed_round != 0
                               : replica.state == core::ReplicaState::kNone) {
    // The partition's current replicas have copied this one, or its data is outdated.
    return discard_spare(now);
  }
  for (const NodeId node : core_.topology.holders(key().partition)) {
    if (node != core_.self) {
      attempt_->has_peers = true;
      attempt_->has_all_answers = attempt_->has_all_answers && core_.topology.is_up(node);
      if (core_.topology.is_up(node)) {
        attempt_->peers.push_back(node);
      }
    }
  }
  // The nearest peer is asked first.
  std::ranges::stable_sort(attempt_->peers, std::greater(),
                           [this](NodeId node) { return core_.topology.distance_us(node); });
  ask({}, now);
}

/// Asks for the current patch from the key `from` on, or moves on to the next patch or peer.
void DamageRepair::ask(const std::string& from, Now now) {
  Attempt& attempt = *attempt_;
  const auto then = std::bind_front(&DamageRepair::on_listed, this);
  if (attempt.own == nullptr) {
    return attempt.peers.empty() ? conclude_record(/*has_good_copy=*/false, now)
                                 : key_sync_.list(key(), attempt.peers.back(), nullptr, now, then);
  }
  if (std::ranges::all_of(attempt.patches, &Patch::is_exact)) {
    return rebuild(now);
  }
  while (!attempt.peers.empty()) {
    if (attempt.patch == attempt.patches.size()) {
      attempt.peers.pop_back();
      attempt.patch = 0;
    } else if (const Patch& patch = attempt.patches[attempt.patch]; patch.is_exact()) {
      ++attempt.patch;
    } else {
      const pages::KeyInterval range{std::max(from, patch.gap.keys.first), patch.gap.keys.end};
      return key_sync_.list(key(), attempt.peers.back(), &range, now, then);
    }
  }
  conclude_pages(now);
}

void DamageRepair::on_listed(const replica::CaughtUp& answer, Now now) {
  Attempt& attempt = *attempt_;
  core_.budget.spend(entropy::BackgroundWork::kScrubs, answer.bytes);
  attempt.has_all_answers = attempt.has_all_answers && answer.ok;
  if (attempt.own == nullptr) {
    attempt.is_damaged_elsewhere = attempt.is_damaged_elsewhere || answer.is_damaged;
    attempt.has_complete_peer = attempt.has_complete_peer || answer.counts;
    attempt.peers.pop_back();
    return answer.ok && !answer.head.never_written() ? conclude_record(/*has_good_copy=*/true, now)
                                                     : ask({}, now);
  }
  const types::Collection& own = *attempt.own;
  Patch& patch = attempt.patches[attempt.patch];
  for (const Sibling& element : answer.listed) {
    // An element that this replica has never seen was not in the page.
    if (element.type == own.type() && own.head().context.covers(element.dot) &&
        element.dot >= patch.gap.oldest &&
        patch.gap.keys.contains(types::data_type(own.type()).primary_key(element))) {
      patch.of_peer.add(element);
      patch.of_all.add(element);
    }
  }
  patch.of_peer.is_partial = patch.of_peer.is_partial || answer.is_damaged;
  patch.of_all.is_partial = patch.of_all.is_partial || answer.is_damaged;
  patch.is_known = patch.is_known || answer.head.context.covers(patch.gap.oldest);
  const bool is_newer = answer.counts && has_seen_all(answer.head, own.head());
  if (is_newer && std::ranges::count(attempt.newer_peers, attempt.peers.back()) == 0) {
    attempt.newer_peers.push_back(attempt.peers.back());
  }
  if (patch.of_peer.fills(patch.gap)) {
    patch.of_all = std::move(patch.of_peer);
  } else if (!answer.next.empty() && !patch.is_exact()) {
    return ask(answer.next, now);
  }
  patch.is_covered = patch.is_covered || (is_newer && !patch.of_peer.is_partial);
  patch.of_peer = {};
  attempt.patch = answer.ok ? attempt.patch + 1 : attempt.patches.size();
  ask({}, now);
}

/// Removes a key that this replica need not keep.
void DamageRepair::discard_spare(Now now) {
  core_.replicas.retire_actor(key().partition);
  conclude_record(/*has_good_copy=*/true, now);
}

/// Removes a corrupt record, so that the replica's bootstrap can store the key again. If the key
/// would then wrongly read as absent, it is marked as lost instead.
void DamageRepair::conclude_record(bool has_good_copy, Now now) {
  if (!core_.store.damage().contains(attempt_->key.hash()) ||
      !(has_good_copy || attempt_->has_all_answers) || !core_.storage.accepts_writes()) {
    return finish(Result::kTryAgain, now);
  }
  if (!has_good_copy && (attempt_->is_damaged_elsewhere || !attempt_->has_complete_peer)) {
    return mark_lost(now);
  }
  core_.replicas.recount(key().partition);
  finish(core_.store.discard(key()) ? Result::kRepaired : Result::kTryAgain, now);
}

/// Handles gaps whose exact contents no peer has, for example because it has applied later writes.
void DamageRepair::conclude_pages(Now now) {
  const auto give_up = [this](Now later) {
    const Attempt& attempt = *attempt_;
    const auto* entry = core_.store.damage().find(attempt.key.hash());
    if (entry == nullptr || !attempt.has_all_answers ||
        (attempt.has_peers && attempts_ + 1 < core::DamagedKeys::kQuickAttempts)) {
      return finish(Result::kTryAgain, later);
    }
    const bool is_usable = std::ranges::all_of(attempt.patches, &Patch::is_usable);
    if (attempts_ >= kPatientAttempts && (is_usable || entry->blocks_log)) {
      return rebuild(later);
    }
    finish(is_usable ? Result::kTryAgain : Result::kLost, later);
  };
  const std::vector<NodeId>& newer = attempt_->newer_peers;
  if (newer.empty()) {
    return give_up(now);
  }
  if (!core_.replicas.at(key().partition).is_assigned()) {
    return discard_spare(now);  // A handoff would have nothing to deliver.
  }
  key_sync_.replace(key(), newer[attempts_ % newer.size()], now,
                    [this, give_up](const replica::CaughtUp& result, Now later) {
                      core_.budget.spend(entropy::BackgroundWork::kScrubs, result.bytes);
                      result.ok ? finish(Result::kRepaired, later) : give_up(later);
                    });
}

/// Writes the collection into new pages, from its readable elements and the patches. That also
/// restores the branches and the second tree. If elements are missing, the key is marked as lost.
void DamageRepair::rebuild(Now now) {
  const bool is_exact = std::ranges::all_of(attempt_->patches, &Patch::is_exact);
  std::optional<Sibling> lost;
  if (!std::ranges::all_of(attempt_->patches, &Patch::is_usable)) {
    // The timestamp is as low as possible, so that a SET or DEL that waits in the log removes it.
    lost = lost_version(
        1 + std::max({core_.round_marks.stamp_floor(key().partition),
                      core_.topology.dead().up_to(key()), attempt_->own->head().floor.stamp}));
  }
  const auto patches = std::make_shared<const Patches>(std::move(attempt_->patches));
  const auto change = [patches, lost](const core::LocalKeyState& current) {
    if (current.large == nullptr) {
      return current;
    }
    State state = current.state;
    state.siblings.assign(current.large->expiry_markers().begin(),
                          current.large->expiry_markers().end());
    pages::Inspection read;
    read.visit = [&state](Sibling&& element) { state.siblings.push_back(std::move(element)); };
    current.large->primary().inspect(&read);
    for (const pages::Gap& gap : read.gaps) {
      const auto patch =
          std::ranges::find(*patches, gap.sum, [](const Patch& one) { return one.gap.sum; });
      if (patch == patches->end()) {
        throw pages::PageFault{pages::PageStatus::kFailed};
      }
      for (const auto& [dot, element] : patch->of_all.elements) {
        state.siblings.push_back(element);
      }
    }
    if (lost && !read.gaps.empty()) {
      state.context.raise(lost->dot.actor, lost->dot.stamp);
      state.siblings.push_back(*lost);
    }
    types::sort_by_dot({state.siblings.data(), state.siblings.size()});
    return core::LocalKeyState{std::move(state)};
  };
  const auto then = [this, result = lost ? Result::kLost : Result::kRepaired](
                        const core::Updated& updated, Now later) {
    finish(updated.status == StoreStatus::kFailed ? Result::kTryAgain : result, later);
  };
  if (!is_exact && !lost) {
    // The patches may hold elements that this replica had removed, and lack some that a peer has
    // overwritten. The replica must merge with the others before it counts again.
    core_.round_marks.withdraw_vote(key().partition);
    core_.replicas.lose_writes(key().partition);
    if (!core_.round_marks.store_loss(key().partition)) {
      return then({}, now);
    }
  }
  core_.loads.load_one(
      key(), now,
      [this, change, then](bool ok, const KeyRef& loaded, const core::LocalKeyState& held,
                           Now later) {
        const core::UpdateOptions options{.durability = core_.config.durability, .then = then};
        if (const auto updated =
                ok ? core_.updates.update(loaded, held, change, options, later) : core::Updated{}) {
          then(*updated, later);
        }
      });
}

Sibling DamageRepair::lost_version(Stamp stamp) {
  return {.dot = {stamp, core_.replicas.new_actor()},
          .value = {},
          .type = kTypeLost,
          .is_register = true};
}

/// Replaces a corrupt record by a lost version. That has a current timestamp, because a write that
/// is still under way may carry the floor of an old SET or DEL.
void DamageRepair::mark_lost(Now now) {
  const KeyRef lost = key();
  const Stamp stamp = core_.stamp(now, lost.partition, {}, core_.topology.dead().up_to(lost));
  if (stamp == 0 || !core_.store.discard(lost)) {
    return finish(Result::kTryAgain, now);
  }
  core_.replicas.retire_actor(lost.partition);
  core_.replicas.recount(lost.partition);
  State state;
  state.siblings.push_back(lost_version(stamp));
  state.context.raise(state.siblings.front().dot.actor, stamp);
  const StoreStatus status =
      core_.store.commit_state(lost, {}, state, core_.config.durability, /*token=*/0, now);
  finish(status == StoreStatus::kFailed ? Result::kTryAgain : Result::kLost, now);
}

void DamageRepair::finish(Result result, Now now) {
  const KeyRef repaired = key();
  core::DamagedKeys& damage = core_.store.damage();
  if (auto* entry = damage.find(repaired.hash); entry != nullptr) {
    entry->blocks_log = false;
    entry->due_us = now.mono_us +
                    (kFirstRepairRetryUs << std::min(entry->attempts++, kRepairRetryDoublingsMax));
    if (result == Result::kLost) {
      damage.set_lost(repaired);
    } else if (result != Result::kTryAgain) {
      damage.forget(repaired.hash);
    }
  }
  if (result == Result::kRepaired) {
    ++core_.metrics.damage_repairs;
    ++core_.replicas.at(repaired.partition).damage_repairs;
  }
  if (result != Result::kTryAgain) {
    core_.logs->on_key_changed(repaired);  // The leader's snapshot may refer to the old pages.
  }
  leadership_.wake_procedure(repaired.partition);
  attempt_.reset();
}

}  // namespace kindred::maintenance
