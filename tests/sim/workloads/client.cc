#include "tests/sim/workloads/client.h"

#include <algorithm>

#include "protocol/record/key.h"
#include "tests/sim/world/trace.h"

namespace kindred::sim {
namespace {

constexpr size_t kContextsKept = 4;

}  // namespace

Client::Client(SimCluster& cluster, uint32_t number)
    : cluster_(cluster),
      number_(number),
      prng_(cluster.plan().seed * 1000003 + number * 7919 + 11),
      contexts_(cluster.plan().keys.size()) {
  think();
}

void Client::count(Probes& probes) const {
  probes.add("requests", requests_);
  probes.add("acked", acked_);
  probes.add("refused", refused_);
  probes.add("unknown", unknown_);
  probes.add("reads", reads_);
  probes.add("scans", scans_);
  probes.add("scans_completed", scans_completed_);
}

Number Client::any_node() {
  std::vector<SimNode*> members = cluster_.entry_nodes();
  // Occasionally choose a node that is leaving or has never joined.
  return members.empty() || prng_.one_in(20)
             ? static_cast<Number>(1 + prng_.below(cluster_.node_count()))
             : members[prng_.below(members.size())]->number();
}

void Client::think() {
  const uint64_t turn = ++turn_;
  const uint64_t pause_us =
      prng_.one_in(4) ? prng_.below(2'000) : prng_.below(cluster_.plan().think_us_max);
  cluster_.queue().after(pause_us, [this, turn] {
    if (turn == turn_ && !cluster_.is_healing()) {
      act();
    }
  });
}

/// In a run without faults, clients wait until all nodes serve and see each other, so that no
/// request fails because the cluster is still starting.
bool Client::may_begin() {
  has_begun_ = has_begun_ ||
               !(cluster_.plan().has_no_failures() || cluster_.plan().is_fault_free) ||
               (cluster_.all_see_each_other() &&
                std::ranges::all_of(cluster_.members(), &SimNode::is_serving) &&
                cluster_.site_checker().has_started());
  return has_begun_;
}

void Client::act() {
  if (!may_begin()) {
    return think();
  }
  ++requests_;
  const auto key = static_cast<uint32_t>(prng_.below(cluster_.plan().common_keys()));
  if (prng_.one_in(80)) {
    return scan();
  }
  const uint64_t choice = prng_.below(100);
  switch (cluster_.plan().keys[key]) {
    case KeyClass::kVersions:
      return choice < 10   ? read_in_script(key)
             : choice < 35 ? read(key, false)
                           : write_versions(key);
    case KeyClass::kRegister:
      return choice < 40   ? read(key, true)
             : choice < 85 ? write(key, OpKind::kSet, Modification::kNone)
                           : write(key, OpKind::kModify, Modification::kDelete);
    case KeyClass::kMixed:
      return choice < 8    ? read_in_script(key)
             : choice < 30 ? read(key, choice < 16)
             : choice < 55 ? write(key, OpKind::kSet, Modification::kNone)
             : choice < 65 ? write(key, OpKind::kModify, Modification::kDelete)
             : choice < 70 ? write(key, OpKind::kModify, Modification::kSet)
                           : write_versions(key);
    case KeyClass::kCounter:
      return choice < 30 ? read(key, true) : write(key, OpKind::kModify, StringCall::kIncrement);
    case KeyClass::kLog:
      return choice < 60 ? read(key, true) : write(key, OpKind::kModify, StringCall::kAppend);
    case KeyClass::kExpiry:
      return choice < 30   ? read(key, false)
             : choice < 50 ? write(key, OpKind::kSet, Modification::kNone)
             : choice < 60 ? write_versions(key)
             : choice < 85 ? write(key, OpKind::kModify, StringCall::kExpire)
                           : write(key, OpKind::kModify, StringCall::kPersist);
    case KeyClass::kShortLived:
      return choice < 60   ? read(key, true)
             : choice < 90 ? write(key, OpKind::kSet, Modification::kNone)
                           : write(key, OpKind::kModify, Modification::kSet);
    case KeyClass::kContested:
    case KeyClass::kMigrated:
    case KeyClass::kElements:
      return;  // These keys belong to the contention workloads.
  }
}

void Client::keep(uint32_t key, SavedContext context) {
  contexts_[key].push_back(std::move(context));
  if (contexts_[key].size() > kContextsKept) {
    contexts_[key].pop_front();
  }
}

/// Usually returns the newest context, and sometimes an older or empty one.
Client::SavedContext Client::choose_context(uint32_t key) {
  const auto& kept = contexts_[key];
  if (kept.empty() || prng_.below(100) < 20) {
    return SavedContext{};
  }
  return prng_.below(100) < 75 ? kept.back() : kept[prng_.below(kept.size())];
}

void Client::write_versions(uint32_t key) {
  const bool removes = prng_.one_in(6);
  write(key, removes ? OpKind::kRemove : OpKind::kPut, Modification::kNone);
}

void Client::write(uint32_t key, OpKind kind, calls::Change modification) {
  Request request;
  Operation& operation = request.operation;
  operation.kind = kind;
  operation.key = cluster_.keys()[key];
  Write event;
  event.key = key;
  event.kind = kind;
  event.modification = modification;
  const bool has_value = kind == OpKind::kPut || kind == OpKind::kSet ||
                         modification == Modification::kSet || modification == StringCall::kAppend;
  if (has_value) {
    event.value = "c" + std::to_string(number_) + "." + std::to_string(++values_) +
                  (modification == StringCall::kAppend ? ";" : "");
    operation.value = Value::copied(event.value);
  }
  calls::set_change(&operation, modification);
  if (modification == Modification::kSet) {
    operation.flags = op_flag::kIfAbsent;
  } else if (modification == StringCall::kExpire) {
    operation.expire_at_ms = 4'000'000'000'000 + prng_.below(1000);
  }
  if (cluster_.plan().keys[key] == KeyClass::kShortLived && !prng_.one_in(5)) {
    request.ttl_ms = static_cast<uint32_t>(prng_.between(200, 4'000));
  }
  SavedContext given;
  if (event.is_put()) {
    given = choose_context(key);
    request.context = given.text;
    if (prng_.one_in(100)) {
      request.is_forged = true;
      request.context = forge(key, given.text);
    }
    event.past = given.seen_writes;
    event.direct = given.shown;
  }
  if (prng_.one_in(20)) {
    operation.quorum.timeout_ms = static_cast<uint32_t>(prng_.between(20, 100));
  }
  ask(std::move(request), std::move(event), given);
}

/// Returns a context that the node must reject: that of another key, or one with a changed
/// character.
std::string Client::forge(uint32_t key, const std::string& text) {
  for (uint32_t other = 0; other < contexts_.size(); ++other) {
    if (other != key && !contexts_[other].empty() && !contexts_[other].back().text.empty() &&
        (text.empty() || prng_.one_in(3))) {
      return contexts_[other].back().text;
    }
  }
  std::string forged = text.empty() ? "AAAA" : text;
  char& changed = forged[prng_.below(forged.size())];
  changed = changed == 'B' ? 'C' : 'B';
  return forged;
}

/// Occasionally overrides the configured quorum with W = N or an explicit PW or DW.
QuorumSpec Client::choose_quorum(const Operation& operation) {
  const Plan& plan = cluster_.plan();
  QuorumSpec quorum = operation.quorum;
  if (!prng_.one_in(10) || plan.changes_majority()) {
    return quorum;
  }
  const auto number = static_cast<uint8_t>(prng_.between(1, plan.replicas));
  switch (prng_.below(3)) {
    case 0:
      quorum.w = static_cast<uint8_t>(plan.replicas);
      break;
    case 1:
      quorum.pw = number;
      break;
    default:
      quorum.dw = plan.durability == Durability::kSynced ? number : quorum.dw;
  }
  return quorum;
}

void Client::ask(Request request, Write event, const SavedContext& given) {
  SentWrite asked;
  asked.given = given;
  asked.is_forged = request.is_forged;
  asked.at_us = cluster_.queue().now_us();
  request.operation.quorum = choose_quorum(request.operation);
  asked.quorum = request.operation.quorum;
  asked.timeout_ms =
      asked.quorum.timeout_ms != 0 ? asked.quorum.timeout_ms : cluster_.plan().request_timeout_ms;
  event.invoked_us = asked.at_us;
  const Number node = any_node();
  event.site = cluster_.plan().sites.of(node);
  const bool is_atomic = event.modification == Modification::kSet ||
                         event.modification == StringCall::kIncrement ||
                         event.modification == StringCall::kAppend;
  request.is_mergeable = !is_atomic && asked.quorum.as_configured() && asked.quorum.timeout_ms == 0;
  asked.write = cluster_.oracle().begin_write(std::move(event));
  request.write = asked.write;
  if (cluster_.trace().on()) {
    const Write& write = cluster_.oracle().write(asked.write);
    cluster_.trace().add(write.invoked_us,
                         "client " + std::to_string(number_) + " asks node " +
                             std::to_string(node) + ": write #" + std::to_string(write.number) +
                             " kind " + std::to_string(static_cast<int>(write.kind)) + "/" +
                             std::to_string(static_cast<int>(write.modification.modification)) +
                             (write.modification.call
                                  ? "/" + std::to_string(static_cast<int>(*write.modification.call))
                                  : "") +
                             " key " + std::to_string(write.key) + " '" + write.value + "'");
  }
  cluster_.ask(node, std::move(request),
               [this, asked = std::move(asked)](Reply&& reply) { took(asked, std::move(reply)); });
}

void Client::took(const SentWrite& asked, Reply&& reply) {
  cluster_.check_answer_time(reply, asked.at_us, asked.timeout_ms);
  const OpKind kind = cluster_.oracle().write(asked.write).kind;
  const Plan& plan = cluster_.plan();
  const bool may_be_uncountable =
      kind == OpKind::kSet &&
      plan.write_quorum(cluster_.oracle().write(asked.write).key) > plan.replicas / 2 + 1 &&
      cluster_.membership_checker().epochs_since(asked.at_us) != 0;
  const bool may_stop =
      kind == OpKind::kModify || (reply.outcome.code == OutcomeCode::kNoQuorumWrite &&
                                  (may_be_uncountable || cluster_.has_gone(reply.outcome.dot)));
  if (!may_stop) {
    check_served(cluster_.oracle().write(asked.write).key, reply, asked.quorum, asked.at_us,
                 asked.timeout_ms);
  }
  const Write& write = cluster_.oracle().write(asked.write);
  const WriteResult write_result = write_result_of(reply);
  if (cluster_.trace().on()) {
    cluster_.trace().add(
        cluster_.queue().now_us(),
        "write #" + std::to_string(write.number) + " ends: " +
            (reply.is_lost ? "lost"
                           : "code " + std::to_string(static_cast<int>(reply.outcome.code))) +
            " " + text(reply.outcome.dot));
  }
  acked_ += write_result == WriteResult::kAcked ? 1 : 0;
  refused_ += write_result == WriteResult::kRefused ? 1 : 0;
  unknown_ += write_result == WriteResult::kUnknown ? 1 : 0;
  cluster_.oracle().end_write(write.number, write_result, reply.is_lost ? nullptr : &reply.outcome,
                              cluster_.queue().now_us());
  if (write_result == WriteResult::kAcked && !reply.outcome.dot.is_zero()) {
    check_replica_counts(asked, reply);
  }
  if (write_result == WriteResult::kAcked && write.is_put() && !reply.outcome.dot.is_zero()) {
    const uint32_t dot = cluster_.oracle().number_of(write.key, reply.outcome.dot);
    if (dot != kNone) {
      SavedContext kept;
      kept.text = std::move(reply.context);
      kept.covered = std::move(reply.covered);
      kept.seen_writes = with(asked.given.seen_writes, dot);
      // The context omits versions that this write replaced, so they return if it is lost.
      kept.shown = with(cluster_.oracle().must_survive(write) ? asked.given.shown : nullptr, dot);
      cluster_.oracle().check_claims(write.key, kept.covered.covered, kept.seen_writes,
                                     "a writer's context");
      keep(write.key, std::move(kept));
    }
  }
  think();
}

/// Checks that an acknowledged write is stored on as many nodes as its quorum requires.
void Client::check_replica_counts(const SentWrite& asked, const Reply& reply) {
  const Plan& plan = cluster_.plan();
  const uint32_t key = cluster_.oracle().write(asked.write).key;
  const uint32_t dot = cluster_.oracle().number_of(key, reply.outcome.dot);
  if (dot == kNone) {
    return;
  }
  ReplicaCounts counts;
  // The configured W is capped at the length of the preference list. The list is shorter while a
  // removed member has no successor, while the cluster has fewer than N nodes, and if a keyspace's
  // N is lowered to 2.
  const bool grows = plan.nodes < plan.replicas;
  const auto length = static_cast<uint8_t>(
      grows ? plan.nodes : plan.replicas - (plan.ring_change_every_ms == 0 ? 0 : 1));
  const auto cap = std::max<uint8_t>(1, length - (plan.n_change_every_ms == 0 ? 0 : 1));
  const auto configured = [cap](uint8_t number, uint8_t otherwise) {
    return number == QuorumSpec::kAsConfigured ? std::min(otherwise, cap) : number;
  };
  counts.needed = std::max(configured(asked.quorum.w, plan.write_quorum(key)), asked.quorum.pw);
  counts.durable_needed = configured(asked.quorum.dw, plan.quorum.durable);
  // A hint that expires, whose node leaves or whose target has a full disk is dropped once the
  // configured W primaries hold its write, even if the request asked for a higher W. With enough
  // clock skew a hint expires as soon as it is created.
  const bool hints_expire_at_once =
      plan.hint_ttl_ms <=
      2 * static_cast<uint64_t>(plan.clock_skew_ms_max) + plan.request_timeout_ms;
  if (plan.is_sloppy(key) &&
      (hints_expire_at_once || plan.ring_change_every_ms != 0 || plan.disk_fault_every_ms != 0)) {
    const uint32_t kept = plan.size_of(plan.quorum.write, key);
    counts.needed = std::min(counts.needed, kept);
    counts.durable_needed = std::min(counts.durable_needed, kept);
  }
  if (plan.is_local(key) || plan.changes_majority()) {
    // A local quorum is capped at the site's replicas, of which one may just have been removed.
    const uint32_t most = plan.changes_config() ? 1 : plan.sites.replicas_min;
    counts.needed = std::min(counts.needed, most);
    counts.durable_needed = std::min(counts.durable_needed, most);
  }
  cluster_.count_replicas(key, dot, reply.outcome.dot.stamp, asked.at_us, &counts);
  cluster_.oracle().check_replica_counts(asked.write, counts);
}

/// Checks that requests with the configured quorums succeed in a run without faults, even while
/// nodes join and leave. These failures are allowed:
/// - Atomic commands, and writes whose coordinating replica was removed. took() skips both.
/// - A SET whose W exceeds a majority, if a new term begins while the leader repeats it. The new
/// leader cannot tell which replicas have skipped the entry. took() skips this too.
/// - Timeouts that slow messages explain: one round trip, plus two for each new epoch.
/// - Writes that need all replicas, if a node regains a partition after a reap round and must first
/// erase its old data.
void Client::check_served(uint32_t key, const Reply& reply, const QuorumSpec& quorum,
                          uint64_t asked_us, uint32_t timeout_ms) {
  const OutcomeCode code = reply.outcome.code;
  const bool is_failure = code == OutcomeCode::kNoReplicas || code == OutcomeCode::kNoQuorumRead ||
                          code == OutcomeCode::kNoQuorumWrite;
  constexpr uint64_t kSlowUs = 100'000;
  const uint64_t took_us = cluster_.queue().now_us() - asked_us;
  const uint64_t timeout_us = timeout_ms * 1000ULL;
  const bool is_prompt = took_us < std::min(kSlowUs, timeout_us);
  const Plan& plan = cluster_.plan();
  const uint64_t late_us = plan.slow_us_max + plan.delay_spread_us + plan.sync_us_max +
                           plan.sites.round_trip_us_max() / 2;
  const MembershipChecker& judge = cluster_.membership_checker();
  const uint64_t messages = 2 + 4 * judge.epochs_since(asked_us);
  // A new member that contacts others before they know it retries only after a delay, and requests
  // wait for it meanwhile.
  constexpr uint64_t kMeetsAllUs = 500'000;
  const bool may_meet = judge.epochs_since(asked_us - std::min(asked_us, kMeetsAllUs)) != 0;
  const bool is_hung = took_us >= timeout_us &&
                       timeout_us >= messages * late_us + kSlowUs + (may_meet ? kMeetsAllUs : 0);
  const bool may_come_back =
      plan.n_change_every_ms != 0 || (plan.ring_change_every_ms != 0 && plan.reap_every_ms != 0);
  if (is_failure && quorum.as_configured() && (is_prompt || is_hung) && !reply.is_lost &&
      !reply.is_refused && !reply.is_early && plan.must_serve() &&
      (!may_come_back || cluster_.ring_operator().has_spare_replica(key))) {
    cluster_.oracle().fail(
        "a request failed without any fault: code " + std::to_string(static_cast<int>(code)) +
        ", " + std::to_string(reply.outcome.seen) + " of " + std::to_string(reply.outcome.needed) +
        ", key " + std::to_string(key) + ", after " + std::to_string(took_us / 1000) + " ms");
  }
}

void Client::read(uint32_t key, bool is_get) {
  ++reads_;
  Request request;
  Operation& operation = request.operation;
  operation.kind = OpKind::kRead;
  operation.key = cluster_.keys()[key];
  operation.flags =
      op_flag::kWantState | op_flag::kWantResolved | (is_get ? 0 : op_flag::kVersioned);
  ReadCheck check;
  if (!is_get && prng_.one_in(4)) {
    operation.quorum.r = 1;
  } else if (prng_.one_in(10) && !cluster_.plan().changes_majority()) {
    const Plan& plan = cluster_.plan();
    const uint32_t lowest = plan.is_local(key) ? plan.replicas / 2 + 1 : plan.read_quorum(key);
    (prng_.one_in(2) ? operation.quorum.r : operation.quorum.pr) =
        static_cast<uint8_t>(prng_.between(lowest, plan.replicas));
  }
  check.is_quorum = operation.quorum.r != 1;
  const uint64_t asked_us = cluster_.queue().now_us();
  const Number node = any_node();
  request.is_mergeable = true;
  cluster_.oracle().begin_read(check, key, cluster_.plan().sites.of(node), asked_us);
  const uint64_t turn = turn_;
  const QuorumSpec quorum = operation.quorum;
  cluster_.ask(
      node, std::move(request), [this, check, quorum, asked_us, turn, node](Reply&& reply) {
        cluster_.check_answer_time(reply, asked_us, cluster_.plan().request_timeout_ms);
        check_served(check.key, reply, quorum, asked_us, cluster_.plan().request_timeout_ms);
        if (turn != turn_) {
          return;
        }
        if (!reply.is_lost && reply.outcome.code == OutcomeCode::kOk) {
          take_read(check, node, reply);
        }
        think();
      });
}

/// A script runs at the leader, yet must see the DPUTs that were acknowledged without it.
void Client::read_in_script(uint32_t key) {
  Program program;
  Operation& read = program.steps.emplace_back().operation;
  read.key = cluster_.keys()[key];
  read.flags = op_flag::kWantState;
  Request request;
  request.operation = cluster_.add_program(std::move(program));
  ReadCheck check;
  check.is_quorum = true;
  const Number node = any_node();
  cluster_.oracle().begin_read(check, key, cluster_.plan().sites.of(node),
                               cluster_.queue().now_us());
  cluster_.ask(node, std::move(request), [this, check](Reply&& reply) {
    if (write_result_of(reply) == WriteResult::kAcked && reply.outcome.applied) {
      cluster_.probes().add("script_reads");
      const State state = step_outcomes(reply.outcome).at(0).state;
      cluster_.oracle().check_read(check, state, cluster_.queue().now_us());
      cluster_.oracle().check_sees_puts(check, state, cluster_.queue().now_us());
    }
    think();
  });
}

void Client::take_read(const ReadCheck& check, Number node, const Reply& reply) {
  const State& state = reply.outcome.state;
  if (cluster_.trace().on()) {
    std::string line = "client " + std::to_string(number_) + " reads key " +
                       std::to_string(check.key) + " at node " + std::to_string(node) + ":";
    for (const Sibling& sibling : state.siblings) {
      line += " " + text(sibling.dot) + " '" + shortened(sibling.value.bytes()) + "'";
    }
    cluster_.trace().add(cluster_.queue().now_us(), line);
  }
  State living = state;
  living.siblings.clear();
  for (const Sibling& sibling : state.siblings) {
    if (!sibling.expired(reply.cluster_ms)) {
      living.siblings.push_back(sibling);
    }
  }
  ReadCheck judged = check;
  judged.is_quorum = check.is_quorum && reply.outcome.strict;
  cluster_.oracle().check_read(judged, living, cluster_.queue().now_us());
  const Outcome& outcome = reply.outcome;
  cluster_.oracle().check_resolved(check.key, living, outcome.has_value, outcome.value.bytes());
  SavedContext kept;
  kept.text = reply.context;
  kept.covered = reply.covered;
  kept.seen_writes = reply.seen_writes;
  kept.shown = cluster_.oracle().shown(check.key, state);
  cluster_.oracle().check_claims(check.key, kept.covered.covered, kept.seen_writes,
                                 "a reader's context");
  keep(check.key, std::move(kept));
}

/// Runs a full SCAN, requesting each page from a random node of one site.
void Client::scan() {
  ++scans_;
  scan_site_ = static_cast<uint32_t>(scans_ % cluster_.plan().sites.count);
  scan_ = cluster_.oracle().begin_scan(scan_site_, cluster_.queue().now_us());
  next_page(0);
}

void Client::next_page(uint64_t cursor) {
  ScanRequest request;
  request.cursor = cursor;
  request.count = static_cast<uint32_t>(prng_.between(1, 4));
  Number node = any_node();
  while (cluster_.plan().sites.of(node) != scan_site_) {
    node = any_node();
  }
  cluster_.ask_scan(node, request, [this](const ScanPage& page) {
    if (!page.ok) {
      return think();
    }
    for (const ScannedKey& key : page.keys) {
      scan_.seen[cluster_.key_index(record::make_key(key.key, cluster_.plan().partitions))] = true;
    }
    if (page.cursor != 0) {
      return next_page(page.cursor);
    }
    ++scans_completed_;
    cluster_.oracle().end_scan(scan_);
    think();
  });
}

}  // namespace kindred::sim
