#pragma once

#include <deque>
#include <vector>

#include "server/node/node_context.h"
#include "server/report/traffic_history.h"
#include "server/report/transfer_meter.h"

namespace kindred::node {

/// Collects the workers' traffic and transfer counters once a second, and keeps their history. It
/// sends nothing to other nodes. Use it on the main thread.
class ActivitySampler {
 public:
  explicit ActivitySampler(const NodeContext& context) : context_(context) {}

  void start();

  const report::TrafficHistory& history() const { return history_; }
  const report::TransferProgress& transfer() const { return transfers_.progress(); }
  /// Returns the load of the last five seconds.
  report::RecentLoad recent_load() const;

 private:
  struct WorkerSample {
    report::Traffic traffic;
    report::TransferMeter::Sample transfers;
  };

  static WorkerSample take_sample(worker::Worker& worker);
  void schedule();
  void sample();
  void record_load(const std::vector<WorkerSample>& parts);
  void record_transfers(const worker::ClusterView& view, const std::vector<WorkerSample>& parts);

  const NodeContext& context_;
  report::TrafficHistory history_;
  report::TransferMeter transfers_;
  std::deque<report::RecentLoad> recent_;  // The last samples, oldest first.
  uint64_t sampled_us_ = 0;
  uint64_t sampled_cpu_us_ = 0;
  io::Timer timer_{context_.workers.main_loop(), [this] { sample(); }};
};

}  // namespace kindred::node
