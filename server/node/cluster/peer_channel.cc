#include "server/node/cluster/peer_channel.h"

#include <functional>
#include <utility>

#include "replication/core/backlog_detector.h"
#include "replication/core/sites.h"
#include "replication/membership/cluster.h"
#include "replication/ports/large_ports.h"
#include "server/access/password.h"
#include "server/config/resources.h"
#include "server/config/secrets.h"
#include "server/io/random_number.h"

namespace kindred::node {

PeerChannel::PeerChannel(const NodeContext& context)
    : context_(context),
      surveys_(io::random_number(), std::bind_front(&PeerChannel::send_survey, this),
               std::bind_front(&PeerChannel::wake_surveys, this)) {}

void PeerChannel::open(peers::PeerLinkEvents& events) {
  links_.emplace(context_.workers.main_loop(), context_.config->bind.front(), events);
  // Only links to slow peers fill their queues. The budget allows for two of them.
  links_->set_queue_budget(config::memory_plan(*context_.config).peer_queues / 2);
  apply_secrets();
}

void PeerChannel::apply_secrets() {
  const config::Config& config = *context_.config;
  const bool refuses = is_secret_required_ && config.cluster_secret.value.empty();
  if (refuses != refuses_all_peers()) {
    unknowable_secret_ = refuses ? access::random_password(/*bits=*/256) : "";
    if (refuses) {
      context_.log.notice("This node accepts no peers: " + std::string(config::kUsersNeedSecret));
    }
  }
  if (links_) {
    links_->set_secret(refuses ? unknowable_secret_ : config.cluster_secret.value,
                       config.has_optional_secret() ? "" : config.cluster_secret_alternate.value,
                       config.has_optional_secret() && !is_secret_required_);
    update_watchdog();
  }
}

void PeerChannel::require_secret(bool is_required) {
  is_secret_required_ = is_required;
  apply_secrets();
}

std::string PeerChannel::link_mismatch() const {
  return links_ && !refuses_all_peers() ? links_->mismatch() : "";
}

void PeerChannel::update_watchdog() {
  if (!is_running_ || cluster_config_ == nullptr ||
      (!watchdog_ && cluster_config_->members.size() < 2)) {
    return;
  }
  StallWatchdog::Recipients recipients{links_->identity(), origin(), {}};
  for (const membership::Member& member : cluster_config_->members) {
    if (member.id != self_) {
      recipients.members[member.id] = member.peer_address;
    }
  }
  (watchdog_ ? *watchdog_ : watchdog_.emplace(context_)).set_recipients(std::move(recipients));
}

void PeerChannel::close() {
  is_running_ = false;
  watchdog_.reset();
  links_.reset();
}

void PeerChannel::set_cluster(std::shared_ptr<const membership::ClusterConfig> cluster,
                              NodeId self) {
  cluster_config_ = std::move(cluster);
  self_ = self;
  for (const membership::Member& member : cluster_config_->members) {
    peer_addresses_[member.id] = member.peer_address;
  }
  links_->set_cluster(cluster_config_->cluster_id);
  std::erase_if(distances_us_, [this](const auto& one) {
    return cluster_config_->find_member(one.first) == nullptr;
  });
  update_remote_peers();
  update_watchdog();
}

void PeerChannel::set_distance(NodeId member, uint64_t distance_us) {
  distances_us_[member] = distance_us;
  if (links_ && cluster_config_ != nullptr) {
    update_remote_peers();
  }
}

void PeerChannel::update_remote_peers() {
  const core::Sites sites(*cluster_config_, self_);
  std::map<membership::Address, uint64_t> remote;
  for (const membership::Member& member : cluster_config_->members) {
    if (!sites.is_local(member.id)) {
      remote[member.peer_address] = distances_us_[member.id];
    }
  }
  links_->set_remote_peers(remote);
}

metrics::WanTraffic PeerChannel::wan_traffic(NodeId member) const {
  const membership::Address* address = peer_address_of(member);
  return links_ && address != nullptr ? links_->wan_traffic(*address) : metrics::WanTraffic{};
}

bool PeerChannel::admit(const peer::LinkHello& from) {
  if (cluster_config_ == nullptr || from.recipient != self_ ||
      membership::is_listed_elsewhere(*cluster_config_, from.node, from.peer_address)) {
    return false;
  }
  if (peer_addresses_.size() < kPeersKnownMax) {
    peer_addresses_.try_emplace(from.node, from.peer_address);
  }
  return true;
}

const membership::Address* PeerChannel::route_to(NodeId peer) {
  const membership::Address* address = peer_address_of(peer);
  return address != nullptr && links_->set_recipient(*address, peer) ? address : nullptr;
}

const membership::Address* PeerChannel::peer_address_of(NodeId peer) const {
  const auto found = peer_addresses_.find(peer);
  return found != peer_addresses_.end() ? &found->second : nullptr;
}

peer::FrameOrigin PeerChannel::origin() const {
  return cluster_config_ == nullptr
             ? peer::FrameOrigin{}
             : peer::FrameOrigin{cluster_config_->cluster_id, cluster_config_->generation};
}

void PeerChannel::send_frame(NodeId to, std::string_view frame) {
  if (const membership::Address* address = route_to(to)) {
    links_->send(*address, frame);
  }
}

void PeerChannel::send_large(NodeId to, peer::LargeFrame frame) {
  if (const membership::Address* address = route_to(to)) {
    links_->send_large(*address, std::move(frame));
  }
}

void PeerChannel::send_survey(std::span<const NodeId> nodes, survey::Message message) {
  const auto* request = std::get_if<survey::Request>(&message);
  const Value attachment = request != nullptr ? request->attachment : Value();
  if (attachment.size() != 0) {
    const std::string begin = peer::encode_control(std::move(message));
    for (const NodeId node : nodes) {
      send_large(node,
                 peer::large_frame_of(peer::FrameKind::kPublication, origin(), begin, attachment));
    }
    return;
  }
  const std::string frame = peer::control_frame(origin(), std::move(message));
  for (const NodeId node : nodes) {
    send_frame(node, frame);
  }
}

void PeerChannel::wake_surveys(uint64_t deadline_us) {
  const uint64_t now_us = io::Loop::mono_us();
  survey_timer_.start(deadline_us > now_us ? (deadline_us - now_us) / 1000 + 1 : 0);
}

void PeerChannel::send_progress_notice(NodeId waiter, MessageId id) {
  if (const membership::Address* address = route_to(waiter)) {
    links_->send_urgent(*address, peer::control_frame(origin(), peer::ProgressNotice{id}));
  }
}

void PeerChannel::report_busy() {
  // Each worker reports by itself, so most of their reports are redundant.
  const uint64_t interval_us =
      core::BacklogDetector::interval_ms(context_.config->request_timeout_ms) * 1000;
  const uint64_t now_us = io::Loop::mono_us();
  if (!is_running_ || now_us < reported_busy_us_ + interval_us / 2) {
    return;
  }
  reported_busy_us_ = now_us;
  note_busy(self_);
  for (const membership::Member& member : cluster_config_->members) {
    if (member.id != self_) {
      send_progress_notice(member.id, kBusyProgressId);
    }
  }
}

void PeerChannel::report_busy_link(NodeId peer) {
  // The link is in the middle of sending, so the notice has to be sent later.
  context_.workers.main().mail().post(worker::Job{[this, peer] {
    if (is_running_) {
      note_busy(peer);
      send_progress_notice(peer, kBusyProgressId);
    }
  }});
}

void PeerChannel::note_busy(NodeId node) {
  context_.workers.run_on_all([node](worker::Worker& worker) {
    if (worker.driver() != nullptr) {
      worker.driver()->shard().note_busy(node, worker.state().refresh_now());
    }
  });
}

// Records that work on a key's large record is progressing, so that requests waiting for the key do
// not time out. All peers are notified, because any of them may have such a request.
void PeerChannel::note_key_progress(uint64_t key_hash) {
  if (key_hash == 0 || !context_.shared.transfers.record_key(key_hash, io::Loop::mono_us()) ||
      !is_running_) {
    return;
  }
  context_.tasks.run_on_main([this, key_hash] {
    for (const auto& [peer, address] : peer_addresses_) {
      send_progress_notice(peer, key_hash);
    }
  });
}

}  // namespace kindred::node
