#include "server/report/diagnosis.h"

#include <cctype>
#include <format>
#include <map>
#include <set>

#include "replication/membership/changes/site_plan.h"
#include "server/report/wording.h"

namespace kindred::report {

namespace {

using Names = std::vector<std::string>;
using Finding = std::optional<Problem>;

constexpr int64_t kClockSkewMs = 1000;
constexpr uint64_t kOldHintMs = 600'000;
constexpr uint64_t kSiteLagMs = 60'000;
constexpr uint64_t kSpareDiskBytes = uint64_t{1} << 30;
constexpr uint64_t kFailuresMin = 5;
constexpr uint64_t kBackupGraceS = 60;

Names names_where(const ClusterReport& report, auto applies) {
  Names names;
  for (const NodeSummary& node : report.nodes()) {
    if (applies(node)) {
      names.push_back(node.member->name);
    }
  }
  return names;
}

template <NodeState kState>
bool is_in_state(const NodeSummary& node) {
  return node.state == kState;
}

bool refuses_writes(const NodeSummary& node) {
  return node.report != nullptr && node.report->condition.refuses_writes;
}

bool has_full_disk(const NodeSummary& node) {
  return node.report != nullptr && node.report->is_disk_full;
}

bool has_failed_disk(const NodeSummary& node) {
  return refuses_writes(node) && !has_full_disk(node);
}

// A small node on a large shared disk is in no danger while it could store all its data again.
bool is_low_on_disk(const NodeSummary& node) {
  return node.report != nullptr && !refuses_writes(node) && !has_full_disk(node) &&
         node.report->disk_free_bytes <
             node.report->disk_reserve_bytes + std::min(node.report->disk_total_bytes / 10,
                                                        node.report->data_bytes + kSpareDiskBytes);
}

bool is_low_on_memory(const NodeSummary& node) {
  return node.report != nullptr &&
         node.report->memory_bytes * 10 > node.report->memory_limit_bytes * 9;
}

bool is_over_maxmemory(const NodeSummary& node) {
  return node.report != nullptr && node.report->cache && node.report->cache->is_full;
}

bool accumulates_tombstones(const NodeSummary& node) {
  if (node.report == nullptr || !node.report->cache) {
    return false;
  }
  const CacheState& cache = *node.report->cache;
  return cache.evicts && cache.live_bytes > cache.maxmemory / 10 * 8 &&
         !node.report->condition.unreachable.empty();
}

bool is_near_maxclients(const NodeSummary& node) {
  return node.report != nullptr && node.report->clients * 10 > node.report->clients_max * 9;
}

bool has_doubts(const NodeSummary& node) {
  return node.report != nullptr && node.report->in_doubt_transactions != 0;
}

bool awaits_repair(const NodeSummary& node) {
  return node.report != nullptr && node.report->scrub.damaged_keys > node.report->scrub.lost_keys;
}

bool has_unreadable_data(const NodeSummary& node) {
  return node.report != nullptr && node.report->scrub.unreadable != 0;
}

bool has_wrong_clock(const NodeSummary& node) {
  return node.report != nullptr && (node.report->clock_offset_ms > kClockSkewMs ||
                                    node.report->clock_offset_ms < -kClockSkewMs);
}

bool has_old_hints(const NodeSummary& node) {
  return node.report != nullptr && node.oldest_hint_ms > kOldHintMs;
}

/// A problem that single nodes can have, and whose texts depend only on the nodes' names.
struct NodeRule {
  std::string_view code;
  Severity severity;
  bool (*applies)(const NodeSummary& node);
  std::string_view singular_verb;
  std::string_view plural_verb;
  std::string_view condition;
  const char* effect;
  const char* remedy;
};

constexpr NodeRule kNodeRules[] = {
    {.code = "node-unresponsive",
     .severity = Severity::kWarning,
     .applies = is_in_state<NodeState::kUnresponsive>,
     .singular_verb = "does",
     .plural_verb = "do",
     .condition = "not answer in time",
     .effect = "Requests that involve such a node may be slow or time out.",
     .remedy = "If this lasts, check the machine's CPU, disk and network, and restart the node if "
               "it hangs."},
    {.code = "data-damaged",
     .severity = Severity::kWarning,
     .applies = awaits_repair,
     .singular_verb = "has",
     .plural_verb = "have",
     .condition = "damaged data that is not repaired yet",
     .effect = "The affected keys have fewer good copies, and requests for them may fail.",
     .remedy =
         "The repair is automatic, but needs the other replicas to be up. Check the disk, and "
         "replace it if this recurs."},
    {.code = "data-unreadable",
     .severity = Severity::kWarning,
     .applies = has_unreadable_data,
     .singular_verb = "has",
     .plural_verb = "have",
     .condition = "stored data that could not be read and verified",
     .effect = "Some keys have fewer good copies, and requests for them may fail.",
     .remedy = "Read the node's log, and check the disk. Replace it, or run `kindred-ctl repair` "
               "once it works again."},
    {.code = "disk-full",
     .severity = Severity::kWarning,
     .applies = has_full_disk,
     .singular_verb = "has",
     .plural_verb = "have",
     .condition = "run out of disk space",
     .effect = "Such a node serves reads and deletions. It stops counting towards write quorums if "
               "the other nodes suffice.",
     .remedy = "Delete keys or old backups, enlarge the disk, or add nodes. The node then recovers "
               "by itself, or at once with `kindred-ctl compact`."},
    {.code = "disk-failed",
     .severity = Severity::kWarning,
     .applies = has_failed_disk,
     .singular_verb = "cannot",
     .plural_verb = "cannot",
     .condition = "write to disk",
     .effect = "Such a node still serves reads, but does not count towards write quorums.",
     .remedy = "Repair the disk, and the node recovers by itself. `INFO persistence` "
               "on the node shows the error."},
    {.code = "disk-low",
     .severity = Severity::kWarning,
     .applies = is_low_on_disk,
     .singular_verb = "has",
     .plural_verb = "have",
     .condition = "less than 10% of the disk left for data",
     .effect =
         "Clients are not affected yet, but commands that add data fail once the disks are full.",
     .remedy = "Enlarge the disk, delete old backups or keys, or add nodes."},
    {.code = "memory-high",
     .severity = Severity::kWarning,
     .applies = is_low_on_memory,
     .singular_verb = "uses",
     .plural_verb = "use",
     .condition = "more than 90% of the available memory",
     .effect = "The operating system may kill the process, which disconnects its clients.",
     .remedy = "Lower `memory-budget`, or add memory or nodes. `INFO memory` on the node shows "
               "what uses it."},
    {.code = "maxmemory-reached",
     .severity = Severity::kCritical,
     .applies = is_over_maxmemory,
     .singular_verb = "has",
     .plural_verb = "have",
     .condition = "reached maxmemory with nothing to evict",
     .effect = "Commands that add data fail with OOM on all nodes. Reads and deletions still work.",
     .remedy = "Delete keys, raise `maxmemory`, or choose a `maxmemory-policy` that can evict more "
               "keys."},
    {.code = "tombstones-growing",
     .severity = Severity::kWarning,
     .applies = accumulates_tombstones,
     .singular_verb = "keeps",
     .plural_verb = "keep",
     .condition = "the tombstones of evicted keys, because a member is unreachable",
     .effect = "Storage grows with every eviction, beyond `maxmemory`. `INFO versions` counts the "
               "tombstones.",
     .remedy = "Start the missing node, or run `kindred-ctl remove NODE` if it will not return."},
    {.code = "clients-high",
     .severity = Severity::kWarning,
     .applies = is_near_maxclients,
     .singular_verb = "uses",
     .plural_verb = "use",
     .condition = "more than 90% of the allowed connections",
     .effect = "New connections are refused at the limit.",
     .remedy = "Look for leaked connections with `CLIENT LIST`, or raise `maxclients`."},
    {.code = "transactions-in-doubt",
     .severity = Severity::kWarning,
     .applies = has_doubts,
     .singular_verb = "holds",
     .plural_verb = "hold",
     .condition = "transactions whose outcome is unknown",
     .effect = "Atomic commands on the keys of these transactions fail with TRYAGAIN.",
     .remedy = "Start the missing nodes or repair the network. The transactions then resolve by "
               "themselves."},
    {.code = "clock-skew",
     .severity = Severity::kWarning,
     .applies = has_wrong_clock,
     .singular_verb = "has",
     .plural_verb = "have",
     .condition = "a clock that is more than a second off",
     .effect = "A majority of correct clocks compensates for this. Without one, keys expire early "
               "or late.",
     .remedy = "Synchronize the clocks of all machines with NTP."},
    {.code = "hints-stuck",
     .severity = Severity::kWarning,
     .applies = has_old_hints,
     .singular_verb = "has",
     .plural_verb = "have",
     .condition = "yet to receive hints that are over ten minutes old",
     .effect = "Until the hints arrive, their writes are on fewer primaries than configured.",
     .remedy = "This is normal after a long outage. If the number of hints does not fall, check "
               "the node's disk and `hint-rate`, and run `kindred-ctl repair`."},
    {.code = "node-bootstrapping",
     .severity = Severity::kWarning,
     .applies = is_in_state<NodeState::kBootstrapping>,
     .singular_verb = "is",
     .plural_verb = "are",
     .condition = "copying missing data from other replicas",
     .effect = "The incomplete replicas do not count towards quorums yet.",
     .remedy = "Wait for the copy to finish before you stop another node."},
    {.code = "node-starting",
     .severity = Severity::kWarning,
     .applies = is_in_state<NodeState::kStarting>,
     .singular_verb = "is",
     .plural_verb = "are",
     .condition = "starting",
     .effect = "Such a node answers LOADING, and does not count towards quorums yet.",
     .remedy = "Wait until it is ready. The node's log shows its progress."},
    {.code = "node-stopping",
     .severity = Severity::kInfo,
     .applies = is_in_state<NodeState::kStopping>,
     .singular_verb = "is",
     .plural_verb = "are",
     .condition = "shutting down",
     .effect = "Clients of such a node must connect to another one.",
     .remedy = "Start it again before you stop another node."},
    {.code = "node-draining",
     .severity = Severity::kInfo,
     .applies = is_in_state<NodeState::kDraining>,
     .singular_verb = "is",
     .plural_verb = "are",
     .condition = "draining for a restart",
     .effect = "Other nodes coordinate the requests.",
     .remedy = "Restart the node once `kindred-ctl drain NODE` has returned, or run `kindred-ctl "
               "drain NODE --undo`."},
};

Finding check_nodes(const ClusterReport& report, const NodeRule& rule) {
  const Names names = names_where(report, rule.applies);
  if (names.empty()) {
    return std::nullopt;
  }
  return Problem{
      .code = rule.code,
      .severity = rule.severity,
      .title = nodes_sentence(names, rule.singular_verb, rule.plural_verb, rule.condition),
      .effect = rule.effect,
      .remedy = rule.remedy,
      .nodes = names};
}

Finding check_membership(const ClusterReport& report) {
  if (report.is_member()) {
    return std::nullopt;
  }
  const Observation& observed = report.observed();
  return Problem{
      .code = "not-member",
      .severity = Severity::kCritical,
      .title = "This node is not a member of a cluster yet.",
      .effect = "Commands on keys fail with LOADING at this node.",
      .remedy = observed.why_not_member.empty()
                    ? "Wait for it to join, and check its `seed` directives if it does not."
                    : std::format("It is waiting: {}.", observed.why_not_member),
      .nodes = {observed.own_name}};
}

Finding check_placement(const ClusterReport& report) {
  const std::string warning = report.sites().empty() ? "" : placement_warning(report.cluster());
  if (warning.empty()) {
    return std::nullopt;
  }
  return Problem{.code = "replicas-uneven",
                 .severity = Severity::kInfo,
                 .title = "The number of replicas does not match the data centres.",
                 .effect = "The cluster tolerates fewer failures than its nodes would allow.",
                 .remedy = warning + ".",
                 .nodes = {}};
}

Finding check_partitions(const ClusterReport& report) {
  const std::vector<PartitionIndex>& lost = report.unavailable_partitions();
  if (lost.empty()) {
    return std::nullopt;
  }
  const health::Reports& live = report.observed().live;
  const Names causes = names_where(report, [&](const NodeSummary& node) {
    const NodeId id = node.member->id;
    const auto holds = [&](PartitionIndex partition) {
      return report.cluster().holds(partition, id);
    };
    return (!live.contains(id) || !live.at(id).is_healthy()) && std::ranges::any_of(lost, holds);
  });
  return Problem{
      .code = "partitions-unavailable",
      .severity = Severity::kCritical,
      .title =
          std::format("{} of {} partitions {} no quorum.", lost.size(),
                      report.cluster().ring.partition_count(), lost.size() == 1 ? "has" : "have"),
      .effect =
          report.observed().quorum.scope == QuorumScope::kLocal && !report.sites().empty()
              ? "Atomic commands on their keys fail with NOREPLICAS or NOQUORUM. Reads and "
                "mergeable writes continue in each data centre that has a local quorum."
              : "Redis commands on their keys fail with NOREPLICAS or NOQUORUM. DGET, DPUT and "
                "sloppy keys work where fallback nodes stand in, but may return old values.",
      .remedy =
          causes.empty()
              ? "Add nodes, or review N, R and W in `kindred-ctl ring` and `kindred-ctl keyspace`."
              : std::format("Return {} to service, and do not stop any other node.",
                            list_text(causes)),
      .nodes = causes};
}

std::string majority_remedy(const ClusterReport& report) {
  return std::format("Ask another node first, because this one may be cut off. Otherwise, {}.",
                     report.observed().why_no_majority);
}

Finding check_down_nodes(const ClusterReport& report) {
  const Names down = names_where(report, is_in_state<NodeState::kDown>);
  if (down.empty()) {
    return std::nullopt;
  }
  const bool is_one = down.size() == 1;
  std::string remedy = std::format("Start {0} again, or check the network if {1} running.",
                                   is_one ? "it" : "them", is_one ? "it is" : "they are");
  if (report.observed().why_no_majority.empty()) {
    remedy += std::format(
        " If {0} is lost for good, run `kindred-ctl replace {1} NEW` or `kindred-ctl remove {1}`.",
        is_one ? "it" : "one", is_one ? down.front() : "NODE");
  } else {
    remedy = majority_remedy(report);
  }
  if (const std::string& mismatch = report.observed().link_mismatch; !mismatch.empty()) {
    remedy =
        std::format("A link has just failed: {}. If that is not the cause: {}", mismatch, remedy);
  }
  return Problem{
      .code = "node-down",
      .severity = Severity::kWarning,
      .title = nodes_sentence(down, "is", "are", "down"),
      .effect =
          report.unavailable_partitions().empty()
              ? "The other nodes serve all keys, but a further failure could make some unavailable."
              : "Clients must use the remaining nodes, which cannot serve every request.",
      .remedy = remedy,
      .nodes = down};
}

Names sites_where(const ClusterReport& report, auto applies) {
  Names names;
  for (const SiteSummary& site : report.sites()) {
    if (applies(site)) {
      names.push_back(site.name);
    }
  }
  return names;
}

std::string sites_sentence(const Names& names, std::string_view condition) {
  return names.size() == 1 ? std::format("Data centre {} is {}.", names.front(), condition)
                           : std::format("Data centres {} are {}.", list_text(names), condition);
}

Finding check_down_sites(const ClusterReport& report) {
  const Names down =
      sites_where(report, [](const SiteSummary& site) { return site.nodes_up == 0; });
  if (down.empty()) {
    return std::nullopt;
  }
  return Problem{
      .code = "datacenter-unreachable",
      .severity = Severity::kWarning,
      .title = sites_sentence(down, "unreachable"),
      .effect =
          "Requests with local quorums continue, and their writes are delivered later. Atomic "
          "commands and global quorums fail unless a majority of the replicas remains.",
      .remedy = std::format("Check the WAN, and whether the nodes there are running. Only if they "
                            "are lost for good, run `{}`.",
                            down.size() == 1
                                ? "kindred-ctl remove --datacenter " + down.front() + " --force"
                                : "RING REMOVE DATACENTER NAME ... FORCE"),
      .nodes = names_where(report, [&](const NodeSummary& node) {
        return std::ranges::count(down, node.member->datacenter) != 0;
      })};
}

Finding check_site_lag(const ClusterReport& report) {
  const Names behind = sites_where(report, [](const SiteSummary& site) {
    return site.nodes_up != 0 && site.lag_ms > kSiteLagMs;
  });
  if (behind.empty()) {
    return std::nullopt;
  }
  return Problem{.code = "datacenter-lagging",
                 .severity = Severity::kWarning,
                 .title = sites_sentence(behind, "more than a minute behind"),
                 .effect =
                     "Local reads there can return old values, and recent writes may exist in only "
                     "one data centre.",
                 .remedy =
                     "This is normal just after an outage. If the backlog does not fall, check the "
                     "WAN's bandwidth, the disks there, `hint-rate` and `background-rate`."};
}

Finding check_majority(const ClusterReport& report) {
  if (report.observed().why_no_majority.empty()) {
    return std::nullopt;
  }
  return Problem{
      .code = "no-majority",
      .severity = Severity::kWarning,
      .title = "This node does not reach a majority of voting members.",
      .effect = "FLUSHALL and changes to the ring, users and keyspaces fail with NOMAJORITY.",
      .remedy = majority_remedy(report),
      .nodes = names_where(report, is_in_state<NodeState::kDown>)};
}

Finding check_room(const ClusterReport& report) {
  const auto refuses = [](const NodeSummary& node) {
    return node.report != nullptr && node.report->are_disks_full;
  };
  if (std::ranges::none_of(report.nodes(), refuses)) {
    return std::nullopt;
  }
  return Problem{.code = "no-room",
                 .severity = Severity::kCritical,
                 .title = "Commands that add data fail with OOM.",
                 .effect = "Reads, deletions and flushes still work.",
                 .remedy = "Make room on the full disks.",
                 .nodes = names_where(report, has_full_disk)};
}

Finding check_replacements(const ClusterReport& report) {
  Names names;
  std::string remedy;
  for (const auto& [name, why] : report.observed().waiting_replacements) {
    names.push_back(name);
    remedy = remedy.empty() ? std::format("Node {} waits because {}.", name, why) : remedy;
  }
  if (names.empty()) {
    return std::nullopt;
  }
  return Problem{
      .code = "replacement-waiting",
      .severity = Severity::kWarning,
      .title = nodes_sentence(names, "waits", "wait", "to replace an old data directory"),
      .effect =
          "Such a node does not count towards quorums while the old directory "
          "could still be part of a majority.",
      .remedy = remedy,
      .nodes = names};
}

// The members need a few seconds to find a node that has just started.
Finding check_links(const ClusterReport& report) {
  const auto is_settled = [](const NodeSummary& node) {
    return node.state == NodeState::kUp && node.report->uptime_s >= 10;
  };
  Names links;
  std::set<std::string> ends;
  for (const NodeSummary& from : report.nodes()) {
    for (const NodeSummary& to : report.nodes()) {
      if (is_settled(from) && is_settled(to) &&
          std::ranges::binary_search(from.report->condition.unreachable, to.member->id)) {
        links.push_back(std::format("{} to {}", from.member->name, to.member->name));
        ends.insert({from.member->name, to.member->name});
      }
    }
  }
  if (links.empty()) {
    return std::nullopt;
  }
  return Problem{
      .code = "links-broken",
      .severity = Severity::kWarning,
      .title = std::format("Some running nodes cannot reach each other ({}).", list_text(links)),
      .effect = "These nodes can use fewer replicas, so their requests may be slower or fail.",
      .remedy = "Check the network and the firewalls between their peer ports.",
      .nodes = Names(ends.begin(), ends.end())};
}

Finding check_failures(const ClusterReport& report) {
  const Traffic& traffic = report.totals().traffic;
  if (traffic.failures < kFailuresMin || traffic.failures * 100 < traffic.requests) {
    return std::nullopt;
  }
  const uint64_t percent = traffic.failures * 100 / std::max(traffic.requests, traffic.failures);
  return Problem{.code = "requests-failing",
                 .severity = percent >= 10 ? Severity::kCritical : Severity::kWarning,
                 .title = std::format("{}% of recent requests failed.", percent),
                 .effect = "Clients receive errors such as NOQUORUM, NOREPLICAS and TRYAGAIN.",
                 .remedy =
                     "Resolve any other problems first. `INFO errorstats` counts the errors by "
                     "kind, and `kindred-ctl top` and `RING SLOWLOG` show causes of overload.",
                 .nodes = names_where(report, [](const NodeSummary& node) {
                   return node.report != nullptr && node.report->load.traffic.failures != 0;
                 })};
}

Finding check_lost_keys(const ClusterReport& report) {
  core::ScrubStatus sum;
  const Names holders = names_where(report, [&sum](const NodeSummary& node) {
    sum.add(node.report != nullptr ? node.report->scrub : core::ScrubStatus());
    return node.report != nullptr && node.report->scrub.lost_keys != 0;
  });
  if (holders.empty()) {
    return std::nullopt;
  }
  std::ranges::replace_if(
      sum.lost_key, [](unsigned char byte) { return byte < ' ' || byte > '~'; }, '?');
  return Problem{
      .code = "data-lost",
      .severity = Severity::kCritical,
      .title = "Some keys are damaged, and no replica has a good copy.",
      .effect = std::format("Commands that need their data fail with DAMAGED, and their partitions "
                            "may be unable to move. One such key is `{}`.",
                            sum.lost_key),
      .remedy =
          "Overwrite each key with `SET`, or `DEL` it and restore it from a backup. Check "
          "the disks.",
      .nodes = holders};
}

Finding check_stalls(const ClusterReport& report) {
  if (!report.transfers().is_stalled) {
    return std::nullopt;
  }
  const Names stalled =
      names_where(report, [](const NodeSummary& node) { return node.is_stalled; });
  return Problem{
      .code = "transfers-stalled",
      .severity = Severity::kWarning,
      .title = stalled.empty()
                   ? "The ring change is making no progress."
                   : std::format("Transfers to {} are making no progress.", list_text(stalled)),
      .effect = "The affected partitions tolerate fewer failures until their transfers end.",
      .remedy =
          "Start or remove the nodes that are down, and check the receivers' disks. `RING "
          "TRANSFERS` on a receiver shows what it waits for.",
      .nodes = stalled};
}

Finding check_transfers(const ClusterReport& report) {
  const TransferTotals& transfers = report.transfers();
  if (!transfers.is_active || transfers.is_stalled) {
    return std::nullopt;
  }
  const std::string progress = std::format(
      "({}% done{})", transfers.percent,
      transfers.eta_s ? std::format(", about {} left", duration_text(*transfers.eta_s)) : "");
  const Names joining = names_where(report, is_in_state<NodeState::kJoining>);
  const Names leaving = names_where(report, is_in_state<NodeState::kLeaving>);
  std::string title = std::format("Data is moving between nodes {}.", progress);
  if (!joining.empty()) {
    title = nodes_sentence(joining, "is", "are", "joining " + progress);
  } else if (!leaving.empty()) {
    title = nodes_sentence(leaving, "is", "are", "leaving " + progress);
  }
  return Problem{
      .code = "transfers",
      .severity = Severity::kInfo,
      .title = title,
      .effect = "Latency may be slightly higher.",
      .remedy = "Wait for the transfers to finish. `background-rate` limits their speed.",
      .nodes =
          names_where(report, [](const NodeSummary& node) { return node.transfer.pending != 0; })};
}

Finding check_hints(const ClusterReport& report) {
  uint64_t hints = 0;
  for (const NodeSummary& node : report.nodes()) {
    hints += node.hints_waiting;
  }
  if (hints == 0) {
    return std::nullopt;
  }
  const Names targets =
      names_where(report, [](const NodeSummary& node) { return node.hints_waiting != 0; });
  return Problem{
      .code = "hints",
      .severity = Severity::kInfo,
      .title = std::format("{} {} waiting for {}.", count_text(hints, "hint"),
                           hints == 1 ? "is" : "are", list_text(targets)),
      .effect =
          "A hint is a write that is kept for a node that missed it. Clients need not repeat it.",
      .remedy =
          "Hints are delivered automatically once their node is up. After `hint-ttl-ms` they "
          "expire, and anti-entropy repairs the node instead.",
      .nodes = targets};
}

Finding check_backup_error(const ClusterReport& report) {
  if (report.backup().error.empty()) {
    return std::nullopt;
  }
  return Problem{
      .code = "backup-failed",
      .severity = Severity::kWarning,
      .title = "The last backup failed.",
      .effect = "Clients are not affected, but recent writes are in no backup.",
      .remedy = std::format("Correct the cause and run `kindred-ctl backup`. The error was: {}.",
                            report.backup().error)};
}

Finding check_partial_backup(const ClusterReport& report) {
  if (report.backup().partial_ms <= report.backup().success_ms) {
    return std::nullopt;
  }
  return Problem{.code = "backup-partial",
                 .severity = Severity::kWarning,
                 .title = "The last backup is partial.",
                 .effect = "It lacks the writes that only the unreachable nodes held.",
                 .remedy = "Run `kindred-ctl backup` once they are up again."};
}

Finding check_settings(const ClusterReport& report) {
  std::map<std::string, std::map<std::string, Names>> nodes_by_value;
  for (const NodeSummary& node : report.nodes()) {
    if (node.report != nullptr) {
      for (const auto& [directive, value] : node.report->settings) {
        nodes_by_value[directive][value].push_back(node.member->name);
      }
    }
  }
  std::erase_if(nodes_by_value, [](const auto& setting) { return setting.second.size() == 1; });
  if (nodes_by_value.empty()) {
    return std::nullopt;
  }
  Names directives;
  std::string remedy =
      "Give all nodes the same values. For a quorum or `maxmemory`, one `CONFIG SET` does that.";
  for (const auto& [directive, values] : nodes_by_value) {
    directives.push_back(directive);
    for (const auto& [value, names] : values) {
      remedy.append(" ").append(
          nodes_sentence(names, "has", "have", std::format("`{} {}`", directive, value)));
    }
  }
  return Problem{.code = "settings-differ",
                 .severity = Severity::kWarning,
                 .title = std::format("The nodes disagree on {}.", list_text(directives)),
                 .effect = "Clients can rely only on the weakest of these settings.",
                 .remedy = remedy};
}

Finding check_expired_certificates(const ClusterReport& report) {
  const Names expired = names_where(report, [&](const NodeSummary& node) {
    return node.tls != nullptr && node.tls->has_expired(report.observed().time_s());
  });
  if (expired.empty()) {
    return std::nullopt;
  }
  return Problem{.code = "certificate-expired",
                 .severity = Severity::kCritical,
                 .title = nodes_sentence(expired, "has", "have", "an expired TLS certificate"),
                 .effect = "New TLS connections to such a node fail. Open ones continue.",
                 .remedy =
                     "Replace the certificate's files, which the node then loads by itself. "
                     "Restart no node until then.",
                 .nodes = expired};
}

// Short-lived certificates are always close to expiry, so only one in its last quarter is a
// warning.
Finding check_expiring_certificates(const ClusterReport& report) {
  constexpr int64_t kDayS = 86'400;
  Problem problem{
      .code = "certificate-expiring",
      .title = {},
      .effect = "New TLS connections to such a node will then fail.",
      .remedy = "Renew the certificate or its CA. The node loads the new files by itself."};
  int64_t least_left_s = INT64_MAX;
  for (const NodeSummary& node : report.nodes()) {
    const int64_t left_s =
        node.tls != nullptr ? node.tls->expires_s - report.observed().time_s() : 0;
    const bool is_overdue = left_s > 0 && left_s < std::min(30 * kDayS, node.tls->lifetime_s / 4);
    if (is_overdue || (left_s > 0 && left_s < 14 * kDayS)) {
      problem.nodes.push_back(node.member->name);
      problem.severity = is_overdue ? Severity::kWarning : problem.severity;
      least_left_s = std::min(least_left_s, left_s);
    }
  }
  if (problem.nodes.empty()) {
    return std::nullopt;
  }
  problem.title = nodes_sentence(
      problem.nodes, "has", "have",
      "a TLS certificate that expires in " + duration_text(static_cast<uint64_t>(least_left_s)));
  return problem;
}

Finding check_encryption(const ClusterReport& report) {
  const auto is_lenient = [](const NodeSummary& node) {
    return node.tls != nullptr && node.tls->encrypts_peers && !node.tls->verifies_peers;
  };
  // A member that has run for this long without sending its status runs release 1.0.
  constexpr uint64_t kTellingS = 5;
  const Names plain = names_where(report, [](const NodeSummary& node) {
    return node.tls != nullptr ? !node.tls->encrypts_peers
                               : node.report != nullptr && node.report->uptime_s > kTellingS;
  });
  if (plain.empty() || std::ranges::none_of(report.nodes(), is_lenient)) {
    return std::nullopt;
  }
  return Problem{
      .code = "links-unencrypted",
      .severity = Severity::kWarning,
      .title = nodes_sentence(plain, "does", "do", "not use TLS between nodes, unlike others"),
      .effect = "Keys and values cross the links of such a node in plain text.",
      .remedy =
          "Give it a certificate and `tls-peers optional`, or upgrade it if it runs release 1.0.",
      .nodes = plain};
}

Finding check_tls_files(const ClusterReport& report) {
  Names names;
  std::string remedy = "Correct the files.";
  for (const NodeSummary& node : report.nodes()) {
    if (node.tls != nullptr && !node.tls->file_problem.empty()) {
      names.push_back(node.member->name);
      remedy += std::format(" At {}: {}.", node.member->name, node.tls->file_problem);
    }
  }
  if (names.empty()) {
    return std::nullopt;
  }
  return Problem{
      .code = "tls-files-unusable",
      .severity = Severity::kWarning,
      .title = nodes_sentence(names, "has", "have", "TLS files that cannot be used"),
      .effect = "Such a node keeps its previous certificate, but would not return from a restart.",
      .remedy = remedy,
      .nodes = names};
}

Finding check_resolvers(const ClusterReport& report) {
  std::set<std::string> wanted;
  for (const auto& [id, answer] : report.observed().answers) {
    wanted.insert(answer.resolvers.begin(), answer.resolvers.end());
  }
  for (const Keyspace& keyspace : report.cluster().keyspaces) {
    wanted.insert(keyspace.resolver);
  }
  for (const std::string& resolver : wanted) {
    const Names lacking = names_where(report, [&resolver](const NodeSummary& node) {
      return node.report != nullptr && std::ranges::count(node.report->resolvers, resolver) == 0;
    });
    if (!lacking.empty()) {
      return Problem{
          .code = "resolver-missing",
          .severity = Severity::kWarning,
          .title = nodes_sentence(lacking, "lacks", "lack", "the resolver " + resolver),
          .effect =
              "In a keyspace that names it, such a node reads only the newest sibling, and refuses "
              "commands that modify the value.",
          .remedy = "Add the `plugin` directive on these nodes, and restart them one at a time.",
          .nodes = lacking};
    }
  }
  return std::nullopt;
}

Finding check_backup_age(const ClusterReport& report) {
  uint64_t uptime_s = 0;
  for (const auto& [id, answer] : report.observed().answers) {
    uptime_s = std::max(uptime_s, answer.uptime_s);
  }
  const uint64_t interval_s = report.backup().interval_s;
  const std::optional<uint64_t> age_s = report.backup_age_s();
  if (interval_s == 0 || age_s.value_or(uptime_s) <= 2 * interval_s + kBackupGraceS) {
    return std::nullopt;
  }
  return Problem{
      .code = "backup-old",
      .severity = Severity::kWarning,
      .title = age_s ? std::format("The last backup is {} old.", duration_text(*age_s))
                     : "No scheduled backup has succeeded yet.",
      .effect =
          "Clients are not affected, but a restore would lose more than `backup-interval` allows.",
      .remedy = report.backup().is_running
                    ? "Wait for the backup that is running."
                    : "Run `kindred-ctl backup`, which reports why it fails."};
}

Finding check_import(const ClusterReport& report) {
  const std::string_view source = report.cluster().unfinished_import();
  if (source.empty()) {
    return std::nullopt;
  }
  return Problem{
      .code = "import-unfinished",
      .severity = Severity::kWarning,
      .title = std::format("The import from {} is unfinished.", source),
      .effect =
          "The imported data may be incomplete or out of date. Keys expire on time, but their "
          "storage is neither freed nor limited by `maxmemory` until the import ends.",
      .remedy =
          std::format("Complete it with `kindred-ctl import --follow {0} --finish`, or give it "
                      "up with `kindred-ctl import --follow {0} --detach`.",
                      source)};
}

Finding check_key_migration(const ClusterReport& report) {
  if (!report.cluster().key_migration.is_under_way()) {
    return std::nullopt;
  }
  return Problem{.code = "keys-migrating",
                 .severity = Severity::kInfo,
                 .title = "Keys are moving because their colocation has changed.",
                 .effect = "Requests on these keys are slower, and backups cannot start.",
                 .remedy = "Wait for it to finish. The nodes' logs say if it stalls."};
}

Finding check_staged(const ClusterReport& report) {
  const size_t staged = report.cluster().staged.size();
  if (staged == 0) {
    return std::nullopt;
  }
  return Problem{.code = "changes-staged",
                 .severity = Severity::kInfo,
                 .title = std::format("{} {} staged.", count_text(staged, "ring change"),
                                      staged == 1 ? "is" : "are"),
                 .effect = "A staged change has no effect until it is committed.",
                 .remedy = "Review `RING PLAN`, and then run `RING COMMIT` or `RING CLEAR`."};
}

Finding check_waiting(const ClusterReport& report) {
  Names names;
  for (const WaitingNode& node : report.waiting()) {
    names.push_back(node.name);
  }
  if (names.empty()) {
    return std::nullopt;
  }
  return Problem{.code = "nodes-waiting",
                 .severity = Severity::kInfo,
                 .title = nodes_sentence(names, "is", "are", "waiting to join"),
                 .effect = "A node serves no keys until it has joined.",
                 .remedy = "Run `kindred-ctl join`, which shows the plan first.",
                 .nodes = names};
}

std::vector<Problem> find_problems(const ClusterReport& report) {
  std::vector<Problem> problems;
  const auto add = [&](Finding finding) {
    if (finding) {
      problems.push_back(std::move(*finding));
    }
  };
  for (const auto check :
       {check_membership, check_partitions, check_down_sites, check_down_nodes, check_majority,
        check_room, check_replacements, check_placement, check_lost_keys}) {
    add(check(report));
  }
  for (const NodeRule& rule : kNodeRules) {
    add(check_nodes(report, rule));
  }
  for (const auto check :
       {check_links, check_failures, check_site_lag, check_stalls, check_resolvers, check_settings,
        check_expired_certificates, check_expiring_certificates, check_tls_files, check_encryption,
        check_backup_error, check_partial_backup, check_backup_age, check_import, check_transfers,
        check_key_migration, check_hints, check_staged, check_waiting}) {
    add(check(report));
  }
  return problems;
}

bool is_one_of(const Problem& problem, std::initializer_list<std::string_view> codes) {
  return std::ranges::count(codes, problem.code) != 0;
}

/// Returns whether `problem` follows from `cause`, which has taken some nodes out of service.
bool follows_from(const Problem& problem, const Problem& cause) {
  const auto is_out = [&cause](const std::string& node) {
    return std::ranges::count(cause.nodes, node) != 0;
  };
  if (is_one_of(problem, {"node-down", "hints", "hints-stuck"})) {
    return std::ranges::all_of(problem.nodes, is_out);
  }
  if (is_one_of(problem, {"partitions-unavailable", "no-majority", "no-room"})) {
    return std::ranges::any_of(problem.nodes, is_out);
  }
  // While all quorums hold, these have some other cause.
  return (cause.severity == Severity::kCritical || cause.code == "datacenter-unreachable") &&
         is_one_of(problem, {"requests-failing", "transactions-in-doubt", "tombstones-growing",
                             "backup-failed", "backup-old"});
}

/// Moves each problem below its root cause, and sorts the others.
std::vector<Problem> folded(std::vector<Problem> problems) {
  std::vector<Problem> roots;
  for (const std::string_view code :
       {"datacenter-unreachable", "node-down", "disk-full", "disk-failed", "node-unresponsive",
        "replacement-waiting", "node-starting", "node-bootstrapping"}) {
    const auto found = std::ranges::find(problems, code, &Problem::code);
    if (found == problems.end()) {
      continue;
    }
    Problem& cause = roots.emplace_back(std::move(*found));
    problems.erase(found);
    for (Problem& problem : std::exchange(problems, {})) {
      const bool follows = follows_from(problem, cause);
      cause.severity = follows ? std::max(cause.severity, problem.severity) : cause.severity;
      (follows ? cause.consequences : problems).push_back(std::move(problem));
    }
  }
  std::ranges::move(problems, std::back_inserter(roots));
  std::ranges::stable_sort(roots, std::greater(), &Problem::severity);
  return roots;
}

std::string_view clause_of(const Problem& problem) {
  return std::string_view(problem.title).substr(0, problem.title.size() - 1);
}

std::string summary_of(const ClusterReport& report, const std::vector<Problem>& problems) {
  if (problems.empty()) {
    return report.nodes().size() == 1
               ? "The cluster is healthy: its only node is up."
               : std::format("The cluster is healthy: all {} nodes are up.", report.nodes().size());
  }
  const Problem& worst = problems.front();
  if (const auto harm =
          std::ranges::find(worst.consequences, Severity::kCritical, &Problem::severity);
      harm != worst.consequences.end()) {
    std::string effect = harm->title;
    effect.front() = static_cast<char>(std::tolower(effect.front()));
    return std::format("{}, and {}", clause_of(worst), effect);
  }
  // These problems can fail requests although every partition appears to have its quorums.
  for (const Problem& problem : problems) {
    if (is_one_of(problem,
                  {"requests-failing", "node-unresponsive", "links-broken", "transactions-in-doubt",
                   "datacenter-unreachable", "resolver-missing"})) {
      return worst.title;
    }
  }
  return worst.severity == Severity::kCritical
             ? worst.title
             : std::format("{}, {} all keys can be read and written.", clause_of(worst),
                           worst.severity == Severity::kInfo ? "and" : "but");
}

}  // namespace

Diagnosis diagnose(const ClusterReport& report) {
  const std::vector<Problem> problems = folded(find_problems(report));
  return {problems.empty() ? Severity::kOk : problems.front().severity,
          summary_of(report, problems), problems};
}

}  // namespace kindred::report
