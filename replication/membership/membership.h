#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replication/membership/admissions.h"
#include "replication/membership/change_queue.h"
#include "replication/membership/clock_sync.h"
#include "replication/membership/cluster.h"
#include "replication/membership/cluster_clock.h"
#include "replication/membership/config_proposer.h"
#include "replication/membership/flush_coordinator.h"
#include "replication/membership/flushes.h"
#include "replication/membership/formation.h"
#include "replication/membership/joiner.h"
#include "replication/membership/liveness.h"
#include "replication/membership/local_member.h"
#include "replication/membership/messages.h"
#include "replication/membership/move_driver.h"
#include "replication/membership/node_record.h"
#include "replication/membership/paxos.h"
#include "replication/membership/ports.h"
#include "replication/membership/ring_plan.h"

namespace kindred {

struct MembershipConfig {
  std::string name;  // If empty, a random name is generated and saved in the node record.
  Address client_address;
  Address peer_address;
  std::string zone = "default";
  uint32_t weight = 1;
  std::vector<Address> seeds;  // At most kSeedsMax addresses, possibly including our own.
  /// The partition count and `replicas` apply only if this node forms the cluster.
  uint32_t partition_count = 256;
  uint32_t replicas = 3;
  uint32_t read_quorum = 2;            // This node's default read quorum R.
  uint32_t request_timeout_ms = 1000;  // The timeout for flushes and ring changes.
  Keyspaces keyspaces;                 // The initial keyspaces, if this node forms the cluster.
  bool auto_join = true;  // Whether to join the seeds' cluster without waiting for RING JOIN.
};

/// A ring change as an operator asks for it.
struct RingChange {
  ChangeKind kind = ChangeKind::kJoin;
  /// The name, peer address or id of the affected member, or empty for this node. For a join, it is
  /// the peer address of the other party: the waiting node, or a member if the command runs on the
  /// waiting node.
  std::string node;
  std::string replacement;  // For kReplace, the peer address of the new node.
  /// Whether to commit this change immediately instead of staging it for RING COMMIT.
  bool now = false;
  /// For kRemove, whether to remove the member without the agreement of a majority.
  bool force = false;
};

struct MembershipMetrics {
  uint64_t foreign_messages = 0;   // Messages from nodes of other clusters.
  uint64_t rejected_messages = 0;  // Malformed or unauthorized messages.
};

/// Manages one node's cluster membership. It forms or joins a cluster through the seeds, stores the
/// cluster configuration, and proposes and votes on changes to it. It also detects failed members,
/// maintains the cluster clock and coordinates FLUSHALL.
///
/// This is a state machine without I/O. Each method that takes the time is one step, and all
/// effects go through MembershipPorts. It is neither thread-safe nor reentrant.
class Membership {
 public:
  static constexpr uint64_t kHeartbeatUs = 500'000;
  /// How long a node waits after startup for other members to report their clocks, before it falls
  /// back to its saved clock offset. See knows_time().
  static constexpr uint64_t kTimeAwaitedUs = 2'000'000;
  /// If tick() runs at most this long before a heartbeat is due, it runs the heartbeat early, which
  /// saves a separate wakeup.
  static constexpr uint64_t kHeartbeatEarlyUsMax = kHeartbeatUs / 2;

  /// `ports` must outlive this object.
  Membership(MembershipConfig config, MembershipPorts& ports);
  Membership(const Membership&) = delete;
  Membership& operator=(const Membership&) = delete;

  /// Must be called first, with the record from the data directory or an empty one.
  void start(NodeRecord record, LocalTime now);
  /// Handles a message from a peer. Replies are sent to `from`.
  void receive(const Address& from, const MembershipMessage& message, LocalTime now);
  /// These report that the TCP link to a peer connected, or was reset, refused or closed.
  void link_up(const Address& address, LocalTime now);
  void link_down(const Address& address, LocalTime now);
  /// Call this when the MembershipPorts::persist() request with `token`, and all earlier ones, have
  /// been synced to disk.
  void persisted(PersistToken token, LocalTime now);
  void stamp_collected(StampToken token, Stamp highest, LocalTime now);
  /// Sets whether all local replicas have finished copying their data from peers. The flag is
  /// gossiped and saved to disk. Do not call this before the state of the replicas is known.
  void set_bootstrapped(bool is_whole, LocalTime now);
  /// Records which configuration version the local shards have applied and which replicas are still
  /// copying data. This is sent to the member that coordinates partition moves. If this method is
  /// never called, the shards are assumed to be up to date.
  void set_progress(MemberProgress progress, LocalTime now);
  /// Sets this node's default read quorum, which is reported to the member that coordinates
  /// partition moves. A move may finish only when the old replicas that have not heard of it are
  /// too few to form a read quorum.
  void set_read_quorum(uint32_t read_quorum, LocalTime now);
  /// Requests a ring change. MembershipPorts::change_done() reports the outcome, possibly during
  /// this call, once the change is committed or staged. Partitions move afterwards.
  void request_change(ChangeToken token, const RingChange& change, LocalTime now);
  /// These commit or discard all staged changes, and report the outcome like request_change().
  void commit_staged(ChangeToken token, LocalTime now);
  void clear_staged(ChangeToken token, LocalTime now);
  /// A function that edits the cluster configuration, for example to change a keyspace or an ACL
  /// user. It either modifies its argument and returns an empty string, or leaves it unchanged and
  /// returns an error reply without the leading '-'. It may be called again on a newer
  /// configuration. request_edit() reports the outcome through MembershipPorts::change_done().
  using ConfigEdit = std::function<std::string(ClusterConfig*)>;
  void request_edit(ChangeToken token, ConfigEdit edit, LocalTime now);
  /// Discards gossip about other members but keeps this node's own observations. Operators use it
  /// to recover from bad gossip. See Swim::clear_gossip().
  void clear_gossip();
  /// Requests the cluster configuration from a member that has a newer one.
  void fetch_config_from(NodeId from, LocalTime now);
  /// Starts a FLUSHALL or FLUSHDB. MembershipPorts::flush_done() reports the outcome, possibly
  /// during this call.
  void request_flush(FlushToken token, LocalTime now, DatabaseSet databases = kAllDatabases);
  /// Runs the timers that are due. Call it at next_deadline_us() or later. Extra calls are
  /// harmless.
  void tick(LocalTime now);
  /// Returns the monotonic time at which tick() is due, or Liveness::kNever. A healthy cluster has
  /// two or three deadlines per heartbeat interval.
  uint64_t next_deadline_us() const;

  /// Returns this node's id, or 0 before start().
  NodeId self() const { return record_.node_id; }
  const NodeRecord& record() const { return record_; }
  /// Returns the installed cluster configuration, or null if the node is not a member yet.
  std::shared_ptr<const ClusterConfig> document() const { return document_; }
  /// Returns the other members in configuration order. Valid until the next non-const call.
  std::span<const MemberView> others() const { return liveness_.views(); }
  std::size_t members_up() const { return document_ ? liveness_.up_count() : 0; }
  uint64_t cluster_ms(LocalTime now) const { return clock_sync_.clock().setting().cluster_ms(now); }
  const ClockSetting& clock_setting() const { return clock_sync_.clock().setting(); }
  uint32_t clock_error_ms() const { return clock_sync_.clock().error_ms(); }
  int64_t clock_offset_ms() const { return clock_sync_.clock().offset_ms(); }
  /// Returns whether the cluster clock is synchronized. The node must not serve clients earlier,
  /// because it could compute wrong expiry times. This becomes true permanently once a majority has
  /// reported its clocks. The node falls back to its saved offset after kTimeAwaitedUs, or
  /// immediately if there are fewer than three members.
  bool knows_time() const { return clock_sync_.knows_time(); }
  /// Returns the recently seen nodes that are waiting to join.
  std::vector<Member> waiting_nodes() const { return admissions_.waiting_nodes(); }
  /// Returns each member's latest report on the progress of its partition moves.
  const Progress& progress() const { return moves_.progress(); }
  /// Returns why this node is not a member yet, or empty. Valid until the next non-const call.
  std::string_view waiting_reason() const { return waiting_reason_; }
  const MembershipMetrics& metrics() const { return metrics_; }
  SwimMetrics gossip_metrics() const { return liveness_.metrics(); }
  /// Returns this node's SWIM incarnation number.
  uint64_t incarnation() const { return liveness_.incarnation(); }

 private:
  enum class Phase {
    kNew,  // start() has not been called.
    /// New node and directory ids are being written to disk. Peers do not know them yet.
    kStoringIdentity,
    kFormation,
    kStoringPromise,
    kStoringConfig,
    kMember,
    kLeaving,  // The node has left the cluster and is recording that on disk.
    kFailed,
  };
  enum class Storing { kDetails, kIdentity, kPromise, kFirstConfig, kDocument, kVote, kGone };
  struct PendingRecord {
    Storing what = Storing::kDetails;
    std::shared_ptr<const ClusterConfig> document;
    /// Where to send the Paxos vote once it is on disk. An empty host means this node.
    Address vote_to;
    std::optional<MembershipMessage> vote;
    std::string why;  // For kGone, the reason for leaving.
    bool restarts_empty = false;
    /// Whether to send the configuration to all members once it is on disk.
    bool should_broadcast = false;
  };
  /// A join or replacement that is waiting for the new node's Hello.
  struct Lookup {
    ChangeToken token = 0;
    RingChange change;
    uint64_t deadline_us = 0;
  };

  bool is_running() const {
    return phase_ != Phase::kNew && phase_ != Phase::kFailed && phase_ != Phase::kLeaving;
  }
  bool is_forming() const {
    return phase_ == Phase::kFormation || phase_ == Phase::kStoringPromise;
  }
  bool is_member() const { return document_ != nullptr; }
  Member self_as_member() const;
  void persist(PendingRecord pending);
  void fail(std::string_view text);

  // Forming or joining a cluster.
  void begin_identity();
  void resume_member(LocalTime now);
  void begin_formation(LocalTime now);
  void formation_heartbeat(LocalTime now);
  void send_hello(const Address& to, const Address& dialed, bool is_reply);
  void decide_formation(LocalTime now);
  void store_promise(const Promise& promise);
  void note_waiting(const std::string& reason, LocalTime now);
  void form_cluster(std::vector<Member> members);
  void hear_during_formation(const Address& from, const Hello& hello, LocalTime now);
  void offered_during_formation(const Address& from, const ConfigOffer& offer, LocalTime now);
  void wait_to_join(const Address& from, const ConfigOffer& offer, LocalTime now);
  void adopt(const std::shared_ptr<const ClusterConfig>& document, const Member& listed);
  void become_member(LocalTime now);

  // Message handlers and the routine work of a member.
  void on(const Address& from, const Hello& hello, LocalTime now);
  void on(const Address& from, const ConfigOffer& offer, LocalTime now);
  void on(const Address& from, const ConfigRequest& request, LocalTime now);
  void on(const Address& from, const Gossip& gossip, LocalTime now);
  void on(const Address& from, const StampQuery& query, LocalTime now);
  void on(const Address& from, const StampAnswer& answer, LocalTime now);
  void on(const Address& from, const Flush& flush, LocalTime now);
  void on(const Address& from, const FlushAck& ack, LocalTime now);
  void on(const Address& from, const Prepare& prepare, LocalTime now);
  void on(const Address& from, const Prepared& prepared, LocalTime now);
  void on(const Address& from, const Accept& accept, LocalTime now);
  void on(const Address& from, const Accepted& accepted, LocalTime now);
  void on(const Address& from, const Refused& refused, LocalTime now);
  void on(const Address& from, const ProgressReport& report, LocalTime now);
  void on(const Address& from, const JoinRequest& request, LocalTime now);
  void on(const Address& from, const JoinReply& reply, LocalTime now);
  bool is_from_member(const Sender& sender);
  void hear_as_member(const Address& from, const Hello& hello, LocalTime now);
  void offered_as_member(const Address& from, const ConfigOffer& offer, LocalTime now);
  void offer_config(const Address& to, bool with_keys);
  static std::shared_ptr<const ClusterConfig> without_keys(const ClusterConfig& document);
  void answer_foreign(const Address& from, LocalTime now);
  void accept_config(std::shared_ptr<const ClusterConfig> offered);
  void store_config(std::shared_ptr<const ClusterConfig> document, bool should_broadcast);
  void request_config(const Address& from, LocalTime now);
  void leave(NodeRecord empty, bool restarts_empty, std::string why);
  void install(std::shared_ptr<const ClusterConfig> document, LocalTime now);
  void forget_former_members();
  void log_epoch(const ClusterConfig& before) const;
  void compare_version(const Address& from, const ConfigVersion& theirs, LocalTime now);
  void member_heartbeat(LocalTime now);
  void check_seeds(LocalTime now);
  /// Sends the failure detector's messages and handles its status changes. A non-empty `why_down`
  /// overrides the logged reason for a member going down.
  void apply_swim_effects(const SwimEffects& effects, LocalTime now,
                          std::string_view why_down = {});
  /// Formats a monitored member's name and address for the log.
  std::string label_of(NodeId member) const;
  void on_member_up(NodeId member, LocalTime now);
  void on_member_down(NodeId member, std::string_view why, LocalTime now);

  // Paxos votes.
  ConfigProposer::Callbacks proposer_callbacks();
  bool is_listed_directory(const Sender& sender) const;
  bool may_vote(const Address& from, const Sender& sender, ConfigNumber instance, LocalTime now);
  void vote(const Address& to, MembershipMessage answer);
  void broadcast_config(const std::shared_ptr<const ClusterConfig>& document);

  // Configuration changes that operators request.
  void submit_change(PendingConfigChange pending, LocalTime now);
  PendingConfigChange make_pending_change(const RingChange& change, Member joining,
                                          LocalTime now) const;
  PendingConfigChange with_token(ChangeToken token, PendingConfigChange pending);
  void look_up(const Lookup& lookup, LocalTime now);
  void retry_lookups(LocalTime now);
  void ask_to_join(ChangeToken token, const RingChange& change, LocalTime now);
  void force_removal(ChangeToken token, const RingChange& change, LocalTime now);
  std::string no_majority(bool is_unknown) const;
  std::shared_ptr<const ClusterConfig> compose(LocalTime now);
  void expire_changes(LocalTime now);
  uint64_t next_change_us() const;

  // Automatic configuration changes.
  void refresh_self(ClusterConfig* next) const;
  void greet_newcomer(const Address& from, const Hello& hello, LocalTime now);

  MembershipConfig config_;
  MembershipPorts& ports_;
  MembershipMetrics metrics_;
  Phase phase_ = Phase::kNew;
  NodeRecord record_;  // This node's persistent state. The latest changes may not be on disk yet.
  Promise synced_promise_;
  std::shared_ptr<const ClusterConfig> document_;
  ConfigVersion version_;  // The version of `document_`.
  PersistToken last_persist_token_ = 0;
  std::map<PersistToken, PendingRecord> pending_records_;
  uint64_t next_heartbeat_us_ = 0;

  std::optional<Formation> formation_;
  std::string waiting_reason_;
  uint64_t waiting_logged_us_ = 0;

  std::vector<Lookup> lookups_;

  /// Seeds that are not members and may belong to a different cluster.
  std::set<Address> unchecked_seeds_;
  uint64_t seeds_checked_until_us_ = 0;
  uint64_t foreign_answered_us_ = 0;
  uint64_t config_requested_us_ = 0;

  LocalMember self_;
  Liveness liveness_;
  Joiner joiner_;
  ClockSync clock_sync_;
  ChangeQueue changes_;
  ConfigProposer proposer_;
  Admissions admissions_;
  MoveDriver moves_;
  FlushCoordinator flusher_;
};

}  // namespace kindred
