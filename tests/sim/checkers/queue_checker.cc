#include "tests/sim/checkers/queue_checker.h"

#include <algorithm>
#include <cstdint>
#include <set>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "replication/types/collections/elements.h"
#include "replication/types/data_type.h"
#include "replication/types/stream/stream.h"

namespace kindred::sim {

std::vector<std::string> jobs_in(const State& state, uint8_t type, uint64_t now_ms) {
  std::vector<std::string> jobs;
  if (type == kTypeStream) {
    const types::Stream stream = types::read_stream(state, now_ms);
    const types::StreamGroup* group = stream.find_group(kGroup);
    for (const types::StreamEntry& entry : stream.entries) {
      if (group == nullptr || entry.id > group->last_id) {
        jobs.emplace_back(types::ItemReader(entry.fields).next().value());
      }
    }
    return jobs;
  }
  for (const types::Element& element : type == kTypeSortedSet
                                           ? types::data_type(type).ordered_elements(state, now_ms)
                                           : types::Elements(state, type, now_ms).all()) {
    jobs.emplace_back(element.name);
  }
  return jobs;
}

void QueueChecker::pushed(const Call& call, const std::vector<std::string>& jobs) {
  pushed_ += call.is_known() ? jobs.size() : 0;
  for (const std::string& job : jobs) {
    // The job already has an entry if it was popped before its push was acknowledged.
    Job& its = jobs_[job];
    its.pushed = call;
    its.place = jobs_of_client_[call.client]++;
  }
}

void QueueChecker::took(const Call& call, const std::vector<std::string>& jobs, size_t most) {
  taken_ += jobs.size();
  may_be_taken_ += call.is_known() ? 0 : most;
  for (size_t i = 0; i < jobs.size(); ++i) {
    Job& job = jobs_[jobs[i]];
    if (job.is_taken && defect_.empty()) {
      defect_ =
          jobs[i] + " was popped twice:\n    " + describe(job.taken) + "\n    " + describe(call);
    }
    job.is_taken = true;
    job.taken = call;
    job.taken_as = i;
  }
}

void QueueChecker::found(std::vector<std::string> jobs) {
  left_.insert(left_.end(), jobs.begin(), jobs.end());
  seen(std::move(jobs));
}

std::string QueueChecker::check_each_once() const {
  std::string defect = defect_.empty() ? check_left(jobs_) : defect_;
  defect = defect.empty() ? check_lost(jobs_) : defect;
  return defect.empty() ? check_overtaking() : defect;
}

std::string QueueChecker::check_overtaking() const {
  for (const auto& [from_us, until_us] : waits_) {
    for (const Call& pop : plain_pops_) {
      if (pop.began_us > from_us && pop.ended_us < until_us) {
        return "a pop overtook a client that was blocked from " + std::to_string(from_us) + " to " +
               std::to_string(until_us) + " us:\n    " + describe(pop);
      }
    }
  }
  return {};
}

std::string QueueChecker::check_order(bool is_sure, uint64_t error_us) const {
  std::string defect = check_pop_order(jobs_, is_sure, error_us);
  defect = defect.empty() ? check_views(jobs_, error_us) : defect;
  return defect.empty() ? check_one_order() : defect;
}

std::string QueueChecker::check_left(const Jobs& jobs) const {
  std::set<std::string> names;
  for (const std::string& name : left_) {
    if (!names.insert(name).second) {
      return "a queue has " + name + " twice";
    }
    const auto job = jobs.find(name);
    if (job == jobs.end() || job->second.pushed.began_us == 0) {
      return "a queue has " + name + ", which nobody pushed";
    }
    if (job->second.is_taken) {
      return "a queue has " + name + ", which was popped:\n    " + describe(job->second.taken);
    }
  }
  return {};
}

std::string QueueChecker::check_lost(const Jobs& jobs) const {
  const std::set<std::string> left(left_.begin(), left_.end());
  size_t lost = 0;
  std::string one;
  for (const auto& [name, job] : jobs) {
    if (job.is_taken && job.pushed.began_us == 0) {
      return "a queue returned " + name + ", which nobody pushed";
    }
    if (job.pushed.is_known() && !job.is_taken && !left.contains(name)) {
      ++lost;
      one = name + ", which was never popped:\n    " + describe(job.pushed);
    }
  }
  return lost > may_be_taken_ ? "a queue lost " + one : std::string();
}

namespace {

/// Returns true if one client pushed both jobs, and the first must precede the second in the queue.
bool is_before(const Call& first, const Call& second, bool is_first_in_call, uint64_t error_us) {
  if (first.client != second.client) {
    return false;
  }
  return first.began_us == second.began_us
             ? is_first_in_call
             : first.is_known() && first.ended_us + error_us < second.began_us;
}

}  // namespace

/// Checks that each client's jobs are popped in the order in which they were pushed.
std::string QueueChecker::check_pop_order(const Jobs& jobs, bool is_sure, uint64_t error_us) const {
  // The popped jobs, by the client that pushed them.
  std::map<uint32_t, std::vector<const Jobs::value_type*>> taken;
  for (const auto& job : jobs) {
    if (job.second.is_taken) {
      taken[job.second.pushed.client].push_back(&job);
    }
  }
  for (const auto& [first_name, first] : jobs) {
    for (const auto* other : taken[first.pushed.client]) {
      const auto& [second_name, second] = *other;
      if (!first.is_taken ||
          !is_before(first.pushed, second.pushed, first.place < second.place, error_us)) {
        continue;
      }
      const bool together = first.taken.write == second.taken.write;
      const bool is_late = together ? first.taken_as > second.taken_as
                                    : is_sure && second.taken.ended_us < first.taken.began_us;
      if (is_late) {
        return "a queue returned " + second_name + " before " + first_name +
               ", which was pushed first:\n    " + describe(second.taken) + "\n    " +
               describe(first.taken);
      }
    }
  }
  return {};
}

/// Checks that every read shows each client's jobs in the order in which they were pushed.
std::string QueueChecker::check_views(const Jobs& jobs, uint64_t error_us) const {
  for (const std::vector<std::string>& view : views_) {
    // Each client's most recently pushed job so far.
    std::map<uint32_t, const Jobs::value_type*> latest;
    for (const std::string& name : view) {
      const auto job = jobs.find(name);
      if (job == jobs.end()) {
        continue;
      }
      const Job& its = job->second;
      const Jobs::value_type*& before = latest[its.pushed.client];
      if (before != nullptr && is_before(its.pushed, before->second.pushed,
                                         its.place < before->second.place, error_us)) {
        return "a queue shows " + before->first + " before " + name + ", which was pushed first";
      }
      if (before == nullptr || before->second.pushed.began_us <= its.pushed.began_us) {
        before = &*job;
      }
    }
  }
  return {};
}

/// Checks that all reads agree on one order of the jobs, by topological sorting (Kahn 1962).
std::string QueueChecker::check_one_order() const {
  struct JobVertex {
    const std::string* name = nullptr;
    std::vector<size_t> next;
    size_t before = 0;
  };
  std::unordered_map<std::string_view, size_t> numbers;
  std::vector<JobVertex> vertices;
  for (const std::vector<std::string>& view : views_) {
    size_t previous = SIZE_MAX;
    for (const std::string& name : view) {
      const size_t number = numbers.emplace(name, vertices.size()).first->second;
      if (number == vertices.size()) {
        vertices.push_back({&name, {}, 0});
      }
      if (previous != SIZE_MAX) {
        vertices[previous].next.push_back(number);
        ++vertices[number].before;
      }
      previous = number;
    }
  }
  std::vector<size_t> free;
  for (size_t number = 0; number < vertices.size(); ++number) {
    if (vertices[number].before == 0) {
      free.push_back(number);
    }
  }
  for (size_t done = 0; done < free.size(); ++done) {
    for (const size_t next : vertices[free[done]].next) {
      if (--vertices[next].before == 0) {
        free.push_back(next);
      }
    }
  }
  const auto left = std::find_if(vertices.begin(), vertices.end(),
                                 [](const JobVertex& place) { return place.before > 0; });
  return left == vertices.end() ? std::string()
                                : "a queue shows " + *left->name + " and others in two orders";
}

}  // namespace kindred::sim
