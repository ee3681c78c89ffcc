#include "server/node/cluster/key_counts.h"

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "replication/base/fields.h"

namespace kindred::node {
namespace {

/// Replicas that are busy with writes can be too far apart to be compared, so they are asked again.
constexpr int kRoundsMax = 4;
constexpr uint64_t kRoundPauseUs = 2000;
constexpr uint64_t kCountingPauseUs = 50'000;

/// The state of one DBSIZE, which its open survey keeps alive.
class ClusterKeyCount : public std::enable_shared_from_this<ClusterKeyCount> {
 public:
  ClusterKeyCount(survey::Surveys& surveys, KeyCountPlan plan, uint64_t now_us,
                  std::function<void(const Result<PartitionCounts>&)> done)
      : surveys_(surveys),
        plan_(std::move(plan)),
        done_(std::move(done)),
        began_us_(now_us),
        counts_(plan_.quorums.size()) {}

  void begin_round(uint64_t start_us) {
    ++rounds_;
    is_counting_ = false;
    deadline_us_ = start_us + uint64_t{plan_.timeout_ms} * 1000;
    replicas_.assign(counts_.size(), {});
    const bool is_local = std::ranges::all_of(plan_.quorums, &coordinator::ScanQuorum::is_local);
    std::vector<NodeId> nodes = {surveys_.self()};
    for (const survey::Peer& peer : surveys_.peers()) {
      if (peer.is_up && !(is_local && peer.is_remote)) {
        nodes.push_back(peer.id);
      }
    }
    survey_id_ = surveys_.ask(
        {.topic = survey::Topic::kKeyCount,
         .body = codec::encode(KeyCountRequest{plan_.database, is_local}),
         .nodes = std::move(nodes),
         .deadline_us = deadline_us_,
         .send_at_us = start_us,
         .repeat_us = std::min(survey::kDefaultRepeatUs, (deadline_us_ - start_us) / 4),
         .on_answer = std::bind_front(&ClusterKeyCount::take, shared_from_this())},
        std::bind_front(&ClusterKeyCount::end_round, shared_from_this()));
  }

 private:
  struct Replica {
    NodeId node = 0;
    bool is_in_site = false;
    core::ReplicaCount count;
  };

  bool take(NodeId from, std::string_view bytes, uint64_t /*now_us*/) {
    auto answer = codec::decode<KeyCountAnswer>(bytes);
    if (!answer || answer->epoch != plan_.epoch) {
      return true;  // A flush or a move may separate its counts from the others.
    }
    is_counting_ |= answer->is_counting;
    const bool is_in_site = std::ranges::none_of(
        surveys_.peers(), [from](const auto& peer) { return peer.id == from && peer.is_remote; });
    for (core::ReplicaCount& count : answer->replicas) {
      const uint16_t partition = count.partition;
      // A node answers each repetition of the request.
      if (partition < counts_.size() &&
          !std::ranges::contains(replicas_[partition], from, &Replica::node)) {
        replicas_[partition].push_back({from, is_in_site, std::move(count)});
        decide(partition);
      }
    }
    if (std::ranges::all_of(counts_, &std::optional<uint64_t>::has_value)) {
      surveys_.cancel(survey_id_);
      done_(counts_);
    }
    return true;
  }

  void decide(uint16_t partition) {
    const coordinator::ScanQuorum& quorum = plan_.quorums[partition];
    for (const Replica& candidate : replicas_[partition]) {
      size_t included = 0;
      size_t in_site = 0;
      for (const Replica& other : replicas_[partition]) {
        if (other.node == candidate.node || candidate.count.includes(other.count)) {
          ++included;
          in_site += other.is_in_site ? 1 : 0;
        }
      }
      if (included >= quorum.needed && in_site >= quorum.in_site) {
        counts_[partition] = candidate.count.keys;
        return;
      }
    }
  }

  void end_round(const survey::Answers& /*answers*/, uint64_t now_us) {
    const bool is_late = now_us >= deadline_us_;
    if (is_late && std::ranges::none_of(counts_, &std::optional<uint64_t>::has_value)) {
      done_(make_error("NOQUORUM read: too few replicas counted their keys within " +
                       std::to_string(plan_.timeout_ms) + " ms; check RING MEMBERS"));
    } else if (!is_late && is_counting_ && now_us < began_us_ + plan_.counting_wait_us) {
      begin_round(now_us + kCountingPauseUs);
    } else if (!is_late && rounds_ < kRoundsMax) {
      begin_round(now_us + kRoundPauseUs);
    } else {
      done_(counts_);
    }
  }

  survey::Surveys& surveys_;
  const KeyCountPlan plan_;
  const std::function<void(const Result<PartitionCounts>&)> done_;
  const uint64_t began_us_;
  PartitionCounts counts_;
  int rounds_ = 0;
  // These describe the current round.
  uint64_t survey_id_ = 0;
  uint64_t deadline_us_ = 0;
  bool is_counting_ = false;
  std::vector<std::vector<Replica>> replicas_;  // For each partition, those that have answered.
};

}  // namespace

void count_cluster_keys(survey::Surveys& surveys, KeyCountPlan plan, uint64_t now_us,
                        std::function<void(const Result<PartitionCounts>&)> done) {
  std::make_shared<ClusterKeyCount>(surveys, std::move(plan), now_us, std::move(done))
      ->begin_round(now_us);
}

}  // namespace kindred::node
