#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "replication/base/result.h"
#include "replication/membership/messages.h"
#include "replication/membership/ports.h"

namespace kindred::membership {

/// The decision to keep waiting. `reason` explains the wait to the operator.
struct FormationWait {
  std::string reason;
};
/// The decision to let another node form the cluster, and to promise to join only that cluster. The
/// promise must be synced to disk before it is sent.
struct FormationPromise {
  Promise promise;
};
/// The decision to form a cluster of these members, which include this node.
struct FormationReady {
  std::vector<Member> members;
  ProtocolVersion newest_protocol = UINT16_MAX;  // The newest that all the others support.
  std::vector<CommittedSetting> settings = {};   // Those of the other members.
};
/// The decision to restart cluster formation with new node and directory ids, which releases this
/// node from its promise. This breaks the deadlock in which every node has promised to join a node
/// that will never form a cluster. It is safe because this node has no data yet.
struct FormationRenewal {};

using FormationDecision =
    std::variant<FormationWait, FormationPromise, FormationReady, FormationRenewal>;

/// Returns, for each of this node's settings, the value that more than half of the `founders` have,
/// so that one misconfigured node cannot decide for all. Fails if there is no such value.
Result<std::vector<CommittedSetting>> majority_settings(std::vector<CommittedSetting> own,
                                                        std::vector<CommittedSetting> others,
                                                        std::size_t founders);

/// Returns the advice that `node` must get `seed` as a seed before it admits other nodes.
std::string needs_seed(std::string_view node, std::string_view seed);

/// During cluster formation, a node may promise to join only the cluster of one particular node.
/// This says whether such a promise allows it to join a given cluster.
enum class PromiseBinding : uint8_t {
  kNone,  // This node made no promise, or promised to join a node that will never form a cluster.
  kToCluster,  // This node promised to join a member of the given cluster, so it may join.
  /// This node promised to join a node that has formed, or may still form, a different cluster.
  kElsewhere,
};

/// Decides how a node that has no cluster yet takes part in cluster formation. It tracks the seed
/// closure: the node's seeds, their seeds, and so on. The class does no I/O and is not thread-safe.
/// See docs/design/membership.md.
class Formation {
 public:
  /// The number of addresses that one round greets. A larger closure takes several rounds.
  static constexpr std::size_t kHellosPerRound = 16;
  /// A Hello is ignored if it is older than this, times the rounds that the closure takes.
  static constexpr uint64_t kFreshUsMax = 3'000'000;
  static constexpr std::size_t kAddressesMax = kMembersMax;
  /// How long an address must refuse connections before a cluster may form without it.
  static constexpr uint64_t kAbsentUsMin = 5'000'000;
  /// How long a directory that was replaced at its address is ignored. It may have only moved.
  static constexpr uint64_t kSupersededUs = 10'000'000;

  /// `self` is this node's future member entry. `seeds` may include its own address.
  /// `expected` is the bootstrap-expect setting.
  Formation(Member self, std::vector<Address> seeds, uint32_t expected = 0);

  /// Replaces the seeds. `seeds.addresses` must include those that are configured as addresses.
  void set_seeds(ResolvedSeeds seeds) { seeds_ = std::move(seeds); }
  /// Replaces this node's future member entry after a change of its address.
  void move_to(Member self);
  /// Returns whether this process has ever announced the peer address.
  bool has_announced(const Address& address) const { return announced_.contains(address); }
  /// Records that a connection to `address` was refused, which shows that no node runs there.
  void refused(const Address& address, uint64_t mono_us);
  /// Discards outdated observations. Call this regularly.
  void expire(uint64_t mono_us);

  /// Records that `address` leads to this node itself, so that it is not treated as a peer.
  void found_self_at(const Address& address);
  /// Records a Hello message from `address`. The message is ignored if this node has never had to
  /// poll that address, or if the sender's data directory has since been replaced.
  void heard(const Address& address, const Hello& hello, uint64_t mono_us);
  /// Invalidates the last Hello from `address`, because the link to it broke.
  void lost(const Address& address);
  /// Adds the node whose cluster this node has promised to join to the addresses that are polled.
  void watch(const Promise& promise);
  /// Switches to new node and directory ids.
  void renew(NodeId node, DirectoryId directory);

  /// Returns the addresses to send Hello messages to: the seeds, their seeds and so on, and the
  /// node whose cluster this node has promised to join.
  std::vector<Address> addresses_to_contact(uint64_t mono_us) const;
  /// Returns those of the addresses that are due for a Hello: the promised node, and the
  /// kHellosPerRound that have waited longest.
  std::vector<Address> next_round(uint64_t mono_us);
  /// Returns whether this node knows more nodes than one round greets.
  bool is_large() const { return std::max(greeted_in_.size(), peers_.size()) > kHellosPerRound; }
  /// Returns this node's seeds without its own addresses. If the node needs more peers than its
  /// seeds may list, the nodes that have it as their seed are included.
  std::vector<Address> seeds() const;
  bool should_contact(const Address& address, uint64_t mono_us) const;
  /// Returns whether the node is one of this node's seeds, or of their seeds, and so on.
  bool is_node_of_closure(NodeId node, uint64_t mono_us) const;
  /// Fails if the seeds, their seeds and so on may lead to another cluster than this one.
  Result<> check_may_join(const ClusterConfig& cluster, uint64_t mono_us) const;
  /// Returns whether the node that used this data directory has since reported a different one, for
  /// example after a wipe. Delayed messages that carry the old directory id must be ignored.
  bool is_superseded(DirectoryId directory) const { return superseded_.contains(directory); }

  /// Returns whether this node may join the cluster that `config` describes, given its earlier
  /// promise to join a particular node. `promised_to` is empty if it made no promise.
  PromiseBinding binding(const ClusterConfig& config, const Promise& promised_to,
                         uint64_t mono_us) const;
  /// Returns this node's next action in cluster formation. `promised_to` names the node that it has
  /// promised to join, if any. Call this only while the node has no cluster configuration and all
  /// its state is synced to disk.
  FormationDecision decide(const Promise& promised_to, uint64_t mono_us) const;

 private:
  struct Peer {
    Hello hello;
    bool is_caller = false;  // Whether the peer counts as a seed because this node is its seed.
    uint64_t heard_us = 0;
    bool is_fresh = false;
  };
  struct Refusals {
    uint64_t first_us = 0;
    uint64_t last_us = 0;
  };
  struct Closure {
    std::map<NodeId, const Hello*> nodes;  // Excludes this node.
    std::set<Address> addresses;           // All seed addresses except this node's own.
    std::vector<Address> unheard;
  };

  bool is_self(const Address& address) const;
  bool counts_callers() const;
  uint64_t fresh_us() const;
  /// Returns the Hello of the node that holds the promise, or else of the node at its last address.
  const Hello* founder_hello(const Promise& promise, uint64_t mono_us) const;
  bool may_omit_absent(const Closure& closure) const;
  /// Fails if the nodes conflict, or if some are still missing.
  Result<> check_complete(const Closure& closure, const Promise& promised_to) const;
  const Hello* fresh_hello(const Address& address, uint64_t mono_us) const;
  Closure closure(uint64_t mono_us) const;
  static Result<> check_one_cluster(const Closure& closure);
  /// Fails if cluster formation cannot proceed with these nodes.
  Result<> check_conflicts(const Closure& closure) const;
  FormationDecision decide_unbound(const Closure& closure) const;
  FormationDecision decide_bound(const Closure& closure, const Promise& promised_to,
                                 uint64_t mono_us) const;
  FormationDecision move_promise(const Closure& closure) const;

  Member self_;
  ResolvedSeeds seeds_;
  uint32_t expected_;
  std::set<Address> own_addresses_;
  std::set<Address> announced_;
  Address promised_address_;
  std::map<Address, Peer> peers_;
  uint64_t round_ = 0;
  /// The addresses to contact as of the last round, each with the round that last greeted it, or 0.
  std::map<Address, uint64_t> greeted_in_;
  std::map<Address, Refusals> refusals_;
  std::map<DirectoryId, uint64_t> superseded_;  // The time at which each was replaced.
};

}  // namespace kindred::membership
