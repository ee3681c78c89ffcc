#pragma once

#include "server/session/node_service.h"

namespace kindred {

class Worker;

/// The NodeService for one worker's sessions. It passes key operations to the worker and node-level
/// requests to the node.
class WorkerService final : public NodeService {
 public:
  explicit WorkerService(Worker& worker) : worker_(worker) {}

  void submit(ClientToken token, const Operation& operation) override;
  void submit_scan(ClientToken token, const ScanRequest& request) override;
  void await(ClientToken token, const Await& wait) override;
  void count_keys(ClientToken token, DatabaseId database) override;
  void keys_in_slot(ClientToken token, uint16_t slot, uint32_t limit) override;
  void name_actors(ClientToken token, std::vector<ActorId> actors) override;
  void flush(ClientToken token, DatabaseSet databases) override;
  void swap_databases(ClientToken token, uint8_t one, uint8_t other) override;
  void info(ClientToken token, std::vector<std::string> sections) override;
  void drain(ClientToken token) override;
  void clear_gossip(ClientToken token) override;
  void change_ring(ClientToken token, RingRequest request) override;
  void ring_metrics(ClientToken token) override;
  void repair(ClientToken token, std::optional<PartitionIndex> partition) override;
  void change_keyspaces(ClientToken token, KeyspaceRequest request) override;
  void backup(ClientToken token, BackupRequest request) override;
  void save(ClientToken token, bool in_background) override;
  uint64_t last_save_s() override;
  void change_users(ClientToken token, UserChange change) override;
  void config_set(ClientToken token,
                  std::vector<std::pair<std::string, std::string>> settings) override;
  void rewrite_config(ClientToken token) override;
  std::vector<std::pair<std::string, std::string>> config_get(
      const std::vector<std::string>& patterns) override;
  void visit_hubs(ClientToken token, HubVisit visit) override;
  void run_at_hubs(std::function<void(SessionHub&)> run) override;
  void poll(ClientToken token, PollQuery question) override;
  void announce(PollQuery question) override { poll(0, std::move(question)); }
  void publish_changes(Changes changes) override;
  void keep_script(std::shared_ptr<const Script> script) override;
  void replicate_script_flush() override;
  void replicate_libraries(ClientToken token, std::shared_ptr<const LibraryUpdate> update) override;
  void shut_down() override;

  std::shared_ptr<const ClusterConfig> cluster() override;
  NodeId self() override;
  std::vector<MemberStatus> member_statuses() override;
  std::vector<NodeId> first_live_holders() override;
  uint64_t cluster_now_ms() override;
  uint64_t mono_us() override;
  void end_pause_after(uint64_t ms) override;
  bool ready() override;
  void prefetch(std::span<const KeyRef> keys) override;
  void run_in_background(ClientToken token, std::function<void()> job) override;

 private:
  /// Posts `run` to worker 0's thread.
  void at_node(std::function<void()> run);

  Worker& worker_;
};

}  // namespace kindred
