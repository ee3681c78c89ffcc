#include "replication/atomic/log/follower_progress.h"

#include <algorithm>
#include <utility>

#include "replication/atomic/log/majority.h"
#include "replication/base/timing.h"

namespace kindred::atomic {

namespace {

constexpr uint64_t kLaggingProbeUs = timing::kPeerTimeoutUs * 4 / 10;
/// The interval at which an idle leader contacts its followers so that applied entries can be
/// truncated. A busy leader sends that information along with new entries.
constexpr uint64_t kCleanupProbeUs = timing::kBackgroundResendUs;
constexpr uint64_t kHandBackAfterUs = 3'000'000;

}  // namespace

FollowerProgress::FollowerProgress(LogContext& context, GroupLog& log)
    : context_(context),
      log_(log),
      inherited_(log.entries().last()),
      transfer_(context.make_token(core::IdKind::kLog, log.group())) {
  // If the entries from earlier terms are large, assume that the followers have them. They are then
  // sent only to a follower that reports them missing.
  const LogIndex sent = log.entries().bytes() >= kLargeValueBytes ? inherited_.index
                                                                  : log.entries().committed().index;
  bool is_preferred = true;
  for (const NodeId node : context.core.topology.holders(log.group())) {
    if (node == context.core.self) {
      is_preferred = false;
    } else {
      followers_.push_back({.node = node, .is_preferred = is_preferred, .sent = sent});
    }
  }
}

const FollowerProgress::Follower* FollowerProgress::find(NodeId node) const {
  const auto found = std::ranges::find(followers_, node, &Follower::node);
  return found == followers_.end() ? nullptr : &*found;
}

FollowerProgress::Follower* FollowerProgress::find(NodeId node) {
  return const_cast<Follower*>(std::as_const(*this).find(node));
}

DirectWriteMark FollowerProgress::direct_mark(NodeId node) const {
  const Follower* follower = find(node);
  return follower != nullptr ? follower->direct_mark : DirectWriteMark();
}

void FollowerProgress::acknowledge(NodeId node, const DirectWriteMark& mark) {
  if (Follower* follower = find(node); follower != nullptr) {
    follower->direct_mark = mark;
  }
}

void FollowerProgress::on_reply(NodeId from, const AppendReply& reply, bool is_trusted, Now now) {
  Follower* follower = find(from);
  if (follower == nullptr || reply.received > log_.entries().last().index) {
    return;
  }
  AppendReply& known = follower->known;
  const AppendReply before = std::exchange(known, reply);
  known.probe = std::max(before.probe, is_trusted ? reply.probe : 0);
  follower->is_trusted = is_trusted;
  // Replies may be reordered, so keep the highest indexes seen. A follower's progress can really
  // decrease only if it has lost data.
  if (!reply.is_recovering) {
    known.stored = std::max(before.stored, reply.stored);
    known.applied = std::max(before.applied, reply.applied);
  }
  if (!reply.can_lead || follower->suitable_since_us == 0) {
    follower->suitable_since_us = reply.can_lead ? now.mono_us : 0;
  }
  std::erase_if(follower->large_messages, [&reply](const LargeMessage& sent) {
    return sent.last <= reply.received || reply.status == AppendReply::Status::kUnable;
  });
  if (reply.status == AppendReply::Status::kMismatch && is_trusted &&
      reply.probe >= follower->resent_at && !awaits_large_message(*follower, now)) {
    follower->sent = reply.received;
    follower->large_messages.clear();
    send_to(*follower, /*is_probe=*/true, now);
    follower->resent_at = follower->probed;
  }
}

/// Returns true if the first entry that the follower lacks is still in transit. Its report of a
/// mismatch then means only that a small message has overtaken a large one. Any other entry must be
/// sent again at once, because the group may need this follower to commit.
bool FollowerProgress::awaits_large_message(const Follower& follower, Now now) const {
  if (follower.large_messages.empty()) {
    return false;
  }
  const LargeMessage& next = follower.large_messages.front();
  return next.previous <= follower.known.received &&
         context_.core.peers.is_progressing(next.id, now);
}

void FollowerProgress::contact(NodeId node) {
  if (Follower* follower = find(node); follower != nullptr) {
    follower->required_probe = ++last_probe_;
  }
}

bool FollowerProgress::is_lagging(const Follower& follower) const {
  return follower.known.stored < log_.entries().last().index ||
         follower.known.probe < std::max(confirmation_, follower.required_probe) ||
         follower.known.status == AppendReply::Status::kMismatch;
}

bool FollowerProgress::is_settled(const Follower& follower) const {
  if (context_.core.yields) {
    return false;  // A drained leader keeps polling until some follower can succeed it.
  }
  if (follower.is_preferred && follower.suitable_since_us != 0 && log_.distance_us() != 0) {
    return false;  // A handover takes several round trips, so it should not wait for a request.
  }
  // Keep polling a follower that is recovering from data loss. The leader does not read keys from
  // such a follower, so it needs to learn when the recovery ends.
  return !is_lagging(follower) && !follower.known.is_recovering &&
         follower.known.base == log_.entries().last().index;
}

/// A distant follower could not ask for the commit index in time.
bool FollowerProgress::may_defer_notice(const Follower& follower, Now now) const {
  return !follower.known.awaits_commits && log_.distance_us() == 0 &&
         context_.core.topology.distance_us(follower.node) == 0 &&
         now.mono_us < committed_us_ + context_.core.config.commit_notice_delay_us;
}

void FollowerProgress::send(Now now) {
  const ReplicatedLog& entries = log_.entries();
  if (std::exchange(committed_, entries.committed().index) != entries.committed().index) {
    committed_us_ = now.mono_us;
  }
  for (Follower& follower : followers_) {
    const bool lags = is_lagging(follower);
    const bool is_reachable = lags ? context_.core.peers.watch(follower.node)
                                   : context_.core.peers.is_reachable(follower.node);
    if (!is_reachable) {
      follower.suitable_since_us = 0;
      continue;
    }
    const bool is_urgent = lags && follower.known.status != AppendReply::Status::kUnable;
    const bool has_new_data = follower.sent < entries.last().index ||
                              (follower.announced < committed_ && !may_defer_notice(follower, now));
    const bool is_probe =
        follower.probed < std::max(confirmation_, follower.required_probe) ||
        (has_new_data ? follower.known.status == AppendReply::Status::kMismatch
                      : !is_settled(follower) &&
                            now.mono_us >= follower.sent_us +
                                               context_.core.topology.distance_us(follower.node) +
                                               (is_urgent ? kLaggingProbeUs : kCleanupProbeUs));
    if (is_probe || has_new_data) {
      send_to(follower, is_probe, now);
    }
  }
}

/// Followers in one remote site that need the same entries share all messages. A message to only
/// one of them would bypass the site's relay, and could overtake the entries that it follows.
void FollowerProgress::send_to(Follower& follower, bool is_probe, Now now) {
  const ReplicatedLog& entries = log_.entries();
  const LogIndex previous = std::max(follower.sent, entries.base().position.index);
  const core::Sites& sites = context_.core.topology.sites();
  const core::SiteId site = sites.of(follower.node);
  const LogIndex sent = follower.sent;
  std::vector<SharedEntry> unsent = entries.entries_after(previous);
  size_t bytes = 0;
  for (const SharedEntry& entry : unsent) {
    bytes += entry->bytes();
  }
  const bool is_large = bytes >= kLargeValueBytes;
  if (is_large) {
    transfer_ = context_.make_token(core::IdKind::kLog, log_.group());
  }
  last_probe_ += is_probe ? 1 : 0;
  boost::container::small_vector<NodeId, 4> targets;
  boost::container::small_vector<DirectWriteMark, 1> marks;
  for (Follower& one : followers_) {
    if (&one == &follower || (site != core::kLocalSite && sites.of(one.node) == site &&
                              one.sent == sent && context_.core.peers.is_reachable(one.node))) {
      one.probed = is_probe ? last_probe_ : one.probed;
      one.sent = entries.last().index;
      one.announced = entries.committed().index;
      one.sent_us = now.mono_us;
      if (is_large) {
        one.large_messages.push_back({transfer_, previous, one.sent});
      }
      targets.push_back(one.node);
      marks.push_back(one.direct_mark);
    }
  }
  std::vector<PartitionRounds> rounds = log_.rounds_for(unsent);
  context_.network.send(
      {targets.data(), targets.size()}, log_.group(),
      AppendRequest{log_.promise().term, is_probe ? follower.probed : 0, entries.base(), inherited_,
                    entries.position_of(previous), follower.announced, std::move(unsent),
                    log_.can_execute(), log_.release() != nullptr, std::move(rounds), is_checking_,
                    std::move(marks), log_.waiting_peers()},
      transfer_, now);
}

template <typename Predicate>
bool FollowerProgress::majority(bool holds_here, Predicate holds, uint8_t at_least) const {
  const auto support = [&](NodeId node) {
    if (node == context_.core.self) {
      return support_of(holds_here, log_.is_recovering());
    }
    const Follower* follower = find(node);
    return follower == nullptr ? Support::kNo
                               : support_of(holds(*follower), follower->known.is_recovering);
  };
  return Majority(context_.core, log_.group()).is_met(support, at_least);
}

bool FollowerProgress::is_stored(LogIndex index, uint8_t at_least, bool is_synced) const {
  return majority(
      log_.stored() >= index && (!is_synced || context_.core.config.engine_can_sync),
      [&](const Follower& one) {
        return one.known.stored >= index && (!is_synced || one.known.can_sync);
      },
      at_least);
}

bool FollowerProgress::is_durably_applied(LogIndex index) const {
  return majority(log_.durably_applied() >= index,
                  [index](const Follower& one) { return one.known.applied >= index; });
}

bool FollowerProgress::is_confirmed(uint64_t probe) const {
  return probe == 0 ||
         majority(true, [probe](const Follower& one) { return one.known.probe >= probe; });
}

bool FollowerProgress::is_reachable() const {
  return majority(true, [this](const Follower& one) {
    return context_.core.peers.is_reachable(one.node) && one.is_trusted &&
           one.known.status != AppendReply::Status::kUnable;
  });
}

size_t FollowerProgress::count_stored(LogIndex index) const {
  const auto has_stored = [index](const Follower& one) { return one.known.stored >= index; };
  return static_cast<size_t>(std::ranges::count_if(followers_, has_stored)) +
         (log_.stored() >= index ? 1 : 0);
}

bool FollowerProgress::has_promised(NodeId node) const {
  const Follower* follower = find(node);
  return follower != nullptr && follower->known.stored >= term_start() &&
         !follower->known.is_recovering;
}

bool FollowerProgress::is_transferring(Now now) const {
  const auto is_progressing = [&](MessageId id) {
    return context_.core.peers.is_progressing(id, now);
  };
  const auto is_receiving = [&](const Follower& one) {
    return std::ranges::any_of(one.large_messages, is_progressing, &LargeMessage::id);
  };
  return log_.entries().bytes() >= kLargeValueBytes &&
         (is_progressing(transfer_) || is_progressing(LargeRecordPorts::kAnyKey) ||
          std::ranges::any_of(followers_, is_receiving));
}

/// Under load, the reports of a distant follower are always behind the commit index. It is enough
/// that such a follower accepts entries, because it catches up while the leader pauses.
bool FollowerProgress::may_succeed(const Follower& follower) const {
  const bool keeps_up = context_.core.topology.distance_us(follower.node) != 0 &&
                        follower.known.status == AppendReply::Status::kOk &&
                        has_promised(follower.node);
  return follower.suitable_since_us != 0 &&
         (keeps_up || follower.known.stored >= log_.entries().committed().index);
}

NodeId FollowerProgress::take_successor(Now now) {
  const bool must_leave = !log_.is_suitable_leader();
  for (Follower& follower : followers_) {
    const bool is_due =
        follower.is_preferred && now.mono_us > follower.suitable_since_us + kHandBackAfterUs;
    if ((must_leave || is_due) && may_succeed(follower) &&
        now.mono_us > follower.proposed_us + timing::kHandoverUs + 2 * log_.distance_us()) {
      for (Follower& other : followers_) {
        other.proposed_us = now.mono_us;
      }
      return follower.node;
    }
  }
  return 0;
}

bool FollowerProgress::awaits_any() const {
  return std::ranges::any_of(followers_, [this](const Follower& one) {
    return (is_lagging(one) || one.announced < committed_) &&
           context_.core.peers.is_reachable(one.node);
  });
}

bool FollowerProgress::is_idle() const {
  return std::ranges::all_of(followers_, [this](const Follower& one) {
    return is_settled(one) || !context_.core.topology.is_up(one.node);
  });
}

}  // namespace kindred::atomic
