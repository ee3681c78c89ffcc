// The RING command table and most of its reporting subcommands. ring_changes.cc has the subcommands
// that change the ring.
#include <algorithm>
#include <charconv>
#include <map>
#include <memory>
#include <optional>
#include <span>

#include "protocol/command/errors.h"
#include "replication/ring/slot.h"
#include "server/commands/families.h"
#include "server/commands/handlers.h"
#include "server/commands/options.h"
#include "server/session/ring_view.h"
#include "server/session/task.h"

namespace kindred {

namespace {

/// Returns the value of a numeric directive, or 0 if it is not a number.
uint64_t directive_number(Call& call, std::string_view name) {
  uint64_t number = 0;
  for (const auto& [key, value] : call.service().config_get({std::string(name)})) {
    std::from_chars(value.data(), value.data() + value.size(), number);
  }
  return number;
}

std::string directive_text(Call& call, std::string_view name) {
  const auto found = call.service().config_get({std::string(name)});
  return found.empty() ? std::string() : found.front().second;
}

class Status final : public Task {
 public:
  void start(Call& call) override {
    call.call_service([](NodeService& service, ClientToken token) { service.ring_metrics(token); });
  }

  void ring_metrics_done(Call& call, RingMetrics& metrics_snapshot) override {
    const RingView view = ring_view(call);
    write_ring_status(call.reply(), view,
                      {.read_quorum = directive_number(call, "read-quorum"),
                       .write_quorum = directive_number(call, "write-quorum"),
                       .sloppy_quorum = directive_text(call, "sloppy-quorum") == "yes",
                       .hints = hint_count(metrics_snapshot)});
  }
};

class Hints final : public Task {
 public:
  void start(Call& call) override {
    call.call_service([](NodeService& service, ClientToken token) { service.ring_metrics(token); });
  }

  void ring_metrics_done(Call& call, RingMetrics& metrics_snapshot) override {
    const RingView view = ring_view(call);
    ReplyWriter& reply = call.reply();
    reply.array(metrics_snapshot.hints.size());
    for (const HintSummary& figure : metrics_snapshot.hints) {
      reply.map(5);
      write_text_field(reply, "node", view.name_of(figure.target));
      write_text_field(reply, "state", view.is_up(figure.target) ? "up" : "down");
      write_number_field(reply, "hints", figure.hints);
      write_number_field(reply, "bytes", figure.bytes);
      write_number_field(reply, "oldest_ms", figure.oldest_ms);
    }
  }
};

/// Implements RING TRANSFERS, which lists the partitions that are moving between nodes and the
/// replicas on this node that are still copying their data.
class RingTransfersTask final : public Task {
 public:
  void start(Call& call) override {
    call.call_service([](NodeService& service, ClientToken token) { service.ring_metrics(token); });
  }

  void ring_metrics_done(Call& call, RingMetrics& metrics_snapshot) override {
    const RingView view = ring_view(call);
    std::map<PartitionIndex, TransferSummary> rows;
    for (const Move& move : view.cluster->moves) {
      rows[move.partition] = {.copy = copy_here(*view.cluster, view.self, move.partition)};
    }
    for (const TransferSummary& figure : metrics_snapshot.transfers) {
      rows[figure.partition] = figure;
    }
    call.reply().array(rows.size());
    for (const auto& [partition, figure] : rows) {
      write_row(call.reply(), view, partition, figure);
    }
  }

 private:
  static std::string_view copy_here(const ClusterConfig& cluster, NodeId self,
                                    PartitionIndex partition) {
    return cluster.holds(partition, self) ? "whole" : "none";
  }

  static void write_row(ReplyWriter& reply, const RingView& view, PartitionIndex partition,
                        const TransferSummary& figure) {
    const ClusterConfig& cluster = *view.cluster;
    const Move* move = cluster.find_move(partition);
    const std::span<const NodeId> old_owners = cluster.ring.owners(partition);
    reply.map(8);
    write_number_field(reply, "partition", partition);
    write_text_field(reply, "phase",
                     move == nullptr                      ? "settled"
                     : move->phase == MovePhase::kReadOld ? "read-old"
                                                          : "read-new");
    write_names(reply, view, "from", old_owners);
    write_names(reply, view, "to",
                move == nullptr ? old_owners : std::span<const NodeId>(move->new_replicas));
    write_text_field(reply, "copy", figure.copy);
    write_text_field(reply, "source",
                     figure.source == 0 ? std::string() : view.name_of(figure.source));
    write_number_field(reply, "keys", figure.keys);
    write_number_field(reply, "bytes", figure.bytes);
  }
};

/// Implements RING REPAIR, which replies with one entry for each compared partition.
class Repair final : public Task {
 public:
  explicit Repair(std::optional<PartitionIndex> partition) : partition_(partition) {}

  void start(Call& call) override {
    call.call_service(
        [this](NodeService& service, ClientToken token) { service.repair(token, partition_); });
  }

  void ring_metrics_done(Call& call, RingMetrics& metrics_snapshot) override {
    const RingView view = ring_view(call);
    if (partition_ && metrics_snapshot.repairs.empty()) {
      return refuse(call, view);
    }
    std::sort(
        metrics_snapshot.repairs.begin(), metrics_snapshot.repairs.end(),
        [](const RepairSummary& a, const RepairSummary& b) { return a.partition < b.partition; });
    ReplyWriter& reply = call.reply();
    reply.array(metrics_snapshot.repairs.size());
    for (const RepairSummary& figure : metrics_snapshot.repairs) {
      reply.map(6);
      write_number_field(reply, "partition", figure.partition);
      write_text_field(reply, "result", figure.is_complete ? "complete" : "incomplete");
      write_number_field(reply, "exchanges", figure.exchanges);
      write_number_field(reply, "keys_compared", figure.keys_compared);
      write_number_field(reply, "keys_repaired", figure.keys_repaired);
      write_number_field(reply, "bytes", figure.bytes);
    }
  }

 private:
  void refuse(Call& call, const RingView& view) const {
    std::string error = "ERR this node holds no replica of partition " +
                        std::to_string(*partition_) + "; run the command on one of:";
    for (const NodeId owner : view.cluster->serving_replicas(*partition_)) {
      error += ' ' + view.name_of(owner);
    }
    call.error(error);
  }

  std::optional<PartitionIndex> partition_;
};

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
    const uint32_t partitions = call.hub().partitions().count();
    if (*number < 0 || *number >= partitions) {
      return call.error("ERR partitions are numbered from 0 to " + std::to_string(partitions - 1));
    }
    partition = static_cast<PartitionIndex>(*number);
  }
  call.start(std::make_unique<Repair>(partition));
}

void run_ring_status(Call& call) {
  call.start(std::make_unique<Status>());
}

void run_ring_hints(Call& call) {
  call.start(std::make_unique<Hints>());
}

void run_ring_members(Call& call) {
  write_members(call.reply(), ring_view(call));
}

void run_ring_owners(Call& call) {
  const RingView view = ring_view(call);
  const ClusterConfig& cluster = *view.cluster;
  const uint32_t partitions = cluster.ring.partition_count();
  ReplyWriter& reply = call.reply();
  reply.array(partitions);
  for (PartitionIndex p = 0; p < partitions; ++p) {
    const SlotRange slots = cluster.ring.slots_of(p);
    const uint32_t layer = p / cluster.ring.slot_partitions();
    reply.map(6);
    write_number_field(reply, "partition", p);
    write_text_field(reply, "keyspace",
                     layer == 0 ? "" : key_name(cluster.layers[layer - 1].pattern));
    write_number_field(reply, "first_slot", slots.first);
    write_number_field(reply, "last_slot", slots.last);
    write_number_field(reply, "step", cluster.epoch_of(p));
    write_names(reply, view, "nodes", cluster.serving_replicas(p));
  }
}

void run_ring_preflist(Call& call) {
  write_preference_list(call.reply(), ring_view(call), call.session().key(call.arg(2)).partition);
}

void run_ring_transfers(Call& call) {
  call.start(std::make_unique<RingTransfersTask>());
}

constexpr std::string_view kFacts = "nondeterministic_output";

/// Builds the table entry of a read-only RING subcommand.
constexpr CommandSpec question(std::string_view name, CommandId id, CommandHandler run,
                               std::string_view summary, std::string_view complexity) {
  return {.name = name,
          .id = id,
          .run = run,
          .needs_cluster = true,
          .arity = 2,
          .flags = {CommandFlag::kAdmin, CommandFlag::kStale},
          .group = "ring",
          .since = "0.1.0",
          .complexity = complexity,
          .summary = summary,
          .tips = kFacts};
}

/// Builds the table entry of a RING subcommand that changes the cluster.
constexpr CommandSpec change_row(std::string_view name, CommandId id, CommandHandler run, int arity,
                                 std::string_view summary, std::string_view syntax) {
  return {.name = name,
          .id = id,
          .run = run,
          .waits_for_all = true,
          // RING JOIN also runs on a node that has not joined yet.
          .needs_cluster = id != CommandId::kRingJoin,
          .arity = arity,
          .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kStale,
                    CommandFlag::kNoMulti},
          .group = "ring",
          .since = "0.1.0",
          .complexity = "O(N) in the number of partitions",
          .summary = summary,
          .syntax = syntax};
}

constexpr CommandSpec kRingSubcommands[] = {
    {.name = "ring|backup",
     .id = CommandId::kRingBackup,
     .run = run_ring_backup,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 3,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kNoMulti},
     .group = "ring",
     .since = "0.1.0",
     .complexity = "O(N) in the size of the data that has not been flushed to data files",
     .summary = "Creates a named backup of the current data on every node.",
     .syntax = "name",
     .tips = kFacts},
    change_row("ring|clear", CommandId::kRingClear, run_ring_clear, -2,
               "Discards the staged changes. With GOSSIP, clears this node's gossip state instead.",
               "[GOSSIP]"),
    change_row("ring|commit", CommandId::kRingCommit, run_ring_commit, 2,
               "Commits the staged membership changes and returns the new epoch.", ""),
    change_row("ring|drain", CommandId::kRingDrain, run_ring_drain, 2,
               "Stops this node from coordinating requests until it is restarted.", ""),
    {.name = "ring|help",
     .id = CommandId::kRingHelp,
     .run = run_help,
     .arity = 2,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .group = "ring",
     .since = "0.1.0",
     .complexity = "O(1)",
     .summary = "Lists the subcommands."},
    question("ring|hints", CommandId::kRingHints, run_ring_hints,
             "Lists the writes that this node holds for unreachable nodes (hints), by target.",
             "O(N) in the number of members"),
    change_row("ring|join", CommandId::kRingJoin, run_ring_join, -3,
               "Stages a join. On a member, name the new node. On the new node, name any member.",
               "host:peerport [NOW]"),
    change_row("ring|leave", CommandId::kRingLeave, run_ring_leave, -2,
               "Stages the graceful removal of a node, by default this one, with data handoff.",
               "[node] [NOW]"),
    question("ring|members", CommandId::kRingMembers, run_ring_members,
             "Lists the members with their state and their share of the partitions.",
             "O(N) in the number of partitions"),
    question("ring|owners", CommandId::kRingOwners, run_ring_owners,
             "Lists the hash slots and replicas of each partition.",
             "O(N) in the number of partitions"),
    {.name = "ring|preflist",
     .id = CommandId::kRingPreflist,
     .run = run_ring_preflist,
     .needs_cluster = true,
     .arity = 3,
     .flags = {CommandFlag::kAdmin, CommandFlag::kStale},
     .group = "ring",
     .since = "0.1.0",
     .complexity = "O(N) in the number of members",
     .summary = "Lists a key's replicas and then its fallback nodes, in order of preference.",
     .syntax = "key",
     .tips = kFacts},
    question("ring|plan", CommandId::kRingPlan, run_ring_plan,
             "Shows the data transfers that the staged changes would cause.",
             "O(N) in the number of partitions"),
    change_row("ring|remove", CommandId::kRingRemove, run_ring_remove, -3,
               "Stages the removal of a dead node. FORCE removes it at once, without a majority.",
               "node [FORCE] [NOW]"),
    {.name = "ring|repair",
     .id = CommandId::kRingRepair,
     .run = run_ring_repair,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -2,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kNoMulti},
     .group = "ring",
     .since = "0.1.0",
     .complexity = "O(N) in the number of partitions and differing keys",
     .summary = "Compares this node's partitions, or one of them, with their other replicas and "
                "repairs any differences.",
     .syntax = "[partition]",
     .tips = kFacts},
    change_row("ring|replace", CommandId::kRingReplace, run_ring_replace, -4,
               "Stages the replacement of a dead node by a node that is waiting to join.",
               "dead host:peerport [NOW]"),
    question("ring|status", CommandId::kRingStatus, run_ring_status,
             "Summarizes the ring's epoch, quorums, members and pending transfers.",
             "O(N) in the number of partitions"),
    question("ring|transfers", CommandId::kRingTransfers, run_ring_transfers,
             "Lists the partitions that are moving.", "O(N) in the number of moving partitions"),
};

constexpr CommandSpec kRingCommands[] = {
    {.name = "ring",
     .id = CommandId::kRing,
     .arity = -2,
     .flags = {CommandFlag::kAdmin},
     .group = "ring",
     .since = "0.1.0",
     .complexity = "Depends on the subcommand",
     .summary = "Inspects and changes cluster membership and partition ownership.",
     .subcommands = kRingSubcommands},
};

}  // namespace

std::span<const CommandSpec> ring_commands() {
  return kRingCommands;
}

}  // namespace kindred
