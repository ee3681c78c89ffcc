#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "plugins/api/registry.h"
#include "protocol/record/saved_replica.h"
#include "replication/membership/node_record.h"
#include "replication/ports/ports.h"
#include "replication/sync/boot_record.h"
#include "server/config/config.h"
#include "server/log/log.h"
#include "server/node/disk/node_directory.h"
#include "server/storage/held_writes.h"

namespace kindred::node {

/// The state passed to the next Node when the node restarts within the same process.
struct NextRun {
  bool replicas_bootstrapping = false;  // The replicas may have lost acknowledged writes.
  bool salvages = false;  // The engine's files are damaged, so readable records must be salvaged.
};

/// Owns the data directory and the storage engines. It opens, salvages and closes the engines,
/// tracks their errors, and maintains the boot file, from which the next startup learns whether
/// writes were lost.
class StorageLifecycle {
 public:
  StorageLifecycle(const std::shared_ptr<const config::Config>& config,
                   const plugins::Registry& registry, uint8_t worker_count, NextRun inherited,
                   logging::Log& log)
      : config_(config),
        registry_(registry),
        worker_count_(worker_count),
        inherited_(inherited),
        log_(log),
        faults_(worker_count, StorageFault::kNone) {}

  /// Locks the directory, opens the engines and records the startup. The engines call `on_progress`
  /// between the chunks of a large value. An error from `accept_record` ends the startup before any
  /// data is touched.
  Result<> open(const std::function<Result<>(const membership::NodeRecord&)>& accept_record,
                const std::function<void(const plugins::Progress&)>& on_progress);
  /// Closes the engines and, if `is_clean` is true, records a clean shutdown.
  Result<> close(bool is_clean);

  const NodeDirectory& directory() const { return *directory_; }
  const std::vector<std::unique_ptr<plugins::Engine>>& engines() const { return engines_; }
  plugins::Engine& engine_of(uint8_t worker) { return *engines_[engines_.size() > 1 ? worker : 0]; }
  const std::string& engine_name() const { return config_->storage_engine; }
  const plugins::Capabilities& capabilities() const { return engine_capabilities_; }
  /// Returns the node record that open() read. It is valid until take_loaded_record() is called.
  const membership::NodeRecord& loaded_record() const { return loaded_record_; }
  membership::NodeRecord take_loaded_record() { return std::move(loaded_record_); }
  /// Returns null unless the disk was unwritable at startup.
  storage::HeldWrites* held_writes() { return held_writes_ ? &*held_writes_ : nullptr; }
  bool are_writes_held() const { return held_writes_ && held_writes_->is_held(); }
  /// Fails if corrupt files may not be salvaged. The error says what to do instead.
  Result<> check_may_salvage(const membership::ClusterConfig* cluster_config) const;
  uint64_t salvaged_ranges_lost() const { return salvaged_ranges_lost_; }

  const std::optional<record::ShutdownMarker>& shutdown_marker() const { return shutdown_marker_; }
  /// Deletes the saved Merkle trees. Call this once all workers have loaded theirs.
  void delete_saved_trees(uint64_t restored_replicas);

  /// Records a worker's storage error, or its recovery.
  void set_fault(uint8_t worker, StorageFault storage_fault, const std::string& text);
  StorageFault worst_fault() const;
  const std::string& fault_text() const { return fault_text_; }
  /// Returns true if the engine is rejecting writes and may have lost unsynced ones.
  bool needs_reopen() const;

  Durability least_durability() const { return least_durability_; }
  /// Returns the boot file contents that must be on disk before a weaker `durability` is used.
  std::string prepare_durability(Durability durability);
  /// Records that the result of prepare_durability() is on disk.
  void commit_durability(Durability durability);

 private:
  Result<> open_engine(const plugins::OpenOptions& options);
  Result<> salvage(const plugins::OpenOptions& options, const plugins::Status& damage);
  Result<> record_startup(const sync::BootSituation& situation);
  Result<> start_read_only(const std::string& error);
  Result<> record_bootstrap_needed(bool is_needed);
  Result<> write_loaded_record() const;
  bool holds_no_data() const;
  void give_up_unused_cluster();
  Result<> erase_former_cluster_data();
  Result<> adopt_saved_trees(const sync::BootSituation& situation);
  sync::BootRecord boot_record(Durability durability) const;
  bool accepts_writes() const { return worst_fault() == StorageFault::kNone; }

  const std::shared_ptr<const config::Config>& config_;  // Follows CONFIG SET.
  const plugins::Registry& registry_;
  const uint8_t worker_count_;
  const NextRun inherited_;
  logging::Log& log_;

  std::unique_ptr<NodeDirectory> directory_;
  membership::NodeRecord loaded_record_;
  std::vector<std::unique_ptr<plugins::Engine>> engines_;  // One shared engine, or one per worker.
  plugins::Capabilities engine_capabilities_;
  /// Present if the disk was not writable at startup.
  std::optional<storage::HeldWrites> held_writes_;
  /// After starting on an unwritable disk, this is false until the first successful write.
  bool has_written_ = true;
  /// The marker written at the last clean shutdown, which identifies the Merkle trees saved then.
  /// It is cleared once all workers have loaded their trees.
  std::optional<record::ShutdownMarker> shutdown_marker_;
  std::vector<StorageFault> faults_;  // The current storage error of each worker.
  std::string fault_text_;
  /// The weakest `durability` setting in effect since the node started.
  Durability least_durability_ = Durability::kMemory;
  /// The weakest `durability` setting that has been, or is being, written to the boot file. The
  /// next startup uses it to decide whether a crash lost writes.
  Durability boot_durability_ = Durability::kMemory;
  uint64_t salvaged_ranges_lost_ = 0;
};

/// Returns the number of workers among which the stored data is divided, or 0 if any number can
/// open it.
uint8_t workers_required_by_data(const config::Config& config, const plugins::Capabilities& engine);

}  // namespace kindred::node
