#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <vector>

#include "replication/membership/cluster.h"

namespace kindred::membership {

/// A Paxos ballot, which orders competing proposals. Ballots are unique, because each includes the
/// proposer's node id and a proposer never reuses a number within one Paxos instance.
struct Ballot {
  uint64_t number = 0;
  NodeId node = 0;

  bool is_none() const { return number == 0; }
  friend auto operator<=>(const Ballot&, const Ballot&) = default;
};

/// Identifies a version of the cluster configuration and the Paxos instance that chooses it. Newer
/// versions compare greater. A forced removal raises `generation`, and every change raises `epoch`.
struct ConfigNumber {
  uint32_t generation = 0;
  uint64_t epoch = 0;
  friend auto operator<=>(const ConfigNumber&, const ConfigNumber&) = default;
};

ConfigNumber number_of(const ClusterConfig& config);
/// Returns the number of the configuration that follows `config`, which identifies the next Paxos
/// instance.
ConfigNumber number_after(const ClusterConfig& config);

/// Identifies a Paxos voter by member id and data directory, so that a member that lost its disk
/// does not count as the same voter. The voters listed in one configuration choose the next.
struct Voter {
  NodeId node = 0;
  DirectoryId directory = 0;
  friend auto operator<=>(const Voter&, const Voter&) = default;
};

/// The state of a Paxos acceptor in one instance. Each change must be synced to disk before the
/// acceptor replies to the proposer. (Source: Lamport, "Paxos Made Simple", section 2.2.)
struct Acceptor {
  ConfigNumber instance;
  Ballot promised;
  Ballot accepted;  // The ballot of the accepted proposal, if any.
  std::shared_ptr<const ClusterConfig> cluster_config;  // The accepted proposal, or null.

  friend bool operator==(const Acceptor&, const Acceptor&) = default;

  /// Promises to reject proposals below `ballot` in the Paxos instance `asked`. Returns false if a
  /// higher ballot was already promised. Repeating a ballot is allowed.
  /// This discards the state of any other instance. The caller must therefore check first that
  /// `asked` directly follows the current configuration and that the proposer is a member.
  [[nodiscard]] bool prepare(ConfigNumber asked, Ballot ballot);
  /// Accepts `proposed`. Returns false without any change if a higher ballot was promised.
  [[nodiscard]] bool accept(ConfigNumber asked, Ballot ballot,
                            std::shared_ptr<const ClusterConfig> proposed);
};

/// One attempt to get a configuration chosen in a Paxos instance. The caller sends Prepare to all
/// voters, and then Accept once a majority has promised. Not thread-safe.
class Proposer {
 public:
  /// The members of `before` are the voters. `own` is proposed unless a different configuration may
  /// already have been chosen.
  Proposer(const ClusterConfig& before, Ballot ballot, std::shared_ptr<const ClusterConfig> own);

  ConfigNumber instance() const { return instance_; }
  Ballot ballot() const { return ballot_; }
  /// Whether a majority has promised, which starts the accept phase.
  bool is_accepting() const { return is_accepting_; }
  /// Returns the proposed configuration, which can change until a majority has promised.
  const std::shared_ptr<const ClusterConfig>& cluster_config() const { return cluster_config_; }
  /// Returns the voters that have not answered the current Prepare or Accept.
  std::vector<NodeId> awaited() const;
  std::size_t majority() const { return voters_.size() / 2 + 1; }
  /// Returns how many voters have answered the current Prepare or Accept.
  std::size_t answered() const { return answered_.size(); }

  /// Records a voter's promise and its previously accepted proposal. Returns true only for the
  /// promise that completes a majority.
  [[nodiscard]] bool prepared(Voter voter, Ballot ballot, Ballot accepted,
                              const std::shared_ptr<const ClusterConfig>& cluster_config);
  /// Records a voter's acceptance. Returns true only for the one that completes a majority.
  [[nodiscard]] bool accepted(Voter voter, Ballot ballot);

 private:
  ConfigNumber instance_;
  Ballot ballot_;
  std::shared_ptr<const ClusterConfig> cluster_config_;
  Ballot highest_accepted_;
  std::set<Voter> voters_;
  std::set<Voter> answered_;
  bool is_accepting_ = false;
  bool is_chosen_ = false;
};

}  // namespace kindred::membership
