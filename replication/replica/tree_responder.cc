#include "replication/replica/tree_responder.h"

#include <algorithm>

#include "replication/core/store/local_key_state.h"

namespace kindred::replica {

namespace {

constexpr size_t kReadingsMax = 1000;
constexpr uint32_t kAnswerPageEntriesMax = 1024;
constexpr uint32_t kAnswerPageBytesMax = 256U << 10;

}  // namespace

TreeResponder::TreeResponder(core::ShardCore& core)
    : core_(core),
      table_(core.config.shard_index, core::IdKind::kTreeAnswer, core.config.id_seed) {}

FetchStatus TreeResponder::status_for(NodeId from, uint16_t partition, Epoch epoch,
                                      Stamp flush_stamp) const {
  if (!core_.topology.has_cluster()) {
    return FetchStatus::kNotOwner;
  }
  if (partition >= core_.replicas.size()) {
    // The sender knows of partitions that this node does not.
    core_.ports.request_cluster_config(from);
    return FetchStatus::kBehind;
  }
  if (const Epoch mine = core_.topology.epoch(partition); epoch != mine) {
    if (epoch > mine) {
      core_.ports.request_cluster_config(from);
    }
    return epoch < mine ? FetchStatus::kStale : FetchStatus::kBehind;
  }
  const core::LocalReplica& replica = core_.replicas.at(partition);
  const bool is_comparable = replica.state == core::ReplicaState::kBootstrapped &&
                             replica.tree.is_exact() &&
                             flush_stamp == core_.topology.cluster().flush_stamp;
  return is_comparable ? FetchStatus::kOk : FetchStatus::kBootstrapping;
}

void TreeResponder::on_tree_fetch(NodeId from, const TreeFetch& message) {
  TreeReply reply;
  reply.id = message.id;
  reply.status = status_for(from, message.partition, message.epoch, message.flush_stamp);
  hashes_.clear();
  if (reply.status == FetchStatus::kOk) {
    const entropy::MerkleTree& tree = core_.replicas.at(message.partition).tree.tree();
    reply.leaf_level = tree.level();
    reply.keys = tree.keys();
    if (message.level > tree.level()) {
      // The tree has shrunk since the requester learned its depth.
      reply.status = FetchStatus::kFailed;
    } else {
      for (const uint32_t node : message.nodes) {
        hashes_.push_back(tree.node(message.level, node));
      }
    }
  }
  reply.hashes = hashes_;
  core_.ports.send(from, reply);
}

void TreeResponder::on_key_digests_fetch(NodeId from, const KeyDigestsFetch& message) {
  KeyDigestsReply refusal;
  refusal.id = message.id;
  refusal.status = status_for(from, message.partition, message.epoch, message.flush_stamp);
  if (refusal.status == FetchStatus::kOk && table_.size() >= kReadingsMax) {
    refusal.status = FetchStatus::kOverloaded;
  }
  if (refusal.status != FetchStatus::kOk) {
    return core_.ports.send(from, refusal);
  }
  Reading& reading = table_.make();
  reading.from = from;
  reading.request = message;
  reading.request.after_key = {};
  FetchRange range;
  range.id = reading.id;
  range.partition = message.partition;
  range.from_slot = message.from_slot;
  range.from_hash = message.from_hash;
  range.after_key = message.after_key;
  range.last_slot = message.last_slot;
  range.last_hash = message.last_hash;
  range.entries_max = std::clamp<uint32_t>(message.entries_max, 1, kAnswerPageEntriesMax);
  range.bytes_max = kAnswerPageBytesMax;
  range.values_wanted = false;
  core_.ports.read_range(range, reading.id);
}

void TreeResponder::on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries,
                                  bool done) {
  Reading* reading = table_.find(id);
  if (reading == nullptr) {
    return;
  }
  KeyDigestsReply reply;
  const KeyDigestsFetch& request = reading->request;
  reply.id = request.id;
  reply.status = status_for(reading->from, request.partition, request.epoch, request.flush_stamp);
  reply.status = ok ? reply.status : FetchStatus::kFailed;
  reply.done = done;
  digests_.clear();
  for (const RangeEntry& entry : entries) {
    State state;
    if (reply.status != FetchStatus::kOk) {
      break;
    }
    if (!core_.ports.decode(entry.key, entry.record, &state)) {
      core_.store.quarantine(entry.key);
      reply.status = FetchStatus::kFailed;
      break;
    }
    core_.topology.drop_flushed(entry.key, state);
    digests_.push_back({entry.key, core::key_stats(entry, state).digest});
  }
  if (reply.status == FetchStatus::kOk) {
    reply.entries = digests_;
    core_.budget.spend_for_peer(entropy::BackgroundWork::kExchanges,
                                digests_.size() * entropy::BackgroundBudget::kBytesPerKey);
  }
  core_.ports.send(reading->from, reply);
  table_.free(*reading);
}

}  // namespace kindred::replica
