#include "server/node/cluster/membership_host.h"

#include <algorithm>
#include <optional>
#include <string>

#include "protocol/peer/membership/message_codec.h"
#include "protocol/peer/membership/node_record_codec.h"
#include "replication/base/fields.h"
#include "server/config/directives.h"
#include "server/io/address.h"
#include "server/io/random_number.h"

namespace kindred::node {
namespace {

constexpr uint64_t kLinkSweepUs = 10'000'000;
/// A member that lacks a configuration does not answer, so it is soon asked again. The interval
/// then grows, because each request queues a job at a worker that may be blocked.
constexpr uint64_t kEpochRepeatUs = 2'000;

/// Returns an empty string if the node was not a member.
std::string last_announced_host(const membership::NodeRecord& record) {
  if (record.cluster_config == nullptr) {
    return "";
  }
  const auto located = record.addresses.apply_to(record.cluster_config);
  const membership::Member* listed = located->find_member(record.node_id);
  return listed != nullptr ? listed->peer_address.host : "";
}

}  // namespace

MembershipHost::MembershipHost(const NodeContext& context, PeerChannel& channel,
                               NodeRecordWriter& record_writer, MembershipListener& listener)
    : context_(context), channel_(channel), record_writer_(record_writer), listener_(listener) {
  channel.surveys().serve(survey::Topic::kEpoch, [this](NodeId, const survey::Request& request,
                                                        const survey::Respond& respond) {
    const auto epoch = codec::decode<uint64_t>(request.body);
    const auto cluster = channel_.cluster_config();
    if (epoch && cluster != nullptr && cluster->epoch >= *epoch) {
      // The jobs that pass the configuration to the workers have been queued already.
      context_.workers.after_queued_jobs([respond] { respond(""); });
    }
  });
}

void MembershipHost::start(membership::NodeRecord record) {
  // Until a worker has reported its progress, assume that its partition transfers to and from other
  // nodes are unfinished.
  worker_progress_.assign(context_.workers.size(), membership::MemberProgress{0, {}, true});
  membership_.set_progress(worker_progress_.front(), local_time());
  std::string previous_host = last_announced_host(record);
  loaded_record_ = std::move(record);
  names_.start(std::move(previous_host));
}

void MembershipHost::names_changed() {
  if (!loaded_record_) {
    update_hello();
  }
  membership_.set_host(names_.own_host(), local_time());
  membership_.set_resolved_seeds(names_.seeds());
  if (auto record = std::exchange(loaded_record_, std::nullopt)) {
    membership_.start(std::move(*record), local_time());
  }
  after_step();
}

bool MembershipHost::is_missing_members() const {
  return membership_.members_up() <= membership_.others().size();
}

bool MembershipHost::receive(const peer::LinkHello& from, std::string_view payload) {
  std::optional<membership::MembershipMessage> message = peer::decode_membership(payload);
  if (!message) {
    return false;
  }
  if (auto* hello = std::get_if<membership::Hello>(&*message)) {
    hello->newest_protocol = from.newest_protocol;
  }
  membership_.receive(from.peer_address, *message, local_time());
  if (std::holds_alternative<membership::Gossip>(*message)) {
    gossip_.received(peer::kFrameHeaderBytes + payload.size());
    // after_step() examines every member, so one tick runs it for all gossip that has arrived.
    timer_.start(0);
  } else {
    after_step();
  }
  return true;
}

void MembershipHost::link_changed(const membership::Address& address, bool is_up) {
  link_changes_.emplace_back(address, is_up);
  timer_.start(0);
}

void MembershipHost::apply_config() {
  membership_.set_read_quorum(context_.config->read_quorum, local_time());
  after_step();
}

void MembershipHost::change_ring(const membership::RingChange& change,
                                 membership::ChangeDone done) {
  membership_.changes().request(change, std::move(done), local_time());
  after_step();
}

void MembershipHost::edit_cluster_config(membership::ConfigEdit edit, membership::ChangeDone done) {
  membership_.changes().request_edit(std::move(edit), std::move(done), local_time());
  after_step();
}

void MembershipHost::once_known(uint64_t epoch, std::function<void()> done) {
  const uint64_t distance_us = membership_.farthest_us();
  const uint64_t timeout_us = uint64_t{context_.config->request_timeout_ms} * 1000 +
                              membership::kRoundTripsPerRequest * distance_us;
  channel_.surveys().ask({.topic = survey::Topic::kEpoch,
                          .body = codec::encode(epoch),
                          .deadline_us = io::Loop::mono_us() + timeout_us,
                          .repeat_us = kEpochRepeatUs + distance_us,
                          .backs_off = true},
                         [then = std::move(done)](const survey::Answers&, uint64_t) { then(); });
}

void MembershipHost::flush(membership::DatabaseChange change,
                           membership::FlushCoordinator::Done done) {
  change.has_local_quorums = context_.config->quorum_scope == QuorumScope::kLocal;
  membership_.request_flush(change, std::move(done), local_time());
  after_step();
}

void MembershipHost::clear_gossip() {
  membership_.clear_gossip();
  after_step();
  context_.log.notice("Cleared the gossip state of all members");
}

void MembershipHost::replicas_changed() {
  if (!context_.state.has_failed) {
    after_step();
  }
}

// Records one worker's progress in transferring partitions, and reports the combined progress to
// Membership. The node has finished only when all of its workers have.
void MembershipHost::report_replica_progress(uint8_t worker, membership::MemberProgress progress) {
  worker_progress_[worker] = std::move(progress);
  membership::MemberProgress sum = worker_progress_.front();
  for (size_t i = 1; i < worker_progress_.size(); ++i) {
    sum.add(worker_progress_[i]);
  }
  if (!context_.state.has_failed) {
    membership_.set_progress(std::move(sum), local_time());
    timer_.start(0);
  }
}

void MembershipHost::fetch_config_from(NodeId holder) {
  if (!context_.state.has_failed) {
    membership_.fetch_config_from(holder, local_time());
  }
}

membership::Address MembershipHost::announced(uint16_t announce_port, uint16_t port) const {
  return {names_.own_host(), announce_port != 0 ? announce_port : port};
}

membership::MembershipConfig MembershipHost::membership_config() const {
  membership::MembershipConfig config;
  config.name = context_.config->node_name;
  // Every member needs a client address of its own, even one that has only a Unix socket.
  const uint16_t port = context_.config->client_port();
  config.client_address = announced(context_.config->announce_port,
                                    port != 0 ? port : context_.config->effective_peer_port());
  config.peer_address =
      announced(context_.config->announce_peer_port, context_.config->effective_peer_port());
  config.zone = context_.config->zone;
  config.datacenter = context_.config->datacenter;
  config.weight = context_.config->weight;
  for (const membership::Address& seed : context_.config->seeds) {
    if (io::is_numeric(seed.host)) {
      config.seeds.push_back({seed.host, seed.port});
    }
  }
  config.bootstrap_expect = context_.config->bootstrap_expect;
  config.partition_count = context_.config->ring_partitions;
  config.replicas = context_.config->replicas;
  config.log_groups = context_.config->log_groups;
  config.read_quorum = context_.config->read_quorum;
  config.request_timeout_ms = context_.config->request_timeout_ms;
  config.auto_join = context_.config->auto_join;
  config.survey_id_seed = io::random_number();
  for (const Keyspace& keyspace : context_.config->keyspaces) {
    static_cast<void>(put_keyspace(config.keyspaces, keyspace));
  }
  for (const char* name : config::kQuorumDirectives) {
    config.cluster_settings.push_back(
        {name, config::find_directive(name)->value.print(*context_.config)});
  }
  return config;
}

void MembershipHost::update_hello() {
  channel_.links().set_hello(
      {membership_.self(),
       announced(context_.config->announce_peer_port, context_.config->effective_peer_port())});
  channel_.update_watchdog();
}

void MembershipHost::tick() {
  const uint64_t stalled_us = context_.shared.links_stalled_us;
  if (std::exchange(links_stalled_us_, stalled_us) != stalled_us) {
    // The answers to probes may not have been read yet.
    for (const membership::Member& member : channel_.cluster_config()->members) {
      note_busy(member.id);
    }
  }
  membership_.tick(local_time());
  after_step();
}

// Runs after each call into the Membership state machine. It passes queued link events to
// Membership, publishes the new state and schedules the next tick.
void MembershipHost::after_step() {
  while (!link_changes_.empty()) {
    for (const auto& [address, is_up] : std::exchange(link_changes_, {})) {
      if (is_up) {
        membership_.link_up(address, local_time());
      } else {
        membership_.link_down(address, local_time());
      }
    }
  }
  if (context_.state.has_failed) {
    return;
  }
  if (channel_.self_id() == 0 && membership_.self() != 0) {
    update_hello();
  }
  const membership::ClockSetting& clock = membership_.clock_setting();
  context_.shared.clock_offset_ms.store(clock.offset_ms, std::memory_order_relaxed);
  context_.shared.clock_base_ms.store(clock.base_ms, std::memory_order_relaxed);
  context_.shared.clock_error_ms.store(membership_.clock_error_ms(), std::memory_order_relaxed);
  if (channel_.cluster_config() != nullptr) {
    listener_.membership_stepped();
  }
  const uint64_t now_us = io::Loop::mono_us();
  gossip_.sample(now_us);
  if (now_us > links_swept_us_ + kLinkSweepUs) {
    links_swept_us_ = now_us;
    channel_.links().forget_unused();
  }
  const uint64_t deadline_us = membership_.next_deadline_us();
  if (deadline_us == membership::Liveness::kNever) {
    timer_.stop();
  } else {
    timer_.start(deadline_us > now_us ? (deadline_us - now_us) / 1000 + 1 : 0);
  }
}

void MembershipHost::send(const membership::Address& to,
                          const membership::MembershipMessage& message) {
  std::string payload;
  std::string frame;
  peer::encode_membership(message, &payload);
  peer::encode_frame(peer::FrameKind::kMembership, {}, payload, &frame);
  if (std::holds_alternative<membership::Gossip>(message)) {
    gossip_.sent(frame.size());
  }
  channel_.links().send(to, frame);
}

void MembershipHost::persist(const membership::NodeRecord& record, Synced synced) {
  std::string bytes;
  peer::encode_node_record(record, &bytes);
  record_writer_.save(std::move(bytes), [this, then = std::move(synced)] {
    then(local_time());
    after_step();
  });
}

void MembershipHost::installed(std::shared_ptr<const membership::ClusterConfig> cluster,
                               NodeId self, bool replicas_bootstrapping) {
  const auto before = channel_.cluster_config();
  channel_.set_cluster(std::move(cluster), self);
  update_hello();
  listener_.cluster_changed(before.get(), replicas_bootstrapping);
}

// Finds the highest write timestamp on any worker and passes it to Membership. The query goes
// through the workers' mailboxes, so each worker first installs any cluster configuration that was
// sent to it earlier.
void MembershipHost::collect_stamp(const std::vector<NodeId>& absent, StampCollected done) {
  context_.workers.gather<Stamp>(
      [absent](worker::Worker& worker, const auto& answer) {
        const std::optional<Stamp> highest =
            worker.driver() != nullptr
                ? worker.driver()->shard().highest_stamp(absent, worker.state().refresh_now())
                : std::optional<Stamp>(0);
        worker.hub().watch_audit().run();
        answer(highest && worker.hub().watch_audit().is_idle() ? *highest
                                                               : membership::kUnsettledStamp);
      },
      [this, then = std::move(done)](const std::vector<Stamp>& stamps) {
        then(std::ranges::max(stamps), local_time());
        after_step();
      });
}

}  // namespace kindred::node
