#include "tests/sim/cluster.h"

#include <algorithm>
#include <utility>

#include "protocol/record/key.h"
#include "tests/sim/client.h"
#include "tests/sim/workload_client.h"

namespace kindred::sim {

SimCluster::SimCluster(const Plan& plan, Trace& trace, Probes& probes)
    : plan_(plan),
      trace_(trace),
      probes_(probes),
      streams_(plan.seed),
      actors_(plan.seed * 0x2545f4914f6cdd1dULL + 5),
      oracle_(plan_),
      network_(*this),
      membership_checker_(*this),
      faults_(*this),
      operator_(*this),
      workload_checker_(*this) {
  Prng& names = prng(RandomPurpose::kWorld);
  for (uint32_t i = 0; i < plan_.keys.size(); ++i) {
    key_names_.push_back("key:" + std::to_string(i) + ":" + std::to_string(names.below(10'000)));
  }
  for (const Workload& workload : plan_.workloads) {
    for (uint32_t key = workload.first_key; key < workload.first_key + workload.keys; ++key) {
      key_names_[key] +=
          workload.keys > 1 && workload.kind != Workload::Kind::kBank ? "{together}" : "";
      // The checkers need a distinct stored name for each location. A key keeps its plain name if
      // its own hash slot happens to be that of its group.
      while (plan_.places > 1 && key_names_[key].back() != '}' &&
             (key_after_migrations(key_names_[key], 1) == key_names_[key] ||
              key_after_migrations(key_names_[key], 2) == key_names_[key])) {
        key_names_[key] += "0";
      }
      for (uint32_t place = 1; place < plan_.places; ++place) {
        key_names_[plan_.key_after_migrations(key, place)] =
            key_after_migrations(key_names_[key], place);
      }
    }
  }
  for (const std::string& name : key_names_) {
    key_refs_.push_back(make_key(name, plan_.partitions));
  }
}

uint32_t SimCluster::key_index(const KeyRef& key) const {
  for (uint32_t i = 0; i < key_refs_.size(); ++i) {
    if (key_refs_[i].hash == key.hash && key_refs_[i].key == key.key) {
      return i;
    }
  }
  std::abort();  // A shard used a key that no client knows.
}

Operation SimCluster::add_program(Program program) {
  Operation operation;
  operation.kind = OpKind::kModify;
  operation.modification = Modification::kProcedure;
  operation.key = program.steps.front().operation.key;
  operation.value = Value::copied(std::to_string(programs_.size()));
  programs_.push_back(std::move(program));
  return operation;
}

const Program& SimCluster::program_of(const Operation& operation) const {
  return programs_.at(std::stoul(std::string(operation.value.bytes())));
}

/// Starts the nodes as the plan specifies. The initial nodes list each other as seeds.
void SimCluster::start_nodes() {
  std::vector<Address> seeds;
  for (Number number = 1; number <= plan_.nodes; ++number) {
    seeds.push_back(SimNode::address_of(number));
  }
  for (Number number = 1; number <= plan_.nodes + plan_.spare_nodes; ++number) {
    nodes_.push_back(std::make_unique<SimNode>(*this, number, plan_.shards[number - 1]));
    SimNode& node = *nodes_.back();
    node.set_seeds(seeds);
    const int64_t bound = plan_.clock_skew_ms_max;
    const uint64_t skew = prng(RandomPurpose::kWorld).below(static_cast<uint64_t>(2 * bound + 1));
    node.skew_ms = static_cast<int64_t>(skew) - bound;
    probes_.add("clock_wrong", node.skew_ms != 0 ? 1 : 0);
  }
  operator_.schedule();
  faults_.start_nodes();
}

std::vector<SimNode*> SimCluster::members() {
  std::vector<SimNode*> result;
  for (auto& node : nodes_) {
    if (operator_.is_wanted(node->number())) {
      result.push_back(node.get());
    }
  }
  return result;
}

void SimCluster::run() {
  start_nodes();
  faults_.schedule();
  membership_checker_.watch_replicas();
  std::vector<std::unique_ptr<Client>> clients;
  for (uint32_t i = 0; i < plan_.clients; ++i) {
    clients.push_back(std::make_unique<Client>(*this, i));
  }
  const auto workload_clients = make_workload_clients(*this, workload_checker_);
  run_until_us(end_us());
  if (!oracle_.failed()) {
    heal();
  }
  if (!oracle_.failed()) {
    converge();
  }
  if (!oracle_.failed()) {
    for (const auto& client : workload_clients) {
      client->read_final_state();
    }
    run_until_us(queue_.now_us() +
                 (workload_clients.empty() ? 0 : WorkloadClient::kFinalReadMs * 1000));
  }
  if (!oracle_.failed()) {
    reap_everywhere();
  }
  if (!oracle_.failed()) {
    check_end();
  }
  for (auto& node : nodes_) {
    for (ShardHost* host : node->shards()) {
      collect_probes(host->shard());
    }
  }
  for (auto& client : clients) {
    client->count(probes_);
  }
}

void SimCluster::run_until_us(uint64_t time_us) {
  while (!oracle_.failed() && queue_.run_one(time_us)) {
  }
}

/// Wraps `done` in a client timeout. If the node hangs, `done` receives `nothing()` and the late
/// reply is ignored.
template <typename Answer, typename Nothing>
std::function<void(Answer)> SimCluster::with_client_timeout(std::function<void(Answer)> done,
                                                            Nothing nothing) {
  if (!plan_.hangs || is_healing_) {
    return done;
  }
  constexpr uint64_t kTimeoutUs = 3'000'000;
  auto once = std::make_shared<std::function<void(Answer)>>(std::move(done));
  queue_.after(kTimeoutUs, [this, once, nothing] {
    if (const auto waiting = std::exchange(*once, nullptr)) {
      probes_.add("client_gave_up");
      waiting(nothing());
    }
  });
  return [once](Answer answer) {
    if (const auto waiting = std::exchange(*once, nullptr)) {
      waiting(std::forward<Answer>(answer));
    }
  };
}

void SimCluster::ask(Number number, Request request, std::function<void(Reply&&)> done) {
  SimNode& target = node(number);
  if (!target.is_up()) {
    Reply reply;  // The connection is refused.
    reply.is_refused = true;
    reply.outcome.code = OutcomeCode::kNoReplicas;
    return done(std::move(reply));
  }
  target.ask(++last_token_, std::move(request), with_client_timeout<Reply&&>(std::move(done), [] {
    Reply lost;
    lost.is_lost = true;
    return lost;
  }));
}

void SimCluster::ask_scan(Number number, const ScanRequest& request,
                          std::function<void(const ScanPage&)> done) {
  SimNode& target = node(number);
  if (!target.is_up()) {
    return done(ScanPage{});
  }
  target.ask_scan(++last_token_, request,
                  with_client_timeout<const ScanPage&>(std::move(done), [] { return ScanPage{}; }));
}

void SimCluster::count_replicas(uint32_t key, uint32_t dot, uint64_t since_us,
                                ReplicaCounts* copies) {
  const bool was_lost =
      lost_us_ >= since_us ||
      std::any_of(nodes_.begin(), nodes_.end(), [](const auto& node) { return node->is_lossy; });
  if (was_lost) {
    copies->held = copies->durable = UINT32_MAX;
    return;
  }
  for (auto& node : nodes_) {
    bool is_held = false;
    bool is_durable = false;
    Disk& disk = node->disk();
    for (uint32_t place = 0; place < disk.size(); ++place) {
      const bool counts = place == key || (disk.key_of(place) == key && plan_.quorum.is_sloppy);
      is_held = is_held || (counts && knows(disk.at(place).visible.seen_writes, dot));
      is_durable = is_durable || (counts && knows(disk.synced(place).seen_writes, dot));
      is_held = is_held || disk.at(place).visible.logs(key, dot);
      is_durable = is_durable || disk.synced(place).logs(key, dot);
    }
    copies->held += is_held ? 1 : 0;
    copies->durable += is_durable ? 1 : 0;
  }
}

uint64_t SimCluster::paused_since(uint64_t since_us) const {
  uint64_t sum_us = 0;
  for (const auto& [began_us, length_us] : pauses_) {
    sum_us += began_us + length_us > since_us ? length_us : 0;
  }
  return sum_us;
}

void SimCluster::check_answer_time(const Reply& reply, uint64_t asked_us, uint32_t timeout_ms) {
  constexpr uint64_t kAnswerSlackUs = 250'000;
  constexpr uint64_t kExtensionsMax = 3;
  const uint64_t took_us = queue_.now_us() - asked_us;
  // Under faults, a transaction of each other client may hold a lock through three attempts that
  // time out.
  const uint64_t queued = has_cross_partition_ && !plan_.is_fault_free ? plan_.workload_clients : 0;
  const uint64_t extensions = kExtensionsMax * (1 + queued);
  const uint64_t bound_us =
      timeout_ms * 1000ULL + kAnswerSlackUs +
      (reply.may_be_extended ? extensions * plan_.request_timeout_ms * 1000 : 0);
  if (!reply.is_lost && took_us > bound_us + paused_since(asked_us)) {
    oracle_.fail("a request was answered after " + std::to_string(took_us / 1000) +
                 " ms, but its timeout is " + std::to_string(timeout_ms) + " ms");
  }
}

void SimCluster::collect_probes(Shard& shard) {
  const ShardMetrics& metrics = shard.metrics();
  probes_.add("restamped", metrics.restamped_writes);
  probes_.add("leader_elections", metrics.leader_elections);
  probes_.add("leader_requests", metrics.leader_requests);
  probes_.add("leader_entries", metrics.leader_entries);
  probes_.add("leader_retries", metrics.leader_retries);
  probes_.add("cross_partition_commits", metrics.cross_partition_commits);
  probes_.add("transaction_restarts", metrics.transaction_restarts);
  probes_.add("leaderless_requests", metrics.leaderless_requests);
  if (plan_.is_fault_free && metrics.leaderless_requests != 0) {
    oracle_.fail("a request took the leaderless fallback without any fault");
  }
  probes_.add("read_repair", metrics.read_repairs);
  probes_.add("hedged", metrics.hedged_reads);
  probes_.add("passed_on", metrics.forwarded_requests);
  probes_.add("catch_up", metrics.catch_ups);
  probes_.add("filled", metrics.filled_copies);
  probes_.add("exchanged", metrics.exchanges);
  probes_.add("exchange_failed", metrics.failed_exchanges);
  probes_.add("exchange_repair", metrics.exchange_repairs);
  probes_.add("conflict_seen", metrics.conflicts_seen);
  probes_.add("conflict_hidden", metrics.conflicts_hidden);
  probes_.add("quorum_failed", metrics.quorum_failures);
  probes_.add("fallback_coordinated", metrics.fallback_coordinated);
  const HintCounts& hints = shard.hints().counts();
  probes_.add("reap_round", metrics.reap_rounds);
  probes_.add("reaped_key", metrics.reaped_keys);
  probes_.add("pruned_key", metrics.pruned_keys);
  probes_.add("reap_emptied", metrics.emptied_copies);
  probes_.add("reap_waited", metrics.reap_waiting);
  probes_.add("hint_stored", hints.stored);
  probes_.add("hint_delivered", hints.delivered);
  probes_.add("hint_superseded", hints.superseded);
  probes_.add("hint_expired", hints.expired);
  const uint64_t gone = hints.delivered + hints.superseded + hints.expired;
  if (hints.stored != gone + shard.hints().pending_count()) {
    oracle_.fail("hints: " + std::to_string(hints.stored) + " stored, " + std::to_string(gone) +
                 " gone and " + std::to_string(shard.hints().pending_count()) + " pending");
  }
}

bool SimCluster::has_gone(const Dot& dot) {
  const auto is_owners = [&dot](const LocalReplica& copy) {
    return copy.actor == dot.actor && copy.state != ReplicaState::kNone &&
           copy.state != ReplicaState::kHandingOff;
  };
  if (dot.is_zero()) {
    return false;
  }
  for (auto& node : nodes_) {
    for (ShardHost* host : node->shards()) {
      const LocalReplicas& copies = host->shard().copies();
      for (uint32_t p = 0; p < copies.size(); ++p) {
        if (is_owners(copies.at(static_cast<uint16_t>(p)))) {
          return false;
        }
      }
    }
  }
  return true;
}

void SimCluster::note_loss(SimNode& node) {
  node.losses.note_all();
  lost_us_ = queue_.now_us();
}

void SimCluster::note_loss_of(SimNode& node, uint16_t partition) {
  node.losses.note(partition);
  lost_us_ = queue_.now_us();
}

}  // namespace kindred::sim
