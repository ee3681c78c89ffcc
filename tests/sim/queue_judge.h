#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "replication/causal/state.h"
#include "tests/sim/order.h"

namespace kindred::sim {

/// The consumer group of a queue that is a stream.
inline constexpr std::string_view kGroup = "workers";

/// The jobs that wait in a queue of that type, in their order.
[[nodiscard]] std::vector<std::string> jobs_in(const State& state, uint8_t type, uint64_t now_ms);

/// Judges one queue: a list at whose end clients push jobs, each once, and from whose beginning
/// they take them.
class QueueJudge {
 public:
  /// What became of a request. Those that were refused are not told.
  void pushed(const Call& call, const std::vector<std::string>& jobs);
  /// `jobs`: what the client was told. Of a request of unknown outcome: how many it may have taken.
  void took(const Call& call, const std::vector<std::string>& jobs, size_t most);
  /// All that a client, or at the end every copy, was shown.
  void seen(std::vector<std::string> jobs) { views_.push_back(std::move(jobs)); }
  /// Of each of its keys.
  void found(std::vector<std::string> jobs);
  /// So many jobs wait at least.
  size_t waiting() const { return pushed_ - std::min(pushed_, taken_ + may_be_taken_); }

  /// What is wrong, for people; empty: nothing. `error_us`: how much earlier a job of a client may
  /// have been stamped than its last one, as nobody knew of that.
  [[nodiscard]] std::string check_order(bool is_sure, uint64_t error_us) const;
  /// The same of what holds in any order: no job is lost, made up, or there twice.
  [[nodiscard]] std::string check_each_once() const;

 private:
  struct Job {
    Call pushed;
    size_t place = 0;  // among the jobs of its client
    bool is_taken = false;
    Call taken;
    size_t taken_as = 0;  // which of those that were taken together
  };
  using Jobs = std::map<std::string, Job>;

  std::string check_left(const Jobs& jobs) const;
  std::string check_lost(const Jobs& jobs) const;
  std::string check_turns(const Jobs& jobs, bool is_sure, uint64_t error_us) const;
  std::string check_views(const Jobs& jobs, uint64_t error_us) const;
  std::string check_one_order() const;

  Jobs jobs_;
  std::map<uint32_t, size_t> jobs_of_client_;
  size_t pushed_ = 0;  // as clients were told
  size_t taken_ = 0;
  size_t may_be_taken_ = 0;  // by requests of unknown outcome
  std::vector<std::vector<std::string>> views_;
  std::vector<std::string> left_;
  std::string flaw_;
};

}  // namespace kindred::sim
