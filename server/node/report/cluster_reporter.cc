#include "server/node/report/cluster_reporter.h"

#include <utility>

#include "replication/base/fields.h"
#include "server/report/report_reply.h"
#include "server/worker/settings.h"

namespace kindred::node {

namespace {

constexpr uint64_t kReportLifetimeUs = 500'000;

}  // namespace

void ClusterReporter::answer(const Request& request) {
  if (is_report_current()) {
    return reply(request);
  }
  waiting_.push_back(request);
  if (waiting_.size() == 1) {
    queries_.survey(peer::SurveyTopic::kStatus, "",
                    std::bind_front(&ClusterReporter::surveyed, this));
  }
}

bool ClusterReporter::is_report_current() const {
  return report_ != nullptr && io::Loop::mono_us() < reported_us_ + kReportLifetimeUs &&
         reported_view_ == health_.local();
}

void ClusterReporter::surveyed(const session::SurveyResult& result) {
  report_ = std::make_unique<report::ClusterReport>(observe(result), report_.get());
  reported_us_ = io::Loop::mono_us();
  reported_view_ = health_.local();
  replies_.clear();
  for (const Request& request : std::exchange(waiting_, {})) {
    reply(request);
  }
}

report::Observation ClusterReporter::observe(const session::SurveyResult& result) const {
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
  for (const membership::MemberView& member : membership_.others()) {
    if (member.answered_us != 0) {
      seen.silent_ms[member.id] = (now.mono_us - member.answered_us) / 1000;
    }
  }
  for (const session::SurveyAnswer& answer : result.answers) {
    // A node whose answer is malformed is reported as unresponsive.
    if (auto decoded = codec::decode<report::NodeReport>(answer.bytes)) {
      seen.answers[answer.node] = std::move(*decoded);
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
