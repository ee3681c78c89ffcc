// Implements RING REPORT, RING HISTORY and RING SLOWLOG, which speak for the whole cluster.
#include <algorithm>

#include "protocol/command/command_table.h"
#include "replication/base/fields.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"
#include "server/report/map_writer.h"
#include "server/report/traffic_history.h"
#include "server/session/permissions.h"

namespace kindred::commands {

namespace {

constexpr uint64_t kSlowEntriesDefault = 32;
constexpr uint64_t kSlowEntriesMax = 128;
/// A step of the history is shown this long after its end, when every node has recorded it.
constexpr uint64_t kHistorySettleMs = 500;

struct NodeSlowCommand {
  std::string_view node;
  session::SlowCommand command;
};

/// Parses the optional arguments `word number`. On failure, writes an error reply and returns
/// nullopt.
std::optional<uint64_t> sole_number_option(Call& call, std::string_view word, uint64_t otherwise) {
  if (call.arg_count() == 2) {
    return otherwise;
  }
  ArgumentReader args(call, 2);
  args.require(args.left() == 2 && args.take(word), "ERR syntax error; see RING HELP");
  const int64_t number = args.integer();
  args.require(number >= 0, "ERR value is out of range, must be positive");
  return args.checked(static_cast<uint64_t>(number));
}

void write_history(Call& call, session::SurveyResult& result, uint64_t asked_ms) {
  report::TrafficSeries series;
  for (const session::SurveyAnswer& answer : result.answers) {
    if (!report::TrafficHistory::merge(answer.bytes, &series)) {
      result.missing.push_back(answer.name);
    }
  }
  series.erase(series.upper_bound(asked_ms - report::TrafficHistory::kStepMs - kHistorySettleMs),
               series.end());
  report::MapWriter map(call.reply());
  map.number("step_ms", report::TrafficHistory::kStepMs);
  map.number("time_ms", asked_ms);
  map.texts("missing", result.missing);
  map.maps("points", series, [](report::MapWriter& point, const auto& step) {
    const auto& [start_ms, traffic] = step;
    point.number("time_ms", start_ms);
    point.number("requests", traffic.requests);
    point.number("errors", traffic.errors);
    point.percentiles(traffic);
  });
}

void write_slow_entry(report::MapWriter& map, const NodeSlowCommand& entry) {
  map.text("node", entry.node);
  map.number("id", entry.command.id);
  map.number("time_ms", entry.command.at_ms);
  map.number("duration_us", entry.command.took_us);
  map.texts("args", entry.command.args);
  map.text("client", entry.command.client_address);
  map.text("client_name", entry.command.client_name);
}

void write_cluster_slow_log(Call& call, session::SurveyResult& result, size_t count) {
  std::vector<NodeSlowCommand> entries;
  for (const session::SurveyAnswer& answer : result.answers) {
    auto commands = codec::decode<std::vector<session::SlowCommand>>(answer.bytes);
    if (!commands) {
      result.missing.push_back(answer.name);
      continue;
    }
    for (session::SlowCommand& command : *commands) {
      if (session::may_see(call.session().user(), command)) {
        entries.push_back({answer.name, std::move(command)});
      }
    }
  }
  std::ranges::stable_sort(entries, std::greater(),
                           [](const NodeSlowCommand& entry) { return entry.command.at_ms; });
  entries.resize(std::min(entries.size(), count));
  report::MapWriter map(call.reply());
  map.texts("missing", result.missing);
  map.maps("entries", entries, write_slow_entry);
}

}  // namespace

void run_ring_report(Call& call) {
  const bool with_partitions = call.arg_count() == 3 && is_word(call.arg(2), "partitions");
  if (call.arg_count() > 2 && !with_partitions) {
    return call.error("ERR syntax error; see RING HELP");
  }
  const resp::RespVersion version = call.session().resp_version();
  request_text(
      call,
      [=](session::NodeService& service, ClientToken token) {
        service.report_cluster(token, version, with_partitions);
      },
      [](Call& later, std::string& encoded) { later.reply().raw(encoded); });
}

void run_ring_history(Call& call) {
  if (const auto since_ms = sole_number_option(call, "since", 0)) {
    survey_nodes(call, peer::SurveyTopic::kHistory, codec::encode(*since_ms),
                 [asked_ms = call.now_ms()](Call& later, session::SurveyResult& result) {
                   write_history(later, result, asked_ms);
                 });
  }
}

void run_ring_slowlog(Call& call) {
  constexpr std::string_view kLocalCommand[] = {"slowlog", "get"};
  const CommandSpec& local = *find_requested(kLocalCommand);
  if (call.hub().settings().renames.find_requested(kLocalCommand) != &local) {
    return call.error("ERR RING SLOWLOG is not available, because SLOWLOG is renamed or disabled");
  }
  const access::User& user = call.session().user();
  if (const access::Refusal refusal = user.check(local, kLocalCommand);
      refusal.denial != access::Denial::kNone) {
    session::log_denial(call.session(), refusal, local, kLocalCommand);
    return call.error("NOPERM User " + call.session().user().name() +
                      " has no permissions to run the 'slowlog|get' command");
  }
  const auto count = sole_number_option(call, "count", kSlowEntriesDefault);
  if (!count) {
    return;
  }
  if (*count > kSlowEntriesMax) {
    return call.error("ERR COUNT may be at most 128; SLOWLOG GET returns one node's whole log");
  }
  // More entries are needed if some of them may be hidden from the user.
  const auto per_node = static_cast<uint8_t>(user.may_use_all_keys() ? *count : kSlowEntriesMax);
  survey_nodes(call, peer::SurveyTopic::kSlowLog, codec::encode(per_node),
               [count](Call& later, session::SurveyResult& result) {
                 write_cluster_slow_log(later, result, *count);
               });
}

}  // namespace kindred::commands
