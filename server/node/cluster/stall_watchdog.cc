#include "server/node/cluster/stall_watchdog.h"

#include <unistd.h>

#include <csignal>
#include <utility>

#include "replication/ports/large_ports.h"

namespace kindred::node {
namespace {

/// The kernel sends this signal to the watchdog whenever a worker has used kSampleCpuUs of
/// processor time, so an idle node pays nothing. Its default action is none.
constexpr int kSampleSignal = SIGURG;
constexpr uint64_t kSampleCpuUs = 10'000;
constexpr uint64_t kStallUs = 20'000;
constexpr uint64_t kStallReportUs = 50'000;
/// A worker that has computed for this long is assumed to be in an endless loop.
constexpr uint64_t kStallCpuUsMax = 20'000'000;

}  // namespace

StallWatchdog::StallWatchdog(const NodeContext& context)
    : shared_(context.shared), log_(context.log), local_host_(context.config->bind.front()) {
  for (size_t i = 0; i < context.workers.size(); ++i) {
    workers_.push_back({context.workers[i].state().iterations, context.workers.cpu_clock(i)});
  }
  thread_ = std::thread([this] { run(); });
}

StallWatchdog::~StallWatchdog() {
  is_stopping_ = true;
  ::pthread_kill(thread_.native_handle(), kSampleSignal);
  thread_.join();
}

void StallWatchdog::set_recipients(Recipients recipients) {
  const std::lock_guard lock(mutex_);
  changed_ = std::move(recipients);
}

void StallWatchdog::run() {
  io::Loop loop;
  const io::SignalWatcher watcher(loop, kSampleSignal,
                                  [&] { is_stopping_ ? loop.stop() : sample(loop); });
  sigevent event{};
  event.sigev_notify = SIGEV_THREAD_ID;
  event.sigev_signo = kSampleSignal;
  event._sigev_un._tid = ::gettid();
  const itimerspec period{{0, kSampleCpuUs * 1000}, {0, kSampleCpuUs * 1000}};
  std::vector<timer_t> timers;
  for (const Watched& worker : workers_) {
    timer_t timer{};
    if (::timer_create(worker.clock.id(), &event, &timer) != 0 ||
        ::timer_settime(timers.emplace_back(timer), 0, &period, nullptr) != 0) {
      log_.warning(
          "Could not start a processor time timer, so long requests may cause elections; check "
          "'ulimit -i'");
    }
  }
  if (!is_stopping_) {
    loop.run();
  }
  for (timer_t timer : timers) {
    ::timer_delete(timer);
  }
  links_.reset();
}

void StallWatchdog::sample(io::Loop& loop) {
  const uint64_t now_us = io::Loop::mono_us();
  if (now_us < sampled_us_ + kSampleCpuUs / 2) {
    return;  // Several workers are active.
  }
  sampled_us_ = now_us;
  for (Watched& worker : workers_) {
    const uint64_t iteration = worker.iterations.load(std::memory_order_relaxed);
    const uint64_t cpu_us = worker.clock.used_us();
    if (std::exchange(worker.iteration, iteration) != iteration) {
      worker.since_us = now_us;
      worker.since_cpu_us = worker.cpu_us = cpu_us;
    } else if (now_us >= worker.since_us + kStallUs && cpu_us >= worker.cpu_us + kSampleCpuUs / 2 &&
               cpu_us < worker.since_cpu_us + kStallCpuUsMax) {
      worker.cpu_us = cpu_us;
      if (&worker == &workers_.front() && cpu_us >= worker.since_cpu_us + kStallUs) {
        shared_.links_stalled_us = now_us;
      }
      shared_.stalled_us = now_us;
    }
  }
  if (shared_.stalled_us == now_us && now_us >= reported_us_ + kStallReportUs) {
    reported_us_ = now_us;
    report(loop);
  }
}

void StallWatchdog::report(io::Loop& loop) {
  if (const std::lock_guard lock(mutex_); changed_) {
    if (!links_ || changed_->identity != recipients_.identity) {
      links_.emplace(loop, local_host_, static_cast<peers::PeerLinkEvents&>(*this));
      links_->set_identity(changed_->identity);
    }
    recipients_ = *std::exchange(changed_, std::nullopt);
  }
  const std::string frame =
      peer::control_frame(recipients_.origin, peer::ProgressNotice{kBusyProgressId});
  for (const auto& [member, address] : recipients_.members) {
    if (links_->set_recipient(address, member)) {
      links_->send(address, frame);
    }
  }
  if (links_) {
    links_->forget_unused();
  }
}

}  // namespace kindred::node
