#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

namespace kindred::sim {

class SimCluster;
class SimNode;

/// Starts the nodes and injects the faults that the plan specifies.
class Faults {
 public:
  explicit Faults(SimCluster& cluster) : cluster_(cluster) {}

  /// Schedules the first start of each node.
  void start_nodes();
  void schedule();
  /// Returns true if a fault may now destroy acknowledged data. The design tolerates that on one
  /// replica at a time.
  bool loss_allowed();
  bool can_lose_voter();
  /// Clears the data loss flag of nodes whose replicas are all fully bootstrapped again.
  void refresh_loss();
  bool has_damaged_pages();
  /// Lets the directory of a node that has just stopped run on as the stale instance, if the plan
  /// allows it. The stale instance has clients, and is first cut off alone and then together with
  /// some members. The node itself gets a new address.
  void keep_running(SimNode& stopped);
  void stop_stale_instance();
  /// Returns true, and ends the process, if a stale instance or its replacement may exit with this
  /// error.
  bool expects_exit(SimNode& node, std::string_view error);

 private:
  SimNode& any_node();
  bool may_crash(const SimNode& node);
  void every(uint32_t mean_ms, void (Faults::*fault)());
  void start_later(SimNode& node, uint64_t delay_us);
  void restart_later(SimNode& node);
  void end_process(SimNode& node, bool with_machine, bool forgets);
  void remove_unreachable_seed();
  void disturb_formation();

  void sync_disks();
  void cut();
  void cut_wan();
  void set_wan_cut(uint32_t site, bool outbound, bool inbound);
  void crash_site();
  void crash();
  void stop();
  void crash_machine();
  void lose();
  void damage_record(SimNode& node);
  void damage_pages();
  void restore_later(SimNode& node);
  void wipe(SimNode& node, bool keeps_running = false);
  void cut_off_stale_instance(uint64_t side, bool is_cut);
  void move_to_unused_address(SimNode& node);
  void resolve_seeds_later();
  std::vector<SimNode*> choose_movers();
  void change_addresses();
  void break_disk();
  void pause();
  void hang();
  void freeze(SimNode& node, uint64_t length_us);
  void reset_connection();
  void flush();
  void regroup();
  void jump_clock();

  SimCluster& cluster_;
  uint32_t addresses_used_ = 0;
  /// Has a bit for the number of each node that left a stale instance behind.
  uint64_t replaced_ = 0;
  uint32_t stale_instances_ = 0;
  bool is_flushing_ = false;
  bool has_lost_founder_ = false;
};

}  // namespace kindred::sim
