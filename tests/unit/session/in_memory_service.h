#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include <list>
#include "replication/core/completed_procedures.h"
#include "replication/ports/procedure.h"
#include "replication/types/execution/staged_key.h"
#include "server/session/hub.h"

namespace kindred {

/// A single in-memory node that responds immediately, without quorums, durability or peers. It
/// lets tests run sessions without a server. Not thread-safe.
class InMemoryService final : public session::NodeService {
 public:
  /// `hub` outlives the service.
  explicit InMemoryService(session::SessionHub& hub);
  ~InMemoryService() override;

  void set_now_ms(uint64_t now_ms) { now_ms_ = now_ms; }
  /// Makes each reading of the precise clock advance the time, as if commands were slow.
  void set_step_ms(uint64_t step_ms) { step_ms_ = step_ms; }
  void set_ready(bool ready) { ready_ = ready; }
  bool stopped() const { return stopped_; }
  std::vector<std::pair<std::string, std::string>>& directives() { return directives_; }

  void submit(ClientToken token, const Operation& operation) override;
  void submit_scan(ClientToken token, const ScanRequest& request) override;
  /// Does nothing, because blocked clients also poll their keys.
  void note_use(uint16_t, const KeyUse&) override {}
  void await(ClientToken, const Await&) override {}
  void count_keys(ClientToken token, DatabaseId database) override;
  void keys_in_slot(ClientToken token, uint16_t slot, uint32_t limit) override;
  void survey(ClientToken token, survey::Topic, std::string) override {
    hub_.survey_done(token, {});
  }
  void report_cluster(ClientToken token, resp::RespVersion, bool) override {
    hub_.text_done(token, "*0\r\n");
  }
  void run_in_background(ClientToken token, std::function<void()> job) override {
    job();
    hub_.number_done(token, 0);
  }
  void flush(ClientToken token, DatabaseSet databases) override;
  void swap_databases(ClientToken token, uint8_t one, uint8_t other) override;
  void info(ClientToken token, std::vector<std::string> sections) override;
  void drain(ClientToken token, bool) override { hub_.status_done(token, {}); }
  void undrain(ClientToken token) override { hub_.status_done(token, {}); }
  void can_stop(ClientToken token, std::string) override { hub_.status_done(token, {}); }
  void compact(ClientToken token) override { hub_.status_done(token, {}); }
  void clear_gossip(ClientToken token) override { hub_.status_done(token, {}); }
  void change_ring(ClientToken token, membership::RingChange) override {
    hub_.status_done(token,
                     make_error("ERR this standalone test server does not support ring changes"));
  }
  void ring_metrics(ClientToken token) override { hub_.ring_metrics_done(token, {}); }
  void repair(ClientToken token, std::optional<PartitionIndex>) override {
    hub_.ring_metrics_done(token, {});
  }
  void backup(ClientToken token, session::BackupRequest) override {
    hub_.ring_metrics_done(token, {});
  }
  void save(ClientToken token, bool) override {
    last_save_s_ = now_ms_ / 1000;
    hub_.status_done(token, {});
  }
  uint64_t last_save_s() override { return last_save_s_; }
  void change_users(ClientToken token, access::UserChange change) override;
  void change_keyspaces(ClientToken token, session::KeyspaceRequest) override {
    hub_.status_done(token,
                     make_error("ERR this standalone test server does not support keyspaces"));
  }
  void config_set(ClientToken token,
                  std::vector<std::pair<std::string, std::string>> settings) override;
  void rewrite_config(ClientToken token) override {
    hub_.status_done(token, make_error("ERR The server is running without a config file"));
  }
  std::vector<std::pair<std::string, std::string>> config_get(
      const std::vector<std::string>& patterns) override;
  void ask_hubs(ClientToken token, HubQuestion question) override;
  void run_at_hubs(std::function<void(session::SessionHub&)> run) override { run(hub_); }
  void poll(ClientToken token, notifications::PollQuery query) override;
  void announce(notifications::PollQuery query) override;
  void publish_changes(notifications::Changes changes) override;
  void replicate_scripts(const catalog::CatalogUpdate&) override {}
  void confirm_script_flush(ClientToken token) override { hub_.status_done(token, {}); }
  void change_libraries(ClientToken token, LibraryChange change) override;
  void check_libraries() override {}
  void shut_down() override { stopped_ = true; }

  std::shared_ptr<const membership::ClusterConfig> cluster() override { return cluster_; }
  NodeId self() override;
  std::vector<session::MemberStatus> member_statuses() override;
  std::vector<PartitionIndex> unavailable_partitions() override { return {}; }
  bool serves_any_key() override { return true; }
  std::vector<NodeId> advertised_nodes() override;
  uint64_t cluster_now_ms() override { return now_ms_; }
  uint64_t mono_us() override { return now_ms_ * 1000; }
  uint64_t precise_us() override { return (now_ms_ += step_ms_) * 1000; }
  bool ready() override { return ready_; }
  void prefetch(std::span<const KeyRef>) override {}

 private:
  struct Record {
    uint16_t slot = 0;
    uint64_t hash = 0;
    types::StagedKey key;
  };
  class Snapshot;
  struct Queued;

  types::StagingContext context();
  Outcome execute(const Operation& operation);
  void run_queue();

  session::SessionHub& hub_;
  std::unordered_map<std::string, Record> records_;
  /// The script or transaction that is running, followed by the operations that wait for it to
  /// finish.
  std::list<std::unique_ptr<Queued>> queue_;
  types::Resolve resolve_ = [](auto&&...) { return false; };
  Stamp last_stamp_ = 0;
  uint64_t step_ms_ = 0;
  uint64_t now_ms_ = 1'700'000'000'000;
  uint64_t last_save_s_ = now_ms_ / 1000;
  bool ready_ = true;
  bool stopped_ = false;
  std::shared_ptr<const membership::ClusterConfig> cluster_;
  std::vector<std::pair<std::string, std::string>> directives_;
  core::CompletedProcedures completed_;
};

}  // namespace kindred
