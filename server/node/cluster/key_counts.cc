#include "server/node/cluster/key_counts.h"

#include <algorithm>
#include <iterator>
#include <list>
#include <map>
#include <memory>
#include <numeric>
#include <set>
#include <string>
#include <utility>

#include "replication/base/fields.h"

namespace kindred::node {
namespace {

constexpr uint64_t kRecountPauseUs = 50'000;
constexpr char kNoLiveReplica[] =
    "NOREPLICAS DBSIZE needs a read quorum of every partition; check RING MEMBERS";
constexpr char kStillCounting[] =
    "LOADING the replicas of some keys are still being copied or counted; retry later";

/// The state of one DBSIZE, which its open surveys keep alive.
class ClusterKeyCount : public std::enable_shared_from_this<ClusterKeyCount> {
 public:
  ClusterKeyCount(survey::Surveys& surveys, KeyCountPlan plan, uint64_t now_us,
                  std::function<void(const Result<uint64_t>&)> done)
      : surveys_(surveys),
        plan_(std::move(plan)),
        done_(std::move(done)),
        began_us_(now_us),
        postponed_(plan_.quorums.size()) {
    std::iota(postponed_.begin(), postponed_.end(), uint16_t{0});
  }

  /// Asks for the partitions that have not been counted yet, if there are any.
  void begin_round(uint64_t start_us) {
    start_us_ = start_us;
    is_redirected_ = false;
    if (postponed_.empty()) {
      done_(keys_);
    } else if (start_us > began_us_ + plan_.counting_wait_us) {
      fail(kStillCounting);
    } else if (!ask(std::exchange(postponed_, {}))) {
      fail(kNoLiveReplica);
    }
  }

 private:
  struct Query {
    NodeId holder = 0;
    std::vector<uint16_t> partitions;
    uint64_t survey_id = 0;
  };

  uint64_t timeout_us() const { return uint64_t{plan_.timeout_ms} * 1000; }

  NodeId holder_of(uint16_t partition) const {
    std::vector<NodeId> owners = plan_.reachable_replicas(partition);
    std::erase_if(owners, [this](NodeId owner) { return unresponsive_.contains(owner); });
    if (owners.empty() || owners.size() < plan_.quorums[partition]) {
      return 0;
    }
    const auto counted =
        std::ranges::find_if(owners, [this](NodeId owner) { return !counting_.contains(owner); });
    return counted != owners.end() ? *counted : owners.front();
  }

  /// Returns false and sends nothing if a partition has too few responsive replicas.
  bool ask(const std::vector<uint16_t>& partitions) {
    std::map<NodeId, std::vector<uint16_t>> by_holder;
    for (const uint16_t partition : partitions) {
      by_holder[holder_of(partition)].push_back(partition);
    }
    if (by_holder.contains(0)) {
      return false;
    }
    for (const auto& [holder, asked] : by_holder) {
      const auto query = open_.insert(open_.begin(), Query{holder, asked});
      query->survey_id = surveys_.ask(
          {.topic = survey::Topic::kKeyCount,
           .body = codec::encode(KeyCountRequest{plan_.database, asked}),
           .nodes = {holder},
           .deadline_us = start_us_ + timeout_us(),
           .send_at_us = start_us_,
           .repeat_us = std::min(survey::kDefaultRepeatUs, timeout_us() / 4),
           .on_send = [self = shared_from_this()](
                          std::string*, uint64_t now_us) { self->redirect_if_late(now_us); }},
          std::bind_front(&ClusterKeyCount::query_ended, shared_from_this(), query));
    }
    return true;
  }

  /// A query for which no other replica is available stays with its original node.
  void redirect_if_late(uint64_t now_us) {
    if (now_us < start_us_ + timeout_us() / 2 || std::exchange(is_redirected_, true)) {
      return;
    }
    for (const Query& query : open_) {
      unresponsive_.insert(query.holder);
    }
    // ask() adds queries at the front, so this loop does not visit them.
    for (auto query = open_.begin(); query != open_.end();) {
      if (ask(query->partitions)) {
        surveys_.cancel(query->survey_id);
        query = open_.erase(query);
      } else {
        ++query;
      }
    }
  }

  void query_ended(std::list<Query>::iterator ended, const survey::Answers& answers,
                   uint64_t now_us) {
    const Query query = std::move(*ended);
    open_.erase(ended);
    const auto keys =
        answers.empty() ? std::nullopt : codec::decode<KeyCountAnswer>(answers.begin()->second);
    if (!keys && now_us >= start_us_ + timeout_us()) {
      return fail("NOQUORUM read R=1 answered=0 within " + std::to_string(plan_.timeout_ms) +
                  " ms for some of the keys");
    }
    if (!keys) {  // The node has gone down.
      unresponsive_.insert(query.holder);
      return ask(query.partitions) ? void() : fail(kNoLiveReplica);
    }
    unresponsive_.erase(query.holder);
    if (!keys->has_value()) {
      counting_.insert(query.holder);
      std::ranges::copy(query.partitions, std::back_inserter(postponed_));
    }
    keys_ += keys->value_or(0);
    if (open_.empty()) {
      begin_round(now_us + kRecountPauseUs);
    }
  }

  void fail(std::string error) {
    for (const Query& query : open_) {
      surveys_.cancel(query.survey_id);
    }
    done_(make_error(std::move(error)));
  }

  survey::Surveys& surveys_;
  const KeyCountPlan plan_;
  const std::function<void(const Result<uint64_t>&)> done_;
  const uint64_t began_us_;
  uint64_t start_us_ = 0;       // When the current round began.
  bool is_redirected_ = false;  // Whether the round has turned away from its slow nodes.
  uint64_t keys_ = 0;
  std::list<Query> open_;
  std::set<NodeId> unresponsive_;
  std::set<NodeId> counting_;        // The nodes that have answered that they are still counting.
  std::vector<uint16_t> postponed_;  // The partitions that are left to the next round.
};

}  // namespace

void count_cluster_keys(survey::Surveys& surveys, KeyCountPlan plan, uint64_t now_us,
                        std::function<void(const Result<uint64_t>&)> done) {
  std::make_shared<ClusterKeyCount>(surveys, std::move(plan), now_us, std::move(done))
      ->begin_round(now_us);
}

}  // namespace kindred::node
