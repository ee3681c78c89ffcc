#pragma once

#include <cstdint>
#include <map>

#include "replication/health/memory_pressure.h"
#include "server/node/cluster/control_channel.h"
#include "server/node/node_context.h"

namespace kindred::node {

/// Reports to the other members when this node is over `maxmemory`, and passes their reports to the
/// sessions. A replica never refuses replicated writes, so the nodes that clients are connected to
/// must hold them back. Use it on the main thread, once the node has joined a cluster.
class MemoryNotices {
 public:
  MemoryNotices(const NodeContext& context, ControlChannel& channel)
      : context_(context), channel_(channel) {}

  /// Call this at startup and when `maxmemory` has changed. It then repeats by itself as needed.
  void refresh();
  void receive(NodeId from, health::MemoryPressure pressure);
  void member_down(NodeId member);

 private:
  struct Notice {
    health::MemoryPressure pressure = health::MemoryPressure::kNone;
    uint64_t at_us = 0;
  };

  void announce(const Notice& own);

  const NodeContext& context_;
  ControlChannel& channel_;
  Notice sent_;
  std::map<NodeId, Notice> received_;
  uint64_t next_warning_us_ = 0;
  io::Timer timer_{context_.workers.main_loop(), [this] { refresh(); }};
};

}  // namespace kindred::node
