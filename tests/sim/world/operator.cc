#include "tests/sim/world/operator.h"

#include <algorithm>

#include "protocol/record/record.h"
#include "replication/keyspace/keyspace_parser.h"
#include "replication/membership/changes/ring_plan.h"
#include "tests/sim/world/cluster.h"

namespace kindred::sim {

using namespace membership;

namespace {

constexpr uint64_t kLookUs = 300'000;
constexpr uint64_t kRecoveryLookUs = 5'000'000;
// A join can be accepted this long after its node has stopped.
constexpr uint64_t kLateJoinUs = 5'000'000;
/// With fewer than N members, the effective R and W would shrink.
constexpr size_t kMembersMin = 3;

}  // namespace

void Operator::schedule() {
  roles_.assign(cluster_.node_count() + 1, NodeRole{});
  for (Number number = 1; number <= cluster_.plan().nodes; ++number) {
    roles_[number].role = Role::kIn;
  }
  if (cluster_.plan().ring_change_every_ms != 0) {
    cluster_.queue().after(kLookUs, [this] { look(); });
  }
  if (cluster_.plan().n_change_every_ms != 0) {
    cluster_.queue().after(kLookUs, [this] { look_at_keyspaces(); });
  }
  cluster_.queue().after(cluster_.end_us() + kRecoveryLookUs, [this] { look_at_replacements(); });
}

/// Runs RING RECOVER if a member advises it after the faults have stopped.
void Operator::look_at_replacements() {
  cluster_.queue().after(kRecoveryLookUs, [this] { look_at_replacements(); });
  for (SimNode* node : cluster_.members()) {
    const auto needs_recovery = [node](const Member& member) {
      const std::string why = node->membership().voters().why_replacement_waits(member);
      return why.find("RING RECOVER") != std::string::npos;
    };
    if (node->is_ready() && std::ranges::any_of(node->cluster_config()->members, needs_recovery) &&
        (node->membership().is_admitted() || !node->membership().voters().has_majority())) {
      cluster_.probes().add("recovery_asked");
      return node->ask_change({.action = RingChange::Action::kRecover},
                              [](const std::string&, uint64_t) {});
    }
  }
}

void Operator::look_at_keyspaces() {
  cluster_.queue().after(kLookUs, [this] { look_at_keyspaces(); });
  const uint64_t now_us = cluster_.queue().now_us();
  if (now_us >= next_n_change_us_ && !cluster_.is_healing() && !is_changing_n_) {
    next_n_change_us_ = now_us + cluster_.prng(RandomPurpose::kKeyspaces).between(200, 1'800) *
                                     cluster_.plan().n_change_every_ms;
    change_replica_count();
  }
}

/// Sets, changes or clears the N of a keyspace that covers one key or all keys.
void Operator::change_replica_count() {
  Prng& prng = cluster_.prng(RandomPurpose::kKeyspaces);
  std::vector<Number> ready;
  for (const Number number : of_role(Role::kIn)) {
    if (cluster_.node(number).is_ready()) {
      ready.push_back(number);
    }
  }
  const auto key = static_cast<uint32_t>(prng.below(cluster_.keys().size()));
  constexpr uint8_t kResponses[] = {0, 2, 2, 3, 4, 5};
  const uint8_t replicas = kResponses[prng.below(std::size(kResponses))];
  const bool is_around = prng.one_in(3);
  const bool has_fewest_quorums = prng.one_in(2);
  const uint64_t which = prng.next();
  if (ready.empty()) {
    return;
  }
  Keyspace keyspace = cluster_.plan().rules[key];
  keyspace.pattern = is_around ? "key:*" : std::string(cluster_.keys()[key].key);
  if (is_around) {
    keyspace.has_registers = true;
    keyspace.resolver = kResolverLww;
  }
  keyspace.replicas = replicas;
  // Without its own N, the keyspace may inherit a larger one, and these quorums would not overlap.
  if (cluster_.plan().has_sites()) {
    keyspace.replicas = replicas == 2 ? 6 : replicas;  // Every site keeps a replica.
  } else if (has_fewest_quorums && replicas != 0) {
    keyspace.read = keyspace.write = static_cast<uint8_t>(replicas / 2 + 1);
  }
  is_changing_n_ = true;
  if (cluster_.trace().on()) {
    cluster_.trace().add(cluster_.queue().now_us(),
                         "the operator wants " + keyspace_text(keyspace));
  }
  cluster_.node(ready[which % ready.size()])
      .ask_edit(
          [keyspace](ClusterConfig* next) {
            return put_keyspace(next->keyspaces, keyspace)
                       ? Result<>()
                       : Result<>(make_error("ERR too many keyspaces"));
          },
          [this](const std::string& error, uint64_t) {
            is_changing_n_ = false;
            cluster_.probes().add(error.empty() ? "n_changed" : "n_change_refused");
          });
}

/// Returns the newest configuration that any node has held.
std::shared_ptr<const ClusterConfig> Operator::newest() {
  std::shared_ptr<const ClusterConfig>& latest = newest_;
  for (Number number = 1; number <= cluster_.node_count(); ++number) {
    const auto held = cluster_.node(number).cluster_config();
    if (held != nullptr && (latest == nullptr || std::pair(latest->generation, latest->epoch) <
                                                     std::pair(held->generation, held->epoch))) {
      latest = held;
    }
  }
  return latest;
}

bool Operator::is_member(Number number) {
  const auto cluster_config = newest();
  return cluster_config != nullptr && SimNode::member_in(*cluster_config, number) != nullptr;
}

bool Operator::expects_late_join() const {
  return cluster_.queue().now_us() < late_join_until_us_;
}

bool Operator::has_spare_replica(uint32_t key) {
  const auto cluster_config = newest();
  if (cluster_config == nullptr) {
    return true;
  }
  const KeyRef& ref = cluster_.keys()[key];
  const PartitionIndex partition = cluster_config->partitions().of(ref.key, ref.slot);
  const Move* move = cluster_config->find_move(partition);
  const size_t least = std::min(cluster_config->ring.owners(partition).size(),
                                move == nullptr ? SIZE_MAX : move->new_replicas.size());
  return least > cluster_.plan().write_quorum(key);
}

std::vector<Number> Operator::of_role(Role role) const {
  std::vector<Number> numbers;
  for (Number number = 1; number < roles_.size(); ++number) {
    if (roles_[number].role == role) {
      numbers.push_back(number);
    }
  }
  return numbers;
}

SimNode* Operator::any_member() {
  std::vector<SimNode*> ready;
  for (const Number number : of_role(Role::kIn)) {
    if (cluster_.node(number).is_ready()) {
      ready.push_back(&cluster_.node(number));
    }
  }
  return ready.empty() ? nullptr
                       : ready[cluster_.prng(RandomPurpose::kOperator).below(ready.size())];
}

/// Returns true if exactly the wanted nodes are members and no partition is moving.
bool Operator::is_steady() {
  const auto cluster_config = newest();
  const std::vector<Number> wanted = of_role(Role::kIn);
  return cluster_config != nullptr && cluster_config->moves.empty() &&
         !cluster_config->log_groups.has_transfers() && cluster_config->staged.empty() &&
         cluster_config->members.size() == wanted.size() && of_role(Role::kGoing).empty() &&
         of_role(Role::kDead).empty() &&
         std::all_of(wanted.begin(), wanted.end(), [&](Number number) {
           const Member* member = SimNode::member_in(*cluster_config, number);
           return member != nullptr && !member->is_leaving;
         });
}

bool Operator::has_settled() {
  if (cluster_.plan().ring_change_every_ms == 0) {
    const auto cluster_config = newest();  // Changing a keyspace's N also moves partitions.
    return cluster_config == nullptr || cluster_config->moves.empty();
  }
  return is_steady();
}

std::string Operator::describe_pending() const {
  std::string open;
  for (const Number number : of_role(Role::kGoing)) {
    open += roles_[number].has_pending_request ? ", asked" : "";
    open += ", node " + std::to_string(number) + " is leaving";
    for (SimShardDriver* driver : cluster_.node(number).shards()) {
      open += driver->shard().is_ready_to_leave() ? " and ready to stop" : "";
      open += ", " + std::to_string(driver->shard().transfers().size()) + " transfers, " +
              std::to_string(driver->shard().hints().pending_count()) + " hints";
    }
  }
  for (const Number number : of_role(Role::kDead)) {
    open += ", node " + std::to_string(number) + " is dead";
  }
  return open;
}

/// Enables ring changes once all initial nodes are members, so that new nodes find a cluster.
void Operator::begin() {
  for (const Number number : of_role(Role::kIn)) {
    if (!cluster_.node(number).is_ready()) {
      return;
    }
  }
  has_begun_ = true;
  if (cluster_.plan().sites.change != SiteChange::kNone) {
    next_change_us_ = cluster_.prng(RandomPurpose::kOperator).below(cluster_.end_us() * 2 / 3);
  }
  list_all_as_seeds();
}

/// A node joins a lone founder only if all seeds answer, which spare machines do not.
void Operator::list_all_as_seeds() {
  if (membership::is_lone_founder(*newest())) {
    return;
  }
  std::vector<Address> seeds;
  for (Number number = 1; number <= cluster_.node_count(); ++number) {
    seeds.push_back(SimNode::address_of(number));
  }
  for (Number number = 1; number <= cluster_.node_count(); ++number) {
    cluster_.node(number).set_seeds(seeds);
  }
}

void Operator::look() {
  cluster_.queue().after(kLookUs, [this] { look(); });
  if (!has_begun_) {
    return begin();
  }
  list_all_as_seeds();
  const bool has_pending_request = std::any_of(
      roles_.begin(), roles_.end(), [](const NodeRole& role) { return role.has_pending_request; });
  if (!has_pending_request && !newest()->staged.empty()) {
    return clear_staged();
  }
  if (has_begun_site_change_ && (has_pending_request || request_site_change())) {
    return;
  }
  for (Number number = 1; number < roles_.size(); ++number) {
    request_next_change(number);
  }
  const uint64_t now_us = cluster_.queue().now_us();
  if (now_us >= next_change_us_ && !cluster_.is_healing()) {
    next_change_us_ = now_us + cluster_.prng(RandomPurpose::kOperator).between(200, 1'800) *
                                   cluster_.plan().ring_change_every_ms;
    cluster_.plan().sites.change == SiteChange::kNone ? begin_change() : begin_site_change();
  }
}

void Operator::begin_change() {
  Prng& prng = cluster_.prng(RandomPurpose::kOperator);
  const std::vector<Number> in = of_role(Role::kIn);
  const std::vector<Number> out = of_role(Role::kOut);
  const uint64_t what = prng.below(10);
  if (what < 5 && !out.empty()) {
    cluster_.probes().add("join_asked");
    if (cluster_.network().any_cut()) {
      cluster_.probes().add("join_asked_in_net_partition");
    }
    if (cluster_.plan().has_no_failures() && prng.one_in(2)) {
      const bool by_themselves = !prng.one_in(3);
      for (const Number number : out) {
        add(number, by_themselves);
      }
      return;
    }
    return add(out[prng.below(out.size())], !prng.one_in(3));
  }
  const auto members =
      std::count_if(in.begin(), in.end(), [this](Number number) { return is_member(number); });
  if (static_cast<size_t>(members) <= kMembersMin) {
    return;  // Nodes that are still joining do not count.
  }
  const Number chosen = in[prng.below(in.size())];
  if (!is_member(chosen)) {
    return;  // The node is still joining.
  }
  if (!can_spare(chosen)) {
    return;
  }
  if (what < 8 || cluster_.plan().has_no_failures()) {
    cluster_.probes().add("leave_asked");
    if (cluster_.network().any_cut()) {
      cluster_.probes().add("leave_asked_in_net_partition");
    }
    roles_[chosen].role = Role::kGoing;
    cluster_.membership_checker().fault_of(chosen);
  } else if (cluster_.faults().loss_allowed() && cluster_.node(chosen).is_ready()) {
    kill_permanently(chosen);
    if (prng.one_in(2)) {
      cluster_.faults().keep_running(cluster_.node(chosen));
    }
    if (!out.empty() && prng.one_in(2)) {
      cluster_.probes().add("replace_asked");
      roles_[chosen].replacement = out[prng.below(out.size())];
      add(roles_[chosen].replacement, false);
    } else {
      cluster_.probes().add("remove_asked");
    }
  }
}

/// Returns true if the cluster and the node's site would keep their numbers of replicas without it.
bool Operator::can_spare(Number number) {
  const Plan& plan = cluster_.plan();
  if (!plan.has_sites()) {
    return true;
  }
  const auto count_staying = [this](const std::vector<SimNode*>& nodes) {
    return std::ranges::count_if(nodes, [this](const SimNode* node) {
      return is_wanted(node->number()) && is_member(node->number());
    });
  };
  return count_staying(cluster_.members()) > plan.replicas &&
         count_staying(cluster_.nodes_of_site(plan.sites.of(number))) > plan.sites.replicas_min;
}

/// Starts, retires or destroys the nodes of the last site. This happens once in a run.
void Operator::begin_site_change() {
  if (std::exchange(has_begun_site_change_, true)) {
    return;
  }
  const SitePlan& sites = cluster_.plan().sites;
  for (SimNode* node : cluster_.nodes_of_site(sites.last())) {
    if (sites.change == SiteChange::kJoin) {
      cluster_.probes().add("joined_with_site");
      add(node->number(), /*joins_by_itself=*/false);
    } else if (sites.change == SiteChange::kLeave) {
      cluster_.probes().add("left_with_site");
      roles_[node->number()].role = Role::kGoing;
      cluster_.membership_checker().fault_of(node->number());
    } else {
      cluster_.probes().add("lost_with_site");
      kill_permanently(node->number());
    }
  }
}

/// Sends the RING command for the last site. Returns false if it has already taken effect.
bool Operator::request_site_change() {
  const SitePlan& sites = cluster_.plan().sites;
  const std::string name = sites.name(sites.last());
  const bool is_in_ring = std::ranges::any_of(newest()->members, [&](const Member& member) {
    return member.datacenter == name && !member.is_leaving;
  });
  if (is_in_ring == (sites.change == SiteChange::kJoin)) {
    return false;
  }
  SimNode* at = any_member();
  const Number about = cluster_.node_count();
  if (at != nullptr && sites.change == SiteChange::kLoss) {
    roles_[about].has_pending_request = true;
    at->ask_change(
        {.action = RingChange::Action::kRecover, .lost = {name}, .is_datacenter = true},
        [this, about](const std::string&, uint64_t) { roles_[about].has_pending_request = false; });
  } else if (at != nullptr) {
    RingChange change;
    change.kind = is_in_ring ? ChangeKind::kLeave : ChangeKind::kJoin;
    change.node = name;
    change.is_datacenter = true;
    ask(*at, change, about);
  }
  return true;
}

/// Starts a node with an empty data directory.
void Operator::add(Number number, bool joins_by_itself) {
  SimNode& node = cluster_.node(number);
  roles_[number] = NodeRole{Role::kIn, joins_by_itself, 0, false, roles_[number].came_back};
  node.disk().wipe();
  node.is_lossy = false;
  node.losses.clear();
  node.joins_by_itself = joins_by_itself;
  node.start();
}

void Operator::kill_permanently(Number number) {
  SimNode& node = cluster_.node(number);
  roles_[number].role = Role::kDead;
  roles_[number].replacement = 0;
  cluster_.note_loss(node);
  node.is_lossy = true;
  node.stop(cluster_.prng(RandomPurpose::kOperator).one_in(2));
}

/// Requests the next change that the node needs, unless a request is already outstanding.
void Operator::request_next_change(Number number) {
  NodeRole& role = roles_[number];
  const auto cluster_config = newest();
  const Member* member = SimNode::member_in(*cluster_config, number);
  SimNode* at = any_member();
  if (role.has_pending_request || at == nullptr) {
    return;
  }
  RingChange change;
  change.now = !cluster_.prng(RandomPurpose::kOperator).one_in(4);
  change.node = member != nullptr ? member->name : address_text(cluster_.node(number).address());
  SimNode& waiting = cluster_.node(number);
  const bool stays_out = waiting.is_up() && waiting.membership().record().has_left();
  if (role.role == Role::kIn && member == nullptr && (!role.joins_by_itself || stays_out)) {
    change.kind = ChangeKind::kJoin;
    if (waiting.is_up() && cluster_.prng(RandomPurpose::kOperator).one_in(2)) {
      change.node = address_text(at->address());
      return ask(waiting, change, number);
    }
    return ask(*at, change, number);
  }
  if (role.role == Role::kGoing && member != nullptr && !member->is_leaving) {
    change.kind = ChangeKind::kLeave;
    return ask(*at, change, number);
  }
  if (role.role == Role::kGoing && member == nullptr) {
    return has_gone(cluster_.node(number));
  }
  if (role.role == Role::kOut && member != nullptr && !member->is_leaving) {
    change.kind = ChangeKind::kRemove;  // The node stopped just before its join was accepted.
    return ask(*at, change, number);
  }
  if (role.role != Role::kDead) {
    return;
  }
  if (member == nullptr) {
    if (cluster_config->moves.empty()) {
      role.came_back = true;
      role.role = Role::kOut;  // Its replicas have been rebuilt on other nodes.
      cluster_.node(number).is_lossy = false;
    }
    return;
  }
  if (member->is_leaving) {
    return;
  }
  if (is_needed_against_former_replicas(*cluster_config, member->id)) {
    return remove_by_force(*at, number);
  }
  const Number replacement = role.replacement;
  const bool may_replace =
      replacement != 0 && SimNode::member_in(*cluster_config, replacement) == nullptr;
  change.kind = may_replace ? ChangeKind::kReplace : ChangeKind::kRemove;
  change.replacement = may_replace ? address_text(cluster_.node(replacement).address()) : "";
  ask(*at, change, number);
}

/// Confirms a removal that the cluster would refuse, because it follows another loss too closely.
void Operator::remove_by_force(SimNode& at, Number number) {
  cluster_.probes().add("remove_forced");
  roles_[number].has_pending_request = true;
  const NodeId id = SimNode::member_in(*newest(), number)->id;
  at.ask_edit(
      [id](ClusterConfig* next) {
        return apply_change({ChangeKind::kRemove, id, {}}, true, next);
      },
      [this, number](const std::string&, uint64_t) { roles_[number].has_pending_request = false; });
}

void Operator::ask(SimNode& at, const RingChange& change, Number about) {
  roles_[about].has_pending_request = true;
  const bool is_staged = !change.now;
  at.ask_change(change, [this, about, is_staged](const std::string& error, uint64_t) {
    if (error.empty() && is_staged) {
      return commit_staged(about);
    }
    roles_[about].has_pending_request = false;
    cluster_.probes().add(error.empty() ? "change_made" : "change_refused");
  });
}

void Operator::commit_staged(Number about) {
  SimNode* at = any_member();
  if (at == nullptr) {
    roles_[about].has_pending_request = false;
    return;
  }
  at->ask_change({.action = RingChange::Action::kCommit},
                 [this, about](const std::string& error, uint64_t) {
                   roles_[about].has_pending_request = false;
                   cluster_.probes().add(error.empty() ? "staged_committed" : "change_refused");
                 });
}

/// Clears staged changes whose commit failed, so that a later commit does not apply them.
void Operator::clear_staged() {
  SimNode* at = any_member();
  if (at == nullptr || is_clearing_) {
    return;
  }
  is_clearing_ = true;
  at->ask_change({.action = RingChange::Action::kClear},
                 [this](const std::string&, uint64_t) { is_clearing_ = false; });
}

/// Checks that a node that left cleanly holds no write that the other nodes have not seen.
void Operator::check_handed_over(SimNode& node) {
  const auto cluster_config = newest();
  for (uint32_t place = 0; place < node.disk().size(); ++place) {
    const uint32_t key = node.disk().key_of(place);
    const DiskRecord& left = node.disk().at(place).visible;
    if (node.disk().is_internal(place)) {
      continue;
    }
    State state;
    (void)record::decode_record(cluster_.keys()[key], left.bytes, &state);
    apply_flush(state, cluster_config->flush_stamp);
    if (!state.never_written() && !is_held_elsewhere(node, key, left.seen_writes)) {
      const bool is_hint = node.disk().target_of(place) != 0;
      return cluster_.oracle().fail(
          "node " + std::to_string(node.number()) + " left without handing off " +
          (is_hint ? "a hint" : "its replica") + " of key " + std::to_string(key));
    }
  }
}

bool Operator::is_held_elsewhere(const SimNode& leaver, uint32_t key,
                                 const SeenWrites& seen_writes) {
  SeenWrites others;
  for (Number number = 1; number <= cluster_.node_count(); ++number) {
    Disk& disk = cluster_.node(number).disk();
    for (uint32_t place = 0; place < disk.size() && number != leaver.number(); ++place) {
      others =
          disk.key_of(place) == key ? join(others, disk.at(place).visible.seen_writes) : others;
    }
  }
  return seen_writes == nullptr || (others != nullptr && others->includes(*seen_writes));
}

/// Stops a leaving node that crashed just before it finished and restarted without a configuration.
void Operator::has_gone(SimNode& node) {
  if (!node.is_up() || node.cluster_config() != nullptr) {
    return;
  }
  // The node may have asked to join again. It would become a member that cannot vote, which counts
  // as a loss.
  if (node.joins_by_itself) {
    if (!cluster_.faults().can_lose_voter()) {
      return;
    }
    late_join_until_us_ = cluster_.queue().now_us() + kLateJoinUs;
  }
  node.stop(false);
  has_left(node, false);
}

void Operator::has_left(SimNode& node, bool restarts_empty) {
  NodeRole& role = roles_[node.number()];
  cluster_.probes().add("left");
  if (role.role == Role::kIn && !restarts_empty && !role.came_back) {
    return cluster_.oracle().fail("node " + std::to_string(node.number()) +
                                  " left without being asked to");
  }
  if (role.role == Role::kGoing) {
    check_handed_over(node);
    role.role = Role::kOut;
    role.came_back = true;
    node.is_lossy = false;
  } else if (role.role == Role::kIn) {
    // A member with an old configuration mistook the node for its previous identity.
    cluster_.probes().add("started_anew");
    role.joins_by_itself = node.joins_by_itself = true;
    node.start();
  }
}

}  // namespace kindred::sim
