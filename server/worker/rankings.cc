#include "server/worker/rankings.h"

#include "replication/base/fields.h"
#include "server/load/ranking.h"
#include "server/session/scripting/worker_scripts.h"

namespace kindred::worker {

namespace {

load::Ranking big_keys_of(Worker& worker, size_t count) {
  load::Ranking ranking;
  if (worker.driver() == nullptr) {
    return ranking;
  }
  shard::Shard& shard = worker.driver()->shard();
  const KeyPartitions& partitions = worker.hub().gateway().layout().partitions();
  for (const auto& [hash, entry] : shard.largest_keys(count, worker.state().now).entries()) {
    const auto partition = static_cast<uint16_t>(partitions.of(entry.key, entry.slot));
    if (shard.replicas().serves(partition)) {
      ranking.rows.push_back({.id = hash,
                              .load = {.bytes = entry.size.bytes},
                              .partition = partition,
                              .database = shard.cluster().database(database_of(entry.key)).number,
                              .name = std::string(key_name(entry.key)),
                              .name_length = entry.name_length,
                              .type = entry.size.type,
                              .elements = entry.size.elements});
    }
  }
  return ranking;
}

/// Removes the keys that the user may not read. A name that was cut cannot be matched against key
/// patterns, so it is shown only to users who may read every key.
void hide_unreadable_keys(const access::User* user, load::Ranking* ranking) {
  std::erase_if(ranking->rows, [&](const load::Row& row) {
    const bool is_cut = row.name.size() != row.name_length;
    return user == nullptr || !(is_cut ? user->may_use_all_keys() : user->may_read_key(row.name));
  });
}

load::Ranking ranking_of(Worker& worker, const load::Query& query) {
  session::SessionHub& hub = worker.hub();
  hub.refresh();
  load::Ranking ranking;
  if (query.subject == load::Subject::kHotPartitions) {
    ranking = hub.hot_keys().partitions();
  } else {
    ranking = query.subject == load::Subject::kHotKeys ? hub.hot_keys().keys()
                                                       : big_keys_of(worker, query.count);
    hide_unreadable_keys(hub.scripts().user_with(query.user_rules).get(), &ranking);
  }
  ranking.keep_top(query.partial_count(), query.by_bytes);
  return ranking;
}

}  // namespace

void answer_load_query(WorkerPool& workers, std::string_view request,
                       const std::function<void(std::string)>& respond) {
  if (const std::optional<load::Query> query = codec::decode<load::Query>(request)) {
    workers.gather<load::Ranking>(
        [query](Worker& worker, const auto& answer) { answer(ranking_of(worker, *query)); },
        [query, respond](const std::vector<load::Ranking>& parts) {
          respond(codec::encode(load::merge_rankings(parts, *query, query->partial_count())));
        });
  }
}

}  // namespace kindred::worker
