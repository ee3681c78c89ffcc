#include "tests/sim/workloads/workload_client.h"

#include <algorithm>
#include <string>
#include <utility>

#include "replication/types/execution/fingerprint.h"
#include "tests/sim/world/trace.h"

namespace kindred::sim {

namespace {

ClientMaker* maker_of(Workload::Kind kind) {
  switch (kind) {
    case Workload::Kind::kCounter:
    case Workload::Kind::kFieldCounter:
    case Workload::Kind::kResetCounter:
      return make_counter_client;
    case Workload::Kind::kLock:
      return make_lock_client;
    case Workload::Kind::kAccounts:
    case Workload::Kind::kScripts:
      return make_transfer_client;
    case Workload::Kind::kCart:
      return make_cart_client;
    case Workload::Kind::kQueue:
    case Workload::Kind::kMoves:
      return make_queue_client;
    case Workload::Kind::kBoard:
      return make_board_client;
    case Workload::Kind::kSerial:
      return make_serial_client;
    case Workload::Kind::kSessions:
      return make_session_client;
    case Workload::Kind::kTokens:
      return make_token_client;
    case Workload::Kind::kBank:
    case Workload::Kind::kFlushes:
      return make_bank_client;
    case Workload::Kind::kCaches:
      return make_cache_client;
    case Workload::Kind::kMerges:
      return make_merge_client;
    case Workload::Kind::kSums:
      return make_sum_client;
    case Workload::Kind::kVisitors:
      break;
  }
  return make_visitor_client;
}

}  // namespace

std::vector<std::string> items_of(const Outcome& outcome) {
  types::ItemReader reader(outcome.value.bytes());
  std::vector<std::string> items(reader.count());
  for (std::string& item : items) {
    item = reader.next().value_or(std::string_view());
  }
  return items;
}

WorkloadClient::WorkloadClient(Workload::Kind kind, SimCluster& cluster, WorkloadChecker& judge,
                               uint32_t number)
    : cluster_(cluster),
      checker_(judge),
      number_(number),
      prng_(cluster.plan().seed * 1000003 + number * 7919 + 0xc0de) {
  const std::vector<Workload>& all = cluster.plan().workloads;
  for (size_t i = 0; i < all.size(); ++i) {
    if (all[i].kind == kind) {
      workloads_.push_back(i);
    }
  }
  think();
}

/// In a run without faults, clients wait until all nodes see each other and the configuration has
/// been stable for a second. By then the nodes know the cluster time.
bool WorkloadClient::may_begin() const {
  constexpr uint64_t kKnownUs = 1'000'000;
  const uint64_t now_us = cluster_.queue().now_us();
  if (cluster_.plan().is_fault_free && !cluster_.site_checker().has_started()) {
    return false;
  }
  return !cluster_.plan().has_no_failures() ||
         (now_us > kKnownUs && cluster_.all_see_each_other() &&
          cluster_.membership_checker().epochs_since(now_us - kKnownUs) == 0);
}

/// Returns the delay before the next request. All clients have their bursts at the same times.
uint64_t WorkloadClient::pause_us() {
  constexpr uint64_t kSpellUs = 500'000;
  const Plan& plan = cluster_.plan();
  Prng spell(plan.seed * 1000003 + cluster_.queue().now_us() / kSpellUs);
  return prng_.below(spell.below(100) < plan.burst_percent ? plan.workload_think_us_max : kSpellUs);
}

void WorkloadClient::think() {
  cluster_.queue().after(pause_us(), [this] {
    if (cluster_.is_healing()) {
      return;
    }
    has_begun_ = has_begun_ || may_begin();
    if (!has_begun_) {
      return think();
    }
    act(workloads_[prng_.below(workloads_.size())]);
  });
}

uint32_t WorkloadClient::key_of(size_t workload, uint32_t key) const {
  return cluster_.plan().workloads[workload].first_key + key;
}

Request WorkloadClient::on(size_t workload, uint32_t key, OpKind kind, calls::Change change) const {
  Request request;
  request.is_by_name = true;
  request.operation.kind = kind;
  calls::set_change(&request.operation, change);
  request.operation.key = cluster_.keys()[key_of(workload, key)];
  return request;
}

Request WorkloadClient::on_elements(size_t workload, uint32_t key, calls::TypedCall call) const {
  call.type = type_of(workload);
  Request request = on(workload, key, OpKind::kRead, Modification::kNone);
  request.operation = calls::operation_for(request.operation.key, call);
  return request;
}

Request WorkloadClient::range_of(size_t workload, uint32_t key) const {
  return on_elements(workload, key, {.what = calls::What::kRange});
}

void WorkloadClient::read_final_state() {
  const std::vector<SimNode*> members = cluster_.members();
  for (const size_t workload : workloads_) {
    if ((type_of(workload) != kTypeList && type_of(workload) != kTypeSortedSet) ||
        cluster_.plan().workloads[workload].kind == Workload::Kind::kSerial ||
        cluster_.plan().workloads[workload].kind == Workload::Kind::kBank) {
      continue;
    }
    Request request = range_of(workload, 0);
    request.operation.quorum.r = 1;  // Each replica has its own index to check.
    request.operation.quorum.timeout_ms = kFinalReadMs / 2;
    cluster_.ask(members[number_ % members.size()]->number(), std::move(request),
                 [this, workload](Reply&& reply) {
                   checker_.ranked_last(workload, items_of(reply.outcome));
                 });
  }
}

Request WorkloadClient::procedure(Program program) const {
  Request request;
  request.is_by_name = true;
  request.operation = cluster_.add_program(std::move(program));
  return request;
}

/// The checkers of collections expect every acknowledged write to survive, so their clients make no
/// local writes in a site that will be lost.
bool WorkloadClient::avoids(const SimNode& node) const {
  const Plan& plan = cluster_.plan();
  return plan.sites.will_lose(plan.sites.of(node.number())) &&
         std::ranges::any_of(workloads_, [&](size_t workload) {
           const Workload::Kind kind = plan.workloads[workload].kind;
           return kind == Workload::Kind::kMerges || kind == Workload::Kind::kSums ||
                  ((kind == Workload::Kind::kCart || kind == Workload::Kind::kQueue ||
                    kind == Workload::Kind::kMoves || kind == Workload::Kind::kVisitors ||
                    kind == Workload::Kind::kTokens) &&
                   plan.is_local(key_of(workload, 0)));
         });
}

Number WorkloadClient::choose_node() {
  std::vector<SimNode*> members = cluster_.entry_nodes();
  std::erase_if(members, [this](const SimNode* node) { return avoids(*node); });
  const bool moves =
      home_ == 0 || !cluster_.plan().workload_keeps_node ||
      (cluster_.node(home_).is_stale_instance() && !cluster_.stale_instance().is_up());
  if (moves && !members.empty()) {
    home_ = members[prng_.below(members.size())]->number();
  }
  return home_;
}

void WorkloadClient::send(size_t workload, Request request, Call call,
                          std::function<void(Call&, const Reply&, WriteResult)> done) {
  call.client = number_;
  call.node = choose_node();
  call.began_us = cluster_.queue().now_us();
  if (request.operation.kind != OpKind::kRead) {
    Write event;
    event.key = cluster_.key_index(request.operation.key);
    event.kind = request.operation.kind;
    event.modification = calls::change_of(request.operation);
    event.invoked_us = call.began_us;
    call.write = request.write = cluster_.oracle().begin_write(std::move(event));
  }
  checker_.begins(workload, call);
  if (cluster_.trace().on()) {
    cluster_.trace().add(call.began_us,
                         "workload " + std::to_string(workload) + " sends: " + describe(call));
  }
  cluster_.ask(home_, std::move(request),
               [this, call = std::move(call), done = std::move(done)](Reply&& reply) mutable {
                 const WriteResult write_result = write_result_of(reply);
                 home_ = write_result == WriteResult::kAcked ? home_ : 0;
                 call.dot = reply.outcome.dot.is_zero() ? "" : text(reply.outcome.dot);
                 // A request on a migrating key may take twice the timeout.
                 const Plan& plan = cluster_.plan();
                 cluster_.check_answer_time(
                     reply, call.began_us,
                     plan.request_timeout_ms * (plan.key_locations > 1 ? 2 : 1));
                 check_served(call, reply, write_result);
                 done(call, reply, write_result);
               });
}

/// Checks that, without faults, a request succeeds in the time needed to commit two log entries:
/// the one in progress and its own.
void WorkloadClient::check_served(const Call& call, const Reply& reply, WriteResult write_result) {
  const Plan& plan = cluster_.plan();
  if (!plan.is_fault_free || (reply.outcome.code == OutcomeCode::kWrongType &&
                              plan.mixes_types(cluster_.oracle().write(call.write).key))) {
    return;
  }
  const uint64_t took_us = cluster_.queue().now_us() - call.began_us;
  cluster_.probes().add("workload_fault_free");
  // A new leader may first have to reconcile a collection that other sites keep changing.
  const bool may_reconcile = std::ranges::any_of(workloads_, [&](size_t workload) {
    return type_of(workload) != kTypeString && plan.is_local(key_of(workload, 0));
  });
  const uint64_t most_us = (may_reconcile ? 12 : 2) * plan.sites.round_trip_us_max() +
                           2 * plan.atomic_latency_us_max() + cluster_.paused_since(call.began_us);
  if (write_result == WriteResult::kAcked && took_us <= most_us) {
    return;
  }
  const std::string how = write_result == WriteResult::kAcked
                              ? ""
                              : ", code " + std::to_string(static_cast<int>(reply.outcome.code));
  cluster_.oracle().fail("a request failed or was slow without any fault: it took " +
                         std::to_string(took_us / 1000) + " ms, the limit is " +
                         std::to_string(most_us / 1000) + how + ":\n    " + describe(call));
}

void WorkloadClient::ask(size_t workload, Request request, std::vector<Effect> effects, Fill fill,
                         Done done) {
  Call call;
  call.effects = std::move(effects);
  send(workload, std::move(request), std::move(call),
       [this, workload, fill = std::move(fill), done = std::move(done)](
           Call& ended, const Reply& reply, WriteResult write_result) {
         const bool is_known = write_result == WriteResult::kAcked;
         const bool was_applied =
             write_result != WriteResult::kRefused && (!is_known || fill(ended, reply));
         cluster_.probes().add(!was_applied ? "workload_refused"
                               : is_known   ? "workload_acked"
                                            : "workload_unknown");
         ended.ended_us = is_known ? cluster_.queue().now_us() : Call::kNever;
         if (cluster_.trace().on()) {
           cluster_.trace().add(cluster_.queue().now_us(),
                                (was_applied ? "reply: " : "refused: ") + describe(ended));
         }
         if (was_applied) {
           checker_.ended(workload, ended);
           done(ended, reply);
         } else {
           checker_.refused(workload, ended);
         }
         think();
       });
}

void WorkloadClient::ask(size_t workload, Request request, Done done) {
  ask(
      workload, std::move(request), {Effect{}}, [](Call&, const Reply&) { return true; },
      std::move(done));
}

void WorkloadClient::get(size_t workload, uint32_t key,
                         std::function<void(const Call&, const Shown&)> done) {
  Request request = on(workload, key, OpKind::kRead, Modification::kNone);
  request.operation.flags = op_flag::kWantState;
  Call call;
  call.effects.emplace_back().key = key;
  send(workload, std::move(request), std::move(call),
       [this, workload, key, done = std::move(done)](Call& ended, const Reply& reply,
                                                     WriteResult write_result) {
         if (write_result != WriteResult::kAcked) {
           return think();
         }
         Shown shown;
         shown.is_newest = reply.outcome.strict && cluster_.plan().is_strict(key_of(workload, key));
         const uint64_t read_ms =
             reply.outcome.read_ms != 0 ? reply.outcome.read_ms : reply.cluster_ms;
         shown.version_fingerprint = types::version_fingerprint(reply.outcome.state, read_ms);
         // The last sibling is the newest.
         for (const Sibling& sibling : reply.outcome.state.siblings) {
           if (!sibling.expired(read_ms)) {
             shown.value = std::stoll(std::string(sibling.value.bytes()));
           }
         }
         ended.ended_us = cluster_.queue().now_us();
         ended.effects.front().returned = shown.value;
         if (cluster_.trace().on()) {
           cluster_.trace().add(ended.ended_us, "reply: " + describe(ended));
         }
         done(ended, shown);
       });
}

std::vector<std::unique_ptr<WorkloadClient>> make_workload_clients(SimCluster& cluster,
                                                                   WorkloadChecker& judge) {
  std::vector<std::unique_ptr<WorkloadClient>> clients;
  const std::vector<Workload>& workloads = cluster.plan().workloads;
  for (uint32_t i = 0; !workloads.empty() && i < cluster.plan().workload_clients; ++i) {
    const Workload::Kind kind = workloads[i % workloads.size()].kind;
    clients.push_back(maker_of(kind)(kind, cluster, judge, i));
  }
  return clients;
}

}  // namespace kindred::sim
