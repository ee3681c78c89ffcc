#include "server/node/report/local_reporter.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <numeric>
#include <utility>

#include "replication/base/fields.h"
#include "replication/core/sites.h"
#include "server/config/directives.h"
#include "server/config/resources.h"
#include "server/node/cluster/key_counts.h"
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
  node.hints = ring.hints;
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

constexpr uint64_t kSampleMs = 1000;
constexpr size_t kRecentSamples = 5;

uint64_t process_cpu_us() {
  static_assert(CLOCKS_PER_SEC == 1'000'000);
  return static_cast<uint64_t>(std::clock());
}

}  // namespace

std::vector<report::SiteStatus> site_statuses(const membership::Membership& membership,
                                              PeerChannel& channel,
                                              const core::SiteBacklogs& backlogs, uint64_t now_ms) {
  const auto& cluster = channel.cluster_config();
  if (cluster == nullptr) {
    return {};
  }
  const core::Sites sites(*cluster, membership.self());
  std::vector<report::SiteStatus> statuses(sites.count());
  report::SiteStatus& own = statuses[core::kLocalSite];
  own.is_local = true;
  own.nodes = own.nodes_up = 1;
  for (const membership::MemberView& member : membership.others()) {
    report::SiteStatus& site = statuses[sites.of(member.id)];
    ++site.nodes;
    site.nodes_up += member.is_up ? 1 : 0;
    const uint64_t round_trip_us = member.is_up ? member.distance.round_trip_us() : 0;
    if (round_trip_us != 0 && (site.round_trip_us == 0 || round_trip_us < site.round_trip_us)) {
      site.round_trip_us = round_trip_us;
    }
    const auto traffic = channel.wan_traffic(member.id);
    site.bytes_sent += traffic.bytes_sent;
    site.bytes_received += traffic.bytes_received;
  }
  const auto site_count = static_cast<core::SiteId>(sites.count());
  for (core::SiteId id = 0; id < site_count; ++id) {
    report::SiteStatus& site = statuses[id];
    site.name = sites.name(id);
    if (const auto found = backlogs.find(site.name); found != backlogs.end()) {
      site.lag_ms = found->second.lag_ms(now_ms);
      site.backlog_writes = found->second.writes;
      site.backlog_bytes = found->second.hint_bytes;
      site.repair_pending = found->second.partitions_to_repair;
    }
  }
  std::ranges::sort(statuses.begin() + 1, statuses.end(), {}, &report::SiteStatus::name);
  return statuses;
}

LocalReporter::LocalReporter(const NodeContext& context, const Sources& sources)
    : context_(context), sources_(sources), memory_limit_bytes_(config::usable_memory_bytes()) {
  const auto serve = [this](survey::Topic topic, auto answer) {
    sources_.channel.surveys().serve(topic, [this, answer](NodeId, const survey::Request& request,
                                                           const survey::Respond& respond) {
      (this->*answer)(request.body, respond);
    });
  };
  serve(survey::Topic::kStatus, &LocalReporter::answer_status);
  serve(survey::Topic::kHistory, &LocalReporter::answer_history);
  serve(survey::Topic::kEvents, &LocalReporter::answer_events);
  serve(survey::Topic::kSlowLog, &LocalReporter::answer_slow_log);
  serve(survey::Topic::kColocation, &LocalReporter::answer_colocation);
  serve(survey::Topic::kLoad, &LocalReporter::answer_load);
  serve(survey::Topic::kKeyCount, &LocalReporter::answer_key_count);
}

void LocalReporter::answer_status(std::string_view, const survey::Respond& respond) {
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

void LocalReporter::answer_history(std::string_view request, const survey::Respond& respond) {
  if (const auto since_ms = codec::decode<uint64_t>(request)) {
    respond(history_.encode_since(*since_ms));
  }
}

void LocalReporter::answer_events(std::string_view request, const survey::Respond& respond) {
  if (const auto count = codec::decode<uint64_t>(request)) {
    std::vector<report::LogMessage> events = context_.log.recent();
    std::erase_if(events, [](const report::LogMessage& message) { return !message.is_event; });
    events.erase(events.begin(), events.end() - std::min<size_t>(*count, events.size()));
    respond(codec::encode(events));
  }
}

void LocalReporter::answer_slow_log(std::string_view request, const survey::Respond& respond) {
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

void LocalReporter::answer_colocation(std::string_view, const survey::Respond& respond) {
  respond(codec::encode(context_.shared.sessions.advisor.patterns()));
}

void LocalReporter::answer_load(std::string_view request, const survey::Respond& respond) {
  worker::answer_load_query(context_.workers, request, respond);
}

void LocalReporter::answer_key_count(std::string_view request, const survey::Respond& respond) {
  const auto asked = codec::decode<KeyCountRequest>(request);
  if (!asked) {
    return;
  }
  context_.workers.gather<KeyCountAnswer>(
      [asked](worker::Worker& worker, const auto& answer) {
        if (worker.driver() == nullptr || worker.driver()->shard().replicas().size() == 0) {
          return answer(KeyCountAnswer{});
        }
        shard::Shard& shard = worker.driver()->shard();
        shard.count_keys(
            asked->database, asked->is_local, worker.state().now,
            [&shard, answer](std::vector<core::ReplicaCount> counts) {
              answer(KeyCountAnswer{shard.cluster().epoch, shard.replicas().uncounted() != 0,
                                    std::move(counts)});
            });
      },
      [respond](const std::vector<KeyCountAnswer>& parts) {
        KeyCountAnswer all{parts.front().epoch};
        for (const KeyCountAnswer& part : parts) {
          all.is_counting |= part.is_counting;
          if (part.epoch == all.epoch) {
            all.replicas.insert(all.replicas.end(), part.replicas.begin(), part.replicas.end());
          }
        }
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
  node.is_disk_full =
      sources_.storage.worst_fault() == StorageFault::kFull || node.condition.uses_disk_reserve;
  node.are_disks_full = sources_.health.state().are_disks_full();
  node.disk_reserve_bytes = context_.shared.disk_reserve_bytes;
  const auto add_setting = [&](const char* name) {
    node.settings[name] = config::find_directive(name)->value.print(config);
  };
  // A cluster that 0.10 has formed stores no quorums until CONFIG SET changes them.
  std::ranges::for_each(config::kQuorumDirectives, add_setting);
  std::ranges::for_each(
      std::array{"pipeline-order", "durability", "storage-engine", "maxmemory", "maxmemory-policy"},
      add_setting);
  node.resolvers = sources_.resolvers.names();
  node.memory_bytes = anonymous_memory_bytes();
  node.memory_limit_bytes = memory_limit_bytes_;
  node.clients_max = config.maxclients;
  if (config.cache.maxmemory != 0) {
    node.cache = describe_cache(config.cache, context_.shared.sessions);
  }
  for (const report::RecentLoad& load : recent_) {
    node.load.traffic.add(load.traffic);
    node.load.cpu_us += load.cpu_us;
    node.load.duration_ms += load.duration_ms;
  }
  node.transfer = transfers_.progress();
  node.sites = site_statuses(sources_.membership, sources_.channel, backlogs,
                             context_.workers.main().state().refresh_now().cluster_ms);
  for (const membership::Member& waiting : sources_.membership.waiting_nodes()) {
    node.waiting.push_back({waiting.name, membership::address_text(waiting.peer_address),
                            waiting.zone, waiting.datacenter});
  }
  const Backups& backups = sources_.backups;
  node.backup = {backups.history().success_ms, config.backup_interval_s,
                 backups.metrics().is_running, backups.last_error(), backups.history().partial_ms};
  return node;
}

// Two members have no median clock, so each reports the least possible distance to the other's.
int64_t LocalReporter::clock_offset_ms() const {
  const auto others = sources_.membership.others();
  if (others.size() != 1 || !others.front().clock) {
    return sources_.membership.clock_offset_ms();
  }
  const int64_t difference_ms = others.front().clock->difference_ms;
  const int64_t uncertainty_ms = others.front().clock->uncertainty_ms;
  return difference_ms - std::clamp(difference_ms, -uncertainty_ms, uncertainty_ms);
}

void LocalReporter::start() {
  sampled_us_ = io::Loop::mono_us();
  sampled_cpu_us_ = process_cpu_us();
  schedule();
}

// Samples are taken at whole seconds of cluster time, so that each step of the history covers the
// same duration. The timer may fire slightly early.
void LocalReporter::schedule() {
  const uint64_t now_ms = context_.workers.main().state().refresh_now().cluster_ms;
  const uint64_t nearest_second_ms = (now_ms + kSampleMs / 2) / kSampleMs * kSampleMs;
  timer_.start(nearest_second_ms + kSampleMs - now_ms);
}

void LocalReporter::sample() {
  if (!context_.state.is_ready) {
    return schedule();
  }
  // Every worker installs this view before it takes its sample.
  const auto view = context_.workers.main().state().view;
  context_.workers.gather<WorkerSample>(
      [](worker::Worker& worker, const auto& answer) { answer(take_sample(worker)); },
      [this, view](const std::vector<WorkerSample>& parts) {
        record_load(parts);
        record_transfers(*view, parts);
        schedule();
      });
}

LocalReporter::WorkerSample LocalReporter::take_sample(worker::Worker& worker) {
  const shard::Shard& shard = worker.driver()->shard();
  WorkerSample sample{std::exchange(worker.hub().metrics().traffic(), {}),
                      {.received_bytes = shard.bootstrapped_bytes(),
                       .handoff_work = shard.hints().counts().delivered}};
  for (const shard::Transfer& transfer : shard.transfers()) {
    if (transfer.state == core::ReplicaState::kHandingOff) {
      sample.transfers.handoff_work += 1 + transfer.keys;
    } else {
      sample.transfers.pending.push_back(transfer.partition);
    }
  }
  return sample;
}

void LocalReporter::record_load(const std::vector<WorkerSample>& parts) {
  const Now now = context_.workers.main().state().refresh_now();
  const uint64_t cpu_us = process_cpu_us();
  report::RecentLoad& load = recent_.emplace_back();
  load.duration_ms = (now.mono_us - std::exchange(sampled_us_, now.mono_us)) / 1000;
  load.cpu_us = cpu_us - std::exchange(sampled_cpu_us_, cpu_us);
  for (const WorkerSample& part : parts) {
    load.traffic.add(part.traffic);
  }
  history_.add(now.cluster_ms - std::min(now.cluster_ms, kSampleMs / 2), load.traffic);
  if (recent_.size() > kRecentSamples) {
    recent_.pop_front();
  }
}

void LocalReporter::record_transfers(const worker::ClusterView& view,
                                     const std::vector<WorkerSample>& parts) {
  report::TransferMeter::Sample sum;
  for (const WorkerSample& part : parts) {
    std::ranges::copy(part.transfers.pending, std::back_inserter(sum.pending));
    sum.received_bytes += part.transfers.received_bytes;
    sum.handoff_work += part.transfers.handoff_work;
  }
  transfers_.update(*view.cluster_config, view.self, sum, io::Loop::mono_us() / 1000);
}

}  // namespace kindred::node
