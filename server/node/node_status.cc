#include "server/node/node_status.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "protocol/resp/ascii.h"
#include "server/node/report/local_reporter.h"
#include "server/session/diagnostics/ring_view.h"
#include "server/worker/reports.h"
#include "server/worker/settings.h"

namespace kindred::node {

void NodeStatus::report_info(worker::Requester requester, std::vector<std::string> sections) {
  const auto report = [this, requester, sections] {
    worker::collect_worker_metrics(
        context_.workers, [this, requester, sections](std::vector<metrics::WorkerMetrics> workers) {
          context_.workers.reply(requester, &session::SessionHub::text_done,
                                 metrics::info_text(snapshot(std::move(workers)), sections));
        });
  };
  // Health checks use INFO, so only a request that names the key counts waits for them.
  const auto is_keyspace = [](const std::string& name) {
    return resp::equals_ignoring_case(name, "keyspace");
  };
  if (std::ranges::none_of(sections, is_keyspace)) {
    return report();
  }
  context_.workers.await_all(
      [](worker::Worker& worker, const auto& done) {
        worker.driver() ? worker.driver()->shard().when_counted(done) : done();
      },
      report);
}

Result<> NodeStatus::readiness() const {
  Result<> ready = sources_.check_ready();
  if (const std::string mismatch = channel_.link_mismatch(); !ready && !mismatch.empty()) {
    return make_error(ready.error() + "; " + mismatch);
  }
  return ready;
}

void NodeStatus::render_page(admin::AdminPage page, const admin::Respond& respond) {
  switch (page) {
    case admin::AdminPage::kHealth:
      return respond(admin::health_page());
    case admin::AdminPage::kReadiness:
      return respond(admin::readiness_page(readiness()));
    case admin::AdminPage::kMetrics:
      return worker::collect_worker_metrics(
          context_.workers, [this, respond](std::vector<metrics::WorkerMetrics> workers) {
            respond(admin::metrics_page(snapshot(std::move(workers))));
          });
    case admin::AdminPage::kRing:
      return worker::sum_ring_metrics(context_.workers,
                                      [this, respond](session::RingMetrics&& sum) {
                                        respond(admin::ring_page(ring_status(sum)));
                                      });
  }
}

/// Returns the RESP3 reply to RING STATUS, or an empty string if the node has not joined a cluster.
std::string NodeStatus::ring_status(const session::RingMetrics& sum) const {
  if (channel_.cluster_config() == nullptr) {
    return "";
  }
  resp::ReplyWriter reply(resp::RespVersion::kResp3);
  const session::RingView view{channel_.cluster_config().get(), channel_.self_id(),
                               context_.shared.member_statuses(), io::Loop::mono_us() / 1000};
  session::write_ring_status(reply, view,
                             {.read_quorum = context_.config->read_quorum,
                              .write_quorum = context_.config->write_quorum,
                              .scope = context_.config->quorum_scope,
                              .sloppy_quorum = context_.config->sloppy_quorum,
                              .hints = session::hint_count(sum)});
  return std::string(reply.view());
}

metrics::NodeMetrics NodeStatus::snapshot(std::vector<metrics::WorkerMetrics> workers) const {
  const config::Config& config = *context_.config;
  const auto cluster = channel_.cluster_config();
  const membership::Membership& membership = sources_.membership.state();
  metrics::NodeMetrics metrics;
  std::error_code unknown;
  if (const auto disk = std::filesystem::space(context_.config->dir, unknown); !unknown) {
    metrics.disk_free_bytes = disk.available;
    metrics.disk_total_bytes = disk.capacity;
  }
  core::SiteBacklogs backlogs;
  NodeId reap_held_up_by = 0;
  for (const metrics::WorkerMetrics& worker : workers) {
    core::add_backlogs(worker.site_backlogs, &backlogs);
    reap_held_up_by = reap_held_up_by != 0 ? reap_held_up_by : worker.shard.reap_held_up_by;
  }
  metrics.config = context_.config;
  metrics.workers = std::move(workers);
  metrics.sites = site_statuses(membership, channel_, backlogs,
                                context_.workers.main().state().refresh_now().cluster_ms);
  metrics.links = channel_.links().metrics();
  metrics.gossip = sources_.membership.gossip();
  metrics.swim = membership.gossip_metrics();
  metrics.version = sources_.version;
  metrics.node_name = membership.record().name;
  metrics.durability = sync::durability_word(
      worker::effective_durability(config.durability, sources_.storage.capabilities()));
  metrics.node_id = membership.self();
  if (cluster != nullptr) {
    metrics.cluster_id = cluster->cluster_id;
    metrics.ring_epoch = cluster->epoch;
    metrics.protocol_version = cluster->protocol_version;
    metrics.ring_hash = ring_hash(cluster->ring);
    metrics.members_up = membership.members_up();
    metrics.members_down = cluster->members.size() - metrics.members_up;
    metrics.partitions_unavailable = sources_.health.unavailable_partitions().size();
    const membership::Member* holder = cluster->find_member(reap_held_up_by);
    metrics.reap_held_up_by = holder != nullptr ? holder->name : std::string();
  }
  metrics.clock_error_ms = membership.clock_error_ms();
  metrics.clock_offset_ms = membership.clock_offset_ms();
  metrics.membership_rejected =
      membership.metrics().foreign_messages + membership.metrics().rejected_messages;
  metrics.uptime_s = (io::Loop::mono_us() - sources_.started_us) / 1'000'000;
  metrics.startup_bytes = startup_bytes_;
  const std::shared_ptr<const catalog::LibraryTable> libraries = sources_.catalog.store()->table();
  metrics.scripts = sources_.catalog.store()->script_count();
  metrics.functions = libraries->functions.size();
  metrics.libraries = libraries->libraries.size();
  metrics.client_bytes = context_.shared.sessions.client_memory.bytes();
  metrics.storage_queue_bytes = context_.shared.sessions.storage_queue_bytes;
  metrics.shed_writes = context_.shared.shed_writes;
  metrics.rejected_connections = sources_.listeners.rejected_connections();
  metrics.inventory_damaged = inventory_damaged_ + sources_.storage.salvaged_ranges_lost();
  metrics.storage_fault = sources_.storage.worst_fault();
  metrics.storage_error = sources_.storage.fault_text();
  metrics.disk_reserve_bytes = context_.shared.disk_reserve_bytes;
  if (metrics.storage_fault == StorageFault::kNone &&
      sources_.health.local().report.uses_disk_reserve) {
    metrics.storage_fault = StorageFault::kFull;
    metrics.storage_error = "less than disk-reserve is free";
  }
  metrics.tls = sources_.tls.own();
  metrics.backups = sources_.backups.metrics();
  metrics.saves = sources_.checkpoints.metrics();
  if (metrics.saves.begun_us != 0) {
    metrics.save_elapsed_s = (io::Loop::mono_us() - metrics.saves.begun_us) / 1'000'000;
  }
  metrics.loading = !context_.state.is_ready;
  metrics.readiness = readiness();
  return metrics;
}

}  // namespace kindred::node
