#include "replication/membership/changes/change_requests.h"

#include <algorithm>
#include <utility>

#include <set>
#include "replication/membership/changes/ring_plan.h"
#include "replication/membership/changes/site_plan.h"
#include "replication/ring/mix.h"

namespace kindred::membership {
namespace {

const std::string& newcomer_of(const RingChange& change) {
  return change.kind == ChangeKind::kJoin ? change.node : change.replacement;
}

std::string unknown_member(const std::string& name, const ClusterConfig& config) {
  std::string names;
  for (const Member& member : config.members) {
    names +=
        (names.empty() ? "" : ", ") + member.name + " (" + address_text(member.peer_address) + ")";
  }
  return "ERR unknown or ambiguous member '" + name + "'; members are " + names +
         "; give one of these names or addresses";
}

/// Looks up the member that the change names and fills in `staged`. Returns an error, or empty.
std::string resolve(const RingChange& change, NodeId self, const ClusterConfig& config,
                    StagedChange* staged) {
  staged->kind = change.kind;
  staged->replicas = change.replicas;
  if (change.kind == ChangeKind::kJoin || change.kind == ChangeKind::kReplicas) {
    return {};
  }
  const Member* member =
      change.node.empty() ? config.find_member(self) : find_named(config, change.node);
  if (member == nullptr) {
    return unknown_member(change.node, config);
  }
  staged->node = member->id;
  return {};
}

ChangeRequests::ConfigEdit ring_edit(const RingChange& change, const Member& joining, NodeId self) {
  return [change, joining, self](ClusterConfig* next) -> std::string {
    StagedChange staged;
    if (std::string error = resolve(change, self, *next, &staged); !error.empty()) {
      return error;
    }
    staged.joining = joining;
    return change.now ? apply_change(staged, false, next) : stage_change(staged, next);
  };
}

/// Stages all the changes or none.
std::string stage_all(std::span<const StagedChange> changes, ClusterConfig* config) {
  ClusterConfig next = *config;
  for (const StagedChange& change : changes) {
    if (std::string error = stage_change(change, &next); !error.empty()) {
      return error;
    }
  }
  *config = std::move(next);
  return {};
}

std::string none_waiting(const std::string& datacenter, const ClusterConfig& config) {
  if (check_datacenter(config, datacenter).empty()) {
    return "ERR the nodes of data centre '" + datacenter +
           "' have joined already; use RING REPLICAS to change the number of replicas";
  }
  return "ERR no node of data centre '" + datacenter +
         "' is waiting to join; start its nodes with auto-join no and this member as a seed";
}

/// Applies a join to all waiting nodes of a data centre, or another change to all its members.
std::string change_datacenter(const RingChange& change, const std::vector<Member>& waiting,
                              ClusterConfig* next) {
  const bool joins = change.kind == ChangeKind::kJoin;
  std::vector<StagedChange> changes;
  for (const Member& member : joins ? waiting : next->members) {
    if (member.datacenter == change.node) {
      changes.push_back({change.kind, joins ? 0 : member.id, joins ? member : Member{}});
    }
  }
  if (changes.empty()) {
    return joins ? none_waiting(change.node, *next) : check_datacenter(*next, change.node);
  }
  changes.push_back({ChangeKind::kMatchReplicas, 0, {}});
  return change.now ? apply_changes(changes, false, next) : stage_all(changes, next);
}

std::set<NodeId> ids_of_named(const std::vector<std::string>& names, const ClusterConfig& config) {
  std::set<NodeId> ids;
  for (const std::string& name : names) {
    if (const Member* member = find_named(config, name)) {
      ids.insert(member->id);
    }
  }
  return ids;
}

/// Removes all the named members, even the last replicas of a partition, or changes nothing and
/// returns an error.
std::string remove_lost(const std::vector<std::string>& names, NodeId self, ClusterConfig* config) {
  std::set<NodeId> lost;
  for (const std::string& name : names) {
    const Member* member = find_named(*config, name);
    if (member == nullptr) {
      return unknown_member(name, *config);
    }
    if (member->id == self) {
      return "ERR a node can't remove itself by force; run the command on another member";
    }
    lost.insert(member->id);
  }
  ClusterConfig next = *config;
  const auto is_going = [&](const Member& member) {
    return member.is_leaving || lost.contains(member.id);
  };
  if (std::ranges::all_of(next.members, is_going)) {
    // All survivors were leaving. They must stay, because no other node can take their data.
    for (Member& member : next.members) {
      member.is_leaving = false;
    }
  }
  std::vector<StagedChange> changes = {{ChangeKind::kMatchReplicas, 0, {}}};
  for (const NodeId node : lost) {
    next.staged.clear();
    changes.push_back({ChangeKind::kRemove, node, {}});
  }
  std::string error = apply_changes(changes, true, &next);
  if (error.empty()) {
    *config = std::move(next);
  }
  return error;
}

/// Returns the amount by which a forced configuration raises the generation. It is a hash of the
/// voters, so the same command has the same result on every survivor, and different commands are
/// unlikely to tie.
uint32_t generation_step(const ClusterConfig& forced) {
  uint64_t hash = forced.epoch;
  for (const Member& member : forced.members) {
    hash = ring_detail::mix(hash, member.directory);
  }
  return 1 + static_cast<uint32_t>(hash % UINT16_MAX);
}

}  // namespace

ChangeRequests::ChangeRequests(const MembershipConfig& settings, const RecordStore& store,
                               const VoterCensus& census, const Admissions& admissions,
                               Discovery& discovery, ConfigProposer& proposer, ConfigSync& sync,
                               MembershipPorts& ports)
    : settings_(settings),
      store_(store),
      self_(store.view()),
      census_(census),
      admissions_(admissions),
      discovery_(discovery),
      proposer_(proposer),
      sync_(sync),
      ports_(ports) {}

void ChangeRequests::request_change(ChangeToken token, const RingChange& change, LocalTime now) {
  if (!store_.is_running()) {
    ports_.change_done(token, "LOADING this node is starting or stopping; try another member", 0);
  } else if (!self_.is_member() && change.kind == ChangeKind::kJoin && !change.is_datacenter) {
    discovery_.request_join(token, change.node, change.now, now);
  } else if (!self_.is_member()) {
    ports_.change_done(token,
                       "ERR this node is not a member of a cluster yet; to join a cluster, run "
                       "RING JOIN with the host:peerport of one of its members",
                       0);
  } else if (change.is_datacenter) {
    submit_for_datacenter({token, change, settings_.request_deadline_us(now)}, now);
  } else if (change.kind == ChangeKind::kJoin || change.kind == ChangeKind::kReplace) {
    look_up({token, change, settings_.request_deadline_us(now)}, now);
  } else {
    submit_change(pending_change(token, ring_edit(change, {}, self_.id()), now), now);
  }
}

void ChangeRequests::commit_staged(ChangeToken token, LocalTime now) {
  auto commit = [](ClusterConfig* next) -> std::string {
    if (next->staged.empty()) {
      return "ERR nothing is staged; RING JOIN, LEAVE, REMOVE and REPLACE stage changes";
    }
    const std::string error = apply_staged(next);
    return error.empty() ? "" : error + "; RING CLEAR discards the staged changes";
  };
  submit_change(pending_change(token, std::move(commit), now), now);
}

void ChangeRequests::clear_staged(ChangeToken token, LocalTime now) {
  auto clear = [](ClusterConfig* next) -> std::string {
    next->staged.clear();
    return {};
  };
  submit_change(pending_change(token, std::move(clear), now), now);
}

void ChangeRequests::request_edit(ChangeToken token, ConfigEdit edit, LocalTime now) {
  auto wanted = [edit = std::move(edit)](ClusterConfig* next) -> std::string {
    const Keyspaces before = next->keyspaces;
    std::string error = edit(next);
    if (error.empty() && next->keyspaces != before) {
      error = add_layers(next);
    }
    if (error.empty() && quorums_differ(before, next->keyspaces)) {
      // Give every partition a new epoch (version number), so that replicas reject requests from
      // nodes that still use the old quorum settings.
      next->epochs.assign(next->ring.partition_count(), next->epoch);
    }
    return error;
  };
  submit_change(pending_change(token, std::move(wanted), now), now);
}

PendingConfigChange ChangeRequests::pending_change(ChangeToken token, ConfigEdit edit,
                                                   LocalTime now) {
  const auto done = [this, token](std::string_view error, uint64_t epoch) {
    ports_.change_done(token, error, epoch);
  };
  return {std::move(edit), done, settings_.request_deadline_us(now)};
}

void ChangeRequests::submit_change(PendingConfigChange pending, LocalTime now) {
  if (!self_.is_member()) {
    pending.done("LOADING this node is not a member of a cluster yet; run the command on a member",
                 0);
  } else if (queue_.is_full()) {
    pending.done("TRYAGAIN too many ring changes at a time; retry shortly", 0);
  } else {
    queue_.push(std::move(pending));
    proposer_.propose(now);
  }
}

// Finds the new node that a RING JOIN or RING REPLACE names, and proposes the change. If that node
// has not contacted us yet, this sends it a Hello and is called again when the reply arrives.
void ChangeRequests::look_up(const Lookup& lookup, LocalTime now) {
  const std::string& wanted = newcomer_of(lookup.change);
  if (const Admissions::Newcomer* newcomer = admissions_.find_newcomer(wanted);
      newcomer != nullptr && newcomer->joining != Joining::kBound) {
    submit_change(
        pending_change(lookup.token, ring_edit(lookup.change, newcomer->member, self_.id()), now),
        now);
    return;
  }
  const std::optional<Address> address = address_from_text(wanted);
  if (const Member* member = find_named(self_.config(), wanted)) {
    ports_.change_done(
        lookup.token,
        "ERR " + member->name + " is a member already; name a node that RING MEMBERS does not list",
        0);
  } else if (!address) {
    ports_.change_done(
        lookup.token,
        "ERR no waiting node is called '" + wanted + "'; give its peer address, host:peerport", 0);
  } else {
    discovery_.greet(*address);
    await_hello(lookup);
  }
}

// A node that has just started agrees to join only with its second Hello, which a join waits for.
void ChangeRequests::submit_for_datacenter(const Lookup& lookup, LocalTime now) {
  const RingChange& change = lookup.change;
  if (change.kind != ChangeKind::kJoin || admissions_.are_all_willing(change.node)) {
    const ConfigEdit edit = std::bind_front(change_datacenter, change, admissions_.waiting_nodes());
    submit_change(pending_change(lookup.token, edit, now), now);
  } else {
    await_hello(lookup);
  }
}

void ChangeRequests::await_hello(const Lookup& lookup) {
  if (lookups_.size() >= ChangeQueue::kChangesMax) {
    ports_.change_done(lookup.token, "TRYAGAIN too many ring changes at a time; retry shortly", 0);
  } else {
    lookups_.push_back(lookup);
  }
}

void ChangeRequests::retry_lookups(LocalTime now) {
  for (const Lookup& lookup : std::exchange(lookups_, {})) {
    const Admissions::Newcomer* newcomer = admissions_.find_newcomer(newcomer_of(lookup.change));
    if (lookup.change.is_datacenter) {
      submit_for_datacenter(lookup, now);
    } else if (newcomer != nullptr && newcomer->joining != Joining::kBound) {
      look_up(lookup, now);
    } else {
      lookups_.push_back(lookup);
    }
  }
}

void ChangeRequests::receive(const Address& from, const JoinRequest& request, LocalTime now) {
  const auto reply = [this, from, id = request.request_id](std::string_view error, uint64_t epoch) {
    ports_.send(from, JoinReply{self_.sender(), id, std::string(error), epoch});
  };
  if (self_.is_member() && request.cluster != self_.config().cluster_id) {
    reply("ERR the contacted node is a member of cluster " + id_text(self_.config().cluster_id) +
              ", but the joining node's seeds belong to cluster " + id_text(request.cluster) +
              "; name a member of that cluster, or correct the seeds",
          0);
    return;
  }
  RingChange change;
  change.now = request.now;
  submit_change(
      {ring_edit(change, request.member, self_.id()), reply, settings_.request_deadline_us(now)},
      now);
}

void ChangeRequests::recover(ChangeToken token, const std::vector<std::string>& lost,
                             LocalTime now) {
  const ConfigEdit edit = [this, lost](ClusterConfig* next) {
    std::string error = remove_lost(lost, self_.id(), next);
    if (error.empty()) {
      census_.readmit_all(next);
    }
    return error;
  };
  if (!store_.is_running()) {
    ports_.change_done(token, "LOADING this node is starting or stopping; try another member", 0);
  } else if (!self_.is_member() || census_.has_majority(ids_of_named(lost, self_.config()))) {
    // A majority can commit changes at any moment. Overriding one would make those members erase
    // their data.
    submit_change(pending_change(token, edit, now), now);
  } else if (self_.is_storing_config() || census_.is_behind()) {
    ports_.change_done(token,
                       "TRYAGAIN this node is installing a newer configuration; retry shortly", 0);
  } else if (lost.empty() && !census_.are_all_up()) {
    ports_.change_done(token, census_.refusal("a change of the cluster", "nothing was changed"), 0);
  } else {
    install_without_vote(token, edit, now);
  }
}

void ChangeRequests::recover_datacenters(ChangeToken token, const std::vector<std::string>& lost,
                                         LocalTime now) {
  if (!self_.is_member()) {
    return recover(token, lost, now);  // This reports the error.
  }
  std::vector<std::string> ids;
  for (const std::string& name : lost) {
    if (const std::string error = check_datacenter(self_.config(), name); !error.empty()) {
      return ports_.change_done(token, error, 0);
    }
    if (name == self_.config().find_member(self_.id())->datacenter) {
      return ports_.change_done(
          token, "ERR this node is in that data centre; run the command in one that remains", 0);
    }
    for (const Member& member : self_.config().members) {
      if (member.datacenter == name) {
        ids.push_back(id_text(member.id));
      }
    }
  }
  recover(token, ids, now);
}

// Raises the configuration's generation number, so that the result overrides anything that other
// members have committed under the old generation.
void ChangeRequests::install_without_vote(ChangeToken token, const ConfigEdit& edit,
                                          LocalTime now) {
  auto next = std::make_shared<ClusterConfig>(next_config(self_.config()));
  if (const std::string error = edit(next.get()); !error.empty()) {
    return ports_.change_done(token, error, 0);
  }
  next->ancestors.push_back({self_.config().generation, self_.config().epoch});
  if (next->ancestors.size() > kAncestorsMax) {
    next->ancestors.erase(next->ancestors.begin());
  }
  next->generation += generation_step(*next);
  start_moves(next.get());
  queue_.push_forced(pending_change(token, {}, now));
  proposer_.set_own_proposal(next);
  sync_.store_config(std::move(next), true);
}

void ChangeRequests::tick(LocalTime now) {
  const std::vector<PendingConfigChange> late = queue_.take_expired(now);
  const bool is_sent = proposer_.is_own_sent();
  if (!is_sent && std::ranges::any_of(late, &PendingConfigChange::is_proposed)) {
    proposer_.abandon();  // No Accept was sent, so the change can never take effect.
  }
  for (const PendingConfigChange& change : late) {
    const char* outcome =
        change.is_proposed && is_sent ? "it may still take effect" : "nothing was changed";
    change.done(census_.refusal("a change of the cluster", outcome), 0);
  }
  std::erase_if(lookups_, [&](const Lookup& lookup) {
    if (lookup.deadline_us > now.mono_us) {
      return false;
    }
    const bool is_site = lookup.change.is_datacenter;
    const std::string wanted = (is_site ? "a node in " : "") + newcomer_of(lookup.change);
    const bool is_bound = is_site || admissions_.find_newcomer(wanted) != nullptr;
    ports_.change_done(
        lookup.token,
        is_bound ? "ERR " + wanted +
                       " is waiting to form a different cluster; start "
                       "it with an empty directory and a member of this cluster as its seed"
                 : "ERR no waiting node answers at " + wanted +
                       "; start it with a member of this cluster as its seed, and give its "
                       "node-name or numeric peer address",
        0);
    return true;
  });
  if (!late.empty()) {
    proposer_.propose(now);
  }
}

uint64_t ChangeRequests::next_deadline_us() const {
  uint64_t next = queue_.next_deadline_us();
  for (const Lookup& lookup : lookups_) {
    next = std::min(next, lookup.deadline_us);
  }
  return next;
}

}  // namespace kindred::membership
