// The RING command table and its subcommands, except those that ask all nodes (ring_report.cc).
#include <algorithm>
#include <map>
#include <optional>
#include <span>
#include <utility>

#include "protocol/command/errors.h"
#include "replication/membership/changes/change.h"
#include "replication/membership/changes/ring_plan.h"
#include "replication/ring/claim.h"
#include "replication/ring/slot.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"
#include "server/session/diagnostics/ring_view.h"
#include "server/session/task.h"

namespace kindred::commands {
namespace {

using RingAction = membership::RingChange::Action;

/// Requests a ring change. Replies with the new epoch if the change was committed, and otherwise
/// with OK.
void change_ring(Call& call, const membership::RingChange& change) {
  const auto request = [change](session::NodeService& service, ClientToken token) {
    service.change_ring(token, change);
  };
  const bool commits =
      change.now || change.action == RingAction::kRecover || change.action == RingAction::kCommit;
  request_number(call, request, commits);
}

/// Completes `change` with between `nodes_min` and `nodes_max` node names, optionally followed by
/// NOW and FORCE, and requests it. With FORCE, there may be any number of names. A command that
/// takes one node also accepts DATACENTER and the name of one.
void run_ring_change(Call& call, membership::RingChange change, size_t nodes_min,
                     size_t nodes_max) {
  size_t end = call.arg_count();
  for (; end > 2; --end) {
    const std::string_view word = call.arg(end - 1);
    if (is_word(word, "now") && !change.now) {
      change.now = true;
    } else if (is_word(word, "force") && change.kind == membership::ChangeKind::kRemove &&
               change.action == RingAction::kChange) {
      change.action = RingAction::kRecover;
    } else {
      break;
    }
  }
  change.is_datacenter = nodes_max == 1 && end > 3 && is_word(call.arg(2), "datacenter");
  const size_t first = change.is_datacenter ? 3 : 2;
  const auto names = call.args().subspan(first, end - first);
  const bool is_forced = change.action == RingAction::kRecover;
  if (names.size() < nodes_min || (names.size() > nodes_max && !is_forced)) {
    return call.error("ERR syntax error; see RING HELP");
  }
  if (is_forced) {
    change.lost.assign(names.begin(), names.end());
  } else {
    change.node = !names.empty() ? names[0] : std::string_view();
    change.replacement = names.size() > 1 ? names[1] : std::string_view();
  }
  change_ring(call, change);
}

struct TransferSizes {
  std::map<NodeId, uint64_t> by_receiver;
  std::map<PartitionIndex, uint64_t> by_partition;
};

/// A partition that this node does not hold is assumed to have the average size of those it holds.
TransferSizes transfer_sizes(const membership::RingPlan& plan,
                             const session::RingMetrics& metrics) {
  const auto& known = metrics.replica_bytes;
  const uint64_t average = known.empty() ? 0 : metrics.data_bytes / known.size();
  TransferSizes sizes;
  for (const membership::RingPlan::PartitionMove& move : plan.moves) {
    const uint64_t bytes = known.contains(move.partition) ? known.at(move.partition) : average;
    for (const NodeId node : move.to) {
      if (std::ranges::count(move.from, node) == 0) {
        sizes.by_receiver[node] += bytes;
        sizes.by_partition[move.partition] += bytes;
      }
    }
  }
  return sizes;
}

void write_plan(resp::ReplyWriter& reply, const membership::ClusterConfig& cluster,
                const session::RingView& view, const membership::RingPlan& plan,
                TransferSizes sizes) {
  reply.array(1);
  reply.map(8);
  reply.bulk("changes");
  reply.array(cluster.staged.size());
  for (const membership::StagedChange& change : cluster.staged) {
    reply.bulk(membership::change_text(change, cluster));
  }
  session::write_number_field(reply, "replicas", plan.replicas);
  session::write_datacenters(reply, plan.members, plan.replicas);
  session::write_text_field(reply, "warning", plan.warning);
  session::write_number_field(reply, "partitions_that_move", plan.moves.size());
  reply.bulk("transfers");
  reply.array(plan.replicas_to_receive.size());
  for (const auto& [node, replicas] : plan.replicas_to_receive) {
    reply.map(3);
    session::write_text_field(reply, "to", view.name_of(node));
    session::write_number_field(reply, "copies", replicas);
    session::write_number_field(reply, "bytes", sizes.by_receiver[node]);
  }
  reply.bulk("moves");
  reply.array(plan.moves.size());
  for (const membership::RingPlan::PartitionMove& move : plan.moves) {
    reply.map(4);
    session::write_number_field(reply, "partition", move.partition);
    session::write_names(reply, view, "from", move.from);
    session::write_names(reply, view, "to", move.to);
    session::write_number_field(reply, "bytes", sizes.by_partition[move.partition]);
  }
  reply.bulk("crowded");
  reply.array(plan.crowded.size());
  for (const membership::RingPlan::Crowding& crowded : plan.crowded) {
    reply.map(3);
    session::write_number_field(reply, "partition", crowded.partition);
    session::write_number_field(reply, "nodes", crowded.nodes);
    session::write_number_field(reply, "zones", crowded.zones);
  }
}

void render_plan(Call& call, session::RingMetrics& metrics) {
  const session::RingView view = session::ring_view(call);
  if (view.cluster->staged.empty()) {
    return call.reply().array(0);
  }
  const Result<membership::RingPlan> plan = membership::plan_staged(*view.cluster);
  if (!plan) {
    return call.error(plan.error() + "; RING CLEAR discards the staged changes");
  }
  // Include joining and leaving nodes, so that the reply can show their names.
  membership::ClusterConfig planned;
  planned.members = plan->members;
  for (const membership::Member& member : view.cluster->members) {
    if (planned.find_member(member.id) == nullptr) {
      planned.members.push_back(member);
    }
  }
  write_plan(call.reply(), *view.cluster, {&planned, view.self, view.statuses}, *plan,
             transfer_sizes(*plan, metrics));
}

void run_ring_canstop(Call& call) {
  if (call.arg_count() > 3 || (call.arg_count() == 3 && call.arg(2).empty())) {
    return call.error(error_text::kSyntax);
  }
  const std::string node(call.arg_count() == 3 ? call.arg(2) : "");
  request_status(call, [node](session::NodeService& service, ClientToken token) {
    service.can_stop(token, node);
  });
}

void run_ring_drain(Call& call) {
  const bool is_forced = call.arg_count() == 3 && is_word(call.arg(2), "force");
  if (call.arg_count() > 2 && !is_forced) {
    return call.error("ERR syntax error; run RING DRAIN [FORCE] on the node that is to stop");
  }
  request_status(call, [is_forced](session::NodeService& service, ClientToken token) {
    service.drain(token, is_forced);
  });
}

void run_ring_compact(Call& call) {
  request_status(call, &session::NodeService::compact);
}

void run_ring_undrain(Call& call) {
  request_status(call, &session::NodeService::undrain);
}

void run_ring_join(Call& call) {
  run_ring_change(call, {.kind = membership::ChangeKind::kJoin}, 1, 1);
}

void run_ring_leave(Call& call) {
  run_ring_change(call, {.kind = membership::ChangeKind::kLeave}, 0, 1);
}

void run_ring_remove(Call& call) {
  run_ring_change(call, {.kind = membership::ChangeKind::kRemove}, 1, 1);
}

void run_ring_replace(Call& call) {
  run_ring_change(call, {.kind = membership::ChangeKind::kReplace}, 2, 2);
}

void run_ring_replicas(Call& call) {
  membership::RingChange request{.kind = membership::ChangeKind::kReplicas};
  request.now = call.arg_count() == 4 && is_word(call.arg(3), "now");
  if (call.arg_count() > 3 && !request.now) {
    return call.error("ERR syntax error; see RING HELP");
  }
  const auto replicas = integer_argument(call, 2);
  if (!replicas) {
    return;
  }
  if (*replicas < 1 || *replicas > kReplicasMax) {
    return call.error("ERR the number of replicas must be from 1 to " +
                      std::to_string(kReplicasMax));
  }
  request.replicas = static_cast<uint8_t>(*replicas);
  change_ring(call, request);
}

void run_ring_recover(Call& call) {
  run_ring_change(call, {.action = RingAction::kRecover}, 0, 0);
}

void run_ring_commit(Call& call) {
  run_ring_change(call, {.action = RingAction::kCommit}, 0, 0);
}

void run_ring_clear(Call& call) {
  if (call.arg_count() == 3 && is_word(call.arg(2), "gossip")) {
    request_status(call, &session::NodeService::clear_gossip);
    return;
  }
  run_ring_change(call, {.action = RingAction::kClear}, 0, 0);
}

void run_ring_plan(Call& call) {
  request_ring_metrics(call, &session::NodeService::ring_metrics, render_plan);
}

void render_ring_status(Call& call, session::RingMetrics& metrics) {
  const session::RingView view = session::ring_view(call);
  const session::SessionSettings& settings = call.hub().settings();
  session::write_ring_status(call.reply(), view,
                             {.read_quorum = settings.read_quorum,
                              .write_quorum = settings.write_quorum,
                              .scope = settings.quorum_scope,
                              .sloppy_quorum = settings.sloppy_quorum,
                              .hints = session::hint_count(metrics)});
}

void render_hints(Call& call, session::RingMetrics& metrics) {
  const session::RingView view = session::ring_view(call);
  resp::ReplyWriter& reply = call.reply();
  reply.array(metrics.hints.size());
  for (const report::HeldHints& summary : metrics.hints) {
    reply.map(5);
    session::write_text_field(reply, "node", view.name_of(summary.target));
    session::write_text_field(reply, "state", view.is_up(summary.target) ? "up" : "down");
    session::write_number_field(reply, "hints", summary.count);
    session::write_number_field(reply, "bytes", summary.bytes);
    session::write_number_field(reply, "oldest_ms", summary.oldest_ms);
  }
}

std::string_view local_replica_state(const membership::ClusterConfig& cluster, NodeId self,
                                     PartitionIndex partition) {
  return cluster.holds(partition, self) ? "whole" : "none";
}

void write_transfer(resp::ReplyWriter& reply, const session::RingView& view,
                    PartitionIndex partition, const session::TransferSummary& summary) {
  const membership::ClusterConfig& cluster = *view.cluster;
  const membership::Move* move = cluster.find_move(partition);
  const std::span<const NodeId> old_owners = cluster.ring.owners(partition);
  reply.map(8);
  session::write_number_field(reply, "partition", partition);
  session::write_text_field(reply, "phase",
                            move == nullptr                                  ? "settled"
                            : move->phase == membership::MovePhase::kReadOld ? "read-old"
                                                                             : "read-new");
  session::write_names(reply, view, "from", old_owners);
  session::write_names(reply, view, "to",
                       move == nullptr ? old_owners : std::span<const NodeId>(move->new_replicas));
  session::write_text_field(reply, "copy", summary.copy);
  session::write_text_field(reply, "source",
                            summary.source == 0 ? std::string() : view.name_of(summary.source));
  session::write_number_field(reply, "keys", summary.keys);
  session::write_number_field(reply, "bytes", summary.bytes);
}

/// Replies to RING TRANSFERS, which lists the partitions that are moving between nodes and the
/// replicas on this node that are still copying their data.
void render_transfers(Call& call, session::RingMetrics& metrics) {
  const session::RingView view = session::ring_view(call);
  std::map<PartitionIndex, session::TransferSummary> rows;
  for (const membership::Move& move : view.cluster->moves) {
    rows[move.partition] = {.copy = local_replica_state(*view.cluster, view.self, move.partition)};
  }
  for (const session::TransferSummary& summary : metrics.transfers) {
    rows[summary.partition] = summary;
  }
  call.reply().array(rows.size());
  for (const auto& [partition, summary] : rows) {
    write_transfer(call.reply(), view, partition, summary);
  }
}

/// Replies to RING REPAIR with one entry for each compared partition.
void write_repairs(Call& call, session::RingMetrics& metrics,
                   std::optional<PartitionIndex> partition) {
  const session::RingView view = session::ring_view(call);
  if (partition && metrics.repairs.empty()) {
    std::string error = "ERR this node holds no replica of partition " +
                        std::to_string(*partition) + "; run the command on one of:";
    for (const NodeId owner : view.cluster->serving_replicas(*partition)) {
      error += ' ' + view.name_of(owner);
    }
    return call.error(error);
  }
  resp::ReplyWriter& reply = call.reply();
  reply.array(metrics.repairs.size());
  for (const auto& [index, summary] : metrics.repairs) {
    reply.map(7);
    session::write_number_field(reply, "partition", index);
    session::write_text_field(reply, "result", summary.ok ? "complete" : "incomplete");
    session::write_number_field(reply, "exchanges", summary.exchanges);
    session::write_number_field(reply, "keys_compared", summary.keys_compared);
    session::write_number_field(reply, "keys_repaired", summary.keys_repaired);
    session::write_number_field(reply, "bytes", summary.bytes);
    session::write_number_field(reply, "keys_damaged", summary.keys_damaged);
  }
}

void run_ring_repair(Call& call) {
  std::optional<PartitionIndex> partition;
  if (call.arg_count() > 3) {
    return call.error(error_text::kSyntax);
  }
  if (call.arg_count() == 3) {
    const auto number = integer_argument(call, 2);
    if (!number) {
      return;
    }
    const uint32_t partitions = call.hub().gateway().layout().partitions().count();
    if (*number < 0 || *number >= partitions) {
      return call.error("ERR partitions are numbered from 0 to " + std::to_string(partitions - 1));
    }
    partition = static_cast<PartitionIndex>(*number);
  }
  request_ring_metrics(
      call,
      [partition](session::NodeService& service, ClientToken token) {
        service.repair(token, partition);
      },
      [partition](Call& later, session::RingMetrics& metrics) {
        write_repairs(later, metrics, partition);
      });
}

void run_ring_status(Call& call) {
  request_ring_metrics(call, &session::NodeService::ring_metrics, render_ring_status);
}

void run_ring_hints(Call& call) {
  request_ring_metrics(call, &session::NodeService::ring_metrics, render_hints);
}

void run_ring_members(Call& call) {
  session::write_members(call.reply(), session::ring_view(call));
}

void run_ring_owners(Call& call) {
  const session::RingView view = session::ring_view(call);
  const membership::ClusterConfig& cluster = *view.cluster;
  const uint32_t partitions = cluster.ring.partition_count();
  resp::ReplyWriter& reply = call.reply();
  reply.array(partitions);
  for (PartitionIndex p = 0; p < partitions; ++p) {
    const SlotRange slots = cluster.ring.slots_of(p);
    const uint32_t layer = p / cluster.ring.slot_partitions();
    reply.map(7);
    session::write_number_field(reply, "partition", p);
    session::write_text_field(reply, "keyspace",
                              layer == 0 ? "" : key_name(cluster.layers[layer - 1].pattern));
    session::write_number_field(reply, "first_slot", slots.first);
    session::write_number_field(reply, "last_slot", slots.last);
    session::write_number_field(reply, "step", cluster.epoch_of(p));
    session::write_names(reply, view, "nodes", cluster.serving_replicas(p));
    session::write_number_field(reply, "group", cluster.log_groups.group_of(p));
  }
}

void run_ring_preflist(Call& call) {
  session::write_preference_list(call.reply(), session::ring_view(call),
                                 call.session().key(call.arg(2)).partition);
}

void run_ring_transfers(Call& call) {
  request_ring_metrics(call, &session::NodeService::ring_metrics, render_transfers);
}

constexpr std::string_view kNondeterministic = "nondeterministic_output";

/// Builds the table entry of a read-only RING subcommand.
constexpr CommandSpec ring_query(std::string_view name, CommandHandler run,
                                 std::string_view summary, Complexity complexity) {
  return {.name = name,
          .run = run,
          .needs_cluster = true,
          .arity = 2,
          .flags = {CommandFlag::kAdmin, CommandFlag::kStale},
          .since = "0.9.0",
          .complexity = complexity,
          .summary = summary,
          .tips = kNondeterministic};
}

/// Builds the table entry of a RING subcommand for diagnosis, which also runs on a non-member.
constexpr CommandSpec ring_report(std::string_view name, CommandHandler run,
                                  std::string_view summary, std::string_view syntax) {
  return {.name = name,
          .run = run,
          .waits_for_all = true,
          .arity = -2,
          .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kLoading,
                    CommandFlag::kStale, CommandFlag::kSkipSlowlog, CommandFlag::kNoMulti},
          .since = "0.9.0",
          .complexity = "O(N) in the number of members",
          .summary = summary,
          .syntax = syntax,
          .tips = kNondeterministic};
}

/// Builds the table entry of a RING subcommand that ranks keys or partitions.
constexpr CommandSpec ring_ranking(std::string_view name, CommandHandler run,
                                   std::string_view summary, std::string_view syntax) {
  CommandSpec spec = ring_query(name, run, summary, "O(N) in the number of members");
  spec.waits_for_all = true;
  spec.arity = -2;
  spec.flags.add(CommandFlag::kNoscript);
  spec.flags.add(CommandFlag::kNoMulti);
  spec.syntax = syntax;
  return spec;
}

/// Builds the table entry of a RING subcommand that changes the cluster.
constexpr CommandSpec ring_change(std::string_view name, CommandHandler run, int arity,
                                  std::string_view summary, std::string_view syntax) {
  return {.name = name,
          .run = run,
          .waits_for_all = true,
          // RING JOIN also runs on a node that has not joined yet.
          .needs_cluster = name != "ring|join",
          .arity = arity,
          .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kStale,
                    CommandFlag::kNoMulti},
          .since = "0.9.0",
          .complexity = "O(N) in the number of partitions",
          .summary = summary,
          .syntax = syntax,
          .audited = true};
}

constexpr CommandSpec kRingSubcommands[] = {
    {.name = "ring|backup",
     .run = run_ring_backup,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -2,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kNoMulti},
     .since = "0.9.0",
     .complexity = "O(N) in the size of the data",
     .summary = "Backs up the cluster. A backup without a name is subject to backup-keep.",
     .syntax = "[name] [PARTIAL]",
     .tips = kNondeterministic,
     .audited = true},
    ring_ranking("ring|bigkeys", run_ring_bigkeys,
                 "Lists the largest keys of the cluster, largest first.", "[COUNT count]"),
    {.name = "ring|canstop",
     .run = run_ring_canstop,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -2,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kStale,
               CommandFlag::kNoMulti},
     .since = "0.9.0",
     .complexity = "O(N) in the number of partitions",
     .summary = "Returns OK if a node, by default this one, can stop safely, or an error that "
                "lists the partitions that would lose their quorum.",
     .syntax = "[node]",
     .tips = kNondeterministic},
    ring_change(
        "ring|clear", run_ring_clear, -2,
        "Discards the staged changes. With GOSSIP, clears this node's gossip state instead.",
        "[GOSSIP]"),
    ring_change("ring|commit", run_ring_commit, 2,
                "Commits the staged membership changes and returns the new version number (epoch) "
                "of the cluster configuration.",
                ""),
    {.name = "ring|compact",
     .run = run_ring_compact,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 2,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kNoMulti},
     .since = "1.0.0",
     .complexity = "O(N) in the size of the stored data",
     .summary = "Returns the space of this node's deleted data to the file system."},
    ring_change("ring|drain", run_ring_drain, -2,
                "Hands this node's work to the others, and returns when it can be stopped. Without "
                "FORCE, it refuses if a partition would lose its quorum.",
                "[FORCE]"),
    ring_report("ring|events", run_ring_events,
                "Returns the recent events of the whole cluster, the newest first.",
                "[COUNT count]"),
    help_subcommand("ring|help", "0.9.0"),
    ring_query("ring|hints", run_ring_hints,
               "Lists the writes that this node holds for unreachable nodes (hints), by target.",
               "O(N) in the number of members"),
    ring_report("ring|history", run_ring_history,
                "Returns the requests, errors and latency percentiles of the whole cluster for the "
                "last hour.",
                "[SINCE unix-time-milliseconds]"),
    ring_ranking("ring|hotkeys", run_ring_hotkeys,
                 "Lists the busiest keys of the last 30 seconds, hottest first.",
                 "[COUNT count] [BY <REQUESTS | BYTES>]"),
    ring_ranking("ring|hotpartitions", run_ring_hotpartitions,
                 "Lists the busiest partitions of the last 30 seconds, hottest first.",
                 "[COUNT count] [BY <REQUESTS | BYTES>]"),
    ring_change("ring|join", run_ring_join, -3,
                "Stages the addition of a node. Run it on a member with the new node's address, or "
                "on the new node with any member's address. DATACENTER adds all waiting nodes of a "
                "data centre, and raises N to match. "
                "NOW also commits the change, so that no RING COMMIT is needed.",
                "<host:peerport | DATACENTER name> [NOW]"),
    ring_change("ring|leave", run_ring_leave, -2,
                "Stages the graceful removal of a node, by default this one, with data handoff. "
                "DATACENTER removes all nodes of a data centre, and lowers N to match. "
                "NOW also commits the change, so that no RING COMMIT is needed.",
                "[node | DATACENTER name] [NOW]"),
    ring_report(
        "ring|log", run_ring_log,
        "Returns this node's recent log messages without secrets or values, the newest first.",
        "[COUNT count]"),
    ring_query("ring|members", run_ring_members,
               "Lists the members with their state and their share of the partitions.",
               "O(N) in the number of partitions"),
    ring_query("ring|owners", run_ring_owners,
               "Lists the hash slots and replicas of each partition.",
               "O(N) in the number of partitions"),
    {.name = "ring|preflist",
     .run = run_ring_preflist,
     .needs_cluster = true,
     .arity = 3,
     .flags = {CommandFlag::kAdmin, CommandFlag::kStale},
     .since = "0.9.0",
     .complexity = "O(N) in the number of members",
     .summary = "Lists a key's replicas and then the nodes that stand in for unreachable replicas, "
                "in order of preference.",
     .syntax = "key",
     .tips = kNondeterministic},
    ring_query("ring|plan", run_ring_plan,
               "Shows the data transfers that the staged changes would cause.",
               "O(N) in the number of partitions"),
    ring_change("ring|recover", run_ring_recover, 2,
                "Restores the votes of members whose disks were replaced, if too few other members "
                "remain to form a majority.",
                ""),
    ring_change("ring|remove", run_ring_remove, -3,
                "Stages the removal of a dead node. FORCE removes one or more at once, even "
                "without a majority. With DATACENTER, the names are those of data centres, and N "
                "is lowered to match. "
                "NOW also commits the change, so that no RING COMMIT is needed.",
                "[DATACENTER] name [name ...] [FORCE] [NOW]"),
    {.name = "ring|repair",
     .run = run_ring_repair,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -2,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kNoMulti},
     .since = "0.9.0",
     .complexity = "O(N) in the size of the stored data",
     .summary = "Verifies and compares all replicas of this node's partitions, or of one of them, "
                "and repairs any damage or differences.",
     .syntax = "[partition]",
     .tips = kNondeterministic},
    ring_change("ring|replace", run_ring_replace, -4,
                "Stages the replacement of a dead node by a node that is waiting to join. "
                "NOW also commits the change, so that no RING COMMIT is needed.",
                "dead host:peerport [NOW]"),
    ring_change(
        "ring|replicas", run_ring_replicas, -3,
        "Stages a change of N, the default number of replicas in all data centres together. "
        "NOW also commits the change, so that no RING COMMIT is needed.",
        "count [NOW]"),
    ring_report("ring|report", run_ring_report,
                "Describes the health of the whole cluster, with the effect and the remedy of each "
                "problem.",
                "[PARTITIONS]"),
    ring_report("ring|slowlog", run_ring_slowlog,
                "Returns the latest slow commands of all nodes, the newest first.",
                "[COUNT count]"),
    ring_query("ring|status", run_ring_status,
               "Summarizes the ring's epoch, quorums, members and pending transfers.",
               "O(N) in the number of partitions"),
    ring_query("ring|transfers", run_ring_transfers,
               "Lists the partitions that are moving between nodes.",
               "O(N) in the number of moving partitions"),
    ring_change("ring|undrain", run_ring_undrain, 2,
                "Cancels RING DRAIN and returns this node to service.", ""),
};

constexpr CommandSpec kRingCommands[] = {
    {.name = "ring",
     .arity = -2,
     .flags = {CommandFlag::kAdmin},
     .since = "0.9.0",
     .summary = "Inspects and changes cluster membership and partition ownership.",
     .subcommands = kRingSubcommands},
};

}  // namespace

std::span<const CommandSpec> ring_commands() {
  return kRingCommands;
}

}  // namespace kindred::commands
