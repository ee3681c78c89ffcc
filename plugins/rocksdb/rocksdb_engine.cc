#include "plugins/rocksdb/rocksdb_engine.h"

#include <fcntl.h>
#include <rocksdb/db.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/sst_file_writer.h>
#include <rocksdb/table.h>
#include <rocksdb/utilities/checkpoint.h>
#include <rocksdb/version.h>
#include <rocksdb/write_batch.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <filesystem>
#include <memory>
#include <mutex>
#include <set>
#include <shared_mutex>
#include <string>
#include <string_view>
#include <thread>
#include <tuple>
#include <utility>
#include <vector>

#include "plugins/api/files.h"
#include "plugins/api/identity.h"
#include "plugins/rocksdb/rocksdb_files.h"
#include "plugins/rocksdb/rocksdb_options.h"

namespace kindred::plugins::rocks {
namespace {

rocksdb::Slice to_slice(std::string_view bytes) {
  return {bytes.data(), bytes.size()};
}
std::string_view to_view(const rocksdb::Slice& slice) {
  return {slice.data(), slice.size()};
}

StatusCode error_code_of(const rocksdb::Status& status) {
  if (status.IsPathNotFound()) {
    return StatusCode::kCorruption;  // A file of the database is missing.
  }
  if (status.IsNotFound()) {
    return StatusCode::kNotFound;
  }
  if (status.IsNoSpace() || status.subcode() == rocksdb::Status::kSpaceLimit) {
    return StatusCode::kNoSpace;
  }
  if (status.IsIncomplete()) {
    return StatusCode::kWouldBlock;
  }
  if (status.IsCorruption()) {
    return StatusCode::kCorruption;
  }
  if (status.IsNotSupported()) {
    return StatusCode::kNotSupported;
  }
  if (status.IsInvalidArgument()) {
    return StatusCode::kInvalidArgument;
  }
  // RocksDB has no status code for EROFS, so recognize that error by its message.
  if (status.IsIOError() && status.ToString().find("Read-only file system") != std::string::npos) {
    return StatusCode::kReadOnly;
  }
  return StatusCode::kIoError;
}

Status to_status(const rocksdb::Status& status) {
  if (status.ok()) {
    return Status();
  }
  const StatusCode code = error_code_of(status);
  return code == StatusCode::kNotFound ? Status(code)
                                       : Status(code, "rocksdb: " + status.ToString());
}

// Before version 8.5.3, a RocksDB iterator that cannot read the first block of a table file skips
// the rest of that level and reports no error (https://github.com/facebook/rocksdb/pull/11782).
constexpr bool kIteratorsHideErrors =
    std::tuple(ROCKSDB_MAJOR, ROCKSDB_MINOR, ROCKSDB_PATCH) < std::tuple(8, 5, 3);

// Returns the read error, if any, that `iterator` hid when it moved from the key `from` to its
// current position. The move is repeated by an iterator that ignores range deletions, because the
// defect is in the code that handles them.
rocksdb::Status find_hidden_error(rocksdb::DB& db, rocksdb::ReadOptions options,
                                  std::string_view from, const rocksdb::Iterator& iterator) {
  options.ignore_range_deletions = true;
  const std::unique_ptr<rocksdb::Iterator> probe(db.NewIterator(options));
  probe->Seek(to_slice(from));
  while (probe->Valid() && (!iterator.Valid() || probe->key().compare(iterator.key()) < 0)) {
    probe->Next();
  }
  return probe->status();
}

rocksdb::Status verify_table(const std::string& path, rocksdb::Env* env, bool is_direct) {
  rocksdb::BlockBasedTableOptions table;
  table.no_block_cache = true;
  rocksdb::Options options;
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  options.env = env;
  options.use_direct_reads = is_direct;
  rocksdb::SstFileReader reader(options);
  const rocksdb::Status status = reader.Open(path);
  return status.ok() ? reader.VerifyChecksum() : status;
}

// Checks that `dir` is writable by writing, syncing and deleting a test file.
Status try_writing(const std::string& dir) {
  // This is roughly the space needed to open a database.
  constexpr std::size_t kTrialBytes = std::size_t{1} << 20;
  const std::string path = dir + "/TRIAL";
  const int error = write_synced(path, std::string(kTrialBytes, '\0'));
  ::unlink(path.c_str());
  return file_status("write", path, error);
}

// Checkpoints share files through hard links. Rewriting those takes space instead of freeing any.
Status check_room_for_linked_files(const std::string& dir) {
  namespace fs = std::filesystem;
  std::uint64_t linked_bytes = 0;
  std::error_code error;
  for (fs::directory_iterator file(dir, error), end; !error && file != end; file.increment(error)) {
    struct stat found {};
    if (::stat(file->path().c_str(), &found) == 0 && S_ISREG(found.st_mode) && found.st_nlink > 1) {
      linked_bytes += static_cast<std::uint64_t>(found.st_size);
    }
  }
  if (error || linked_bytes <= fs::space(dir, error).available / 2) {
    return file_status("read", dir, error.value());
  }
  return Status(StatusCode::kNoSpace,
                "backups or the checkpoint of SAVE keep " + std::to_string(linked_bytes >> 20) +
                    " MB of the data files on this disk; delete them or move them to another disk");
}

struct PinnedSlice {
  PinnedSlice() noexcept {}  // NOLINT: PinnableSlice() does not throw but is not noexcept
  rocksdb::PinnableSlice slice;
};

class RocksdbEngine : public Engine {
 public:
  // If `needs_reopen` is set, `db` is read-only and the next write tries to reopen it.
  RocksdbEngine(std::unique_ptr<DatabaseFiles> files, std::unique_ptr<rocksdb::DB> db,
                const rocksdb::Options& options, std::string dir, bool needs_reopen)
      : files_(std::move(files)),
        options_(options),
        db_(std::move(db)),
        needs_reopen_(needs_reopen),
        dir_(std::move(dir)) {
    remove_incoming();
  }

  Capabilities capabilities() const override { return kCapabilities; }

  Status get(std::string_view key, std::string* value) override {
    const std::shared_lock lock(gate_);
    return db_ == nullptr ? gone()
                          : to_status(db_->Get(rocksdb::ReadOptions(), to_slice(key), value));
  }

  TryGet try_get(std::string_view key, PinnedValue* value) override {
    rocksdb::PinnableSlice& slice = value->hold<PinnedSlice>().slice;
    const CachedReadsOnly no_waiting;
    const std::shared_lock lock(gate_);
    const rocksdb::Status status =
        db_ == nullptr
            ? rocksdb::Status::Incomplete()
            : db_->Get(rocksdb::ReadOptions(), db_->DefaultColumnFamily(), to_slice(key), &slice);
    if (status.ok()) {
      value->set_view(to_view(slice));
      return TryGet::kFound;
    }
    value->reset();
    return status.IsNotFound() ? TryGet::kNotFound : TryGet::kWouldBlock;
  }

  Status apply(const WriteBatch& batch, Durability durability) override {
    if (!batch.well_formed()) {
      return Status(StatusCode::kInvalidArgument, "malformed batch: an empty or oversized key");
    }
    if (batch.empty() && durability != Durability::kGroup) {
      return Status();
    }
    constexpr std::size_t kHeaderBytes = 12;
    constexpr std::size_t kBytesPerOperation = 11;
    rocksdb::WriteBatch writes(kHeaderBytes + batch.payload_bytes() +
                               batch.size() * kBytesPerOperation);
    for (const WriteBatch::Operation operation : batch) {
      const rocksdb::Status added =
          operation.kind == WriteBatch::Kind::kPut
              ? writes.Put(to_slice(operation.key), to_slice(operation.value))
              : writes.Delete(to_slice(operation.key));
      if (!added.ok()) {
        return to_status(added);
      }
    }
    rocksdb::WriteOptions options;
    options.disableWAL = durability == Durability::kNone;
    options.sync = durability == Durability::kGroup;
    return change([&](rocksdb::DB& db) {
      if (!wait_for_room(batch.payload_bytes())) {
        return rocksdb::Status::NoSpace("a compaction has failed");
      }
      return batch.empty() ? db.FlushWAL(true) : db.Write(options, &writes);
    });
  }

  // Writes a table file directly, which avoids RocksDB's write-ahead log and memtable.
  Status load_sorted(const std::function<bool(WriteBatch*)>& next) override {
    return change([&](rocksdb::DB& db) {
      if (is_short_of_room() || property("rocksdb.actual-delayed-write-rate") != 0 ||
          property("rocksdb.is-write-stopped") != 0) {
        return rocksdb::Status::NotSupported();  // Only ordinary writes wait for compactions.
      }
      // Before version 7.10, RocksDB can misorder an ingested file and an older memtable.
      rocksdb::Status status = db.Flush(rocksdb::FlushOptions());
      rocksdb::ExternalSstFileInfo file;
      if (status.ok() && (!write_incoming(next, &file).ok() || overlaps_too_much(file))) {
        // The database is untouched and need not be reopened. apply() reports a lasting error.
        status = rocksdb::Status::NotSupported();
      }
      if (status.ok()) {
        rocksdb::IngestExternalFileOptions options;
        options.move_files = true;
        options.write_global_seqno = false;
        status = db.IngestExternalFile({incoming_path()}, options);
      }
      remove_incoming();
      return status;
    });
  }

  Status scan(std::string_view begin, std::string_view end, ScanVisitor visitor) override {
    rocksdb::ReadOptions options;
    // A large scan must not evict the blocks that point reads need.
    options.fill_cache = false;
    const rocksdb::Slice upper = to_slice(end);
    if (!end.empty()) {
      options.iterate_upper_bound = &upper;
    }
    const std::shared_lock lock(gate_);
    if (db_ == nullptr) {
      return gone();
    }
    bool entered_file = false;
    options.table_filter = [&entered_file](const rocksdb::TableProperties&) {
      entered_file = true;
      return true;
    };
    const std::unique_ptr<rocksdb::Iterator> iterator(db_->NewIterator(options));
    std::string position(begin);
    for (iterator->Seek(position);; iterator->Next()) {
      if (kIteratorsHideErrors && entered_file) {
        if (const auto hidden = find_hidden_error(*db_, options, position, *iterator);
            !hidden.ok()) {
          return to_status(hidden);
        }
        entered_file = false;
      }
      if (!iterator->Valid() || !visitor(to_view(iterator->key()), to_view(iterator->value()))) {
        return to_status(iterator->status());
      }
      position = to_view(iterator->key());
    }
  }

  Status erase(std::string_view begin, std::string_view end) override {
    if (!end.empty() && end <= begin) {
      return Status();
    }
    return change([begin, end](rocksdb::DB& db) { return erase_range(db, begin, end); });
  }

  EngineStats stats() override {
    EngineStats stats;
    const std::shared_lock lock(gate_);
    stats.records = property("rocksdb.estimate-num-keys");
    stats.data_bytes = property("rocksdb.estimate-live-data-size");
    stats.memory_bytes = property("rocksdb.cur-size-all-mem-tables") +
                         property("rocksdb.block-cache-usage") +
                         property("rocksdb.estimate-table-readers-mem");
    stats.disk_bytes = property("rocksdb.total-sst-files-size");
    for (const char* name :
         {"num-running-compactions", "num-running-flushes", "estimate-pending-compaction-bytes",
          "background-errors", "is-write-stopped", "actual-delayed-write-rate"}) {
      stats.others.emplace_back(name, property((std::string("rocksdb.") + name).c_str()));
    }
    return stats;
  }

  // A scan cannot do this, because it takes blocks from the cache and skips overwritten data.
  Status verify_file(std::uint32_t share, std::uint32_t shares, std::uint64_t* number,
                     std::uint64_t* bytes) override {
    std::vector<rocksdb::LiveFileMetaData> files = live_files();
    std::erase_if(files, [&](const auto& file) {
      return file.file_number <= *number || file.file_number % shares != share;
    });
    const auto next = std::ranges::min_element(files, {}, &rocksdb::LiveFileMetaData::file_number);
    *bytes = next == files.end() ? 0 : next->size;
    if (next == files.end()) {
      return Status();
    }
    *number = next->file_number;
    const std::string path = dir_ + next->name;
    rocksdb::Status status = verify_table(path, rocksdb::Env::Default(), /*is_direct=*/true);
    if (!status.ok() && !status.IsCorruption()) {
      // The file system may lack direct I/O, or the file may be unreadable. The second attempt can
      // tell, unless the page cache hides the damage.
      ::posix_fadvise(File(path, O_RDONLY).get(), 0, 0, POSIX_FADV_DONTNEED);
      status = verify_table(path, options_.env, /*is_direct=*/false);
    }
    // A compaction may have deleted the file meanwhile.
    const auto file_number = &rocksdb::LiveFileMetaData::file_number;
    return status.ok() || !std::ranges::contains(live_files(), *number, file_number)
               ? Status()
               : to_status(status);
  }

  // This does not use change(). Reopening can lose unlogged writes, so a write must fail first.
  Status compact(std::atomic<bool>* stop) override {
    const std::shared_lock lock(gate_);
    if (db_ == nullptr || needs_reopen_) {
      return Status(StatusCode::kIoError, "rocksdb: the database is not writable");
    }
    if (Status status = check_room_for_linked_files(dir_); !status.ok()) {
      return status;
    }
    rocksdb::CompactRangeOptions options;
    options.exclusive_manual_compaction = false;
    // A file can move to the last level with its deletion markers, which would slow down scans.
    options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForceOptimized;
    options.canceled = stop;
    rocksdb::Status status = db_->Flush(rocksdb::FlushOptions());
    std::string first;
    for (const std::string& last : compaction_steps()) {
      const rocksdb::Slice begin(first);
      const rocksdb::Slice end(last);
      if (status.ok()) {
        // Stop after a failed write, because the database cannot be reopened during this call.
        status = needs_reopen_ ? rocksdb::Status::IOError("a write has failed")
                               : db_->CompactRange(options, &begin, &end);
      }
      first = last + '\0';
    }
    return to_status(status);
  }

  Status checkpoint(const std::string& dir) override {
    const std::shared_lock lock(gate_);
    if (db_ == nullptr) {
      return gone();
    }
    rocksdb::Checkpoint* raw = nullptr;
    rocksdb::Status status = rocksdb::Checkpoint::Create(db_.get(), &raw);
    const std::unique_ptr<rocksdb::Checkpoint> checkpoint(raw);
    if (status.ok()) {
      status = checkpoint->CreateCheckpoint(dir);
    }
    return status.ok() ? copy_identity(dir_, dir) : to_status(status);
  }

  Status close() override {
    const std::unique_lock lock(gate_);
    if (db_ == nullptr) {
      return Status();
    }
    Status status = to_status(db_->Close());
    db_.reset();
    return status;
  }

 private:
  static Status gone() {
    return Status(StatusCode::kIoError,
                  "rocksdb: the database could not be reopened after a write error");
  }

  std::vector<rocksdb::LiveFileMetaData> live_files() {
    std::vector<rocksdb::LiveFileMetaData> files;
    if (const std::shared_lock lock(gate_); db_ != nullptr) {
      db_->GetLiveFilesMetaData(&files);
    }
    return files;
  }

  // Runs a write, first reopening the database if an earlier write failed. RocksDB rejects all
  // writes after a failure, and its automatic recovery handles few errors and needs more free space
  // than a small disk has.
  template <typename Write>
  Status change(Write&& write) {
    if (needs_reopen_.load(std::memory_order_relaxed)) {
      if (Status status = reopen(); !status.ok()) {
        return status;
      }
    }
    const std::shared_lock lock(gate_);
    if (db_ == nullptr) {
      return gone();
    }
    const rocksdb::Status status = write(*db_);
    if (status.IsIOError() || status.IsCorruption() || status.IsNoSpace()) {
      needs_reopen_.store(true, std::memory_order_relaxed);
    }
    return to_status(status);
  }

  // Reopens the database. It first checks that the disk is writable, so that reads keep working if
  // it is not.
  Status reopen() {
    if (Status status = try_writing(dir_); !status.ok()) {
      return status;
    }
    const std::unique_lock lock(gate_);
    if (!needs_reopen_.load(std::memory_order_relaxed)) {
      return Status();  // Another thread has already reopened the database.
    }
    if (db_ != nullptr) {
      // Ignore the result, which only repeats the earlier write error.
      static_cast<void>(db_->Close());
      db_.reset();
    }
    rocksdb::DB* raw = nullptr;
    // RocksDB's recovery would silently stop at damage in a log.
    Status status = files_->verify();
    if (status.code == StatusCode::kCorruption) {
      return status;
    }
    status = status.ok() ? to_status(rocksdb::DB::Open(options_, dir_, &raw)) : status;
    if (status.ok()) {
      db_.reset(raw);
      needs_reopen_.store(false, std::memory_order_relaxed);
      return Status();
    }
    if (rocksdb::DB::OpenForReadOnly(options_, dir_, &raw).ok()) {
      db_.reset(raw);
    }
    return status;
  }

  // Returns whether further writes could take the space that compactions need.
  bool is_short_of_room() {
    std::error_code unknown;
    const std::uint64_t room = std::filesystem::space(dir_, unknown).available;
    if (room >= property("rocksdb.total-sst-files-size") + options_.write_buffer_size) {
      return false;
    }
    // Level 0 and the next level in use are compacted at once, however far a burst has grown them.
    const auto all = levels();
    const std::uint64_t base = std::min(property("rocksdb.base-level"), all.size() - 1);
    return room < 3 * options_.max_compaction_bytes + all[0].size + all[base].size;
  }

  bool is_compacting() {
    return property("rocksdb.num-running-compactions") != 0 ||
           property("rocksdb.compaction-pending") != 0;
  }

  // Stalls writes while compactions may still free space, because overwrites can add garbage faster
  // than they remove it. A file system does not announce free space, so this polls. Returns false
  // if one has failed. Until it is reopened, RocksDB then demands twice the space for each.
  bool wait_for_room(std::uint64_t bytes) {
    if (bytes == 0 || (unchecked_bytes_ += bytes) < options_.write_buffer_size / 2) {
      return true;
    }
    unchecked_bytes_ = 0;
    while (is_compacting() && is_short_of_room()) {
      if (property("rocksdb.background-errors") != 0) {
        return false;
      }
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
    return true;
  }

  // Divides the files into ranges that fit into one compaction, and returns the last key of each.
  // CompactRange() alone would merge two distant files with everything between them at once.
  std::set<std::string> compaction_steps() {
    std::vector<rocksdb::LiveFileMetaData> files;
    db_->GetLiveFilesMetaData(&files);
    std::ranges::sort(files, {}, &rocksdb::LiveFileMetaData::largestkey);
    std::set<std::string> steps;
    std::uint64_t bytes = 0;
    for (const rocksdb::LiveFileMetaData& file : files) {
      bytes += file.size;
      if (bytes >= options_.max_compaction_bytes / 2 || &file == &files.back()) {
        steps.insert(file.largestkey);
        bytes = 0;
      }
    }
    return steps;
  }

  // An ingested file lands above the first level that it overlaps. Returns whether merging the two
  // would be too much for one compaction.
  bool overlaps_too_much(const rocksdb::ExternalSstFileInfo& file) {
    for (const rocksdb::LevelMetaData& level : levels()) {
      std::uint64_t bytes = 0;
      for (const rocksdb::SstFileMetaData& other : level.files) {
        if (other.smallestkey <= file.largest_key && other.largestkey >= file.smallest_key) {
          bytes += other.size;
        }
      }
      if (bytes != 0) {
        return bytes > options_.max_compaction_bytes;
      }
    }
    return false;
  }

  std::vector<rocksdb::LevelMetaData> levels() {
    rocksdb::ColumnFamilyMetaData all;
    db_->GetColumnFamilyMetaData(&all);
    return std::move(all.levels);
  }

  std::string incoming_path() const { return dir_ + "/INCOMING"; }
  // The file usually does not exist. If it cannot be removed, write_incoming() reports that.
  void remove_incoming() { options_.env->DeleteFile(incoming_path()).PermitUncheckedError(); }

  rocksdb::Status write_incoming(const std::function<bool(WriteBatch*)>& next,
                                 rocksdb::ExternalSstFileInfo* file) {
    // A leftover file may be a hard link to a live table, so it must never be overwritten.
    if (!options_.env->FileExists(incoming_path()).IsNotFound()) {
      if (rocksdb::Status status = options_.env->DeleteFile(incoming_path()); !status.ok()) {
        return status;
      }
    }
    rocksdb::SstFileWriter writer(rocksdb::EnvOptions(options_), options_,
                                  /*column_family=*/nullptr, /*invalidate_page_cache=*/false);
    rocksdb::Status status = writer.Open(incoming_path());
    for (WriteBatch batch; status.ok() && next(&batch);) {
      for (std::size_t i = 0; status.ok() && i < batch.size(); ++i) {
        const auto [kind, key, value] = batch[i];
        status = kind == WriteBatch::Kind::kPut ? writer.Put(to_slice(key), to_slice(value))
                                                : writer.Delete(to_slice(key));
      }
    }
    return status.ok() ? writer.Finish(file) : status;
  }

  static rocksdb::Status erase_range(rocksdb::DB& db, std::string_view begin,
                                     std::string_view end) {
    rocksdb::WriteBatch writes;
    std::string last;
    if (end.empty()) {
      // DeleteRange needs an exclusive upper bound. Use the last key, and delete that key
      // separately.
      const std::unique_ptr<rocksdb::Iterator> iterator(db.NewIterator(rocksdb::ReadOptions()));
      iterator->SeekToLast();
      if (!iterator->Valid() || to_view(iterator->key()) < begin) {
        return iterator->status();
      }
      last = iterator->key().ToString();
      end = last;
      rocksdb::Status added = writes.Delete(to_slice(last));
      if (!added.ok()) {
        return added;
      }
    }
    const rocksdb::Status added =
        writes.DeleteRange(db.DefaultColumnFamily(), to_slice(begin), to_slice(end));
    return added.ok() ? db.Write(rocksdb::WriteOptions(), &writes) : added;
  }

  std::uint64_t property(const char* name) {
    std::uint64_t value = 0;
    return db_ != nullptr && db_->GetIntProperty(name, &value) ? value : 0;
  }

  const std::unique_ptr<DatabaseFiles> files_;
  // The options own the block cache, so try_get() results that point into it stay valid when the
  // database is reopened.
  const rocksdb::Options options_;
  // Held shared by every call on db_, and exclusively while db_ is replaced.
  std::shared_mutex gate_;
  std::unique_ptr<rocksdb::DB> db_;
  std::atomic<bool> needs_reopen_;
  std::atomic<std::uint64_t> unchecked_bytes_ = 0;  // Written since wait_for_room() last looked.
  const std::string dir_;
};

}  // namespace

OpenedEngine open_rocksdb_engine(const OpenOptions& options) {
  auto files = std::make_unique<DatabaseFiles>(options.dir);
  rocksdb::Options database_options;
  Status status = options.is_established && !options.salvages ? files->recover() : Status();
  status = status.ok() ? make_options(options, *files, &database_options) : status;
  if (!status.ok()) {
    return {std::move(status), nullptr};
  }
  rocksdb::DB* raw = nullptr;
  // A salvage leaves the damaged files as they are.
  status =
      to_status(options.salvages ? rocksdb::DB::OpenForReadOnly(database_options, options.dir, &raw)
                                 : rocksdb::DB::Open(database_options, options.dir, &raw));
  // On a full or read-only disk, open the database read-only. Writes resume when the disk recovers.
  const bool needs_reopen =
      (status.code == StatusCode::kNoSpace || status.code == StatusCode::kReadOnly) &&
      rocksdb::DB::OpenForReadOnly(database_options, options.dir, &raw).ok();
  std::unique_ptr<rocksdb::DB> db(raw);
  if (!status.ok() && !needs_reopen) {
    return {std::move(status), nullptr};
  }
  return {Status(), std::make_unique<RocksdbEngine>(std::move(files), std::move(db),
                                                    database_options, options.dir, needs_reopen)};
}

EngineFactory rocksdb_engine_factory() {
  return {1, kCapabilities, open_rocksdb_engine};
}

}  // namespace kindred::plugins::rocks
