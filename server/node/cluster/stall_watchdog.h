#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "server/io/cpu_clock.h"
#include "server/node/node_context.h"
#include "server/peers/peer_links.h"

namespace kindred::node {

/// Reports that this node is busy while a worker computes without returning to its event loop, and
/// so cannot answer heartbeats. It has its own thread, and opens its own links when it first needs
/// them. See docs/design/runtime.md.
class StallWatchdog final : private peers::PeerLinkEvents {
 public:
  struct Recipients {
    peers::LinkIdentity identity;
    peer::FrameOrigin origin;
    std::map<NodeId, membership::Address> members;
  };

  /// The workers' threads must run for as long as this object exists.
  explicit StallWatchdog(const NodeContext& context);
  ~StallWatchdog() override;

  void set_recipients(Recipients recipients);

 private:
  struct Watched {
    const std::atomic<uint64_t>& iterations;
    io::CpuClock clock;
    uint64_t iteration = 0;
    // The monotonic time and the processor time at which `iteration` was first seen.
    uint64_t since_us = 0;
    uint64_t since_cpu_us = 0;
    uint64_t cpu_us = 0;  // The processor time when the worker was last found to be computing.
  };

  void run();
  void sample(io::Loop& loop);
  void report(io::Loop& loop);

  // The node's main links report the same failures.
  void link_up(const membership::Address&) override {}
  void link_down(const membership::Address&) override {}
  void frame_rejected(const std::string&, std::string_view) override {}
  bool frame_arrived(const peer::LinkHello&, const peer::Frame&) override { return false; }

  worker::NodeShared& shared_;
  logging::Log& log_;
  const std::string local_host_;
  std::vector<Watched> workers_;
  uint64_t sampled_us_ = 0;
  uint64_t reported_us_ = 0;
  std::optional<peers::PeerLinks> links_;
  Recipients recipients_;
  std::mutex mutex_;  // Guards `changed_`.
  std::optional<Recipients> changed_;
  std::atomic<bool> is_stopping_{false};
  std::thread thread_;
};

}  // namespace kindred::node
