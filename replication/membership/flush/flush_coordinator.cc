#include "replication/membership/flush/flush_coordinator.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "replication/membership/changes/key_edits.h"

namespace kindred::membership {

FlushCoordinator::FlushCoordinator(LocalMember self, const Liveness& liveness,
                                   const VoterCensus& census, const ClusterClock& clock,
                                   MembershipPorts& ports, uint32_t timeout_ms, SubmitChange submit)
    : self_(self),
      liveness_(liveness),
      census_(census),
      clock_(clock),
      ports_(ports),
      timeout_us_(uint64_t{timeout_ms} * 1000),
      submit_(std::move(submit)),
      flushes_(self, ports) {}

void FlushCoordinator::begin(FlushToken token, DatabaseSet databases, bool has_local_quorums,
                             LocalTime now) {
  const std::string command = databases == kAllDatabases ? "FLUSHALL" : "FLUSHDB";
  std::vector<NodeId> live = {self_.id()};
  for (const MemberView& member : liveness_.views()) {
    if (member.is_up) {
      live.push_back(member.id);
    }
  }
  if (!census_.has_majority()) {
    ports_.flush_done(token, census_.refusal(command, "nothing was flushed"));
    return;
  }
  const FlushId id = ports_.random();
  const uint64_t deadline_us = deadline_after(now);
  if (!flushes_.begin(id, token, {command, databases, has_local_quorums}, std::move(live),
                      deadline_us)) {
    ports_.flush_done(
        token, "TRYAGAIN too many flushes are in progress, nothing was flushed; retry shortly");
    return;
  }
  for (const MemberView& member : liveness_.views()) {
    if (member.is_up) {
      ports_.send(member.peer_address, StampQuery{self_.sender(), id});
    }
  }
  collect_stamp({false, {}, id});
}

void FlushCoordinator::receive(const Address& from, const StampQuery& query) {
  collect_stamp({false, from, query.flush_id});
}

void FlushCoordinator::receive(const StampAnswer& answer, LocalTime now) {
  if (const auto collected = flushes_.stamp_answered(answer.flush_id, answer.sender.node,
                                                     answer.highest, answer.cluster_ms)) {
    commit_flush(*collected, now);
  }
}

void FlushCoordinator::receive(const Address& from, const Flush& flush) {
  await_flush({from, flush.flush_id, flush.flush_stamp});
}

void FlushCoordinator::receive(const FlushAck& ack) {
  flushes_.acknowledged(ack.flush_id, ack.sender.node);
}

void FlushCoordinator::config_installed() {
  for (const AwaitedFlush& awaited : std::exchange(awaited_flushes_, {})) {
    await_flush(awaited);
  }
}

void FlushCoordinator::member_down(NodeId member, LocalTime now) {
  for (const Flushes::Collected& each : flushes_.member_down(member)) {
    commit_flush(each, now);
  }
}

void FlushCoordinator::tick(LocalTime now) {
  flushes_.expire(now.mono_us);
}

void FlushCoordinator::stamp_collected(StampToken token, Stamp highest, LocalTime now) {
  if (const auto pending = pending_stamps_.extract(token)) {
    answer_collected(pending.mapped(), highest, now);
  }
}

void FlushCoordinator::collect_stamp(PendingStamp pending) {
  if (pending_stamps_.size() >= kPendingStampsMax) {
    // Drop the oldest query to bound memory use. The flush that sent it will time out.
    pending_stamps_.erase(pending_stamps_.begin());
  }
  const StampToken token = ++last_stamp_token_;
  pending_stamps_.emplace(token, std::move(pending));
  ports_.collect_stamp(token);
}

void FlushCoordinator::answer_collected(const PendingStamp& pending, Stamp highest, LocalTime now) {
  const bool is_ours = pending.from.host.empty();
  if (pending.is_barrier) {
    if (is_ours) {
      flushes_.acknowledged(pending.flush_id, self_.id());
    } else {
      ports_.send(pending.from, FlushAck{self_.sender(), pending.flush_id});
    }
    return;
  }
  highest = std::max(highest, self_.config().flush_stamp);
  const StampAnswer answer{self_.sender(), pending.flush_id, highest,
                           clock_.setting().cluster_ms(now)};
  if (is_ours) {
    receive(answer, now);
  } else {
    ports_.send(pending.from, answer);
  }
}

uint64_t FlushCoordinator::deadline_after(LocalTime now) const {
  return now.mono_us + timeout_us_ + kRoundTripsPerRequest * liveness_.farthest_us();
}

void FlushCoordinator::commit_flush(const Flushes::Collected& collected, LocalTime now) {
  // Each member acknowledges the flush once its configuration's `flush_stamp` has reached this
  // value. The value can exceed this flush's own timestamp if a flush of another database commits
  // first.
  const auto awaited = std::make_shared<Stamp>(collected.flush_stamp);
  const auto apply = [collected, awaited](ClusterConfig* next) -> std::string {
    flush_databases(collected.databases, collected.flush_stamp, next);
    *awaited = next->databases.empty() ? collected.flush_stamp : next->flush_stamp;
    return {};
  };
  const auto done = [this, collected, awaited](std::string_view error, uint64_t /*epoch*/) {
    flush_committed(collected.id, *awaited, error);
  };
  submit_({apply, done, deadline_after(now)}, now);
}

void FlushCoordinator::flush_committed(FlushId id, Stamp flush_stamp, std::string_view error) {
  for (const NodeId member : flushes_.committed(id, error)) {
    const MemberView* view = liveness_.find(member);
    if (member == self_.id()) {
      await_flush({{}, id, flush_stamp});
    } else if (view != nullptr) {
      ports_.send(view->peer_address, Flush{self_.sender(), id, flush_stamp});
    }
  }
}

// Acknowledges a flush once all local shards have applied it. To find out when, this sends each
// shard a timestamp query. A shard handles messages in order, so its reply proves that it has
// applied the configuration that contains the flush.
void FlushCoordinator::await_flush(const AwaitedFlush& awaited) {
  if (self_.config().flush_stamp >= awaited.flush_stamp) {
    collect_stamp({true, awaited.from, awaited.id});
  } else if (awaited_flushes_.size() < kPendingStampsMax) {
    awaited_flushes_.push_back(awaited);
  }
}

}  // namespace kindred::membership
