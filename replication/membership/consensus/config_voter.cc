#include "replication/membership/consensus/config_voter.h"

#include <utility>

#include "replication/base/assert.h"
#include "replication/membership/flush/flush_coordinator.h"

namespace kindred::membership {

bool ConfigVoter::may_vote(const Address& from, const Sender& sender, ConfigNumber instance,
                           LocalTime now) {
  if (!self_.is_member() || sender.cluster != self_.config().cluster_id) {
    ++metrics_.foreign_messages;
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

void ConfigVoter::vote(const Address& to, MembershipMessage answer) {
  KINDRED_ASSERT(
      self_.is_voter() &&
          store_.record().acceptor.instance == number_after(*store_.record().cluster_config),
      "Only a listed voter votes, and only on the successor of its newest configuration.");
  store_.persist([this, to, answer = std::move(answer)](LocalTime) { ports_.send(to, answer); });
}

void ConfigVoter::receive(const Address& from, const Prepare& prepare, LocalTime now) {
  if (!may_vote(from, prepare.sender, prepare.instance, now)) {
    return;
  }
  Acceptor& acceptor = store_.record().acceptor;
  if (!acceptor.prepare(prepare.instance, prepare.ballot)) {
    ports_.send(from, Refused{self_.sender(), prepare.instance, prepare.ballot, acceptor.promised});
    return;
  }
  vote(from, Prepared{self_.sender(), prepare.instance, prepare.ballot, acceptor.accepted,
                      acceptor.cluster_config});
}

void ConfigVoter::receive(const Address& from, const Accept& accept, LocalTime now) {
  if (!may_vote(from, accept.sender, accept.instance, now)) {
    return;
  }
  const ClusterConfig& config = *accept.cluster_config;
  // Reject a new FLUSHALL timestamp that lies far in the future. A correct proposer never sends
  // one, because it refuses to flush if the members' clocks differ that much.
  const bool is_stamp_sound =
      config.flush_stamp == self_.config().flush_stamp ||
      stamp_unix_ms(config.flush_stamp) <=
          clock_.setting().cluster_ms(now) + 2 * FlushCoordinator::kClockSkewMsMax;
  if (!may_follow(self_.config(), config) || !is_stamp_sound) {
    ++metrics_.rejected_messages;
    return;
  }
  Acceptor& acceptor = store_.record().acceptor;
  if (!acceptor.accept(accept.instance, accept.ballot, accept.cluster_config)) {
    ports_.send(from, Refused{self_.sender(), accept.instance, accept.ballot, acceptor.promised});
    return;
  }
  vote(from, Accepted{self_.sender(), accept.instance, accept.ballot});
  proposer_.schedule_recovery(now);
}

}  // namespace kindred::membership
