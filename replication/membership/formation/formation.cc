#include "replication/membership/formation/formation.h"

#include <algorithm>
#include <deque>
#include <format>
#include <iterator>
#include <utility>

namespace kindred::membership {
namespace {

std::string node_text(const Member& member) {
  return "node " + id_text(member.id) + " at " + address_text(member.peer_address);
}

bool has_promised(const Hello& hello) {
  return !hello.promised_to.is_none();
}

Promise promise_for(const Hello& hello) {
  return {hello.member.id, hello.member.directory, hello.member.peer_address};
}

}  // namespace

Result<std::vector<CommittedSetting>> majority_settings(std::vector<CommittedSetting> own,
                                                        std::vector<CommittedSetting> others,
                                                        std::size_t founders) {
  std::vector<CommittedSetting> all = std::move(others);
  all.insert(all.end(), own.begin(), own.end());
  for (CommittedSetting& setting : own) {
    const auto chosen = std::ranges::find_if(all, [&](const CommittedSetting& one) {
      return one.name == setting.name &&
             2 * static_cast<std::size_t>(std::ranges::count(all, one)) > founders;
    });
    if (chosen == all.end()) {
      return make_error("the nodes disagree on " + setting.name +
                        "; restart them with the same value");
    }
    setting = *chosen;
  }
  return own;
}

std::string needs_seed(std::string_view node, std::string_view seed) {
  return std::format(
      "{} admits no members until it has another node as a seed; add `seed {}` to its "
      "configuration, and restart it",
      node, seed);
}

Formation::Formation(Member self, std::vector<Address> seeds, uint32_t expected)
    : seeds_{.addresses = std::move(seeds)}, expected_(expected) {
  move_to(std::move(self));
}

void Formation::move_to(Member self) {
  self_ = std::move(self);
  own_addresses_ = {self_.peer_address};
  announced_.insert(self_.peer_address);
  peers_.erase(self_.peer_address);
}

void Formation::refused(const Address& address, uint64_t mono_us) {
  refusals_.try_emplace(address, Refusals{mono_us}).first->second.last_us = mono_us;
}

void Formation::expire(uint64_t mono_us) {
  std::erase_if(refusals_,
                [&](const auto& entry) { return entry.second.last_us + fresh_us() < mono_us; });
  std::erase_if(superseded_,
                [&](const auto& entry) { return entry.second + kSupersededUs < mono_us; });
  for (auto& [address, peer] : peers_) {
    // A caller that has become a member stays, so that this node remembers the cluster.
    peer.is_caller &= peer.hello.sender.cluster != 0 || fresh_hello(address, mono_us) != nullptr;
  }
}

bool Formation::counts_callers() const {
  const auto is_own = [this](const Address& seed) { return is_self(seed); };
  return expected_ != 0 || (seeds_.may_grow && std::ranges::all_of(seeds_.addresses, is_own));
}

void Formation::found_self_at(const Address& address) {
  if (own_addresses_.size() < kSeedsMax) {
    own_addresses_.insert(address);
    peers_.erase(address);
  }
}

void Formation::heard(const Address& address, const Hello& hello, uint64_t mono_us) {
  const auto known = peers_.find(address);
  // A member is no caller: a cluster restored from a backup may still list the original's seeds.
  const bool is_caller = counts_callers() && hello.sender.cluster == 0 && !hello.is_reply &&
                         !is_self(address) && peers_.size() < kAddressesMax &&
                         std::ranges::count(hello.seeds, hello.dialed) != 0;
  if (is_superseded(hello.sender.directory) ||
      (known == peers_.end() && !is_caller && !should_contact(address, mono_us))) {
    return;
  }
  if (known != peers_.end()) {
    const DirectoryId before = known->second.hello.sender.directory;
    if (before != hello.sender.directory && superseded_.size() < kAddressesMax) {
      superseded_.emplace(before, mono_us);
    }
  }
  Peer& peer = peers_[address];
  peer = {hello, is_caller || peer.is_caller, mono_us, true};
  refusals_.erase(address);
}

void Formation::lost(const Address& address) {
  if (const auto known = peers_.find(address); known != peers_.end()) {
    known->second.is_fresh = false;
  }
}

void Formation::watch(const Promise& promise) {
  promised_address_ = promise.address;
}

void Formation::renew(NodeId node, DirectoryId directory) {
  self_.id = node;
  self_.directory = directory;
  promised_address_ = {};
}

std::vector<Address> Formation::addresses_to_contact(uint64_t mono_us) const {
  std::set<Address> addresses = closure(mono_us).addresses;
  if (promised_address_.port != 0 && !is_self(promised_address_)) {
    addresses.insert(promised_address_);
  }
  return {addresses.begin(), addresses.end()};
}

std::vector<Address> Formation::next_round(uint64_t mono_us) {
  std::vector<Address> due = addresses_to_contact(mono_us);
  std::map<Address, uint64_t> before = std::exchange(greeted_in_, {});
  for (const Address& address : due) {
    greeted_in_[address] = before[address];
  }
  if (due.size() > kHellosPerRound) {
    // Each node begins after its own address, so that the nodes do not all greet the same peers.
    std::rotate(due.begin(), std::ranges::upper_bound(due, self_.peer_address), due.end());
    std::ranges::stable_sort(due, {}, [this](const Address& one) { return greeted_in_.at(one); });
    due.resize(kHellosPerRound);
    if (greeted_in_.contains(promised_address_) &&
        std::ranges::count(due, promised_address_) == 0) {
      due.push_back(promised_address_);
    }
  }
  ++round_;
  for (const Address& address : due) {
    greeted_in_[address] = round_;
  }
  return due;
}

uint64_t Formation::fresh_us() const {
  const std::size_t rounds = (greeted_in_.size() + kHellosPerRound - 1) / kHellosPerRound;
  return kFreshUsMax * std::max<std::size_t>(rounds, 1);
}

std::vector<Address> Formation::seeds() const {
  std::vector<Address> others;
  std::ranges::copy_if(seeds_.addresses, std::back_inserter(others),
                       [this](const Address& seed) { return !is_self(seed); });
  for (const auto& [address, peer] : peers_) {
    if (peer.is_caller && std::ranges::count(seeds_.addresses, address) == 0) {
      others.push_back(address);
    }
  }
  return others;
}

bool Formation::should_contact(const Address& address, uint64_t mono_us) const {
  const bool is_listed = address == promised_address_ || greeted_in_.contains(address);
  return (is_listed && !is_self(address)) || closure(mono_us).addresses.contains(address);
}

bool Formation::is_node_of_closure(NodeId node, uint64_t mono_us) const {
  return closure(mono_us).nodes.contains(node);
}

bool Formation::is_self(const Address& address) const {
  return own_addresses_.contains(address);
}

const Hello* Formation::fresh_hello(const Address& address, uint64_t mono_us) const {
  const auto known = peers_.find(address);
  if (known == peers_.end() || !known->second.is_fresh ||
      known->second.heard_us + fresh_us() < mono_us) {
    return nullptr;
  }
  return &known->second.hello;
}

Formation::Closure Formation::closure(uint64_t mono_us) const {
  Closure closure;
  std::deque<const Address*> to_visit;
  const auto visit_later = [&](const std::vector<Address>& listed) {
    for (const Address& seed : listed) {
      if (!is_self(seed) && closure.addresses.size() < kAddressesMax) {
        if (const auto [at, is_new] = closure.addresses.insert(seed); is_new) {
          to_visit.push_back(&*at);
        }
      }
    }
  };
  visit_later(seeds());
  for (; !to_visit.empty(); to_visit.pop_front()) {
    const Hello* hello = fresh_hello(*to_visit.front(), mono_us);
    if (hello == nullptr) {
      closure.unheard.push_back(*to_visit.front());
    } else if (closure.nodes.emplace(hello->member.id, hello).second) {
      visit_later(hello->seeds);
    }
  }
  return closure;
}

const Hello* Formation::founder_hello(const Promise& promise, uint64_t mono_us) const {
  for (const auto& [address, peer] : peers_) {
    if (peer.hello.member.directory == promise.directory &&
        fresh_hello(address, mono_us) != nullptr) {
      return &peer.hello;
    }
  }
  return fresh_hello(promise.address, mono_us);
}

// An address that merely does not answer may belong to a running cluster, so it is never omitted.
// The majority keeps the omitted nodes from forming a cluster of their own later.
bool Formation::may_omit_absent(const Closure& closure) const {
  const auto is_absent = [this](const Address& address) {
    const auto found = refusals_.find(address);
    return found != refusals_.end() &&
           found->second.first_us + kAbsentUsMin <= found->second.last_us;
  };
  return expected_ != 0 && !seeds_.is_pending && std::ranges::all_of(closure.unheard, is_absent) &&
         closure.nodes.size() + 1 > closure.unheard.size() + seeds_.unresolved.size();
}

Result<> Formation::check_complete(const Closure& closure, const Promise& promised_to) const {
  KINDRED_TRY(check_conflicts(closure));
  std::string names;
  for (const Address& address : closure.unheard) {
    names += (names.empty() ? "" : ", ") + address_text(address);
  }
  for (const std::string& name : seeds_.unresolved) {
    names += (names.empty() ? "" : ", ") + name + " (not resolved)";
  }
  std::string unanswered = names.empty() ? "" : "no answer yet from " + names;
  if (const std::size_t found = closure.nodes.size() + 1; found < expected_) {
    return make_error("found " + std::to_string(found) + " of the " + std::to_string(expected_) +
                      " nodes that bootstrap-expect requires" +
                      (names.empty() ? "" : "; " + unanswered));
  }
  if (!names.empty() && (promised_to.cluster != 0 || !may_omit_absent(closure))) {
    return make_error(unanswered);
  }
  if (expected_ == 0 && seeds_.may_grow && closure.nodes.empty()) {
    return make_error(
        "the seed names list only this node so far; start another node, or set bootstrap-expect "
        "1 to form a cluster of one");
  }
  return {};
}

Result<> Formation::check_may_join(const ClusterConfig& cluster, uint64_t mono_us) const {
  const Closure reached = closure(mono_us);
  // A lone node may have started without its seeds, while a silent seed holds the real cluster.
  if (is_lone_founder(cluster) && !reached.unheard.empty()) {
    return make_error("no answer yet from " + address_text(*reached.unheard.begin()));
  }
  return check_one_cluster(reached);
}

Result<> Formation::check_one_cluster(const Closure& closure) {
  const Hello* previous = nullptr;
  for (const auto& [id, hello] : closure.nodes) {
    if (hello->sender.cluster == 0) {
      continue;
    }
    if (previous != nullptr && previous->sender.cluster != hello->sender.cluster) {
      return make_error("the seeds " + address_text(previous->member.peer_address) + " and " +
                        address_text(hello->member.peer_address) +
                        " are members of two clusters; if they are unused nodes, restart them with "
                        "the same seeds, and otherwise name members of only one cluster");
    }
    previous = hello;
  }
  return {};
}

Result<> Formation::check_conflicts(const Closure& closure) const {
  KINDRED_TRY(check_one_cluster(closure));
  if (closure.addresses.size() >= kAddressesMax) {
    return make_error("the seeds and their seeds name more than " +
                      std::to_string(kAddressesMax - 1) + " nodes");
  }
  std::set<Address> announced{self_.peer_address};
  for (const auto& [id, hello] : closure.nodes) {
    if (hello->sender.cluster != 0 && hello->seeds.empty()) {
      return make_error(needs_seed(node_text(hello->member), address_text(self_.peer_address)));
    }
    if (hello->sender.cluster != 0) {
      return make_error(node_text(hello->member) + " is in cluster " +
                        id_text(hello->sender.cluster) + "; waiting for its cluster configuration");
    }
    if (!announced.insert(hello->member.peer_address).second || id == self_.id) {
      return make_error("two nodes announce themselves as " + node_text(hello->member));
    }
  }
  return {};
}

PromiseBinding Formation::binding(const ClusterConfig& config, const Promise& promised_to,
                                  uint64_t mono_us) const {
  const Member* holder = config.find_member(promised_to.node);
  if (promised_to.is_none()) {
    return PromiseBinding::kNone;
  }
  if (promised_to.cluster == config.cluster_id ||
      (holder != nullptr && holder->directory == promised_to.directory)) {
    return PromiseBinding::kToCluster;
  }
  const Hello* founder = founder_hello(promised_to, mono_us);
  if (founder == nullptr) {
    return PromiseBinding::kElsewhere;
  }
  if (founder->sender.cluster != 0) {
    return founder->sender.cluster == config.cluster_id ? PromiseBinding::kToCluster
                                                        : PromiseBinding::kElsewhere;
  }
  const bool never_forms =
      founder->member.directory != promised_to.directory || has_promised(*founder);
  return never_forms ? PromiseBinding::kNone : PromiseBinding::kElsewhere;
}

FormationDecision Formation::decide(const Promise& promised_to, uint64_t mono_us) const {
  const Closure around = closure(mono_us);
  if (const Result<> checked = check_complete(around, promised_to); !checked) {
    return FormationWait{checked.error()};
  }
  return promised_to.is_none() ? decide_unbound(around)
                               : decide_bound(around, promised_to, mono_us);
}

FormationDecision Formation::decide_unbound(const Closure& closure) const {
  for (const auto& [id, hello] : closure.nodes) {
    if (id < self_.id && !has_promised(*hello)) {
      return FormationPromise{promise_for(*hello)};
    }
  }
  FormationReady ready{{self_}};
  for (const auto& [id, hello] : closure.nodes) {
    const Promise& promise = hello->promised_to;
    if (promise.node != self_.id || promise.directory != self_.directory) {
      return FormationWait{"no agreement to form the cluster yet from " + node_text(hello->member)};
    }
    ready.members.push_back(hello->member);
    ready.newest_protocol = std::min(ready.newest_protocol, hello->newest_protocol);
    ready.settings.insert(ready.settings.end(), hello->settings.begin(), hello->settings.end());
  }
  return ready;
}

FormationDecision Formation::decide_bound(const Closure& closure, const Promise& promised_to,
                                          uint64_t mono_us) const {
  const auto promised = std::ranges::find_if(closure.nodes, [&](const auto& entry) {
    return entry.second->member.directory == promised_to.directory;
  });
  if (promised != closure.nodes.end()) {
    if (has_promised(*promised->second)) {
      // The node that we promised to join has itself promised to join another node. It will
      // therefore never form a cluster, and we may choose again.
      return move_promise(closure);
    }
    return FormationWait{node_text(promised->second->member) +
                         " will form the cluster once all nodes have agreed"};
  }
  const Hello* founder = founder_hello(promised_to, mono_us);
  if (founder == nullptr || founder->sender.cluster != 0) {
    return FormationWait{"this node agreed to join node " + id_text(promised_to.node) + " at " +
                         address_text(promised_to.address) +
                         ", which does not answer; start it, or wipe this node's data directory if "
                         "it is permanently gone"};
  }
  if (founder->member.directory == promised_to.directory) {
    return has_promised(*founder)
               ? move_promise(closure)
               : FormationWait{node_text(founder->member) +
                               ", which this node agreed to join, is no longer among the seeds"};
  }
  // The node that we promised to join has lost its data directory, so we may choose again.
  return move_promise(closure);
}

FormationDecision Formation::move_promise(const Closure& closure) const {
  for (const auto& [id, hello] : closure.nodes) {
    if (!has_promised(*hello)) {
      return FormationPromise{promise_for(*hello)};
    }
  }
  if (closure.nodes.empty() || self_.id < closure.nodes.begin()->first) {
    return FormationRenewal{};
  }
  return FormationWait{"the node chosen to form the cluster is gone; " +
                       node_text(closure.nodes.begin()->second->member) +
                       " will restart cluster formation"};
}

}  // namespace kindred::membership
