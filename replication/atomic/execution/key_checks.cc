#include "replication/atomic/execution/key_checks.h"

#include <algorithm>
#include <utility>

#include "replication/atomic/log/majority.h"

namespace kindred::atomic {

namespace {

constexpr uint64_t kKeyCheckResendUs = 50'000;

}  // namespace

KeyChecks::Check& KeyChecks::add(MessageId* id, const void* owner, const KeyRef& key,
                                 Callback then) {
  *id = core::counted_id(core_.config.shard_index, core::IdKind::kKeyCheck, ++counter_);
  Check& check = checks_[*id];
  check.owner = owner;
  check.key.assign(key);
  check.then = std::move(then);
  return check;
}

void KeyChecks::start(const void* owner, const KeyRef& key, IsEligible is_eligible, Callback then,
                      Now now) {
  MessageId id = 0;
  add(&id, owner, key, std::move(then)).is_eligible = std::move(is_eligible);
  loads_.load({&key, 1}, now,
              [this, id](LoadStatus status, core::KeyLoads::Keys,
                         std::span<core::LocalKeyState> held, Now later) {
                const auto found = checks_.find(id);
                if (found == checks_.end()) {
                  return;
                }
                if (status != LoadStatus::kLoaded) {
                  return finish(id, /*ok=*/false, later);
                }
                found->second.digest = held.front().digest();
                found->second.asked_us = later.mono_us + 1;
                advance(id, later);
              });
}

void KeyChecks::gather(const void* owner, const KeyRef& key, const Sources& sources, Callback then,
                       Now now) {
  MessageId id = 0;
  Check& check = add(&id, owner, key, std::move(then));
  check.asked_us = now.mono_us + 1;
  check.sources = sources;
  for (const NodeId node : sources.hint_holders) {
    core_.ports.send(node, Fetch{.id = id, .key = key, .full_state = true, .from_hints = true});
  }
  for (const NodeId node : sources.replicas) {
    key_sync_.pull(key, node, now, [this, id, node](const replica::CaughtUp&, Now later) {
      on_gathered(id, &Sources::replicas, node, later);
    });
  }
}

void KeyChecks::take_hints(NodeId from, const FetchReply& reply, Now now) {
  const Check& check = checks_.at(reply.id);
  if (reply.has_no_hints()) {
    check.sources->on_no_hints(from);
  }
  const auto done = [this, id = reply.id, from](const core::Updated&, Now later) {
    on_gathered(id, &Sources::hint_holders, from, later);
  };
  if (!reply.has_record) {
    return done({}, now);
  }
  const auto merge = [this, done, record = Value::copied(reply.record), clean = reply.rounds.clean](
                         bool ok, const KeyRef& key, const core::LocalKeyState& held, Now later) {
    // A hint from before the last tombstone cleanup could bring deleted data back.
    State hinted;
    if (!ok || clean < core_.round_marks.required_round(key) ||
        !core_.ports.decode(key, record.bytes(), &hinted)) {
      return done({}, later);
    }
    core_.topology.drop_flushed(key, hinted);
    hinted.round = 0;
    if (core_.updates.merge(
            key, held, {hinted},
            {.durability = core_.config.durability, .skips_unchanged = true, .then = done},
            later)) {
      done({}, later);
    }
  };
  loads_.load_one(KeyHolder(check.key).ref(), now, merge);
}

void KeyChecks::on_gathered(MessageId id, std::vector<NodeId> Sources::*kind, NodeId node,
                            Now now) {
  if (const auto found = checks_.find(id); found != checks_.end()) {
    std::erase((*found->second.sources).*kind, node);
    advance(id, now);
  }
}

void KeyChecks::cancel(const void* owner) {
  std::erase_if(checks_, [owner](const auto& one) { return one.second.owner == owner; });
}

void KeyChecks::advance(MessageId id, Now now) {
  Check& check = checks_.at(id);
  if (const auto& sources = check.sources) {
    const bool is_late = now.mono_us > check.asked_us + core_.topology.request_timeout_us() / 4;
    return is_late || (sources->replicas.empty() && sources->hint_holders.empty())
               ? finish(id, /*ok=*/true, now)
               : void();
  }
  const uint16_t partition = check.key.partition();
  const auto count = [&check](PeerState state) {
    return static_cast<size_t>(std::ranges::count_if(
        check.peers, [state](const auto& one) { return one.second == state; }));
  };
  if (1 + count(PeerState::kReconciled) >= majority_size(core_, partition)) {
    return finish(id, /*ok=*/true, now);
  }
  // Do not time out during an exchange with a peer, which has its own timeout, or while a peer is
  // still making progress on loading a large record.
  const uint64_t start_us = core_.busy.timeout_start_us(partition, check.asked_us);
  if (now.mono_us > core_.large_work.deadline_after(start_us) &&
      count(PeerState::kExchanging) == 0 &&
      now.mono_us > core_.large_work.extended_deadline_us(check.key.hash())) {
    return finish(id, /*ok=*/false, now);
  }
  ask(id, check, now);
}

void KeyChecks::ask(MessageId id, Check& check, Now now) {
  const bool resends = now.mono_us >= check.resend_at_us;
  if (resends) {
    check.resend_at_us = now.mono_us + kKeyCheckResendUs +
                         core_.topology.partition_distance_us(check.key.partition());
  }
  for (const NodeId peer : core_.topology.others_up(check.key.partition())) {
    PeerState& state = check.peers[peer];
    if ((state == PeerState::kNotAsked || (state == PeerState::kAsked && resends)) &&
        check.is_eligible(peer)) {
      state = PeerState::kAsked;
      core_.ports.send(peer,
                       Fetch{id, core_.topology.epoch(check.key.partition()), check.key.ref()});
    }
  }
}

void KeyChecks::on_reply(NodeId from, const FetchReply& reply, Now now) {
  const auto found = checks_.find(reply.id);
  if (found != checks_.end() && found->second.sources) {
    return take_hints(from, reply, now);
  }
  if (found == checks_.end() || found->second.peers[from] != PeerState::kAsked ||
      reply.status != FetchStatus::kOk) {
    return;
  }
  Check& check = found->second;
  if (reply.digest == check.digest) {
    check.peers[from] = PeerState::kReconciled;
    return advance(reply.id, now);
  }
  check.peers[from] = PeerState::kExchanging;
  key_sync_.exchange(check.key.ref(), from, replica::KeySync::Await::kBothReplicas, now,
                     [this, id = reply.id, from](const replica::CaughtUp& result, Now later) {
                       if (const auto waiting = checks_.find(id); waiting != checks_.end()) {
                         waiting->second.peers[from] = result.ok && result.counts
                                                           ? PeerState::kReconciled
                                                           : PeerState::kAsked;
                         advance(id, later);
                       }
                     });
}

void KeyChecks::tick(Now now) {
  for (auto next = checks_.begin(); next != checks_.end();) {
    const MessageId id = next->first;
    if (next->second.asked_us != 0) {
      advance(id, now);
    }
    next = checks_.upper_bound(id);
  }
}

}  // namespace kindred::atomic
