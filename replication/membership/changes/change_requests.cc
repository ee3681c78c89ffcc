#include "replication/membership/changes/change_requests.h"

#include <algorithm>
#include <utility>

#include "replication/membership/changes/ring_plan.h"

namespace kindred::membership {
namespace {

const std::string& newcomer_of(const RingChange& change) {
  return change.kind == ChangeKind::kJoin ? change.node : change.replacement;
}

std::string member_names(const ClusterConfig& config) {
  std::string names;
  for (const Member& member : config.members) {
    names +=
        (names.empty() ? "" : ", ") + member.name + " (" + address_text(member.peer_address) + ")";
  }
  return names;
}

/// Looks up the member that the change names and fills in `staged`. Returns an error, or empty.
std::string resolve(const RingChange& change, NodeId self, const ClusterConfig& config,
                    StagedChange* staged) {
  staged->kind = change.kind;
  if (change.kind == ChangeKind::kJoin) {
    return {};
  }
  const Member* member =
      change.node.empty() ? config.find_member(self) : find_named(config, change.node);
  if (member == nullptr) {
    return "ERR unknown or ambiguous member '" + change.node + "'; members are " +
           member_names(config);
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

}  // namespace

ChangeRequests::ChangeRequests(const MembershipConfig& settings, const RecordStore& store,
                               const Liveness& liveness, const Admissions& admissions,
                               Discovery& discovery, ConfigProposer& proposer, ConfigSync& sync,
                               MembershipPorts& ports)
    : settings_(settings),
      store_(store),
      self_(store.view()),
      liveness_(liveness),
      admissions_(admissions),
      discovery_(discovery),
      proposer_(proposer),
      sync_(sync),
      ports_(ports) {}

void ChangeRequests::request_change(ChangeToken token, const RingChange& change, LocalTime now) {
  if (!store_.is_running()) {
    ports_.change_done(token, "LOADING this node is starting or stopping", 0);
  } else if (!self_.is_member() && change.kind == ChangeKind::kJoin) {
    discovery_.request_join(token, change.node, change.now, now);
  } else if (!self_.is_member()) {
    ports_.change_done(token,
                       "ERR this node is not a member of a cluster yet; to join a cluster, run "
                       "RING JOIN with the host:peerport of one of its members",
                       0);
  } else if (change.force) {
    force_removal(token, change, now);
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
    return apply_staged(next);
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
      if (!error.empty()) {
        next->keyspaces = before;
      }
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
    pending.done("LOADING this node is not a member of a cluster yet", 0);
  } else if (queue_.is_full()) {
    pending.done("TRYAGAIN too many ring changes at a time", 0);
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
    ports_.change_done(lookup.token, "ERR " + member->name + " is a member already", 0);
  } else if (!address) {
    ports_.change_done(
        lookup.token,
        "ERR no waiting node is called '" + wanted + "'; give its peer address, host:peerport", 0);
  } else if (lookups_.size() >= ChangeQueue::kChangesMax) {
    ports_.change_done(lookup.token, "TRYAGAIN too many ring changes at a time", 0);
  } else {
    discovery_.greet(*address);
    lookups_.push_back(lookup);
  }
}

void ChangeRequests::retry_lookups(LocalTime now) {
  for (const Lookup& lookup : std::exchange(lookups_, {})) {
    const Admissions::Newcomer* newcomer = admissions_.find_newcomer(newcomer_of(lookup.change));
    if (newcomer != nullptr && newcomer->joining != Joining::kBound) {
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
              ", but the joining node's seeds belong to cluster " + id_text(request.cluster),
          0);
    return;
  }
  RingChange change;
  change.now = request.now;
  submit_change(
      {ring_edit(change, request.member, self_.id()), reply, settings_.request_deadline_us(now)},
      now);
}

// Implements RING REMOVE ... FORCE, which removes a member without a Paxos vote. It raises the
// configuration's generation number, so the result overrides anything that other members commit
// under the old generation. The increase is random, so that concurrent forced removals are unlikely
// to choose the same generation.
void ChangeRequests::force_removal(ChangeToken token, const RingChange& change, LocalTime now) {
  constexpr uint32_t kGenerationStepMax = 1 << 16;
  StagedChange removal;
  std::string error = resolve(change, self_.id(), self_.config(), &removal);
  if (error.empty() && change.kind != ChangeKind::kRemove) {
    error = "ERR FORCE is only valid with RING REMOVE";
  } else if (error.empty() && removal.node == self_.id()) {
    error = "ERR a node can't remove itself by force; run the command on another member";
  } else if (error.empty() && self_.is_storing_config()) {
    error = "TRYAGAIN another ring change is being stored";
  }
  auto next = std::make_shared<ClusterConfig>(next_config(self_.config()));
  if (error.empty()) {
    next->staged.clear();
    next->ancestors.push_back({self_.config().generation, self_.config().epoch});
    if (next->ancestors.size() > kAncestorsMax) {
      next->ancestors.erase(next->ancestors.begin());
    }
    next->generation += 1 + static_cast<uint32_t>(ports_.random() % kGenerationStepMax);
    error = apply_change(removal, true, next.get());
  }
  if (!error.empty()) {
    ports_.change_done(token, error, 0);
    return;
  }
  start_moves(next.get());
  queue_.push_forced(pending_change(token, {}, now));
  proposer_.set_own_proposal(next);
  sync_.store_config(std::move(next), true);
}

std::string ChangeRequests::no_majority(bool is_unknown) const {
  return "NOMAJORITY a change of the cluster needs a majority of the " +
         std::to_string(self_.config().members.size()) +
         " members, up=" + std::to_string(liveness_.up_count()) +
         (is_unknown ? ", it may still take effect" : ", nothing was changed");
}

void ChangeRequests::tick(LocalTime now) {
  const std::vector<PendingConfigChange> late = queue_.take_expired(now);
  const bool is_sent = proposer_.is_own_sent();
  if (!is_sent && std::ranges::any_of(late, &PendingConfigChange::is_proposed)) {
    proposer_.abandon();  // No Accept was sent, so the change can never take effect.
  }
  for (const PendingConfigChange& change : late) {
    change.done(no_majority(change.is_proposed && is_sent), 0);
  }
  std::erase_if(lookups_, [&](const Lookup& lookup) {
    if (lookup.deadline_us > now.mono_us) {
      return false;
    }
    const std::string& wanted = newcomer_of(lookup.change);
    const Admissions::Newcomer* bound = admissions_.find_newcomer(wanted);
    ports_.change_done(
        lookup.token,
        bound != nullptr ? "ERR " + wanted +
                               " is waiting to form a different cluster; start "
                               "it with an empty directory and a member of this cluster as its seed"
                         : "ERR no waiting node answers at " + wanted +
                               "; start it with a member of this cluster as its seed",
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
