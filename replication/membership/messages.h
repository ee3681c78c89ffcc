#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "replication/membership/changes/move_progress.h"
#include "replication/membership/changes/ring_plan.h"
#include "replication/membership/clock/cluster_clock.h"
#include "replication/membership/cluster.h"
#include "replication/membership/consensus/paxos.h"
#include "replication/membership/gossip/swim.h"
#include "replication/membership/node_record.h"
#include "replication/membership/protocol_version.h"
#include "replication/survey/surveys.h"

namespace kindred::membership {

inline constexpr std::size_t kSeedsMax = kMembersMax;

/// Identifies the sender at the start of every membership message.
struct Sender {
  NodeId node = 0;
  DirectoryId directory = 0;
  ClusterId cluster = 0;  // The sender's cluster, or 0 if it has none yet.
  friend bool operator==(const Sender&, const Sender&) = default;
};

/// Whether a node without a cluster is willing to join one.
enum class Joining : uint8_t {
  kBound = 0,      // The node has found no cluster yet, or has promised to join a different one.
  kOnRequest = 1,  // The node joins when an operator runs RING JOIN.
  kAtOnce = 2,
};

/// Introduces a node to a peer during cluster formation and while it waits to join.
struct Hello {
  Sender sender;
  bool is_reply = false;
  /// The address that the original Hello was sent to. The reply repeats it, so that the caller can
  /// match the reply to a seed even if the peer announces a different address.
  Address dialed;
  Member member;  // The sender's proposed member entry.
  std::vector<Address> seeds;
  Promise promised_to;
  Joining joining = Joining::kBound;
  ClusterId joining_cluster = 0;  // The only cluster that may admit the sender.
  /// The settings with which the sender would form a cluster.
  std::vector<CommittedSetting> settings = {};
  /// The newest version that the sender supports. It is not encoded, because the receiver knows it
  /// from the link's handshake.
  ProtocolVersion newest_protocol = kSupportedProtocols.newest;
  friend bool operator==(const Hello&, const Hello&) = default;
};

/// Carries a cluster configuration. The secret signing keys and the ACL users are omitted if the
/// recipient is not a member.
struct ConfigOffer {
  Sender sender;
  std::shared_ptr<const ClusterConfig> cluster_config;  // Never null.
  AddressBook addresses{};  // The sender's book, for a recipient that is not a member yet.
};

struct ConfigRequest {
  Sender sender;
};

/// A SWIM failure detection message, with the sender's clock and configuration version attached.
struct Gossip {
  Sender sender;
  uint64_t unix_ms = 0;  // The sender's wall clock, not adjusted to cluster time.
  ConfigNumber version;
  SwimMessage message;
  uint64_t address_digest = 0;  // The digest of the sender's AddressBook.
  ProtocolVersion newest_protocol =
      kSupportedProtocols.newest;  // The newest that the sender supports.
  ClockClaim clock = {};
  friend bool operator==(const Gossip&, const Gossip&) = default;
};

/// Carries the surveys of a flush or SWAPDB. Unlike the node's other surveys, they belong to the
/// membership protocol, because a member that is behind must fetch the sender's configuration.
struct SurveyMessage {
  Sender sender;
  ConfigNumber config;  // The sender's installed configuration.
  survey::Message message;
};

/// Paxos, first phase: asks a voter to accept nothing below the ballot.
struct Prepare {
  Sender sender;
  ConfigNumber instance;
  Ballot ballot;
};

/// The reply to a Paxos Prepare. The sender has recorded on disk its promise to reject lower
/// ballots, and reports the proposal that it last accepted, if any.
struct Prepared {
  Sender sender;
  ConfigNumber instance;
  Ballot ballot;
  Ballot accepted;  // The ballot of the accepted proposal, if any.
  std::shared_ptr<const ClusterConfig> cluster_config;  // The accepted proposal, or null.
};

/// Paxos, second phase: asks a voter to accept the proposed configuration.
struct Accept {
  Sender sender;
  ConfigNumber instance;
  Ballot ballot;
  std::shared_ptr<const ClusterConfig> cluster_config;  // Never null.
};

/// The reply to a Paxos Accept. The sender has accepted the proposal and synced it to disk.
struct Accepted {
  Sender sender;
  ConfigNumber instance;
  Ballot ballot;
};

/// Rejects a Paxos Prepare or Accept, because the sender has already promised a higher ballot.
struct Refused {
  Sender sender;
  ConfigNumber instance;
  Ballot ballot;
  Ballot promised;
};

/// Reports the sender's progress to the member that drives partition moves. It is sent while
/// partitions are moving or members are leaving.
struct ProgressReport {
  Sender sender;
  MemberProgress progress;
};

/// Asks a member to admit the sender. It is sent when RING JOIN runs on a waiting node.
struct JoinRequest {
  Sender sender;
  uint64_t request_id = 0;
  ClusterId cluster = 0;  // The cluster that the sender wants to join.
  Member member;
  bool now = false;  // Whether to commit the join immediately instead of staging it.
};

struct JoinReply {
  Sender sender;
  uint64_t request_id = 0;
  std::string error;  // The error reply, or empty on success.
  uint64_t epoch = 0;
};

/// Announces a clean shutdown, so that the other members do not report it as a failure.
struct Goodbye {
  Sender sender;
};

/// Carries the sender's address book. See docs/design/membership.md.
struct AddressUpdate {
  Sender sender;
  ConfigNumber config;  // The sender's installed configuration.
  AddressBook addresses;
  /// A random id of the sending process at its current address.
  uint64_t claim_id = 0;
  bool wants_reply = false;
  /// If not 0, the process with this claim id must stop, because its member runs at `running_at`.
  uint64_t refused_claim_id = 0;
  Address running_at{};
};

using MembershipMessage = std::variant<Hello, ConfigOffer, ConfigRequest, Gossip, SurveyMessage,
                                       Prepare, Prepared, Accept, Accepted, Refused, ProgressReport,
                                       JoinRequest, JoinReply, Goodbye, AddressUpdate>;

struct MembershipMetrics {
  uint64_t foreign_messages = 0;   // Messages from nodes of other clusters.
  uint64_t rejected_messages = 0;  // Malformed or unauthorized messages.
};

}  // namespace kindred::membership
