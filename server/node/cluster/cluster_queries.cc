#include "server/node/cluster/cluster_queries.h"

#include <string>
#include <utility>
#include <variant>
#include "replication/base/fields.h"
#include "server/io/random_number.h"
#include "server/worker/reports.h"

namespace kindred::node {
namespace {

constexpr uint64_t kQueryCheckMs = 50;
constexpr uint64_t kRecountWaitUs = 500'000;

/// Its answer is the number of live keys, or nothing if the node has not counted them yet.
struct KeyCountRequest {
  DatabaseId database = 0;
  std::vector<uint16_t> partitions;

  static void fields(auto& io, auto& self) { io(self.database, self.partitions); }
};
using KeyCountAnswer = std::optional<uint64_t>;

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
                   respond(codec::encode(context_.shared.sessions.advisor.patterns()));
                 });
  surveys_.serve(peer::SurveyTopic::kKeyCount,
                 std::bind_front(&ClusterQueries::count_own_keys, this));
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
  if (const auto* request = std::get_if<peer::SurveyRequest>(&message)) {
    surveys_.receive(from.node, *request);
  } else if (const auto* answer = std::get_if<peer::SurveyReply>(&message)) {
    surveys_.receive(from.node, *answer);
  } else if (const auto* step = std::get_if<snapshot::BackupMessage>(&message)) {
    backups_.receive(from.node, *step);
  }
}

void ClusterQueries::count_own_keys(std::string_view request, const Surveys::Respond& respond) {
  const auto asked = codec::decode<KeyCountRequest>(request);
  if (!asked) {
    return;
  }
  context_.workers.gather<KeyCountAnswer>(
      [asked](worker::Worker& worker, const auto& answer) {
        worker::ShardDriver* driver = worker.driver();
        answer(driver != nullptr
                   ? driver->shard().replicas().count_live_keys(asked->database, asked->partitions,
                                                                worker.state().now.cluster_ms)
                   : std::nullopt);
      },
      [respond](const std::vector<KeyCountAnswer>& counts) {
        KeyCountAnswer sum = 0;
        for (const KeyCountAnswer& keys : counts) {
          sum = sum && keys ? std::optional(*sum + *keys) : std::nullopt;
        }
        respond(codec::encode(sum));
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
  // If no answer arrives, KeyCounts turns to another replica or fails.
  const auto done = [this, query](const session::SurveyResult& result) {
    for (const session::SurveyAnswer& answer : result.answers) {
      if (const auto keys = codec::decode<KeyCountAnswer>(answer.bytes)) {
        key_counts_.answered(query, *keys);
      }
    }
  };
  surveys_.ask(
      peer::SurveyTopic::kKeyCount, codec::encode(KeyCountRequest{database, std::move(partitions)}),
      uint64_t{context_.config->request_timeout_ms} * 1000, io::Loop::mono_us(), done, holder);
}

}  // namespace kindred::node
