#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/session/hub.h"
#include "tests/unit/session/in_memory_service.h"

namespace kindred {

/// A fake node that records operations, so that a test can complete them in any order.
class ScriptedService final : public session::NodeService {
 public:
  struct Asked {
    ClientToken token = 0;
    Operation operation;  // key and value point into the strings below
    std::string key;
    std::string value;
  };

  explicit ScriptedService(session::SessionHub& hub) : client_(hub), inner_(hub) {}

  std::vector<Asked>& asked() { return asked_; }
  void set_now_ms(uint64_t now_ms) { now_ms_ = now_ms; }
  size_t prefetches() const { return prefetches_; }

  /// Completes the operation at `index` in submission order.
  void answer(size_t index, Outcome outcome = {}) {
    client_.operation_done(asked_[index].token, std::move(outcome));
  }
  /// Executes the operation on an in-memory store, which answers it.
  void serve(size_t index) {
    const Asked asked = asked_[index];
    Operation operation = asked.operation;
    operation.key.key = asked.key;
    operation.value = Value::borrowed(asked.value);
    inner_.submit(asked.token, operation);
  }
  /// Answers a read with one live string.
  void answer_value(size_t index, std::string_view value) {
    Outcome outcome;
    Sibling sibling;
    sibling.dot = {stamp_at_ms(1), 1};
    sibling.value = Value::copied(value);
    outcome.state.context.raise(1, sibling.dot.stamp);
    outcome.state.siblings.push_back(std::move(sibling));
    answer(index, std::move(outcome));
  }

  void submit(ClientToken token, const Operation& operation) override {
    Asked asked;
    asked.token = token;
    asked.operation = operation;
    asked.key = operation.key.key;
    asked.value = operation.value.bytes();
    asked.operation.value = Value();
    asked_.push_back(std::move(asked));
  }
  void submit_scan(ClientToken token, const ScanRequest& request) override {
    scans_.emplace_back(token, request);
  }
  std::vector<std::pair<ClientToken, ScanRequest>>& scans() { return scans_; }
  session::SessionHub& client() { return client_; }

  void note_use(uint16_t, const KeyUse&) override {}
  void await(ClientToken, const Await&) override {}

  void count_keys(ClientToken token, DatabaseId) override { other_tokens_.push_back(token); }
  void keys_in_slot(ClientToken token, uint16_t, uint32_t) override {
    other_tokens_.push_back(token);
  }
  void survey(ClientToken token, survey::Topic, std::string) override {
    other_tokens_.push_back(token);
  }
  void report_cluster(ClientToken token, resp::RespVersion, bool) override {
    other_tokens_.push_back(token);
  }
  void change_users(ClientToken token, access::UserChange) override {
    other_tokens_.push_back(token);
  }
  void change_keyspaces(ClientToken token, session::KeyspaceRequest request) override {
    keyspace_requests_.emplace_back(token, std::move(request));
  }
  std::vector<std::pair<ClientToken, session::KeyspaceRequest>>& keyspace_requests() {
    return keyspace_requests_;
  }
  void swap_databases(ClientToken token, uint8_t, uint8_t) override {
    other_tokens_.push_back(token);
  }
  void flush(ClientToken token, DatabaseSet) override { other_tokens_.push_back(token); }
  void rewrite_config(ClientToken token) override { other_tokens_.push_back(token); }
  void info(ClientToken token, std::vector<std::string>) override {
    other_tokens_.push_back(token);
  }
  void drain(ClientToken token, bool) override { other_tokens_.push_back(token); }
  void undrain(ClientToken token) override { other_tokens_.push_back(token); }
  void can_stop(ClientToken token, std::string) override { other_tokens_.push_back(token); }
  void compact(ClientToken token) override { other_tokens_.push_back(token); }
  void clear_gossip(ClientToken token) override { other_tokens_.push_back(token); }
  void change_ring(ClientToken token, membership::RingChange request) override {
    ring_requests_.emplace_back(token, std::move(request));
  }
  std::vector<std::pair<ClientToken, membership::RingChange>>& ring_requests() {
    return ring_requests_;
  }
  void ring_metrics(ClientToken token) override { other_tokens_.push_back(token); }
  void repair(ClientToken token, std::optional<PartitionIndex> partition) override {
    repairs_.emplace_back(token, partition);
  }
  std::vector<std::pair<ClientToken, std::optional<PartitionIndex>>>& repairs() { return repairs_; }
  void backup(ClientToken token, session::BackupRequest request) override {
    backups_.emplace_back(token, std::move(request));
  }
  std::vector<std::pair<ClientToken, session::BackupRequest>>& backups() { return backups_; }
  void save(ClientToken token, bool in_background) override {
    saves_.emplace_back(token, in_background);
  }
  std::vector<std::pair<ClientToken, bool>>& saves() { return saves_; }
  uint64_t last_save_s() override { return 1'700'000'000; }
  void config_set(ClientToken token, std::vector<std::pair<std::string, std::string>>) override {
    other_tokens_.push_back(token);
  }
  std::vector<ClientToken>& other_tokens() { return other_tokens_; }

  std::vector<std::pair<std::string, std::string>> config_get(
      const std::vector<std::string>&) override {
    return {};
  }
  void ask_hubs(ClientToken token, HubQuestion) override { other_tokens_.push_back(token); }
  void run_at_hubs(std::function<void(session::SessionHub&)>) override {}
  void replicate_scripts(const catalog::CatalogUpdate&) override {}
  void confirm_script_flush(ClientToken token) override { inner_.confirm_script_flush(token); }
  void change_libraries(ClientToken token, LibraryChange) override {
    other_tokens_.push_back(token);
  }
  void check_libraries() override {}
  void announce(notifications::PollQuery question) override {
    inner_.announce(std::move(question));
  }
  void poll(ClientToken token, notifications::PollQuery question) override {
    if (question.is_about_scripts()) {
      return inner_.poll(token, std::move(question));
    }
    if (question.kind == notifications::PollQuery::Kind::kPublish) {
      spread_.push_back(question.small_message);
    }
    other_tokens_.push_back(token);
  }
  void publish_changes(notifications::Changes changes) override {
    changes_.push_back(std::move(changes));
  }
  const std::vector<notifications::Changes>& changes() const { return changes_; }
  const std::vector<std::string>& spread_messages() const { return spread_; }
  void shut_down() override {}
  std::shared_ptr<const membership::ClusterConfig> cluster() override {
    return renewed_ != nullptr ? renewed_ : inner_.cluster();
  }
  void add_remote_member() {
    auto next = std::make_shared<membership::ClusterConfig>(*cluster());
    next->members.push_back(next->members.back());
    ++next->members.back().id;
    next->members.back().datacenter = "remote";
    renewed_ = std::move(next);
  }
  NodeId self() override { return inner_.self(); }
  std::vector<session::MemberStatus> member_statuses() override { return inner_.member_statuses(); }
  std::vector<PartitionIndex> unavailable_partitions() override { return {}; }
  bool serves_any_key() override { return true; }
  std::vector<NodeId> advertised_nodes() override { return inner_.advertised_nodes(); }
  uint64_t cluster_now_ms() override { return now_ms_; }
  void pass_ms(uint64_t ms) { now_ms_ += ms; }
  uint64_t mono_us() override { return now_ms_ * 1000; }
  bool ready() override { return true; }
  void prefetch(std::span<const KeyRef> keys) override { prefetches_ += keys.size(); }
  void run_in_background(ClientToken token, std::function<void()> job) override {
    job();
    client_.number_done(token, 0);
  }

 private:
  session::SessionHub& client_;
  std::shared_ptr<const membership::ClusterConfig> renewed_;
  InMemoryService inner_;
  std::vector<Asked> asked_;
  std::vector<std::pair<ClientToken, ScanRequest>> scans_;
  std::vector<std::pair<ClientToken, membership::RingChange>> ring_requests_;
  std::vector<std::pair<ClientToken, session::BackupRequest>> backups_;
  std::vector<std::pair<ClientToken, bool>> saves_;
  std::vector<std::pair<ClientToken, std::optional<PartitionIndex>>> repairs_;
  std::vector<std::pair<ClientToken, session::KeyspaceRequest>> keyspace_requests_;
  std::vector<ClientToken> other_tokens_;
  std::vector<std::string> spread_;
  std::vector<notifications::Changes> changes_;
  uint64_t now_ms_ = 1'700'000'000'000;
  size_t prefetches_ = 0;
};

}  // namespace kindred
