#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/checkers/membership_checker.h"
#include "tests/sim/checkers/oracle.h"
#include "tests/sim/checkers/site_checker.h"
#include "tests/sim/checkers/workload_checker.h"
#include "tests/sim/workloads/program.h"
#include "tests/sim/world/busy_disks.h"
#include "tests/sim/world/event_queue.h"
#include "tests/sim/world/faults.h"
#include "tests/sim/world/network.h"
#include "tests/sim/world/node.h"
#include "tests/sim/world/operator.h"
#include "tests/sim/world/plan.h"
#include "tests/sim/world/prng.h"
#include "tests/sim/world/trace.h"

namespace kindred::sim {

/// Event counters, summed over all seeds. They show which code paths the runs exercised.
struct Probes {
  std::map<std::string, uint64_t> counts;
  void add(const std::string& name, uint64_t by = 1) { counts[name] += by; }
};

/// Simulates a cluster in one thread. The seed determines the behaviour of the network, disks and
/// clocks, and all faults.
class SimCluster {
 public:
  SimCluster(const Plan& plan, Trace& trace, Probes& probes);

  /// Runs the simulation to its end. Oracle::failed() reports the result.
  void run();
  Oracle& oracle() { return oracle_; }
  MembershipChecker& membership_checker() { return membership_checker_; }
  SiteChecker& site_checker() { return site_checker_; }
  Faults& faults() { return faults_; }
  Operator& ring_operator() { return operator_; }
  /// Returns the nodes that the operator wants to be members.
  std::vector<SimNode*> members();
  /// Returns all nodes of a site, whether or not they are members.
  std::vector<SimNode*> nodes_of_site(uint32_t site);
  const Plan& plan() const { return plan_; }
  EventQueue& queue() { return queue_; }
  Prng& prng(RandomPurpose purpose) { return streams_.of(purpose); }
  Prng& actors() { return actors_; }
  Trace& trace() { return trace_; }
  Probes& probes() { return probes_; }
  Network& network() { return network_; }
  const std::vector<KeyRef>& keys() const { return key_refs_; }
  uint32_t key_index(const KeyRef& key) const;
  BusyDisks& busy_disks() { return busy_disks_; }
  /// Returns the number of nodes without the stale instance.
  uint32_t node_count() const { return plan_.nodes + plan_.spare_nodes; }
  /// Returns the extra node that keeps running on the directory of a member that was replaced or
  /// removed. See Faults::keep_running().
  SimNode& stale_instance() { return *nodes_.back(); }
  /// Returns the nodes that clients take for members, which includes a running stale instance.
  std::vector<SimNode*> entry_nodes();
  SimNode& node(Number number) { return *nodes_[number - 1]; }
  bool is_healing() const { return is_healing_; }
  uint64_t end_us() const { return plan_.seconds * uint64_t{1'000'000}; }

  /// Keeps the program for the rest of the run, and returns the operation that executes it.
  Operation add_program(Program program);
  /// Numbers the blocking commands.
  uint64_t next_wait() { return ++waits_; }
  const Program& program_of(const Operation& operation) const;

  /// Sends a client's request to a node. `done` is called once.
  void ask(Number number, Request request, std::function<void(Reply&&)> done);
  /// Requests one SCAN page. The page is not `ok` if the node is down.
  void ask_scan(Number number, const ScanRequest& request,
                std::function<void(const ScanPage&)> done);
  /// Counts the nodes that hold a dot. If a replica may have lost data since `since_us`, the counts
  /// are set to their maximum so that the check passes.
  void count_replicas(uint32_t key, uint32_t dot, Stamp stamp, uint64_t since_us,
                      ReplicaCounts* counts);
  /// Records that the node may have lost acknowledged writes.
  void note_loss(SimNode& node);
  /// Records that the node may have lost acknowledged writes of one partition.
  void note_loss_of(SimNode& node, uint16_t partition);
  /// Returns true if the replica that issued the dot has been removed or is being handed off.
  bool has_gone(const Dot& dot);
  bool has_lost() const { return lost_us_ != 0; }
  /// Returns the total length of node pauses and procedure suspensions since `since_us`.
  uint64_t paused_since(uint64_t since_us) const;
  void note_pause(uint64_t length_us) { pauses_.emplace_back(queue_.now_us(), length_us); }
  /// From now on, requests may wait for the locks of cross-partition transactions.
  void note_cross_partition() { has_cross_partition_ = true; }
  /// Records a round-trip time that a node has measured. It lengthens that node's timeouts.
  void note_distance(uint64_t distance_us) { farthest_us_ = std::max(farthest_us_, distance_us); }
  /// Records that a node is storing a new entry of the log group.
  void note_log_progress(uint16_t group) { log_progress_us_[group] = queue_.now_us(); }
  uint64_t log_progress_us(uint16_t group) { return log_progress_us_[group]; }
  /// Checks that a request was answered within its timeout, not counting pauses.
  void check_answer_time(const Reply& reply, uint64_t asked_us, uint32_t timeout_ms);
  void collect_probes(shard::Shard& shard);
  /// Returns true if all members have the same configuration and consider each other up.
  bool all_see_each_other();

 private:
  template <typename Answer, typename Nothing>
  std::function<void(Answer)> with_client_timeout(std::function<void(Answer)> done,
                                                  Nothing nothing);
  void start_nodes();
  void run_until_us(uint64_t time_us);

  // The final phase of a run: faults stop, the cluster must settle, and its state is checked.
  void heal();
  void converge();
  PartitionIndex partition_of(uint32_t key, const membership::ClusterConfig& cluster_config) const;
  void read_everywhere(uint32_t key);
  void check_end();
  void scrub_everywhere();
  void check_unowned(const membership::ClusterConfig& cluster_config);
  void check_key(uint32_t key, const membership::ClusterConfig& cluster_config);
  void scan_everywhere(const membership::ClusterConfig& cluster_config);
  void check_counts(const membership::ClusterConfig& cluster_config);
  void exchange_everywhere();
  size_t different_key(const membership::ClusterConfig& cluster_config);
  void check_trees(const membership::ClusterConfig& cluster_config);
  void check_hints();
  void check_logs();
  void reap_everywhere();

  bool has_settled();
  std::string describe_unsettled();

  const Plan plan_;
  Trace& trace_;
  Probes& probes_;
  Streams streams_;
  Prng actors_;
  EventQueue queue_;
  Oracle oracle_;
  Network network_;
  MembershipChecker membership_checker_;
  SiteChecker site_checker_{*this};
  Faults faults_;
  BusyDisks busy_disks_{*this};
  Operator operator_;
  WorkloadChecker workload_checker_;
  std::vector<std::string> key_names_;
  std::vector<KeyRef> key_refs_;
  std::deque<Program> programs_;
  std::vector<std::unique_ptr<SimNode>> nodes_;
  bool is_healing_ = false;
  bool has_cross_partition_ = false;
  std::vector<std::pair<uint64_t, uint64_t>> pauses_;  // The start time and length of each pause.
  uint64_t lost_us_ = 0;                               // When a replica last lost data.
  uint64_t farthest_us_ = 0;
  uint64_t waits_ = 0;
  std::map<uint16_t, uint64_t> log_progress_us_;
  ClientToken last_token_ = 0;
};

}  // namespace kindred::sim
