#include "server/node/worker_service.h"

#include "server/config/config_commands.h"

namespace kindred::node {

void WorkerService::keys_in_slot(ClientToken token, uint16_t slot, uint32_t limit) {
  if (cluster() == nullptr) {
    return worker_.hub().keys_done(token, {});
  }
  const auto partition = static_cast<uint16_t>(cluster()->ring.partition_of(slot));
  const auto answer = [this, token](std::vector<std::string>&& keys) {
    workers_.reply(requester(token), &session::SessionHub::keys_done, std::move(keys));
  };
  worker::Worker& owner = workers_[worker_.state().worker_of(partition)];
  owner.post_job([&owner, partition, slot, limit, answer] {
    if (owner.driver() == nullptr) {
      return answer({});
    }
    owner.driver()->shard().list_slot_keys(partition, slot, limit, answer, owner.state().now);
  });
}

void WorkerService::backup(ClientToken token, session::BackupRequest request) {
  const auto answer = [this, token](const Result<Backups::Summaries>& backups) {
    if (!backups) {
      return status_reply(token)(make_error("ERR the backup failed: " + backups.error()));
    }
    session::RingMetrics result;
    result.backups = *backups;
    metrics_reply(token)(std::move(result));
  };
  on_main([=, this] { node_.backups.begin(request.name, request.may_be_partial, answer); });
}

std::vector<std::pair<std::string, std::string>> WorkerService::config_get(
    const std::vector<std::string>& patterns) {
  return config::matching_directives(*worker_.state().config, patterns);
}

void WorkerService::ask_hubs(ClientToken token, HubQuestion question) {
  workers_.gather<std::string>(
      [question](worker::Worker& worker, const auto& answer) { question(worker.hub(), answer); },
      [this, token](std::vector<std::string> texts) {
        worker_.hub().keys_done(token, std::move(texts));
      },
      worker_.index());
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

void WorkerService::run_in_background(ClientToken token, std::function<void()> job) {
  // The page threads do not make one client's short job wait for another's long one.
  worker_.background().run_soon(std::move(job),
                                [this, token](Now) { worker_.hub().number_done(token, 0); });
}

void WorkerService::check_libraries() {
  on_main([this, timeout_ms = worker_.hub().request_timeout_ms()] {
    node_.catalog.check_libraries(uint64_t{timeout_ms} * 1000, [this] {
      run_at_hubs([](session::SessionHub& hub) { hub.gate().release(session::Need::kPauseEnd); });
    });
  });
}

std::function<void(const Result<>&)> WorkerService::status_reply(ClientToken token) {
  return [this, token](const Result<>& result) { workers_.reply_status(requester(token), result); };
}

std::function<void(const Result<uint64_t>&)> WorkerService::number_reply(ClientToken token) {
  return [this, token](const Result<uint64_t>& number) {
    if (!number) {
      return workers_.reply_status(requester(token), make_error(number.error()));
    }
    workers_.reply(requester(token), &session::SessionHub::number_done, *number);
  };
}

worker::MetricsAnswer WorkerService::metrics_reply(ClientToken token) {
  return [this, token](session::RingMetrics&& sum) {
    workers_.reply(requester(token), &session::SessionHub::ring_metrics_done, std::move(sum));
  };
}

}  // namespace kindred::node
