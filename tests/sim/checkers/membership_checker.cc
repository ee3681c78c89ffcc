#include "tests/sim/checkers/membership_checker.h"

#include <algorithm>

#include "tests/sim/world/cluster.h"

namespace kindred::sim {

namespace {

uint64_t count_since(const std::vector<uint64_t>& times_us, uint64_t at_us) {
  return static_cast<uint64_t>(times_us.end() - std::ranges::lower_bound(times_us, at_us));
}

}  // namespace

uint64_t MembershipChecker::epochs_since(uint64_t at_us) const {
  return count_since(newer_at_us_, at_us);
}

uint64_t MembershipChecker::regroupings_since(uint64_t at_us) const {
  return count_since(regrouped_at_us_, at_us);
}

void MembershipChecker::installed(Number number, const membership::ClusterConfig* before,
                                  const membership::ClusterConfig& cluster_config) {
  if (membership::number_of(cluster_config) > newest_) {
    newest_ = membership::number_of(cluster_config);
    newer_at_us_.push_back(cluster_.queue().now_us());
    if (before != nullptr && before->log_groups.epoch != cluster_config.log_groups.epoch) {
      regrouped_at_us_.push_back(cluster_.queue().now_us());
    }
  }
  for (Number other = 1; before != nullptr && other <= cluster_.node_count(); ++other) {
    const bool is_new = SimNode::member_in(*before, other) == nullptr &&
                        SimNode::member_in(cluster_config, other) != nullptr;
    if (is_new && !cluster_.node(other).is_up()) {
      // A node that crashed while joining is considered up at first.
      ++pairs_[number][other].faults;
    }
  }
  for (Number other = 1; other <= cluster_.node_count(); ++other) {
    SimNode& node = cluster_.node(other);
    const auto held = node.is_up() ? node.membership().committed_config() : nullptr;
    if (other == number || held == nullptr || held->generation != cluster_config.generation ||
        held->epoch != cluster_config.epoch) {
      continue;
    }
    if (!(cluster_config == *held)) {
      cluster_.oracle().fail("two configurations have epoch " +
                             std::to_string(cluster_config.epoch) + ": nodes " +
                             std::to_string(number) + " and " + std::to_string(other) + " differ");
    }
  }
}

void MembershipChecker::alive_changed(Number observer, Number subject, NodeId id, bool is_up) {
  std::set<NodeId>& believed = believed_up_[observer];
  const bool has_changed = is_up ? believed.insert(id).second : believed.erase(id) != 0;
  if (!has_changed) {
    cluster_.oracle().fail("node " + std::to_string(observer) + " says twice that node " +
                           std::to_string(subject) + (is_up ? " is up" : " is down"));
  }
  // A node adopts the report of another that has lost contact. Only the first needs a reason.
  std::set<Number>& reporters = marked_down_by_[id];
  if (is_up) {
    reporters.erase(observer);
  } else {
    reporters.insert(observer);
    const auto is_reported_dead = [id](const membership::MemberView& view) {
      return view.id == id && view.gossip.state == membership::SwimState::kDead;
    };
    const bool is_adopted =
        reporters.size() > 1 &&
        std::ranges::any_of(cluster_.node(observer).membership().others(), is_reported_dead);
    pairs_[observer][subject].downs += is_adopted ? 0 : 1;
  }
}

void MembershipChecker::fault(Number one, Number other) {
  ++pairs_[one][cluster_.node(other).namesake()].faults;
  ++pairs_[other][cluster_.node(one).namesake()].faults;
}

void MembershipChecker::fault_of(Number number) {
  for (Number other = 1; other <= cluster_.node_count(); ++other) {
    if (other != number) {
      fault(number, other);
    }
  }
}

void MembershipChecker::lost(Number from, Number to) {
  ++pairs_[from][cluster_.node(to).namesake()].lost;
  ++pairs_[to][cluster_.node(from).namesake()].lost;
}

void MembershipChecker::watch_replicas() {
  constexpr uint64_t kLookUs = 1'000'000;
  cluster_.queue().after(kLookUs, [this] { watch_replicas(); });
  cluster_.faults().refresh_loss();
  for (Number number = 1; number <= cluster_.node_count(); ++number) {
    const auto cluster_config = cluster_.node(number).cluster_config();
    if (cluster_config == nullptr || !cluster_.node(number).is_ready()) {
      continue;
    }
    for (uint32_t partition = 0; partition < cluster_config->ring.partition_count(); ++partition) {
      if (!may_hold(*cluster_config, static_cast<uint16_t>(partition))) {
        return cluster_.oracle().fail("no replica holds all of partition " +
                                      std::to_string(partition) + " in epoch " +
                                      std::to_string(cluster_config->epoch));
      }
    }
    cluster_.probes().add("replicas_checked");
  }
}

/// Returns true if a serving replica holds all data of the partition. Nodes that are down or use
/// another configuration cannot be inspected, and are assumed to hold it.
bool MembershipChecker::may_hold(const membership::ClusterConfig& cluster_config,
                                 uint16_t partition) {
  const auto owners = cluster_config.serving_replicas(partition);
  return std::any_of(owners.begin(), owners.end(), [&](NodeId owner) {
    for (Number number = 1; number <= cluster_.node_count(); ++number) {
      SimNode& node = cluster_.node(number);
      if (node.id() == owner && node.is_ready() &&
          node.cluster_config()->epoch == cluster_config.epoch) {
        if (node.shard_of_partition(partition).config_epoch() != cluster_config.epoch) {
          return true;  // The shard has not installed this configuration yet.
        }
        const core::ReplicaState state =
            node.shard_of_partition(partition).shard().replicas().at(partition).state;
        // A node that restarts after disk errors or during a bootstrap bootstraps all its replicas,
        // although no acknowledged write is lost. Several nodes may do so at once.
        const bool lacks_nothing =
            !node.losses.concern(partition) && state == core::ReplicaState::kBootstrapping;
        return state == core::ReplicaState::kBootstrapped || lacks_nothing;
      }
    }
    return true;
  });
}

/// Every member must know each member's true address, under the id of the node that runs there.
void MembershipChecker::check_addresses() {
  for (SimNode* observer : cluster_.members()) {
    for (SimNode* subject : cluster_.members()) {
      const membership::Member* listed = observer->cluster_config()->find_member(subject->id());
      if (listed == nullptr || listed->peer_address != subject->address() ||
          listed->client_address.host != subject->address().host) {
        cluster_.oracle().fail("node " + std::to_string(observer->number()) +
                               " has a wrong address of node " + std::to_string(subject->number()));
      }
    }
  }
}

/// A member is marked down after three missing replies, of which the third may only be late. Each
/// detection that no fault explains therefore needs at least two lost messages.
void MembershipChecker::check() {
  check_addresses();
  for (Number observer = 1; observer <= cluster_.node_count(); ++observer) {
    for (Number subject = 1; subject <= cluster_.node_count(); ++subject) {
      const Pair& pair = pairs_[observer][subject];
      if (pair.downs > pair.faults + pair.lost / 2) {
        cluster_.oracle().fail("node " + std::to_string(observer) + " marked node " +
                               std::to_string(subject) + " as down " + std::to_string(pair.downs) +
                               " times, after " + std::to_string(pair.faults) + " faults and " +
                               std::to_string(pair.lost) + " lost messages");
      }
    }
  }
}

}  // namespace kindred::sim
