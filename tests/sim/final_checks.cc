// The final phase of a run: faults stop, the cluster must settle, and its state is checked.
#include <algorithm>
#include <optional>

#include "protocol/membership/node_record_codec.h"
#include "protocol/record/key.h"
#include "protocol/record/record.h"
#include "tests/sim/cluster.h"
#include "tests/sim/message_text.h"

namespace kindred::sim {

namespace {

/// All delayed messages, restarts and timeouts finish within this time after the faults stop.
constexpr uint64_t kQuietUs = 6'000'000;
/// The additional time in which all nodes must see each other and agree on the configuration.
constexpr uint64_t kAgreeUs = 4'000'000;
constexpr uint64_t kSettleUs = 60'000'000;

}  // namespace

bool SimCluster::all_see_each_other() {
  const std::vector<SimNode*> wanted = members();
  return std::all_of(wanted.begin(), wanted.end(), [&](SimNode* node) {
    return node->sees_all_up() && node->document()->members.size() == wanted.size() &&
           *node->document() == *wanted.front()->document();
  });
}

bool SimCluster::has_settled() {
  const std::vector<SimNode*> wanted = members();
  return all_see_each_other() && operator_.has_settled() &&
         std::all_of(wanted.begin(), wanted.end(),
                     [](SimNode* node) { return node->all_bootstrapped() && node->idle(); });
}

std::string SimCluster::describe_unsettled() {
  std::string why;
  const auto document = members().front()->document();
  for (SimNode* node : members()) {
    why += " node " + std::to_string(node->number());
    if (!node->is_ready()) {
      why += node->is_up() ? " not a member" : " down";
      continue;
    }
    why +=
        std::string(node->sees_all_up() ? "" : " misses members") +
        (node->all_bootstrapped() ? "" : " bootstrapping") + (node->idle() ? "" : " busy") +
        (node->has_vote() ? "" : " without vote") +
        (document == nullptr || *node->document() == *document ? "" : " different configuration");
  }
  if (document != nullptr) {
    why += "; " + std::to_string(document->members.size()) + " members, " +
           std::to_string(document->moves.size()) + " moves, " +
           std::to_string(document->staged.size()) + " staged, epoch " +
           std::to_string(document->epoch);
  }
  return why + operator_.describe_pending();
}

/// Stops the faults and waits for restarts, bootstraps and running requests to finish.
void SimCluster::heal() {
  is_healing_ = true;
  network_.heal();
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

PartitionIndex SimCluster::partition_of(uint32_t key, const ClusterConfig& document) const {
  return document.partitions().of(key_refs_[key].key, key_refs_[key].slot);
}

void SimCluster::read_everywhere(uint32_t key) {
  for (SimNode* node : members()) {
    Request request;
    Operation& operation = request.operation;
    operation.kind = OpKind::kRead;
    operation.key = key_refs_[key];
    const ClusterConfig& document = *node->document();
    operation.quorum.r =
        static_cast<uint8_t>(document.ring.owners(partition_of(key, document)).size());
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
/// full. Extra rounds are allowed because a write in flight can restore a pruned context.
void SimCluster::exchange_everywhere() {
  constexpr int kRoundsMin = 3;
  constexpr int kRoundsMax = 6;
  const auto document = members().front()->document();
  for (int round = 0; round < kRoundsMax && !oracle_.failed(); ++round) {
    if (round >= kRoundsMin && different_key(*document) == key_refs_.size()) {
      break;
    }
    for (auto& node : nodes_) {
      for (ShardHost* host : node->shards()) {
        host->start_exchanges();
        if (plan_.reap_every_ms != 0 && round == 1) {
          host->start_reaping();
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
  if (const size_t key = different_key(*document); key != key_refs_.size() && !oracle_.failed()) {
    oracle_.fail("replicas of key " + std::to_string(key) + " differ after anti-entropy");
  }
}

/// Reads every key at every node with R=N a few times: read repair makes replicas equal.
void SimCluster::converge() {
  if (plan_.heals_by_exchange) {
    exchange_everywhere();
  }
  for (int round = 0; round < 3; ++round) {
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
      for (ShardHost* host : node->shards()) {
        host->start_reaping();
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
  const auto document = members().front()->document();
  for (SimNode* node : members()) {
    for (uint32_t key = 0; key < key_refs_.size() && !oracle_.failed(); ++key) {
      State state;
      (void)decode_record(key_refs_[key], node->disk().at(key).visible.bytes, &state);
      apply_flush(state, document->flush_stamp);
      if (!state.never_written() && !state.has_live_sibling(node->now().cluster_ms)) {
        oracle_.fail("node " + std::to_string(node->number()) + " still has the tombstone of key " +
                     std::to_string(key));
      }
    }
  }
}

/// Checks that a SCAN at each node returns exactly the keys that have a live version.
void SimCluster::scan_everywhere(const ClusterConfig& document) {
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
          seen[key_index(make_key(key.key, plan_.partitions))] = true;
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
      const NodeId owner = document.ring.owners(partition_of(key, document)).front();
      const Number holder = node->number_at(document.find_member(owner)->peer_address);
      State state;
      (void)decode_record(key_refs_[key], this->node(holder).disk().at(key).visible.bytes, &state);
      apply_flush(state, document.flush_stamp);
      if (seen[key] != state.has_live_sibling(node->now().cluster_ms)) {
        oracle_.fail(std::string("a scan ") + (seen[key] ? "shows" : "misses") + " key " +
                     std::to_string(key));
      }
    }
  }
}

/// Returns the first key whose replicas differ, or the number of keys if all agree.
size_t SimCluster::different_key(const ClusterConfig& document) {
  for (uint32_t key = 0; key < key_refs_.size(); ++key) {
    std::optional<State> first;
    for (const NodeId owner : document.ring.owners(partition_of(key, document))) {
      SimNode& holder =
          node(members().front()->number_at(document.find_member(owner)->peer_address));
      State state;
      (void)decode_record(key_refs_[key], holder.disk().at(key).visible.bytes, &state);
      apply_flush(state, document.flush_stamp);
      if (first && !(*first == state)) {
        return key;
      }
      first = state;
      first->own();
    }
  }
  return key_refs_.size();
}

void SimCluster::check_key(uint32_t key, const ClusterConfig& document) {
  bool is_first = true;
  State state;
  SeenWrites seen_writes;
  for (const NodeId owner : document.ring.owners(partition_of(key, document))) {
    SimNode& holder = node(members().front()->number_at(document.find_member(owner)->peer_address));
    const DiskRecord& record = holder.disk().at(key).visible;
    seen_writes = join(seen_writes, record.seen_writes);
    State other;
    if (!decode_record(key_refs_[key], record.bytes, &other)) {
      return oracle_.fail("a record can't be read");
    }
    // Flushed versions may have been erased from some engines and not yet from others.
    apply_flush(other, document.flush_stamp);
    if (!is_first && !(other == state)) {
      return oracle_.fail("replicas of key " + std::to_string(key) + " differ after healing");
    }
    state = other;
    is_first = false;
  }
  oracle_.check_final(key, state, seen_writes);
  workload_checker_.found(key, migrations_begun(document), state);
}

/// Checks that no member stores keys of a partition that it does not own.
void SimCluster::check_unowned(const ClusterConfig& document) {
  for (SimNode* node : members()) {
    for (uint32_t key = 0; key < key_refs_.size(); ++key) {
      if (!document.holds(partition_of(key, document), node->id()) &&
          !node->disk().at(key).visible.bytes.empty()) {
        return oracle_.fail("node " + std::to_string(node->number()) + " still has key " +
                            std::to_string(key) + ", which it does not own");
      }
    }
  }
}

void SimCluster::check_end() {
  const auto document = members().front()->document();
  for (uint32_t key = 0; key < key_refs_.size() && !oracle_.failed(); ++key) {
    check_key(key, *document);
  }
  for (SimNode* node : members()) {
    if (!node->idle()) {
      oracle_.fail("node " + std::to_string(node->number()) + " has work left over");
    }
    for (ShardHost* host : node->shards()) {
      const ShardMetrics& metrics = host->shard().metrics();
      if (metrics.prepared_transactions != 0 || metrics.in_doubt_transactions != 0) {
        oracle_.fail("node " + std::to_string(node->number()) + " reports a prepared transaction");
      }
    }
  }
  check_hints();
  check_logs();
  scan_everywhere(*document);
  check_unowned(*document);
  check_counts(*document);
  check_trees(*document);
  membership_checker_.check();
  workload_checker_.check();
}

/// A shard is idle only if its logs are empty. Their records must be erased too, unless a fault may
/// have interrupted the erasure.
void SimCluster::check_logs() {
  if (!plan_.is_peaceful()) {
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
    for (ShardHost* host : node->shards()) {
      pending += host->shard().hints().pending_count();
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
void SimCluster::check_counts(const ClusterConfig& document) {
  for (SimNode* node : members()) {
    uint64_t counted = 0;
    uint64_t live = 0;
    const uint64_t now_ms = node->now().cluster_ms;
    for (ShardHost* host : node->shards()) {
      for (uint32_t p = 0; p < document.ring.partition_count(); ++p) {
        counted += host->shard().copies().at(static_cast<uint16_t>(p)).count.live(now_ms);
      }
    }
    for (uint32_t i = 0; i < key_refs_.size(); ++i) {
      State state;
      (void)decode_record(key_refs_[i], node->disk().at(i).visible.bytes, &state);
      apply_flush(state, document.flush_stamp);
      live += state.has_live_sibling(now_ms) ? 1 : 0;
    }
    if (counted != live && node->count_is_exact && !oracle_.failed()) {
      oracle_.fail("node " + std::to_string(node->number()) + " counts " + std::to_string(counted) +
                   " keys and holds " + std::to_string(live));
    }
  }
}

/// Checks the Merkle trees against the stored keys.
void SimCluster::check_trees(const ClusterConfig& document) {
  for (SimNode* node : members()) {
    for (uint32_t p = 0; p < document.ring.partition_count() && !oracle_.failed(); ++p) {
      const auto partition = static_cast<uint16_t>(p);
      const LocalReplica& copy = node->shard_of_partition(partition).shard().copies().at(partition);
      if (copy.state != ReplicaState::kBootstrapped) {
        continue;
      }
      MerkleTree held(document.ring.slots_of(p), copy.tree.tree().level());
      for (uint32_t i = 0; i < key_refs_.size(); ++i) {
        State state;
        if (partition_of(i, document) == p) {
          (void)decode_record(key_refs_[i], node->disk().at(i).visible.bytes, &state);
          apply_flush(state, document.flush_stamp);
          held.update({key_refs_[i].slot, key_refs_[i].hash}, 0, tree_digest(state));
        }
      }
      if (!copy.tree.is_exact() || !(held == copy.tree.tree())) {
        std::string keys;
        for (uint32_t i = 0; i < key_refs_.size(); ++i) {
          keys += partition_of(i, document) == p ? " " + std::to_string(i) : "";
        }
        oracle_.fail("node " + std::to_string(node->number()) + " has a wrong tree of partition " +
                     std::to_string(p) + ", keys" + keys +
                     (copy.tree.is_exact() ? "" : ", in doubt"));
      }
    }
  }
}

}  // namespace kindred::sim
