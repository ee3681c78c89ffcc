// Chooses the sites of a run, their quorum scopes and the faults of the WAN.
#include <algorithm>
#include <array>

#include "tests/sim/world/plan.h"
#include "tests/sim/world/prng.h"

namespace kindred::sim {
namespace {

struct SiteShape {
  std::array<uint32_t, SitePlan::kCountMax> nodes;  // The last site is the smallest.
  uint32_t replicas;
};

/// The most common deployments are listed more than once.
constexpr SiteShape kSiteShapes[] = {{{3, 3}, 6},    {{3, 3}, 6},    {{3, 3}, 6},    {{1, 1, 1}, 3},
                                     {{1, 1, 1}, 3}, {{1, 1}, 2},    {{2, 2, 1}, 5}, {{3, 1}, 4},
                                     {{2, 2}, 3},    {{2, 1, 1}, 3}, {{3, 2}, 4},    {{4, 3}, 6}};

void choose_site_shape(Plan& plan, Prng& prng) {
  const SiteShape& shape = kSiteShapes[prng.below(std::size(kSiteShapes))];
  SitePlan& sites = plan.sites;
  sites.count = shape.nodes.back() == 0 ? 2 : 3;
  for (uint32_t site = 0; site < sites.count; ++site) {
    sites.of_nodes.insert(sites.of_nodes.end(), shape.nodes[site], site);
  }
  sites.replicas_min = std::min(shape.nodes[sites.last()], shape.replicas / sites.count);
  plan.nodes = static_cast<uint32_t>(sites.of_nodes.size());
  plan.replicas = shape.replicas;
  // Every partition has a leader from the start, so more partitions make a seed much slower.
  // Each keyspace with its own N adds a further set of them.
  const uint64_t size = prng.below(16);
  plan.partitions = size == 0 ? 16 : 4;
  plan.n_change_every_ms = size >= 10 ? plan.n_change_every_ms : 0;
}

void choose_scopes(Plan& plan, Prng& prng) {
  plan.quorum = {.read = kMajorityQuorum,
                 .write = kMajorityQuorum,
                 .sloppy = prng.one_in(2) ? SloppyQuorum::kYes : SloppyQuorum::kNo,
                 .scope = prng.one_in(4) ? QuorumScope::kGlobal : QuorumScope::kLocal};
  if (plan.key_locations == 1 && prng.one_in(4)) {
    plan.rules.resize(plan.keys.size());
  }
  for (Keyspace& rule : plan.rules) {
    rule.read = rule.write = 0;
    if (prng.one_in(3)) {
      rule.scope = prng.one_in(2) ? QuorumScope::kGlobal : QuorumScope::kLocal;
    }
  }
  for (Workload& workload : plan.workloads) {
    // A SET or DEL that needs no leader is not ordered with the increments.
    if (workload.kind == Workload::Kind::kResetCounter &&
        (plan.quorum.is_sloppy() || plan.is_local(workload.first_key))) {
      workload.kind = Workload::Kind::kCounter;
    }
  }
}

/// A preferred site gives the key its own partitions, which some workloads do not expect.
void choose_leader_site(Plan& plan, Prng& prng) {
  if (!plan.rules.empty() && std::ranges::none_of(plan.workloads, &Workload::shares_partition) &&
      prng.one_in(2)) {
    const auto site = static_cast<uint32_t>(prng.below(plan.sites.count));
    plan.rules[prng.below(plan.rules.size())].leader_datacenter = plan.sites.name(site);
  }
}

void choose_wan(Plan& plan, Prng& prng) {
  SitePlan& sites = plan.sites;
  sites.are_healthy = !plan.is_fault_free && plan.key_locations == 1 && prng.one_in(5);
  sites.delay_us = prng.between(sites.are_healthy ? 75'000 : 10'000, 150'000);
  sites.delay_spread_us = prng.below(sites.delay_us / 5);
  if (sites.are_healthy) {
    // All work within a site must take less time than a WAN round trip.
    remove_faults(plan);
    plan.address_change_every_ms = 0;
    plan.delay_spread_us = 1'000;
    plan.stall_us_max = 15'000;
  } else if (plan.has_no_failures()) {
    return;
  } else if (prng.one_in(4)) {
    sites.crash_every_ms = static_cast<uint32_t>(prng.between(4'000, 15'000));
  }
  if (sites.are_healthy || prng.one_in(2)) {
    sites.outage_every_ms = static_cast<uint32_t>(prng.between(3'000, 12'000));
  }
}

/// Replaces the changes of single nodes by a change of the whole last site.
void choose_site_change(Plan& plan, Prng& prng) {
  SitePlan& sites = plan.sites;
  sites.change = static_cast<SiteChange>(prng.between(1, 3));
  plan.formation = Formation::kTogether;
  plan.ring_change_every_ms = plan.seconds * 300;
  plan.n_change_every_ms = 0;
  plan.spare_nodes = 0;
  if (sites.change == SiteChange::kJoin) {
    plan.spare_nodes = static_cast<uint32_t>(std::ranges::count(sites.of_nodes, sites.last()));
    plan.nodes -= plan.spare_nodes;
    plan.replicas -= sites.replicas_min;
  } else if (sites.change == SiteChange::kLoss && !plan.workloads.empty()) {
    // Otherwise the lost site could acknowledge any write by itself.
    plan.quorum.sloppy = SloppyQuorum::kNo;
  }
}

void choose_membership_changes(Plan& plan, Prng& prng) {
  SitePlan& sites = plan.sites;
  // With an uneven N, the last site holds a majority of some partitions and must not be lost.
  const bool is_even = plan.replicas % sites.count == 0;
  if (!plan.is_fault_free && !sites.are_healthy && is_even && prng.one_in(3)) {
    return choose_site_change(plan, prng);
  }
  plan.spare_nodes = plan.ring_change_every_ms == 0 ? 0 : std::min(plan.spare_nodes, 2U);
  for (uint32_t i = 0; i < plan.spare_nodes; ++i) {
    sites.of_nodes.push_back(static_cast<uint32_t>(prng.below(sites.count)));
  }
  if (plan.n_change_every_ms != 0) {
    sites.replicas_min = 1;
  }
}

}  // namespace

void add_sites(Plan& plan) {
  Prng prng(plan.seed * 2 + 0x517e5);
  choose_site_shape(plan, prng);
  choose_scopes(plan, prng);
  choose_leader_site(plan, prng);
  choose_wan(plan, prng);
  choose_membership_changes(plan, prng);
  plan.shards.resize(plan.nodes + plan.spare_nodes, 1);
  plan.heals_by_exchange = true;  // Local reads never repair another site.
  if (plan.durability == Durability::kMemory && !plan.tolerates_loss()) {
    plan.durability = Durability::kSynced;  // Otherwise no node could restart.
  }
  if (plan.nodes <= 2 && plan.formation == Formation::kDisturbed) {
    plan.formation = Formation::kTogether;  // Two members cannot spare a vote.
  }
}

}  // namespace kindred::sim
