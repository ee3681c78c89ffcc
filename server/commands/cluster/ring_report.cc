// The RING subcommands that serve diagnosis: REPORT, HISTORY, EVENTS, LOG, SLOWLOG, HOTKEYS,
// HOTPARTITIONS and BIGKEYS (docs/design/tools.md).
#include <algorithm>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/base/fields.h"
#include "replication/types/data_type.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"
#include "server/load/hot_keys.h"
#include "server/report/events.h"
#include "server/report/map_writer.h"
#include "server/report/traffic.h"
#include "server/session/diagnostics/ring_view.h"
#include "server/session/permissions.h"
#include "server/session/procedures/worker_scripts.h"

namespace kindred::commands {
namespace {

constexpr uint64_t kEventsDefault = 100;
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

void write_log_message(report::MapWriter& map, const report::LogMessage& message) {
  map.number("time_ms", message.time_ms);
  map.text("level", message.is_warning ? "warning" : "notice");
  map.text("message", message.text);
}

void write_cluster_events(size_t count, Call& call, session::SurveyResult& result) {
  std::vector<report::ClusterEvent> events;
  for (const session::SurveyAnswer& answer : result.answers) {
    auto messages = codec::decode<std::vector<report::LogMessage>>(answer.bytes);
    if (!messages) {
      result.missing.push_back(answer.name);
      continue;
    }
    for (report::LogMessage& message : *messages) {
      events.push_back({std::move(message), {answer.name}});
    }
  }
  events = report::merge_events(std::move(events));
  events.resize(std::min(events.size(), count));
  report::MapWriter map(call.reply());
  map.texts("missing", result.missing);
  map.maps("entries", events, [](report::MapWriter& entry, const report::ClusterEvent& event) {
    write_log_message(entry, event.message);
    entry.texts("nodes", event.nodes);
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

/// Parses COUNT and BY. On failure, writes an error reply and returns false.
bool parse_ranking_options(Call& call, load::Query* query) {
  for (size_t i = 2; i < call.arg_count(); i += 2) {
    const bool has_value = i + 1 < call.arg_count();
    if (has_value && is_word(call.arg(i), "count")) {
      const int64_t count = resp::parse_int64(call.arg(i + 1)).value_or(0);
      if (count < 1) {
        call.error("ERR COUNT must be a positive integer");
        return false;
      }
      query->count = static_cast<uint32_t>(std::min<int64_t>(count, load::Query::kCountMax));
    } else if (has_value && query->subject != load::Subject::kBigKeys &&
               is_word(call.arg(i), "by") &&
               (is_word(call.arg(i + 1), "requests") || is_word(call.arg(i + 1), "bytes"))) {
      query->by_bytes = is_word(call.arg(i + 1), "bytes");
    } else {
      call.error(error_text::kSyntax);
      return false;
    }
  }
  return true;
}

void write_load_fields(resp::ReplyWriter& reply, const load::Load& counted,
                       const load::Ranking& ranking, bool by_bytes) {
  const auto thousandths = [](uint64_t part, uint64_t whole) {
    return whole == 0 ? 0 : (part * 1000 + whole / 2) / whole;
  };
  // A rate over less than a second would exaggerate a few requests.
  const uint64_t span_ms = std::max<uint64_t>(ranking.span_ms, 1000);
  session::write_number_field(reply, "requests", counted.requests);
  session::write_number_field(reply, "bytes", counted.bytes);
  session::write_number_field(reply, "requests_per_s", thousandths(counted.requests, span_ms));
  session::write_number_field(reply, "bytes_per_s", thousandths(counted.bytes, span_ms));
  session::write_number_field(reply, "share_permille",
                              by_bytes ? thousandths(counted.bytes, ranking.total.bytes)
                                       : thousandths(counted.requests, ranking.total.requests));
}

void write_placement_fields(resp::ReplyWriter& reply, const session::RingView& view,
                            PartitionIndex partition) {
  session::write_number_field(reply, "partition", partition);
  // A peer with a newer configuration may know more partitions.
  const bool is_known = partition < view.cluster->ring.partition_count();
  session::write_names(
      reply, view, "nodes",
      is_known ? view.cluster->serving_replicas(partition) : std::span<const NodeId>());
}

void write_ranking(Call& call, const load::Query& query, const load::Ranking& ranking) {
  const session::RingView view = session::ring_view(call);
  resp::ReplyWriter& reply = call.reply();
  reply.array(ranking.rows.size());
  for (const load::Row& row : ranking.rows) {
    if (query.subject == load::Subject::kHotPartitions) {
      reply.map(7);
      write_placement_fields(reply, view, row.partition);
      write_load_fields(reply, row.load, ranking, query.by_bytes);
      continue;
    }
    reply.map(query.subject == load::Subject::kHotKeys ? 10 : 8);
    session::write_text_field(reply, "key", row.name);
    session::write_number_field(reply, "db", row.database);
    if (query.subject == load::Subject::kHotKeys) {
      write_load_fields(reply, row.load, ranking, query.by_bytes);
    } else {
      session::write_text_field(reply, "type", types::data_type(row.type).traits().name);
      session::write_number_field(reply, "bytes", row.load.bytes);
      session::write_number_field(reply, "elements", row.elements);
    }
    // A KEYSPACE command may have moved the key since it was counted.
    const bool is_cut = row.name.size() != row.name_length;
    write_placement_fields(
        reply, view,
        is_cut ? row.partition
               : call.hub().gateway().layout().client_key(row.database, row.name).partition);
    session::write_number_field(reply, "key_length", row.name_length);
  }
}

void render_ranking(const load::Query& query, Call& call, const session::SurveyResult& result) {
  std::vector<load::Ranking> parts;
  for (const session::SurveyAnswer& answer : result.answers) {
    std::optional<load::Ranking> part = codec::decode<load::Ranking>(answer.bytes);
    if (!part) {
      return call.error("ERR node " + answer.name +
                        " sent a malformed answer; check that all nodes run the same version");
    }
    parts.push_back(std::move(*part));
  }
  if (parts.empty()) {
    return call.error("TRYAGAIN no node answered in time");
  }
  write_ranking(call, query, load::merge_rankings(parts, query, query.count));
}

void run_ranking(Call& call, load::Query query) {
  if (query.subject != load::Subject::kBigKeys && !call.hub().settings().tracks_hot_keys) {
    return call.error(
        "ERR this node does not count requests by key; run CONFIG SET hotkeys-tracking yes");
  }
  if (parse_ranking_options(call, &query)) {
    query.user_rules = call.hub().scripts().rules_of(call.session().auth().user());
    survey_nodes(call, survey::Topic::kLoad, codec::encode(query),
                 std::bind_front(render_ranking, query));
  }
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
    survey_nodes(call, survey::Topic::kHistory, codec::encode(*since_ms),
                 [asked_ms = call.now_ms()](Call& later, session::SurveyResult& result) {
                   write_history(later, result, asked_ms);
                 });
  }
}

void run_ring_events(Call& call) {
  if (const auto count = sole_number_option(call, "count", kEventsDefault)) {
    survey_nodes(call, survey::Topic::kEvents, codec::encode(*count),
                 std::bind_front(write_cluster_events, *count));
  }
}

void run_ring_log(Call& call) {
  if (const auto count = sole_number_option(call, "count", report::kRecentMessagesMax)) {
    const auto& recent_log = call.hub().counters().recent_log;
    auto messages = recent_log ? recent_log() : std::vector<report::LogMessage>();
    std::ranges::reverse(messages);
    messages.resize(std::min<size_t>(messages.size(), *count));
    report::MapWriter(call.reply()).maps("entries", messages, write_log_message);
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
  survey_nodes(call, survey::Topic::kSlowLog, codec::encode(per_node),
               [count](Call& later, session::SurveyResult& result) {
                 write_cluster_slow_log(later, result, *count);
               });
}

void run_ring_hotkeys(Call& call) {
  run_ranking(call, {.subject = load::Subject::kHotKeys});
}

void run_ring_hotpartitions(Call& call) {
  run_ranking(call, {.subject = load::Subject::kHotPartitions});
}

void run_ring_bigkeys(Call& call) {
  run_ranking(call, {.subject = load::Subject::kBigKeys, .by_bytes = true});
}

}  // namespace kindred::commands
