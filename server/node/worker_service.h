#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/io/tcp.h"
#include "server/node/catalog_service.h"
#include "server/node/cluster/health_host.h"
#include "server/node/cluster/keyspace_changes.h"
#include "server/node/cluster/membership_host.h"
#include "server/node/disk/backups.h"
#include "server/node/disk/checkpoints.h"
#include "server/node/disk/disk_space.h"
#include "server/node/node_status.h"
#include "server/node/notification_service.h"
#include "server/node/report/cluster_reporter.h"
#include "server/node/runtime_config.h"
#include "server/node/user_directory.h"
#include "server/worker/reports.h"

namespace kindred::node {

/// The NodeService for one worker's sessions. It passes key operations to the worker, and other
/// requests to the responsible part of the node on the main thread.
class WorkerService final : public session::NodeService {
 public:
  /// These may be used only on the main thread.
  struct NodeParts {
    MembershipHost& membership;
    HealthHost& health;
    DiskSpace& disk;
    Backups& backups;
    ClusterReporter& reporter;
    KeyspaceChanges& keyspaces;
    NotificationService& notifications;
    Checkpoints& checkpoints;
    UserDirectory& users;
    RuntimeConfig& config;
    NodeStatus& status;
    CatalogService& catalog;
    std::function<void()> stop;
  };

  WorkerService(worker::Worker& worker, worker::WorkerPool& workers, const NodeParts& node)
      : worker_(worker), workers_(workers), node_(node) {}

  void submit(ClientToken token, const Operation& operation) override {
    worker_.requests().submit(token, operation);
  }
  uint8_t thread_of(uint16_t partition) override { return worker_.state().worker_of(partition); }
  bool has_unread_input(int socket) override { return io::has_unread_input(socket); }
  void submit_scan(ClientToken token, const ScanRequest& request) override {
    worker_.requests().submit_scan(token, request);
  }
  void await(ClientToken token, const Await& wait) override {
    worker_.requests().await(token, wait);
  }
  void note_use(uint16_t partition, const KeyUse& use) override {
    worker_.requests().note_use(partition, use);
  }
  void count_keys(ClientToken token, DatabaseId database) override {
    on_main([=, this] { node_.reporter.count_keys(requester(token), database); });
  }
  void keys_in_slot(ClientToken token, uint16_t slot, uint32_t limit) override;
  void survey(ClientToken token, survey::Topic topic, std::string request) override {
    on_main([=, this] { node_.reporter.ask_all(requester(token), topic, request); });
  }
  void report_cluster(ClientToken token, resp::RespVersion version, bool with_partitions) override {
    on_main([=, this] { node_.reporter.answer({requester(token), version, with_partitions}); });
  }
  void flush(ClientToken token, DatabaseSet databases) override {
    on_main([=, this] { node_.membership.flush({.flushed = databases}, status_reply(token)); });
  }
  void swap_databases(ClientToken token, uint8_t one, uint8_t other) override {
    on_main([=, this] {
      node_.membership.flush({.swapped = std::pair(one, other)}, status_reply(token));
    });
  }
  void info(ClientToken token, std::vector<std::string> sections) override {
    on_main([=, this] { node_.status.report_info(requester(token), sections); });
  }
  void can_stop(ClientToken token, std::string node) override {
    on_main([=, this] { node_.health.can_stop(node, status_reply(token)); });
  }
  void drain(ClientToken token, bool is_forced) override {
    on_main([=, this] { node_.health.drain(is_forced, status_reply(token)); });
  }
  void compact(ClientToken token) override {
    on_main([=, this] { node_.disk.compact(status_reply(token)); });
  }
  void undrain(ClientToken token) override {
    on_main([=, this] {
      node_.health.undrain();
      workers_.reply_status(requester(token), {});
    });
  }
  void clear_gossip(ClientToken token) override {
    on_main([=, this] {
      node_.membership.clear_gossip();
      workers_.reply_status(requester(token), {});
    });
  }
  void change_ring(ClientToken token, membership::RingChange request) override {
    on_main([=, this] { node_.membership.change_ring(request, number_reply(token)); });
  }
  void ring_metrics(ClientToken token) override {
    on_main([=, this] { worker::sum_ring_metrics(workers_, metrics_reply(token)); });
  }
  void repair(ClientToken token, std::optional<PartitionIndex> partition) override {
    on_main([=, this] { worker::repair_partitions(workers_, partition, metrics_reply(token)); });
  }
  void change_keyspaces(ClientToken token, session::KeyspaceRequest request) override {
    on_main([=, this] { node_.keyspaces.change_keyspaces(request, number_reply(token)); });
  }
  void backup(ClientToken token, session::BackupRequest request) override;
  void save(ClientToken token, bool in_background) override {
    on_main([=, this] { node_.checkpoints.save(in_background, status_reply(token)); });
  }
  uint64_t last_save_s() override {
    return worker_.state().shared.last_save_s.load(std::memory_order_relaxed);
  }
  void change_users(ClientToken token, access::UserChange change) override {
    on_main([=, this] { node_.users.execute(change, number_reply(token)); });
  }
  void config_set(ClientToken token,
                  std::vector<std::pair<std::string, std::string>> settings) override {
    on_main([=, this] { node_.config.set(requester(token), settings); });
  }
  void rewrite_config(ClientToken token) override {
    on_main([=, this] { node_.config.rewrite(requester(token)); });
  }
  std::vector<std::pair<std::string, std::string>> config_get(
      const std::vector<std::string>& patterns) override;
  void ask_hubs(ClientToken token, HubQuestion question) override;
  void run_at_hubs(std::function<void(session::SessionHub&)> run) override {
    workers_.post_to_all([run](worker::Worker& worker) { run(worker.hub()); });
  }
  void poll(ClientToken token, notifications::PollQuery query) override;
  void announce(notifications::PollQuery query) override { poll(0, std::move(query)); }
  void publish_changes(notifications::Changes changes) override;
  void replicate_scripts(const catalog::CatalogUpdate& update) override {
    on_main([=, this] { node_.catalog.replicate(update); });
  }
  void confirm_script_flush(ClientToken token) override {
    on_main([=, this] { node_.catalog.confirm_script_flush(status_reply(token)); });
  }
  void change_libraries(ClientToken token, LibraryChange change) override {
    on_main([=, this] { node_.catalog.change_libraries(change, status_reply(token)); });
  }
  void check_libraries() override;
  void run_in_background(ClientToken token, std::function<void()> job) override;
  void shut_down() override { on_main(node_.stop); }
  std::shared_ptr<const membership::ClusterConfig> cluster() override {
    return view().cluster_config;
  }
  NodeId self() override { return view().self; }
  bool ready() override { return view().ready; }
  std::vector<NodeId> advertised_nodes() override { return view().advertised_nodes; }
  std::vector<PartitionIndex> unavailable_partitions() override {
    return view().unavailable_partitions;
  }
  bool serves_any_key() override { return view().serves_any_key; }
  std::vector<session::MemberStatus> member_statuses() override {
    return worker_.state().shared.member_statuses();
  }
  uint64_t cluster_now_ms() override { return worker_.state().now.cluster_ms; }
  uint64_t clock_error_ms() override {
    return worker_.state().shared.clock_error_ms.load(std::memory_order_relaxed);
  }
  uint64_t mono_us() override { return worker_.state().now.mono_us; }
  uint64_t precise_us() override { return io::Loop::mono_us(); }
  void prefetch(std::span<const KeyRef> keys) override { worker_.prefetch(keys); }

 private:
  const worker::ClusterView& view() { return *worker_.state().view; }
  void on_main(std::function<void()> job) { workers_.main().post_job(std::move(job)); }
  worker::Requester requester(ClientToken token) const { return {worker_.index(), token}; }
  // These return callbacks that complete the request `token` from any thread.
  std::function<void(const Result<>&)> status_reply(ClientToken token);
  std::function<void(const Result<uint64_t>&)> number_reply(ClientToken token);
  worker::MetricsAnswer metrics_reply(ClientToken token);

  worker::Worker& worker_;
  worker::WorkerPool& workers_;
  const NodeParts node_;
};

}  // namespace kindred::node
