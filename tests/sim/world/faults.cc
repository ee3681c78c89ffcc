#include "tests/sim/world/faults.h"

#include <algorithm>

#include "protocol/record/record.h"
#include "replication/membership/cluster.h"
#include "tests/sim/world/cluster.h"

namespace kindred::sim {

namespace {

constexpr uint64_t kSecondUs = 1'000'000;
/// The number of a seed node that does not exist.
constexpr Number kMissingSeed = kNodesMax;

}  // namespace

SimNode& Faults::any_node() {
  const uint64_t choice = cluster_.prng(RandomPurpose::kFaults).below(cluster_.node_count());
  return cluster_.node(static_cast<Number>(1 + choice));
}

void Faults::start_nodes() {
  Prng& prng = cluster_.prng(RandomPurpose::kFaults);
  const Plan& plan = cluster_.plan();
  const auto late = static_cast<Number>(prng.between(1, plan.nodes));
  for (Number number = 1; number <= plan.nodes; ++number) {
    SimNode& node = cluster_.node(number);
    const bool is_late = plan.formation == Formation::kOneLate && number == late;
    if (is_late) {
      cluster_.probes().add("founder_late");
    }
    start_later(node, is_late ? prng.between(2 * kSecondUs, 9 * kSecondUs)
                              : prng.below(plan.formation_spread_us + 1));
  }
  if (plan.formation == Formation::kUnreachableSeed) {
    SimNode& node = cluster_.node(late);
    std::vector<membership::Address> seeds = node.seeds();
    seeds.push_back(SimNode::address_of(kMissingSeed));
    node.set_seeds(std::move(seeds));
    cluster_.queue().after(prng.between(3 * kSecondUs, 8 * kSecondUs),
                           [this] { remove_unreachable_seed(); });
  } else if (plan.formation == Formation::kDisturbed) {
    for (uint64_t times = prng.between(1, 4); times != 0; --times) {
      cluster_.queue().after(prng.below(kSecondUs), [this] { disturb_formation(); });
    }
  }
}

void Faults::start_later(SimNode& node, uint64_t delay_us) {
  const uint64_t mine = node.incarnation;
  cluster_.queue().after(delay_us, [&node, mine] {
    if (node.incarnation == mine && !node.cluster().ring_operator().is_dead(node.number())) {
      node.start();
    }
  });
}

/// An unreachable seed must have prevented cluster formation. Removes that seed and restarts the
/// node, as an operator would.
void Faults::remove_unreachable_seed() {
  cluster_.probes().add("unreachable_seed_removed");
  for (Number number = 1; number <= cluster_.node_count(); ++number) {
    SimNode& node = cluster_.node(number);
    if (node.cluster_config() != nullptr) {
      cluster_.oracle().fail("a cluster formed although a seed node was unreachable");
    }
    std::vector<membership::Address> seeds = node.seeds();
    const auto dropped = std::remove(seeds.begin(), seeds.end(), SimNode::address_of(kMissingSeed));
    if (dropped == seeds.end()) {
      continue;
    }
    seeds.erase(dropped, seeds.end());
    node.set_seeds(std::move(seeds));
    if (node.is_up()) {
      node.stop(false);
      start_later(node, cluster_.prng(RandomPurpose::kFaults).below(kSecondUs));
    }
  }
}

/// Crashes a node that is not yet a member, and sometimes wipes its data directory.
void Faults::disturb_formation() {
  SimNode& node = any_node();
  if (!node.is_up() || node.cluster_config() != nullptr || cluster_.is_healing()) {
    return;
  }
  // Requests and ring changes need a majority of the initial members to keep their data
  // directories.
  const bool may_lose =
      (cluster_.plan().ring_change_every_ms == 0 && !cluster_.plan().must_serve()) ||
      !has_lost_founder_;
  const bool loses = cluster_.prng(RandomPurpose::kFaults).one_in(2) && may_lose;
  has_lost_founder_ = has_lost_founder_ || loses;
  cluster_.probes().add(loses ? "founder_lost_disk" : "founder_crashed");
  node.stop(false);
  if (loses) {
    node.disk().wipe();
    node.is_lossy = true;  // The other nodes may already count it as a member.
  }
  start_later(node, cluster_.prng(RandomPurpose::kFaults).below(2 * kSecondUs));
}

void Faults::every(uint32_t mean_ms, void (Faults::*fault)()) {
  if (mean_ms == 0) {
    return;
  }
  cluster_.queue().after(
      cluster_.prng(RandomPurpose::kFaults).between(mean_ms * 200ULL, mean_ms * 1800ULL),
      [this, mean_ms, fault] {
        if (!cluster_.is_healing()) {
          (this->*fault)();
          every(mean_ms, fault);
        }
      });
}

void Faults::schedule() {
  const Plan& plan = cluster_.plan();
  every(plan.net_partition_every_ms, &Faults::cut);
  every(plan.sites.outage_every_ms, &Faults::cut_wan);
  every(plan.sites.crash_every_ms, &Faults::crash_site);
  every(plan.crash_every_ms, &Faults::crash);
  every(plan.stop_every_ms, &Faults::stop);
  every(plan.machine_crash_every_ms, &Faults::crash_machine);
  every(plan.lossy_every_ms, &Faults::lose);
  every(plan.disk_fault_every_ms, &Faults::break_disk);
  every(plan.page_damage_every_ms, &Faults::damage_pages);
  every(plan.pause_every_ms, &Faults::pause);
  every(plan.link_reset_every_ms, &Faults::reset_connection);
  every(plan.address_change_every_ms, &Faults::change_addresses);
  every(plan.flush_every_ms, &Faults::flush);
  every(plan.regroup_every_ms, &Faults::regroup);
  every(plan.clocks_jump ? 4'000 : 0, &Faults::jump_clock);
  if (plan.hangs) {
    const uint64_t latest_us = cluster_.end_us() - Plan::kHangUs - 5 * kSecondUs;
    cluster_.queue().after(cluster_.prng(RandomPurpose::kFaults).between(2 * kSecondUs, latest_us),
                           [this] { hang(); });
  }
  if (plan.durability == Durability::kLogged) {
    every(500, &Faults::sync_disks);
  }
}

void Faults::sync_disks() {
  for (Number number = 1; number <= cluster_.node_count(); ++number) {
    cluster_.node(number).disk().sync();
  }
}

void Faults::cut() {
  cluster_.probes().add("net_partition");
  Prng& prng = cluster_.prng(RandomPurpose::kFaults);
  const Number one = any_node().number();
  const bool both_ways = !prng.one_in(3);
  const bool from_all = prng.one_in(2);
  const Number other = any_node().number();
  if (!both_ways && (from_all || one != other)) {
    cluster_.probes().add("net_partition_one_way");
  }
  for (Number to = 1; to <= cluster_.node_count(); ++to) {
    if (to != one && (from_all || to == other)) {
      Network& network = cluster_.network();
      network.set_cut(one, to, true);
      network.set_cut(to, one, both_ways || network.is_cut(to, one));
      cluster_.membership_checker().fault(one, to);
    }
  }
  if (cluster_.trace().on()) {
    cluster_.trace().add(cluster_.queue().now_us(),
                         "network partition: node " + std::to_string(one) +
                             (from_all ? " from all" : " from " + std::to_string(other)) +
                             (both_ways ? "" : ", one way"));
  }
  const bool is_long = prng.one_in(3);
  cluster_.queue().after(prng.between(100'000, is_long ? 8'000'000 : 3'000'000), [this, one] {
    for (Number to = 1; to <= cluster_.node_count(); ++to) {
      cluster_.network().set_cut(one, to, false);
      cluster_.network().set_cut(to, one, false);
    }
    if (cluster_.trace().on()) {
      cluster_.trace().add(cluster_.queue().now_us(),
                           "network partition ends: node " + std::to_string(one));
    }
  });
}

/// Separates one site from the others for a while, in one or both directions.
void Faults::cut_wan() {
  Prng& prng = cluster_.prng(RandomPurpose::kFaults);
  const auto site = static_cast<uint32_t>(prng.below(cluster_.plan().sites.count));
  const uint64_t how = prng.below(6);
  cluster_.probes().add(how < 2 ? "wan_outage_one_way" : "wan_outage");
  set_wan_cut(site, how != 0, how != 1);
  cluster_.queue().after(prng.between(100'000, (prng.one_in(3) ? 12 : 3) * kSecondUs),
                         [this, site] { set_wan_cut(site, false, false); });
}

void Faults::set_wan_cut(uint32_t site, bool outbound, bool inbound) {
  for (SimNode* inside : cluster_.nodes_of_site(site)) {
    for (Number outside = 1; outside <= cluster_.node_count(); ++outside) {
      if (cluster_.plan().sites.of(outside) == site) {
        continue;
      }
      cluster_.network().set_cut(inside->number(), outside, outbound);
      cluster_.network().set_cut(outside, inside->number(), inbound);
      if (outbound || inbound) {
        cluster_.membership_checker().fault(inside->number(), outside);
      }
    }
  }
  if (cluster_.trace().on()) {
    cluster_.trace().add(cluster_.queue().now_us(), "WAN of site " + std::to_string(site) +
                                                        ": outbound " +
                                                        (outbound ? "cut" : "open") + ", inbound " +
                                                        (inbound ? "cut" : "open"));
  }
}

/// Crashes all nodes of a site at once, in a way that loses no acknowledged write.
void Faults::crash_site() {
  const Plan& plan = cluster_.plan();
  if (plan.durability == Durability::kMemory) {
    return;
  }
  Prng& prng = cluster_.prng(RandomPurpose::kFaults);
  cluster_.probes().add("site_crash");
  refresh_loss();
  for (SimNode* node :
       cluster_.nodes_of_site(static_cast<uint32_t>(prng.below(plan.sites.count)))) {
    if (node->has_vote()) {
      end_process(*node, plan.durability == Durability::kSynced, false);
      restart_later(*node);
    }
  }
}

void Faults::restart_later(SimNode& node) {
  start_later(node, cluster_.prng(RandomPurpose::kFaults).between(20'000, 3'000'000));
}

/// `forgets` means that the node may lose acknowledged writes.
void Faults::end_process(SimNode& node, bool with_machine, bool forgets) {
  if (forgets && node.cluster_config() != nullptr) {
    cluster_.note_loss(node);  // A node without a configuration has no data to lose.
  }
  // A replica that crashes while bootstrapping is still incomplete afterwards.
  node.is_lossy =
      node.is_lossy || (node.cluster_config() != nullptr && (forgets || !node.all_bootstrapped()));
  node.stop(with_machine);
}

void Faults::refresh_loss() {
  for (Number number = 1; number <= cluster_.node_count(); ++number) {
    SimNode& node = cluster_.node(number);
    if (node.is_lossy && !node.is_stopping() && node.all_bootstrapped() && node.has_vote()) {
      node.is_lossy = false;
      node.losses.clear();
      for (uint32_t i = 0; i < cluster_.plan().keys.size(); ++i) {
        node.is_lossy = node.is_lossy || node.disk().at(i).is_damaged;
      }
    }
  }
}

bool Faults::loss_allowed() {
  if (!cluster_.plan().tolerates_loss() || has_damaged_pages()) {
    return false;
  }
  // A sloppy quorum can include fallback nodes, so a bootstrapped replica may still lack writes
  // that exist only as hints.
  if (cluster_.plan().has_sloppy_keys() && cluster_.has_lost()) {
    return false;
  }
  refresh_loss();
  for (Number number = 1; number <= cluster_.node_count(); ++number) {
    if (cluster_.node(number).is_lossy) {
      return false;
    }
  }
  return !cluster_.plan().changes_config() || can_lose_voter();
}

/// Returns true if every member can vote and a majority would remain after losing one. Ring changes
/// need that majority.
bool Faults::can_lose_voter() {
  if (cluster_.ring_operator().expects_late_join()) {
    return false;
  }
  size_t members = 0;
  for (Number number = 1; number <= cluster_.node_count(); ++number) {
    if (cluster_.ring_operator().is_member(number)) {
      ++members;
      if (!cluster_.node(number).has_vote()) {
        return false;
      }
    }
  }
  return members == 0 || 2 * (members - 1) > members;
}

/// A joining node can be admitted before it has stored its directory id, so crashing it may cost a
/// vote.
bool Faults::may_crash(const SimNode& node) {
  return node.is_up() && (!cluster_.plan().changes_config() ||
                          cluster_.ring_operator().is_member(node.number()) || can_lose_voter());
}

void Faults::crash() {
  SimNode& node = any_node();
  const bool forgets = cluster_.plan().durability == Durability::kMemory;
  if (!may_crash(node) || (forgets && !loss_allowed())) {
    return;
  }
  cluster_.probes().add("crash");
  refresh_loss();
  end_process(node, false, forgets);
  restart_later(node);
}

/// Shuts a node down cleanly and restarts it.
void Faults::stop() {
  SimNode& node = any_node();
  const bool forgets = cluster_.plan().durability == Durability::kMemory;
  if (!node.is_up() || (forgets && !loss_allowed())) {
    return;
  }
  cluster_.probes().add("stop");
  node.is_lossy = node.is_lossy || forgets;
  node.stop_cleanly([this, &node, forgets] {
    if (forgets) {
      cluster_.note_loss(node);
    }
    restart_later(node);
  });
}

void Faults::crash_machine() {
  SimNode& node = any_node();
  const Durability durability = cluster_.plan().durability;
  const bool may_forget = durability != Durability::kSynced;
  if (!may_crash(node) || (may_forget && !loss_allowed())) {
    return;
  }
  cluster_.probes().add("machine_crash");
  end_process(node, true, may_forget);
  if (durability == Durability::kLogged) {
    const uint64_t percent = cluster_.prng(RandomPurpose::kFaults).below(101);
    const uint64_t all_or_none = percent < 50 ? 0 : 100;
    node.disk().lose_unsynced(cluster_.plan().stores_in_groups ? all_or_none : percent);
  }
  restart_later(node);
}

/// Destroys data by wiping a directory, restoring an old backup or corrupting a record.
void Faults::lose() {
  SimNode& node = any_node();
  if (!node.is_up() || !loss_allowed()) {
    return;
  }
  const uint64_t how = cluster_.prng(RandomPurpose::kFaults).below(4);
  if (cluster_.plan().durability == Durability::kMemory || how >= 2) {
    wipe(node, /*keeps_running=*/how == 3 && node.has_vote());
  } else if (how == 1) {
    restore_later(node);
  } else {
    damage_record(node);
  }
}

void Faults::damage_record(SimNode& node) {
  const auto key = static_cast<uint32_t>(
      cluster_.prng(RandomPurpose::kFaults).below(cluster_.plan().keys.size()));
  DiskKey& kept = node.disk().at(key);
  if (!kept.pending.empty() || kept.visible.bytes.empty() || !node.is_ready()) {
    return;
  }
  cluster_.probes().add("record_damaged");
  kept.is_damaged = true;
  const auto driver_of_key = [this, &node, key]() -> SimShardDriver& {
    return node.shard_of_partition(cluster_.keys()[key].partition);
  };
  cluster_.note_loss_of(node, driver_of_key().key_at(key).partition);
  node.is_lossy = true;
  // If no read finds the corruption first, a simulated scrub of the engine reports it.
  node.later(2'000'000, [&node, key, driver_of_key] {
    if (node.disk().at(key).is_damaged) {
      SimShardDriver& driver = driver_of_key();
      driver.shard().found_corrupt(driver.key_at(key));
      driver.keep_ticking();
    }
  });
}

bool Faults::has_damaged_pages() {
  for (SimNode* node : cluster_.members()) {
    for (uint32_t key = 0; key < cluster_.plan().keys.size(); ++key) {
      if (node->disk().at(key).visible.has_damaged_pages()) {
        return true;
      }
    }
  }
  return false;
}

/// Damages one page of a collection on some or all of its replicas. The replicas are equal and the
/// pages hold different elements, so nothing may be lost, and the checkers make no allowance.
void Faults::damage_pages() {
  Prng& prng = cluster_.prng(RandomPurpose::kFaults);
  refresh_loss();
  if (cluster_.plan().n_change_every_ms != 0 || !cluster_.all_see_each_other() ||
      std::ranges::any_of(cluster_.members(), [](SimNode* node) {
        return node->is_lossy || !node->all_bootstrapped() ||
               !node->cluster_config()->moves.empty();
      })) {
    return;
  }
  const auto config = cluster_.members().front()->cluster_config();
  for (uint32_t key = 0; key < cluster_.plan().keys.size(); ++key) {
    const KeyRef& name = cluster_.keys()[key];
    std::vector<DiskKey*> copies;
    for (const NodeId owner : config->ring.owners(config->partitions().of(name.key, name.slot))) {
      copies.push_back(
          &cluster_.node(SimNode::number_of_member(*config->find_member(owner))).disk().at(key));
    }
    const auto is_like_first = [&](const DiskKey* copy) {
      return copy->pending.empty() && !copy->visible.has_damaged_pages() &&
             copy->visible.bytes == copies.front()->visible.bytes;
    };
    if (copies.size() < 2 || !std::ranges::all_of(copies, is_like_first) || prng.one_in(2)) {
      continue;
    }
    std::vector<pages::Gap> gaps;
    for (const DiskKey* copy : copies) {
      const std::shared_ptr<PageFile>& file = copy->visible.file;
      State head;
      if (file == nullptr || prng.one_in(4) ||
          !record::decode_record(name, copy->visible.head, &head)) {
        continue;
      }
      const auto index = static_cast<std::ptrdiff_t>(prng.below(file->contents.size()));
      file->damaged = {std::next(file->contents.begin(), index)->first};
      for (const pages::Gap& gap : file->gaps(head)) {
        if (std::ranges::any_of(gaps, [&](const pages::Gap& other) {
              return gap.keys.contains(other.keys.first) || other.keys.contains(gap.keys.first);
            })) {
          file->damaged.clear();
        } else {
          gaps.push_back(gap);
        }
      }
      cluster_.probes().add("page_damaged", file->damaged.size());
    }
    cluster_.probes().add("pages_damaged_on_several", gaps.size() > 1 ? 1 : 0);
  }
}

/// Makes a disk reject writes for a while, without losing data.
void Faults::break_disk() {
  SimNode& node = any_node();
  Prng& prng = cluster_.prng(RandomPurpose::kFaults);
  const auto storage_fault = prng.one_in(2) ? StorageFault::kFull : StorageFault::kReadOnly;
  const uint64_t length_us = prng.between(100'000, prng.one_in(3) ? 6'000'000 : 1'500'000);
  if (node.is_ready() && length_us % 3 == 0) {
    cluster_.probes().add("deleting_only");
    node.delete_only(length_us);
  } else if (node.is_ready() && node.disk_fault() == StorageFault::kNone) {
    cluster_.probes().add("disk_fault");
    node.begin_disk_fault(storage_fault, length_us);
  }
}

void Faults::restore_later(SimNode& node) {
  if (node.cluster_config() == nullptr) {
    return;  // Only members are backed up.
  }
  const Backup old = node.disk().backup();
  cluster_.queue().after(
      cluster_.prng(RandomPurpose::kFaults).between(500'000, 4'000'000), [this, &node, old] {
        const bool is_same =
            node.cluster_config() != nullptr && node.disk().files.record == old.record;
        if (cluster_.is_healing() || !loss_allowed() || !is_same) {
          return;
        }
        cluster_.probes().add("restored");
        if (node.is_up()) {
          end_process(node, false, true);
        }
        node.is_lossy = true;
        cluster_.note_loss(node);
        node.disk().restore(old);
        node.directory_lost_us = cluster_.queue().now_us();
        restart_later(node);
      });
}

void Faults::keep_running(SimNode& stopped) {
  const Plan& plan = cluster_.plan();
  // A node that answers reads by itself cannot notice that it has been replaced.
  const bool reads_alone =
      plan.quorum.read == 1 || std::ranges::count(plan.rules, 1, &Keyspace::read) != 0;
  if (reads_alone || plan.has_sites() || plan.durability == Durability::kMemory ||
      cluster_.stale_instance().is_up()) {
    return;
  }
  cluster_.probes().add("stale_instance");
  replaced_ |= uint64_t{1} << stopped.number();
  cluster_.stale_instance().start_as(stopped);
  move_to_unused_address(stopped);
  resolve_seeds_later();
  Prng& prng = cluster_.prng(RandomPurpose::kFaults);
  uint64_t delay_us = 0;
  const auto after = [&, stale_instance = ++stale_instances_](uint64_t pause_us,
                                                              std::function<void()> step) {
    cluster_.queue().after(delay_us += pause_us, [this, stale_instance, then = std::move(step)] {
      if (stale_instance == stale_instances_ && !cluster_.is_healing()) {
        then();
      }
    });
  };
  cut_off_stale_instance(0, true);
  const uint64_t side = prng.next() & ~(uint64_t{1} << stopped.number());
  after(prng.between(500'000, 7 * kSecondUs), [this, side] { cut_off_stale_instance(side, true); });
  after(prng.between(kSecondUs, 6 * kSecondUs), [this] { cut_off_stale_instance(0, false); });
  after(prng.below(3 * kSecondUs), [this] { stop_stale_instance(); });
}

/// Separates the stale instance and the nodes whose bits are set in `side` from the others. All
/// other network partitions end.
void Faults::cut_off_stale_instance(uint64_t side, bool is_cut) {
  const Number last = cluster_.stale_instance().number();
  const auto is_inside = [&](Number number) { return number == last || (side >> number & 1) != 0; };
  for (Number from = 1; from <= last; ++from) {
    for (Number to = 1; to <= last; ++to) {
      const bool crosses = is_cut && is_inside(from) != is_inside(to);
      cluster_.network().set_cut(from, to, crosses);
      if (crosses && from < to) {
        cluster_.membership_checker().fault(from, to);
      }
    }
  }
}

void Faults::stop_stale_instance() {
  if (cluster_.stale_instance().is_up()) {
    cluster_.stale_instance().stop(false);
  }
}

bool Faults::expects_exit(SimNode& node, std::string_view error) {
  const bool is_duplicate = error.find("is already running at") != std::string_view::npos;
  if (node.is_stale_instance() && (is_duplicate || error == membership::kDirectoryReplaced)) {
    cluster_.probes().add(is_duplicate ? "stale_instance_duplicate" : "stale_instance_replaced");
    node.later(0, [this] { stop_stale_instance(); });
    return true;
  }
  // A member that still reaches the stale instance takes the replacement for a copy.
  if (is_duplicate && (replaced_ >> node.number() & 1) != 0) {
    node.later(0, [this, &node] {
      end_process(node, false, false);
      restart_later(node);
    });
    return true;
  }
  return false;
}

void Faults::wipe(SimNode& node, bool keeps_running) {
  cluster_.probes().add("wiped");
  end_process(node, false, true);
  if (keeps_running) {
    keep_running(node);
  }
  // A joining node may still be admitted with the id of the wiped directory.
  node.is_lossy = node.is_lossy || cluster_.plan().ring_change_every_ms != 0;
  node.disk().wipe();
  node.directory_lost_us = cluster_.queue().now_us();
  restart_later(node);
}

/// Returns one, two or all of the running members.
std::vector<SimNode*> Faults::choose_movers() {
  Prng& prng = cluster_.prng(RandomPurpose::kFaults);
  std::vector<SimNode*> movers = cluster_.members();
  std::erase_if(movers, [this](SimNode* node) {
    return !node->has_vote() || node->is_stopping() || !may_crash(*node);
  });
  size_t count = prng.one_in(3) ? movers.size() : prng.between(1, 2);
  if (cluster_.plan().durability == Durability::kMemory) {
    count = loss_allowed() ? 1 : 0;  // The restart loses the node's data.
  }
  while (movers.size() > count) {
    movers.erase(movers.begin() + static_cast<std::ptrdiff_t>(prng.below(movers.size())));
  }
  return movers;
}

/// Restarts members at new addresses or at each other's. Frames to an unused address vanish.
void Faults::change_addresses() {
  Prng& prng = cluster_.prng(RandomPurpose::kFaults);
  const std::vector<SimNode*> movers = choose_movers();
  const bool swaps = movers.size() > 1 && prng.one_in(2);
  const bool wipes = movers.size() == 1 && prng.one_in(4) && loss_allowed();
  std::vector<membership::Address> former;
  refresh_loss();
  for (SimNode* node : movers) {
    former.push_back(node->address());
    if (wipes) {
      wipe(*node);
    } else {
      end_process(*node, false, cluster_.plan().durability == Durability::kMemory);
      restart_later(*node);
    }
  }
  for (size_t i = 0; i < movers.size(); ++i) {
    cluster_.probes().add(swaps ? "address_swapped" : "address_changed");
    swaps ? movers[i]->move_to(former[(i + 1) % former.size()])
          : move_to_unused_address(*movers[i]);
  }
  if (!movers.empty()) {
    resolve_seeds_later();
  }
}

void Faults::move_to_unused_address(SimNode& node) {
  node.move_to({"10.0.1." + std::to_string(++addresses_used_), node.address().port});
}

void Faults::resolve_seeds_later() {
  Prng& prng = cluster_.prng(RandomPurpose::kFaults);
  for (Number number = 1; number <= cluster_.node_count(); ++number) {
    if (SimNode& node = cluster_.node(number); node.is_up()) {
      node.later(prng.below(2 * kSecondUs), [&node] { node.resolve_seeds(); });
    }
  }
}

void Faults::pause() {
  SimNode& node = any_node();
  const uint64_t now_us = cluster_.queue().now_us();
  if (node.is_up() && node.paused_until_us < now_us) {
    cluster_.probes().add("pause");
    const bool is_long = cluster_.prng(RandomPurpose::kFaults).one_in(4);
    const uint64_t length_us =
        cluster_.prng(RandomPurpose::kFaults).between(50'000, is_long ? 6'000'000 : 1'500'000);
    freeze(node, length_us);
  }
}

void Faults::freeze(SimNode& node, uint64_t length_us) {
  node.paused_until_us = cluster_.queue().now_us() + length_us;
  cluster_.note_pause(length_us);
  cluster_.membership_checker().fault_of(node.number());
}

/// Freezes a running node for a long time and then resumes it, like SIGSTOP and SIGCONT.
void Faults::hang() {
  SimNode& node = any_node();
  if (!node.is_ready() || node.paused_until_us > cluster_.queue().now_us()) {
    const uint64_t left_us = cluster_.end_us() - cluster_.queue().now_us();
    if (left_us > Plan::kHangUs + 2 * kSecondUs) {
      cluster_.queue().after(kSecondUs, [this] { hang(); });
    }
    return;
  }
  cluster_.probes().add("hang");
  freeze(node, Plan::kHangUs);
}

/// Resets a connection, so that one node wrongly considers the other down.
void Faults::reset_connection() {
  SimNode& node = any_node();
  SimNode& other = any_node();
  if (&node != &other && node.is_up()) {
    cluster_.probes().add("link_reset");
    cluster_.membership_checker().fault(node.number(), other.number());
    cluster_.network().reset_link(node.number(), other.number());
  }
}

void Faults::jump_clock() {
  cluster_.probes().add("clock_jump");
  const int64_t bound = cluster_.plan().clock_skew_ms_max;
  any_node().skew_ms =
      static_cast<int64_t>(
          cluster_.prng(RandomPurpose::kFaults).below(static_cast<uint64_t>(2 * bound + 1))) -
      bound;
}

/// Changes `log-groups`, which transfers partitions between groups.
void Faults::regroup() {
  SimNode& node = any_node();
  const uint32_t wanted =
      Plan::kLogGroups[cluster_.prng(RandomPurpose::kFaults).below(Plan::kLogGroups.size())];
  if (node.is_ready()) {
    node.ask_edit(
        [wanted](membership::ClusterConfig* next) {
          next->log_groups.per_replica_set = wanted;
          return Result<>();
        },
        [this](const std::string& error, uint64_t) {
          cluster_.probes().add(error.empty() ? "regrouped" : "regroup_refused");
        });
  }
}

void Faults::flush() {
  SimNode& node = any_node();
  if (is_flushing_ || !node.is_ready()) {
    return;
  }
  cluster_.probes().add("flush_asked");
  is_flushing_ = true;
  const Stamp before = node.cluster_config()->flush_stamp;
  const uint64_t began_us = cluster_.queue().now_us();
  const size_t flush = cluster_.oracle().flush_began(began_us);
  node.ask_flush([this, &node, flush, before, saw_all = node.sees_all_up()](FlushOutcome end) {
    is_flushing_ = false;
    if (end == FlushOutcome::kRefused) {
      return cluster_.oracle().flush_refused(flush);
    }
    if (end == FlushOutcome::kUnknown) {
      cluster_.probes().add("flush_unknown");
      return cluster_.oracle().flush_unknown(flush);
    }
    cluster_.probes().add("flush");
    const Stamp installed = node.cluster_config()->flush_stamp;
    if (installed <= before) {
      cluster_.oracle().fail("a flush was acknowledged before its coordinator installed it");
    }
    cluster_.oracle().flush_done(flush, installed, saw_all, cluster_.queue().now_us());
  });
}

}  // namespace kindred::sim
