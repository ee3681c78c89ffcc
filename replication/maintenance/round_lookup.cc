#include "replication/maintenance/round_lookup.h"

#include <algorithm>
#include <vector>

namespace kindred::maintenance {
namespace {

constexpr size_t kLookupsMax = 1024;
constexpr uint64_t kLookupRetryUs = 200'000;
/// A retry may send a message to every member, so a large cluster retries less often.
constexpr uint64_t kLookupRetryPerMemberUs = 40'000;

}  // namespace

void RoundLookup::tick(Now now) {
  if (has_unknown_ && now.mono_us >= retry_at_us_) {
    request_unknown(now);
  }
}

bool RoundLookup::on_reply(const RoundReply& reply, Now now) {
  const auto request = requests_.extract(reply.id);
  if (request.empty()) {
    return false;
  }
  on_current_round(request.mapped(), reply);
  if (requests_.empty()) {
    request_unknown(now);
  }
  return true;
}

void RoundLookup::request_unknown(Now now) {
  has_unknown_ = false;
  requests_.clear();
  request_missing(now);
}

void RoundLookup::request_missing(Now now) {
  if (requests_.empty()) {
    const uint64_t members = core_.topology.cluster().members.size();
    retry_at_us_ = now.mono_us + std::max(kLookupRetryUs, kLookupRetryPerMemberUs * members) +
                   2 * core_.topology.farthest_us();
  }
  std::vector<bool> is_in_flight(core_.replicas.size());
  for (const auto& [id, partition] : requests_) {
    is_in_flight[partition] = true;
  }
  for (uint32_t p = 0; p < core_.replicas.size() && requests_.size() < kLookupsMax; ++p) {
    const auto partition = static_cast<uint16_t>(p);
    if (!is_in_flight[p] && core_.topology.is_mine(partition) &&
        !core_.replicas.at(partition).knows_round && !core_.topology.others_up(partition).empty()) {
      has_unknown_ = true;
      request_current_round(partition);
    }
  }
}

void RoundLookup::request_current_round(uint16_t partition) {
  const auto others = core_.topology.others_up(partition);
  RoundCall message;
  message.id = next_id_();
  message.part = RoundStep::kAsk;
  message.epoch = core_.topology.epoch(partition);
  message.config_version = core_.topology.cluster_config_version();
  message.partition = partition;
  requests_[message.id] = partition;
  // Rotate among the replicas, because a bootstrapping one cannot answer.
  core_.ports.send(others[message.id % others.size()], message);
}

/// Handles another replica's report of the partition's latest tombstone cleanup round.
void RoundLookup::on_current_round(uint16_t partition, const RoundReply& reply) {
  core::LocalReplica& replica = core_.replicas.at(partition);
  const bool is_credible = core_.round_marks.is_credible(reply.rounds.committed) &&
                           core_.round_marks.is_credible(reply.rounds.clean);
  if (reply.status != RoundStatus::kOk || replica.knows_round || !is_credible) {
    return;
  }
  replica.knows_round = true;
  core::RoundMark mark;
  mark.hint_round_min = reply.rounds.committed;
  replica.mark.hint_round_min = std::max(replica.mark.hint_round_min, mark.hint_round_min);
  // Each hint is labelled with the number of a tombstone cleanup, and replicas reject labels below
  // the last committed one. Use the highest number that the peer voted for, because that cleanup
  // may have committed without the peer knowing yet.
  mark.new_hint_round = reply.rounds.clean;
  replica.mark.new_hint_round = std::max(replica.mark.new_hint_round, mark.new_hint_round);
  // A replica with keys may have missed deletions, so only an empty one can simply count as up to
  // date with the latest tombstone cleanup. After a flush or a storage error, the Merkle tree's key
  // count is unreliable, so assume that there are keys.
  const bool has_keys = replica.tree.tree().keys() != 0 || !replica.tree.is_exact();
  if (replica.state != core::ReplicaState::kNone && has_keys) {
    core_.round_marks.observe_commit(partition, reply.rounds.committed);
  } else if (replica.state != core::ReplicaState::kNone) {
    mark.round = reply.rounds.committed;
    replica.mark.round = std::max(replica.mark.round, mark.round);
    replica.mark.clean = std::max(replica.mark.clean, mark.round);
  }
  if (mark.new_hint_round != 0 &&
      core_.round_marks.save(partition, mark, 0) == StoreStatus::kFailed) {
    // The failure is harmless: the cleanup number is fetched again after a restart.
    ++core_.metrics.storage_failures;
  }
}

}  // namespace kindred::maintenance
