#include "tests/sim/world/cluster.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "protocol/peer/membership/node_record_codec.h"
#include "protocol/record/key.h"
#include "protocol/record/record.h"
#include "tests/sim/workloads/client.h"
#include "tests/sim/workloads/workload_client.h"
#include "tests/sim/world/message_text.h"

namespace kindred::sim {
namespace {

/// All delayed messages, restarts and timeouts finish within this time after the faults stop.
constexpr uint64_t kQuietUs = 6'000'000;
/// The additional time in which all nodes must see each other and agree on the configuration.
constexpr uint64_t kAgreeUs = 4'000'000;
constexpr uint64_t kSettleUs = 60'000'000;

}  // namespace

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
      // Automatic rules do not apply to keys with a hash tag.
      key_names_[key] +=
          workload.shares_partition() && !plan_.colocates_automatically() ? "{together}" : "";
      // The checkers need a distinct stored name for each location. A key keeps its plain name if
      // its own hash slot happens to be that of its group.
      const auto stays = [&](uint32_t location) {
        return stored_name(plan_, key_names_[key], location) == key_names_[key];
      };
      while (plan_.key_locations > 1 && key_names_[key].back() != '}' &&
             (stays(1) || stays(plan_.key_locations - 1))) {
        key_names_[key] += "0";
      }
      for (uint32_t location = 1; location < plan_.key_locations; ++location) {
        key_names_[plan_.key_in(key, location)] = stored_name(plan_, key_names_[key], location);
      }
    }
  }
  for (const std::string& name : key_names_) {
    key_refs_.push_back(record::make_key(name, plan_.partitions));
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
  std::vector<membership::Address> seeds;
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
  nodes_.push_back(std::make_unique<SimNode>(*this, node_count() + 1, 1));
  operator_.schedule();
  faults_.start_nodes();
}

std::vector<SimNode*> SimCluster::members() {
  std::vector<SimNode*> result;
  for (auto& node : nodes_) {
    if (!node->is_stale_instance() && operator_.is_wanted(node->number())) {
      result.push_back(node.get());
    }
  }
  return result;
}

std::vector<SimNode*> SimCluster::entry_nodes() {
  std::vector<SimNode*> result = members();
  if (stale_instance().is_up()) {
    result.push_back(&stale_instance());
  }
  return result;
}

std::vector<SimNode*> SimCluster::nodes_of_site(uint32_t site) {
  std::vector<SimNode*> result;
  for (auto& node : nodes_) {
    if (!node->is_stale_instance() && plan_.sites.of(node->number()) == site) {
      result.push_back(node.get());
    }
  }
  return result;
}

void SimCluster::run() {
  start_nodes();
  faults_.schedule();
  busy_disks_.schedule();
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
    for (SimShardDriver* driver : node->shards()) {
      collect_probes(driver->shard());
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
  if (plan_.has_sites()) {
    done = site_checker_.watch(number, request, std::move(done));
  }
  const Operation& operation = request.operation;
  if (const uint32_t key = key_index(operation.key);
      !plan_.has_sites() && !plan_.quorum.is_sloppy() &&
      (plan_.rules.empty() || !plan_.rules[key].merges_counters) && !operation.is_versioned() &&
      operation.quorum.as_configured() && plan_.is_strict(key)) {
    // The checkers exempt sloppy replies from their order, so make sure that there are none.
    done = [this, key, done = std::move(done)](Reply&& reply) {
      if (!reply.is_lost && reply.outcome.code == OutcomeCode::kOk && !reply.outcome.strict) {
        oracle().fail("a Redis command used a sloppy quorum on key " + std::to_string(key));
      }
      done(std::move(reply));
    };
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

void SimCluster::count_replicas(uint32_t key, uint32_t dot, Stamp stamp, uint64_t since_us,
                                ReplicaCounts* counts) {
  const bool was_lost =
      lost_us_ >= since_us ||
      std::any_of(nodes_.begin(), nodes_.end(), [](const auto& node) { return node->is_lossy; });
  if (was_lost) {
    counts->held = counts->durable = UINT32_MAX;
    return;
  }
  for (auto& node : nodes_) {
    bool is_held = false;
    bool is_durable = false;
    Disk& disk = node->disk();
    for (uint32_t place = 0; place < disk.size(); ++place) {
      const bool is_counted = place == key || (disk.key_of(place) == key && plan_.is_sloppy(key));
      is_held = is_held || (is_counted && knows(disk.at(place).visible.seen_writes, dot));
      is_durable = is_durable || (is_counted && knows(disk.synced(place).seen_writes, dot));
      is_held = is_held || disk.at(place).visible.logs(key, dot);
      is_durable = is_durable || disk.synced(place).logs(key, dot);
    }
    // A node rightly discards a write that a flush has overtaken.
    const auto config = node->cluster_config();
    const bool is_flushed = config != nullptr && stamp <= config->flush_stamp;
    counts->held += is_held || is_flushed ? 1 : 0;
    counts->durable += is_durable || is_flushed ? 1 : 0;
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
  constexpr uint64_t kRoundTripsPerTimeout = 8;
  const uint64_t took_us = queue_.now_us() - asked_us;
  // Under faults, a transaction of each other client may hold a lock through three attempts that
  // time out.
  const uint64_t queued = has_cross_partition_ && !plan_.is_fault_free ? plan_.workload_clients : 0;
  // Independently of the leader's progress reports, the timeout starts again each time that the
  // request is sent to another log group.
  const uint64_t extensions =
      kExtensionsMax * (1 + queued) + membership_checker_.regroupings_since(asked_us);
  const uint64_t for_distance_us = kRoundTripsPerTimeout * farthest_us_;
  const uint64_t extension_us = plan_.request_timeout_ms * 1000ULL + for_distance_us;
  // A plain read goes to the leader too if its key is busy or has just expired. It may then wait
  // for a prepared transaction, and its timeout restarts if the key changes its group.
  const bool may_be_extended =
      reply.may_be_extended || queued != 0 || membership_checker_.epochs_since(asked_us) != 0;
  const uint64_t bound_us = timeout_ms * 1000ULL + for_distance_us + kAnswerSlackUs +
                            (may_be_extended ? extensions * extension_us : 0);
  if (!reply.is_lost && took_us > bound_us + paused_since(asked_us)) {
    oracle_.fail("a request was answered after " + std::to_string(took_us / 1000) +
                 " ms, but its timeout is " + std::to_string(timeout_ms) + " ms");
  }
}

void SimCluster::collect_probes(shard::Shard& shard) {
  const core::ShardMetrics& metrics = shard.metrics();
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
  probes_.add("damage_repaired", metrics.damage_repairs);
  probes_.add("catch_up", metrics.catch_ups);
  probes_.add("filled", metrics.bootstrapped_replicas);
  probes_.add("exchanged", metrics.exchanges);
  probes_.add("exchange_failed", metrics.failed_exchanges);
  probes_.add("exchange_repair", metrics.exchange_repairs);
  probes_.add("conflict_seen", metrics.conflicts_seen);
  probes_.add("conflict_hidden", metrics.conflicts_hidden);
  probes_.add("quorum_failed", metrics.quorum_failures);
  probes_.add("fallback_coordinated", metrics.fallback_coordinated);
  const core::HintCounts& hints = shard.hints().counts();
  probes_.add("evicted_key", metrics.evicted_keys);
  probes_.add("reap_round", metrics.reap_rounds);
  probes_.add("reaped_key", metrics.reaped_keys);
  probes_.add("pruned_key", metrics.pruned_keys);
  probes_.add("reap_emptied", metrics.emptied_replicas);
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
  const auto is_owners = [&dot](const core::LocalReplica& copy) {
    return copy.actor == dot.actor && copy.state != core::ReplicaState::kNone &&
           copy.state != core::ReplicaState::kHandingOff;
  };
  if (dot.is_zero()) {
    return false;
  }
  for (auto& node : nodes_) {
    for (SimShardDriver* driver : node->shards()) {
      const core::LocalReplicas& replicas = driver->shard().replicas();
      for (uint32_t p = 0; p < replicas.size(); ++p) {
        if (is_owners(replicas.at(static_cast<uint16_t>(p)))) {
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

bool SimCluster::all_see_each_other() {
  const std::vector<SimNode*> wanted = members();
  return std::all_of(wanted.begin(), wanted.end(), [&](SimNode* node) {
    return node->sees_all_up() && node->cluster_config()->members.size() == wanted.size() &&
           *node->cluster_config() == *wanted.front()->cluster_config();
  });
}

bool SimCluster::has_settled() {
  const std::vector<SimNode*> wanted = members();
  return std::ranges::all_of(wanted,
                             [](SimNode* node) {
                               return node->all_bootstrapped() && node->has_vote() && node->idle();
                             }) &&
         all_see_each_other() && operator_.has_settled();
}

std::string SimCluster::describe_unsettled() {
  std::string why;
  const auto cluster_config = members().front()->cluster_config();
  for (SimNode* node : members()) {
    why += " node " + std::to_string(node->number());
    if (!node->is_ready()) {
      why += node->is_up() ? " not a member" : " down";
      continue;
    }
    why += std::string(node->sees_all_up() ? "" : " misses members") +
           (node->all_bootstrapped() ? "" : " bootstrapping") + (node->idle() ? "" : " busy") +
           (node->has_vote() ? "" : " without vote") +
           (cluster_config == nullptr || *node->cluster_config() == *cluster_config
                ? ""
                : " different configuration");
  }
  if (cluster_config != nullptr) {
    why += "; " + std::to_string(cluster_config->members.size()) + " members, " +
           std::to_string(cluster_config->moves.size()) + " moves, " +
           std::to_string(cluster_config->staged.size()) + " staged, epoch " +
           std::to_string(cluster_config->epoch);
  }
  return why + operator_.describe_pending();
}

/// Stops the faults and waits for restarts, bootstraps and running requests to finish.
void SimCluster::heal() {
  is_healing_ = true;
  network_.heal();
  faults_.stop_stale_instance();
  if (trace_.on()) {
    trace_.add(queue_.now_us(), "healing");
  }
  const uint64_t until_us = queue_.now_us() + kSettleUs;
  run_until_us(queue_.now_us() + kQuietUs);
  while (!oracle_.failed() && !operator_.has_settled() && queue_.run_one(until_us)) {
  }
  const uint64_t agreed_us = queue_.now_us() + kAgreeUs;
  while (!oracle_.failed() && !all_see_each_other() && queue_.run_one(agreed_us)) {
  }
  if (!oracle_.failed() && !all_see_each_other()) {
    oracle_.fail("the nodes don't agree after healing:" + describe_unsettled());
  }
  while (!oracle_.failed() && !has_settled() && queue_.run_one(until_us)) {
  }
  if (!oracle_.failed() && !has_settled()) {
    oracle_.fail("the cluster does not settle:" + describe_unsettled());
  }
}

PartitionIndex SimCluster::partition_of(uint32_t key,
                                        const membership::ClusterConfig& cluster_config) const {
  return cluster_config.partitions().of(key_refs_[key].key, key_refs_[key].slot);
}

void SimCluster::read_everywhere(uint32_t key) {
  for (SimNode* node : members()) {
    Request request;
    Operation& operation = request.operation;
    operation.kind = OpKind::kRead;
    operation.key = key_refs_[key];
    const membership::ClusterConfig& cluster_config = *node->cluster_config();
    operation.quorum.r =
        static_cast<uint8_t>(cluster_config.ring.owners(partition_of(key, cluster_config)).size());
    operation.quorum.is_global = true;
    operation.quorum.timeout_ms = 10'000;
    bool is_done = false;
    ask(node->number(), std::move(request), [this, &is_done, key](Reply&& reply) {
      is_done = true;
      if (reply.is_lost || reply.outcome.code != OutcomeCode::kOk) {
        oracle_.fail("a healthy cluster refuses a read of key " + std::to_string(key) + ": code " +
                     std::to_string(static_cast<int>(reply.outcome.code)) + ", " +
                     std::to_string(reply.outcome.seen) + " of " +
                     std::to_string(reply.outcome.needed));
      }
    });
    const uint64_t until_us = queue_.now_us() + 20'000'000;
    while (!is_done && queue_.run_one(until_us)) {
    }
    if (!is_done) {
      return oracle_.fail("a read was never answered");
    }
    run_until_us(queue_.now_us() + 50'000);
  }
}

/// Checks that anti-entropy alone makes the replicas equal. In each round, every pair of replicas
/// is compared once. One more reap round removes what a replica could not drop while its disk was
/// full, and a second one follows in case the configuration changed during the first. Extra rounds
/// are allowed because a write in flight can restore a pruned context.
void SimCluster::exchange_everywhere() {
  constexpr int kRoundsMin = 3;
  constexpr int kRoundsMax = 6;
  const auto cluster_config = members().front()->cluster_config();
  for (int round = 0; round < kRoundsMax && !oracle_.failed(); ++round) {
    if (round >= (plan_.has_sites() ? 1 : kRoundsMin) &&
        different_key(*cluster_config) == key_refs_.size()) {
      break;
    }
    for (auto& node : nodes_) {
      for (SimShardDriver* driver : node->shards()) {
        driver->start_exchanges();
        if (plan_.reap_every_ms != 0 && (round == 1 || round == 3)) {
          driver->start_reaping();
        }
      }
    }
    const uint64_t until_us = queue_.now_us() + kSettleUs;
    while (!has_settled() && queue_.run_one(until_us)) {
    }
  }
  if (!has_settled() && !oracle_.failed()) {
    oracle_.fail("anti-entropy does not finish:" + describe_unsettled());
  }
  if (const size_t key = different_key(*cluster_config);
      key != key_refs_.size() && !oracle_.failed()) {
    oracle_.fail("replicas of key " + std::to_string(key) + " differ after anti-entropy");
  }
}

/// Reads every key at every node with R=N a few times: read repair makes replicas equal.
/// Checks that one RING REPAIR for each key's partition removes all damaged pages.
void SimCluster::scrub_everywhere() {
  const auto cluster_config = members().front()->cluster_config();
  for (uint32_t key = 0; key < key_refs_.size(); ++key) {
    const auto partition = static_cast<uint16_t>(partition_of(key, *cluster_config));
    const NodeId owner = cluster_config->ring.owners(partition).front();
    node(SimNode::number_of_member(*cluster_config->find_member(owner)))
        .shard_of_partition(partition)
        .repair(partition);
  }
  const uint64_t until_us = queue_.now_us() + kSettleUs;
  while (!oracle_.failed() && !has_settled() && queue_.run_one(until_us)) {
  }
  if (!oracle_.failed() && faults_.has_damaged_pages()) {
    oracle_.fail("a page is still damaged after a repair");
  }
}

void SimCluster::converge() {
  if (faults_.has_damaged_pages()) {
    scrub_everywhere();
  }
  if (plan_.heals_by_exchange) {
    exchange_everywhere();
  }
  for (int round = 0; round < (plan_.has_sites() ? 1 : 3); ++round) {
    for (uint32_t key = 0; key < key_refs_.size() && !oracle_.failed(); ++key) {
      read_everywhere(key);
    }
  }
  // Wait until short-lived values have expired by every node's clock.
  run_until_us(queue_.now_us() + 20'000'000);
}

/// Runs reap rounds and checks that no replica keeps a tombstone or an expired key.
void SimCluster::reap_everywhere() {
  if (plan_.reap_every_ms == 0) {
    return;
  }
  for (int round = 0; round < 3 && !oracle_.failed(); ++round) {
    for (SimNode* node : members()) {
      for (SimShardDriver* driver : node->shards()) {
        driver->start_reaping();
      }
    }
    const uint64_t until_us = queue_.now_us() + kSettleUs;
    while (!oracle_.failed() && !has_settled() && queue_.run_one(until_us)) {
    }
    run_until_us(queue_.now_us() + 2'000'000);  // Wait for commit messages in flight.
    // A tombstone survives if its node crashed between marking and dropping it. Read repair must
    // spread it before it can be reaped again.
    for (uint32_t key = 0; key < key_refs_.size() && round == 0 && !oracle_.failed(); ++key) {
      read_everywhere(key);
    }
  }
  const auto cluster_config = members().front()->cluster_config();
  for (SimNode* node : members()) {
    for (uint32_t key = 0; key < key_refs_.size() && !oracle_.failed(); ++key) {
      State state;
      (void)record::decode_record(key_refs_[key], node->disk().at(key).visible.bytes, &state);
      apply_flush(state, cluster_config->flush_stamp);
      if (!state.never_written() && !state.has_live_sibling(node->now().cluster_ms)) {
        oracle_.fail("node " + std::to_string(node->number()) + " still has the tombstone of key " +
                     std::to_string(key));
      }
    }
  }
}

/// Checks that a SCAN at each node returns exactly the keys that have a live version.
void SimCluster::scan_everywhere(const membership::ClusterConfig& cluster_config) {
  for (SimNode* node : members()) {
    std::vector<bool> seen(key_refs_.size());
    for (uint64_t cursor = 0; !oracle_.failed();) {
      bool is_done = false;
      ask_scan(node->number(), ScanRequest{cursor, 2, 10'000}, [&](const ScanPage& page) {
        is_done = true;
        if (!page.ok) {
          return oracle_.fail("a healthy cluster refuses a scan");
        }
        cursor = page.cursor;
        for (const ScannedKey& key : page.keys) {
          seen[key_index(record::make_key(key.key, plan_.partitions))] = true;
        }
      });
      const uint64_t until_us = queue_.now_us() + 20'000'000;
      while (!is_done && queue_.run_one(until_us)) {
      }
      if (!is_done) {
        return oracle_.fail("a scan was never answered");
      }
      if (cursor == 0) {
        break;
      }
    }
    for (uint32_t key = 0; key < key_refs_.size() && !oracle_.failed(); ++key) {
      const NodeId owner = cluster_config.ring.owners(partition_of(key, cluster_config)).front();
      const Number holder = SimNode::number_of_member(*cluster_config.find_member(owner));
      State state;
      (void)record::decode_record(key_refs_[key], this->node(holder).disk().at(key).visible.bytes,
                                  &state);
      apply_flush(state, cluster_config.flush_stamp);
      if (seen[key] != state.has_live_sibling(node->now().cluster_ms)) {
        oracle_.fail(std::string("a scan ") + (seen[key] ? "shows" : "misses") + " key " +
                     std::to_string(key));
      }
    }
  }
}

/// Returns the first key whose replicas differ, or the number of keys if all agree.
size_t SimCluster::different_key(const membership::ClusterConfig& cluster_config) {
  for (uint32_t key = 0; key < key_refs_.size(); ++key) {
    std::optional<State> first;
    for (const NodeId owner : cluster_config.ring.owners(partition_of(key, cluster_config))) {
      SimNode& holder = node(SimNode::number_of_member(*cluster_config.find_member(owner)));
      State state;
      (void)record::decode_record(key_refs_[key], holder.disk().at(key).visible.bytes, &state);
      apply_flush(state, cluster_config.flush_stamp);
      if (first && !(*first == state)) {
        return key;
      }
      first = state;
      first->own();
    }
  }
  return key_refs_.size();
}

void SimCluster::check_key(uint32_t key, const membership::ClusterConfig& cluster_config) {
  bool is_first = true;
  State state;
  SeenWrites seen_writes;
  for (const NodeId owner : cluster_config.ring.owners(partition_of(key, cluster_config))) {
    SimNode& holder = node(SimNode::number_of_member(*cluster_config.find_member(owner)));
    const DiskRecord& record = holder.disk().at(key).visible;
    seen_writes = join(seen_writes, record.seen_writes);
    State other;
    if (!record::decode_record(key_refs_[key], record.bytes, &other)) {
      return oracle_.fail("a record can't be read");
    }
    // Flushed versions may have been erased from some engines and not yet from others.
    apply_flush(other, cluster_config.flush_stamp);
    if (!is_first && !(other == state)) {
      return oracle_.fail("replicas of key " + std::to_string(key) + " differ after healing");
    }
    state = other;
    is_first = false;
  }
  oracle_.check_final(key, state, seen_writes);
  workload_checker_.found(key, current_location(plan_, cluster_config), state);
}

/// Checks that no member stores keys of a partition that it does not own.
void SimCluster::check_unowned(const membership::ClusterConfig& cluster_config) {
  for (SimNode* node : members()) {
    for (uint32_t key = 0; key < key_refs_.size(); ++key) {
      if (!cluster_config.holds(partition_of(key, cluster_config), node->id()) &&
          !node->disk().at(key).visible.bytes.empty()) {
        return oracle_.fail("node " + std::to_string(node->number()) + " still has key " +
                            std::to_string(key) + ", which it does not own");
      }
    }
  }
}

void SimCluster::check_end() {
  const auto cluster_config = members().front()->cluster_config();
  for (uint32_t key = 0; key < key_refs_.size() && !oracle_.failed(); ++key) {
    check_key(key, *cluster_config);
  }
  for (SimNode* node : members()) {
    if (!node->idle()) {
      oracle_.fail("node " + std::to_string(node->number()) + " has work left over");
    }
    for (SimShardDriver* driver : node->shards()) {
      const core::ShardMetrics& metrics = driver->shard().metrics();
      if (metrics.prepared_transactions != 0 || metrics.in_doubt_transactions != 0) {
        oracle_.fail("node " + std::to_string(node->number()) + " reports a prepared transaction");
      }
    }
  }
  check_hints();
  check_logs();
  scan_everywhere(*cluster_config);
  check_unowned(*cluster_config);
  check_counts(*cluster_config);
  check_trees(*cluster_config);
  membership_checker_.check();
  workload_checker_.check();
}

/// A shard is idle only if its logs are empty. Their records must be erased too, unless a fault may
/// have interrupted the erasure.
void SimCluster::check_logs() {
  if (!plan_.has_no_failures()) {
    return;
  }
  for (SimNode* node : members()) {
    for (uint32_t place = 0; place < node->disk().size(); ++place) {
      if (const SharedEntry& entry = node->disk().at(place).visible.entry; entry != nullptr) {
        oracle_.fail("node " + std::to_string(node->number()) + " is left with a log tail in p" +
                     std::to_string(node->key_at(place).partition) + ":" + describe(*entry));
      }
    }
  }
}

/// Checks that no hint is pending or left in an engine.
void SimCluster::check_hints() {
  for (SimNode* node : members()) {
    uint64_t pending = 0;
    for (SimShardDriver* driver : node->shards()) {
      pending += driver->shard().hints().pending_count();
    }
    Disk& disk = node->disk();
    for (uint32_t place = 0; place < disk.size(); ++place) {
      const bool is_left = disk.target_of(place) != 0 && !disk.is_internal(place) &&
                           !disk.at(place).visible.bytes.empty();
      if ((is_left || pending != 0) && !oracle_.failed()) {
        oracle_.fail("node " + std::to_string(node->number()) + " is left with hints, " +
                     std::to_string(pending) + " by its count");
      }
    }
  }
}

/// Checks the key counters behind DBSIZE against the stored keys.
void SimCluster::check_counts(const membership::ClusterConfig& cluster_config) {
  for (SimNode* node : members()) {
    uint64_t counted = 0;
    uint64_t live = 0;
    uint64_t counted_bytes = 0;
    uint64_t live_bytes = 0;
    const uint64_t now_ms = node->now().cluster_ms;
    for (SimShardDriver* driver : node->shards()) {
      for (uint32_t p = 0; p < cluster_config.ring.partition_count(); ++p) {
        counted += driver->shard().replicas().at(static_cast<uint16_t>(p)).count.live(now_ms);
      }
      counted_bytes += driver->shard().live_bytes(node->now());
    }
    for (uint32_t i = 0; i < key_refs_.size(); ++i) {
      State state;
      (void)record::decode_record(key_refs_[i], node->disk().at(i).visible.bytes, &state);
      apply_flush(state, cluster_config.flush_stamp);
      if (state.has_live_sibling(now_ms)) {
        ++live;
        live_bytes += core::live_bytes_of(key_refs_[i].key, core::key_stats(state));
      }
    }
    if (counted != live && node->count_is_exact && !oracle_.failed()) {
      oracle_.fail("node " + std::to_string(node->number()) + " counts " + std::to_string(counted) +
                   " keys and holds " + std::to_string(live));
    }
    if (counted_bytes != live_bytes && node->count_is_exact && !oracle_.failed()) {
      oracle_.fail("node " + std::to_string(node->number()) + " counts " +
                   std::to_string(counted_bytes) + " bytes and holds " +
                   std::to_string(live_bytes));
    }
  }
}

/// Checks the Merkle trees against the stored keys.
void SimCluster::check_trees(const membership::ClusterConfig& cluster_config) {
  for (SimNode* node : members()) {
    for (uint32_t p = 0; p < cluster_config.ring.partition_count() && !oracle_.failed(); ++p) {
      const auto partition = static_cast<uint16_t>(p);
      const core::LocalReplica& copy =
          node->shard_of_partition(partition).shard().replicas().at(partition);
      if (copy.state != core::ReplicaState::kBootstrapped) {
        continue;
      }
      entropy::MerkleTree held(cluster_config.ring.slots_of(p), copy.tree.tree().level());
      for (uint32_t i = 0; i < key_refs_.size(); ++i) {
        State state;
        if (partition_of(i, cluster_config) == p) {
          (void)record::decode_record(key_refs_[i], node->disk().at(i).visible.bytes, &state);
          apply_flush(state, cluster_config.flush_stamp);
          held.update({key_refs_[i].slot, key_refs_[i].hash}, 0, core::tree_digest(state));
        }
      }
      if (!copy.tree.is_exact() || !(held == copy.tree.tree())) {
        std::string keys;
        for (uint32_t i = 0; i < key_refs_.size(); ++i) {
          keys += partition_of(i, cluster_config) == p ? " " + std::to_string(i) : "";
        }
        oracle_.fail("node " + std::to_string(node->number()) + " has a wrong tree of partition " +
                     std::to_string(p) + ", keys" + keys +
                     (copy.tree.is_exact() ? "" : ", in doubt"));
      }
    }
  }
}

}  // namespace kindred::sim
