#include "server/node/disk/storage_monitor.h"

#include <chrono>
#include <thread>

#include "replication/ports/large_ports.h"

namespace kindred::node {
namespace {

constexpr uint64_t kReopenCheckMs = 500;
constexpr char kProbeFile[] = "probe";

}  // namespace

void StorageMonitor::storage_changed(uint8_t worker, StorageFault storage_fault,
                                     const std::string& text) {
  storage_.set_fault(worker, storage_fault, text);
  if (storage_fault != StorageFault::kNone) {
    schedule_reopen_if_unsynced();
  }
}

void StorageMonitor::engine_damaged(const std::string& text) {
  restart_({.replicas_bootstrapping = true, .salvages = true},
           "The storage engine's files are damaged: " + text);
}

void StorageMonitor::schedule_reopen_if_unsynced() {
  if (storage_.needs_reopen()) {
    reopen_check_.start(kReopenCheckMs, kReopenCheckMs);
  }
}

void StorageMonitor::between_chunks(const plugins::Progress& progress) {
  peers_.note_key_progress(record::hash_in_stored_key(progress.key));
  if (progress.value_bytes >= peers::LargeValueThrottle::kValueBytesMin) {
    peers_.note_key_progress(kVeryLargeProgressId);
  }
  uint64_t pause_ms = 0;
  if (!progress.is_awaited && progress.value_bytes >= peers::LargeValueThrottle::kValueBytesMin) {
    pause_ms = progress.written_bytes == 0
                   ? context_.shared.large_value_throttle.read_pause_ms(io::Loop::mono_us())
                   : context_.shared.large_value_throttle.disk_pause_ms(progress.written_bytes,
                                                                        io::Loop::mono_us());
  }
  pause_ms != 0 ? std::this_thread::sleep_for(std::chrono::milliseconds(pause_ms))
                : std::this_thread::yield();
}

// Restarts the node if the disk is writable again. Reopening the engine may lose writes that were
// acknowledged but not synced to disk, so the restarted node copies its data from other replicas.
void StorageMonitor::reopen_when_writable() {
  if (context_.state.is_stopping ||
      !storage_.directory().write(kProbeFile, std::string(1 << 16, '\0'))) {
    return;
  }
  reopen_check_.stop();
  static_cast<void>(storage_.directory().remove(kProbeFile));
  restart_({.replicas_bootstrapping = true},
           "The disk accepts writes again, but unsynced writes may have been lost");
}

}  // namespace kindred::node
