// Chooses the keys, clients and faults of the contention workloads.
#include <algorithm>
#include <array>

#include "replication/types/elements.h"
#include "tests/sim/bank_checker.h"
#include "tests/sim/plan.h"
#include "tests/sim/prng.h"
#include "tests/sim/serial_checker.h"

namespace kindred::sim {

namespace {

/// Removes all faults and long delays, so that every request must succeed promptly.
void without_faults(Plan& plan) {
  plan.formation = Formation::kTogether;
  plan.slow_chance = 0;
  plan.slow_us_max = 30'000;
  plan.delay_spread_us = std::min<uint64_t>(plan.delay_spread_us, 5'000);
  plan.drop_chance = plan.garble_chance = 0;
  plan.load_failure_chance = plan.store_failure_chance = plan.store_refusal_chance = 0;
  plan.stall_us_max = 30'000;
  plan.sync_us_max = 3'000;
  plan.clocks_jump = false;
  plan.net_partition_every_ms = plan.crash_every_ms = plan.stop_every_ms =
      plan.machine_crash_every_ms = 0;
  plan.lossy_every_ms = plan.disk_fault_every_ms = plan.pause_every_ms = 0;
  plan.link_reset_every_ms = plan.ring_change_every_ms = plan.n_change_every_ms = 0;
  plan.hangs = false;
}

uint8_t choose_type(Workload::Kind kind, Prng& prng) {
  constexpr std::array kOfQueues = {kTypeList, kTypeList, kTypeSet, kTypeSortedSet, kTypeStream};
  switch (kind) {
    case Workload::Kind::kFieldCounter:
      return kTypeHash;
    case Workload::Kind::kCart:
      return prng.one_in(2) ? kTypeHash : kTypeSet;
    case Workload::Kind::kQueue:
      return kOfQueues[prng.below(kOfQueues.size())];
    case Workload::Kind::kMoves:
    case Workload::Kind::kSerial:
    case Workload::Kind::kBank:
      return kTypeList;
    case Workload::Kind::kBoard:
      return kTypeSortedSet;
    case Workload::Kind::kVisitors:
      return kTypeHyperLogLog;
    default:
      return kTypeString;
  }
}

void add(Plan& plan, Workload::Kind kind, uint32_t keys, Prng& prng) {
  const uint8_t type = choose_type(kind, prng);
  plan.workloads.push_back({kind, static_cast<uint32_t>(plan.keys.size()), keys, type});
  plan.keys.insert(plan.keys.end(), keys,
                   type == kTypeString ? KeyClass::kContested : KeyClass::kElements);
}

/// Adds key migrations. The plan must have only contention workloads.
void add_regroupings(Plan& plan) {
  plan.places = 3;
  plan.n_change_every_ms = 0;
  plan.keys.assign(plan.keys.size() * plan.places, KeyClass::kMigrated);
}

}  // namespace

void add_workloads(Plan& plan, const std::vector<Workload::Kind>& kinds) {
  Prng prng(plan.seed * 2 + 0xc047e57);
  plan.is_fault_free = prng.one_in(4);
  if (plan.is_fault_free) {
    without_faults(plan);
  }
  // Runs of the bank alone leave out the other clients, which would take most of their time.
  if (!prng.one_in(4) || kinds == std::vector{Workload::Kind::kBank}) {
    plan.keys.clear();
    plan.rules.clear();
    plan.clients = 0;
  }
  // A flush reaches the nodes one by one, and would delete data that the checkers rely on.
  plan.flush_every_ms = 0;
  plan.stores_in_groups = prng.one_in(2);
  bool may_regroup = plan.clients == 0 && !plan.is_fault_free;
  for (uint64_t left = prng.between(1, 2); left != 0; --left) {
    const Workload::Kind kind = kinds[prng.below(kinds.size())];
    if (const bool is_bank = kind == Workload::Kind::kBank;
        is_bank || kind == Workload::Kind::kSerial) {
      add(plan, kind, is_bank ? kBankKeys : kSerialKeys, prng);
      std::fill_n(plan.keys.begin() + plan.workloads.back().first_key,
                  is_bank ? kBankStrings : kListKey, KeyClass::kContested);
      // Only sloppy quorums permit the leaderless fallback, so three nodes get them too.
      plan.quorum.is_sloppy =
          plan.quorum.is_sloppy || (plan.quorum.write == 2 && plan.rules.empty() && prng.one_in(4));
      may_regroup = may_regroup && is_bank;  // the simulated router has no blocked clients
      break;
    }
    if (kind == Workload::Kind::kAccounts || kind == Workload::Kind::kScripts ||
        kind == Workload::Kind::kMoves) {
      add(plan, kind, 3, prng);
      continue;
    }
    for (uint64_t count = prng.between(1, 2); count != 0; --count) {
      // With sloppy quorums, both sides of a network partition may set and delete the key. A SET
      // with W below a majority is not ordered with the increments either.
      const bool is_plain = kind == Workload::Kind::kResetCounter &&
                            (plan.quorum.is_sloppy || 2U * plan.quorum.write <= plan.replicas);
      add(plan, is_plain ? Workload::Kind::kCounter : kind, 1, prng);
    }
  }
  if (may_regroup && prng.one_in(3)) {
    add_regroupings(plan);
  }
  if (!plan.rules.empty() || plan.n_change_every_ms != 0) {
    Keyspace rule;
    rule.read = rule.write = plan.n_change_every_ms != 0 ? 3 : 0;
    plan.rules.resize(plan.keys.size(), rule);
  }
  plan.workload_clients = static_cast<uint32_t>(prng.between(4, 8));
  plan.workload_think_us_max = prng.one_in(3) ? 8'000 : prng.between(30'000, 100'000);
  const uint32_t rush_percent = plan.workload_think_us_max < 10'000 ? 3 : 15;
  plan.burst_percent = prng.one_in(50) ? 100 : rush_percent;
  plan.jobs_max = static_cast<uint32_t>(prng.one_in(50) ? 2 * kManyElements : prng.between(4, 24));
  plan.workload_keeps_node = prng.one_in(2);
  plan.lock_ms_max = static_cast<uint32_t>(prng.one_in(2) ? prng.between(200, 1'500)
                                                          : prng.between(4'000, 15'000));
}

}  // namespace kindred::sim
