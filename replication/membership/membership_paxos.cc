#include <algorithm>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/membership/membership.h"

// Paxos proposals and votes for the next cluster configuration. See docs/design/ring-changes.md.

namespace kindred {
namespace {

constexpr uint64_t kResendUs = 100'000;
constexpr uint64_t kResendUsMax = 1'000'000;
constexpr uint64_t kPauseUs = 20'000;
constexpr uint64_t kPauseUsMax = 2'000'000;
/// If a node has voted for a configuration and does not learn the outcome within this time, it
/// proposes that configuration itself. A random delay of up to the same length is added, so that
/// voters do not all propose at once.
constexpr uint64_t kFinishUs = 2'000'000;

}  // namespace

bool Membership::is_voter() const {
  const Member* self = is_member() ? document_->find_member(record_.node_id) : nullptr;
  return self != nullptr && self->directory == record_.directory_id;
}

bool Membership::is_listed_directory(const Sender& sender) const {
  const Member* member = document_->find_member(sender.node);
  return member != nullptr && member->directory == sender.directory;
}

bool Membership::may_vote(const Address& from, const Sender& sender, ConfigNumber instance,
                          LocalTime now) {
  if (!is_member() || sender.cluster != document_->cluster_id) {
    ++metrics_.foreign_messages;
    return false;
  }
  if (instance <= number_of(*document_)) {
    offer_config(from, document_->find_peer_address(from) != nullptr);
    return false;
  }
  if (instance != number_after(*document_)) {
    request_config(from, now);
    return false;
  }
  // If `record_` holds a newer configuration that is still being written to disk, this Paxos
  // instance is already decided and we must not vote in it again.
  return is_voter() && is_listed_directory(sender) && record_.document == document_;
}

// Writes this node's Paxos state to disk, and sends `answer` once the write has been synced.
void Membership::vote(const Address& to, MembershipMessage answer) {
  if (KINDRED_BUG(promise_not_synced) && !to.host.empty()) {
    ports_.send(to, answer);
  }
  PendingRecord pending;
  pending.what = Storing::kVote;
  pending.vote_to = to;
  pending.vote = std::move(answer);
  persist(std::move(pending));
}

void Membership::on(const Address& from, const Prepare& prepare, LocalTime now) {
  if (!may_vote(from, prepare.sender, prepare.instance, now)) {
    return;
  }
  Acceptor& acceptor = record_.acceptor;
  if (!acceptor.prepare(prepare.instance, prepare.ballot)) {
    ports_.send(from, Refused{sender(), prepare.instance, prepare.ballot, acceptor.promised});
    return;
  }
  vote(from,
       Prepared{sender(), prepare.instance, prepare.ballot, acceptor.accepted, acceptor.document});
}

void Membership::on(const Address& from, const Accept& accept, LocalTime now) {
  if (!may_vote(from, accept.sender, accept.instance, now)) {
    return;
  }
  const ClusterConfig& document = *accept.document;
  // Reject a new FLUSHALL timestamp that lies far in the future. A correct proposer never sends
  // one, because it refuses to flush if the members' clocks differ that much.
  const bool is_stamp_sound =
      document.flush_stamp == document_->flush_stamp ||
      stamp_unix_ms(document.flush_stamp) <= cluster_ms(now) + 2 * Flushes::kClockSkewMsMax;
  if (!may_follow(*document_, document) || !is_stamp_sound) {
    ++metrics_.rejected_messages;
    return;
  }
  Acceptor& acceptor = record_.acceptor;
  if (!acceptor.accept(accept.instance, accept.ballot, accept.document)) {
    ports_.send(from, Refused{sender(), accept.instance, accept.ballot, acceptor.promised});
    return;
  }
  vote(from, Accepted{sender(), accept.instance, accept.ballot});
  finish_later(now);
}

// Sets a timer after which this node proposes the configuration that it voted for, in case the
// original proposer never announces the outcome. For example, a leaving member proposes its own
// removal and exits as soon as that is committed.
void Membership::finish_later(LocalTime now) {
  const Acceptor& acceptor = record_.acceptor;
  const bool is_open =
      acceptor.document != nullptr && acceptor.instance == number_after(*document_);
  finish_us_ = is_open && !KINDRED_BUG(accepted_left_open)
                   ? now.mono_us + kFinishUs + ports_.random() % kFinishUs
                   : Liveness::kNever;
}

void Membership::on(const Address& /*from*/, const Prepared& prepared, LocalTime /*now*/) {
  if (!proposer_ || prepared.instance != proposer_->instance() || record_.document != document_) {
    return;
  }
  const bool is_proposable =
      prepared.document == nullptr || may_follow(*document_, *prepared.document);
  if (!is_proposable) {
    ++metrics_.rejected_messages;
    return;
  }
  const Voter voter{prepared.sender.node, prepared.sender.directory};
  const bool has_majority =
      proposer_->prepared(voter, prepared.ballot, prepared.accepted, prepared.document);
  if (!has_majority) {
    if (voter.node == record_.node_id) {
      // Send Prepare to the other members only now that our own promise is on disk. Otherwise we
      // could restart, forget the ballot and reuse it for a different configuration.
      send_proposal();
    }
    return;
  }
  is_own_sent_ = is_own_sent_ || proposer_->document() == own_proposal_;
  if (!record_.acceptor.accept(proposer_->instance(), proposer_->ballot(), proposer_->document())) {
    abandon_proposal();  // This node has since promised a higher ballot.
    return;
  }
  send_proposal();
  vote({}, Accepted{sender(), proposer_->instance(), proposer_->ballot()});
}

void Membership::on(const Address& /*from*/, const Accepted& accepted, LocalTime /*now*/) {
  if (!proposer_ || accepted.instance != proposer_->instance()) {
    return;
  }
  const Voter voter{accepted.sender.node, accepted.sender.directory};
  if (proposer_->accepted(voter, accepted.ballot)) {
    const auto chosen = proposer_->document();
    spread(chosen);
    accept_config(chosen);
  }
}

void Membership::on(const Address& /*from*/, const Refused& refused, LocalTime now) {
  if (!is_member() || refused.instance != number_after(*document_)) {
    return;
  }
  highest_ballot_number_ = std::max(highest_ballot_number_, refused.promised.number);
  if (proposer_ && refused.ballot == proposer_->ballot()) {
    abandon_proposal();
    // Back off exponentially, so that one of two competing proposers succeeds.
    const uint64_t pause_us = std::min(kPauseUs << std::min<uint64_t>(attempts_, 8), kPauseUsMax);
    propose_from_us_ = now.mono_us + kPauseUs + ports_.random() % pause_us;
  }
}

void Membership::propose(LocalTime now, bool finishes) {
  if (!is_running() || !is_voter() || proposer_ || record_.document != document_ ||
      now.mono_us < propose_from_us_) {
    return;
  }
  if (!is_own_sent_) {
    own_proposal_ = compose(now);
  }
  const ConfigNumber instance = number_after(*document_);
  Acceptor& acceptor = record_.acceptor;
  if (own_proposal_ == nullptr && finishes && acceptor.instance == instance) {
    own_proposal_ = acceptor.document;
  }
  if (own_proposal_ == nullptr) {
    return;
  }
  if (acceptor.instance == instance) {
    highest_ballot_number_ = std::max(highest_ballot_number_, acceptor.promised.number);
  }
  const Ballot ballot{highest_ballot_number_ + 1, record_.node_id};
  if (!acceptor.prepare(instance, ballot)) {
    return;  // Unreachable, because the ballot exceeds every earlier promise.
  }
  ++attempts_;
  proposer_.emplace(*document_, ballot, own_proposal_);
  resend_pause_us_ = kResendUs;
  resend_us_ = now.mono_us + resend_pause_us_;
  vote({}, Prepared{sender(), instance, ballot, acceptor.accepted, acceptor.document});
}

void Membership::send_proposal() {
  for (const NodeId node : proposer_->awaited()) {
    const Member* member = document_->find_member(node);
    if (node == record_.node_id) {
      continue;
    }
    if (proposer_->is_accepting()) {
      ports_.send(member->peer_address, Accept{sender(), proposer_->instance(), proposer_->ballot(),
                                               proposer_->document()});
    } else {
      ports_.send(member->peer_address,
                  Prepare{sender(), proposer_->instance(), proposer_->ballot()});
    }
  }
}

void Membership::abandon_proposal() {
  proposer_.reset();
  resend_us_ = Liveness::kNever;
}

void Membership::tick_proposal(LocalTime now) {
  if (proposer_ && resend_us_ <= now.mono_us) {
    resend_pause_us_ = std::min(2 * resend_pause_us_, kResendUsMax);
    resend_us_ = now.mono_us + resend_pause_us_;
    const bool is_own_promise_synced = proposer_->is_accepting() || proposer_->answered() > 0;
    if (is_own_promise_synced) {
      send_proposal();
    }
  }
  if (propose_from_us_ != 0 && propose_from_us_ <= now.mono_us) {
    propose_from_us_ = 0;
    propose(now);
  }
  if (advance_due_us_ <= now.mono_us) {
    advance_due_us_ = Liveness::kNever;
    propose(now);
  }
  if (finish_us_ <= now.mono_us) {
    finish_later(now);
    propose(now, true);
  }
}

uint64_t Membership::next_proposal_us() const {
  return std::min({resend_us_, propose_from_us_ != 0 ? propose_from_us_ : Liveness::kNever,
                   advance_due_us_, finish_us_});
}

void Membership::spread(const std::shared_ptr<const ClusterConfig>& document) {
  for (const Member& member : document->members) {
    if (member.id != record_.node_id) {
      ports_.send(member.peer_address, ConfigOffer{sender(), document});
    }
  }
  std::shared_ptr<const ClusterConfig> stripped;
  for (const Member& member : document_->members) {
    if (member.id != record_.node_id && document->find_member(member.id) == nullptr) {
      stripped = stripped != nullptr ? stripped : without_keys(*document);
      ports_.send(member.peer_address, ConfigOffer{sender(), stripped});
    }
  }
}

}  // namespace kindred
