// The RING subcommands that stage, preview, commit and discard ring changes.
#include <algorithm>
#include <optional>
#include <utility>

#include "protocol/command/errors.h"
#include "replication/membership/changes/ring_plan.h"
#include "replication/ring/claim.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"
#include "server/session/diagnostics/ring_view.h"
#include "server/session/service/admin_requests.h"
#include "server/session/task.h"

namespace kindred::commands {

namespace {

/// Requests a ring change. Replies with the new epoch if the change was committed, and otherwise
/// with OK.
void change_ring(Call& call, const session::RingRequest& change) {
  const auto request = [change](session::NodeService& service, ClientToken token) {
    service.change_ring(token, change);
  };
  const bool commits = change.now || change.kind == session::RingRequest::kRecover ||
                       change.kind == session::RingRequest::kCommit;
  request_number(call, request, commits);
}

/// Parses between `nodes_min` and `nodes_max` node names, optionally followed by NOW and FORCE. On
/// failure, writes an error reply and returns nullopt. With FORCE, there may be any number of
/// names. A command that takes one node also accepts DATACENTER and the name of one.
std::optional<session::RingRequest> ring_request(Call& call, session::RingRequest::Kind kind,
                                                 size_t nodes_min, size_t nodes_max) {
  session::RingRequest request;
  request.kind = kind;
  size_t end = call.arg_count();
  for (; end > 2; --end) {
    const std::string_view word = call.arg(end - 1);
    if (is_word(word, "now") && !request.now) {
      request.now = true;
    } else if (is_word(word, "force") && request.kind == session::RingRequest::kRemove) {
      request.kind = session::RingRequest::kRecover;
    } else {
      break;
    }
  }
  request.is_datacenter = nodes_max == 1 && end > 3 && is_word(call.arg(2), "datacenter");
  const size_t first = request.is_datacenter ? 3 : 2;
  const size_t nodes = end - first;
  const bool is_forced = request.kind == session::RingRequest::kRecover;
  if (nodes < nodes_min || (nodes > nodes_max && !is_forced)) {
    call.error("ERR syntax error; see RING HELP");
    return std::nullopt;
  }
  if (is_forced) {
    const auto lost = call.args().subspan(first, nodes);
    request.lost.assign(lost.begin(), lost.end());
    return request;
  }
  request.node = nodes > 0 ? call.arg(first) : std::string_view();
  request.replacement = nodes > 1 ? call.arg(3) : std::string_view();
  return request;
}

void run_ring_change(Call& call, session::RingRequest::Kind kind, size_t nodes_min,
                     size_t nodes_max) {
  if (auto request = ring_request(call, kind, nodes_min, nodes_max)) {
    change_ring(call, *request);
  }
}

/// Returns how many nodes must receive a copy of the partition: those in its new replica set that
/// are not in the old one.
size_t replicas_to_receive(const membership::RingPlan::PartitionMove& move) {
  return static_cast<size_t>(std::count_if(move.to.begin(), move.to.end(), [&](NodeId node) {
    return std::find(move.from.begin(), move.from.end(), node) == move.from.end();
  }));
}

void write_plan(resp::ReplyWriter& reply, const membership::ClusterConfig& cluster,
                const session::RingView& view, const membership::RingPlan& plan,
                uint64_t bytes_per_replica) {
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
    session::write_number_field(reply, "bytes", replicas * bytes_per_replica);
  }
  reply.bulk("moves");
  reply.array(plan.moves.size());
  for (const membership::RingPlan::PartitionMove& move : plan.moves) {
    reply.map(4);
    session::write_number_field(reply, "partition", move.partition);
    session::write_names(reply, view, "from", move.from);
    session::write_names(reply, view, "to", move.to);
    session::write_number_field(reply, "bytes", replicas_to_receive(move) * bytes_per_replica);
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

/// Replies to RING PLAN. Transfer sizes are estimated from the average size of this node's
/// replicas.
void render_plan(Call& call, session::RingMetrics& metrics) {
  const session::RingView view = session::ring_view(call);
  if (view.cluster->staged.empty()) {
    return call.reply().array(0);
  }
  const membership::RingPlan plan = membership::plan_staged(*view.cluster);
  if (!plan.error.empty()) {
    return call.error(plan.error + "; RING CLEAR discards the staged changes");
  }
  const uint64_t bytes_per_replica = metrics.copies == 0 ? 0 : metrics.data_bytes / metrics.copies;
  // Include joining and leaving nodes, so that the reply can show their names.
  membership::ClusterConfig planned;
  planned.members = plan.members;
  for (const membership::Member& member : view.cluster->members) {
    if (planned.find_member(member.id) == nullptr) {
      planned.members.push_back(member);
    }
  }
  write_plan(call.reply(), *view.cluster, {&planned, view.self, view.statuses}, plan,
             bytes_per_replica);
}

}  // namespace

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

void run_ring_undrain(Call& call) {
  request_status(call, &session::NodeService::undrain);
}

void run_ring_join(Call& call) {
  run_ring_change(call, session::RingRequest::kJoin, 1, 1);
}

void run_ring_leave(Call& call) {
  run_ring_change(call, session::RingRequest::kLeave, 0, 1);
}

void run_ring_remove(Call& call) {
  run_ring_change(call, session::RingRequest::kRemove, 1, 1);
}

void run_ring_replace(Call& call) {
  run_ring_change(call, session::RingRequest::kReplace, 2, 2);
}

void run_ring_replicas(Call& call) {
  session::RingRequest request;
  request.kind = session::RingRequest::kReplicas;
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
  run_ring_change(call, session::RingRequest::kRecover, 0, 0);
}

void run_ring_commit(Call& call) {
  run_ring_change(call, session::RingRequest::kCommit, 0, 0);
}

void run_ring_clear(Call& call) {
  if (call.arg_count() == 3 && is_word(call.arg(2), "gossip")) {
    request_status(call, &session::NodeService::clear_gossip);
    return;
  }
  run_ring_change(call, session::RingRequest::kClear, 0, 0);
}

void run_ring_plan(Call& call) {
  request_ring_metrics(call, &session::NodeService::ring_metrics, render_plan);
}

}  // namespace kindred::commands
