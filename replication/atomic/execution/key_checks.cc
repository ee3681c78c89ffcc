#include "replication/atomic/execution/key_checks.h"

#include <algorithm>
#include <utility>

#include "replication/atomic/log/majority.h"

namespace kindred::atomic {

namespace {

constexpr uint64_t kKeyCheckResendUs = 50'000;

}  // namespace

void KeyChecks::start(const KeyRef& key, IsEligible is_eligible, Callback then, Now now) {
  const MessageId id =
      core::counted_id(core_.config.shard_index, core::IdKind::kKeyCheck, ++counter_);
  Check& check = checks_[id];
  check.key.assign(key);
  check.is_eligible = std::move(is_eligible);
  check.then = std::move(then);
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

void KeyChecks::cancel(uint16_t partition) {
  std::erase_if(checks_,
                [partition](const auto& one) { return one.second.key.partition() == partition; });
}

void KeyChecks::advance(MessageId id, Now now) {
  Check& check = checks_.at(id);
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
  catch_ups_.exchange(check.key.ref(), from, replica::CatchUps::Await::kBothReplicas, now,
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
