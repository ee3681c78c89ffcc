#include "tests/sim/workloads/blocking_command.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "tests/sim/workloads/workload_client.h"

namespace kindred::sim {

namespace {

class BlockingCommand : public std::enable_shared_from_this<BlockingCommand> {
 public:
  BlockingCommand(SimCluster& cluster, Request request, const Call& call,
                  std::function<void(const BlockingResult&)> done)
      : cluster_(cluster), request_(std::move(request)), done_(std::move(done)) {
    result_.call = call;
  }

  void send() {
    result_.call.began_us = now_us();
    Request request = request_;
    request.on_parked = [self = shared_from_this()] { self->on_parked(); };
    cluster_.ask(result_.call.node, std::move(request),
                 [self = shared_from_this()](Reply&& reply) { self->on_reply(reply); });
  }

  void stop(WaitStop how) {
    if (done_ == nullptr) {
      return;
    }
    blocking().stop = how;
    end_blocked_time();
    cluster_.node(result_.call.node)
        .await({.key = request_.operation.key, .stop = how, .ticket = blocking().ticket}, nullptr);
  }

 private:
  Blocking& blocking() { return request_.operation.blocking; }
  uint64_t now_us() { return cluster_.queue().now_us(); }

  void end_blocked_time() {
    if (result_.blocked_from_us != 0 && result_.blocked_until_us == 0) {
      result_.blocked_until_us = now_us();
    }
  }

  void on_parked() {
    blocking().has_waited = true;
    if (blocking().stop != WaitStop::kNone) {
      stop(blocking().stop);
    } else if (result_.blocked_from_us == 0) {
      result_.blocked_from_us = now_us();
    }
  }

  /// A reply can be lost with a majority's data or with its whole log, and a write quorum above the
  /// majority may not be reached.
  bool may_be_unknown() const {
    const Plan& plan = cluster_.plan();
    const uint32_t key = cluster_.key_index(request_.operation.key);
    return cluster_.has_lost() || plan.write_quorum(key) > plan.replicas / 2 + 1 ||
           cluster_.membership_checker().regroupings_since(result_.call.began_us) != 0;
  }

  void on_reply(const Reply& reply) {
    const WriteResult write_result = write_result_of(reply);
    const Outcome& outcome = reply.outcome;
    if (cluster_.plan().is_fault_free && write_result != WriteResult::kAcked) {
      cluster_.oracle().fail("a blocking command failed without any fault");
    }
    if (write_result == WriteResult::kUnknown && !reply.is_lost && !may_be_unknown()) {
      cluster_.oracle().fail("the outcome of a blocking command is unknown, although node " +
                             std::to_string(result_.call.node) + " lives");
    }
    if (write_result == WriteResult::kAcked && outcome.is_waiting) {
      cluster_.probes().add("blocking_renewed");
      blocking().has_waited = true;
      return send();
    }
    result_.has_run = write_result == WriteResult::kUnknown;
    if (write_result == WriteResult::kAcked) {
      result_.call.ended_us = now_us();
      result_.has_run = outcome.applied || has_found_nothing(outcome);
      for (const Outcome& step :
           outcome.applied ? step_outcomes(outcome) : std::vector<Outcome>()) {
        std::ranges::move(items_of(step), std::back_inserter(result_.items));
      }
    }
    end_blocked_time();
    cluster_.probes().add("blocking_served_after_waiting",
                          blocking().has_waited && !result_.items.empty() ? 1 : 0);
    cluster_.probes().add("blocking_unknown",
                          write_result == WriteResult::kUnknown && !reply.is_lost ? 1 : 0);
    std::exchange(done_, nullptr)(result_);
  }

  SimCluster& cluster_;
  Request request_;
  std::function<void(const BlockingResult&)> done_;  // It is null once the command has ended.
  BlockingResult result_;
};

}  // namespace

void run_blocking(SimCluster& cluster, Prng& prng, uint32_t client, Number node, Request request,
                  uint8_t type, std::function<void(const BlockingResult&)> done) {
  constexpr uint64_t kCounters = 1024;
  // As on a real node, a ticket is the cluster time followed by a counter.
  request.operation.blocking = {
      .ticket = cluster.node(node).now().cluster_ms * kCounters + cluster.next_wait() % kCounters,
      .demand = {type}};
  Call call;
  call.client = client;
  call.node = node;
  const auto command =
      std::make_shared<BlockingCommand>(cluster, std::move(request), call, std::move(done));
  const WaitStop how = prng.one_in(2) ? WaitStop::kAfterAttempt : WaitStop::kAtOnce;
  const uint64_t timeout_us = prng.below(prng.one_in(5) ? 2'500'000 : 300'000);
  cluster.queue().after(timeout_us, [command, how] { command->stop(how); });
  command->send();
}

}  // namespace kindred::sim
