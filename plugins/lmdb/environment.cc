#include "plugins/lmdb/environment.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <future>
#include <string_view>
#include <utility>

namespace kindred::plugins::lmdb {
namespace {

constexpr char kLockFile[] = "/LOCK";
constexpr mdb_mode_t kFileMode = 0644;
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

}  // namespace

Status status_of(int error, const std::string& where) {
  const StatusCode code = code_of(error);
  if (code == StatusCode::kOk || code == StatusCode::kNotFound) {
    return Status(code);
  }
  return Status(code, "lmdb: " + where + ": " + ::mdb_strerror(error));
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
  if (env_ != nullptr) {
    ::mdb_env_close(env_);
  }
}

Status Environment::open_map() {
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
    error = ::mdb_env_open(env_, dir_.c_str(), flags, kFileMode);
  }
  MDB_envinfo info{};
  if (error == MDB_SUCCESS) {
    error = ::mdb_env_info(env_, &info);
  }
  if (error != MDB_SUCCESS) {
    return status_of(error, dir_);
  }
  map_bytes_ = info.me_mapsize;  // An existing file may need a larger map than requested.
  return write([this](MDB_txn* txn) {
    const int opened = ::mdb_dbi_open(txn, "records", MDB_CREATE, &records_);
    return opened == MDB_SUCCESS ? ::mdb_dbi_open(txn, "turns", MDB_CREATE, &dummy_table_) : opened;
  });
}

Status Environment::read(const std::function<int(MDB_txn*)>& body) {
  const std::shared_lock map_lock(gate_);
  MDB_txn* txn = nullptr;
  int error = ::mdb_txn_begin(env_, nullptr, MDB_RDONLY, &txn);
  if (error != MDB_SUCCESS) {
    return status_of(error, dir_);
  }
  error = body(txn);
  ::mdb_txn_abort(txn);
  return status_of(error, dir_);
}

Status Environment::write(const std::function<int(MDB_txn*)>& body) {
  const std::lock_guard writing(write_mutex_);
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
  MDB_txn* txn = nullptr;
  int error = ::mdb_txn_begin(env_, nullptr, 0, &txn);
  if (error != MDB_SUCCESS) {
    return error;
  }
  error = body(txn);
  if (error != MDB_SUCCESS) {
    ::mdb_txn_abort(txn);
    return error;
  }
  error = ::mdb_txn_commit(txn);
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
  const std::uint64_t covered = commits_;
  const std::shared_lock map_lock(gate_);
  const int error = ::mdb_env_sync(env_, 1);
  if (error == MDB_SUCCESS) {
    synced_commits_ = covered;
  }
  return status_of(error, dir_);
}

Status Environment::copy(const std::string& dir, const std::function<void()>& captured) {
  {
    const std::shared_lock map_lock(gate_);
    std::future<int> copying =
        std::async(std::launch::async, ::mdb_env_copy2, env_, dir.c_str(), MDB_CP_COMPACT);
    // LMDB reports no progress, but it writes nothing until it has begun its read transaction.
    while (copying.wait_for(std::chrono::milliseconds(1)) != std::future_status::ready) {
      std::error_code missing;
      if (std::filesystem::file_size(dir + "/data.mdb", missing) > 0 && !missing) {
        captured();
        break;
      }
    }
    const int error = copying.get();
    if (error != MDB_SUCCESS) {
      return status_of(error, dir);
    }
  }
  const File data(dir + "/data.mdb", O_RDWR);
  return status_of(data.is_open() && ::fsync(data.get()) == 0 ? sync_path(dir) : errno, dir);
}

EngineStats Environment::stats() {
  EngineStats found;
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
      found.disk_bytes = (info.me_last_pgno + 1) * stat.ms_psize;
      found.others = {{"map-bytes", info.me_mapsize},
                      {"tree-depth", stat.ms_depth},
                      {"readers", info.me_numreaders}};
    }
    return error;
  }));
  return found;
}

}  // namespace kindred::plugins::lmdb
