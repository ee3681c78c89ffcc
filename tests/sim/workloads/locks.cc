// The `locks` workload: clients acquire a lock with SET NX PX and a unique token. They release it
// with GETDEL or with WATCH and EXEC, or let it expire.
#include <utility>

#include "tests/sim/workloads/workload_client.h"

namespace kindred::sim {

namespace {

class LockClient final : public WorkloadClient {
 public:
  using WorkloadClient::WorkloadClient;

 private:
  struct Held {
    size_t workload = 0;
    int64_t token = 0;
    uint64_t until_us = 0;  // The expiry time by the client's clock, counted from the request.
  };

  void act(size_t workload) override {
    if (held_ && cluster_.queue().now_us() >= held_->until_us) {
      held_.reset();
    }
    if (!held_ && prng_.one_in(2)) {
      return look(workload, [this](const Call&, const Shown&) { think(); });
    }
    if (!held_) {
      return take(workload);
    }
    // GETDEL is unconditional, so a late one would release another client's lock.
    const uint64_t runs_us = 2'000ULL * cluster_.plan().request_timeout_ms;
    switch (prng_.below(4)) {
      case 0:
        return cluster_.queue().now_us() + runs_us < held_->until_us
                   ? release_lock(*std::exchange(held_, std::nullopt))
                   : release_with_watch(*held_);
      case 1:
        return release_with_watch(*held_);
      case 2:
        held_.reset();  // Let the lock expire.
        return think();
      default:
        return check_still_held(*held_);
    }
  }

  /// Skips sloppy keys and keys with R below a majority, whose reads may return an older value.
  void saw(size_t workload, const Call& call, std::optional<int64_t> token) {
    const Plan& plan = cluster_.plan();
    if (const uint32_t key = key_of(workload, 0);
        !plan.is_sloppy(key) && 2U * plan.read_quorum(key) > plan.replicas) {
      checker_.saw_lock(workload, call, token);
    }
  }

  void look(size_t workload, std::function<void(const Call&, const Shown&)> done) {
    get(workload, 0,
        [this, workload, done = std::move(done)](const Call& call, const Shown& shown) {
          if (shown.is_newest) {
            saw(workload, call, shown.value);
          }
          done(call, shown);
        });
  }

  void take(size_t workload) {
    const Plan& plan = cluster_.plan();
    Request request = on(workload, 0, OpKind::kModify, Modification::kSet);
    request.operation.flags = op_flag::kIfAbsent;
    request.ttl_ms = static_cast<uint32_t>(prng_.between(plan.lock_ms_max / 4, plan.lock_ms_max));
    Effect effect;
    effect.kind = Effect::Kind::kSetAbsent;
    effect.value = number_ * int64_t{1'000'000} + ++tokens_;
    effect.ttl_us = request.ttl_ms * 1000ULL;
    request.operation.value = Value::copied(std::to_string(effect.value));
    ask(
        workload, std::move(request), {effect},
        [](Call& call, const Reply& reply) {
          call.effects.front().returned = reply.outcome.applied ? 1 : 0;
          return true;
        },
        [this, workload](const Call& call, const Reply&) {
          const Effect& taken = call.effects.front();
          if (call.is_known() && taken.returned == 1) {
            saw(workload, call, taken.value);
            checker_.took(workload, call, cluster_.oracle().write(call.write).expire_at_ms);
            held_ = Held{workload, taken.value, call.began_us + taken.ttl_us};
          }
        });
  }

  /// Releases the lock with GETDEL. The client must be sure that it still holds the lock.
  void release_lock(const Held& held) {
    checker_.release_started(held.workload, number_);
    Effect seen;
    Effect removed;
    removed.kind = Effect::Kind::kDelete;
    ask(
        held.workload, on(held.workload, 0, OpKind::kModify, StringCall::kGetDelete),
        {seen, removed},
        [](Call& call, const Reply& reply) {
          const Outcome& outcome = reply.outcome;
          if (outcome.has_value) {
            call.effects[0].returned = std::stoll(std::string(outcome.value.bytes()));
          }
          call.effects[1].returned = outcome.has_value ? 1 : 0;
          return true;
        },
        [](const Call&, const Reply&) {});
  }

  /// Checks that the key holds the owner's token until the lock expires.
  void check_still_held(const Held& held) {
    look(held.workload, [this, held](const Call& call, const Shown& shown) {
      if (shown.value != held.token) {
        miss(held, call, shown);
        held_.reset();
      }
      think();
    });
  }

  void miss(const Held& held, const Call& call, const Shown& shown) {
    if (shown.is_newest) {
      checker_.lost(held.workload, call, shown.value);
    }
  }

  /// Releases the lock only if it still holds this client's token.
  void release_with_watch(const Held& held) {
    look(held.workload, [this, held](const Call& call, const Shown& shown) {
      held_.reset();
      if (shown.value != held.token) {
        miss(held, call, shown);
        return think();
      }
      checker_.release_started(held.workload, number_);
      Program program;
      program.steps.push_back(
          {.operation = on(held.workload, 0, OpKind::kModify, Modification::kDelete).operation,
           .fingerprint = shown.version_fingerprint});
      Effect effect;
      effect.kind = Effect::Kind::kDelete;
      effect.is_watched = true;
      effect.watched = held.token;
      ask(
          held.workload, procedure(program), {effect},
          [](Call& ended, const Reply& reply) {
            ended.effects.front().returned = 1;
            return reply.outcome.applied;
          },
          [](const Call&, const Reply&) {});
    });
  }

  std::optional<Held> held_;
  int64_t tokens_ = 0;
};

}  // namespace

std::unique_ptr<WorkloadClient> make_lock_client(Workload::Kind kind, SimCluster& cluster,
                                                 WorkloadChecker& judge, uint32_t number) {
  return std::make_unique<LockClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
