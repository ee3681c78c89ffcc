// RING HOTKEYS, RING HOTPARTITIONS and RING BIGKEYS (docs/design/tools.md).

#include <algorithm>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/base/fields.h"
#include "replication/types/data_type.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/handlers.h"
#include "server/load/hot_keys.h"
#include "server/session/diagnostics/ring_view.h"
#include "server/session/scripting/worker_scripts.h"

namespace kindred::commands {

namespace {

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
    survey_nodes(call, peer::SurveyTopic::kLoad, codec::encode(query),
                 std::bind_front(render_ranking, query));
  }
}

}  // namespace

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
