#include "server/node/report/cluster_reporter.h"

#include <utility>

#include "replication/base/fields.h"
#include "server/node/cluster/key_counts.h"
#include "server/report/cluster_report.h"
#include "server/worker/settings.h"

namespace kindred::node {

namespace {

constexpr uint64_t kReportLifetimeUs = 500'000;
constexpr uint64_t kReportSurveyUs = 1'000'000;
constexpr uint64_t kCountingWaitUs = 60'000'000;
constexpr uint64_t kRecountWaitUs = 500'000;

}  // namespace

void ClusterReporter::ask_all(worker::Requester requester, survey::Topic topic, std::string body) {
  const auto name_nodes = [this, requester](survey::Answers answers, uint64_t /*now_us*/) {
    session::SurveyResult result;
    if (const auto cluster = membership_.cluster_config()) {
      for (const membership::Member& member : cluster->members) {
        if (answers.contains(member.id)) {
          result.answers.push_back({member.name, std::move(answers.at(member.id))});
        } else {
          result.missing.push_back(member.name);
        }
      }
    } else if (!answers.empty()) {
      result.answers.push_back({"", std::move(answers.begin()->second)});
    }
    context_.workers.reply(requester, &session::SessionHub::survey_done, std::move(result));
  };
  surveys_.ask({.topic = topic,
                .body = std::move(body),
                .deadline_us = io::Loop::mono_us() + kReportSurveyUs},
               name_nodes);
}

void ClusterReporter::count_keys(DatabaseId database,
                                 std::function<void(const Result<uint64_t>&)> done) {
  const auto cluster = membership_.cluster_config();
  worker::ShardDriver* driver = context_.workers.main().driver();
  std::vector<uint8_t> quorums;
  if (driver != nullptr) {
    quorums = driver->shard().scan_quorums(database);
  }
  // The shard may not have heard of new partitions yet.
  quorums.resize(cluster != nullptr ? cluster->ring.partition_count() : 0, 1);
  // The recount after a key migration can take minutes, so DBSIZE soon gives up and scans instead.
  const bool may_recount = cluster != nullptr && cluster->placement() != 0;
  count_cluster_keys(
      surveys_,
      {database, std::move(quorums), std::bind_front(&ViewPublisher::reachable_replicas, &views_),
       context_.config->request_timeout_ms, may_recount ? kRecountWaitUs : kCountingWaitUs},
      io::Loop::mono_us(), std::move(done));
}

void ClusterReporter::answer(const Request& request) {
  if (is_report_current()) {
    return reply(request);
  }
  waiting_.push_back(request);
  if (waiting_.size() == 1) {
    surveys_.ask(
        {.topic = survey::Topic::kStatus, .deadline_us = io::Loop::mono_us() + kReportSurveyUs},
        std::bind_front(&ClusterReporter::surveyed, this));
  }
}

bool ClusterReporter::is_report_current() const {
  return report_ != nullptr && io::Loop::mono_us() < reported_us_ + kReportLifetimeUs &&
         reported_view_ == health_.local();
}

void ClusterReporter::surveyed(const survey::Answers& answers, uint64_t now_us) {
  report_ = std::make_unique<report::ClusterReport>(observe(answers), report_.get());
  reported_us_ = now_us;
  reported_view_ = health_.local();
  replies_.clear();
  for (const Request& request : std::exchange(waiting_, {})) {
    reply(request);
  }
}

report::Observation ClusterReporter::observe(const survey::Answers& answers) const {
  const Now now = context_.workers.main().state().refresh_now();
  report::Observation seen;
  seen.cluster = health_.local().cluster;
  seen.self = health_.local().self;
  seen.own_name = membership_.record().name;
  seen.time_ms = now.cluster_ms;
  seen.quorum = worker::quorum_defaults(*context_.config);
  if (seen.cluster == nullptr) {
    seen.why_not_member = membership_.waiting_reason();
    return seen;
  }
  if (membership_.members_up() != 0 && !membership_.voters().has_majority()) {
    seen.why_no_majority = membership_.voters().advice();
  }
  for (const membership::Member& member : seen.cluster->members) {
    if (std::string why = membership_.voters().why_replacement_waits(member); !why.empty()) {
      seen.waiting_replacements[member.name] = std::move(why);
    }
  }
  seen.live = health_.reports();
  seen.tls = tls_.live();
  seen.link_mismatch = tls_.link_mismatch();
  for (const membership::MemberView& member : membership_.others()) {
    if (member.answered_us != 0) {
      seen.silent_ms[member.id] = (now.mono_us - member.answered_us) / 1000;
    }
  }
  for (const auto& [node, bytes] : answers) {
    // A node whose answer is malformed is reported as unresponsive.
    if (auto decoded = codec::decode<report::NodeReport>(bytes)) {
      seen.answers[node] = std::move(*decoded);
    }
  }
  return seen;
}

void ClusterReporter::reply(const Request& request) {
  std::string& encoded = replies_[{request.version, request.with_partitions}];
  if (encoded.empty()) {
    resp::ReplyWriter writer(request.version);
    report::write_report(writer, *report_, request.with_partitions);
    encoded = writer.view();
  }
  context_.workers.reply(request.requester, &session::SessionHub::text_done, encoded);
}

}  // namespace kindred::node
