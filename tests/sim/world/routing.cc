#include "tests/sim/world/routing.h"

#include <utility>

#include "protocol/record/key_codec.h"
#include "tests/sim/world/cluster.h"

namespace kindred::sim {

namespace {

/// Returns a configuration with only the rules that put the workload keys in `location`.
membership::ClusterConfig rules_for(const Plan& plan, uint32_t location) {
  membership::ClusterConfig rules;
  if (location != 0 && plan.colocates_automatically()) {
    rules.colocations = {{"key:*", static_cast<SlotIndex>(plan.seed * 997 % kSlotCount)}};
  } else if (location != 0) {
    Keyspace& keyspace = rules.keyspaces.emplace_back();
    keyspace.pattern = "key:*";
    keyspace.together = location == 1 ? 1 : 0;
  }
  return rules;
}

}  // namespace

std::string stored_name(const Plan& plan, std::string_view name, uint32_t location) {
  return colocation::KeyLayout(record::kKeyCodec, rules_for(plan, location), KeyPartitions())
      .full_key(0, name);
}

uint32_t current_location(const Plan& plan, const membership::ClusterConfig& cluster_config) {
  return static_cast<uint32_t>((cluster_config.placement() + 1) / 2 % plan.key_locations);
}

SimRouting::SimRouting(SimNode& node, NodeId self)
    : node_(node), router_(*this, record::kKeyCodec), migration_driver_(self, *this), up_{self} {
  schedule_migration();
}

uint64_t SimRouting::now_ms() const {
  return node_.local_time().mono_us / 1000;
}

void SimRouting::schedule_migration() {
  SimCluster& cluster = node_.cluster();
  node_.later(cluster.prng(RandomPurpose::kFaults).below(cluster.end_us() / 2), [this, &cluster] {
    const Plan& plan = cluster.plan();
    const uint32_t next = (current_location(plan, *cluster_config()) + 1) % plan.key_locations;
    if (cluster.is_healing() || (next == 0 && !plan.colocates_automatically())) {
      return;
    }
    const auto count = [&cluster, next](const Result<>& result) {
      cluster.probes().add(!result     ? "migration_refused"
                           : next == 0 ? "migrated_back"
                                       : "migrated");
    };
    if (plan.colocates_automatically()) {
      migration_driver_.colocate(rules_for(plan, next).colocations, count, now_ms());
    } else {
      migration_driver_.begin(rules_for(plan, next).keyspaces, count, now_ms());
    }
    keep_ticking();
    schedule_migration();
  });
}

void SimRouting::keep_ticking() {
  if (migration_driver_.is_idle() || std::exchange(is_tick_due_, true)) {
    return;
  }
  node_.later(colocation::MigrationDriver::kTickMs * 1000, [this] {
    is_tick_due_ = false;
    if (node_.is_serving()) {
      router_.advance(now_ms());
      migration_driver_.tick(now_ms());
    }
    keep_ticking();
  });
}

void SimRouting::set_cluster(
    const std::shared_ptr<const membership::ClusterConfig>& cluster_config) {
  router_.set_cluster(cluster_config);
  keep_ticking();
}

void SimRouting::set_alive(NodeId member, bool is_up) {
  if (is_up) {
    up_.insert(member);
  } else {
    up_.erase(member);
  }
}

/// Only strict requests keep their connection.
void SimRouting::submit(ClientToken token, const Operation& operation, uint64_t connection) {
  node_.cluster().probes().add("asked_while_migrating", router_.is_migrating() ? 1 : 0);
  const bool is_strict = operation.pipeline.status != nullptr;
  if (is_strict) {
    connections_[token] = connection;
  }
  router_.submit(token, operation, now_ms() + node_.cluster().plan().request_timeout_ms,
                 is_strict ? connection + 1 : 0);
}

bool SimRouting::takes_answer(ClientToken token, Outcome& outcome) {
  if (token >= colocation::kFirstRouterToken) {
    router_.migrator().answered(token, std::move(outcome));
    return true;
  }
  if (sent_.erase(token) != 0) {
    router_.note_answer(token);
  }
  return false;
}

/// Uses the mailbox, so that the shard first installs the configuration that the router used.
void SimRouting::send(ClientToken token, const Operation& operation) {
  if (token < colocation::kFirstRouterToken) {
    sent_.insert(token);
  }
  Operation kept = operation;
  kept.key = node_.cluster().keys()[node_.cluster().key_index(operation.key)];
  kept.value.own();
  const auto known = connections_.extract(token);
  const uint64_t connection = known.empty() ? coordinator::kNoConnection : known.mapped();
  node_.post(static_cast<uint8_t>(node_.index_of_partition(kept.key.partition)),
             [this, token, kept, connection] {
               node_.shard_of_partition(kept.key.partition).submit(token, kept, kNone, connection);
             });
}

void SimRouting::send_scan(ClientToken token, const ScanRequest& request) {
  node_.ask_scan(token, request, [&node = node_, token](const ScanPage& page) {
    if (node.routing() != nullptr) {
      node.routing()->router_.migrator().scanned(token, ScanPage(page));
    }
  });
}

void SimRouting::refuse(ClientToken token, Outcome&& outcome) {
  node_.answer(token, std::move(outcome), [](uint32_t) { return nullptr; });
}

core::QuorumDefaults SimRouting::quorum_defaults() const {
  return node_.cluster().plan().quorum;
}

std::shared_ptr<const membership::ClusterConfig> SimRouting::cluster_config() {
  return node_.cluster_config();
}

NodeId SimRouting::driver_for(NodeId named) {
  const auto is_node_reachable = [this](NodeId node) {
    return up_.contains(node) && cluster_config()->find_member(node) != nullptr;
  };
  const auto lowest = std::find_if(up_.begin(), up_.end(), is_node_reachable);
  return is_node_reachable(named) || lowest == up_.end() ? named : *lowest;
}

void SimRouting::add_member_state(uint64_t epoch, colocation::MembersState* state) const {
  state->any_writes |= !router_.is_drained();
  for (SimShardDriver* driver : node_.shards()) {
    state->any_behind |= driver->config_epoch() < epoch;
    state->any_writes |= driver->shard().has_late_writes();
    state->any_sweeps |= driver->shard().is_sweeping();
  }
}

/// Inspects each member directly at a random time, instead of using the simulated network.
void SimRouting::ask_members(uint64_t epoch,
                             std::function<void(const colocation::MembersState&)> done) {
  SimCluster& cluster = node_.cluster();
  const uint64_t trip_us = cluster.plan().delay_us + cluster.plan().delay_spread_us;
  const auto state =
      std::make_shared<colocation::MembersState>(colocation::MembersState{node_.sees_all_up()});
  for (const membership::Member& member : cluster_config()->members) {
    SimNode& asked = cluster.node(SimNode::number_of_member(member));
    cluster.queue().after(
        cluster.prng(RandomPurpose::kThreads).below(trip_us), [&asked, epoch, state] {
          if (asked.is_ready() && asked.paused_until_us <= asked.local_time().mono_us) {
            asked.routing()->add_member_state(epoch, state.get());
          } else {
            state->all_answered = false;
          }
        });
  }
  node_.later(2 * trip_us, [state, then = std::move(done)] { then(*state); });
}

void SimRouting::edit_cluster_config(membership::ConfigEdit edit, membership::ChangeDone done) {
  node_.ask_edit(std::move(edit),
                 [&node = node_, then = std::move(done)](const std::string& error, uint64_t epoch) {
                   if (node.routing() != nullptr) {
                     error.empty() ? then(epoch) : then(make_error(error));
                   }
                 });
}

void SimRouting::migrate_all(std::function<void(bool ok, uint64_t keys)> done) {
  router_.migrator().migrate_all(std::move(done));
}

void SimRouting::log_notice(std::string_view text) {
  node_.log(membership::LogLevel::kNotice, text);
}

}  // namespace kindred::sim
