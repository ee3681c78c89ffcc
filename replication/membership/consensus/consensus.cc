#include "replication/membership/consensus/consensus.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"
#include "replication/base/timing.h"
#include "replication/membership/changes/key_edits.h"

namespace kindred::membership {
namespace {

constexpr uint64_t kResendUs = timing::kAgreementResendUs;
constexpr uint64_t kResendUsMax = 1'000'000;
constexpr uint64_t kPauseUs = 20'000;
constexpr uint64_t kPauseUsMax = 2'000'000;
/// If a node has voted for a configuration and does not learn the outcome within this time, it
/// proposes that configuration itself. A random delay of up to the same length is added, so that
/// voters do not all propose at once.
constexpr uint64_t kRecoveryUs = 2'000'000;

}  // namespace

// --- the proposer ---

void Consensus::propose(LocalTime now, bool recovers) {
  if (!self_.is_running() || !self_.is_voter() || attempt_ || self_.is_storing_config() ||
      now.mono_us < propose_from_us_) {
    return;
  }
  if (!is_own_sent_) {
    own_proposal_ = compose_(now);
  }
  const ConfigNumber instance = number_after(self_.config());
  if (own_proposal_ == nullptr && recovers && acceptor_.instance == instance) {
    own_proposal_ = acceptor_.cluster_config;
  }
  if (own_proposal_ == nullptr) {
    return;
  }
  if (acceptor_.instance == instance) {
    highest_ballot_number_ = std::max(highest_ballot_number_, acceptor_.promised.number);
  }
  const Ballot ballot{highest_ballot_number_ + 1, self_.id()};
  if (!acceptor_.prepare(instance, ballot)) {
    return;  // This happens only if a faulty peer has made the ballot number overflow.
  }
  ++attempts_;
  attempt_.emplace(self_.config(), ballot, own_proposal_);
  resend_pause_us_ = kResendUs;
  resend_us_ = now.mono_us + resend_pause_us_ + 2 * self_.liveness.farthest_us();
  const Prepared promise{self_.sender(), instance, ballot, acceptor_.accepted,
                         acceptor_.cluster_config};
  self_.persist([this, promise](LocalTime) { receive(promise); });
}

void Consensus::receive(const Prepared& prepared) {
  if (!attempt_ || prepared.instance != attempt_->instance() || self_.is_storing_config()) {
    return;
  }
  const bool is_proposable =
      prepared.cluster_config == nullptr || may_follow(self_.config(), *prepared.cluster_config);
  if (!is_proposable) {
    ++self_.metrics.rejected_messages;
    return;
  }
  const Voter voter{prepared.sender.node, prepared.sender.directory};
  const Member* proposed = own_proposal_->find_member(voter.node);
  if (!is_own_sent_ && own_proposal_ != acceptor_.cluster_config && proposed != nullptr &&
      proposed->directory != voter.directory && self_.config().find_member(voter.node) != nullptr &&
      self_.config().find_member(voter.node)->directory == voter.directory) {
    // The directory that the proposal would replace has returned, so compose it again.
    abandon();
    return schedule(0);
  }
  const bool has_majority =
      attempt_->prepared(voter, prepared.ballot, prepared.accepted, prepared.cluster_config);
  if (!has_majority) {
    if (voter.node == self_.id()) {
      // Send Prepare to the other members only now that our own promise is on disk. Otherwise we
      // could restart, forget the ballot and reuse it for a different configuration.
      send_proposal();
    }
    return;
  }
  is_own_sent_ = is_own_sent_ || attempt_->cluster_config() == own_proposal_;
  if (!acceptor_.accept(attempt_->instance(), attempt_->ballot(), attempt_->cluster_config())) {
    // This node has since promised a higher ballot. Try again later, because its proposer may fail.
    propose_from_us_ = resend_us_;
    return abandon();
  }
  send_proposal();
  const Accepted own_vote{self_.sender(), attempt_->instance(), attempt_->ballot()};
  self_.persist([this, own_vote](LocalTime) { receive(own_vote); });
}

void Consensus::receive(const Accepted& accepted) {
  if (!attempt_ || accepted.instance != attempt_->instance()) {
    return;
  }
  const Voter voter{accepted.sender.node, accepted.sender.directory};
  if (attempt_->accepted(voter, accepted.ballot)) {
    const auto chosen = attempt_->cluster_config();  // Copied, because storing it ends the attempt.
    sync_.broadcast_config(chosen);
    if (chosen->find_member(self_.id()) == nullptr) {
      // This node keeps proposing its removal until a remaining member has stored the result.
      propose_from_us_ = resend_us_;
      return abandon();
    }
    sync_.accept_config(chosen);
  }
}

void Consensus::receive(const Refused& refused, LocalTime now) {
  if (!self_.is_member() || refused.instance != number_after(self_.config())) {
    return;
  }
  highest_ballot_number_ = std::max(highest_ballot_number_, refused.promised.number);
  if (attempt_ && refused.ballot == attempt_->ballot()) {
    abandon();
    // Back off exponentially, so that one of two competing proposers succeeds. The other proposer
    // needs two round trips.
    const uint64_t pause_us = std::min(kPauseUs << std::min<uint64_t>(attempts_, 8), kPauseUsMax);
    const uint64_t distance_us = self_.liveness.farthest_us();
    propose_from_us_ =
        now.mono_us + kPauseUs + 2 * distance_us + self_.ports.random() % (pause_us + distance_us);
  }
}

bool Consensus::config_installed(LocalTime now) {
  highest_ballot_number_ = 0;
  attempts_ = 0;
  propose_from_us_ = 0;
  schedule_recovery(now);
  const bool is_own =
      own_proposal_ != nullptr && *self_.record.addresses.apply_to(own_proposal_) == self_.config();
  own_proposal_ = nullptr;
  is_own_sent_ = false;
  return is_own;
}

// Sets a timer after which this node proposes the configuration that it voted for, in case the
// original proposer never announces the outcome.
void Consensus::schedule_recovery(LocalTime now) {
  const bool is_open =
      acceptor_.cluster_config != nullptr && acceptor_.instance == number_after(self_.config());
  recover_at_us_ =
      is_open ? now.mono_us + kRecoveryUs + self_.ports.random() % kRecoveryUs : Liveness::kNever;
}

void Consensus::send_proposal() {
  KINDRED_ASSERT(attempt_->instance() == number_after(self_.config()),
                 "A node proposes only the direct successor of its installed configuration.");
  KINDRED_ASSERT(
      acceptor_.instance == attempt_->instance() && acceptor_.promised >= attempt_->ballot(),
      "A proposer records its ballot before sending it, so that it never reuses one.");
  for (const NodeId node : attempt_->awaited()) {
    const Member* member = self_.config().find_member(node);
    if (node == self_.id()) {
      continue;
    }
    if (attempt_->is_accepting()) {
      self_.ports.send(member->peer_address,
                       Accept{self_.sender(), attempt_->instance(), attempt_->ballot(),
                              attempt_->cluster_config()});
    } else {
      self_.ports.send(member->peer_address,
                       Prepare{self_.sender(), attempt_->instance(), attempt_->ballot()});
    }
  }
}

void Consensus::abandon() {
  attempt_.reset();
  resend_us_ = Liveness::kNever;
}

void Consensus::tick(LocalTime now) {
  if (attempt_ && resend_us_ <= now.mono_us) {
    resend_pause_us_ = std::min(2 * resend_pause_us_, kResendUsMax);
    resend_us_ = now.mono_us + resend_pause_us_ + 2 * self_.liveness.farthest_us();
    const bool is_own_promise_synced = attempt_->is_accepting() || attempt_->answered() > 0;
    if (is_own_promise_synced) {
      send_proposal();
    }
  }
  if (propose_from_us_ != 0 && propose_from_us_ <= now.mono_us) {
    propose_from_us_ = 0;
    propose(now);
  }
  if (scheduled_us_ <= now.mono_us) {
    scheduled_us_ = Liveness::kNever;
    propose(now);
  }
  if (recover_at_us_ <= now.mono_us) {
    schedule_recovery(now);
    propose(now, true);
  }
}

uint64_t Consensus::next_deadline_us() const {
  return std::min({resend_us_, propose_from_us_ != 0 ? propose_from_us_ : Liveness::kNever,
                   scheduled_us_, recover_at_us_});
}

// --- the acceptor ---

bool Consensus::may_vote(const Address& from, const Sender& sender, ConfigNumber instance,
                         LocalTime now) {
  if (!self_.shares_cluster(sender)) {
    ++self_.metrics.foreign_messages;
    return false;
  }
  if (instance <= number_of(self_.config())) {
    sync_.offer_config(from, self_.config().find_member(sender.node) != nullptr);
    return false;
  }
  if (instance != number_after(self_.config())) {
    sync_.request_config(from, now);
    return false;
  }
  const Member* listed = self_.config().find_member(sender.node);
  const bool is_sender_voter = listed != nullptr && listed->directory == sender.directory;
  // If a newer configuration is still being written to disk, this Paxos
  // instance is already decided and we must not vote in it again.
  return self_.is_voter() && is_sender_voter && !self_.is_storing_config();
}

void Consensus::vote(const Address& to, MembershipMessage answer) {
  KINDRED_ASSERT(
      self_.is_voter() && acceptor_.instance == number_after(*self_.record.cluster_config),
      "Only a listed voter votes, and only on the successor of its newest configuration.");
  self_.persist(
      [this, to, answer = std::move(answer)](LocalTime) { self_.ports.send(to, answer); });
}

void Consensus::receive(const Address& from, const Prepare& prepare, LocalTime now) {
  if (!may_vote(from, prepare.sender, prepare.instance, now)) {
    return;
  }
  if (!acceptor_.prepare(prepare.instance, prepare.ballot)) {
    self_.ports.send(from,
                     Refused{self_.sender(), prepare.instance, prepare.ballot, acceptor_.promised});
    return;
  }
  vote(from, Prepared{self_.sender(), prepare.instance, prepare.ballot, acceptor_.accepted,
                      acceptor_.cluster_config});
}

void Consensus::receive(const Address& from, const Accept& accept, LocalTime now) {
  if (!may_vote(from, accept.sender, accept.instance, now)) {
    return;
  }
  const ClusterConfig& config = *accept.cluster_config;
  // Reject a new FLUSHALL timestamp that lies far in the future. A correct proposer never sends
  // one, because it refuses to flush if the members' clocks differ that much.
  const bool is_stamp_sound = config.flush_stamp == self_.config().flush_stamp ||
                              stamp_unix_ms(config.flush_stamp) <=
                                  self_.clock.setting().cluster_ms(now) + 2 * kClockSkewMsMax;
  if (!may_follow(self_.config(), config) || !is_stamp_sound) {
    ++self_.metrics.rejected_messages;
    return;
  }
  if (!acceptor_.accept(accept.instance, accept.ballot, accept.cluster_config)) {
    self_.ports.send(from,
                     Refused{self_.sender(), accept.instance, accept.ballot, acceptor_.promised});
    return;
  }
  vote(from, Accepted{self_.sender(), accept.instance, accept.ballot});
  schedule_recovery(now);
}

}  // namespace kindred::membership
