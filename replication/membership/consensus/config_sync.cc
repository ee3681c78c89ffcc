#include "replication/membership/consensus/config_sync.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"
#include "replication/base/timing.h"
#include "replication/membership/cluster.h"
#include "replication/membership/consensus/consensus.h"

namespace kindred::membership {
namespace {

constexpr uint64_t kForeignAnswerUs = 1'000'000;
constexpr uint64_t kConfigRequestIntervalUs = timing::kAgreementResendUs;

/// Returns whether the history of `later`, a configuration that follows a forced removal, includes
/// `ours`. If it does not, the forced removal discarded changes that this node has applied.
bool descends_from(const ClusterConfig& later, const ClusterConfig& ours) {
  return std::ranges::any_of(later.ancestors, [&](const Ancestor& ancestor) {
    return ancestor.generation == ours.generation && ancestor.epoch >= ours.epoch;
  });
}

bool share_tag_key(const ClusterConfig& a, const ClusterConfig& b) {
  return std::ranges::find_first_of(a.tag_keys, b.tag_keys) != a.tag_keys.end();
}

std::shared_ptr<const ClusterConfig> without_secrets(const ClusterConfig& config) {
  auto stripped = std::make_shared<ClusterConfig>(config);
  stripped->tag_keys.clear();
  stripped->users.clear();
  return stripped;
}

}  // namespace

void ConfigSync::offer_config(const Address& to, bool with_secrets) {
  self_.ports.send(to,
                   ConfigOffer{self_.sender(),
                               with_secrets ? self_.committed() : without_secrets(self_.config()),
                               self_.record.addresses});
}

void ConfigSync::broadcast_config(const std::shared_ptr<const ClusterConfig>& config) {
  const auto located = self_.record.addresses.apply_to(config);
  for (const Member& member : located->members) {
    if (member.id != self_.id()) {
      self_.ports.send(member.peer_address,
                       ConfigOffer{self_.sender(), config, self_.record.addresses});
    }
  }
}

void ConfigSync::answer_foreign(const Address& from, LocalTime now) {
  ++self_.metrics.foreign_messages;
  if (foreign_answered_us_ != 0 && now.mono_us < foreign_answered_us_ + kForeignAnswerUs) {
    return;
  }
  foreign_answered_us_ = now.mono_us;
  self_.ports.log(LogLevel::kWarning,
                  "Refused a message from a member of another cluster at " + address_text(from));
  // Send our configuration without its secrets, so that the sender can detect whether both clusters
  // list its address.
  offer_config(from, false);
}

void ConfigSync::request_config(const Address& from, LocalTime now) {
  if (config_requested_us_ == 0 || config_requested_us_ + kConfigRequestIntervalUs <= now.mono_us) {
    config_requested_us_ = now.mono_us;
    self_.ports.send(from, ConfigRequest{self_.sender()});
  }
}

void ConfigSync::request_if_newer(const Address& from, ConfigNumber theirs, LocalTime now) {
  if (theirs > number_of(*self_.record.cluster_config)) {
    request_config(from, now);
  }
}

void ConfigSync::reconcile_with_unlisted(const Address& from, ConfigNumber theirs, LocalTime now) {
  request_if_newer(from, theirs, now);
  if (theirs < number_of(self_.config())) {
    offer_config(from, false);
  }
}

void ConfigSync::receive(const Address& from, const ConfigOffer& offer, LocalTime now) {
  const ClusterConfig& offered = *offer.cluster_config;
  if (offered.cluster_id == self_.config().cluster_id) {
    // Accept configurations only from members. We may not know a sender that joined recently, so
    // the proof of membership is that its configuration contains one of our secret signing keys.
    const Member* listed = offered.find_member(self_.id());
    const bool lists_this =
        listed != nullptr && (listed->directory == self_.sender().directory || !self_.is_voter());
    const bool has_key = lists_this && share_tag_key(offered, self_.config());
    // A configuration that removes or replaces this node may carry no keys, so we must recognize
    // the sender instead. A node that cannot vote yet may have a member list so old that all node
    // ids have changed, so it also recognizes senders by address.
    const bool knows_sender =
        self_.liveness.find(offer.sender.node) != nullptr ||
        (!self_.is_voter() && self_.config().find_peer_address(from) != nullptr);
    if (lists_this ? !has_key : !knows_sender) {
      ++self_.metrics.rejected_messages;
    } else {
      accept_config(offer.cluster_config);
    }
    return;
  }
  // Another cluster may list this address merely because one of its members once had it. Only a
  // wiped member that has just formed a cluster by mistake must stop.
  const Member& own = self_.entry();
  const Member* former = find_predecessor(offered, own);
  if (is_lone_founder(self_.config()) && self_.record.addresses.entries.empty() &&
      former != nullptr && former->id != own.id && former->peer_address == own.peer_address) {
    self_.fail("this node has formed cluster " + id_text(self_.config().cluster_id) +
               " by itself, but cluster " + id_text(offered.cluster_id) +
               " lists its address for member " + former->name +
               "; to rejoin that cluster, empty this node's directory and start it with the seed " +
               address_text(from) + ", or else give it another node-name or address");
    return;
  }
  answer_foreign(from, now);
}

void ConfigSync::accept_config(std::shared_ptr<const ClusterConfig> offered) {
  const ClusterConfig& ours = *self_.record.cluster_config;
  if (number_of(*offered) <= number_of(ours)) {
    return;
  }
  const Member* listed = offered->find_member(self_.id());
  if (listed == nullptr) {
    NodeRecord empty;
    empty.node_id = self_.ports.random();
    empty.directory_id = self_.ports.random();
    empty.name = self_.record.name;
    // A directory that was never admitted has only mistaken itself for the removed member.
    if (self_.is_voter()) {
      empty.former_cluster = offered->cluster_id;
    }
    consensus_.abandon();
    self_.leave(std::move(empty), false,
                "This node was removed from cluster " + id_text(offered->cluster_id) +
                    " as of epoch " + std::to_string(offered->epoch) +
                    "; if restarted, it will erase its data and wait to be admitted again");
  } else if (listed->directory != self_.sender().directory &&
             ours.find_member(self_.id())->directory == self_.sender().directory) {
    // The replicas reject this directory only because it has an older configuration, so it must
    // never install this one. Its data is kept, because the operator may not have meant this.
    self_.record.former_cluster = offered->cluster_id;
    self_.persist([this](LocalTime) { self_.fail(kDirectoryReplaced); });
  } else if (offered->generation != ours.generation && !descends_from(*offered, ours)) {
    // A forced removal has discarded changes that we applied, so restart without data. Forgetting
    // our Paxos votes while keeping the directory id is safe, because we have not voted on any
    // configuration that follows the removal.
    NodeRecord empty = self_.record;
    empty.cluster_config = std::move(offered);
    empty.acceptor = {};
    empty.replicas_bootstrapping = true;
    consensus_.abandon();
    self_.leave(
        std::move(empty), true,
        "A forced removal in cluster " + id_text(self_.config().cluster_id) +
            " overrode this node's cluster configuration; erasing local data and restarting");
  } else {
    store_config(std::move(offered), false);
  }
}

void ConfigSync::store_config(std::shared_ptr<const ClusterConfig> config, bool should_broadcast) {
  consensus_.abandon();
  const ClusterConfig& newest = *self_.record.cluster_config;
  KINDRED_ASSERT(config->generation != newest.generation || config->epoch > newest.epoch,
                 "Only a forced removal can replace a configuration with one that is not newer.");
  self_.record.cluster_config = config;
  self_.record.acceptor = {};
  self_.persist([this, config = std::move(config), should_broadcast](LocalTime now) {
    // A removed node stops when it learns of its removal. The others may be unable to repeat the
    // vote without it, so it hears only from a remaining member that has the result on disk.
    for (const Member& member : self_.config().members) {
      if (config->find_member(member.id) == nullptr) {
        self_.ports.send(member.peer_address,
                         ConfigOffer{self_.sender(), without_secrets(*config)});
      }
    }
    install_(config, now);
    if (should_broadcast) {
      broadcast_config(config);
    }
  });
}

}  // namespace kindred::membership
