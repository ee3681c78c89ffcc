#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "protocol/resp/writer.h"
#include "replication/health/availability.h"
#include "server/report/node_report.h"
#include "server/report/tls_status.h"

namespace kindred::report {

/// What the reporting node knows after it has surveyed the members.
struct Observation {
  std::shared_ptr<const membership::ClusterConfig> cluster;  // Null if the node is not a member.
  NodeId self = 0;
  std::string own_name;
  std::string why_not_member;
  std::string why_no_majority;  // Advice on how to regain a majority, or empty if there is one.
  /// The members whose new data directory cannot count towards quorums yet, with the reasons.
  std::map<std::string, std::string> waiting_replacements;
  uint64_t time_ms = 0;  // The cluster time in Unix milliseconds.
  core::QuorumDefaults quorum;
  health::Reports live;  // The last known condition of each member that is considered up.
  std::map<NodeId, uint64_t> silent_ms;  // The time since each member was last heard from, if ever.
  std::map<NodeId, NodeReport> answers;
  TlsStatuses tls;            // The live members that have sent their status.
  std::string link_mismatch;  // Which settings have just kept a peer from connecting, or empty.

  int64_t time_s() const { return static_cast<int64_t>(time_ms / 1000); }
};

enum class NodeState : uint8_t {
  kUp,
  kDown,
  kUnresponsive,  // The failure detector considers the node up, but it did not answer the survey.
  kStarting,
  kBootstrapping,
  kJoining,
  kLeaving,
  kDraining,
  kStopping,
};

struct NodeSummary {
  const membership::Member* member = nullptr;
  const NodeReport* report = nullptr;  // Null if the node is down or unresponsive.
  const TlsStatus* tls = nullptr;      // Null if it is unknown.
  NodeState state = NodeState::kUp;
  std::optional<uint64_t> down_ms;
  uint64_t partitions = 0;
  uint64_t hints_waiting = 0;  // The hints that other nodes hold for this one.
  uint64_t oldest_hint_ms = 0;
  std::string why_cannot_stop;    // Empty if all quorums hold without the node.
  std::string why_cannot_return;  // Empty if no certificate is in the way of a restart.
  TransferProgress transfer;
  bool is_stalled = false;
};

/// A data centre, with the backlog that the nodes of the other ones hold for it. The round trip is
/// that of the reporting node.
struct SiteSummary : SiteStatus {
  bool is_backlog_known = false;  // False if no node of another data centre answered.
};

/// The sums over the nodes that answered.
struct Totals {
  Traffic traffic;
  uint64_t requests_per_s = 0;
  uint64_t errors_per_s = 0;
  uint64_t keys = 0;
  uint64_t keys_with_siblings = 0;
  uint64_t nodes_up = 0;
};

struct TransferTotals {
  bool is_active = false;
  bool is_stalled = false;
  uint64_t percent = 100;  // The value is below 100 while transfers are active.
  std::optional<uint64_t> eta_s;
};

/// The state of the whole cluster, derived from an observation without side effects. It is
/// immutable.
class ClusterReport {
 public:
  /// A transfer counts as stalled after this time without progress.
  static constexpr uint64_t kStallMs = 60'000;

  /// If `previous` is not null, its results are reused where their inputs are unchanged.
  explicit ClusterReport(Observation observation, const ClusterReport* previous = nullptr);
  ClusterReport(const ClusterReport&) = delete;
  ClusterReport& operator=(const ClusterReport&) = delete;

  const Observation& observed() const { return observed_; }
  bool is_member() const { return observed_.cluster != nullptr; }
  /// Returns an empty configuration if the node is not a member.
  const membership::ClusterConfig& cluster() const;
  /// Returns the member's name, or its id if it is no longer a member.
  std::string name_of(NodeId id) const;

  /// Returns the members in the natural order of their names, in which "n2" precedes "n10".
  const std::vector<NodeSummary>& nodes() const { return nodes_; }
  /// Returns the data centres in the order of their names, or nothing if there is only one.
  const std::vector<SiteSummary>& sites() const { return sites_; }
  const std::vector<PartitionIndex>& unavailable_partitions() const { return unavailable_; }
  /// Returns false if acknowledged writes may exist only on members that did not answer.
  bool are_writes_reachable() const;
  /// Also returns false while reads can miss writes that are waiting in hints.
  bool are_writes_delivered() const;
  const Totals& totals() const { return totals_; }
  const TransferTotals& transfers() const { return transfers_; }
  const std::vector<WaitingNode>& waiting() const { return waiting_; }
  const BackupState& backup() const { return backup_; }
  std::optional<uint64_t> backup_age_s() const;

 private:
  void list_nodes();
  void list_sites();
  SiteSummary summarize_site(const std::string& name) const;
  void check_quorums(const ClusterReport* previous);
  void add_to_totals(const NodeReport& report);
  void add_hints(const NodeReport& report);
  void add_waiting(const WaitingNode& node);
  void add_backup(const BackupState& state);
  void measure_transfers();
  void sum_transfers();

  Observation observed_;
  health::Reports answered_;        // The conditions of the members that answered.
  std::vector<NodeSummary> nodes_;  // The elements point into `observed_`.
  std::vector<PartitionIndex> unavailable_;
  std::vector<SiteSummary> sites_;
  Totals totals_;
  TransferTotals transfers_;
  std::vector<WaitingNode> waiting_;
  BackupState backup_;
};

/// Writes the reply to RING REPORT, including the diagnosis. docs/report.md describes its fields.
void write_report(resp::ReplyWriter& reply, const ClusterReport& report, bool with_partitions);

}  // namespace kindred::report
