// Commands that span workers or nodes (DBSIZE, INFO, DCONTEXT, FLUSHALL), and the routing of peer
// messages to workers.
#include <algorithm>

#include "protocol/peer/frame.h"
#include "replication/ring/ring.h"
#include "server/config/directives.h"
#include "server/config/value_text.h"
#include "server/node/boot.h"
#include "server/node/node.h"

namespace kindred {

namespace {

constexpr uint64_t kQueryCheckMs = 50;

/// Returns the worker that must handle a message. Requests go to the worker of their partition.
/// Replies carry the index of the requesting shard in their ID.
template <typename WorkerOf>
uint8_t receiver_of(const Message& message, const WorkerOf& worker_of) {
  return std::visit(
      [&worker_of](const auto& content) -> uint8_t {
        using Content = std::decay_t<decltype(content)>;
        if constexpr (std::is_same_v<Content, Replicate> || std::is_same_v<Content, Fetch> ||
                      std::is_same_v<Content, Await> || std::is_same_v<Content, DifferenceFetch>) {
          return worker_of(content.key.partition);
        } else if constexpr (std::is_same_v<Content, Forward>) {
          return worker_of(content.operation->key.partition);
        } else if constexpr (std::is_same_v<Content, FetchRange> ||
                             std::is_same_v<Content, TreeFetch> ||
                             std::is_same_v<Content, KeyDigestsFetch> ||
                             std::is_same_v<Content, RoundCall> ||
                             std::is_same_v<Content, LeaderMessage>) {
          return worker_of(content.partition);
        } else {
          return TableId::shard_of(content.id);
        }
      },
      message);
}

}  // namespace

void Node::send_frame(NodeId to, std::string_view frame) {
  const auto address = peer_addresses_.find(to);
  if (address != peer_addresses_.end()) {
    links_->send(address->second, frame);
  }
}

void Node::send_large(NodeId to, LargeFrame frame) {
  const auto address = peer_addresses_.find(to);
  if (address != peer_addresses_.end()) {
    links_->send_large(address->second, std::move(frame));
  }
}

void Node::send_progress_notice(NodeId waits, MessageId id) {
  send_frame(waits, control_frame(origin(), ProgressNotice{id}));
}

// Records that work on a key's large record is progressing, so that requests waiting for the key do
// not time out. All peers are notified, because any of them may have such a request.
void Node::note_key_progress(uint64_t key_hash) {
  if (key_hash == 0 || !shared_.transfers.key_moved(key_hash, Loop::mono_us()) || !is_running_) {
    return;
  }
  workers_.front()->post_job([this, key_hash] {
    for (const auto& [peer, address] : peer_addresses_) {
      send_progress_notice(peer, key_hash);
    }
  });
}

// Splits a peer's data frame into one frame per destination worker.
void Node::route_data(NodeId from, const Frame& frame) {
  if (!router_) {
    return;
  }
  const auto hand_over = [&](size_t worker) {
    if (routed_[worker].message_count() > 0) {
      std::string bytes(routed_[worker].finish(frame.header.origin));
      routed_[worker].clear();
      workers_.front()->send_to(static_cast<uint8_t>(worker), InboundFrame{from, std::move(bytes)});
    }
  };
  ShardDriver* own = workers_.front()->driver();
  if (own != nullptr && own->partitions().layers() > 1) {
    // Messages for worker 0 are not decoded a second time, so their keys need exact partition
    // numbers here. That requires the full partition map if some keyspaces have partitions of their
    // own.
    router_->set_partitions(own->partitions());
  }
  router_->start(frame);
  workers_.front()->refresh_now();
  const auto worker_of = [this](uint16_t partition) { return this->worker_of(partition); };
  while (const Message* message = router_->next()) {
    const uint8_t receiver = receiver_of(*message, worker_of);
    if (receiver == 0 && own != nullptr) {
      own->receive(from, *message);
    } else if (receiver != 0 && receiver < worker_count_ && !routed_[receiver].append(*message)) {
      hand_over(receiver);
      static_cast<void>(routed_[receiver].append(*message));
    }
  }
  for (size_t worker = 1; worker < workers_.size(); ++worker) {
    hand_over(worker);
  }
}

// A large frame holds a single message, so it is passed to its worker without copying.
bool Node::large_frame_arrived(const LinkHello& from, const Frame& frame,
                               const boost::intrusive_ptr<ByteBlock>& assembled) {
  if (frame.header.kind != FrameKind::kData || document_ == nullptr || installs_missing_ > 0) {
    return frame_arrived(from, frame);
  }
  uint8_t receiver = 0;
  if (router_) {
    if (ShardDriver* own = workers_.front()->driver(); own != nullptr) {
      router_->set_partitions(own->partitions());
    }
    router_->start(frame);
    const Message* message = router_->next();
    if (message == nullptr || frame.header.message_count != 1) {
      return frame_arrived(from, frame);
    }
    receiver = receiver_of(*message, [this](uint16_t partition) { return worker_of(partition); });
    router_->release();
  }
  if (receiver == 0) {
    workers_.front()->receive_large(from.node, frame, assembled);
  } else if (receiver < worker_count_) {
    workers_.front()->send_to(receiver, InboundLargeFrame{from.node, assembled});
  }
  return true;
}

FrameOrigin Node::origin() const {
  return document_ == nullptr ? FrameOrigin{}
                              : FrameOrigin{document_->cluster_id, document_->generation};
}

void Node::flush(Requester requester, DatabaseSet databases) {
  const FlushToken token = ++last_query_id_;
  flushes_[token] = requester;
  membership_->request_flush(token, local_time(), databases);
  after_membership_step();
}

void Node::flush_done(FlushToken token, std::string_view error) {
  const auto found = flushes_.find(token);
  if (found == flushes_.end()) {
    return;
  }
  Worker& worker = *workers_[found->second.worker];
  worker.post_job([&worker, token = found->second.token, text = std::string(error)] {
    worker.hub().status_done(token, std::string(text));
  });
  flushes_.erase(found);
}

void Node::count_keys(Requester requester, DatabaseId database) {
  query_timer_->start(kQueryCheckMs, kQueryCheckMs);
  const uint32_t partitions = document_ != nullptr ? document_->ring.partition_count() : 0;
  key_counts_.begin(requester, database, partitions, config_->request_timeout_ms, Loop::mono_us());
}

// Returns the live nodes that store the partition. Nodes that are still copying their data come
// last, because their key counts may be incomplete. So do drained nodes.
std::vector<NodeId> Node::reachable_replicas(uint16_t partition) {
  const LiveMembers members = live_members();
  const std::span<const NodeId> owners = document_->serving_replicas(partition);
  std::vector<NodeId> in_reach;
  for (const std::vector<NodeId>* wanted : {&members.whole, &members.live}) {
    for (const NodeId owner : owners) {
      const bool is_new = std::find(in_reach.begin(), in_reach.end(), owner) == in_reach.end();
      if (is_new && std::find(wanted->begin(), wanted->end(), owner) != wanted->end()) {
        in_reach.push_back(owner);
      }
    }
  }
  return in_reach;
}

bool Node::is_node_reachable(NodeId node) {
  const std::vector<NodeId> live = live_members().live;
  return std::find(live.begin(), live.end(), node) != live.end();
}

void Node::ask_count(NodeId holder, uint64_t question, DatabaseId database,
                     std::vector<uint16_t> partitions) {
  if (holder == self_) {
    count_own_keys(database, partitions,
                   [this, question](uint64_t keys) { key_counts_.answered(question, keys); });
    return;
  }
  std::string frame;
  encode_frame(FrameKind::kControl, origin(),
               encode_control(CountKeys{question, std::move(partitions), database}), &frame);
  send_frame(holder, frame);
}

void Node::counted(Requester requester, uint64_t keys) {
  Worker& worker = *workers_[requester.worker];
  worker.post_job(
      [&worker, token = requester.token, keys] { worker.hub().number_done(token, keys); });
}

void Node::count_failed(Requester requester, std::string_view error) {
  Worker& worker = *workers_[requester.worker];
  worker.post_job([&worker, token = requester.token, text = std::string(error)] {
    worker.hub().status_done(token, std::string(text));
  });
}

// Counts the local live keys in `partitions`, then calls `done` asynchronously on this thread.
void Node::count_own_keys(DatabaseId database, const std::vector<uint16_t>& partitions,
                          const std::function<void(uint64_t)>& done) {
  struct Sum {
    size_t missing;
    uint64_t keys = 0;
  };
  const auto sum = std::make_shared<Sum>(Sum{workers_.size()});
  post_to_all([this, database, partitions, sum, done](Worker& worker) {
    const uint64_t keys =
        worker.driver() != nullptr ? worker.driver()->count_live_keys(database, partitions) : 0;
    workers_.front()->post_job([sum, done, keys] {
      sum->keys += keys;
      if (--sum->missing == 0) {
        done(sum->keys);
      }
    });
  });
}

void Node::expire_queries() {
  const uint64_t now_us = Loop::mono_us();
  key_counts_.tick(now_us);
  expire_actor_queries(now_us);
  expire_backups(now_us);
  stop_idle_timer();
}

void Node::stop_idle_timer() {
  if (key_counts_.idle() && actor_queries_.empty() && backup_queries_.empty()) {
    query_timer_->stop();
  }
}

void Node::name_actors(Requester requester, std::vector<ActorId> actors) {
  const uint64_t id = ++last_query_id_;
  std::vector<NodeId> peers;
  for (const MemberStatus& status : shared_.member_statuses()) {
    if (status.up && status.id != self_) {
      peers.push_back(status.id);
    }
  }
  ActorQuery& question = actor_queries_[id];
  question.requester = requester;
  question.actors = std::move(actors);
  question.names.resize(question.actors.size());
  question.answers_missing = peers.size() + 1;
  question.deadline_us = Loop::mono_us() + uint64_t{config_->request_timeout_ms} * 1000;
  query_timer_->start(kQueryCheckMs, kQueryCheckMs);
  std::string frame;
  encode_frame(FrameKind::kControl, origin(), encode_control(ActorsRequest{id, question.actors}),
               &frame);
  for (const NodeId peer : peers) {
    send_frame(peer, frame);
  }
  find_own_actors(question.actors,
                  [this, id](const std::vector<ActorId>& own) { add_actors(id, self_, own); });
}

// Finds which of the writer IDs in `actors` are used by this node's replicas, and passes them to
// `done` asynchronously on this thread.
void Node::find_own_actors(const std::vector<ActorId>& actors,
                           const std::function<void(const std::vector<ActorId>&)>& done) {
  struct Found {
    size_t missing;
    std::vector<ActorId> own;
  };
  const auto found = std::make_shared<Found>(Found{workers_.size(), {}});
  post_to_all([this, actors, found, done](Worker& worker) {
    const std::vector<ActorId> own =
        worker.driver() != nullptr ? worker.driver()->own_actors(actors) : std::vector<ActorId>();
    workers_.front()->post_job([found, done, own] {
      found->own.insert(found->own.end(), own.begin(), own.end());
      if (--found->missing == 0) {
        done(found->own);
      }
    });
  });
}

void Node::add_actors(uint64_t id, NodeId node, const std::vector<ActorId>& own) {
  const auto found = actor_queries_.find(id);
  if (found == actor_queries_.end()) {
    return;
  }
  ActorQuery& question = found->second;
  const Member* member = document_ != nullptr ? document_->find_member(node) : nullptr;
  for (size_t i = 0; i < question.actors.size() && member != nullptr; ++i) {
    if (std::find(own.begin(), own.end(), question.actors[i]) != own.end()) {
      question.names[i] = member->name;
    }
  }
  if (--question.answers_missing > 0) {
    return;
  }
  Worker& worker = *workers_[question.requester.worker];
  worker.post_job([&worker, token = question.requester.token, names = question.names] {
    worker.hub().keys_done(token, std::vector<std::string>(names));
  });
  actor_queries_.erase(found);
  stop_idle_timer();
}

// Completes the DCONTEXT queries that have timed out while mapping actors (writer IDs) to node
// names. Actors that no node has claimed get empty names.
void Node::expire_actor_queries(uint64_t now_us) {
  std::vector<uint64_t> late;
  for (auto& [id, question] : actor_queries_) {
    if (question.deadline_us <= now_us) {
      question.answers_missing = 1;
      late.push_back(id);
    }
  }
  for (const uint64_t id : late) {
    add_actors(id, 0, {});
  }
}

void Node::answer_control(const LinkHello& from, const ControlMessage& message) {
  if (std::holds_alternative<DrainNotice>(message)) {
    receive_drain_notice(from.node);
    return;
  }
  if (answer_scripts(from, message) || answer_libraries(from, message)) {
    return;
  }
  if (const auto* work = std::get_if<ProgressNotice>(&message)) {
    shared_.transfers.moved(work->id, Loop::mono_us());
    shared_.transfers.moved(LargeRecordPorts::kAnyKey, Loop::mono_us());
    return;
  }
  if (const auto* reply = std::get_if<CountKeysReply>(&message)) {
    key_counts_.answered(reply->id, reply->keys);
    return;
  }
  if (const auto* actors = std::get_if<ActorsReply>(&message)) {
    add_actors(actors->id, from.node, actors->own);
    return;
  }
  if (const auto* asked = std::get_if<MakeBackup>(&message)) {
    return answer_backup(from, *asked);
  }
  if (const auto* made = std::get_if<BackupReply>(&message)) {
    return add_backup(made->id, from.node, made->error, made->directory);
  }
  if (const auto* asked = std::get_if<ActorsRequest>(&message)) {
    find_own_actors(asked->actors, [this, id = asked->id,
                                    address = from.peer_address](const std::vector<ActorId>& own) {
      std::string frame;
      encode_frame(FrameKind::kControl, origin(), encode_control(ActorsReply{id, own}), &frame);
      links_->send(address, frame);
    });
    return;
  }
  const CountKeys& question = std::get<CountKeys>(message);
  count_own_keys(question.database, question.partitions,
                 [this, id = question.id, address = from.peer_address](uint64_t keys) {
                   std::string frame;
                   encode_frame(FrameKind::kControl, origin(),
                                encode_control(CountKeysReply{id, keys}), &frame);
                   links_->send(address, frame);
                 });
}

void Node::report_info(Requester requester, std::vector<std::string> sections) {
  sum_worker_metrics([this, requester, sections](const WorkerMetrics& sum) {
    Worker& asking = *workers_[requester.worker];
    asking.post_job(
        [&asking, token = requester.token, text = info_text(metrics_snapshot(sum), sections)] {
          asking.hub().text_done(token, std::string(text));
        });
  });
}

// Adds up the metrics of all workers, then calls `done` asynchronously on this thread.
void Node::sum_worker_metrics(const std::function<void(const WorkerMetrics&)>& done) {
  struct Sum {
    size_t missing;
    WorkerMetrics metrics_snapshot;
  };
  const auto sum = std::make_shared<Sum>(Sum{workers_.size(), {}});
  post_to_all([this, sum, done](Worker& worker) {
    const auto taken = std::make_shared<WorkerMetrics>(worker.metrics_snapshot());
    workers_.front()->post_job([sum, taken, done] {
      sum->metrics_snapshot.add(*taken);
      if (--sum->missing == 0) {
        done(sum->metrics_snapshot);
      }
    });
  });
}

NodeMetrics Node::metrics_snapshot(const WorkerMetrics& sum) const {
  NodeMetrics metrics_snapshot;
  metrics_snapshot.sum = sum;
  metrics_snapshot.links = links_->metrics();
  metrics_snapshot.gossip = gossip_;
  metrics_snapshot.swim = membership_->gossip_metrics();
  metrics_snapshot.version = version_;
  metrics_snapshot.node_name = membership_->record().name;
  metrics_snapshot.engine = config_->storage_engine;
  metrics_snapshot.durability =
      durability_word(effective_durability(config_->durability, engine_capabilities_));
  metrics_snapshot.node_id = membership_->self();
  if (document_ != nullptr) {
    metrics_snapshot.cluster_id = document_->cluster_id;
    metrics_snapshot.ring_epoch = document_->epoch;
    metrics_snapshot.ring_hash = ring_hash(document_->ring);
    metrics_snapshot.members_up = membership_->members_up();
    metrics_snapshot.members_down = document_->members.size() - metrics_snapshot.members_up;
    const Member* holder = document_->find_member(sum.shard.reap_held_up_by);
    metrics_snapshot.reap_held_up_by = holder != nullptr ? holder->name : std::string();
  }
  metrics_snapshot.clock_error_ms = membership_->clock_error_ms();
  metrics_snapshot.clock_offset_ms = membership_->clock_offset_ms();
  metrics_snapshot.membership_rejected =
      membership_->metrics().foreign_messages + membership_->metrics().rejected_messages;
  metrics_snapshot.uptime_s = static_cast<uint64_t>(
      std::chrono::duration_cast<std::chrono::seconds>(std::chrono::steady_clock::now() - started_)
          .count());
  metrics_snapshot.startup_bytes = startup_bytes_;
  metrics_snapshot.config_file = config_->config_file;
  metrics_snapshot.unix_ms = Loop::unix_ms();
  metrics_snapshot.maxclients = config_->maxclients;
  const std::shared_ptr<const LibraryTable> libraries = libraries_->table();
  metrics_snapshot.scripts = scripts_->size();
  metrics_snapshot.functions = libraries->functions.size();
  metrics_snapshot.libraries = libraries->libraries.size();
  metrics_snapshot.client_bytes = shared_.sessions.client_memory.bytes();
  metrics_snapshot.client_bytes_max = workers_.front()->hub().settings().client_bytes_max;
  metrics_snapshot.rejected_connections = rejected_connections_;
  metrics_snapshot.inventory_damaged = inventory_damaged_ + salvaged_ranges_lost_;
  metrics_snapshot.storage_trouble = *std::max_element(troubles_.begin(), troubles_.end());
  metrics_snapshot.storage_error = fault_text_;
  metrics_snapshot.saves = saves_;
  if (saves_.begun_us != 0) {
    metrics_snapshot.save_runs_s = (Loop::mono_us() - saves_.begun_us) / 1'000'000;
  }
  metrics_snapshot.port = config_->client_port();
  metrics_snapshot.workers = worker_count_;
  metrics_snapshot.loading = !ready_;
  return metrics_snapshot;
}

}  // namespace kindred
