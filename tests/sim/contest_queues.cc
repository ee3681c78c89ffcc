// The `queues` and `moves` workloads: clients share job queues held in lists, sets, sorted sets or
// streams. If there are several lists, jobs are moved from the first to another and popped there.
#include <string>
#include <utility>
#include <vector>

#include "replication/types/sorted_set.h"
#include "replication/types/stream_requests.h"
#include "tests/sim/contest_client.h"

namespace kindred::sim {

namespace {

class QueueClient final : public ContestClient {
 public:
  using ContestClient::ContestClient;

 private:
  using What = ElementRequest::What;
  using Jobs = std::vector<std::string>;

  void act(size_t contest) override {
    const uint32_t keys = cluster_.plan().contests[contest].keys;
    const auto last = static_cast<uint32_t>(keys == 1 ? 0 : prng_.between(1, keys - 1));
    const uint64_t choice = prng_.below(8);
    if (keys > 1 && prng_.one_in(2)) {
      move(contest, last);
    } else if (choice == 0) {
      look(contest);
    } else if (choice == 1 && type_of(contest) == kTypeStream) {
      tend_stream(contest);
    } else if (choice < 4 || judge_.queue(contest).waiting() >= cluster_.plan().jobs_max) {
      take(contest, last);
    } else {
      push(contest);
    }
  }

  /// Builds the request that enqueues jobs: RPUSH, SADD, XADD, or ZADD with the time as score.
  Request adding(size_t contest, const Jobs& jobs) const {
    const std::string score = score_bytes(static_cast<double>(cluster_.queue().now_us()));
    ItemWriter fields;
    fields.add(jobs.front());
    fields.add("");
    switch (type_of(contest)) {
      case kTypeSortedSet:
        return on_elements(contest, 0,
                           {.what = What::kAddScored, .arguments = {score, jobs.front()}});
      case kTypeStream:
        return on_elements(
            contest, 0,
            {.what = What::kAddEntry,
             .cursor = stream_flag::kAnyId,
             .arguments = {bytes_of(StreamId{}), encode(StreamTrim{}), fields.bytes()}});
      default:
        return on_elements(contest, 0,
                           {.what = type_of(contest) == kTypeList ? What::kPush : What::kPut,
                            .arguments = std::vector<std::string_view>(jobs.begin(), jobs.end())});
    }
  }

  void push(size_t contest) {
    Jobs jobs(has_values(type_of(contest)) ? 1 : prng_.between(1, 3));
    for (std::string& job : jobs) {
      job = std::to_string(number_) + ":" + std::to_string(++count_);
    }
    ask(contest, adding(contest, jobs), [this, contest, jobs](const Call& call, const Reply&) {
      judge_.queue(contest).pushed(call, jobs);
    });
  }

  /// Builds the request that dequeues jobs: LPOP, SPOP, ZPOPMIN or XREADGROUP.
  Request taking(size_t contest, uint32_t key, int64_t count) {
    SortedRange lowest;
    lowest.last = count - 1;
    switch (type_of(contest)) {
      case kTypeSet:
        return on_elements(contest, key,
                           {.what = What::kTake, .integer = count, .cursor = prng_.next()});
      case kTypeSortedSet:
        return on_elements(contest, key,
                           {.what = What::kTakeRange, .arguments = {encode_range(lowest)}});
      case kTypeStream:
        return on_elements(contest, key,
                           {.what = What::kReadGroup,
                            .integer = count,
                            .cursor = stream_flag::kNotPending,
                            .arguments = {"", kGroup, "consumer"}});
      default:
        return on_elements(contest, key, {.what = What::kPop, .integer = count});
    }
  }

  Jobs jobs_told(size_t contest, const Outcome& outcome) {
    const Jobs items = items_of(outcome);
    Jobs jobs;
    for (size_t i = 0; i < items.size(); i += has_values(type_of(contest)) ? 2 : 1) {
      if (type_of(contest) == kTypeStream) {
        read_up_to_[contest] = id_from(items[i]).value();
        jobs.emplace_back(ItemReader(items[i + 1]).next().value());
      } else {
        jobs.push_back(items[i]);
      }
    }
    return jobs;
  }

  void take(size_t contest, uint32_t key) {
    const uint64_t most = prng_.between(1, 2);
    ask(contest, taking(contest, key, static_cast<int64_t>(most)),
        [this, contest, most](const Call& call, const Reply& reply) {
          const bool has_jobs = call.is_known() && reply.outcome.integer >= 0;
          const Jobs jobs = has_jobs ? jobs_told(contest, reply.outcome) : Jobs();
          cluster_.probes().add("taken_of_type_" + std::to_string(type_of(contest)), jobs.size());
          judge_.queue(contest).took(call, jobs, most);
        });
  }

  /// Sends XGROUP CREATE until this client has read an entry. After that, trims the entries that
  /// the group has read.
  void tend_stream(size_t contest) {
    const StreamTrim trim{.by = StreamTrim::By::kId, .id = read_up_to_[contest]};
    ask(contest,
        trim.id.is_zero()
            ? on_elements(contest, 0,
                          {.what = What::kCreateGroup,
                           .cursor = stream_flag::kMakesStream,
                           .arguments = {"", kGroup, bytes_of(trim.id)}})
            : on_elements(contest, 0, {.what = What::kTrimEntries, .arguments = {encode(trim)}}),
        nothing);
  }

  /// Runs the equivalent of LMOVE. Whatever the outcome, the job must be in exactly one list.
  void move(size_t contest, uint32_t to) {
    const auto push_popped = [this, contest, to](const std::vector<Outcome>& earlier,
                                                 Operation* operation) {
      const Jobs jobs = items_of(earlier.front());
      if (!jobs.empty()) {
        *operation =
            on_elements(contest, to, {.what = What::kPush, .arguments = {jobs.front()}}).operation;
      }
      return !jobs.empty();
    };
    Program program;
    program.steps.push_back({.operation = taking(contest, 0, 1).operation,
                             .suspend_us = prng_.one_in(3) ? prng_.below(5'000) : 0});
    program.steps.push_back(
        {on_elements(contest, to, {.what = What::kPush}).operation, push_popped});
    program.rolls_back = prng_.one_in(10);
    ask(contest, procedure(program), nothing);
  }

  void look(size_t contest) {
    const uint8_t type = type_of(contest);
    const bool by_rank = (type == kTypeList || type == kTypeSortedSet) && prng_.one_in(2);
    Request whole = on(contest, 0, OpKind::kRead, Modification::kNone);
    whole.operation.flags = op_flag::kWantState;
    ask(contest, by_rank ? range_of(contest, 0) : whole,
        [=, this](const Call& call, const Reply& reply) {
          if (call.is_known()) {
            judge_.queue(contest).seen(by_rank
                                           ? jobs_told(contest, reply.outcome)
                                           : jobs_in(reply.outcome.state, type, reply.cluster_ms));
          }
        });
  }

  static void nothing(const Call&, const Reply&) {}

  uint32_t count_ = 0;
  std::map<size_t, StreamId> read_up_to_;  // The last stream id read in each workload.
};

}  // namespace

std::unique_ptr<ContestClient> make_queue_client(Contest::Kind kind, SimCluster& cluster,
                                                 ContestJudge& judge, uint32_t number) {
  return std::make_unique<QueueClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
