#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <queue>
#include <random>
#include <span>
#include <vector>

#include "replication/membership/gossip/swim.h"

namespace kindred::bench {

/// Runs many `Swim` state machines on one thread in virtual time, over a network with latency and
/// optional loss. The seed determines the run. Nodes are numbered from 0.
class GossipWorld {
 public:
  GossipWorld(uint32_t nodes, membership::SwimConfig config, uint64_t prng_seed);

  uint32_t size() const { return static_cast<uint32_t>(nodes_.size()); }
  void run_ms(uint64_t ms);
  /// Runs until `holds` returns true. Returns the elapsed milliseconds, or more than `ms_max` on
  /// timeout.
  uint64_t run_until(const std::function<bool()>& holds, uint64_t ms_max);

  /// Kills a node and discards its state. If `links_break` is set, the other nodes see a connection
  /// reset.
  void kill(uint32_t node, bool links_break);
  void start(uint32_t node);
  /// Freezes or resumes a node. Messages to a frozen node are queued.
  void hang(uint32_t node, bool hangs);
  /// Drops the messages for which `is_lost` returns true.
  void set_loss(std::function<bool(uint32_t from, uint32_t to)> is_lost);
  /// Delivers a message directly, bypassing the network.
  void deliver(uint32_t from, uint32_t to, membership::SwimMessage message);

  const membership::Swim& machine(uint32_t node) const { return *nodes_[node].machine; }
  membership::Swim& machine(uint32_t node) { return *nodes_[node].machine; }
  NodeId id(uint32_t node) const { return ids_[node]; }
  bool sees(uint32_t node, uint32_t other) const { return machine(node).is_up(ids_[other]); }
  bool runs(uint32_t node) const { return nodes_[node].machine != nullptr && !nodes_[node].hangs; }
  /// Returns how many other running nodes consider `other` up.
  uint32_t seen_by(uint32_t other) const;
  /// Whether all running nodes see each other up.
  bool all_running_see_each_other() const;
  /// How often `node` has changed its opinion of `other`.
  uint32_t changes(uint32_t node, uint32_t other) const;
  void forget_changes();
  /// Return the total messages and bytes that the nodes have sent.
  uint64_t messages_sent() const { return messages_sent_; }
  uint64_t bytes_sent() const { return bytes_sent_; }

 private:
  static constexpr uint32_t kTick = UINT32_MAX;

  struct Event {
    uint64_t at_us;
    uint64_t order;
    uint32_t node;
    uint32_t message;  // an index into the pool, or kTick
    uint32_t from;
    bool operator>(const Event& other) const {
      return at_us != other.at_us ? at_us > other.at_us : order > other.order;
    }
  };
  struct Node {
    std::unique_ptr<membership::Swim> machine;
    bool hangs = false;
    uint64_t tick_us = membership::Swim::kNever;  // when its next tick is due
    std::vector<Event> waiting;
  };

  bool step();
  void handle(const Event& event);
  void take_effects(uint32_t node);
  void schedule_tick(uint32_t node);
  uint32_t index_of(NodeId id) const;
  uint32_t store(membership::SwimMessage message);

  uint64_t messages_sent_ = 0;
  uint64_t bytes_sent_ = 0;
  const membership::SwimConfig config_;
  std::mt19937_64 random_;
  uint64_t now_us_ = 1'000'000'000;
  uint64_t order_ = 0;
  std::vector<NodeId> ids_;  // In ascending order.
  std::vector<Node> nodes_;
  std::function<bool(uint32_t, uint32_t)> is_lost_;
  std::priority_queue<Event, std::vector<Event>, std::greater<>> events_;
  std::vector<membership::SwimMessage> pool_;
  std::vector<uint32_t> pool_free_;
  std::vector<uint32_t> seen_up_by_;  // For each node, the number of nodes that consider it up.
  std::vector<uint16_t> changes_;     // by observer, then subject
  membership::SwimEffects effects_;
};

}  // namespace kindred::bench
