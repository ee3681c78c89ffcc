#pragma once

#include <deque>
#include <functional>
#include <map>
#include <utility>

#include "tests/unit/node/exchange_world.h"

namespace kindred {

/// Node 1 is the first owner of all keys, 2 and 3 are the others, and 4 holds none. A message
/// arrives only when its link is told to deliver.
class SteppedCluster {
 public:
  static constexpr NodeId kNodes = 4;
  static constexpr int64_t kUnanswered = -1;
  static constexpr int64_t kError = -2;

  explicit SteppedCluster(uint64_t seed = 1) : world(seed, kNodes, 3) {
    world.settle();
    world.carry = [this](NodeId from, NodeId to, std::function<void()> arrival) {
      links_[{from, to}].push_back(std::move(arrival));
    };
  }

  /// Each node has one client, which sends ahead.
  ClientToken ask(NodeId node, Modification what, uint64_t key = 0, int64_t number = 1) {
    Operation operation;
    operation.key = world.key(key);
    operation.kind = OpKind::kModify;
    operation.modification = what;
    operation.integer = number;
    operation.value = Value::borrowed(what == Modification::kSetRange ? "x" : "");
    return submit(node, operation);
  }
  ClientToken submit(NodeId node, const Operation& operation, ConnectionId connection = 1) {
    asked_at_[++world.tokens] = node;
    shard(node).submit(world.tokens, operation, world.now, connection);
    return world.tokens;
  }
  ClientToken increment(NodeId node, uint64_t key = 0) {
    return ask(node, Modification::kIncrement, key);
  }
  int64_t answer(ClientToken token) {
    const auto& outcomes = world.peer(asked_at_.at(token)).outcomes;
    const auto found = outcomes.find(token);
    return found == outcomes.end()                  ? kUnanswered
           : found->second.code == OutcomeCode::kOk ? found->second.integer
                                                    : kError;
  }

  /// All that is on the link now. False where that is nothing.
  bool deliver(NodeId from, NodeId to) {
    const auto arrivals = std::exchange(links_[{from, to}], {});
    for (const auto& arrival : arrivals) {
      arrival();
    }
    world.deliver_all();
    shard(to).wake_clients(world.now);
    return !arrivals.empty();
  }
  /// Delivers what is on the link now, and leaves it there to come again.
  void deliver_and_keep(NodeId from, NodeId to) {
    const auto again = links_[{from, to}];
    deliver(from, to);
    links_[{from, to}] = again;
  }
  /// What is on the link now is lost.
  void lose(NodeId from, NodeId to) { links_.erase({from, to}); }
  /// Until all is still, while no time passes. `hanging` hears nothing.
  void deliver_all(NodeId hanging = 0) {
    for (bool any = true; std::exchange(any, false);) {
      for (NodeId link = 0; link < kNodes * kNodes; ++link) {
        const NodeId to = link % kNodes + 1;
        any = (to != hanging && deliver(link / kNodes + 1, to)) || any;
      }
    }
  }
  void pass_ms(uint64_t ms, NodeId hanging = 0) {
    world.now.mono_us += ms * 1000;
    world.now.cluster_ms += ms;
    for (NodeId node = 1; node <= kNodes; ++node) {
      if (node != hanging) {
        shard(node).tick(world.now);
        shard(node).wake_clients(world.now);
      }
    }
  }
  Shard& shard(NodeId node) { return world.peer(node).shard(); }

  exchange_test::World world;

 private:
  std::map<ClientToken, NodeId> asked_at_;
  std::map<std::pair<NodeId, NodeId>, std::deque<std::function<void()>>> links_;
};

}  // namespace kindred
