#include "tests/sim/world/plan.h"

#include <algorithm>
#include <array>

#include "replication/types/collections/collection.h"
#include "replication/types/collections/elements.h"
#include "tests/sim/checkers/bank_checker.h"
#include "tests/sim/checkers/serial_checker.h"
#include "tests/sim/checkers/session_checker.h"
#include "tests/sim/world/prng.h"

namespace kindred::sim {
namespace {

void choose_cluster(Plan& plan, Prng& prng) {
  plan.nodes = prng.one_in(3) ? static_cast<uint32_t>(prng.between(4, 5)) : 3;
  plan.replicas = 3;
  plan.partitions = prng.one_in(2) ? 16 : 4;
  plan.log_groups = Plan::kLogGroups[plan.seed / 3 % Plan::kLogGroups.size()];
  plan.regroup_every_ms = std::array{0U, 0U, 3000U, 1000U}[plan.seed / 15 % 4];
  for (uint32_t i = 0; i < plan.nodes; ++i) {
    plan.shards.push_back(prng.one_in(3) ? 2 : 1);
  }
  const uint64_t quorums = prng.below(20);
  plan.quorum.read = 2;
  plan.quorum.write = 2;
  if (quorums == 0) {
    plan.quorum.read = 1;
    plan.quorum.write = 3;
  } else if (quorums == 1) {
    plan.quorum.read = 3;
    plan.quorum.write = 1;
  } else if (quorums == 2) {
    plan.quorum.read = 1;
  } else if (quorums == 3) {
    plan.quorum.read = 3;
  }
  plan.durability = prng.one_in(4)   ? Durability::kMemory
                    : prng.one_in(3) ? Durability::kLogged
                                     : Durability::kSynced;
  plan.request_timeout_ms = static_cast<uint32_t>(prng.between(150, 800));
}

void choose_formation(Plan& plan, Prng& prng) {
  const uint64_t how = prng.below(12);
  plan.formation = how == 0   ? Formation::kOneLate
                   : how == 1 ? Formation::kUnreachableSeed
                   : how < 4  ? Formation::kDisturbed
                              : Formation::kTogether;
  plan.formation_spread_us = prng.one_in(4) ? 3'000'000 : 50'000;
}

void choose_workload(Plan& plan, Prng& prng) {
  plan.keys = {KeyClass::kVersions, KeyClass::kRegister, KeyClass::kMixed,     KeyClass::kLog,
               KeyClass::kCounter,  KeyClass::kExpiry,   KeyClass::kShortLived};
  if (prng.one_in(3)) {
    const KeyClass focus = plan.keys[prng.below(plan.keys.size())];
    plan.keys.assign(2, focus);
    plan.keys.push_back(KeyClass::kMixed);
    plan.keys.push_back(KeyClass::kVersions);
  }
  plan.clients = static_cast<uint32_t>(prng.between(3, 6));
  plan.think_us_max = prng.between(30'000, 150'000);
}

void choose_network(Plan& plan, Prng& prng) {
  if (prng.one_in(3)) {
    plan.delay_spread_us = prng.between(5'000, 40'000);
  }
  plan.slow_chance = prng.one_in(2) ? 10'000 : 1'000;
  plan.slow_us_max = prng.one_in(4) ? 4'000'000 : 300'000;
  plan.drop_chance = prng.one_in(2) ? prng.between(1'000, 40'000) : 0;
  plan.duplicate_chance = prng.one_in(2) ? prng.between(1'000, 40'000) : 0;
  plan.garble_chance = prng.one_in(6) ? 300 : 0;
}

void choose_faults(Plan& plan, Prng& prng) {
  auto every = [&prng](uint64_t one_in, uint32_t low_ms, uint32_t high_ms) {
    return prng.one_in(one_in) ? static_cast<uint32_t>(prng.between(low_ms, high_ms)) : 0;
  };
  plan.net_partition_every_ms = every(2, 1'500, 8'000);
  plan.crash_every_ms = every(2, 2'000, 8'000);
  plan.stop_every_ms = every(4, 3'000, 10'000);
  plan.machine_crash_every_ms = every(3, 3'000, 12'000);
  plan.lossy_every_ms = every(3, 3'000, 10'000);
  plan.pause_every_ms = every(4, 2'000, 8'000);
  plan.link_reset_every_ms = every(3, 1'000, 6'000);
  plan.flush_every_ms = every(8, 8'000, 20'000);
  if (prng.one_in(6)) {
    // Keep replicas bootstrapping most of the time, while their sources crash and restart.
    plan.lossy_every_ms = 600;
    plan.crash_every_ms = 900;
    plan.drop_chance = 60'000;
    plan.clock_skew_ms_max = 3'000;
  }
  plan.store_failure_chance = prng.one_in(4) ? 2'000 : 0;
  plan.store_refusal_chance = prng.one_in(4) ? 2'000 : 0;
}

/// Sometimes enables sloppy quorums, with more than N nodes and often several of them down.
void choose_sloppy(Plan& plan, Prng& prng) {
  if (plan.quorum.write != 2 || !prng.one_in(3)) {
    return;
  }
  plan.quorum.sloppy = SloppyQuorum::kYes;
  plan.nodes = static_cast<uint32_t>(prng.between(4, 6));
  plan.shards.resize(plan.nodes, 1);
  plan.hint_ttl_ms = prng.one_in(2) ? prng.between(500, 3'000) : plan.hint_ttl_ms;
  if (prng.one_in(2)) {
    plan.crash_every_ms = static_cast<uint32_t>(prng.between(300, 1'200));
    plan.net_partition_every_ms = static_cast<uint32_t>(prng.between(1'000, 4'000));
  }
  if (prng.one_in(4)) {
    plan.store_failure_chance = 3'000;
    plan.store_refusal_chance = 3'000;
  }
}

/// Sometimes gives keys their own keyspace settings: other quorums, no registers, or a resolver. W
/// stays at least 2, because a write on only one replica is lost with that replica.
void choose_rules(Plan& plan, Prng& prng) {
  const bool is_usual = plan.quorum.read == 2 && plan.quorum.write == 2 && !plan.quorum.is_sloppy();
  if (!is_usual || !prng.one_in(3)) {
    return;
  }
  if (prng.one_in(3)) {
    plan.quorum.read = 1;
    plan.quorum.write = 3;
  }
  for (const KeyClass key_class : plan.keys) {
    Keyspace& rule = plan.rules.emplace_back();
    if (prng.one_in(2)) {
      rule.read = static_cast<uint8_t>(prng.between(1, 3));
      rule.write = static_cast<uint8_t>(rule.read == 1 ? 3 : prng.between(2, 3));
    }
    if (key_class == KeyClass::kRegister || key_class == KeyClass::kMixed) {
      rule.has_registers = prng.one_in(3);
    }
    if (key_class == KeyClass::kVersions || key_class == KeyClass::kMixed) {
      rule.resolver = prng.one_in(4) ? kResolverSiblings : prng.one_in(2) ? "max" : "min";
    }
  }
}

/// Sometimes changes the N of keys during the run. R = W = 3 is strict for any N up to 5. N stays
/// at least 2, so that one replica can be lost.
void choose_replica_changes(Plan& plan, Prng& prng) {
  const bool is_usual = plan.quorum.read == 2 && plan.quorum.write == 2;
  if (!is_usual || !prng.one_in(3)) {
    return;
  }
  plan.n_change_every_ms = static_cast<uint32_t>(prng.between(500, 6'000));
  plan.rules.resize(plan.keys.size());
  for (Keyspace& rule : plan.rules) {
    rule.read = 3;
    rule.write = 3;
  }
}

uint8_t choose_type(Workload::Kind kind, Prng& prng) {
  constexpr std::array kOfQueues = {kTypeList, kTypeList, kTypeSet, kTypeSortedSet, kTypeStream};
  switch (kind) {
    case Workload::Kind::kFieldCounter:
    case Workload::Kind::kSums:
    case Workload::Kind::kSessions:
    case Workload::Kind::kTokens:
      return kTypeHash;
    case Workload::Kind::kMerges:
      return kTypeSet;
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
void add_key_migrations(Plan& plan) {
  plan.key_locations = Prng(plan.seed * 2 + 0xc010c).one_in(3) ? 3 : 2;
  plan.n_change_every_ms = 0;
  plan.keys.assign(plan.keys.size() * plan.key_locations, KeyClass::kMigrated);
}

}  // namespace

bool Plan::tolerates_loss() const {
  if (!has_sites()) {
    return quorum.write >= 2;
  }
  for (uint32_t key = 0; key < keys.size(); ++key) {
    if (write_quorum(key) < 2) {
      return false;
    }
  }
  return nodes > 2 && sites.change == SiteChange::kNone;
}

bool Plan::has_sloppy_keys() const {
  for (uint32_t key = 0; key < keys.size(); ++key) {
    if (is_sloppy(key)) {
      return true;
    }
  }
  return false;
}

bool Plan::mixes_types(uint32_t key) const {
  return std::ranges::any_of(workloads, [key](const Workload& workload) {
    return workload.kind == Workload::Kind::kMerges && key == workload.first_key + kMergeKeys - 1;
  });
}

void choose_default_sloppiness(Plan& plan) {
  Plan changed = plan;
  changed.quorum.sloppy = SloppyQuorum::kVersioned;
  // The rest of a strict plan may rely on strict quorums, unless its quorums are the usual ones.
  const bool is_usual = plan.quorum.write == 2 && plan.rules.empty() && !plan.has_sites();
  const bool is_allowed = plan.quorum.is_sloppy() || is_usual || !changed.has_sloppy_keys();
  const bool needs_merges =
      std::ranges::count(plan.workloads, Workload::Kind::kMerges, &Workload::kind) != 0;
  if (is_allowed && !needs_merges && Prng(plan.seed * 2 + 0xdefa).one_in(2)) {
    plan = std::move(changed);
  }
}

void remove_faults(Plan& plan) {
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
  plan.page_damage_every_ms = 0;
  plan.link_reset_every_ms = plan.ring_change_every_ms = plan.n_change_every_ms = 0;
  plan.hangs = false;
}

Plan make_plan(uint64_t seed, uint32_t seconds) {
  Prng prng(seed * 2 + 1);
  Plan plan;
  plan.seed = seed;
  plan.seconds = seconds;
  choose_cluster(plan, prng);
  choose_formation(plan, prng);
  choose_workload(plan, prng);
  choose_network(plan, prng);
  if (!prng.one_in(5)) {
    choose_faults(plan, prng);
  }
  if (plan.quorum.write == 1) {
    // With W = 1, losing one replica legitimately loses acknowledged writes.
    plan.lossy_every_ms = 0;
    if (plan.durability == Durability::kMemory) {
      plan.durability = Durability::kSynced;
    }
  }
  plan.load_pending_chance = prng.one_in(2) ? 100'000 : 5'000;
  plan.sync_us_max = prng.one_in(4) ? 30'000 : 2'000;
  if (plan.clock_skew_ms_max == 0 && !prng.one_in(3)) {
    plan.clock_skew_ms_max = static_cast<int64_t>(prng.between(1, 3'000));
  }
  plan.clocks_jump = plan.clock_skew_ms_max != 0 && prng.one_in(2);
  Prng sloppy(seed * 2 + 0x510ff);
  choose_sloppy(plan, sloppy);
  Prng disks(seed * 2 + 0xd15c);
  if (plan.durability != Durability::kMemory && disks.one_in(3)) {
    plan.disk_fault_every_ms = static_cast<uint32_t>(disks.between(1'500, 8'000));
    plan.load_failure_chance = disks.one_in(2) ? 20'000 : 0;
  }
  if (Prng pages(seed * 2 + 0x9a9e5); plan.flush_every_ms == 0 && pages.one_in(3)) {
    plan.page_damage_every_ms = static_cast<uint32_t>(pages.between(200, 2'000));
  }
  Prng exchanging(seed * 2 + 0x3c4a6);
  if (exchanging.one_in(3)) {
    plan.exchange_every_ms = static_cast<uint32_t>(exchanging.between(200, 3'000));
    plan.heals_by_exchange = true;
  }
  Prng hanging(seed * 2 + 0x4a46);
  plan.hangs = seconds >= Plan::kSecondsToHang && hanging.one_in(4);
  Prng ruling(seed * 2 + 0x4e757);
  choose_rules(plan, ruling);
  Prng copying(seed * 2 + 0xc0917);
  choose_replica_changes(plan, copying);
  Prng reaping(seed * 2 + 0x7ea9);
  if (reaping.one_in(2)) {
    plan.reap_every_ms = static_cast<uint32_t>(reaping.between(100, 1'500));
    plan.tombstone_grace_ms = reaping.between(50, 2'000);
  }
  // Merkle trees of the default size are far larger than these few keys need, and would take half
  // of the run time.
  plan.tree_bytes_max = seed % 32 == 0 ? size_t{64} << 20 : size_t{256} << 10;
  return plan;
}

void add_caches(Plan& plan) {
  constexpr std::array kPolicies = {EvictionPolicy::kAllkeysLru, EvictionPolicy::kAllkeysLfu,
                                    EvictionPolicy::kAllkeysRandom};
  Prng prng(plan.seed * 2 + 0xcac4e);
  plan.cache = {prng.between(500, 1'000), kPolicies[prng.below(kPolicies.size())]};
  plan.clients = plan.flush_every_ms = 0;
  if (plan.reap_every_ms == 0) {
    // Evictions start reap rounds, and only a later round completes one that was interrupted.
    plan.reap_every_ms = 10'000;
    plan.tombstone_grace_ms = 2'000;
  }
  plan.workload_clients = 4;
  plan.workload_think_us_max = prng.between(20'000, 150'000);
  const uint32_t keys = plan.workload_clients * kCacheRoles;
  plan.workloads = {{Workload::Kind::kCaches, 0, keys, kTypeHash}};
  plan.keys.assign(keys, KeyClass::kMigrated);
  plan.rules.assign(keys, {});
  for (uint32_t key = 0; key < keys; ++key) {
    plan.rules[key].read = plan.rules[key].write = plan.n_change_every_ms != 0 ? 3 : 0;
    plan.rules[key].evict = cache_role(key) != CacheRole::kOptedOut;
  }
}

void add_ring_changes(Plan& plan) {
  Prng prng(plan.seed * 2 + 101);
  plan.ring_change_every_ms = static_cast<uint32_t>(prng.between(1'000, 5'000));
  plan.spare_nodes = static_cast<uint32_t>(prng.between(1, 3));
  if (plan.has_no_failures() && prng.one_in(2)) {
    // Grow the cluster from one or two nodes, which is fewer than N.
    plan.formation = Formation::kTogether;
    plan.nodes = static_cast<uint32_t>(prng.between(1, 2));
    plan.shards.resize(plan.nodes, 1);
    plan.spare_nodes += 2;
  }
  for (uint32_t i = 0; i < plan.spare_nodes; ++i) {
    plan.shards.push_back(prng.one_in(3) ? 2 : 1);
  }
  if (plan.has_no_failures() && prng.one_in(2)) {
    // With longer delays, slow messages and disks could excuse almost any timeout.
    plan.slow_us_max = 30'000;
    plan.stall_us_max = 30'000;
  }
}

std::string describe(const Plan& plan) {
  auto number = [](const char* name, uint64_t value) {
    return " " + std::string(name) + "=" + std::to_string(value);
  };
  std::string sites;
  if (plan.has_sites()) {
    sites = " sites=";
    for (const uint32_t site : plan.sites.of_nodes) {
      sites += std::to_string(site);
    }
    sites += " scopes=";
    for (uint32_t key = 0; key < plan.keys.size(); ++key) {
      sites += plan.is_local(key) ? 'L' : 'G';
    }
    sites += number("N", plan.replicas) + number("wan_delay_us", plan.sites.delay_us) +
             number("wan_outage", plan.sites.outage_every_ms) +
             number("site_crash", plan.sites.crash_every_ms) +
             number("site_change", static_cast<uint64_t>(plan.sites.change)) +
             number("healthy_sites", plan.sites.are_healthy ? 1 : 0);
  }
  return sites + number("nodes", plan.nodes) +
         number("formation", static_cast<uint64_t>(plan.formation)) + number("Q", plan.partitions) +
         number("groups", plan.log_groups) + number("regroup", plan.regroup_every_ms) +
         number("R", plan.quorum.read) + number("W", plan.quorum.write) +
         number("sloppy", static_cast<uint64_t>(plan.quorum.sloppy)) +
         number("durability", static_cast<uint64_t>(plan.durability)) +
         number("keys", plan.keys.size()) + number("clients", plan.clients) +
         number("timeout_ms", plan.request_timeout_ms) + number("drop", plan.drop_chance) +
         number("duplicate", plan.duplicate_chance) + number("garble", plan.garble_chance) +
         number("skew_ms", static_cast<uint64_t>(plan.clock_skew_ms_max)) +
         number("net_partition", plan.net_partition_every_ms) +
         number("crash", plan.crash_every_ms) + number("stop", plan.stop_every_ms) +
         number("machine_crash", plan.machine_crash_every_ms) +
         number("lossy", plan.lossy_every_ms) + number("page_damage", plan.page_damage_every_ms) +
         number("pause", plan.pause_every_ms) + number("hangs", plan.hangs ? 1 : 0) +
         number("link_reset", plan.link_reset_every_ms) +
         number("address_change", plan.address_change_every_ms) +
         number("flush", plan.flush_every_ms) + number("ring_change", plan.ring_change_every_ms) +
         number("n_change", plan.n_change_every_ms) + number("spare", plan.spare_nodes) +
         number("disk_fault", plan.disk_fault_every_ms) +
         number("load_failure", plan.load_failure_chance) +
         number("store_failure", plan.store_failure_chance) +
         number("store_refusal", plan.store_refusal_chance) + number("rules", plan.rules.size()) +
         number("exchange", plan.exchange_every_ms) +
         number("heals_by_exchange", plan.heals_by_exchange ? 1 : 0) +
         number("workloads", plan.workloads.size()) +
         number("workload_clients", plan.workload_clients) +
         number("workload_think_us", plan.workload_think_us_max) +
         number("workload_keeps_node", plan.workload_keeps_node ? 1 : 0) +
         number("burst_percent", plan.burst_percent) + number("key_locations", plan.key_locations) +
         number("lock_ms", plan.lock_ms_max) + number("fault_free", plan.is_fault_free ? 1 : 0) +
         number("reap", plan.reap_every_ms) + number("grace_ms", plan.tombstone_grace_ms);
}

void add_workloads(Plan& plan, const std::vector<Workload::Kind>& kinds) {
  if (std::ranges::count(kinds, Workload::Kind::kFlushes) != 0) {
    add_workloads(plan, {Workload::Kind::kBank});
    plan.is_fault_free = false;  // Flushes interrupt requests.
    plan.flush_every_ms = 1'000;
    plan.page_damage_every_ms = 0;
    return;
  }
  Prng prng(plan.seed * 2 + 0xc047e57);
  plan.is_fault_free = prng.one_in(4) || plan.busy_disks;
  if (plan.is_fault_free) {
    remove_faults(plan);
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
  bool may_migrate = plan.clients == 0 && !plan.is_fault_free;
  for (uint64_t left = prng.between(1, 2); left != 0; --left) {
    const Workload::Kind kind = kinds[prng.below(kinds.size())];
    if (const bool is_bank = kind == Workload::Kind::kBank;
        is_bank || kind == Workload::Kind::kSerial) {
      add(plan, kind, is_bank ? kBankKeys : kSerialKeys, prng);
      plan.splits_strings = is_bank && plan.keys.size() == kBankKeys && plan.seed % 3 == 0;
      std::fill_n(plan.keys.begin() + plan.workloads.back().first_key,
                  is_bank ? kBankStrings : kListKey,
                  plan.splits_strings ? KeyClass::kElements : KeyClass::kContested);
      // Only sloppy quorums permit the leaderless fallback, so three nodes get them too.
      if (!plan.quorum.is_sloppy() && plan.quorum.write == 2 && plan.rules.empty() &&
          prng.one_in(4)) {
        plan.quorum.sloppy = SloppyQuorum::kYes;
      }
      may_migrate = may_migrate && is_bank;  // the simulated router has no blocked clients
      break;
    }
    if (kind == Workload::Kind::kMerges) {
      add(plan, kind, kMergeKeys, prng);
      plan.splits_strings = plan.keys.size() == kMergeKeys;
      if (plan.quorum.write == 2 && plan.rules.empty()) {
        plan.quorum.sloppy = SloppyQuorum::kYes;
        plan.net_partition_every_ms = plan.is_fault_free ? 0 : 1'500;
      }
      may_migrate = false;
      break;
    }
    if (kind == Workload::Kind::kSums) {
      add(plan, kind, kSumKeyTypes.size(), prng);
      plan.net_partition_every_ms = plan.is_fault_free ? 0 : 1'500 * prng.between(1, 4);
      may_migrate = false;
      break;
    }
    if (kind == Workload::Kind::kSessions) {
      add(plan, kind, kSessionKeys, prng);
      std::fill_n(plan.keys.end() - kSessionStrings, kSessionStrings, KeyClass::kContested);
      plan.keeps_request_order = true;
      may_migrate = false;  // The simulated router has no connections.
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
                            (plan.quorum.is_sloppy() || 2U * plan.quorum.write <= plan.replicas);
      add(plan, is_plain ? Workload::Kind::kCounter : kind, 1, prng);
    }
  }
  if (may_migrate && prng.one_in(3)) {
    add_key_migrations(plan);
  }
  if (!plan.rules.empty() || plan.n_change_every_ms != 0) {
    Keyspace rule;
    rule.read = rule.write = plan.n_change_every_ms != 0 ? 3 : 0;
    plan.rules.resize(plan.keys.size(), rule);
  }
  if (const Workload& last = plan.workloads.back(); last.kind == Workload::Kind::kSums) {
    plan.rules.resize(plan.keys.size());
    for (Keyspace& rule : std::span(plan.rules).subspan(last.first_key)) {
      rule.merges_counters = true;
    }
    for (const uint32_t key : {kSumWindowKey, kSumRenewedKey}) {
      plan.rules[last.first_key + key].ttl_ms = prng.between(1'000, 8'000);
    }
    plan.rules[last.first_key + kSumHashKey].ttl_ms =
        prng.one_in(3) ? prng.between(1'000, 8'000) : 0;
  }
  plan.workload_clients = static_cast<uint32_t>(prng.between(4, 8));
  plan.workload_think_us_max = prng.one_in(3) ? 8'000 : prng.between(30'000, 100'000);
  const uint32_t burst_percent = plan.workload_think_us_max < 10'000 ? 3 : 15;
  plan.burst_percent = prng.one_in(50) ? 100 : burst_percent;
  plan.jobs_max = static_cast<uint32_t>(prng.one_in(50) ? 2 * types::PagingLimits().elements_min
                                                        : prng.between(4, 24));
  plan.workload_keeps_node = prng.one_in(2);
  plan.lock_ms_max = static_cast<uint32_t>(prng.one_in(2) ? prng.between(200, 1'500)
                                                          : prng.between(4'000, 15'000));
}

}  // namespace kindred::sim
