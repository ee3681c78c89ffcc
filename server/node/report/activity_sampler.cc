#include "server/node/report/activity_sampler.h"

#include <ctime>
#include <utility>

namespace kindred::node {

namespace {

constexpr uint64_t kSampleMs = 1000;
constexpr size_t kRecentSamples = 5;

uint64_t process_cpu_us() {
  static_assert(CLOCKS_PER_SEC == 1'000'000);
  return static_cast<uint64_t>(std::clock());
}

}  // namespace

void ActivitySampler::start() {
  sampled_us_ = io::Loop::mono_us();
  sampled_cpu_us_ = process_cpu_us();
  schedule();
}

report::RecentLoad ActivitySampler::recent_load() const {
  report::RecentLoad sum;
  for (const report::RecentLoad& load : recent_) {
    sum.traffic.add(load.traffic);
    sum.cpu_us += load.cpu_us;
    sum.duration_ms += load.duration_ms;
  }
  return sum;
}

// Samples are taken at whole seconds of cluster time, so that each step of the history covers the
// same duration. The timer may fire slightly early.
void ActivitySampler::schedule() {
  const uint64_t now_ms = context_.workers.main().state().refresh_now().cluster_ms;
  const uint64_t nearest_second_ms = (now_ms + kSampleMs / 2) / kSampleMs * kSampleMs;
  timer_.start(nearest_second_ms + kSampleMs - now_ms);
}

void ActivitySampler::sample() {
  if (!context_.state.is_ready) {
    return schedule();
  }
  // Every worker installs this view before it takes its sample.
  const auto view = context_.workers.main().state().view;
  context_.workers.gather<WorkerSample>(
      [](worker::Worker& worker, const auto& answer) { answer(take_sample(worker)); },
      [this, view](const std::vector<WorkerSample>& parts) {
        record_load(parts);
        record_transfers(*view, parts);
        schedule();
      });
}

ActivitySampler::WorkerSample ActivitySampler::take_sample(worker::Worker& worker) {
  const shard::Shard& shard = worker.driver()->shard();
  WorkerSample sample{std::exchange(worker.hub().metrics().traffic(), {}),
                      {.received_bytes = shard.bootstrapped_bytes(),
                       .handoff_work = shard.hints().counts().delivered}};
  for (const shard::Transfer& transfer : shard.transfers()) {
    if (transfer.state == core::ReplicaState::kHandingOff) {
      sample.transfers.handoff_work += 1 + transfer.keys;
    } else {
      sample.transfers.pending.push_back(transfer.partition);
    }
  }
  return sample;
}

void ActivitySampler::record_load(const std::vector<WorkerSample>& parts) {
  const Now now = context_.workers.main().state().refresh_now();
  const uint64_t cpu_us = process_cpu_us();
  report::RecentLoad& load = recent_.emplace_back();
  load.duration_ms = (now.mono_us - std::exchange(sampled_us_, now.mono_us)) / 1000;
  load.cpu_us = cpu_us - std::exchange(sampled_cpu_us_, cpu_us);
  for (const WorkerSample& part : parts) {
    load.traffic.add(part.traffic);
  }
  history_.add(now.cluster_ms - std::min(now.cluster_ms, kSampleMs / 2), load.traffic);
  if (recent_.size() > kRecentSamples) {
    recent_.pop_front();
  }
}

void ActivitySampler::record_transfers(const worker::ClusterView& view,
                                       const std::vector<WorkerSample>& parts) {
  report::TransferMeter::Sample sum;
  for (const WorkerSample& part : parts) {
    std::ranges::copy(part.transfers.pending, std::back_inserter(sum.pending));
    sum.received_bytes += part.transfers.received_bytes;
    sum.handoff_work += part.transfers.handoff_work;
  }
  transfers_.update(*view.cluster_config, view.self, sum, io::Loop::mono_us() / 1000);
}

}  // namespace kindred::node
