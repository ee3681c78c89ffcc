#include "server/node/worker_service.h"

#include <utility>

#include "server/config/directives.h"
#include "server/node/worker.h"

namespace kindred {

void WorkerService::at_node(std::function<void()> run) {
  worker_.other(0).post_job(std::move(run));
}

void WorkerService::submit(ClientToken token, const Operation& operation) {
  worker_.submit(token, operation);
}

void WorkerService::submit_scan(ClientToken token, const ScanRequest& request) {
  worker_.submit_scan(token, request);
}

void WorkerService::await(ClientToken token, const Await& wait) {
  worker_.await(token, wait);
}

void WorkerService::count_keys(ClientToken token, DatabaseId database) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token}, database] {
    node.count_keys(requester, database);
  });
}

void WorkerService::keys_in_slot(ClientToken token, uint16_t slot, uint32_t limit) {
  worker_.list_slot_keys(token, slot, limit);
}

void WorkerService::name_actors(ClientToken token, std::vector<ActorId> actors) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token},
           wanted = std::move(actors)] { node.name_actors(requester, wanted); });
}

void WorkerService::flush(ClientToken token, DatabaseSet databases) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token}, databases] {
    node.flush(requester, databases);
  });
}

void WorkerService::swap_databases(ClientToken token, uint8_t one, uint8_t other) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token}, one, other] {
    node.swap_databases(requester, one, other);
  });
}

void WorkerService::info(ClientToken token, std::vector<std::string> sections) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token},
           wanted = std::move(sections)] { node.report_info(requester, wanted); });
}

void WorkerService::drain(ClientToken token) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token}] {
    node.drain_node(requester);
  });
}

void WorkerService::clear_gossip(ClientToken token) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token}] {
    node.clear_gossip(requester);
  });
}

void WorkerService::change_ring(ClientToken token, RingRequest request) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token},
           wanted = std::move(request)] { node.ask_ring_change(requester, wanted); });
}

void WorkerService::ring_metrics(ClientToken token) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token}] {
    node.report_ring_metrics(requester);
  });
}

void WorkerService::repair(ClientToken token, std::optional<PartitionIndex> partition) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token}, partition] {
    node.repair(requester, partition);
  });
}

void WorkerService::backup(ClientToken token, BackupRequest request) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token},
           wanted = std::move(request)] { node.backup(requester, wanted); });
}

void WorkerService::save(ClientToken token, bool in_background) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token},
           in_background] { node.save(requester, in_background); });
}

uint64_t WorkerService::last_save_s() {
  return worker_.shared().last_save_s.load(std::memory_order_relaxed);
}

void WorkerService::change_users(ClientToken token, UserChange change) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token},
           wanted = std::move(change)] { node.change_users(requester, wanted); });
}

void WorkerService::change_keyspaces(ClientToken token, KeyspaceRequest request) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token},
           wanted = std::move(request)] { node.change_keyspaces(requester, wanted); });
}

void WorkerService::config_set(ClientToken token,
                               std::vector<std::pair<std::string, std::string>> settings) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token},
           wanted = std::move(settings)] { node.set_config(requester, wanted); });
}

void WorkerService::rewrite_config(ClientToken token) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token}] {
    node.rewrite_config(requester);
  });
}

std::vector<std::pair<std::string, std::string>> WorkerService::config_get(
    const std::vector<std::string>& patterns) {
  return matching_directives(worker_.config(), patterns);
}

void WorkerService::visit_hubs(ClientToken token, HubVisit visit) {
  worker_.visit_hubs(token, visit);
}

void WorkerService::run_at_hubs(std::function<void(SessionHub&)> run) {
  worker_.run_at_hubs(run);
}

void WorkerService::keep_script(std::shared_ptr<const Script> script) {
  at_node([&node = worker_.control(), kept = std::move(script)] { node.keep_script(*kept); });
}

void WorkerService::replicate_script_flush() {
  at_node([&node = worker_.control()] { node.replicate_script_flush(); });
}

void WorkerService::replicate_libraries(ClientToken token,
                                        std::shared_ptr<const LibraryUpdate> update) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token},
           told = std::move(update)] { node.replicate_libraries(requester, *told); });
}

void WorkerService::poll(ClientToken token, PollQuery question) {
  at_node([&node = worker_.control(), requester = Requester{worker_.index(), token},
           asked = std::move(question)]() mutable { node.poll(requester, std::move(asked)); });
}

void WorkerService::publish_changes(Changes changes) {
  worker_.post_changed_keys(changes);
  at_node([&node = worker_.control(), told = std::move(changes)]() mutable {
    node.publish_changes(std::move(told));
  });
}

void WorkerService::shut_down() {
  at_node([&node = worker_.control()] { node.stop(); });
}

std::shared_ptr<const ClusterConfig> WorkerService::cluster() {
  return worker_.view().document;
}

NodeId WorkerService::self() {
  return worker_.view().self;
}

std::vector<MemberStatus> WorkerService::member_statuses() {
  return worker_.shared().member_statuses();
}

std::vector<NodeId> WorkerService::first_live_holders() {
  return worker_.view().first_live_holders;
}

uint64_t WorkerService::cluster_now_ms() {
  return worker_.now().cluster_ms;
}

uint64_t WorkerService::mono_us() {
  return worker_.now().mono_us;
}

void WorkerService::end_pause_after(uint64_t ms) {
  worker_.end_pause_after(ms);
}

bool WorkerService::ready() {
  return worker_.view().ready;
}

void WorkerService::run_in_background(ClientToken token, std::function<void()> job) {
  worker_.run_in_background(std::move(job), [this, token] { worker_.hub().number_done(token, 0); });
}

void WorkerService::prefetch(std::span<const KeyRef> keys) {
  worker_.prefetch(keys);
}

}  // namespace kindred
