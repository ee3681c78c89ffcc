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

/// A scan of some hash slots reads all their layers, so it replaces the counts of them all.
session::KeyCount sum_of(const PartitionCounts& counts, const KeyPartitions& partitions) {
  session::KeyCount sum;
  for (PartitionIndex first = 0; first < partitions.slot_partitions(); ++first) {
    uint64_t keys = 0;
    bool is_counted = true;
    for (uint32_t layer = 0; layer < partitions.layers(); ++layer) {
      const std::optional<uint64_t>& count = counts[partitions.in_layer(first, layer)];
      keys += count.value_or(0);
      is_counted &= count.has_value();
    }
    if (is_counted) {
      sum.keys += keys;
    } else {
      sum.uncounted.emplace_back(partitions.slots_of(first).first, partitions.slots_of(first).last);
    }
  }
  return sum;
}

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

void ClusterReporter::count_keys(worker::Requester requester, DatabaseId database) {
  const auto reply = [this, requester](const session::KeyCount& count) {
    count.uncounted.empty()
        ? context_.workers.reply(requester, &session::SessionHub::number_done, count.keys)
        : context_.workers.reply(requester, &session::SessionHub::text_done, codec::encode(count));
  };
  worker::Worker& worker = context_.workers.main();
  if (worker.driver() == nullptr || worker.driver()->shard().replicas().size() == 0) {
    return reply({.uncounted = {{0, kSlotCount - 1}}});
  }
  const shard::Shard& shard = worker.driver()->shard();
  const auto add_up = [this, requester, reply, partitions = shard.cluster().partitions()](
                          const Result<PartitionCounts>& counts) {
    counts ? reply(sum_of(*counts, partitions))
           : context_.workers.reply_status(requester, make_error(counts.error()));
  };
  count_cluster_keys(surveys_,
                     {database, shard.cluster().epoch, shard.scan_quorums(database),
                      context_.config->request_timeout_ms, kCountingWaitUs},
                     io::Loop::mono_us(), add_up);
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
