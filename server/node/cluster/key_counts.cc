#include "server/node/cluster/key_counts.h"

#include <algorithm>
#include <iterator>
#include <numeric>
#include <utility>

namespace kindred::node {

namespace {
constexpr std::string_view kNoLiveReplica =
    "NOREPLICAS DBSIZE needs a read quorum of every partition; check RING MEMBERS";
constexpr std::string_view kStillCounting =
    "LOADING the replicas of some keys are still being copied or counted; retry later";
}  // namespace

void KeyCounts::Count::restart_timeout(uint64_t now_us) {
  retry_at_us = now_us + uint64_t{timeout_ms} * 500;
  deadline_us = now_us + uint64_t{timeout_ms} * 1000;
}

void KeyCounts::begin(worker::Requester requester, DatabaseId database,
                      std::vector<uint8_t> quorums, uint32_t timeout_ms, uint64_t now_us) {
  const auto at = counts_.try_emplace(++last_number_).first;
  Count& count = at->second;
  count.requester = requester;
  count.database = database;
  count.timeout_ms = timeout_ms;
  count.began_us = now_us;
  count.restart_timeout(now_us);
  count.quorums = std::move(quorums);
  std::vector<uint16_t> all(count.quorums.size());
  std::iota(all.begin(), all.end(), uint16_t{0});
  if (!ask(count, all)) {
    fail(at, kNoLiveReplica);
  }
}

NodeId KeyCounts::holder_of(const Count& count, uint16_t partition) {
  std::vector<NodeId> owners = ports_.reachable_replicas(partition);
  std::erase_if(owners, [&](NodeId owner) { return count.unresponsive.contains(owner); });
  if (owners.empty() || owners.size() < count.quorums[partition]) {
    return 0;
  }
  const auto counted =
      std::ranges::find_if(owners, [&](NodeId owner) { return !count.counting.contains(owner); });
  return counted != owners.end() ? *counted : owners.front();
}

/// Requests counts for `partitions`. Returns false and sends nothing if a partition has too few
/// responsive replicas.
bool KeyCounts::ask(Count& count, const std::vector<uint16_t>& partitions) {
  std::map<NodeId, std::vector<uint16_t>> by_holder;
  for (const uint16_t partition : partitions) {
    const NodeId holder = holder_of(count, partition);
    if (holder == 0) {
      return false;
    }
    by_holder[holder].push_back(partition);
  }
  for (auto& [holder, asked] : by_holder) {
    const uint64_t query_id = ++last_number_;
    count.open[query_id] = {holder, asked};
    ports_.ask_count(holder, query_id, count.database, std::move(asked));
  }
  return true;
}

void KeyCounts::answered(uint64_t query_id, std::optional<uint64_t> keys) {
  for (auto at = counts_.begin(); at != counts_.end(); ++at) {
    Count& count = at->second;
    const auto query = count.open.extract(query_id);
    if (query.empty()) {
      continue;
    }
    count.unresponsive.erase(query.mapped().holder);
    if (!keys) {
      count.counting.insert(query.mapped().holder);
      std::ranges::copy(query.mapped().partitions, std::back_inserter(count.postponed));
    }
    count.keys += keys.value_or(0);
    if (count.open.empty() && count.postponed.empty()) {
      ports_.counted(count.requester, count.keys);
      counts_.erase(at);
    }
    return;
  }
}

/// Redirects the queries that were sent to the nodes in `unresponsive` to other
/// replicas. A query for which no other replica is available stays with its original node. Returns
/// false if that node is down, because the count can then never complete.
bool KeyCounts::ask_others(Count& count, const std::set<NodeId>& unresponsive) {
  count.unresponsive.insert(unresponsive.begin(), unresponsive.end());
  std::vector<uint64_t> unanswered;
  for (const auto& [query_id, asked] : count.open) {
    if (unresponsive.contains(asked.holder)) {
      unanswered.push_back(query_id);
    }
  }
  for (const uint64_t query_id : unanswered) {
    const Query asked = count.open[query_id];
    if (ask(count, asked.partitions)) {
      count.open.erase(query_id);
    } else if (!ports_.is_node_reachable(asked.holder)) {
      return false;
    }
  }
  return true;
}

void KeyCounts::tick(uint64_t now_us, uint64_t counting_wait_us) {
  for (auto at = counts_.begin(); at != counts_.end();) {
    Count& count = at->second;
    if (count.open.empty()) {  // Only postponed partitions remain.
      count.restart_timeout(now_us);
      const bool is_late = now_us >= count.began_us + counting_wait_us;
      if (is_late || !ask(count, std::exchange(count.postponed, {}))) {
        at = fail(at, is_late ? kStillCounting : kNoLiveReplica);
        continue;
      }
    }
    if (now_us >= count.deadline_us) {
      at = fail(at, "NOQUORUM read R=1 answered=0 within " + std::to_string(count.timeout_ms) +
                        " ms for some of the keys");
      continue;
    }
    const bool is_retry_due = now_us >= count.retry_at_us;
    std::set<NodeId> unresponsive;
    for (const auto& [query_id, open] : count.open) {
      if (is_retry_due || !ports_.is_node_reachable(open.holder)) {
        unresponsive.insert(open.holder);
      }
    }
    count.retry_at_us = is_retry_due ? count.deadline_us : count.retry_at_us;
    at = ask_others(count, unresponsive) ? std::next(at) : fail(at, kNoLiveReplica);
  }
}

KeyCounts::CountMap::iterator KeyCounts::fail(CountMap::iterator at, std::string_view error) {
  ports_.count_failed(at->second.requester, error);
  return counts_.erase(at);
}

}  // namespace kindred::node
