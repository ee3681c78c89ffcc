// Collects a worker's metrics for INFO and /metrics.
#include <algorithm>

#include "server/node/worker.h"

namespace kindred {

namespace {

void add_keys(LiveCount& count, uint8_t number, uint64_t now_ms, WorkerFigures* figures) {
  figures->databases[number].add(
      {count.live(now_ms), count.expiring(now_ms), count.time_left_ms(now_ms)});
  for (size_t i = 0; i < figures->by_siblings.size(); ++i) {
    figures->by_siblings[i] += count.by_siblings()[i];
    figures->by_clock[i] += count.by_clock()[i];
  }
}

}  // namespace

WorkerFigures Worker::figures() {
  WorkerFigures figures;
  hub_.sample_rates();
  figures.sessions = hub_.stats();
  for (size_t kind = 0; kind < figures.listened.size(); ++kind) {
    figures.listened[kind] = hub_.channels().name_hashes(static_cast<ListenKind>(kind));
  }
  figures.clients = clients_.count();
  figures.waiting_clients = hub_.waiting_clients();
  figures.tracking = hub_.tracking().figures();
  figures.lua_bytes = hub_.scripts().engine().memory_bytes();
  hub_.for_each([&figures](const Session& session) {
    figures.input_bytes_max = std::max(figures.input_bytes_max, session.buffered_input_bytes());
    figures.output_bytes_max = std::max(figures.output_bytes_max, session.pending_output_bytes());
  });
  figures.failed_writes = store_->failed_writes();
  if (engine_capabilities_.thread_bound || setup_.index == 0) {
    figures.engine = engine_.stats();
    store_->add_own_figures(&figures.engine);
  }
  if (!driver_) {
    return figures;
  }
  Shard& shard = driver_->shard();
  figures.shard = shard.metrics();
  figures.background = shard.background();
  figures.hint_counts = shard.hints().counts();
  figures.hints_pending = shard.hints().pending_count();
  figures.operations_in_flight = shard.operations_in_flight();
  figures.dropped_messages = driver_->dropped_messages();
  Copies& copies = shard.copies();
  figures.filling_copies = copies.count(CopyState::kFilling);
  figures.whole_copies = copies.count(CopyState::kWhole);
  for (uint32_t partition = 0; partition < copies.size(); ++partition) {
    Copy& copy = copies.at(static_cast<uint16_t>(partition));
    // Include replicas that have been removed, because a counter must never decrease.
    copy.count.for_each([&](DatabaseId, LiveCount& count) {
      figures.expired_keys += count.expired(now_.cluster_ms);
    });
    if (copy.state != CopyState::kNone) {
      copy.count.for_each([&](DatabaseId id, LiveCount& count) {
        add_keys(count, view_->document->database(id).number, now_.cluster_ms, &figures);
      });
      figures.tree_bytes += copy.tree.bytes();
      figures.actor = figures.actor != 0 ? figures.actor : copy.actor;
    }
  }
  return figures;
}

}  // namespace kindred
