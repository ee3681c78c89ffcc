#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "replication/membership/membership.h"

namespace kindred::membership_test {

/// A test's id for a flush or another change that it has requested.
using ChangeToken = uint64_t;

/// Simulates the membership state machines of several nodes on one thread with a virtual clock. The
/// network can delay and drop messages or partition, and disks keep synced data. Messages and
/// records are serialized. The same `prng_seed` reproduces the same run.
class World {
 public:
  struct Settings {
    uint64_t delay_us_max = 2'000;
    double loss = 0;
    uint64_t sync_us_max = 5'000;
  };
  /// Records the outputs of a node's state machine.
  struct Driver {
    std::shared_ptr<const membership::ClusterConfig> installed;
    NodeId self = 0;
    bool is_bootstrapping = false;
    std::map<NodeId, bool> alive;
    std::map<ChangeToken, std::string> flushes_done;
    std::map<ChangeToken, std::string> changes_done;  // The error, or empty on success.
    std::optional<std::string> left;
    bool restarts_empty = false;
    std::optional<std::string> fatal;
    std::vector<std::string> log;
    Stamp shards_highest = 0;
    uint64_t steps = 0;
    uint64_t messages_sent = 0;
    uint64_t progress_reports_sent = 0;
  };

  explicit World(uint64_t prng_seed);
  World(uint64_t prng_seed, Settings settings);
  ~World();

  /// Adds a stopped node with an empty disk and returns its index. `seeds` are node indexes.
  std::size_t add(const std::vector<std::size_t>& seeds);
  static membership::Address address(std::size_t index);
  membership::MembershipConfig& config(std::size_t node);

  /// Sets the nodes that this node's seed name resolves to. With none, the lookup fails.
  void resolve(std::size_t node, const std::vector<std::size_t>& listed);
  void start(std::size_t node);
  /// Starts a cluster of one, and gives it a DNS name as a seed so that other nodes can join.
  void start_growable(std::size_t node);
  /// The process dies: unsynced writes may or may not reach the disk, the others' links break.
  void crash(std::size_t node);
  /// Crashes the node and starts it again from its disk.
  void restart(std::size_t node);
  /// Crashes the node, and erases its disk or replaces it by another.
  void wipe(std::size_t node, std::optional<membership::NodeRecord> other_disk = {});
  /// Gives a stopped node the address `address(index)`.
  void move(std::size_t node, std::size_t index);
  /// Gives the stopped node `to` a copy of another node's disk.
  void copy_disk(std::size_t from, std::size_t to) { nodes_[to].disk = nodes_[from].disk; }
  /// Freezes or resumes the node without closing its connections.
  void hang(std::size_t node, bool hangs);
  void set_partitioned(std::size_t a, std::size_t b, bool is_partitioned);
  /// Creates or heals a network partition between two groups of nodes.
  void part(const std::vector<std::size_t>& side, const std::vector<std::size_t>& other,
            bool is_partitioned);
  void set_loss(double loss) { settings_.loss = loss; }
  /// How far the node's wall clock is ahead of true time.
  void set_clock_ahead_ms(std::size_t node, int64_t ahead_ms);

  void run_ms(uint64_t ms);
  /// Runs until `holds` is true. Returns false if `ms_max` passes first.
  bool run_until(const std::function<bool()>& holds, uint64_t ms_max);

  bool is_running(std::size_t node) const;
  membership::Membership& machine(std::size_t node);
  Driver& driver(std::size_t node);
  const std::optional<membership::NodeRecord>& disk(std::size_t node) const;
  membership::LocalTime local_time(std::size_t node) const;
  uint64_t now_ms() const { return now_us_ / 1000; }
  /// Hands a message over as if it came from the network.
  void inject(std::size_t node, const membership::Address& from,
              const membership::MembershipMessage& message);
  /// Returns the sender header of the node's messages.
  membership::Sender sender(std::size_t node);
  /// Requests a ring change. Use change_outcome() to get the result.
  ChangeToken request_change(std::size_t node, const membership::RingChange& change);
  ChangeToken request_edit(std::size_t node, const membership::ConfigEdit& edit);
  void request_flush(std::size_t node, ChangeToken token,
                     const membership::DatabaseChange& change = {});
  ChangeToken commit_staged(std::size_t node);
  ChangeToken clear_staged(std::size_t node);
  ChangeToken recover(std::size_t node, const std::vector<std::string>& lost = {});
  /// "ok", the error, or "pending" after `ms_max`.
  std::string change_outcome(std::size_t node, ChangeToken token, uint64_t ms_max = 1'250);
  static std::string text(std::size_t node) { return membership::address_text(address(node)); }
  /// Calls a step of a node with its local time.
  void step(std::size_t node,
            const std::function<void(membership::Membership&, membership::LocalTime)>& call);

  /// All of `nodes` are members of one cluster, which lists exactly them.
  bool is_one_cluster(const std::vector<std::size_t>& nodes);
  /// Like is_one_cluster(), but also requires equal configurations with no moves or staged changes.
  bool is_settled(const std::vector<std::size_t>& nodes);
  /// Returns whether the nodes form one cluster and all consider each other up.
  bool all_see_each_other(const std::vector<std::size_t>& nodes);
  bool has_logged(std::size_t node, const std::string& part);
  /// Returns an error if two stored clusters shared a member's address, or else an empty string.
  const std::string& violation() const { return violation_; }
  /// Returns an error if stored configurations conflicted or one was not a valid successor.
  const std::string& config_violation() const { return config_violation_; }

  std::mt19937_64& prng() { return prng_; }

  /// If true, a readmitted member never finishes its bootstrap. Otherwise it does after a second.
  bool holds_replacements = false;

 private:
  class Ports;
  struct Write {
    membership::MembershipPorts::Synced synced;
    std::string bytes;
  };
  struct Node {
    membership::MembershipConfig config;
    membership::ResolvedSeeds resolved;
    std::optional<membership::NodeRecord> disk;
    int64_t clock_ahead_ms = 0;
    uint64_t incarnation = 0;
    bool is_hung = false;
    std::vector<Write> unsynced;
    uint64_t last_sync_us = 0;
    std::unique_ptr<Driver> driver;
    std::unique_ptr<Ports> ports;
    std::unique_ptr<membership::Membership> machine;
  };

  uint64_t below(uint64_t bound) { return prng_() % bound; }
  void at(uint64_t time_us, std::function<void()> call);
  void check_vote(std::size_t from, membership::ConfigNumber instance, membership::Ballot ballot,
                  bool is_accepted);
  void send(std::size_t from, const membership::Address& to,
            const membership::MembershipMessage& message);
  void sync_later(std::size_t node, const membership::NodeRecord& record,
                  membership::MembershipPorts::Synced synced);
  membership::ChangeDone record_outcome(std::size_t node);
  void sync_next(std::size_t node);
  void deliver_link(std::size_t to, std::size_t about, bool is_up);
  bool run_one(uint64_t end_us);
  void check_single_cluster();
  void check_config(const membership::ClusterConfig& cluster_config);

  Settings settings_;
  std::mt19937_64 prng_;
  uint64_t now_us_ = 1'000'000;
  std::multimap<uint64_t, std::function<void()>> events_;
  std::vector<Node> nodes_;
  std::set<std::pair<std::size_t, std::size_t>> partitioned_;
  std::map<std::pair<std::size_t, std::size_t>, uint64_t> last_delivery_us_;
  std::map<std::tuple<membership::ClusterId, uint32_t, uint64_t>, membership::ClusterConfig>
      configs_;
  ChangeToken last_change_ = 0;
  std::string violation_;
  std::string config_violation_;
};

}  // namespace kindred::membership_test
