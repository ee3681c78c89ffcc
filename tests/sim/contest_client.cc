#include "tests/sim/contest_client.h"

#include <algorithm>
#include <string>
#include <utility>

#include "replication/types/fingerprint.h"
#include "replication/types/sorted_set.h"
#include "tests/sim/trace.h"

namespace kindred::sim {

namespace {

ClientMaker* maker_of(Contest::Kind kind) {
  switch (kind) {
    case Contest::Kind::kCounter:
    case Contest::Kind::kFieldCounter:
    case Contest::Kind::kResetCounter:
      return make_counter_client;
    case Contest::Kind::kLock:
      return make_lock_client;
    case Contest::Kind::kAccounts:
    case Contest::Kind::kScripts:
      return make_transfer_client;
    case Contest::Kind::kCart:
      return make_cart_client;
    case Contest::Kind::kQueue:
    case Contest::Kind::kMoves:
      return make_queue_client;
    case Contest::Kind::kBoard:
      return make_board_client;
    case Contest::Kind::kSerial:
      return make_serial_client;
    case Contest::Kind::kBank:
      return make_bank_client;
    case Contest::Kind::kVisitors:
      break;
  }
  return make_visitor_client;
}

}  // namespace

std::vector<std::string> items_of(const Outcome& outcome) {
  ItemReader reader(outcome.value.bytes());
  std::vector<std::string> items(reader.count());
  for (std::string& item : items) {
    item = reader.next().value_or(std::string_view());
  }
  return items;
}

ContestClient::ContestClient(Contest::Kind kind, SimCluster& cluster, ContestJudge& judge,
                             uint32_t number)
    : cluster_(cluster),
      judge_(judge),
      number_(number),
      prng_(cluster.plan().seed * 1000003 + number * 7919 + 0xc0de) {
  const std::vector<Contest>& all = cluster.plan().contests;
  for (size_t i = 0; i < all.size(); ++i) {
    if (all[i].kind == kind) {
      contests_.push_back(i);
    }
  }
  think();
}

/// In a run without faults, clients wait until all nodes see each other and the configuration has
/// been stable for a second. By then the nodes know the cluster time.
bool ContestClient::may_begin() const {
  constexpr uint64_t kKnownUs = 1'000'000;
  const uint64_t now_us = cluster_.queue().now_us();
  return !cluster_.plan().is_peaceful() ||
         (now_us > kKnownUs && cluster_.all_see_each_other() &&
          cluster_.membership_judge().epochs_since(now_us - kKnownUs) == 0);
}

/// Returns the delay before the next request. All clients have their bursts at the same times.
uint64_t ContestClient::pause_us() {
  constexpr uint64_t kSpellUs = 500'000;
  const Plan& plan = cluster_.plan();
  Prng spell(plan.seed * 1000003 + cluster_.queue().now_us() / kSpellUs);
  return prng_.below(spell.below(100) < plan.contest_rush_percent ? plan.contest_think_us_max
                                                                  : kSpellUs);
}

void ContestClient::think() {
  cluster_.queue().after(pause_us(), [this] {
    if (cluster_.is_healing()) {
      return;
    }
    has_begun_ = has_begun_ || may_begin();
    if (!has_begun_) {
      return think();
    }
    act(contests_[prng_.below(contests_.size())]);
  });
}

uint32_t ContestClient::key_of(size_t contest, uint32_t key) const {
  return cluster_.plan().contests[contest].first_key + key;
}

Request ContestClient::on(size_t contest, uint32_t key, OpKind kind,
                          Modification modification) const {
  Request request;
  request.is_by_name = true;
  request.operation.kind = kind;
  request.operation.modification = modification;
  request.operation.key = cluster_.keys()[key_of(contest, key)];
  return request;
}

Request ContestClient::on_elements(size_t contest, uint32_t key, ElementRequest request) const {
  request.type = type_of(contest);
  Request asked = request.writes() ? on(contest, key, OpKind::kModify, Modification::kElements)
                                   : on(contest, key, OpKind::kRead, Modification::kNone);
  asked.operation.flags = request.writes() ? uint16_t{0} : op_flag::kWantAnswer;
  asked.operation.value = Value::copied(encode_request(request));
  return asked;
}

Request ContestClient::range_of(size_t contest, uint32_t key) const {
  using What = ElementRequest::What;
  return type_of(contest) == kTypeList
             ? on_elements(contest, key, {.what = What::kListRange, .cursor = ~uint64_t{0}})
             : on_elements(contest, key, {.what = What::kRange, .arguments = {encode_range({})}});
}

void ContestClient::look_last() {
  const std::vector<SimNode*> members = cluster_.members();
  for (const size_t contest : contests_) {
    if ((type_of(contest) != kTypeList && type_of(contest) != kTypeSortedSet) ||
        cluster_.plan().contests[contest].kind == Contest::Kind::kSerial ||
        cluster_.plan().contests[contest].kind == Contest::Kind::kBank) {
      continue;
    }
    Request request = range_of(contest, 0);
    request.operation.quorum.r = 1;  // Each replica has its own index to check.
    request.operation.quorum.timeout_ms = kLastLookMs / 2;
    cluster_.ask(
        members[number_ % members.size()]->number(), std::move(request),
        [this, contest](Reply&& reply) { judge_.ranked_last(contest, items_of(reply.outcome)); });
  }
}

Request ContestClient::procedure(Program program) const {
  Request request;
  request.is_by_name = true;
  request.operation = cluster_.add_program(std::move(program));
  return request;
}

Number ContestClient::choose_node() {
  const std::vector<SimNode*> members = cluster_.members();
  const bool moves = home_ == 0 || !cluster_.plan().contest_keeps_node;
  if (moves && !members.empty()) {
    home_ = members[prng_.below(members.size())]->number();
  }
  return home_;
}

void ContestClient::send(size_t contest, Request request, Call call,
                         std::function<void(Call&, const Reply&, Fate)> done) {
  call.client = number_;
  call.node = choose_node();
  call.began_us = cluster_.queue().now_us();
  if (request.operation.kind != OpKind::kRead) {
    Write event;
    event.key = cluster_.key_index(request.operation.key);
    event.kind = request.operation.kind;
    event.modification = request.operation.modification;
    event.invoked_us = call.began_us;
    call.write = request.write = cluster_.oracle().begin_write(std::move(event));
  }
  judge_.begins(contest, call);
  if (cluster_.trace().on()) {
    cluster_.trace().add(call.began_us,
                         "workload " + std::to_string(contest) + " sends: " + describe(call));
  }
  cluster_.ask(home_, std::move(request),
               [this, call = std::move(call), done = std::move(done)](Reply&& reply) mutable {
                 const Fate fate = fate_of(reply);
                 home_ = fate == Fate::kAcked ? home_ : 0;
                 call.dot = reply.outcome.dot.is_zero() ? "" : text(reply.outcome.dot);
                 // A request on a migrating key may take twice the timeout.
                 const Plan& plan = cluster_.plan();
                 cluster_.check_answer_time(reply, call.began_us,
                                            plan.request_timeout_ms * (plan.places > 1 ? 2 : 1));
                 check_served(call, reply, fate);
                 done(call, reply, fate);
               });
}

/// Without faults, each request succeeds after at most the batch before it and its own.
void ContestClient::check_served(const Call& call, const Reply& reply, Fate fate) {
  const Plan& plan = cluster_.plan();
  if (!plan.is_calmed) {
    return;
  }
  const uint64_t took_us = cluster_.queue().now_us() - call.began_us;
  cluster_.probes().add("contest_calmed");
  const uint64_t most_us = 2 * plan.contest_answer_us_max() + cluster_.paused_since(call.began_us);
  if (fate == Fate::kAcked && took_us <= most_us) {
    return;
  }
  const std::string how =
      fate == Fate::kAcked ? "" : ", code " + std::to_string(static_cast<int>(reply.outcome.code));
  cluster_.oracle().fail("a request failed or was slow without any fault: it took " + std::to_string(took_us / 1000) +
                         " ms, the limit is " + std::to_string(most_us / 1000) + how + ":\n    " +
                         describe(call));
}

void ContestClient::ask(size_t contest, Request request, std::vector<Effect> effects, Fill fill,
                        Done done) {
  Call call;
  call.effects = std::move(effects);
  send(contest, std::move(request), std::move(call),
       [this, contest, fill = std::move(fill), done = std::move(done)](
           Call& ended, const Reply& reply, Fate fate) {
         const bool is_known = fate == Fate::kAcked;
         const bool was_applied = fate != Fate::kRefused && (!is_known || fill(ended, reply));
         cluster_.probes().add(!was_applied ? "contest_refused"
                               : is_known   ? "contest_acked"
                                            : "contest_unknown");
         ended.ended_us = is_known ? cluster_.queue().now_us() : Call::kNever;
         if (cluster_.trace().on()) {
           cluster_.trace().add(cluster_.queue().now_us(),
                                (was_applied ? "reply: " : "refused: ") + describe(ended));
         }
         if (was_applied) {
           judge_.ended(contest, ended);
           done(ended, reply);
         } else {
           judge_.refused(contest, ended);
         }
         think();
       });
}

void ContestClient::ask(size_t contest, Request request, Done done) {
  ask(
      contest, std::move(request), {Effect{}}, [](Call&, const Reply&) { return true; },
      std::move(done));
}

void ContestClient::get(size_t contest, uint32_t key,
                        std::function<void(const Call&, const Shown&)> done) {
  Request request = on(contest, key, OpKind::kRead, Modification::kNone);
  request.operation.flags = op_flag::kWantState;
  Call call;
  call.effects.emplace_back().key = key;
  send(contest, std::move(request), std::move(call),
       [this, contest, key, done = std::move(done)](Call& ended, const Reply& reply, Fate fate) {
         if (fate != Fate::kAcked) {
           return think();
         }
         Shown shown;
         shown.is_newest = reply.outcome.strict && cluster_.plan().is_strict(key_of(contest, key));
         shown.witness = witness(reply.outcome.state, reply.cluster_ms);
         // The last sibling is the newest.
         for (const Sibling& sibling : reply.outcome.state.siblings) {
           if (!sibling.expired(reply.cluster_ms)) {
             shown.value = std::stoll(std::string(sibling.value.bytes()));
           }
         }
         ended.ended_us = cluster_.queue().now_us();
         ended.effects.front().told = shown.value;
         if (cluster_.trace().on()) {
           cluster_.trace().add(ended.ended_us, "reply: " + describe(ended));
         }
         done(ended, shown);
       });
}

std::vector<std::unique_ptr<ContestClient>> make_contest_clients(SimCluster& cluster,
                                                                 ContestJudge& judge) {
  std::vector<std::unique_ptr<ContestClient>> clients;
  const std::vector<Contest>& contests = cluster.plan().contests;
  for (uint32_t i = 0; !contests.empty() && i < cluster.plan().contest_clients; ++i) {
    const Contest::Kind kind = contests[i % contests.size()].kind;
    clients.push_back(maker_of(kind)(kind, cluster, judge, i));
  }
  return clients;
}

}  // namespace kindred::sim
