#include "server/node/cluster/view_publisher.h"

#include <algorithm>
#include <span>
#include <string>
#include <utility>

#include "replication/health/lifecycle.h"

namespace kindred::node {

std::shared_ptr<const worker::ClusterView> ViewPublisher::reset() {
  members_of_view_.reset();
  sites_ = core::Sites(*channel_.cluster_config(), channel_.self_id());
  view_ = std::make_shared<const worker::ClusterView>(
      worker::ClusterView{channel_.cluster_config(),
                          channel_.self_id(),
                          {},
                          context_.state.is_ready,
                          health_.unavailable_partitions(),
                          health_.serves_any_key()});
  return view_;
}

void ViewPublisher::refresh() {
  std::vector<session::MemberStatus> statuses = {{.id = channel_.self_id(),
                                                  .up = true,
                                                  .word = membership::SwimState::kAlive,
                                                  .incarnation = membership_.incarnation(),
                                                  .ports = tls_.own().ports}};
  for (const membership::MemberView& member : membership_.others()) {
    statuses.push_back({.id = member.id,
                        .up = member.is_up,
                        .ping_sent_ms = static_cast<int64_t>(member.ping_sent_ms),
                        .pong_received_ms = static_cast<int64_t>(member.pong_received_ms),
                        .answered_ms = member.answered_us / 1000,
                        .word = member.gossip.state,
                        .incarnation = member.gossip.incarnation,
                        .phi = member.phi,
                        .ports = tls_.ports_of(member.id)});
  }
  context_.shared.set_member_statuses(std::move(statuses));
  refresh_sentinel_view();

  // Building the view iterates over all partitions, so skip it if its inputs are unchanged, as they
  // usually are.
  LiveMembers members = live_members();
  if (members_of_view_ == members && view_->cluster_config == channel_.cluster_config() &&
      view_->ready == context_.state.is_ready &&
      view_->serves_any_key == health_.serves_any_key() &&
      view_->unavailable_partitions == health_.unavailable_partitions()) {
    return;
  }
  worker::ClusterView view{channel_.cluster_config(),        channel_.self_id(),
                           first_live_holders(members),      context_.state.is_ready,
                           health_.unavailable_partitions(), health_.serves_any_key()};
  view.advertised_nodes = advertised_nodes(members);
  members_of_view_ = std::move(members);
  if (view.cluster_config == view_->cluster_config && view.ready == view_->ready &&
      view.serves_any_key == view_->serves_any_key &&
      view.unavailable_partitions == view_->unavailable_partitions &&
      view.first_live_holders == view_->first_live_holders &&
      view.advertised_nodes == view_->advertised_nodes) {
    return;
  }
  view_ = std::make_shared<const worker::ClusterView>(std::move(view));
  context_.workers.run_on_all([shown = view_](worker::Worker& worker) { worker.set_view(shown); });
}

void ViewPublisher::refresh_sentinel_view() {
  const config::Config& config = *context_.config;
  session::SentinelView view;
  view.port_offset =
      config.sentinel_port - (config.announces_tls() ? config.tls_port : config.port);
  const NodeId entry = entry_node();
  const auto cluster = channel_.cluster_config();
  for (const membership::Member& member : cluster->members) {
    const auto ports = tls_.ports_of(member.id);
    const membership::Address over_tls =
        ports && ports->tls != 0 ? ports->tls_address(member) : member.client_address;
    if (member.id == entry) {
      view.entry = session::SentinelNode{member.id, member.client_address, over_tls};
    }
    if (member.id != channel_.self_id() && sites_.is_local(member.id)) {
      view.peers.push_back(
          {member.id, member.client_address, over_tls, health_.reports().contains(member.id)});
    }
  }
  if (view != sentinel_view_) {
    sentinel_view_ = view;
    context_.workers.post_to_all(
        [view](worker::Worker& worker) { worker.hub().sentinel().set_view(view); });
  }
}

/// Returns 0 if this node is starting or cut off, because it cannot judge the others then.
NodeId ViewPublisher::entry_node() const {
  if (!context_.state.is_ready || !health_.serves_any_key()) {
    return 0;
  }
  const auto cluster = channel_.cluster_config();
  std::vector<health::EntryCandidate> candidates;
  const auto add_if_live = [&](NodeId id, bool is_bootstrapped, uint64_t incarnation) {
    const membership::Member* member = cluster->find_member(id);
    const auto report = health_.reports().find(id);
    if (member != nullptr && report != health_.reports().end()) {
      candidates.push_back({.id = id,
                            .lifecycle = report->second.lifecycle,
                            .refuses_writes = report->second.refuses_writes,
                            .is_leaving = member->is_leaving,
                            .is_remote = !sites_.is_local(id),
                            .is_bootstrapping = !is_bootstrapped,
                            .incarnation = incarnation});
    }
  };
  add_if_live(channel_.self_id(), context_.workers.all_replicas_bootstrapped(),
              membership_.incarnation());
  for (const membership::MemberView& member : membership_.others()) {
    add_if_live(member.id, member.is_bootstrapped, member.gossip.incarnation);
  }
  return health::choose_entry_node(candidates);
}

ViewPublisher::LiveMembers ViewPublisher::live_members() const {
  const auto keeps_up = [this](NodeId node) {
    const auto report = health_.reports().find(node);
    return !health_.is_departing(node) &&
           (report == health_.reports().end() || !report->second.refuses_writes);
  };
  LiveMembers members;
  members.live.push_back(channel_.self_id());
  if (context_.workers.all_replicas_bootstrapped() && keeps_up(channel_.self_id())) {
    members.preferred.push_back(channel_.self_id());
  }
  for (const membership::MemberView& member : membership_.others()) {
    if (member.is_up) {
      members.live.push_back(member.id);
      if (member.is_bootstrapped && keeps_up(member.id)) {
        members.preferred.push_back(member.id);
      }
    }
  }
  return members;
}

/// The results are sorted, so that all nodes of the data centre list them in the same order.
ViewPublisher::LiveMembers ViewPublisher::in_own_site(LiveMembers members) const {
  for (std::vector<NodeId>* nodes : {&members.preferred, &members.live}) {
    std::erase_if(*nodes, [this](NodeId node) { return !sites_.is_local(node); });
    std::ranges::sort(*nodes);
  }
  return members;
}

/// Clients are never directed to another data centre, because they would ask that node for the next
/// slot map and stay there. Any local node can forward the requests of a partition.
std::vector<NodeId> ViewPublisher::advertised_nodes(const LiveMembers& members) const {
  if (!sites_.has_remote()) {
    return first_live_holders(members);
  }
  const LiveMembers local = in_own_site(members);
  const std::vector<NodeId>& usable = local.preferred.empty() ? local.live : local.preferred;
  std::vector<NodeId> nodes = first_live_holders({usable, usable});
  for (size_t partition = 0; partition < nodes.size(); ++partition) {
    if (nodes[partition] == 0) {
      nodes[partition] = usable[partition % usable.size()];
    }
  }
  return nodes;
}

std::vector<NodeId> ViewPublisher::first_live_holders(const LiveMembers& members) const {
  const auto first_of = [](std::span<const NodeId> owners, const std::vector<NodeId>& among) {
    const auto found = std::find_first_of(owners.begin(), owners.end(), among.begin(), among.end());
    return found == owners.end() ? NodeId{0} : *found;
  };
  const auto cluster = channel_.cluster_config();
  const Ring& ring = cluster->ring;
  std::vector<NodeId> holders(ring.partition_count());
  for (uint32_t partition = 0; partition < ring.partition_count(); ++partition) {
    const std::span<const NodeId> owners = cluster->serving_replicas(partition);
    const NodeId preferred = first_of(owners, members.preferred);
    holders[partition] = preferred != 0 ? preferred : first_of(owners, members.live);
  }
  return holders;
}

}  // namespace kindred::node
