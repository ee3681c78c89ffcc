#include "server/storage/saved_replicas.h"

#include <string>

namespace kindred::storage {

bool can_save_replicas(const plugins::Capabilities& engine) {
  return engine.persistent && engine.can_sync && !engine.thread_bound;
}

plugins::Status save_replicas(
    plugins::Engine& engine, const record::ShutdownMarker& mark,
    const std::function<std::optional<entropy::SavedReplica>(uint16_t partition)>& saved) {
  plugins::Status status = drop_saved_replicas(engine);
  std::string bytes;
  for (uint32_t p = 0; p < mark.partition_count && status.ok(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    if (const std::optional<entropy::SavedReplica> replica = saved(partition); replica) {
      record::encode_saved_replica(mark.id, partition, *replica, &bytes);
      status = engine.put(record::saved_replica_key(partition), bytes, plugins::Durability::kAsync);
    }
  }
  if (status.ok()) {
    record::encode_shutdown_marker(mark, &bytes);
    status = engine.put(record::shutdown_marker_key(), bytes, plugins::Durability::kAsync);
  }
  return status;
}

TakenShutdownMarker take_shutdown_marker(plugins::Engine& engine) {
  TakenShutdownMarker taken;
  std::string bytes;
  const plugins::Status found = engine.get(record::shutdown_marker_key(), &bytes);
  if (found.not_found()) {
    return taken;
  }
  // Remove the marker even if reading it failed. Otherwise a later start might read it
  // successfully, and trust Merkle trees that have become stale.
  plugins::WriteBatch batch;
  batch.remove(record::shutdown_marker_key());
  taken.status = engine.apply(batch, plugins::Durability::kGroup);
  record::ShutdownMarker mark;
  if (taken.status.ok() && found.ok() && record::decode_shutdown_marker(bytes, &mark)) {
    taken.mark = mark;
  }
  return taken;
}

bool fits(const record::ShutdownMarker& mark, const membership::ClusterConfig& config) {
  return mark.partition_count == config.ring.partition_count() &&
         mark.flush_stamp == config.flush_stamp;
}

bool load_saved_replica(plugins::Engine& engine, const record::ShutdownMarker& mark,
                        uint16_t partition, entropy::SavedReplica* replica) {
  std::string bytes;
  return engine.get(record::saved_replica_key(partition), &bytes).ok() &&
         record::decode_saved_replica(bytes, mark.id, partition, replica);
}

plugins::Status drop_saved_replicas(plugins::Engine& engine) {
  const record::StoredKeyRange range = record::kind_range(record::StoredKind::kSave);
  return engine.erase(range.begin, range.end);
}

}  // namespace kindred::storage
