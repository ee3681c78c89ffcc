#include "tests/sim/checkers/site_checker.h"

#include <algorithm>
#include <string>
#include <utility>

#include "tests/sim/world/cluster.h"

namespace kindred::sim {

bool SiteChecker::has_started() {
  if (!cluster_.plan().has_sites()) {
    return true;
  }
  const auto has_leader = [this](const KeyRef& key) {
    return std::ranges::any_of(cluster_.members(), [&](SimNode* node) {
      SimShardDriver& driver = node->shard_of_partition(key.partition);
      return driver.shard().leads(driver.key_at(cluster_.key_index(key)).partition);
    });
  };
  const uint64_t now_us = cluster_.queue().now_us();
  if (started_us_ == kNever && cluster_.all_see_each_other() &&
      std::ranges::all_of(cluster_.members(), &SimNode::is_serving) &&
      std::ranges::all_of(cluster_.keys(), has_leader)) {
    started_us_ = now_us + 2 * cluster_.plan().sites.round_trip_us_max();
  }
  return now_us >= started_us_;
}

SiteChecker::Done SiteChecker::watch(Number number, const Request& request, Done done) {
  const Plan& plan = cluster_.plan();
  const uint32_t key = cluster_.key_index(request.operation.key);
  const uint32_t site = plan.sites.of(number);
  const uint64_t asked_us = cluster_.queue().now_us();
  if (plan.sites.are_healthy && request.is_mergeable && plan.is_local(key) && has_started()) {
    return [=, this, kind = request.operation.kind](Reply&& reply) {
      check_local_reply(reply, kind, number, key, asked_us);
      done(std::move(reply));
    };
  }
  const bool may_use_local_keys =
      plan.is_local(key) || request.operation.modification == Modification::kProcedure;
  if (plan.has_sloppy_keys() && may_use_local_keys && request.operation.kind == OpKind::kModify &&
      !request.is_mergeable) {
    return [=, this, was_degraded = is_degraded(site)](Reply&& reply) {
      if (was_degraded || is_degraded(site) || disturbed_us_[site] >= asked_us) {
        reply.outcome.strict = false;
      }
      done(std::move(reply));
    };
  }
  return done;
}

void SiteChecker::alive_changed(Number observer, Number subject) {
  const SitePlan& sites = cluster_.plan().sites;
  if (subject != 0 && sites.of(observer) == sites.of(subject)) {
    disturbed_us_[sites.of(observer)] = cluster_.queue().now_us();
  }
}

bool SiteChecker::is_degraded(uint32_t site) {
  std::vector<SimNode*> nodes = cluster_.nodes_of_site(site);
  std::erase_if(nodes, [this](const SimNode* node) {
    return !cluster_.ring_operator().is_member(node->number());
  });
  return std::ranges::any_of(nodes, [&](SimNode* node) {
    const auto is_missed = [&](const SimNode* other) {
      return other != node &&
             !cluster_.membership_checker().believes_up(node->number(), other->id());
    };
    const auto refuses_writes = [](SimShardDriver* driver) {
      return !driver->shard().accepts_writes();
    };
    return !node->all_bootstrapped() || std::ranges::any_of(nodes, is_missed) ||
           std::ranges::any_of(node->shards(), refuses_writes);
  });
}

void SiteChecker::check_local_reply(const Reply& reply, OpKind kind, Number number, uint32_t key,
                                    uint64_t asked_us) {
  const OutcomeCode code = reply.outcome.code;
  if (reply.is_refused || code == OutcomeCode::kTooManySiblings ||
      (code == OutcomeCode::kWrongType && cluster_.plan().mixes_types(key))) {
    return;
  }
  cluster_.probes().add(cluster_.network().any_cut() ? "local_in_outage" : "local_checked");
  const uint64_t took_us = cluster_.queue().now_us() - asked_us;
  // Replicas refuse a write that a flush has overtaken, and DPUT and DDEL are never repeated.
  const bool is_overtaken = (kind == OpKind::kPut || kind == OpKind::kRemove) &&
                            code == OutcomeCode::kNoQuorumWrite &&
                            cluster_.oracle().is_flushed_anywhere(reply.outcome.dot);
  if ((code != OutcomeCode::kOk && !is_overtaken) ||
      took_us >= 2 * cluster_.plan().sites.delay_us) {
    cluster_.oracle().fail("a local request failed or was slow in a healthy site: key " +
                           std::to_string(key) + " at node " + std::to_string(number) + ", code " +
                           std::to_string(static_cast<int>(code)) + " after " +
                           std::to_string(took_us / 1000) + " ms");
  }
}

}  // namespace kindred::sim
