#include "server/node/cluster/cluster_queries.h"

#include <numeric>
#include <string>
#include <utility>
#include <variant>

namespace kindred::node {
namespace {

constexpr uint64_t kQueryCheckMs = 50;

}  // namespace

void ClusterQueries::count_keys(worker::Requester requester, DatabaseId database) {
  timer_.start(kQueryCheckMs, kQueryCheckMs);
  const uint32_t partitions =
      channel_.cluster_config() != nullptr ? channel_.cluster_config()->ring.partition_count() : 0;
  key_counts_.begin(requester, database, partitions, context_.config->request_timeout_ms,
                    io::Loop::mono_us());
}

void ClusterQueries::name_actors(worker::Requester requester, std::vector<ActorId> actors) {
  const uint64_t id = ++last_query_id_;
  const uint64_t deadline_us =
      io::Loop::mono_us() + uint64_t{context_.config->request_timeout_ms} * 1000;
  timer_.start(kQueryCheckMs, kQueryCheckMs);
  const auto done = [this, requester](const std::vector<std::string>& names) {
    context_.workers.reply(requester, &session::ServiceClient::keys_done, names);
    stop_idle_timer();
  };
  actor_names_.begin(id, actors, deadline_us, done);
  find_own_actors(actors, [this, id](const std::vector<ActorId>& own) {
    actor_names_.add_result(id, channel_.self_id(), own);
  });
}

void ClusterQueries::backup(const session::BackupRequest& request, Backups::Done done) {
  backups_.begin(request.name, std::move(done));
}

void ClusterQueries::receive(const peer::LinkHello& from, const peer::ControlMessage& message) {
  const auto reply = [this, node = from.node](const peer::ControlMessage& answer) {
    channel_.send_frame(node, peer::control_frame(channel_.origin(), answer));
  };
  if (const auto* count = std::get_if<peer::CountKeys>(&message)) {
    count_own_keys(count->database, count->partitions, [reply, id = count->id](uint64_t keys) {
      reply(peer::CountKeysReply{id, keys});
    });
  } else if (const auto* total = std::get_if<peer::CountKeysReply>(&message)) {
    key_counts_.answered(total->id, total->keys);
  } else if (const auto* lookup = std::get_if<peer::ActorsRequest>(&message)) {
    find_own_actors(lookup->actors, [reply, id = lookup->id](const std::vector<ActorId>& own) {
      reply(peer::ActorsReply{id, own});
    });
  } else if (const auto* actors = std::get_if<peer::ActorsReply>(&message)) {
    actor_names_.add_result(actors->id, from.node, actors->own);
  } else if (const auto* step = std::get_if<snapshot::BackupMessage>(&message)) {
    backups_.receive(from.node, *step);
  }
}

// Counts the local live keys in `partitions`, then calls `done` asynchronously on the main thread.
void ClusterQueries::count_own_keys(DatabaseId database, const std::vector<uint16_t>& partitions,
                                    const std::function<void(uint64_t)>& done) {
  context_.workers.gather<uint64_t>(
      [database, partitions](worker::Worker& worker, const auto& answer) {
        worker::ShardDriver* driver = worker.driver();
        answer(driver != nullptr ? driver->count_live_keys(database, partitions) : 0);
      },
      [done](const std::vector<uint64_t>& counts) {
        done(std::reduce(counts.begin(), counts.end()));
      });
}

// Finds which of the writer IDs in `actors` are used by this node's replicas, and passes them to
// `done` asynchronously on this thread.
void ClusterQueries::find_own_actors(const std::vector<ActorId>& actors,
                                     const std::function<void(const std::vector<ActorId>&)>& done) {
  using Actors = std::vector<ActorId>;
  context_.workers.gather<Actors>(
      [actors](worker::Worker& worker, const auto& answer) {
        answer(worker.driver() != nullptr ? worker.driver()->own_actors(actors) : Actors());
      },
      [done](const std::vector<Actors>& parts) {
        Actors own;
        for (const Actors& part : parts) {
          own.insert(own.end(), part.begin(), part.end());
        }
        done(own);
      });
}

void ClusterQueries::expire_queries() {
  const uint64_t now_us = io::Loop::mono_us();
  key_counts_.tick(now_us);
  actor_names_.expire(now_us);
  stop_idle_timer();
}

void ClusterQueries::stop_idle_timer() {
  if (key_counts_.idle() && actor_names_.idle()) {
    timer_.stop();
  }
}

void ClusterQueries::ask_count(NodeId holder, uint64_t query, DatabaseId database,
                               std::vector<uint16_t> partitions) {
  if (holder == channel_.self_id()) {
    count_own_keys(database, partitions,
                   [this, query](uint64_t keys) { key_counts_.answered(query, keys); });
    return;
  }
  const std::string frame = peer::control_frame(
      channel_.origin(), peer::CountKeys{query, std::move(partitions), database});
  channel_.send_frame(holder, frame);
}

}  // namespace kindred::node
