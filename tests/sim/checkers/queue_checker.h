#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "replication/causal/state.h"
#include "tests/sim/checkers/linearizability.h"

namespace kindred::sim {

/// The consumer group of a queue that is a stream.
inline constexpr std::string_view kGroup = "workers";

/// The jobs that wait in a queue of that type, in their order.
[[nodiscard]] std::vector<std::string> jobs_in(const State& state, uint8_t type, uint64_t now_ms);

/// Checks a job queue. Clients push unique jobs at its tail and pop them from its head.
class QueueChecker {
 public:
  /// Records a push. Refused requests are not recorded.
  void pushed(const Call& call, const std::vector<std::string>& jobs);
  /// Records a pop that returned `jobs`. If its outcome is unknown, it may have removed up to
  /// `most` jobs.
  void took(const Call& call, const std::vector<std::string>& jobs, size_t most);
  /// These two record a blocked client that got no job, and a pop that got one without blocking.
  /// No such pop may lie within such a wait.
  void waited_in_vain(uint64_t from_us, uint64_t until_us) {
    waits_.emplace_back(from_us, until_us);
  }
  void took_without_waiting(const Call& call) { plain_pops_.push_back(call); }
  /// Records the result of a read of the whole queue.
  void seen(std::vector<std::string> jobs) { views_.push_back(std::move(jobs)); }
  /// Records the final contents of one of the queue's keys.
  void found(std::vector<std::string> jobs);
  /// Returns a lower bound on the number of waiting jobs.
  size_t waiting() const { return pushed_ - std::min(pushed_, taken_ + may_be_taken_); }

  /// Describes a violation of FIFO order, or returns an empty string. Clock error may reorder two
  /// pushes of one client that are less than `error_us` apart.
  [[nodiscard]] std::string check_order(bool is_sure, uint64_t error_us) const;
  /// Describes a job that was lost, duplicated, never pushed or withheld from a blocked client, or
  /// returns an empty string.
  [[nodiscard]] std::string check_each_once() const;

 private:
  struct Job {
    Call pushed;
    size_t place = 0;  // The job's position among those that its client pushed.
    bool is_taken = false;
    Call taken;
    size_t taken_as = 0;  // The job's position in the reply to the pop.
  };
  using Jobs = std::map<std::string, Job>;

  std::string check_left(const Jobs& jobs) const;
  std::string check_lost(const Jobs& jobs) const;
  std::string check_pop_order(const Jobs& jobs, bool is_sure, uint64_t error_us) const;
  std::string check_views(const Jobs& jobs, uint64_t error_us) const;
  std::string check_one_order() const;
  std::string check_overtaking() const;

  Jobs jobs_;
  std::map<uint32_t, size_t> jobs_of_client_;
  size_t pushed_ = 0;  // The number of jobs in acknowledged pushes.
  size_t taken_ = 0;
  size_t may_be_taken_ = 0;  // The number of jobs that pops of unknown outcome may have removed.
  std::vector<std::vector<std::string>> views_;
  std::vector<std::string> left_;
  std::vector<std::pair<uint64_t, uint64_t>> waits_;
  std::vector<Call> plain_pops_;
  std::string defect_;
};

}  // namespace kindred::sim
