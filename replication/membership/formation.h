#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "replication/membership/messages.h"

namespace kindred {

/// The decision to keep waiting. `reason` explains the wait to the operator.
struct FormationWait {
  std::string reason;
};
/// The decision to let another node form the cluster. The promise must be synced before it is sent.
struct FormationPromise {
  Promise promise;
};
/// The decision to form a cluster of these members, which include this node.
struct FormationReady {
  std::vector<Member> members;
};
/// The decision to take new node and directory ids. This breaks the deadlock in which every node
/// has promised a node that will never form a cluster. It is safe because this node has no data.
struct FormationRenewal {};

using FormationDecision =
    std::variant<FormationWait, FormationPromise, FormationReady, FormationRenewal>;

/// How a node's existing promise affects whether it may join a given cluster.
enum class PromiseBinding : uint8_t {
  kNone,       // There is no promise, or its holder will never form a cluster.
  kToCluster,  // A member of this cluster holds the promise, so the node may join.
  kElsewhere,  // The holder may form a different cluster, or has done so.
};

/// Decides how a node that has no cluster yet takes part in cluster formation. It tracks the seed
/// closure: the node's seeds, their seeds, and so on. The class does no I/O and is not thread-safe.
/// See docs/design/founding.md.
class Formation {
 public:
  /// A Hello older than this is ignored.
  static constexpr uint64_t kFreshUsMax = 3'000'000;
  static constexpr std::size_t kAddressesMax = kMembersMax;

  /// `self` is this node's future member entry. `seeds` may include its own address.
  Formation(Member self, std::vector<Address> seeds);

  /// `address` turned out to be this node's own.
  void found_self_at(const Address& address);
  /// Records a Hello from `address`. It is ignored if the address is outside the seed closure or
  /// the sender's data directory has been replaced.
  void heard(const Address& address, const Hello& hello, uint64_t mono_us);
  /// Invalidates the last Hello from `address`, because the link to it broke.
  void lost(const Address& address);
  /// Keeps polling the node that holds this node's promise.
  void watch(const Promise& promise);
  /// Switches to new node and directory ids.
  void renew(NodeId node, DirectoryId directory);

  /// Returns the addresses to poll: the other nodes of the seed closure and the promise holder.
  std::vector<Address> addresses_to_ask(uint64_t mono_us) const;
  /// This node's seeds without its own addresses.
  std::vector<Address> seeds() const;
  bool is_to_be_asked(const Address& address, uint64_t mono_us) const;
  /// Returns whether the seed closure contains a node with this id.
  bool is_node_of_closure(NodeId node, uint64_t mono_us) const;
  /// Returns whether a newer directory has appeared at this directory's address. Late messages from
  /// a superseded directory must be ignored.
  bool is_superseded(DirectoryId directory) const { return superseded_.contains(directory); }

  /// Returns how the promise, which may be empty, affects joining the cluster of `document`.
  PromiseBinding bond(const ClusterConfig& document, const Promise& promised_to,
                      uint64_t mono_us) const;
  /// Returns the next action, given this node's synced promise, if any. Call it only while the node
  /// has no cluster configuration and no unsynced state.
  FormationDecision decide(const Promise& promised_to, uint64_t mono_us) const;

 private:
  struct Peer {
    Hello hello;
    uint64_t heard_us = 0;
    bool is_fresh = false;
  };
  struct Closure {
    std::map<NodeId, const Hello*> nodes;  // Excludes this node.
    std::set<Address> addresses;           // All seed addresses except this node's own.
    std::vector<Address> unheard;
    bool is_too_large = false;
  };

  bool is_self(const Address& address) const;
  const Hello* fresh_hello(const Address& address, uint64_t mono_us) const;
  Closure closure(uint64_t mono_us) const;
  /// Returns why cluster formation cannot proceed with these nodes, or empty if it can.
  std::string defect(const Closure& closure) const;
  FormationDecision decide_unbound(const Closure& closure) const;
  FormationDecision decide_bound(const Closure& closure, const Promise& promised_to,
                                 uint64_t mono_us) const;
  FormationDecision move_promise(const Closure& closure) const;

  Member self_;
  std::vector<Address> configured_seeds_;
  std::set<Address> own_addresses_;
  Address promised_address_;
  std::map<Address, Peer> peers_;
  std::set<DirectoryId> superseded_;
};

}  // namespace kindred
