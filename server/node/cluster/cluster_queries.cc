#include "server/node/cluster/cluster_queries.h"

#include <string>
#include <utility>
#include <variant>
#include "server/io/random_number.h"
#include "server/report/field_codec.h"
#include "server/worker/rankings.h"

namespace kindred::node {
namespace {

constexpr uint64_t kQueryCheckMs = 50;
constexpr uint64_t kRecountWaitUs = 500'000;

}  // namespace

ClusterQueries::ClusterQueries(const NodeContext& context, ControlChannel& channel,
                               ViewPublisher& views, Backups& backups)
    : context_(context),
      channel_(channel),
      views_(views),
      backups_(backups),
      surveys_(channel, io::random_number()) {
  surveys_.serve(peer::SurveyTopic::kColocation,
                 [this](std::string_view, const Surveys::Respond& respond) {
                   respond(report::encode(context_.shared.sessions.advisor.patterns()));
                 });
  surveys_.serve(peer::SurveyTopic::kLoad,
                 std::bind_front(worker::answer_load_query, std::ref(context.workers)));
}

void ClusterQueries::count_keys(worker::Requester requester, DatabaseId database) {
  start_timer();
  const uint32_t partitions =
      channel_.cluster_config() != nullptr ? channel_.cluster_config()->ring.partition_count() : 0;
  worker::ShardDriver* driver = context_.workers.main().driver();
  std::vector<uint8_t> quorums;
  if (driver != nullptr) {
    quorums = driver->shard().scan_quorums(database);
  }
  quorums.resize(partitions, 1);  // The shard may not have heard of new partitions yet.
  key_counts_.begin(requester, database, std::move(quorums), context_.config->request_timeout_ms,
                    io::Loop::mono_us());
}

void ClusterQueries::survey(peer::SurveyTopic topic, std::string request, Surveys::Done done,
                            uint64_t timeout_ms) {
  start_timer();
  surveys_.ask(topic, std::move(request), timeout_ms * 1000, io::Loop::mono_us(), std::move(done));
}

void ClusterQueries::backup(const session::BackupRequest& request, Backups::Done done) {
  backups_.begin(request.name, std::move(done));
}

void ClusterQueries::receive(const peer::LinkHello& from, const peer::ControlMessage& message) {
  const auto reply = [this, node = from.node](const peer::ControlMessage& answer) {
    channel_.send_frame(node, peer::control_frame(channel_.origin(), answer));
  };
  if (const auto* count = std::get_if<peer::CountKeys>(&message)) {
    count_own_keys(count->database, count->partitions,
                   [reply, id = count->id](std::optional<uint64_t> keys) {
                     reply(peer::CountKeysReply{id, keys.value_or(0), !keys});
                   });
  } else if (const auto* total = std::get_if<peer::CountKeysReply>(&message)) {
    key_counts_.answered(total->id, total->is_counting ? std::nullopt : std::optional(total->keys));
  } else if (const auto* request = std::get_if<peer::SurveyRequest>(&message)) {
    surveys_.receive(from.node, *request);
  } else if (const auto* answer = std::get_if<peer::SurveyReply>(&message)) {
    surveys_.receive(from.node, *answer);
  } else if (const auto* step = std::get_if<snapshot::BackupMessage>(&message)) {
    backups_.receive(from.node, *step);
  }
}

// Counts the local live keys in `partitions`, then calls `done` asynchronously on the main thread.
void ClusterQueries::count_own_keys(DatabaseId database, const std::vector<uint16_t>& partitions,
                                    const std::function<void(std::optional<uint64_t>)>& done) {
  context_.workers.gather<std::optional<uint64_t>>(
      [database, partitions](worker::Worker& worker, const auto& answer) {
        worker::ShardDriver* driver = worker.driver();
        answer(driver != nullptr ? driver->shard().replicas().count_live_keys(
                                       database, partitions, worker.state().now.cluster_ms)
                                 : std::nullopt);
      },
      [done](const std::vector<std::optional<uint64_t>>& counts) {
        uint64_t sum = 0;
        for (const std::optional<uint64_t>& keys : counts) {
          if (!keys) {
            return done(std::nullopt);
          }
          sum += *keys;
        }
        done(sum);
      });
}

// Restarting a running timer would let a stream of new queries postpone the timeouts of old ones.
void ClusterQueries::start_timer() {
  if (!timer_.active()) {
    timer_.start(kQueryCheckMs, kQueryCheckMs);
  }
}

void ClusterQueries::expire_queries() {
  const uint64_t now_us = io::Loop::mono_us();
  // The recount after a key migration can take minutes, so DBSIZE soon gives up and scans instead.
  const auto& cluster = channel_.cluster_config();
  const bool may_recount = cluster != nullptr && cluster->placement() != 0;
  key_counts_.tick(now_us, may_recount ? kRecountWaitUs : KeyCounts::kCountingWaitUs);
  surveys_.tick(now_us);
  if (key_counts_.idle() && surveys_.idle()) {
    timer_.stop();
  }
}

void ClusterQueries::ask_count(NodeId holder, uint64_t query, DatabaseId database,
                               std::vector<uint16_t> partitions) {
  if (holder == channel_.self_id()) {
    count_own_keys(database, partitions, [this, query](std::optional<uint64_t> keys) {
      key_counts_.answered(query, keys);
    });
    return;
  }
  const std::string frame = peer::control_frame(
      channel_.origin(), peer::CountKeys{query, std::move(partitions), database});
  channel_.send_frame(holder, frame);
}

}  // namespace kindred::node
