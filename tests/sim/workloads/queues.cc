// The `queues` and `moves` workloads: clients share job queues held in lists, sets, sorted sets or
// streams. If there are several lists, jobs are moved from the first to another and popped there.
#include <string>
#include <utility>
#include <vector>

#include "replication/types/data_type.h"
#include "replication/types/stream/stream.h"
#include "replication/types/zset/sorted_set.h"
#include "tests/sim/workloads/blocking_command.h"
#include "tests/sim/workloads/workload_client.h"

namespace kindred::sim {

using namespace types;

namespace {

class QueueClient final : public WorkloadClient {
 public:
  using WorkloadClient::WorkloadClient;

 private:
  using What = calls::What;
  using Jobs = std::vector<std::string>;

  void act(size_t workload) override {
    const uint32_t keys = cluster_.plan().workloads[workload].keys;
    const auto last = static_cast<uint32_t>(keys == 1 ? 0 : prng_.between(1, keys - 1));
    const uint64_t choice = prng_.below(8);
    if (type_of(workload) == kTypeList && prng_.one_in(8)) {
      take_blocking(workload, keys);
    } else if (keys > 1 && prng_.one_in(2)) {
      move(workload, last);
    } else if (choice == 0) {
      look(workload);
    } else if (choice == 1 && type_of(workload) == kTypeStream) {
      maintain_stream(workload);
    } else if (choice < 4 || checker_.queue(workload).waiting() >= cluster_.plan().jobs_max) {
      take(workload, last);
    } else {
      push(workload);
    }
  }

  /// Builds the request that enqueues jobs: RPUSH, SADD, XADD, or ZADD with the time as score.
  Request adding(size_t workload, const Jobs& jobs) const {
    const std::string score = score_bytes(static_cast<double>(cluster_.queue().now_us()));
    ItemWriter fields;
    fields.add(jobs.front());
    fields.add("");
    switch (type_of(workload)) {
      case kTypeSortedSet:
        return on_elements(workload, 0,
                           {.what = What::kSetScore, .arguments = {score, jobs.front()}});
      case kTypeStream:
        return on_elements(workload, 0, {.what = What::kAddEntry, .arguments = {fields.bytes()}});
      default:
        return on_elements(workload, 0,
                           {.what = type_of(workload) == kTypeList ? What::kPush : What::kPut,
                            .arguments = std::vector<std::string_view>(jobs.begin(), jobs.end())});
    }
  }

  void push(size_t workload) {
    Jobs jobs(data_type(type_of(workload)).traits().has_values ? 1 : prng_.between(1, 3));
    for (std::string& job : jobs) {
      job = std::to_string(number_) + ":" + std::to_string(++count_);
    }
    ask(workload, adding(workload, jobs), [this, workload, jobs](const Call& call, const Reply&) {
      checker_.queue(workload).pushed(call, jobs);
    });
  }

  /// Builds the request that dequeues jobs: LPOP, SPOP, ZPOPMIN or XREADGROUP.
  Request taking(size_t workload, uint32_t key, int64_t count) {
    if (type_of(workload) == kTypeStream) {
      return on_elements(
          workload, key,
          {.what = What::kReadGroup, .integer = count, .arguments = {kGroup, "consumer"}});
    }
    const auto seed = static_cast<uint32_t>(type_of(workload) == kTypeSet ? prng_.next() : 0);
    return on_elements(workload, key, {.what = What::kPop, .integer = count, .seed = seed});
  }

  Jobs jobs_returned(size_t workload, const Outcome& outcome) {
    const Jobs items = items_of(outcome);
    Jobs jobs;
    for (size_t i = 0; i < items.size();
         i += data_type(type_of(workload)).traits().items_per_element()) {
      if (type_of(workload) == kTypeStream) {
        read_up_to_[workload] = id_from(items[i]).value();
        jobs.emplace_back(ItemReader(items[i + 1]).next().value());
      } else {
        jobs.push_back(items[i]);
      }
    }
    return jobs;
  }

  void take(size_t workload, uint32_t key) {
    const uint64_t most = prng_.between(1, 2);
    ask(workload, taking(workload, key, static_cast<int64_t>(most)),
        [this, workload, most](const Call& call, const Reply& reply) {
          const Jobs jobs = call.is_known() ? jobs_returned(workload, reply.outcome) : Jobs();
          cluster_.probes().add("taken_of_type_" + std::to_string(type_of(workload)), jobs.size());
          checker_.queue(workload).took(call, jobs, most);
          if (!jobs.empty()) {
            checker_.queue(workload).took_without_waiting(call);
          }
        });
  }

  /// Runs BLPOP on all the lists from which take() pops, in a random rotation.
  void take_blocking(size_t workload, uint32_t keys) {
    const uint32_t first = keys == 1 ? 0 : 1;
    const auto rotation = static_cast<uint32_t>(prng_.below(keys));
    Program program{.steps = {}, .blocks = true};
    for (uint32_t i = 0; i < keys - first; ++i) {
      const uint32_t key = first + (i + rotation) % (keys - first);
      program.steps.push_back(
          {.operation = taking(workload, key, 1).operation, .is_fallback = i > 0});
    }
    const auto then = [this, workload](const BlockingResult& result) {
      QueueChecker& queue = checker_.queue(workload);
      if (result.has_run) {
        queue.took(result.call, result.items, 1);
      }
      if (cluster_.plan().is_fault_free && result.items.empty() &&
          cluster_.paused_since(result.blocked_from_us) == 0) {
        queue.waited_in_vain(result.blocked_from_us, result.blocked_until_us);
      }
      think();
    };
    run_blocking(cluster_, prng_, number_, choose_node(), procedure(std::move(program)), kTypeList,
                 then);
  }

  /// Sends XGROUP CREATE until this client has read an entry. After that, trims the entries that
  /// the group has read.
  void maintain_stream(size_t workload) {
    const StreamId id = read_up_to_[workload];
    ask(workload,
        id.is_zero()
            ? on_elements(workload, 0, {.what = What::kCreateGroup, .arguments = {kGroup}})
            : on_elements(workload, 0, {.what = What::kTrimEntries, .arguments = {bytes_of(id)}}),
        nothing);
  }

  /// Runs the equivalent of LMOVE. Whatever the outcome, the job must be in exactly one list.
  void move(size_t workload, uint32_t to) {
    const auto push_popped = [this, workload, to](const std::vector<Outcome>& earlier,
                                                  Operation* operation) {
      const Jobs jobs = items_of(earlier.front());
      if (!jobs.empty()) {
        *operation =
            on_elements(workload, to, {.what = What::kPush, .arguments = {jobs.front()}}).operation;
      }
      return !jobs.empty();
    };
    Program program;
    program.steps.push_back({.operation = taking(workload, 0, 1).operation,
                             .suspend_us = prng_.one_in(3) ? prng_.below(5'000) : 0});
    program.steps.push_back(
        {on_elements(workload, to, {.what = What::kPush}).operation, push_popped});
    program.rolls_back = prng_.one_in(10);
    ask(workload, procedure(program), nothing);
  }

  void look(size_t workload) {
    const uint8_t type = type_of(workload);
    const bool by_rank = (type == kTypeList || type == kTypeSortedSet) && prng_.one_in(2);
    Request whole = on(workload, 0, OpKind::kRead, Modification::kNone);
    whole.operation.flags = op_flag::kWantState;
    ask(workload, by_rank ? range_of(workload, 0) : whole,
        [=, this](const Call& call, const Reply& reply) {
          if (call.is_known()) {
            checker_.queue(workload).seen(
                by_rank ? jobs_returned(workload, reply.outcome)
                        : jobs_in(reply.outcome.state, type, reply.cluster_ms));
          }
        });
  }

  static void nothing(const Call&, const Reply&) {}

  uint32_t count_ = 0;
  std::map<size_t, StreamId> read_up_to_;  // The last stream id read in each workload.
};

}  // namespace

std::unique_ptr<WorkloadClient> make_queue_client(Workload::Kind kind, SimCluster& cluster,
                                                  WorkloadChecker& judge, uint32_t number) {
  return std::make_unique<QueueClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
