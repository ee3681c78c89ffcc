#include "replication/atomic/sites/site_writes.h"

#include "replication/atomic/sites/site_rules.h"
#include "replication/atomic/sites/version_queries.h"

namespace kindred::atomic {

bool MergedChanges::includes(std::span<const ChangeSummary> summaries, const KeyRef& key, Now now) {
  bool has_all = !summaries.empty();
  for (const ChangeSummary& summary : summaries) {
    if (summary.node == context_.core.self) {
      continue;
    }
    if (!context_.core.topology.cluster().holds(key.partition, summary.node)) {
      return false;
    }
    Peer& peer = peers_[{key.partition, summary.node}];
    if (peer.actor != summary.actor ||
        !ChangeCounter::is_unchanged_since(summary, key.hash, peer.count)) {
      has_all = false;
      merge(key.partition, summary, peer, now);
    }
  }
  return has_all;
}

void MergedChanges::merge(uint16_t partition, const ChangeSummary& summary, Peer& peer, Now now) {
  constexpr uint64_t kIntervalUs = 1'000'000;
  if (peer.is_merging || now.mono_us < peer.merge_at_us) {
    return;
  }
  peer.is_merging = true;
  peer.merge_at_us = now.mono_us + kIntervalUs;
  const auto then = [&peer, actor = summary.actor, count = summary.count](bool ok) {
    peer.is_merging = false;
    if (ok) {
      peer.actor = actor;
      peer.count = count;
    }
  };
  context_.exchange(partition, summary.node, now, guard_(then));
}

SiteWrites::Status SiteWrites::obtain(const KeyRef& key, Now now) {
  const auto [found, is_new] = keys_.try_emplace(std::string(key.key), Status::kWaiting);
  Status& status = found->second;
  if (!is_new) {
    return status;
  }
  if (const KeyVersion* version = find_version(*view_, key); version != nullptr) {
    await(*version, context_.core.topology.log_group(key.partition), status, now);
  } else if (!has_local_quorums(context_.core.topology, key) ||
             (key.partition == summarised_ && merged_.includes(view_->changes, key, now))) {
    status = Status::kStored;
  } else {
    ask_site(key, status, now);
  }
  return status;
}

void SiteWrites::ask_site(const KeyRef& key, Status& status, Now now) {
  const auto then = [this, &status, group = context_.core.topology.log_group(key.partition)](
                        const std::shared_ptr<const SiteView>& found, Now later) {
    if (found != nullptr) {
      return await(found->keys.front(), group, status, later);
    }
    status = Status::kFailed;
    context_.wake(group);
  };
  context_.version_queries.survey(key.partition, view_->client, {KeyVersion{KeyHolder(key)}},
                                  /*wants_changes=*/false, guard_(then), now);
}

void SiteWrites::await(const KeyVersion& version, uint16_t group, Status& status, Now now) {
  const auto then = [this, &status, group](bool ok, Now) {
    status = ok ? Status::kStored : Status::kFailed;
    context_.wake(group);
  };
  context_.key_checks.await(version, KeyChecks::Until::kVisible, guard_(then), now);
}

void ReadDurability::add(const KeyRef& key, CausalContext writes) {
  if (!open_.empty() && open_.back().key.ref().key == key.key) {
    open_.pop_back();  // The later read of the key includes the earlier one.
  }
  open_.push_back({KeyHolder(key), std::move(writes), context_.core.self});
}

uint64_t ReadDurability::seal(Now now) {
  if (!open_.empty()) {
    pending_.emplace(++last_batch_, std::exchange(open_, {}));
    secure(last_batch_, now);
  }
  return last_batch_;
}

/// A failed attempt is repeated for as long as the term lasts. The requests have their own
/// timeouts.
void ReadDurability::secure(uint64_t batch, Now now) {
  const auto then = [this, batch](const std::shared_ptr<const SiteView>& result, Now later) {
    if (result == nullptr) {
      return secure(batch, later);
    }
    pending_.erase(batch);
    context_.wake(log_.group());
  };
  context_.version_queries.secure(log_.group(), log_.promise().term, pending_.at(batch),
                                  guard_(then), now);
}

}  // namespace kindred::atomic
