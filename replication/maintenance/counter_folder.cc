#include "replication/maintenance/counter_folder.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace kindred::maintenance {

bool CounterFolder::has_room() const {
  constexpr long kFoldsMax = 256;
  return tickets_.use_count() <= kFoldsMax;
}

void CounterFolder::share(std::span<const Candidate> keys, Now now, Done done) {
  struct Progress {
    Done done;
    size_t pending = 1;
    bool ok = true;
  };
  const auto progress = std::make_shared<Progress>(Progress{std::move(done)});
  const auto count = [progress](bool ok, Now later) {
    progress->ok = progress->ok && ok;
    if (--progress->pending == 0) {
      progress->done(progress->ok, later);
    }
  };
  for (const Candidate& candidate : keys) {
    for (const NodeId peer : core_.topology.owners(candidate.key.partition())) {
      if (peer != core_.self) {
        ++progress->pending;
        key_sync_.exchange(candidate.key.ref(), peer, replica::KeySync::Await::kBothReplicas, now,
                           [this, count](const replica::CaughtUp& result, Now later) {
                             core_.budget.spend(entropy::BackgroundWork::kReaping, result.bytes);
                             count(result.ok && result.counts, later);
                           });
      }
    }
  }
  count(true, now);
}

void CounterFolder::fold(const Candidate& key, std::span<const ActorId> in_use, uint64_t since_ms,
                         Now now) {
  const uint16_t partition = key.key.partition();
  const auto fold = std::make_shared<Fold>(
      Fold{key, {}, core_.topology.epoch(partition), core_.replicas.at(partition).actor, tickets_});
  StableWrites& stable = fold->request.stable;
  stable = {key.seen, {in_use.begin(), in_use.end()}, since_ms};
  std::ranges::transform(in_use, std::back_inserter(stable.in_use), log_actor_of);
  share({&key, 1}, now, [this, fold](bool ok, Now later) {
    if (ok) {
      on_gathered(fold, later);
    }
  });
}

/// The leader may be another replica, so what has been gathered here is shared once more.
void CounterFolder::on_gathered(const SharedFold& fold, Now now) {
  const auto loaded = [this, fold](bool ok, const KeyRef& key, const core::LocalKeyState& held,
                                   Now later) {
    if (!ok || fold->epoch != core_.topology.epoch(key.partition) ||
        fold->actor != core_.replicas.at(key.partition).actor) {
      return;
    }
    fold->request.gathered = held.state.context;
    share({&fold->candidate, 1}, later, [this, fold](bool, Now at_last) { submit(fold, at_last); });
  };
  core_.loads.load_one(fold->candidate.key.ref(), now, loaded);
}

void CounterFolder::submit(const SharedFold& fold, Now now) {
  Operation operation;
  operation.kind = OpKind::kModify;
  operation.modification = Modification::kTidyCounters;
  operation.key = core_.topology.with_partition(fold->candidate.key.ref());
  operation.value = Value::copied(types::encode_fold(fold->request));
  atomic::Forwarder::Submission submission;
  submission.group = core_.topology.log_group(operation.key.partition);
  submission.message.operation = std::make_shared<const OwnedOperation>(operation);
  submission.deadline_us = core_.peers.deadline_after(now.mono_us);
  submission.may_fall_back = true;
  submission.then = [this, fold](atomic::Forwarder::Result result, const ExecuteReply* reply,
                                 Now later) {
    if (result == atomic::Forwarder::Result::kDone && reply->outcome->has_value) {
      fold->request.cursor = reply->outcome->value.bytes();
      submit(fold, later);
    }
  };
  leadership_.forwarder().submit(std::move(submission), now);
}

}  // namespace kindred::maintenance
