#include "server/node/disk/storage_lifecycle.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>

#include "plugins/api/files.h"
#include "protocol/peer/membership/node_record_codec.h"
#include "protocol/scripts/catalog_bytes.h"
#include "replication/base/assert.h"
#include "replication/causal/value.h"
#include "server/config/resources.h"
#include "server/node/disk/backup_files.h"
#include "server/node/disk/node_files.h"
#include "server/storage/layout.h"
#include "server/storage/salvage.h"
#include "server/storage/saved_replicas.h"
#include "server/worker/settings.h"

namespace kindred::node {

namespace {

/// Returns advice for the operator on whether to keep the damaged engine files, which were moved to
/// another directory during recovery.
bool are_all_keys_replicated(const membership::ClusterConfig* cluster_config) {
  return cluster_config != nullptr && cluster_config->ring.list_length() > 1 &&
         std::ranges::count(cluster_config->keyspaces, 1, &Keyspace::replicas) == 0;
}

std::string advice_on_damaged_files(const membership::ClusterConfig* cluster_config) {
  return are_all_keys_replicated(cluster_config)
             ? "they may be deleted once this node's replicas are bootstrapped from the other "
               "members (filling_copies in INFO is 0)"
             : "keep them, as they are the only copy of keys that no other node holds; unreadable "
               "keys stay missing until a backup is restored (see \"Damaged\" in docs/disks.md)";
}

std::shared_ptr<const void> keep_large_value(std::string_view bytes) {
  Value value = Value::traced(bytes);
  // Share the value's buffer with the engine only if the buffer is not much larger than the value.
  // The engine counts only the value's size, so it would otherwise hold more memory than it knows.
  const bool is_kept = value.is_owned() && value.block_bytes() <= bytes.size() + bytes.size() / 8;
  return is_kept ? std::make_shared<const Value>(std::move(value)) : nullptr;
}

}  // namespace

uint8_t workers_required_by_data(const config::Config& config,
                                 const plugins::Capabilities& engine) {
  uint8_t count = 0;
  struct stat found {};
  while (engine.thread_bound && engine.persistent &&
         ::stat(engine_directory(config.dir, config.storage_engine, count).c_str(), &found) == 0) {
    ++count;
  }
  return count;
}

std::string StorageLifecycle::open(
    const std::function<std::string(const membership::NodeRecord&)>& accept_record,
    const std::function<void(const plugins::Progress&)>& on_progress) {
  std::string error;
  directory_ = NodeDirectory::open(config_->dir, &error);
  if (directory_ == nullptr) {
    return error;
  }
  NodeFiles files;
  if (const std::string warning = directory_->make_private(config_->unixsocket); !warning.empty()) {
    log_.warning(warning + "; other users may be able to read the node's data");
  }
  error = read_node_files(*directory_, &files);
  if (error.empty()) {
    error = accept_record(files.record);
  }
  if (!error.empty()) {
    return error;
  }
  if (!files.warning.empty()) {
    log_.warning(files.warning);
  }
  loaded_record_ = std::move(files.record);
  sync::BootSituation situation;
  situation.has_record = files.boot.has_value();
  situation.before = files.boot.value_or(sync::BootRecord{});
  situation.machine_boot_id = machine_boot_id();
  situation.engine = config_->storage_engine;

  // Check for existing data before opening an engine, which creates its directory.
  const plugins::EngineFactory* factory = registry_.find(config_->storage_engine);
  const bool per_worker = factory != nullptr && factory->capabilities.thread_bound;
  const uint8_t required =
      per_worker ? workers_required_by_data(*config_, factory->capabilities) : 0;
  if (required != 0 && required != worker_count_) {
    return "this storage engine divides its data by worker; set 'workers " +
           std::to_string(required) + "', or 0";
  }
  situation.engine_had_data = true;
  const unsigned engine_count = per_worker ? worker_count_ : 1;
  for (unsigned i = 0; i < engine_count; ++i) {
    plugins::OpenOptions options;
    options.dir = engine_directory(config_->dir, config_->storage_engine, i);
    options.settings = config::engine_settings(*config_);
    options.on_progress = on_progress;
    options.keep_value = keep_large_value;
    struct stat found {};
    situation.engine_had_data &= ::stat(options.dir.c_str(), &found) == 0;
    error = open_engine(options);
    if (!error.empty()) {
      return error;
    }
  }
  engine_capabilities_ = engines_.front()->capabilities();
  situation.engine_persistent = engine_capabilities_.persistent;
  least_durability_ = boot_durability_ =
      worker::effective_durability(config_->durability, engine_capabilities_);
  error = erase_former_cluster_data();
  if (!error.empty()) {
    return error;
  }
  error = record_startup(situation);
  return error.empty() ? "" : start_read_only(error);
}

// Records on disk that the node has started. The old boot file says how the previous run ended,
// which determines whether writes were lost and whether the saved Merkle trees are valid. It is
// overwritten last, so that a crash during this function does not lose that information.
std::string StorageLifecycle::record_startup(const sync::BootSituation& situation) {
  std::string error = record_bootstrap_needed(inherited_.replicas_bootstrapping ||
                                              sync::replicas_need_bootstrap(situation));
  if (error.empty()) {
    error = adopt_saved_trees(situation);
  }
  return error.empty()
             ? directory_->write(kBootFile, sync::encode_boot_record(boot_record(boot_durability_)))
             : error;
}

// Continues startup although the disk is not writable. Reads can be served, but writes are blocked
// until the start of this run has been recorded on disk.
std::string StorageLifecycle::start_read_only(const std::string& error) {
  if (loaded_record_.cluster_config == nullptr || engine_capabilities_.thread_bound) {
    // Fail the startup. Read-only mode is not available if the node has no data yet, or keeps its
    // data on an external server.
    return error;
  }
  shutdown_marker_.reset();
  if (!engine_capabilities_.persistent) {
    // An in-memory engine can accept writes without a disk, but the old boot file must be removed.
    // Otherwise a later start with the previous persistent engine would trust data that lacks those
    // writes.
    std::string unread;
    return directory_->remove(kBootFile) || !directory_->read(kBootFile, &unread) ? "" : error;
  }
  if (loaded_record_.replicas_bootstrapping) {
    // The replicas are incomplete, but it may not have been possible to record that on disk. With
    // durability `none` in the boot file, a restart after a crash also copies their data from other
    // nodes.
    boot_durability_ = Durability::kMemory;
  }
  has_written_ = false;
  log_.warning(error + "; serving reads only until the disk is writable again");
  held_writes_.emplace([this, boot = sync::encode_boot_record(boot_record(boot_durability_))] {
    plugins::Engine& engine = *engines_.front();
    const bool can_sync = engine_capabilities_.can_sync;
    plugins::Status status =
        engine.apply(plugins::WriteBatch(),
                     can_sync ? plugins::Durability::kGroup : plugins::Durability::kAsync);
    if (status.ok() && storage::can_save_replicas(engine_capabilities_)) {
      status = storage::take_shutdown_marker(engine).status;
    }
    if (!status.ok()) {
      return status;
    }
    const std::string failure = directory_->write(kBootFile, boot);
    return failure.empty() ? status
                           : plugins::Status(plugins::status_code_of_errno(errno), failure);
  });
  return "";
}

sync::BootRecord StorageLifecycle::boot_record(Durability durability) const {
  return {false, machine_boot_id(), durability, config_->storage_engine};
}

std::string StorageLifecycle::why_not_salvage(
    const membership::ClusterConfig* cluster_config) const {
  return config_->salvage_only_copies || cluster_config == nullptr ||
                 are_all_keys_replicated(cluster_config)
             ? ""
             : "some keys have no other replica, so restore a backup, or start the node with "
               "--salvage-only-copies yes to keep the readable keys and lose the others";
}

// Opens one engine. If its files are damaged, quarantines them and copies the readable records into
// new files.
std::string StorageLifecycle::open_engine(const plugins::OpenOptions& options) {
  const std::string& name = config_->storage_engine;
  std::string error = storage::finish_salvage(options.dir);
  plugins::OpenedEngine opened;
  if (error.empty() && !inherited_.salvages) {
    opened = storage::open_current_layout(registry_, name, options);
  }
  const bool is_damaged =
      inherited_.salvages || opened.status.code == plugins::StatusCode::kCorruption;
  if (const std::string why = why_not_salvage(loaded_record_.cluster_config.get());
      error.empty() && is_damaged && !why.empty()) {
    error = "its files are damaged: " + opened.status.text() + "; " + why;
  }
  if (error.empty() && is_damaged) {
    log_.warning("Damaged files of the storage engine '" + name +
                 "': " + (inherited_.salvages ? "detected at runtime" : opened.status.text()) +
                 "; salvaging the readable records");
    // Salvaging can lose writes, so the replicas must copy their data from other nodes afterwards.
    // Record that first, because a restart would no longer detect the damage once the files have
    // been replaced.
    error = record_bootstrap_needed(true);
    const storage::Salvage salvage = error.empty()
                                         ? storage::salvage_engine(registry_, name, options)
                                         : storage::Salvage{error, "", 0, 0};
    error = salvage.error;
    if (error.empty()) {
      salvaged_ranges_lost_ += salvage.ranges_lost;
      log_.warning("Kept " + std::to_string(salvage.records) + " records; " +
                   std::to_string(salvage.ranges_lost) +
                   " ranges could not be read. The damaged "
                   "files are in '" +
                   salvage.quarantine_dir +
                   "': " + advice_on_damaged_files(loaded_record_.cluster_config.get()));
      opened = storage::open_current_layout(registry_, name, options);
    }
  }
  if (error.empty() && !opened.status.ok()) {
    error = opened.status.text();
  }
  if (!error.empty()) {
    return "storage engine '" + name + "': " + error;
  }
  engines_.push_back(std::move(opened.engine));
  return "";
}

// If `is_needed` is true, records in the node file that the replicas must copy their data from
// other nodes. Call this before overwriting the boot file, which may be the only evidence of lost
// writes. Otherwise a restart during the copy would treat the replicas as complete.
std::string StorageLifecycle::record_bootstrap_needed(bool is_needed) {
  // With only one replica, there is no other node to bootstrap from.
  const bool has_other_replicas = loaded_record_.cluster_config != nullptr &&
                                  loaded_record_.cluster_config->ring.list_length() > 1;
  if (!has_other_replicas || loaded_record_.replicas_bootstrapping || !is_needed) {
    return "";
  }
  loaded_record_.replicas_bootstrapping = true;
  std::string bytes;
  peer::encode_node_record(loaded_record_, &bytes);
  return directory_->write(kNodeRecordFile, bytes);
}

// Erases the data of a cluster that this node has left, so that it cannot leak into another
// cluster.
std::string StorageLifecycle::erase_former_cluster_data() {
  if (!loaded_record_.must_erase_data) {
    return "";
  }
  for (const auto& engine : engines_) {
    plugins::Status status = engine->erase("", "");
    if (status.ok() && engine_capabilities_.can_sync) {
      status = engine->apply(plugins::WriteBatch(), plugins::Durability::kGroup);
    }
    if (!status.ok()) {
      return "erasing the data of a cluster that this node left: " + status.text();
    }
  }
  std::string error = directory_->write(
      kLibrariesFile, scripts::encode_catalog_file({catalog::CatalogKind::kLibraries}));
  if (!error.empty()) {
    return error;
  }
  loaded_record_.must_erase_data = false;
  std::string bytes;
  peer::encode_node_record(loaded_record_, &bytes);
  return directory_->write(kNodeRecordFile, bytes);
}

// Decides whether the Merkle trees saved at the last shutdown can be used. The marker that declares
// them valid is removed from the engine in either case, because new writes will make the saved
// trees stale.
std::string StorageLifecycle::adopt_saved_trees(const sync::BootSituation& situation) {
  if (!storage::can_save_replicas(engine_capabilities_)) {
    return "";
  }
  const storage::TakenShutdownMarker taken = storage::take_shutdown_marker(*engines_.front());
  if (!taken.status.ok()) {
    return "storage engine '" + config_->storage_engine + "': " + taken.status.text();
  }
  const bool is_trusted = !inherited_.replicas_bootstrapping && !inherited_.salvages &&
                          situation.before.clean_stop && !sync::replicas_need_bootstrap(situation);
  shutdown_marker_ = is_trusted ? taken.mark : std::nullopt;
  return "";
}

void StorageLifecycle::delete_saved_trees(uint64_t restored_replicas) {
  if (!shutdown_marker_) {
    return;
  }
  shutdown_marker_.reset();
  log_.notice("Restored the Merkle trees and key counts of " + std::to_string(restored_replicas) +
              " partitions; verifying them in the background");
  if (const plugins::Status status = storage::drop_saved_replicas(*engines_.front());
      !status.ok()) {
    log_.warning("Could not delete the saved Merkle trees: " + status.text());
  }
}

void StorageLifecycle::set_fault(uint8_t worker, StorageFault storage_fault,
                                 const std::string& text) {
  const bool was_healthy = accepts_writes();
  faults_[worker] = storage_fault;
  if (storage_fault != StorageFault::kNone) {
    if (was_healthy || fault_text_ != text) {
      log_.warning("The storage engine is rejecting writes: " + text);
    }
    fault_text_ = text;
    return;
  }
  if (accepts_writes()) {
    log_.notice("The storage engine accepts writes again");
    fault_text_.clear();
    has_written_ = true;
  }
}

// Syncs and closes the engines. A shutdown is recorded as clean only after all writes are on disk,
// regardless of the durability setting.
std::string StorageLifecycle::close(bool is_clean) {
  // If the disk has been unwritable since startup, nothing has changed. There is then nothing to
  // sync, and the existing boot file is still accurate.
  const bool has_new_writes = !are_writes_held();
  for (const auto& engine : engines_) {
    plugins::Status status;
    if (engine_capabilities_.can_sync && has_new_writes) {
      status = engine->apply(plugins::WriteBatch(), plugins::Durability::kGroup);
    }
    if (status.ok()) {
      status = engine->close();
    }
    if (!status.ok()) {
      return "closing the storage engine: " + status.text();
    }
  }
  if (!is_clean || !has_new_writes) {
    return "";
  }
  sync::BootRecord clean = boot_record(least_durability_);
  clean.clean_stop = true;
  return directory_->write(kBootFile, sync::encode_boot_record(clean));
}

StorageFault StorageLifecycle::worst_fault() const {
  return *std::max_element(faults_.begin(), faults_.end());
}

bool StorageLifecycle::needs_reopen() const {
  return least_durability_ != Durability::kSynced && !accepts_writes() && has_written_;
}

std::string StorageLifecycle::prepare_durability(Durability durability) {
  boot_durability_ = std::min(boot_durability_, durability);
  return sync::encode_boot_record(boot_record(boot_durability_));
}

void StorageLifecycle::commit_durability(Durability durability) {
  KINDRED_ASSERT(boot_durability_ <= durability,
                 "The boot file must record a weaker durability before any write uses it.");
  least_durability_ = std::min(least_durability_, durability);
}

}  // namespace kindred::node
