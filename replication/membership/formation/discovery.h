#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/membership/formation/formation.h"
#include "replication/membership/local_member.h"

namespace kindred::membership {

/// Finds this node's cluster at startup. It resumes the stored membership, or exchanges Hello
/// messages with the seeds until it can form or join a cluster. Formation makes the decisions, and
/// this class performs the disk writes and sends the messages. See
/// docs/design/membership.md.
class Discovery {
 public:
  /// Receives the node's first cluster configuration once that is on disk.
  using Found = std::function<void(std::shared_ptr<const ClusterConfig>, LocalTime)>;

  Discovery(LocalMember& self, Found found) : self_(self), found_(std::move(found)) {}

  /// Call this after LocalMember::open().
  void start(LocalTime now);

  /// Returns the configured seed addresses, and those that the seed names currently resolve to.
  std::vector<Address> seeds() const;
  /// Returns whether this node would form a cluster alone if it started with an empty directory.
  /// Such a node must not share a cluster with others, because it would then start a second one.
  bool would_form_alone() const;
  /// These report new DNS answers, and a new address in the settings. They may precede start().
  void set_resolved_seeds(ResolvedSeeds resolved);
  void own_address_changed();
  /// Returns whether new node and directory ids are being written to disk. Peers must not learn
  /// them before that.
  bool is_storing_identity() const { return phase_ == Phase::kStoringIdentity; }
  /// Returns whether the node is still looking for a cluster.
  bool is_forming() const {
    return self_.is_running() && (phase_ == Phase::kFormation || phase_ == Phase::kStoringPromise);
  }
  std::string_view waiting_reason() const { return waiting_reason_; }

  /// Answers a Hello. Returns true if this node is a member and the sender is a valid node outside
  /// its cluster, which the caller must then greet or refuse.
  [[nodiscard]] bool receive(const Address& from, const Hello& hello, LocalTime now);
  /// Handles a valid configuration that arrives before this node is a member.
  void receive(const Address& from, const ConfigOffer& offer, LocalTime now);
  /// These require is_forming().
  void link_up(const Address& address, LocalTime now);
  void link_down(const Address& address) { formation_->lost(address); }
  void link_refused(const Address& address, LocalTime now) {
    formation_->refused(address, now.mono_us);
  }

  Member self_as_member() const;
  void greet(const Address& to) { send_hello(to, to, false); }
  /// Returns the existing cluster that this node has promised to join, or 0 if it cannot join any.
  ClusterId joinable_cluster() const { return is_forming() && may_join_ ? cluster_seen_ : 0; }

  /// For a short time after becoming a member, greets the seeds that are not members, to detect
  /// whether they belong to a different cluster.
  void check_seeds(LocalTime now);
  bool has_unchecked_seeds() const { return !unchecked_seeds_.empty(); }

  void tick(LocalTime now);
  uint64_t next_deadline_us() const { return is_forming() ? next_hello_us_ : Liveness::kNever; }

 private:
  enum class Phase { kStoringIdentity, kFormation, kStoringPromise, kFound };

  void begin_identity();
  void resume_member(LocalTime now);
  void begin_formation(LocalTime now);
  void update_formation_seeds();
  /// Returns whether the node joins only on request, because it has left a cluster. This applies to
  /// other clusters too, because a restored copy's seeds may lead to the original.
  bool stays_out() const { return self_.record.has_left(); }
  void forget_cluster();
  /// Returns log text that explains why the seeds' cluster has not admitted this node.
  std::string joining_reason() const;
  void greet_seeds(LocalTime now);
  void send_hello(const Address& to, const Address& dialed, bool is_reply);
  void receive_own_hello(const Hello& hello, LocalTime now);
  void found_self_at(const Address& address, LocalTime now);
  void decide_formation(LocalTime now);
  void store_promise(const Promise& promise);
  void note_waiting(const std::string& reason, LocalTime now);
  void form_cluster(FormationReady ready, LocalTime now);
  bool is_own_cluster(const ConfigOffer& offer, LocalTime now) const;
  void wait_to_join(const Address& from, const ConfigOffer& offer, LocalTime now);
  void adopt(const std::shared_ptr<const ClusterConfig>& config, const Member& listed);
  void finish(std::shared_ptr<const ClusterConfig> config, LocalTime now);
  /// Stops the node if it is one of several members but has no other node as a seed.
  void require_seeds();

  LocalMember& self_;
  Found found_;

  Phase phase_ = Phase::kStoringIdentity;
  ResolvedSeeds resolved_;
  std::set<Address> own_aliases_;  // The seeds that turned out to lead back to this node.
  std::optional<Formation> formation_;
  ClusterId cluster_seen_ = 0;  // The seeds' cluster, while this node waits to join it.
  ConfigNumber newest_seen_;    // The newest configuration seen from that cluster.
  bool may_join_ = false;       // Whether this node has promised to join that cluster.
  bool is_bound_elsewhere_ = false;
  std::optional<Member> namesake_;  // The running member that has this node's name, if any.
  /// The node whose cluster this node has promised to join, as last synced to disk.
  Promise synced_promise_;
  uint64_t next_hello_us_ = 0;
  uint64_t listens_until_us_ = 0;
  std::string waiting_reason_;
  uint64_t waiting_logged_us_ = 0;
  std::set<Address> unchecked_seeds_;
  uint64_t seeds_checked_until_us_ = 0;
};

}  // namespace kindred::membership
