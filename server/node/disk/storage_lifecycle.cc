#include "server/node/disk/storage_lifecycle.h"

#include <algorithm>
#include <fstream>

#include "plugins/api/files.h"
#include "plugins/api/identity.h"
#include "plugins/api/sync_marks.h"
#include "protocol/peer/membership/node_record_codec.h"
#include "protocol/record/key.h"
#include "protocol/record/record.h"
#include "protocol/scripts/catalog_bytes.h"
#include "replication/atomic/log/log_record.h"
#include "replication/base/assert.h"
#include "replication/causal/value.h"
#include "server/config/resources.h"
#include "server/storage/layout.h"
#include "server/storage/paged/page_batches.h"
#include "server/storage/salvage.h"
#include "server/storage/saved_replicas.h"
#include "server/worker/settings.h"

namespace kindred::node {

namespace {

/// Returns the kernel's boot ID, which changes at every reboot, or an empty string if it is
/// unavailable.
std::string machine_boot_id() {
  std::ifstream stream("/proc/sys/kernel/random/boot_id");
  std::string id;
  std::getline(stream, id);
  return id;
}

bool are_all_keys_replicated(const membership::ClusterConfig* cluster_config) {
  return cluster_config != nullptr && cluster_config->ring.list_length() > 1 &&
         std::ranges::count(cluster_config->keyspaces, 1, &Keyspace::replicas) == 0;
}

/// Returns whether all of the engine's files must exist in `dir` (OpenOptions::is_established).
bool is_established(const std::string& dir, const sync::BootSituation& situation, bool is_member) {
  if (!storage::is_present(dir)) {
    return false;
  }
  if (situation.has_record) {
    return situation.before.has_sync_marks && situation.before.engine == situation.engine;
  }
  // The boot file is lost, or this is a checkpoint. RocksDB's checkpoints have no sync marks.
  const bool is_rocksdb_checkpoint = storage::is_present(dir + "/CURRENT") &&
                                     storage::is_present(dir + "/" + plugins::kIdentityFile) &&
                                     !storage::is_present(dir + plugins::kListOfWriteLogs) &&
                                     !storage::is_present(dir + plugins::kListOfRocksdbFiles);
  return is_member && !is_rocksdb_checkpoint;
}

bool has_records(plugins::Engine& engine) {
  bool is_empty = true;
  const auto visit = [&is_empty](std::string_view, std::string_view) {
    is_empty = false;
    return false;
  };
  return !engine.scan("", "", visit).ok() || !is_empty;
}

/// Returns advice for the operator on whether to keep the damaged engine files, which were moved to
/// another directory during recovery.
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

/// Returns whether the configuration tells the node to form a cluster together with others.
bool expects_other_nodes(const config::Config& config) {
  const auto is_own = [&config](const membership::Address& seed) {
    return seed.port == config.effective_peer_port() &&
           (seed.host == config.announce_host || std::ranges::count(config.bind, seed.host) != 0);
  };
  return config.bootstrap_expect != 1 && !std::ranges::all_of(config.seeds, is_own);
}

/// Returns whether a stored record is certain to hold nothing that a client has written.
bool is_bookkeeping(std::string_view stored_key, std::string_view bytes,
                    const KeyPartitions& partitions) {
  const auto kind = static_cast<record::StoredKind>(stored_key.front());
  if (kind != record::StoredKind::kLogRecord) {
    return kind == record::StoredKind::kRoundMark || kind == record::StoredKind::kSave;
  }
  // After a crash, an acknowledged write may be only in the log.
  KeyRef key;
  State state;
  const bool is_readable = record::decode_stored_key(stored_key, partitions, &key) &&
                           record::decode_record(key, bytes, &state);
  const auto logged = is_readable ? atomic::decode_log_record(state) : std::nullopt;
  return logged && (logged->entry == nullptr ||
                    (logged->entry->effects.empty() && logged->entry->prepared.empty()));
}

}  // namespace

uint8_t workers_required_by_data(const config::Config& config,
                                 const plugins::Capabilities& engine) {
  uint8_t count = 0;
  while (engine.thread_bound && engine.persistent &&
         storage::is_present(backup::engine_directory(config.dir, config.storage_engine, count))) {
    ++count;
  }
  return count;
}

Result<> StorageLifecycle::open(
    const std::function<Result<>(const membership::NodeRecord&)>& accept_record,
    const std::function<void(const plugins::Progress&)>& on_progress) {
  auto opened = NodeDirectory::open(config_->dir);
  KINDRED_TRY(opened);
  directory_ = std::move(*opened);
  if (const Result<> closed = directory_->make_private(config_->unixsocket); !closed) {
    log_.warning(closed.error() + "; other users may be able to read the node's data");
  }
  Result<NodeFiles> files = directory_->read_node_files();
  KINDRED_TRY(files);
  KINDRED_TRY(accept_record(files->record));
  if (!files->warning.empty()) {
    log_.warning(files->warning);
  }
  loaded_record_ = std::move(files->record);
  sync::BootSituation situation;
  situation.has_record = files->boot.has_value();
  situation.before = files->boot.value_or(sync::BootRecord{});
  situation.machine_boot_id = machine_boot_id();
  situation.engine = config_->storage_engine;

  // Check for existing data before opening an engine, which creates its directory.
  const plugins::EngineFactory* factory = registry_.find(config_->storage_engine);
  const bool per_worker = factory != nullptr && factory->capabilities.thread_bound;
  const uint8_t required =
      per_worker ? workers_required_by_data(*config_, factory->capabilities) : 0;
  if (required != 0 && required != worker_count_) {
    return make_error("this storage engine divides its data by worker; set 'workers " +
                      std::to_string(required) + "', or 0");
  }
  situation.engine_had_data = true;
  const unsigned engine_count = per_worker ? worker_count_ : 1;
  for (unsigned i = 0; i < engine_count; ++i) {
    plugins::OpenOptions options;
    options.dir = backup::engine_directory(config_->dir, config_->storage_engine, i);
    options.settings = config::engine_settings(*config_);
    options.on_progress = on_progress;
    options.keep_value = keep_large_value;
    KINDRED_TRY(storage::finish_salvage(options.dir));
    if (factory != nullptr && factory->capabilities.persistent && situation.has_record &&
        situation.before.engine == situation.engine && storage::is_missing(options.dir)) {
      const std::string loss = "The data directory '" + options.dir + "' is missing";
      if (const Result<> allowed = check_may_salvage(loaded_record_.cluster_config.get());
          !allowed) {
        return make_error(loss + "; " + allowed.error());
      }
      log_.warning(loss + "; starting without its data");
    }
    options.is_established =
        is_established(options.dir, situation, loaded_record_.cluster_config != nullptr);
    situation.engine_had_data &= storage::is_present(options.dir + "/" + plugins::kIdentityFile);
    if (const Result<> engine = open_engine(options); !engine) {
      return make_error("storage engine '" + engine_name() + "': " + engine.error());
    }
  }
  // A new node could form a cluster that serves this data without passwords, flushed keys included.
  if ((situation.has_record || situation.engine_had_data) &&
      storage::is_missing(directory_->path_of(kNodeRecordFile)) && has_records(*engines_.front())) {
    return make_error(directory_->lost_identity_text("missing"));
  }
  engine_capabilities_ = engines_.front()->capabilities();
  situation.engine_persistent = engine_capabilities_.persistent;
  least_durability_ = boot_durability_ =
      worker::effective_durability(config_->durability, engine_capabilities_);
  // Missing files do not show that the node was never used.
  if (situation.engine_had_data || !engine_capabilities_.persistent ||
      engine_capabilities_.thread_bound) {
    give_up_unused_cluster();
  }
  KINDRED_TRY(erase_former_cluster_data());
  const Result<> recorded = record_startup(situation);
  return recorded ? recorded : start_read_only(recorded.error());
}

// Records on disk that the node has started. The old boot file says how the previous run ended,
// which determines whether writes were lost and whether the saved Merkle trees are valid. It is
// overwritten last, so that a crash during this function does not lose that information.
Result<> StorageLifecycle::record_startup(const sync::BootSituation& situation) {
  KINDRED_TRY(record_bootstrap_needed(inherited_.replicas_bootstrapping ||
                                      sync::replicas_need_bootstrap(situation)));
  KINDRED_TRY(adopt_saved_trees(situation));
  for (const auto& engine : engines_) {  // With the boot file, the engine counts as established.
    KINDRED_TRY(storage::engine_result(storage::sync_if_possible(*engine)));
  }
  return directory_->write(kBootFile, sync::encode_boot_record(boot_record(boot_durability_)));
}

// Continues startup although the disk is not writable. Reads can be served, but writes are blocked
// until the start of this run has been recorded on disk.
Result<> StorageLifecycle::start_read_only(const std::string& error) {
  if (loaded_record_.cluster_config == nullptr || engine_capabilities_.thread_bound) {
    // Fail the startup. Read-only mode is not available if the node has no data yet, or keeps its
    // data on an external server.
    return make_error(error);
  }
  shutdown_marker_.reset();
  if (!engine_capabilities_.persistent) {
    // An in-memory engine can accept writes without a disk, but the old boot file must be removed.
    // Otherwise a later start with the previous persistent engine would trust data that lacks those
    // writes.
    const bool is_gone =
        directory_->remove(kBootFile) || storage::is_missing(directory_->path_of(kBootFile));
    return is_gone ? Result<>() : make_error(error);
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
    plugins::Status status =
        engine.apply(plugins::WriteBatch(), storage::strongest_durability(engine));
    if (status.ok() && storage::can_save_replicas(engine_capabilities_)) {
      status = storage::take_shutdown_marker(engine).status;
    }
    const std::string path = directory_->path_of(kBootFile);
    return status.ok() ? plugins::file_status("write", path, plugins::replace_synced(path, boot))
                       : status;
  });
  return {};
}

sync::BootRecord StorageLifecycle::boot_record(Durability durability) const {
  return {false, machine_boot_id(), durability, config_->storage_engine};
}

Result<> StorageLifecycle::check_may_salvage(
    const membership::ClusterConfig* cluster_config) const {
  if (config_->salvage_only_copies || cluster_config == nullptr ||
      are_all_keys_replicated(cluster_config)) {
    return {};
  }
  return make_error(
      "some keys have no other replica, so restore a backup, or start the node with "
      "--salvage-only-copies yes to keep the readable keys and lose the others");
}

Result<> StorageLifecycle::open_engine(const plugins::OpenOptions& options) {
  plugins::OpenedEngine opened;
  if (!inherited_.salvages) {
    opened = storage::open_current_layout(registry_, engine_name(), options);
  }
  if (inherited_.salvages || opened.status.code == plugins::StatusCode::kCorruption) {
    KINDRED_TRY(salvage(options, opened.status));
    opened = storage::open_current_layout(registry_, engine_name(), options);
  }
  KINDRED_TRY(storage::engine_result(opened.status));
  engines_.push_back(std::move(opened.engine));
  return {};
}

// Quarantines the damaged files of an engine, and copies the readable records into new files.
Result<> StorageLifecycle::salvage(const plugins::OpenOptions& options,
                                   const plugins::Status& damage) {
  const membership::ClusterConfig* cluster_config = loaded_record_.cluster_config.get();
  if (const Result<> allowed = check_may_salvage(cluster_config); !allowed) {
    return make_error("its files are damaged: " + damage.text() + "; " + allowed.error());
  }
  log_.warning("Damaged files of the storage engine '" + engine_name() +
               "': " + (inherited_.salvages ? "detected at runtime" : damage.text()) +
               "; salvaging the readable records");
  // Salvaging can lose writes, so the replicas must copy their data from other nodes afterwards.
  // Record that first, because a restart would no longer detect the damage once the files have been
  // replaced.
  KINDRED_TRY(record_bootstrap_needed(true));
  const auto kept = storage::salvage_engine(registry_, engine_name(), options);
  KINDRED_TRY(kept);
  salvaged_ranges_lost_ += kept->ranges_lost;
  log_.warning("Kept " + std::to_string(kept->records) + " records; " +
               std::to_string(kept->ranges_lost) +
               " ranges could not be read. The damaged files are in '" + kept->quarantine_dir +
               "': " + advice_on_damaged_files(cluster_config));
  return {};
}

// If `is_needed` is true, records in the node file that the replicas must copy their data from
// other nodes. Call this before overwriting the boot file, which may be the only evidence of lost
// writes. Otherwise a restart during the copy would treat the replicas as complete.
Result<> StorageLifecycle::record_bootstrap_needed(bool is_needed) {
  // With only one replica, there is no other node to bootstrap from.
  const bool has_other_replicas = loaded_record_.cluster_config != nullptr &&
                                  loaded_record_.cluster_config->ring.list_length() > 1;
  if (!has_other_replicas || loaded_record_.replicas_bootstrapping || !is_needed) {
    return {};
  }
  loaded_record_.replicas_bootstrapping = true;
  return write_loaded_record();
}

Result<> StorageLifecycle::write_loaded_record() const {
  std::string bytes;
  peer::encode_node_record(loaded_record_, &bytes);
  return directory_->write(kNodeRecordFile, bytes);
}

// Whatever cannot be read counts as data, and so do salvaged files and those of another engine.
bool StorageLifecycle::holds_no_data() const {
  const auto is_other_data = [this](const storage::Path& path) {
    const std::string name = path.filename();
    return name.starts_with("data-") && (!name.starts_with("data-" + engine_name()) ||
                                         name.find(".damaged-") != std::string::npos);
  };
  const auto entries = storage::list_directory(config_->dir);
  const auto file = directory_->read(kLibrariesFile);
  catalog::CatalogUpdate libraries{catalog::CatalogKind::kLibraries};
  bool is_empty = salvaged_ranges_lost_ == 0 && entries &&
                  std::ranges::none_of(*entries, is_other_data) && file &&
                  (!*file || scripts::decode_catalog_file(**file, &libraries)) &&
                  libraries.entries.empty();
  const KeyPartitions partitions = loaded_record_.cluster_config->partitions();
  const auto visit = [&](std::string_view stored_key, std::string_view bytes) {
    is_empty = is_empty && is_bookkeeping(stored_key, bytes, partitions);
    return is_empty;
  };
  return std::ranges::all_of(
      engines_, [&](const auto& engine) { return engine->scan("", "", visit).ok() && is_empty; });
}

// A node that was first started without its seeds, as the Debian package does, has formed a cluster
// of its own. If nobody has used or changed that cluster, the node starts again as a new one.
void StorageLifecycle::give_up_unused_cluster() {
  const auto cluster = loaded_record_.cluster_config;
  if (cluster != nullptr && membership::is_lone_founder(*cluster) &&
      loaded_record_.acceptor.cluster_config == nullptr && expects_other_nodes(*config_) &&
      holds_no_data()) {
    log_.notice("Giving up the unused cluster " + membership::id_text(cluster->cluster_id) +
                ", because this node now has seeds");
    loaded_record_ = {};
    loaded_record_.must_erase_data = true;
  }
}

// Erases the data of a cluster that this node has left, so that it cannot leak into another
// cluster.
Result<> StorageLifecycle::erase_former_cluster_data() {
  if (!loaded_record_.must_erase_data) {
    return {};
  }
  for (const auto& engine : engines_) {
    plugins::Status status = engine->erase("", "");
    if (status.ok()) {
      status = storage::sync_if_possible(*engine);
    }
    if (!status.ok()) {
      return make_error("erasing the data of a cluster that this node left: " + status.text());
    }
  }
  KINDRED_TRY(directory_->write(kLibrariesFile,
                                scripts::encode_catalog_file({catalog::CatalogKind::kLibraries})));
  loaded_record_.must_erase_data = false;
  return write_loaded_record();
}

// Decides whether the Merkle trees saved at the last shutdown can be used. The marker that declares
// them valid is removed from the engine in either case, because new writes will make the saved
// trees stale.
Result<> StorageLifecycle::adopt_saved_trees(const sync::BootSituation& situation) {
  if (!storage::can_save_replicas(engine_capabilities_)) {
    return {};
  }
  const storage::TakenShutdownMarker taken = storage::take_shutdown_marker(*engines_.front());
  if (!taken.status.ok()) {
    return make_error("storage engine '" + engine_name() + "': " + taken.status.text());
  }
  const bool is_trusted = !inherited_.replicas_bootstrapping && !inherited_.salvages &&
                          situation.before.clean_stop && !sync::replicas_need_bootstrap(situation);
  shutdown_marker_ = is_trusted ? taken.mark : std::nullopt;
  return {};
}

void StorageLifecycle::delete_saved_trees(uint64_t restored_replicas) {
  if (!shutdown_marker_) {
    return;
  }
  shutdown_marker_.reset();
  log_.detail("Restored the Merkle trees and key counts of " + std::to_string(restored_replicas) +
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
Result<> StorageLifecycle::close(bool is_clean) {
  // If the disk has been unwritable since startup, nothing has changed. There is then nothing to
  // sync, and the existing boot file is still accurate.
  const bool has_new_writes = !are_writes_held();
  for (const auto& engine : engines_) {
    plugins::Status status =
        has_new_writes ? storage::sync_if_possible(*engine) : plugins::Status();
    if (status.ok()) {
      status = engine->close();
    }
    if (!status.ok()) {
      return make_error("closing the storage engine: " + status.text());
    }
  }
  if (!is_clean || !has_new_writes) {
    return {};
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
