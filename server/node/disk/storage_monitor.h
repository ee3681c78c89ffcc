#pragma once

#include <functional>
#include <string>

#include "server/node/disk/storage_lifecycle.h"
#include "server/node/node_context.h"

namespace kindred::node {

/// Reacts to the storage engine while the node runs. It restarts the node after errors that may
/// have lost data, and throttles the disk traffic of very large values.
class StorageMonitor final : public worker::StorageEvents {
 public:
  using Restart = std::function<void(const NextRun& next, const std::string& why)>;

  StorageMonitor(const NodeContext& context, StorageLifecycle& storage, worker::PeerSender& peers,
                 const Restart& restart)
      : context_(context), storage_(storage), peers_(peers), restart_(restart) {}

  void storage_changed(uint8_t worker, StorageFault storage_fault,
                       const std::string& text) override;
  void engine_damaged(const std::string& text) override;
  /// If a disk error may have lost unsynced writes, arranges a restart for when the disk recovers.
  void schedule_reopen_if_unsynced();
  /// Runs on a storage thread between the chunks of a large value. It reports progress and yields
  /// the CPU to the workers.
  void between_chunks(const plugins::Progress& progress);

 private:
  void reopen_when_writable();

  const NodeContext& context_;
  StorageLifecycle& storage_;
  worker::PeerSender& peers_;
  const Restart restart_;
  io::Timer reopen_check_{context_.workers.main_loop(), [this] { reopen_when_writable(); }};
};

}  // namespace kindred::node
