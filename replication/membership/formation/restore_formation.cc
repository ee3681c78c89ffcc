#include "replication/membership/formation/restore_formation.h"

#include <algorithm>

namespace kindred::membership {
namespace {

constexpr uint64_t kRestoreGreetingUs = 250'000;

}  // namespace

NodeRecord record_after_restore(const NodeRecord& backed_up, uint64_t backup_id,
                                DirectoryId directory) {
  NodeRecord record;
  record.node_id = backed_up.node_id;
  record.directory_id = directory;
  record.name = backed_up.name;
  // One node's checkpoint can lack writes that the other replicas acknowledged.
  record.replicas_bootstrapping = backed_up.cluster_config->ring.list_length() > 1;
  record.restored_config = backed_up.cluster_config;
  record.restored_backup = backup_id != 0 ? backup_id : backed_up.cluster_config->cluster_id;
  return record;
}

RestoreHello RestoreFormation::own_hello(const Address& dialed, bool is_reply) const {
  RestoreHello hello;
  hello.sender = store_.view().sender();
  hello.is_reply = is_reply;
  hello.dialed = dialed;
  hello.member = discovery_.self_as_member();
  hello.backup = store_.record().restored_backup;
  hello.version = number_of(*backed_up());
  for (const auto& [address, peer] : peers_) {
    hello.accepted.push_back(peer.hello.member);
  }
  return hello;
}

void RestoreFormation::receive(const Address& from, const MembershipMessage& message,
                               LocalTime now) {
  if (is_storing_ || answers_.size() >= kMembersMax || peers_.size() >= kMembersMax) {
    return;
  }
  if (const auto* hello = std::get_if<RestoreHello>(&message)) {
    on_hello(from, *hello, now);
  } else if (const auto* offer = std::get_if<ConfigOffer>(&message)) {
    on_offer(from, *offer, now);
  } else if (std::holds_alternative<Gossip>(message)) {
    // A cluster takes this node for a member. The greeting makes it send its configuration.
    ports_.send(from, own_hello(from, false));
  }
}

void RestoreFormation::on_hello(const Address& from, const RestoreHello& hello, LocalTime now) {
  if (hello.member.directory == store_.record().directory_id) {
    answers_[hello.dialed] = {now.mono_us, ""};  // That seed leads to this node itself.
    return;
  }
  const bool is_same_backup = hello.backup == store_.record().restored_backup;
  const bool is_answer = hello.is_reply && addresses_to_greet().contains(hello.dialed);
  if (is_answer) {
    answers_[hello.dialed] = {now.mono_us,
                              is_same_backup ? "" : "was restored from another backup"};
  }
  if (is_same_backup && (is_answer || accepts_caller(hello.member))) {
    peers_[hello.member.peer_address] = {hello, now.mono_us};
  }
  if (!hello.is_reply) {
    ports_.send(from, own_hello(hello.dialed, true));
  }
  form_if_complete();
}

/// A node that this node's seeds do not lead to may belong to another restore of the same backup.
/// It is accepted only as a member that none of the seeds has turned out to be.
bool RestoreFormation::accepts_caller(const Member& caller) const {
  const auto has_answered = [this](const Address& address) { return answers_.contains(address); };
  const auto is_same_member = [&caller](const auto& entry) {
    return entry.second.hello.member.id == caller.id;
  };
  return caller.id != store_.record().node_id &&
         std::ranges::all_of(addresses_to_greet(), has_answered) &&
         std::ranges::none_of(peers_, is_same_member);
}

bool RestoreFormation::is_mutual(const Peer& peer) const {
  return std::ranges::count(peer.hello.accepted, store_.record().directory_id,
                            &Member::directory) != 0;
}

std::set<Address> RestoreFormation::addresses_to_greet() const {
  const std::vector<Address> seeds = discovery_.seeds();
  std::set<Address> addresses(seeds.begin(), seeds.end());
  for (const auto& [address, peer] : peers_) {
    addresses.insert(address);
    if (is_mutual(peer)) {
      for (const Member& member : peer.hello.accepted) {
        addresses.insert(member.peer_address);
      }
    }
  }
  addresses.erase(settings_.peer_address);
  return addresses;
}

void RestoreFormation::on_offer(const Address& from, const ConfigOffer& offer, LocalTime now) {
  const auto& config = offer.cluster_config;
  if (config == nullptr || !is_valid(*config)) {
    return;
  }
  const auto located = offer.addresses.apply_to(config);
  const Member* listed = located->find_member(store_.record().node_id);
  if (listed != nullptr && listed->directory == store_.record().directory_id) {
    if (!config->tag_keys.empty() && config->cluster_id != backed_up()->cluster_id) {
      store_.record().addresses = offer.addresses;
      adopt(config);
    }
  } else if (listed != nullptr && listed->peer_address == settings_.peer_address) {
    store_.fail(
        "this node was restored from a backup, but its cluster " + id_text(config->cluster_id) +
        " is still running at " + address_text(from) +
        ", and nodes cannot be restored one at a time. To return to the backup, stop all nodes and "
        "then start each with an empty directory and --restore. "
        "To keep the cluster running, empty this node's directory, start it without --restore, and "
        "load the backup with kindred-ctl restore --same-cluster (see docs/runbooks.md)");
  } else {
    answers_[from] = {now.mono_us,
                      "belongs to a running cluster, which a restored node never joins"};
  }
}

/// Returns the nodes, including this one, that were restored from the given member's checkpoint.
std::vector<RestoreHello> RestoreFormation::restored_as(NodeId member) const {
  std::vector<RestoreHello> found;
  if (member == store_.record().node_id) {
    found.push_back(own_hello({}, false));
  }
  for (const auto& [address, peer] : peers_) {
    if (peer.hello.member.id == member && is_mutual(peer)) {
      found.push_back(peer.hello);
    }
  }
  return found;
}

/// The node with the newest configuration forms the cluster. The highest node id breaks a tie.
void RestoreFormation::form_if_complete() {
  const auto own_rank = std::pair(number_of(*backed_up()), store_.record().node_id);
  std::vector<Member> members;
  for (const Member& before : backed_up()->members) {
    const std::vector<RestoreHello> found = restored_as(before.id);
    if (found.size() != 1 || std::pair(found[0].version, before.id) > own_rank) {
      return;
    }
    Member& member = members.emplace_back(found[0].member);
    // These fields decide the placement of data, so only an ordinary ring change may alter them.
    member.zone = before.zone;
    member.datacenter = before.datacenter;
    member.weight = before.weight;
    member.is_leaving = before.is_leaving;
  }
  auto config = std::make_shared<ClusterConfig>(*backed_up());
  config->cluster_id = ports_.random();
  ++config->epoch;
  config->members = std::move(members);
  config->staged.clear();
  config->tag_keys = {random_tag_key(ports_)};
  if (is_valid(*config)) {
    adopt(std::move(config));
  }
}

void RestoreFormation::adopt(std::shared_ptr<const ClusterConfig> config) {
  ports_.log(LogLevel::kNotice, "The backup of cluster " + id_text(backed_up()->cluster_id) +
                                    " is restored as the new cluster " +
                                    id_text(config->cluster_id));
  store_.record().cluster_config = std::move(config);
  store_.record().restored_config = nullptr;
  store_.record().restored_backup = 0;
  is_storing_ = true;
  store_.persist([this](LocalTime now) {
    is_storing_ = false;
    discovery_.start(now);
  });
}

void RestoreFormation::tick(LocalTime now) {
  if (now.mono_us < next_greeting_us_) {
    return;
  }
  next_greeting_us_ = now.mono_us + kRestoreGreetingUs;
  const auto is_stale = [now](const auto& entry) {
    return entry.second.heard_us + Formation::kFreshUsMax < now.mono_us;
  };
  std::erase_if(peers_, is_stale);
  std::erase_if(answers_, is_stale);
  if (!is_storing_) {
    form_if_complete();
  }
  if (backed_up() != nullptr) {
    for (const Address& address : addresses_to_greet()) {
      ports_.send(address, own_hello(address, false));
    }
    explain_wait();
  }
}

void RestoreFormation::explain_wait() {
  std::string reason =
      "every node of the backup must be started with --restore, with the others as its seeds "
      "(kindred-ctl restore needs neither)";
  for (const Member& member : backed_up()->members) {
    if (const size_t count = restored_as(member.id).size(); count != 1) {
      reason +=
          "; " + member.name + (count == 0 ? " is missing" : " was restored on several nodes");
    }
  }
  for (const Address& address : addresses_to_greet()) {
    const auto answer = answers_.find(address);
    const std::string objection =
        answer == answers_.end() ? "has not answered" : answer->second.objection;
    reason += objection.empty() ? "" : "; " + address_text(address) + " " + objection;
  }
  if (reason != waiting_reason_) {
    waiting_reason_ = std::move(reason);
    ports_.log(LogLevel::kNotice, "Waiting for the other restored nodes: " + waiting_reason_);
  }
}

}  // namespace kindred::membership
