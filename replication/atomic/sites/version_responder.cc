#include "replication/atomic/sites/version_responder.h"

#include <algorithm>

namespace kindred::atomic {

void VersionResponder::on_query(NodeId from, uint16_t partition, const VersionQuery& query,
                                Now now) {
  const core::Topology& topology = core_.topology;
  const Name name{from, query.id};
  const auto is_ours = [&](const KeyVersion& version) {
    return topology.is_mine(topology.with_partition(version.key.ref()).partition);
  };
  if (answers_.contains(name) || answers_.size() >= core_.config.operations_max ||
      query.home >= core_.replicas.size() || !std::ranges::all_of(query.keys, is_ours)) {
    return;
  }
  const bool awaits = query.kind == VersionQuery::Kind::kAwait;
  const core::ReplicaState state = core_.replicas.at(partition).state;
  const bool takes_writes =
      (state == core::ReplicaState::kBootstrapped || state == core::ReplicaState::kArriving) &&
      core_.storage.accepts_writes();
  if (!(awaits ? takes_writes : core_.replicas.serves(partition))) {
    return network_.send_to_shard(from, query.home, VersionReply{query.id, /*is_serving=*/false});
  }
  Answer& answer = answers_[name] = {
      partition, query.home, {query.id}, query.keys.size() + 1, topology.epoch(partition)};
  answer.reply.contexts.resize(awaits ? 0 : query.keys.size());
  if (query.kind == VersionQuery::Kind::kReportChanges) {
    answer.reply.changes =
        counters_[partition].summary(core_.self, core_.replicas.at(partition).actor);
  }
  for (size_t i = 0; i < query.keys.size(); ++i) {
    if (awaits) {
      waits_.await(
          query.keys[i], VersionWaits::Until::kStored,
          [this, name](bool ok, Now) { finish_part(name, ok); }, now);
    } else {
      report(name, topology.with_partition(query.keys[i].key.ref()), i, now);
    }
  }
  finish_part(name, /*ok=*/true);
}

void VersionResponder::report(const Name& name, const KeyRef& key, size_t index, Now now) {
  core_.loads.load_one(key, now,
                       [this, name, index](bool ok, const KeyRef&, core::LocalKeyState& held, Now) {
                         answers_.at(name).reply.contexts[index] = held.state.context;
                         finish_part(name, ok);
                       });
}

void VersionResponder::finish_part(const Name& name, bool ok) {
  Answer& answer = answers_.at(name);
  answer.has_failed = answer.has_failed || !ok;
  if (--answer.missing > 0) {
    return;
  }
  // If a move has begun meanwhile, the requester must learn of it and also ask the new replicas.
  if (!answer.has_failed && answer.epoch == core_.topology.epoch(answer.partition)) {
    answer.reply.term = term_of_(answer.partition);
    network_.send_to_shard(name.first, answer.home, std::move(answer.reply));
  }
  answers_.erase(name);
}

}  // namespace kindred::atomic
