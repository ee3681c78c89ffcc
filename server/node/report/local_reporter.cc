#include "server/node/report/local_reporter.h"

#include <unistd.h>
#include <filesystem>
#include <fstream>
#include <numeric>

#include "replication/base/fields.h"
#include "server/config/resources.h"
#include "server/node/report/site_statuses.h"
#include "server/worker/reports.h"

namespace kindred::node {

namespace {

/// Returns the resident memory without mapped files, which the kernel can reclaim at any time.
uint64_t anonymous_memory_bytes() {
  uint64_t mapped = 0;
  uint64_t resident = 0;
  uint64_t shared = 0;
  std::ifstream("/proc/self/statm") >> mapped >> resident >> shared;
  return (resident - shared) * static_cast<uint64_t>(::sysconf(_SC_PAGESIZE));
}

report::CacheState describe_cache(const CacheSettings& cache,
                                  const session::SharedCounters& counters) {
  return {.live_bytes = counters.live_bytes,
          .maxmemory = cache.maxmemory,
          .evicts = cache.evicts(),
          .is_full = counters.own_pressure(cache) == health::MemoryPressure::kFull};
}

struct WorkerReport {
  report::NodeReport counts;  // A report that holds only this worker's counts.
  core::SiteBacklogs backlogs;
};

WorkerReport describe_worker(worker::Worker& worker) {
  shard::Shard& shard = worker.driver()->shard();
  const worker::ClusterView& view = *worker.state().view;
  report::NodeReport part;
  part.clients = worker.clients().count();
  part.scrub = shard.scrub_status(worker.state().now);
  part.damage_repairs = shard.metrics().damage_repairs;
  part.in_doubt_transactions = shard.metrics().in_doubt_transactions;
  for (uint32_t p = 0; p < shard.replicas().size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    core::LocalReplica& replica = shard.replicas().at(partition);
    if (replica.state == core::ReplicaState::kNone) {
      continue;
    }
    const uint64_t keys = replica.count.live(worker.state().now.cluster_ms);
    part.keys += keys;
    if (p < view.first_live_holders.size() && view.first_live_holders[p] == view.self) {
      part.unique_keys += keys;
      replica.count.for_each([&](DatabaseId, core::LiveCount& count) {
        const auto& by_siblings = count.by_siblings();  // The buckets begin with 0, 1 and 2.
        part.unique_keys_with_siblings += std::reduce(by_siblings.begin() + 2, by_siblings.end());
      });
    }
    if (shard.leads(partition)) {
      part.led_partitions.push_back(partition);
    }
  }
  return {part, shard.site_backlogs()};
}

report::NodeReport with_workers(report::NodeReport node, const session::RingMetrics& ring,
                                const std::vector<WorkerReport>& parts) {
  node.data_bytes = ring.data_bytes;
  for (const session::HintSummary& hints : ring.hints) {
    node.hints.push_back({hints.target, hints.hints, hints.bytes, hints.oldest_ms});
  }
  std::ranges::sort(node.hints, {}, &report::HeldHints::target);
  for (const auto& [part, backlogs] : parts) {
    node.clients += part.clients;
    node.scrub.add(part.scrub);
    node.damage_repairs += part.damage_repairs;
    node.in_doubt_transactions += part.in_doubt_transactions;
    node.keys += part.keys;
    node.unique_keys += part.unique_keys;
    node.unique_keys_with_siblings += part.unique_keys_with_siblings;
    std::ranges::copy(part.led_partitions, std::back_inserter(node.led_partitions));
  }
  return node;
}

}  // namespace

LocalReporter::LocalReporter(const NodeContext& context, ClusterQueries& queries,
                             const Sources& sources)
    : context_(context), sources_(sources), memory_limit_bytes_(config::usable_memory_bytes()) {
  queries.serve(peer::SurveyTopic::kStatus, std::bind_front(&LocalReporter::answer_status, this));
  queries.serve(peer::SurveyTopic::kHistory, std::bind_front(&LocalReporter::answer_history, this));
  queries.serve(peer::SurveyTopic::kSlowLog,
                std::bind_front(&LocalReporter::answer_slow_log, this));
}

void LocalReporter::answer_status(std::string_view, const Surveys::Respond& respond) {
  if (!context_.state.is_ready) {  // Workers that are loading data could take minutes to answer.
    return respond(codec::encode(describe_node()));
  }
  worker::sum_ring_metrics(context_.workers, [this, respond](const session::RingMetrics& ring) {
    context_.workers.gather<WorkerReport>(
        [](worker::Worker& worker, const auto& answer) { answer(describe_worker(worker)); },
        [this, respond, ring](const std::vector<WorkerReport>& parts) {
          core::SiteBacklogs backlogs;
          for (const WorkerReport& part : parts) {
            core::add_backlogs(part.backlogs, &backlogs);
          }
          respond(codec::encode(with_workers(describe_node(backlogs), ring, parts)));
        });
  });
}

void LocalReporter::answer_history(std::string_view request, const Surveys::Respond& respond) {
  if (const auto since_ms = codec::decode<uint64_t>(request)) {
    respond(sampler_.history().encode_since(*since_ms));
  }
}

void LocalReporter::answer_slow_log(std::string_view request, const Surveys::Respond& respond) {
  using Commands = std::vector<session::SlowCommand>;
  const auto wanted = codec::decode<uint8_t>(request);
  if (!wanted) {
    return;
  }
  const size_t count =
      std::min<size_t>(*wanted, context_.workers.main().hub().settings().slow_log_length_max);
  context_.workers.gather<Commands>(
      [count](worker::Worker& worker, const auto& answer) {
        const auto& log = worker.hub().slow_log().commands();
        answer(Commands(log.begin(), log.begin() + std::min(count, log.size())));
      },
      [count, respond](std::vector<Commands> parts) {
        Commands all;
        for (Commands& part : parts) {
          std::ranges::move(part, std::back_inserter(all));
        }
        std::ranges::sort(all, std::greater(), &session::SlowCommand::id);
        all.resize(std::min(count, all.size()));
        respond(codec::encode(all));
      });
}

report::NodeReport LocalReporter::describe_node(const core::SiteBacklogs& backlogs) const {
  const config::Config& config = *context_.config;
  report::NodeReport node;
  node.condition = sources_.health.state().local().report;
  node.is_joining = sources_.health.is_joining();
  node.version = sources_.version;
  node.uptime_s = (io::Loop::mono_us() - sources_.started_us) / 1'000'000;
  node.clock_offset_ms = clock_offset_ms();
  std::error_code error;
  if (const auto disk = std::filesystem::space(config.dir, error); !error) {
    node.disk_free_bytes = disk.available;
    node.disk_total_bytes = disk.capacity;
  }
  node.memory_bytes = anonymous_memory_bytes();
  node.memory_limit_bytes = memory_limit_bytes_;
  node.clients_max = config.maxclients;
  if (config.cache.maxmemory != 0) {
    node.cache = describe_cache(config.cache, context_.shared.sessions);
  }
  node.load = sampler_.recent_load();
  node.transfer = sampler_.transfer();
  node.sites = site_statuses(sources_.membership, sources_.channel, backlogs,
                             context_.workers.main().state().refresh_now().cluster_ms);
  for (const membership::Member& waiting : sources_.membership.waiting_nodes()) {
    node.waiting.push_back({waiting.name, membership::address_text(waiting.peer_address),
                            waiting.zone, waiting.datacenter});
  }
  const metrics::BackupMetrics backups = sources_.backups.metrics();
  node.backup = {backups.last_success_s * 1000, config.backup_interval_s, backups.is_running,
                 sources_.backups.last_error()};
  return node;
}

// Two members have no median clock, so each reports the least possible distance to the other's.
int64_t LocalReporter::clock_offset_ms() const {
  const auto others = sources_.membership.others();
  if (others.size() != 1 || !others.front().clock) {
    return sources_.membership.clock_offset_ms();
  }
  const auto [difference_ms, uncertainty_ms] = *others.front().clock;
  return difference_ms - std::clamp(difference_ms, -uncertainty_ms, uncertainty_ms);
}

}  // namespace kindred::node
