#include "plugins/lmdb/lmdb_engine.h"

#include <fcntl.h>
#include <lmdb.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <optional>
#include <shared_mutex>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "plugins/api/engine.h"
#include "plugins/api/files.h"
#include "plugins/api/identity.h"
#include "plugins/api/settings.h"
#include "plugins/api/status.h"
#include "plugins/lmdb/fault_guard.h"
#include "plugins/lmdb/long_keys.h"
#include "plugins/lmdb/verification.h"

namespace kindred::plugins::lmdb {
namespace {

// A reader-writer lock that transactions hold shared and a map resize holds exclusively. The
// turnstile prevents a steady stream of readers from starving the resize.
class Gate {
 public:
  void lock_shared() {
    const std::lock_guard turnstile_lock(turnstile_);
    inside_.lock_shared();
  }
  void unlock_shared() { inside_.unlock_shared(); }
  void lock() {
    turnstile_.lock();
    inside_.lock();
  }
  void unlock() {
    inside_.unlock();
    turnstile_.unlock();
  }

 private:
  std::mutex turnstile_;
  std::shared_mutex inside_;
};

struct EnvironmentSettings {
  std::uint64_t map_bytes = 0;      // The initial size of the memory map.
  std::uint64_t map_bytes_max = 0;  // The maximum file size.
  bool sync_commits = true;         // True if every commit syncs its data pages to disk.
  bool must_exist = false;          // A missing file or table is damage.
  bool salvages = false;            // The file is known to be damaged.
};

// An exclusively locked LMDB environment whose memory map grows on demand. All methods except the
// destructor are thread-safe. Calls to read() and write() must not be nested.
class Environment {
 public:
  // Opens the environment in the existing directory `dir`. Sets `opened` only on success.
  static Status open(const std::string& dir, const EnvironmentSettings& settings,
                     std::unique_ptr<Environment>* opened);
  ~Environment();
  Environment(const Environment&) = delete;
  Environment& operator=(const Environment&) = delete;

  // Runs `body` in a read-only transaction and converts its result to a Status. MDB_NOTFOUND
  // becomes kNotFound.
  Status read(const std::function<int(MDB_txn*)>& body);
  // Runs `body` in a write transaction, which commits only if `body` returns MDB_SUCCESS. If the
  // map is full, the transaction is aborted and `body` runs again.
  Status write(const std::function<int(MDB_txn*)>& body);
  // Checks the structure of the whole file, as verify_table() does. The map cannot grow meanwhile.
  Status verify(bool reads_values);
  // Makes all earlier writes durable. Concurrent callers share one sync.
  Status sync();
  // Writes a consistent, compacted and synced copy into the empty directory `dir`. The map cannot
  // grow during the copy. A slow copy calls `captured` once its contents are fixed.
  Status copy(const std::string& dir, const std::function<void()>& captured);
  // Punches holes into the file where its pages are free, because LMDB never shrinks it.
  Status release_free_pages(const std::atomic<bool>& stop);
  // Returns empty statistics after an error.
  EngineStats stats();

  // Waits for a copy to end and holds off the next. During a copy, no freed page is reused.
  std::unique_lock<std::mutex> exclude_copies() {
    const std::lock_guard turnstile(next_copy_);
    return std::unique_lock(copy_mutex_);
  }
  MDB_dbi records() const { return records_; }
  const std::string& dir() const { return dir_; }

 private:
  Environment(const std::string& dir, const EnvironmentSettings& settings);

  Status open_map();
  int attempt(const std::function<int(MDB_txn*)>& body);
  int write_dummy(MDB_txn* txn) const;
  Status grow();
  std::unique_lock<std::mutex> lock_writes();
  int release_some(MDB_txn* txn, std::size_t end_id, std::size_t* page) const;

  const std::string dir_;
  const EnvironmentSettings settings_;
  // Two nodes must never share their data, and LMDB breaks if one process opens an environment
  // twice.
  const File lock_;
  MDB_env* env_ = nullptr;
  MDB_dbi records_ = 0;
  MDB_dbi dummy_table_ = 0;
  mdb_filehandle_t file_ = -1;
  // Linux reports a write error once for each descriptor, and a commit could consume that of
  // LMDB's.
  std::optional<File> synced_file_;
  // A write was abandoned after a fault. Its transaction can then be neither ended nor freed.
  bool has_faulted_ = false;
  Gate gate_;
  std::mutex next_copy_;
  std::mutex copy_mutex_;  // Held during a copy, which is the only long transaction.
  std::mutex next_writer_;
  std::mutex write_mutex_;
  std::uint64_t map_bytes_ = 0;  // Changed only while write_mutex_ and gate_ are held exclusively.

  std::atomic<std::uint64_t> commits_ = 0;  // The number of committed transactions.
  std::mutex sync_mutex_;
  /// The number of commits that have been synced to disk. Guarded by sync_mutex_.
  std::uint64_t synced_commits_ = 0;
  bool has_sync_failed_ = false;  // Guarded by sync_mutex_.
};

constexpr char kLockFile[] = "/LOCK";
constexpr char kDataFile[] = "/data.mdb";
constexpr char kRecordsTable[] = "records";
constexpr char kDummyTable[] = "turns";
constexpr mdb_mode_t kFileMode = 0644;
constexpr std::size_t kMetaPagesBytesMin = 2 * 4096;
// The maximum number of concurrent readers. Each takes 64 bytes in LMDB's reader table.
constexpr unsigned kReadersMax = 1024;
constexpr std::string_view kDummyKey = "turn";

StatusCode code_of(int error) {
  switch (error) {
    case MDB_SUCCESS:
      return StatusCode::kOk;
    case MDB_NOTFOUND:
      return StatusCode::kNotFound;
    case ENOSPC:
    case EDQUOT:
    case EFBIG:
    case MDB_MAP_FULL:
    case MDB_TXN_FULL:     // The batch is too large for one transaction.
    case MDB_BAD_VALSIZE:  // A record shared by several long keys (see long_keys.h) exceeds 4 GiB.
      return StatusCode::kNoSpace;
    case EROFS:
      return StatusCode::kReadOnly;
    case kFaulted:
    case MDB_CORRUPTED:
    case MDB_PAGE_NOTFOUND:
    case MDB_INVALID:
    case MDB_VERSION_MISMATCH:
    case MDB_INCOMPATIBLE:
      return StatusCode::kCorruption;
    default:
      return StatusCode::kIoError;
  }
}

// Converts an LMDB error to a Status. `where` is the path to include in the message.
Status status_of(int error, const std::string& where) {
  const StatusCode code = code_of(error);
  if (code == StatusCode::kOk || code == StatusCode::kNotFound) {
    return Status(code);
  }
  return Status(code, "lmdb: " + where + ": " +
                          (error == kFaulted ? "the file is unreadable, cut short or damaged"
                                             : ::mdb_strerror(error)));
}

Status Environment::open(const std::string& dir, const EnvironmentSettings& settings,
                         std::unique_ptr<Environment>* opened) {
  std::unique_ptr<Environment> environment(new Environment(dir, settings));
  const int error = environment->lock_.lock();
  Status status = error == EWOULDBLOCK
                      ? Status(StatusCode::kIoError, dir + kLockFile + " is locked by another node")
                      : status_of(error, dir + kLockFile);
  if (status.ok()) {
    status = environment->open_map();
  }
  if (status.ok()) {
    *opened = std::move(environment);
  }
  return status;
}

Environment::Environment(const std::string& dir, const EnvironmentSettings& settings)
    : dir_(dir), settings_(settings), lock_(dir + kLockFile, O_RDWR | O_CREAT, kFileMode) {}

Environment::~Environment() {
  if (env_ != nullptr && !has_faulted_) {
    ::mdb_env_close(env_);
  }
}

Status Environment::open_map() {
  // LMDB would report an unreadable header as an I/O error, and replace an empty file.
  if (settings_.must_exist) {
    const File data(dir_ + kDataFile, O_RDONLY);
    std::string header(kMetaPagesBytesMin, '\0');
    std::size_t done = 0;
    Status status = data.error() == ENOENT
                        ? Status()
                        : read_stored_at(data, dir_ + kDataFile, header, 0, &done);
    if (!status.ok() || done < header.size()) {
      return status.ok() ? Status(StatusCode::kCorruption,
                                  "lmdb: " + dir_ + kDataFile + " is missing or cut short")
                         : status;
    }
  }
  // With MDB_NOMETASYNC, a commit syncs its data pages to disk before it writes the meta page that
  // points to them, so a machine crash leaves an older but consistent tree. MDB_NOSYNC skips the
  // sync and loses that guarantee.
  const unsigned flags = MDB_NOTLS | (settings_.sync_commits ? MDB_NOMETASYNC : MDB_NOSYNC);
  int error = ::mdb_env_create(&env_);
  if (error == MDB_SUCCESS) {
    error = ::mdb_env_set_mapsize(env_, settings_.map_bytes);
  }
  if (error == MDB_SUCCESS) {
    error = ::mdb_env_set_maxreaders(env_, kReadersMax);
  }
  if (error == MDB_SUCCESS) {
    error = ::mdb_env_set_maxdbs(env_, 2);
  }
  if (error == MDB_SUCCESS) {
    error = ::mdb_env_set_assert(env_, on_failed_assertion);
  }
  if (error == MDB_SUCCESS) {
    error = guard_faults([&] { return ::mdb_env_open(env_, dir_.c_str(), flags, kFileMode); });
  }
  if (error == MDB_SUCCESS) {
    error = synced_file_.emplace(dir_ + kDataFile, O_RDWR).error();
  }
  if (error == MDB_SUCCESS && !settings_.must_exist) {
    error = sync_path(dir_);
  }
  MDB_envinfo info{};
  if (error == MDB_SUCCESS) {
    error = ::mdb_env_info(env_, &info);
  }
  if (error == MDB_SUCCESS) {
    error = ::mdb_env_get_fd(env_, &file_);
  }
  if (error != MDB_SUCCESS) {
    return status_of(error, dir_);
  }
  map_bytes_ = info.me_mapsize;  // An existing file may need a larger map than requested.
  if (Status status = settings_.salvages ? Status() : verify(/*reads_values=*/false);
      !status.ok()) {
    return status;
  }
  return write([this](MDB_txn* txn) {
    const int opened = ::mdb_dbi_open(txn, kRecordsTable, MDB_CREATE, &records_);
    return opened == MDB_SUCCESS ? ::mdb_dbi_open(txn, kDummyTable, MDB_CREATE, &dummy_table_)
                                 : opened;
  });
}

Status Environment::verify(bool reads_values) {
  return read([&](MDB_txn* txn) {
    int error = verify_free_pages(txn);
    // The table without a name lists the others.
    for (const char* name : {static_cast<const char*>(nullptr), kRecordsTable, kDummyTable}) {
      MDB_dbi table = 0;
      error = error != MDB_SUCCESS ? error : ::mdb_dbi_open(txn, name, 0, &table);
      error = error != MDB_SUCCESS ? error : verify_table(txn, table, reads_values);
    }
    return error != MDB_NOTFOUND ? error : settings_.must_exist ? MDB_CORRUPTED : MDB_SUCCESS;
  });
}

Status Environment::read(const std::function<int(MDB_txn*)>& body) {
  const std::shared_lock map_lock(gate_);
  MDB_txn* txn = nullptr;
  const auto run = [&] {
    const int error = ::mdb_txn_begin(env_, nullptr, MDB_RDONLY, &txn);
    return error == MDB_SUCCESS ? body(txn) : error;
  };
  const int error = guard_faults(std::cref(run));
  ::mdb_txn_abort(txn);
  return status_of(error, dir_);
}

// The turnstile lets a waiting writer in between the steps of a compaction.
std::unique_lock<std::mutex> Environment::lock_writes() {
  const std::lock_guard turnstile(next_writer_);
  return std::unique_lock(write_mutex_);
}

Status Environment::write(const std::function<int(MDB_txn*)>& body) {
  const auto writing = lock_writes();
  bool wrote_dummy = false;
  while (true) {
    const int error = attempt(body);
    if (error != MDB_MAP_FULL) {
      return status_of(error, dir_);
    }
    Status grown = grow();
    if (!grown.ok() &&
        (wrote_dummy || attempt([this](MDB_txn* txn) { return write_dummy(txn); }) != 0)) {
      return grown;
    }
    wrote_dummy = wrote_dummy || !grown.ok();
  }
}

// Makes a dummy write. LMDB reuses freed pages only after one more transaction has committed, which
// would never happen if all real writes failed on a full file.
int Environment::write_dummy(MDB_txn* txn) const {
  std::string bytes = std::to_string(commits_.load());
  MDB_val key = {kDummyKey.size(), const_cast<char*>(kDummyKey.data())};
  MDB_val value = {bytes.size(), bytes.data()};
  return ::mdb_put(txn, dummy_table_, &key, &value, 0);
}

int Environment::attempt(const std::function<int(MDB_txn*)>& body) {
  const std::shared_lock map_lock(gate_);
  const auto run = [&] {
    MDB_txn* txn = nullptr;
    int error = ::mdb_txn_begin(env_, nullptr, 0, &txn);
    error = error == MDB_SUCCESS ? body(txn) : error;
    if (error != MDB_SUCCESS) {
      ::mdb_txn_abort(txn);
      return error;
    }
    return ::mdb_txn_commit(txn);
  };
  const int error = has_faulted_ ? kFaulted : guard_faults(std::cref(run));
  has_faulted_ = error == kFaulted;
  if (error == MDB_SUCCESS) {
    ++commits_;
  }
  return error;
}

Status Environment::grow() {
  const std::unique_lock closed(gate_);
  if (map_bytes_ >= settings_.map_bytes_max) {
    return Status(StatusCode::kNoSpace, "lmdb: " + dir_ + " has reached file-bytes-max");
  }
  const std::uint64_t wanted = std::min(map_bytes_ * 2, settings_.map_bytes_max);
  const int error = ::mdb_env_set_mapsize(env_, wanted);
  if (error == MDB_SUCCESS) {
    map_bytes_ = wanted;
  }
  return status_of(error, dir_);
}

Status Environment::sync() {
  const std::uint64_t wanted = commits_;
  const std::lock_guard syncing(sync_mutex_);
  if (synced_commits_ >= wanted) {
    return Status();
  }
  // A failed sync may have dropped the pages that it could not write. If commits sync their data
  // pages, that is only the meta page, which the next commit writes again.
  if (has_sync_failed_) {
    const Status rewritten =
        settings_.sync_commits
            ? write([this](MDB_txn* txn) { return write_dummy(txn); })
            : Status(StatusCode::kCorruption, "lmdb: " + dir_ + ": a failed sync has lost pages");
    if (!rewritten.ok()) {
      return rewritten;
    }
  }
  const std::uint64_t covered = commits_;
  const int error = ::fdatasync(synced_file_->get()) == 0 ? 0 : errno;
  has_sync_failed_ = error != 0;
  if (error == 0) {
    synced_commits_ = covered;
  }
  return status_of(error, dir_);
}

Status Environment::copy(const std::string& dir, const std::function<void()>& captured) {
  {
    const auto only_copy = exclude_copies();
    // The copy cannot be guarded against faults, because LMDB starts a thread for it.
    if (Status status = verify(/*reads_values=*/true); !status.ok()) {
      return status;
    }
    const std::shared_lock map_lock(gate_);
    std::future<int> copying =
        std::async(std::launch::async, ::mdb_env_copy2, env_, dir.c_str(), MDB_CP_COMPACT);
    // LMDB reports no progress, but it writes nothing until it has begun its read transaction.
    while (copying.wait_for(std::chrono::milliseconds(1)) != std::future_status::ready) {
      std::error_code missing;
      if (std::filesystem::file_size(dir + kDataFile, missing) > 0 && !missing) {
        captured();
        break;
      }
    }
    const int error = copying.get();
    if (error != MDB_SUCCESS) {
      return status_of(error, dir);
    }
  }
  const File data(dir + kDataFile, O_RDWR);
  return status_of(data.is_open() && ::fsync(data.get()) == 0 ? sync_path(dir) : errno, dir);
}

Status Environment::release_free_pages(const std::atomic<bool>& stop) {
  // Both meta pages and all readers must have moved on from the pages that have been freed.
  for (int meta_page = 0; meta_page < 2; ++meta_page) {
    // On a full disk this fails, and only the older pages are released.
    static_cast<void>(write([this](MDB_txn* txn) { return write_dummy(txn); }));
  }
  MDB_envinfo info{};
  Status status;
  {
    const auto no_copy = exclude_copies();
    const std::unique_lock no_transactions(gate_);
    status = status_of(guard_faults([&] { return ::mdb_env_info(env_, &info); }), dir_);
  }
  status = status.ok() ? sync() : status;
  for (std::size_t page = 0; status.ok() && page <= info.me_last_pgno && !stop;) {
    const auto writing = lock_writes();  // A writer would reuse the pages.
    status = read([&](MDB_txn* txn) { return release_some(txn, info.me_last_txnid - 1, &page); });
  }
  return status;
}

// Marks the pages from `first` on that transactions before `end_id` have freed. Table 0 maps the id
// of a transaction to the count of its pages, followed by their numbers in descending order.
int find_free_pages(MDB_txn* txn, std::size_t end_id, std::size_t first,
                    std::vector<bool>* is_free) {
  const auto number = [](const MDB_val& list, std::size_t index) {
    return read_native<std::size_t>(static_cast<const char*>(list.mv_data) + index * sizeof index);
  };
  const Cursor cursor(txn, 0);
  int error = cursor.error();
  for (MDB_val id{}, pages{}; error == MDB_SUCCESS;) {
    error = ::mdb_cursor_get(cursor.get(), &id, &pages, MDB_NEXT);
    const std::size_t count = error == MDB_SUCCESS && number(id, 0) < end_id ? number(pages, 0) : 0;
    for (std::size_t i = 1; i <= count && number(pages, i) >= first; ++i) {
      if (const std::size_t offset = number(pages, i) - first; offset < is_free->size()) {
        (*is_free)[offset] = true;
      }
    }
  }
  return error == MDB_NOTFOUND ? MDB_SUCCESS : error;
}

// Releases free pages from `*page` on, and advances it. Each hole can take milliseconds.
int Environment::release_some(MDB_txn* txn, std::size_t end_id, std::size_t* page) const {
  std::vector<bool> is_free(16384);
  MDB_stat table{};
  int error = ::mdb_stat(txn, records_, &table);
  error = error != 0 ? error : find_free_pages(txn, end_id, *page, &is_free);
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(10);
  for (auto run = is_free.begin();
       error == 0 && run != is_free.end() && std::chrono::steady_clock::now() < deadline;) {
    const auto end = std::find(run, is_free.end(), !*run);
    if (*run && ::fallocate(file_, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                            static_cast<off_t>(*page * table.ms_psize),
                            (end - run) * table.ms_psize) != 0) {
      error = errno;
    }
    *page += static_cast<std::size_t>(end - run);
    run = end;
  }
  return error;
}

EngineStats Environment::stats() {
  EngineStats found;
  if (struct stat file{}; ::fstat(file_, &file) == 0) {
    found.disk_bytes = static_cast<std::uint64_t>(file.st_blocks) * S_BLKSIZE;
  }
  static_cast<void>(read([&](MDB_txn* txn) {
    MDB_envinfo info;
    MDB_stat stat;
    int error = ::mdb_env_info(env_, &info);
    if (error == MDB_SUCCESS) {
      error = ::mdb_stat(txn, records_, &stat);
    }
    if (error == MDB_SUCCESS) {
      found.records = stat.ms_entries;
      found.data_bytes =
          (stat.ms_branch_pages + stat.ms_leaf_pages + stat.ms_overflow_pages) * stat.ms_psize;
      found.others = {{"map-bytes", info.me_mapsize},
                      {"tree-depth", stat.ms_depth},
                      {"readers", info.me_numreaders}};
    }
    return error;
  }));
  return found;
}

constexpr std::uint64_t kMiB = std::uint64_t{1} << 20;
constexpr std::uint64_t kTiB = std::uint64_t{1} << 40;
// Map sizes are rounded up to this value, which is a multiple of every common page size.
constexpr std::uint64_t kMapGrainBytes = 64 * 1024;

// These limits keep each transaction of a scan short, because an open transaction prevents page
// reuse.
constexpr std::size_t kPageEntriesMax = 512;
constexpr std::size_t kPageBytesMax = kMiB;
constexpr int kErasedAtOnceMax = 4096;

MDB_val to_val(std::string_view bytes) {
  return {bytes.size(), const_cast<char*>(bytes.data())};
}
std::string_view to_view(const MDB_val& val) {
  return {static_cast<const char*>(val.mv_data), val.mv_size};
}

int find(MDB_txn* txn, MDB_dbi records, std::string_view key, std::string* value) {
  const KeyLocation location(key);
  MDB_val stored_key = to_val(location.stored_key());
  MDB_val found;
  const int error = ::mdb_get(txn, records, &stored_key, &found);
  if (error != MDB_SUCCESS) {
    return error;
  }
  if (!location.in_bucket()) {
    value->assign(to_view(found));
    return MDB_SUCCESS;
  }
  std::vector<LongRecord> bucket;
  if (!decode_bucket(to_view(found), &bucket)) {
    return MDB_CORRUPTED;
  }
  const auto record = find_tail(bucket, location.tail());
  if (record == bucket.end() || record->tail != location.tail()) {
    return MDB_NOTFOUND;
  }
  value->assign(record->value);
  return MDB_SUCCESS;
}

int store(MDB_txn* txn, MDB_dbi records, std::string_view stored_key, std::string_view bytes) {
  MDB_val key = to_val(stored_key);
  MDB_val value = to_val(bytes);
  return ::mdb_put(txn, records, &key, &value, 0);
}

int drop(MDB_txn* txn, MDB_dbi records, std::string_view stored_key) {
  MDB_val key = to_val(stored_key);
  const int error = ::mdb_del(txn, records, &key, nullptr);
  return error == MDB_NOTFOUND ? MDB_SUCCESS : error;
}

int change_bucket(MDB_txn* txn, MDB_dbi records, const KeyLocation& location,
                  const WriteBatch::Operation& operation) {
  MDB_val stored_key = to_val(location.stored_key());
  MDB_val found = {0, nullptr};
  const int error = ::mdb_get(txn, records, &stored_key, &found);
  if (error != MDB_SUCCESS && error != MDB_NOTFOUND) {
    return error;
  }
  std::vector<LongRecord> bucket;
  if (error == MDB_SUCCESS && !decode_bucket(to_view(found), &bucket)) {
    return MDB_CORRUPTED;
  }
  const auto record = find_tail(bucket, location.tail());
  const bool known = record != bucket.end() && record->tail == location.tail();
  if (operation.kind == WriteBatch::Kind::kDelete) {
    if (!known) {
      return MDB_SUCCESS;
    }
    bucket.erase(record);
  } else if (known) {
    record->value = operation.value;
  } else {
    bucket.insert(record, {location.tail(), operation.value});
  }
  // Encode into a new buffer, because the next write invalidates the memory returned by mdb_get.
  return bucket.empty() ? drop(txn, records, location.stored_key())
                        : store(txn, records, location.stored_key(), encode_bucket(bucket));
}

int apply_operation(MDB_txn* txn, MDB_dbi records, const WriteBatch::Operation& operation) {
  const KeyLocation location(operation.key);
  if (location.in_bucket()) {
    return change_bucket(txn, records, location, operation);
  }
  return operation.kind == WriteBatch::Kind::kPut
             ? store(txn, records, operation.key, operation.value)
             : drop(txn, records, operation.key);
}

// A batch of scan results in key order. They are copies, so they outlive the LMDB transaction.
class Page {
 public:
  bool full() const { return pieces_.size() >= kPageEntriesMax || bytes_.size() >= kPageBytesMax; }
  bool empty() const { return pieces_.empty(); }

  void add(std::string_view head, std::string_view tail, std::string_view value) {
    bytes_.append(head).append(tail).append(value);
    pieces_.push_back({head.size() + tail.size(), value.size()});
  }

  // Visits the records in order. Returns false if the visitor stopped the scan.
  bool visit(ScanVisitor visitor) const {
    std::string_view rest = bytes_;
    for (const Piece& piece : pieces_) {
      if (!visitor(rest.substr(0, piece.key_size), rest.substr(piece.key_size, piece.value_size))) {
        return false;
      }
      rest.remove_prefix(piece.key_size + piece.value_size);
    }
    return true;
  }

  std::string last_key() const {
    const Piece& last = pieces_.back();
    return bytes_.substr(bytes_.size() - last.key_size - last.value_size, last.key_size);
  }

  void clear() {
    bytes_.clear();
    pieces_.clear();
  }

 private:
  struct Piece {
    std::size_t key_size;
    std::size_t value_size;
  };
  std::string bytes_;
  std::vector<Piece> pieces_;
};

// The key range from <= key < end. If `after_from` is set, `from` itself is excluded.
struct Range {
  std::string_view from;
  std::string_view end;
  bool after_from = false;

  bool begins_before(std::string_view key) const { return after_from ? from < key : from <= key; }
  bool ends_before(std::string_view key) const { return !end.empty() && key >= end; }
};

// Adds the entries of `bucket` (long keys that share the prefix `head`) to the page if they are
// within `range`. Returns false if the page is full or the range has ended.
bool read_bucket(const Range& range, std::string_view head, const std::vector<LongRecord>& bucket,
                 Page* page) {
  std::string key(head);
  for (const LongRecord& record : bucket) {
    key.replace(head.size(), std::string::npos, record.tail);
    if (range.ends_before(key) || page->full()) {
      return false;
    }
    if (range.begins_before(key)) {
      page->add(head, record.tail, record.value);
    }
  }
  return true;
}

int read_page(MDB_txn* txn, MDB_dbi records, const Range& range, Page* page) {
  const Cursor cursor(txn, records);
  int error = cursor.error();
  if (error != MDB_SUCCESS) {
    return error;
  }
  const KeyLocation location(range.from);
  MDB_val key = to_val(location.stored_key());
  MDB_val value;
  error =
      ::mdb_cursor_get(cursor.get(), &key, &value, range.from.empty() ? MDB_FIRST : MDB_SET_RANGE);
  std::vector<LongRecord> bucket;
  while (error == MDB_SUCCESS && !page->full()) {
    const std::string_view stored_key = to_view(key);
    if (is_bucket(stored_key)) {
      if (!decode_bucket(to_view(value), &bucket)) {
        return MDB_CORRUPTED;
      }
      if (!read_bucket(range, stored_key.substr(0, kHeadBytes), bucket, page)) {
        return MDB_SUCCESS;
      }
    } else if (range.ends_before(stored_key)) {
      return MDB_SUCCESS;
    } else if (range.begins_before(stored_key)) {
      page->add(stored_key, {}, to_view(value));
    }
    error = ::mdb_cursor_get(cursor.get(), &key, &value, MDB_NEXT);
  }
  return error == MDB_NOTFOUND ? MDB_SUCCESS : error;
}

class LmdbEngine : public Engine {
 public:
  explicit LmdbEngine(std::unique_ptr<Environment> environment)
      : environment_(std::move(environment)), records_(environment_->records()) {}

  Capabilities capabilities() const override { return kCapabilities; }

  Status get(std::string_view key, std::string* value) override {
    if (key.empty()) {
      return Status(StatusCode::kNotFound);
    }
    return environment_->read([&](MDB_txn* txn) { return find(txn, records_, key, value); });
  }

  Status apply(const WriteBatch& batch, Durability durability) override {
    if (!batch.well_formed()) {
      return Status(StatusCode::kInvalidArgument, "malformed batch: an empty or oversized key");
    }
    Status status;
    if (!batch.empty()) {
      status = environment_->write([&](MDB_txn* txn) {
        int error = MDB_SUCCESS;
        for (std::size_t i = 0; i < batch.size() && error == MDB_SUCCESS; ++i) {
          error = apply_operation(txn, records_, batch[i]);
        }
        return error;
      });
    }
    if (!status.ok() || durability != Durability::kGroup) {
      return status;
    }
    status = environment_->sync();
    // The batch is already applied, so a failed sync must return kIoError, which means "outcome
    // unknown".
    return status.ok() || status.code == StatusCode::kCorruption
               ? status
               : Status(StatusCode::kIoError, status.message);
  }

  Status scan(std::string_view begin, std::string_view end, ScanVisitor visitor) override {
    std::string from(begin);
    Range range{from, end};
    Page page;
    while (true) {
      page.clear();
      Status status =
          environment_->read([&](MDB_txn* txn) { return read_page(txn, records_, range, &page); });
      // Call the visitor after the transaction has ended, so that it may itself read from the
      // engine.
      if (!page.visit(visitor) || !status.ok() || !page.full()) {
        return status;
      }
      from = page.last_key();
      range = {from, end, true};
    }
  }

  Status erase(std::string_view begin, std::string_view end) override {
    if (begin.empty() && end.empty()) {
      return environment_->write([this](MDB_txn* txn) { return ::mdb_drop(txn, records_, 0); });
    }
    // Erase in several transactions, because a single one would hold every page of a large range.
    bool more = true;
    while (more) {
      Status status = environment_->write([&](MDB_txn* txn) {
        return erase_some(txn, Range{begin, end}, &more);
      });
      if (!status.ok()) {
        return status;
      }
    }
    return Status();
  }

  EngineStats stats() override { return environment_->stats(); }

  Status verify_file(std::uint32_t share, std::uint32_t /*shares*/, std::uint64_t* number,
                     std::uint64_t* bytes) override {
    if (share != 0 || std::exchange(*number, 1) != 0) {
      *bytes = 0;
      return Status();
    }
    *bytes = stats().disk_bytes;
    const auto no_copy = environment_->exclude_copies();
    return environment_->verify(/*reads_values=*/true);
  }

  Status compact(std::atomic<bool>* stop) override {
    Status status;
    for (std::string from; status.ok() && !*stop;) {
      const auto no_copy = environment_->exclude_copies();
      Page page;
      status = environment_->write([&](MDB_txn* txn) { return repack(txn, from, &page); });
      status = status.not_found() ? Status() : status;
      if (!page.full()) {
        break;
      }
      from = page.last_key();
    }
    const Status released = environment_->release_free_pages(*stop);
    return status.ok() ? released : status;
  }

  Status checkpoint(const std::string& dir) override {
    return checkpoint_and_notify(dir, [] {});
  }

  Status checkpoint_and_notify(const std::string& dir,
                               const std::function<void()>& captured) override {
    std::error_code error;
    if (!std::filesystem::create_directory(dir, error)) {
      return status_of(error ? error.value() : EEXIST, dir);
    }
    Status status = environment_->copy(dir, captured);
    if (status.ok()) {
      status = copy_identity(environment_->dir(), dir);
    }
    if (!status.ok()) {
      std::filesystem::remove_all(dir, error);
    }
    return status;
  }

  Status close() override {
    if (environment_ == nullptr) {
      return Status();
    }
    Status status = environment_->sync();
    environment_.reset();
    return status;
  }

 private:
  // Reads the records after `from` into `page` and inserts them again, because LMDB merges leaves
  // only when a deletion leaves them a quarter full. Returns MDB_NOTFOUND if that saves no leaves.
  int repack(MDB_txn* txn, std::string_view from, Page* page) const {
    MDB_stat before{};
    MDB_stat after{};
    page->clear();
    int error = ::mdb_stat(txn, records_, &before);
    error = error != 0 ? error : read_page(txn, records_, {from, {}, true}, page);
    const auto change = [&](WriteBatch::Kind kind, auto is_selected) {
      std::size_t index = 0;
      page->visit([&](std::string_view key, std::string_view value) {
        // A larger value has pages of its own.
        if (error == 0 && value.size() < before.ms_psize / 2 && is_selected(index++)) {
          error = apply_operation(txn, records_, {kind, key, value});
        }
        return error == 0;
      });
    };
    change(WriteBatch::Kind::kDelete, [](std::size_t) { return true; });
    // Ascending inserts leave each leaf half full, so a second pass adds the remaining third.
    change(WriteBatch::Kind::kPut, [](std::size_t index) { return index % 3 != 0; });
    change(WriteBatch::Kind::kPut, [](std::size_t index) { return index % 3 == 0; });
    error = error != 0 ? error : ::mdb_stat(txn, records_, &after);
    return error != 0 || after.ms_leaf_pages < before.ms_leaf_pages ? error : MDB_NOTFOUND;
  }

  // Removes up to about kErasedAtOnceMax keys of the range. Keys are deleted individually because
  // several long keys can share one LMDB record, and the range may cover only some of them.
  int erase_some(MDB_txn* txn, const Range& range, bool* more) const {
    Page page;
    *more = false;
    int erased = 0;
    while (erased < kErasedAtOnceMax) {
      page.clear();
      int error = read_page(txn, records_, range, &page);
      if (error != MDB_SUCCESS || page.empty()) {
        return error;
      }
      page.visit([&](std::string_view key, std::string_view) {
        error = apply_operation(txn, records_, {WriteBatch::Kind::kDelete, key, {}});
        ++erased;
        return error == MDB_SUCCESS;
      });
      if (error != MDB_SUCCESS) {
        return error;
      }
    }
    *more = true;
    return MDB_SUCCESS;
  }

  std::unique_ptr<Environment> environment_;
  const MDB_dbi records_;
};

Status read_settings(const OpenOptions& options, EnvironmentSettings* settings) {
  const auto in_full_pages = [](std::uint64_t bytes) {
    return (bytes + kMapGrainBytes - 1) / kMapGrainBytes * kMapGrainBytes;
  };
  SettingsReader reader(options.settings);
  settings->map_bytes = in_full_pages(reader.number("map-bytes", 1024 * kMiB, kMiB, 64 * kTiB));
  settings->map_bytes_max =
      in_full_pages(reader.number("file-bytes-max", 16 * kTiB, kMiB, 64 * kTiB));
  settings->map_bytes = std::min(settings->map_bytes, settings->map_bytes_max);
  const std::string_view sync_commits = reader.text("sync-commits", "yes");
  if (sync_commits != "yes" && sync_commits != "no") {
    reader.refuse("engine setting 'sync-commits' must be yes or no, not '" +
                  std::string(sync_commits) + "'");
  }
  settings->sync_commits = sync_commits == "yes";
  settings->must_exist = options.is_established;
  settings->salvages = options.salvages;
  return reader.finish();
}

}  // namespace

OpenedEngine open_lmdb_engine(const OpenOptions& options) {
  EnvironmentSettings settings;
  Status status = read_settings(options, &settings);
  std::unique_ptr<Environment> environment;
  if (status.ok()) {
    status = Environment::open(options.dir, settings, &environment);
  }
  if (!status.ok()) {
    return {std::move(status), nullptr};
  }
  return {Status(), std::make_unique<LmdbEngine>(std::move(environment))};
}

EngineFactory lmdb_engine_factory() {
  return {1, kCapabilities, open_lmdb_engine};
}

}  // namespace kindred::plugins::lmdb
