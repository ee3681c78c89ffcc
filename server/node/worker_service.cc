#include "server/node/worker_service.h"

#include "server/config/directives.h"

namespace kindred::node {

void WorkerService::submit(ClientToken token, const Operation& operation) {
  worker_.requests().submit(token, operation);
}

void WorkerService::submit_scan(ClientToken token, const ScanRequest& request) {
  worker_.requests().submit_scan(token, request);
}

void WorkerService::await(ClientToken token, const Await& wait) {
  worker_.requests().await(token, wait);
}

void WorkerService::count_keys(ClientToken token, DatabaseId database) {
  on_main([=, this] { node_.queries.count_keys(requester(token), database); });
}

void WorkerService::keys_in_slot(ClientToken token, uint16_t slot, uint32_t limit) {
  if (cluster() == nullptr) {
    return worker_.hub().keys_done(token, {});
  }
  const auto partition = static_cast<uint16_t>(cluster()->ring.partition_of(slot));
  const auto answer = [this, token](std::vector<std::string>&& keys) {
    workers_.reply(requester(token), &session::ServiceClient::keys_done, std::move(keys));
  };
  worker::Worker& owner = workers_[worker_.state().worker_of(partition)];
  owner.post_job([&owner, partition, slot, limit, answer] {
    if (owner.driver() == nullptr) {
      return answer({});
    }
    owner.driver()->scans().list_slot_keys(partition, slot, limit, answer);
  });
}

void WorkerService::name_actors(ClientToken token, std::vector<ActorId> actors) {
  on_main([=, this] { node_.queries.name_actors(requester(token), actors); });
}

void WorkerService::flush(ClientToken token, DatabaseSet databases) {
  on_main([=, this] { node_.membership.flush(requester(token), databases); });
}

void WorkerService::swap_databases(ClientToken token, uint8_t one, uint8_t other) {
  on_main([=, this] { node_.keyspaces.swap_databases(requester(token), one, other); });
}

void WorkerService::info(ClientToken token, std::vector<std::string> sections) {
  on_main([=, this] { node_.status.report_info(requester(token), sections); });
}

void WorkerService::drain(ClientToken token) {
  on_main([=, this] { node_.views.drain(requester(token)); });
}

void WorkerService::clear_gossip(ClientToken token) {
  on_main([=, this] { node_.membership.clear_gossip(requester(token)); });
}

void WorkerService::change_ring(ClientToken token, session::RingRequest request) {
  on_main([=, this] { node_.membership.change_ring(request, number_reply(token)); });
}

void WorkerService::ring_metrics(ClientToken token) {
  on_main([=, this] { worker::sum_ring_metrics(workers_, metrics_reply(token)); });
}

void WorkerService::repair(ClientToken token, std::optional<PartitionIndex> partition) {
  on_main([=, this] { worker::repair_partitions(workers_, partition, metrics_reply(token)); });
}

void WorkerService::change_keyspaces(ClientToken token, session::KeyspaceRequest request) {
  on_main([=, this] { node_.keyspaces.change_keyspaces(requester(token), request); });
}

void WorkerService::backup(ClientToken token, session::BackupRequest request) {
  on_main([=, this] { node_.queries.backup(request, metrics_reply(token)); });
}

void WorkerService::save(ClientToken token, bool in_background) {
  on_main([=, this] {
    node_.checkpoints.save(in_background, [this, token](const std::string& error) {
      workers_.reply_status(requester(token), error);
    });
  });
}

uint64_t WorkerService::last_save_s() {
  return worker_.state().shared.last_save_s.load(std::memory_order_relaxed);
}

void WorkerService::change_users(ClientToken token, access::UserChange change) {
  on_main([=, this] { node_.users.execute(change, number_reply(token)); });
}

void WorkerService::config_set(ClientToken token,
                               std::vector<std::pair<std::string, std::string>> settings) {
  on_main([=, this] { node_.config.set(requester(token), settings); });
}

void WorkerService::rewrite_config(ClientToken token) {
  on_main([=, this] { node_.config.rewrite(requester(token)); });
}

std::vector<std::pair<std::string, std::string>> WorkerService::config_get(
    const std::vector<std::string>& patterns) {
  return config::matching_directives(*worker_.state().config, patterns);
}

void WorkerService::visit_hubs(ClientToken token, HubVisit visit) {
  workers_.gather<std::string>(
      [visit](worker::Worker& worker, const auto& answer) { answer(visit(worker.hub())); },
      [this, token](std::vector<std::string> texts) {
        worker_.hub().keys_done(token, std::move(texts));
      },
      worker_.index());
}

void WorkerService::run_at_hubs(std::function<void(session::SessionHub&)> run) {
  workers_.post_to_all([run](worker::Worker& worker) { run(worker.hub()); });
}

void WorkerService::poll(ClientToken token, notifications::PollQuery query) {
  on_main([this, token, query = std::move(query)]() mutable {
    node_.notifications.poll(requester(token), std::move(query));
  });
}

void WorkerService::publish_changes(notifications::Changes changes) {
  worker_.key_changes().post_changed_keys(changes);
  on_main([this, changes = std::move(changes)]() mutable {
    node_.notifications.publish_changes(std::move(changes));
  });
}

void WorkerService::replicate_scripts(const catalog::CatalogUpdate& update) {
  on_main([=, this] { node_.catalog.replicate(update); });
}

void WorkerService::replicate_libraries(ClientToken token,
                                        std::shared_ptr<const catalog::CatalogUpdate> update) {
  on_main([=, this] {
    node_.catalog.replicate(*update, [this, token](const std::string& error) {
      workers_.reply_status(
          requester(token),
          error.empty()
              ? ""
              : "ERR the change was applied, but this node could not save it to disk: " + error);
    });
  });
}

void WorkerService::run_in_background(ClientToken token, std::function<void()> job) {
  worker_.shard_host().run_in_background(std::move(job),
                                         [this, token] { worker_.hub().number_done(token, 0); });
}

std::vector<session::MemberStatus> WorkerService::member_statuses() {
  return worker_.state().shared.member_statuses();
}

std::function<void(std::string_view, uint64_t)> WorkerService::number_reply(ClientToken token) {
  return std::bind_front(&worker::WorkerPool::reply_number, &workers_, requester(token));
}

worker::MetricsAnswer WorkerService::metrics_reply(ClientToken token) {
  return [this, token](session::RingMetrics&& sum) {
    workers_.reply(requester(token), &session::ServiceClient::ring_metrics_done, std::move(sum));
  };
}

}  // namespace kindred::node
