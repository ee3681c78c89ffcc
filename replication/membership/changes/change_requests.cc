#include "replication/membership/changes/change_requests.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <optional>
#include <set>
#include <utility>

#include "replication/base/assert.h"
#include "replication/membership/changes/ring_plan.h"
#include "replication/membership/changes/site_plan.h"
#include "replication/ring/mix.h"

namespace kindred::membership {
namespace {

constexpr std::size_t kPendingChangesMax = 256;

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

ConfigEdit ring_edit(const RingChange& change, const Member& joining, NodeId self) {
  return [change, joining, self](ClusterConfig* next) -> Result<> {
    StagedChange staged{change.kind, 0, joining, change.replicas};
    if (change.kind != ChangeKind::kJoin && change.kind != ChangeKind::kReplicas) {
      const Member* member =
          change.node.empty() ? next->find_member(self) : find_named(*next, change.node);
      if (member == nullptr) {
        return make_error(unknown_member(change.node, *next));
      }
      staged.node = member->id;
    }
    return change.now ? apply_change(staged, false, next) : stage_change(staged, next);
  };
}

/// Applies a join to all waiting nodes of a data centre, or another change to all its members.
Result<> change_datacenter(const RingChange& change, const std::vector<Member>& waiting,
                           ClusterConfig* next) {
  const bool joins = change.kind == ChangeKind::kJoin;
  std::vector<StagedChange> changes;
  for (const Member& member : joins ? waiting : next->members) {
    if (member.datacenter == change.node) {
      changes.push_back({change.kind, joins ? 0 : member.id, joins ? member : Member{}});
    }
  }
  if (changes.empty() && !joins) {
    return check_datacenter(*next, change.node);
  }
  if (changes.empty()) {
    return make_error(
        check_datacenter(*next, change.node)
            ? "ERR the nodes of data centre '" + change.node +
                  "' have joined already; use RING REPLICAS to change the number of replicas"
            : "ERR no node of data centre '" + change.node +
                  "' is waiting to join; start its nodes with auto-join no and this member as a "
                  "seed");
  }
  changes.push_back({ChangeKind::kMatchReplicas, 0, {}});
  if (change.now) {
    return apply_changes(changes, false, next);
  }
  for (const StagedChange& staged : changes) {
    KINDRED_TRY(stage_change(staged, next));
  }
  return {};
}

Result<> commit_staged(ClusterConfig* next) {
  if (next->staged.empty()) {
    return make_error("ERR nothing is staged; RING JOIN, LEAVE, REMOVE and REPLACE stage changes");
  }
  if (const Result<> applied = apply_staged(next); !applied) {
    return make_error(applied.error() + "; RING CLEAR discards the staged changes");
  }
  return {};
}

Result<> clear_staged(ClusterConfig* next) {
  next->staged.clear();
  return {};
}

/// Returns the members that a forced removal names, directly or through their data centres.
Result<std::set<NodeId>> lost_members(const RingChange& change, NodeId self,
                                      const ClusterConfig& config) {
  std::set<NodeId> lost;
  for (const std::string& name : change.lost) {
    if (change.is_datacenter) {
      KINDRED_TRY(check_datacenter(config, name));
      for (const Member& member : config.members) {
        if (member.datacenter == name) {
          lost.insert(member.id);
        }
      }
    } else if (const Member* member = find_named(config, name)) {
      lost.insert(member->id);
    } else {
      return make_error(unknown_member(name, config));
    }
    if (lost.contains(self)) {
      return make_error(
          change.is_datacenter
              ? "ERR this node is in that data centre; run the command in one that remains"
              : "ERR a node can't remove itself by force; run the command on another member");
    }
  }
  return lost;
}

/// Removes the members, even the last replicas of a partition.
Result<> remove_lost(const std::set<NodeId>& lost, ClusterConfig* next) {
  const auto is_going = [&](const Member& member) {
    return member.is_leaving || lost.contains(member.id);
  };
  if (std::ranges::all_of(next->members, is_going)) {
    // All survivors were leaving. They must stay, because no other node can take their data.
    for (Member& member : next->members) {
      member.is_leaving = false;
    }
  }
  std::vector<StagedChange> changes = {{ChangeKind::kMatchReplicas, 0, {}}};
  for (const NodeId node : lost) {
    next->staged.clear();
    changes.push_back({ChangeKind::kRemove, node, {}});
  }
  return apply_changes(changes, true, next);
}

/// Applies an edit, unless the result is invalid. Members reject every message that carries an
/// invalid configuration, so a node that had voted for one could not take part in the next vote.
Result<> apply_if_valid(const ConfigEdit& edit, ClusterConfig* next) {
  ClusterConfig changed = *next;
  KINDRED_TRY(edit(&changed));
  if (!is_valid(changed)) {
    return make_error(
        "ERR the cluster configuration cannot store this change; check that no name is empty "
        "and that no name or value is longer than " +
        std::to_string(kNameBytesMax) + " bytes");
  }
  *next = std::move(changed);
  return {};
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

/// Removes and returns the matching changes, preserving their order.
std::vector<ChangeRequests::Pending> ChangeRequests::extract_if(const auto& matches) {
  const auto first = std::stable_partition(pending_.begin(), pending_.end(), std::not_fn(matches));
  std::vector<Pending> extracted(std::make_move_iterator(first),
                                 std::make_move_iterator(pending_.end()));
  pending_.erase(first, pending_.end());
  return extracted;
}

void ChangeRequests::request(const RingChange& change, ChangeDone done, LocalTime now) {
  using enum RingChange::Action;
  Pending pending{std::move(done), self_.request_deadline_us(now)};
  if (change.action == kCommit || change.action == kClear) {
    submit(change.action == kCommit ? commit_staged : clear_staged, pending.done,
           pending.deadline_us, now);
  } else if (!self_.is_running()) {
    pending.done(make_error("LOADING this node is starting or stopping; try another member"));
  } else if (change.action == kRecover) {
    recover(change, std::move(pending), now);
  } else if (!self_.is_member()) {
    ask_to_join(change, std::move(pending));
  } else if (change.kind == ChangeKind::kJoin && discovery_.would_form_alone()) {
    pending.done(make_error("ERR " + needs_seed("this node", "HOST:PEERPORT")));
  } else if (const Result<ConfigEdit> edit = edit_for(change)) {
    submit(*edit, pending.done, pending.deadline_us, now);
  } else {
    pending.timeout_error = edit.error();
    await_hello(change, std::move(pending));
  }
}

void ChangeRequests::request_edit(ConfigEdit edit, ChangeDone done, LocalTime now) {
  const auto complete_edit = [wanted = std::move(edit)](ClusterConfig* next) -> Result<> {
    const Keyspaces before = next->keyspaces;
    KINDRED_TRY(wanted(next));
    if (next->keyspaces != before) {
      KINDRED_TRY(add_layers(next));
    }
    if (quorums_differ(before, next->keyspaces)) {
      // Replicas must reject requests from nodes that still use the old quorum settings.
      next->renew_all_epochs();
    }
    return {};
  };
  submit(complete_edit, std::move(done), self_.request_deadline_us(now), now);
}

void ChangeRequests::submit(ConfigEdit edit, ChangeDone done, uint64_t deadline_us, LocalTime now) {
  if (!self_.is_member()) {
    done(make_error(kNotMemberYet));
  } else if (enqueue({std::move(done), deadline_us, std::move(edit)})) {
    consensus_.propose(now);
  }
}

/// Fails the change and returns false if too many are pending.
bool ChangeRequests::enqueue(Pending pending) {
  if (pending_.size() >= kPendingChangesMax) {
    pending.done(make_error("TRYAGAIN too many ring changes at a time; retry shortly"));
    return false;
  }
  pending_.push_back(std::move(pending));
  return true;
}

/// Fails while a node that the change adds has not agreed to join. A node that has just started
/// agrees only with its second Hello.
Result<ConfigEdit> ChangeRequests::edit_for(const RingChange& change) const {
  const auto forms_another = [](const std::string& who) {
    return make_error("ERR " + who +
                      " is waiting for a seed, or to form a different cluster; start it with an "
                      "empty directory and a member of this cluster as its only seed");
  };
  if (change.is_datacenter) {
    if (change.kind == ChangeKind::kJoin && !admissions_.are_all_willing(change.node)) {
      return forms_another("a node in " + change.node);
    }
    return ConfigEdit(std::bind_front(change_datacenter, change, admissions_.waiting_nodes()));
  }
  if (change.kind != ChangeKind::kJoin && change.kind != ChangeKind::kReplace) {
    return ring_edit(change, {}, self_.id());
  }
  const std::string& wanted = newcomer_of(change);
  const Admissions::Newcomer* newcomer = admissions_.find_newcomer(wanted);
  if (newcomer == nullptr) {
    return make_error("ERR no waiting node answers at " + wanted +
                      "; start it with a member of this cluster as its seed, and give its "
                      "node-name or numeric peer address");
  }
  if (newcomer->joining == Joining::kBound) {
    return forms_another(wanted);
  }
  return ring_edit(change, newcomer->member, self_.id());
}

/// Greets the new node that a RING JOIN or RING REPLACE names. Its reply causes retry_lookups().
void ChangeRequests::await_hello(const RingChange& change, Pending pending) {
  if (!change.is_datacenter) {
    const std::string& wanted = newcomer_of(change);
    if (const Member* member = find_named(self_.config(), wanted)) {
      return pending.done(
          make_error("ERR " + member->name +
                     " is a member already; name a node that RING MEMBERS does not list"));
    }
    const std::optional<Address> address = address_from_text(wanted);
    if (!address) {
      return pending.done(make_error("ERR no waiting node is called '" + wanted +
                                     "'; give its peer address, host:peerport"));
    }
    discovery_.greet(*address);
  }
  pending.awaits_hello = change;
  enqueue(std::move(pending));
}

void ChangeRequests::retry_lookups(LocalTime now) {
  bool is_any_ready = false;
  for (Pending& pending : pending_) {
    if (pending.edit || pending.join_id != 0) {
      continue;
    }
    if (const Result<ConfigEdit> edit = edit_for(pending.awaits_hello)) {
      pending.edit = *edit;
      pending.deadline_us = self_.request_deadline_us(now);
      is_any_ready = true;
    } else {
      pending.timeout_error = edit.error();
    }
  }
  if (is_any_ready) {
    consensus_.propose(now);
  }
}

/// Handles a change on a node that is not a member, which can only ask a member to admit it.
void ChangeRequests::ask_to_join(const RingChange& change, Pending pending) {
  if (change.kind != ChangeKind::kJoin || change.is_datacenter) {
    return pending.done(
        make_error("ERR this node is not a member of a cluster yet; to join a cluster, run "
                   "RING JOIN with the host:peerport of one of its members"));
  }
  const std::optional<Address> address = address_from_text(change.node);
  if (!address) {
    return pending.done(make_error("ERR '" + change.node +
                                   "' is not a valid address; expected a member's host:peerport"));
  }
  if (discovery_.joinable_cluster() == 0) {
    return pending.done(
        make_error("ERR this node has not found a cluster to join through its seeds: " +
                   std::string(discovery_.waiting_reason())));
  }
  // Only members measure distances, so a node that may be in another data centre has to guess.
  constexpr uint64_t kUnknownTransitUs = 3'000'000;
  pending.deadline_us += self_.settings.datacenter.empty() ? 0 : kUnknownTransitUs;
  pending.timeout_error =
      "NOMAJORITY no answer from that member, the change may still take effect; "
      "check RING MEMBERS there, and retry if this node is not listed";
  const uint64_t id = pending.join_id = self_.ports.random();
  if (enqueue(std::move(pending))) {
    self_.ports.send(*address, JoinRequest{self_.sender(), id, discovery_.joinable_cluster(),
                                           discovery_.self_as_member(), change.now});
  }
}

void ChangeRequests::receive(const Address& from, const JoinRequest& join, LocalTime now) {
  const auto reply = [this, from, id = join.request_id](const Result<uint64_t>& epoch) {
    self_.ports.send(from,
                     JoinReply{self_.sender(), id, epoch ? "" : epoch.error(), epoch.value_or(0)});
  };
  if (self_.is_member() && join.cluster != self_.config().cluster_id) {
    return reply(make_error(
        "ERR the contacted node is a member of cluster " + id_text(self_.config().cluster_id) +
        ", but the joining node's seeds belong to cluster " + id_text(join.cluster) +
        "; name a member of that cluster, or correct the seeds"));
  }
  submit(ring_edit({.now = join.now}, join.member, self_.id()), reply,
         self_.request_deadline_us(now), now);
}

void ChangeRequests::receive(const JoinReply& reply) {
  const auto is_answered = [&](const Pending& each) {
    return each.join_id != 0 && each.join_id == reply.request_id;
  };
  for (const Pending& pending : extract_if(is_answered)) {
    reply.error.empty() ? pending.done(reply.epoch) : pending.done(make_error(reply.error));
  }
}

void ChangeRequests::recover(const RingChange& change, Pending pending, LocalTime now) {
  if (!self_.is_member()) {
    return pending.done(make_error(kNotMemberYet));
  }
  const Result<std::set<NodeId>> lost = lost_members(change, self_.id(), self_.config());
  if (!lost) {
    return pending.done(make_error(lost.error()));
  }
  const ConfigEdit edit = [this, ids = *lost](ClusterConfig* next) -> Result<> {
    KINDRED_TRY(remove_lost(ids, next));
    census_.readmit_all(next);
    return {};
  };
  const auto is_missing = [&lost](const MemberView& view) {
    return !view.is_up && !lost->contains(view.id);
  };
  if (census_.has_majority(*lost)) {
    // A majority can commit changes at any moment. Overriding one would make those members erase
    // their data.
    submit(edit, pending.done, pending.deadline_us, now);
  } else if (self_.is_storing_config() || census_.is_behind()) {
    pending.done(
        make_error("TRYAGAIN this node is installing a newer configuration; retry shortly"));
  } else if (std::ranges::any_of(self_.liveness.views(), is_missing)) {
    // A member that stays may have a newer configuration, and would then erase its data.
    pending.done(make_error(census_.refusal("a change of the cluster", "nothing was changed")));
  } else {
    install_without_vote(edit, std::move(pending));
  }
}

// Raises the configuration's generation number, so that the result overrides anything that other
// members have committed under the old generation.
void ChangeRequests::install_without_vote(const ConfigEdit& edit, Pending pending) {
  KINDRED_ASSERT(!self_.is_storing_config(),
                 "A forced configuration derives from the newest one that this node has.");
  auto next = std::make_shared<ClusterConfig>(next_config(self_.config()));
  if (const Result<> edited = edit(next.get()); !edited) {
    return pending.done(make_error(edited.error()));
  }
  next->ancestors.push_back({self_.config().generation, self_.config().epoch});
  if (next->ancestors.size() > kAncestorsMax) {
    next->ancestors.erase(next->ancestors.begin());
  }
  next->generation += generation_step(*next);
  start_moves(next.get());

  // This becomes the only proposed change, and fails if a different configuration is installed.
  for (Pending& other : pending_) {
    other.is_proposed = false;
  }
  pending.is_proposed = true;
  pending.edit = [](ClusterConfig*) -> Result<> {
    return make_error(
        "ERR the cluster configuration changed during this command; check RING STATUS and retry");
  };
  pending_.push_back(std::move(pending));
  consensus_.set_own_proposal(next);
  sync_.store_config(std::move(next), true);
}

void ChangeRequests::apply(ClusterConfig* next) {
  const ClusterConfig unchanged = *next;
  std::vector<std::pair<ChangeDone, Result<>>> finished;
  for (Pending& pending : std::exchange(pending_, {})) {
    const Result<> applied = pending.edit ? apply_if_valid(pending.edit, next) : Result<>();
    pending.is_proposed = pending.edit && applied && *next != unchanged;
    if (pending.is_proposed || !pending.edit) {
      pending_.push_back(std::move(pending));
    } else {
      finished.emplace_back(std::move(pending.done), applied);
    }
  }
  for (const auto& [done, result] : finished) {
    result ? done(self_.config().epoch) : done(make_error(result.error()));
  }
}

void ChangeRequests::config_installed(bool is_own) {
  const std::vector<Pending> finished =
      extract_if([is_own](const Pending& each) { return is_own && each.is_proposed; });
  for (Pending& pending : pending_) {
    pending.is_proposed = false;
  }
  for (const Pending& pending : finished) {
    pending.done(self_.config().epoch);
  }
}

void ChangeRequests::tick(LocalTime now) {
  const std::vector<Pending> late =
      extract_if([now](const Pending& each) { return each.deadline_us <= now.mono_us; });
  const bool is_sent = consensus_.is_own_sent();
  if (!is_sent && std::ranges::any_of(late, &Pending::is_proposed)) {
    consensus_.abandon();  // No Accept was sent, so the change can never take effect.
  }
  for (const Pending& pending : late) {
    const char* outcome =
        pending.is_proposed && is_sent ? "it may still take effect" : "nothing was changed";
    pending.done(make_error(pending.edit ? census_.refusal("a change of the cluster", outcome)
                                         : pending.timeout_error));
  }
  if (!late.empty()) {
    consensus_.propose(now);
  }
}

uint64_t ChangeRequests::next_deadline_us() const {
  uint64_t next = Liveness::kNever;
  for (const Pending& pending : pending_) {
    next = std::min(next, pending.deadline_us);
  }
  return next;
}

}  // namespace kindred::membership
