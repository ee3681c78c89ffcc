#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "replication/membership/cluster.h"
#include "replication/ring/ring.h"
#include "tests/sim/checkers/seen_writes.h"

namespace kindred::sim {

class SimCluster;

/// A simulated node's number, starting at 1. It is unrelated to the `NodeId`.
using Number = uint32_t;
inline constexpr Number kNodesMax = 15;

/// Metadata for the oracle that accompanies a frame. The product never sees it.
struct OracleMetadata {
  SeenWrites seen_writes;
  /// The writes seen for each key of a range reply.
  std::vector<std::pair<uint32_t, SeenWrites>> entries;
  uint32_t write = UINT32_MAX;  // The oracle's number for a forwarded write.
};

/// A frame in flight.
struct SimPacket {
  NodeId sender = 0;  // The id that the sender gave in the handshake.
  membership::Address sender_address;
  NodeId recipient = 0;  // The node for which a data frame is meant.
  std::string frame;
  OracleMetadata metadata;
  bool may_repeat = true;
  bool is_membership = false;
};

/// Simulates TCP connections over a network that delays, reorders, drops, duplicates and corrupts
/// frames. Each node opens one connection to each peer. If the peer's process dies, the node
/// notices immediately, but if its machine dies, only after the reboot. A network partition drops
/// frames without closing connections.
class Network {
 public:
  explicit Network(SimCluster& cluster) : cluster_(cluster) {}

  void send(Number from, Number to, std::shared_ptr<const SimPacket> packet);
  /// Closes the connections from and to a process that has ended.
  void process_ended(Number number, bool with_machine);
  void set_cut(Number from, Number to, bool is_cut) { cut_[from][to] = is_cut; }
  bool is_cut(Number from, Number to) const { return cut_[from][to]; }
  bool any_cut() const {
    return std::any_of(std::begin(cut_), std::end(cut_), [](const auto& row) {
      return std::find(std::begin(row), std::end(row), true) != std::end(row);
    });
  }
  /// Resets a connection between two healthy nodes.
  void reset_link(Number from, Number to);
  void heal() { cut_ = {}; }

 private:
  enum class State : uint8_t { kUndialled, kDialling, kPausing, kUp };
  struct Link {
    State state = State::kUndialled;
    uint64_t version = 0;  // Incremented on each state change, so that stale timers are ignored.
    uint64_t process = 0;  // The incarnation of the peer's process.
    uint64_t pause_us = 0;
    uint64_t request_sent_us = 0;  // When a client's request was last forwarded.
    uint64_t request_delay_us = 0;
    uint64_t last_arrival_us = 0;
    std::vector<std::shared_ptr<const SimPacket>> waiting;
  };

  uint64_t delay_us(Number from, Number to);
  void dial(Number from, Number to);
  void try_to_connect(Number from, Number to, uint64_t version);
  void connected(Number from, Number to);
  void break_later(Number from, Number to);
  void break_link(Number from, Number to, uint64_t version);
  void redial_later(Number from, Number to);
  void transmit(Number from, Number to, const std::shared_ptr<const SimPacket>& packet);
  void arrive(Number from, Number to, const SimPacket& packet, bool is_garbled);

  SimCluster& cluster_;
  std::array<std::array<bool, kNodesMax + 1>, kNodesMax + 1> cut_{};    // [from][to]
  std::array<std::array<Link, kNodesMax + 1>, kNodesMax + 1> links_{};  // [owner][to]
};

}  // namespace kindred::sim
