// Simulates a faulty disk for one process through LD_PRELOAD.
//
// KINDRED_SHIM_DIR limits the shim to files below that directory.
// KINDRED_SHIM_CONTROL names a file that selects the current fault: "full" (ENOSPC), "read-only"
// (EROFS) or "failing" (EIO) for all writes, or one of these. Otherwise the disk works.
// drops NAME: the next write-back of a file of this name fails, and is reported only once.
// unreadable BEGIN END INODE PATH: pread fails for these bytes of one file, through any hard link.
// stalled: syncs wait until the state changes.
// unreachable: pread fails for all files.
// KINDRED_SHIM_JOURNAL names a file that receives one line for each event:
// wrote BEGIN END PATH | syncing PATH | synced SIZE PATH | renamed FROM TO | made PATH
//
// A power failure may lose the bytes beyond a file's last synced size, and those written with
// pwrite after the last sync began.
#include <dlfcn.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <sys/uio.h>
#include <unistd.h>

#include <cerrno>
#include <cstdarg>
#include <cstdio>
#include <cstdlib>
#include <cstring>

namespace {

constexpr int kFilesMax = 65536;
char* paths[kFilesMax];  // Indexed by file descriptor. Null for files that are not tracked.

template <typename Function>
Function real(Function, const char* name) {
  return reinterpret_cast<Function>(::dlsym(RTLD_NEXT, name));
}
#define REAL(name) real(&::name, #name)

bool is_ours(const char* path) {
  static const char* const dir = std::getenv("KINDRED_SHIM_DIR");
  return dir != nullptr && path != nullptr && std::strncmp(path, dir, std::strlen(dir)) == 0;
}
bool is_ours(int file) {
  return file >= 0 && file < kFilesMax && paths[file] != nullptr;
}

const char* control_path() {
  static const char* const control = std::getenv("KINDRED_SHIM_CONTROL");
  return control;
}

struct Fault {
  Fault() {
    const int file =
        control_path() != nullptr ? REAL(open)(control_path(), O_RDONLY | O_CLOEXEC) : -1;
    if (file >= 0) {
      if (::read(file, text, sizeof text - 1) < 0) {
        std::abort();
      }
      REAL(close)(file);
    }
  }
  bool is(const char* name) const { return std::strncmp(text, name, std::strlen(name)) == 0; }

  char text[1024] = {};
};

/// Returns the errno with which writes currently fail, or 0 if the disk works.
int injected_errno() {
  const Fault fault;
  return fault.is("full") ? ENOSPC : fault.is("read-only") ? EROFS : fault.is("failing") ? EIO : 0;
}

/// Like Linux after a failed write-back, forgets the file's data and then the error.
bool drops_data(int file) {
  const Fault fault;
  struct stat found {};
  if (!is_ours(file) || !fault.is("drops ") ||
      std::strcmp(std::strrchr(paths[file], '/') + 1, fault.text + std::strlen("drops ")) != 0 ||
      REAL(unlink)(control_path()) != 0) {
    return false;
  }
  if (::fstat(file, &found) != 0 || REAL(ftruncate)(file, 0) != 0 ||
      REAL(ftruncate)(file, found.st_size) != 0) {
    std::abort();
  }
  errno = EIO;
  return true;
}

bool is_unreadable(int file, off_t offset, size_t size) {
  const Fault fault;
  if (!fault.is("unrea")) {
    return false;
  }
  char link[64];
  char path[sizeof fault.text] = {};
  std::snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  struct stat found {};
  if (::readlink(link, path, sizeof path - 1) < 0 || !is_ours(path) || ::fstat(file, &found) != 0) {
    return false;
  }
  long long begin = 0;
  long long end = 0;
  unsigned long long inode = 0;
  int path_at = 0;
  struct stat named {};
  const bool is_bad =
      fault.is("unreachable") ||
      (std::sscanf(fault.text, "unreadable %lld %lld %llu %n", &begin, &end, &inode, &path_at) ==
           3 &&
       inode == found.st_ino && ::stat(fault.text + path_at, &named) == 0 &&
       inode == named.st_ino && offset < end && offset + static_cast<long long>(size) > begin);
  errno = is_bad ? EIO : errno;
  return is_bad;
}

bool refused(bool ours) {
  const int error = ours ? injected_errno() : 0;
  if (error != 0) {
    errno = error;
  }
  return error != 0;
}

[[gnu::format(printf, 1, 2)]] void tell(const char* format, ...) {
  static const char* const journal = std::getenv("KINDRED_SHIM_JOURNAL");
  if (journal == nullptr) {
    return;
  }
  char line[2048];
  va_list arguments;
  va_start(arguments, format);
  const int size = std::vsnprintf(line, sizeof line, format, arguments);
  va_end(arguments);
  const int file = REAL(open)(journal, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  if (file >= 0) {
    if (REAL(write)(file, line, static_cast<size_t>(size)) < 0) {
      std::abort();  // An incomplete journal would invalidate the test.
    }
    REAL(close)(file);
  }
}

int note_open(int file, const char* path, int flags) {
  if (file >= 0 && file < kFilesMax && is_ours(path) && (flags & O_ACCMODE) != O_RDONLY) {
    paths[file] = ::strdup(path);
    tell("made %s\n", path);
  }
  return file;
}

void note_written(int file, off_t begin, ssize_t size) {
  if (is_ours(file) && size > 0) {
    tell("wrote %lld %lld %s\n", static_cast<long long>(begin),
         static_cast<long long>(begin + size), paths[file]);
  }
}

template <typename Sync>
int synced(int file, Sync sync) {
  if (!is_ours(file)) {
    return sync(file);
  }
  while (Fault().is("stalled")) {
    ::poll(nullptr, 0, 10);
  }
  if (refused(true) || drops_data(file)) {
    return -1;
  }
  struct stat before {};
  ::fstat(file, &before);
  tell("syncing %s\n", paths[file]);
  const int result = sync(file);
  if (result == 0) {
    tell("synced %lld %s\n", static_cast<long long>(before.st_size), paths[file]);
  }
  return result;
}

}  // namespace

extern "C" {

int open(const char* path, int flags, ...) {
  va_list arguments;
  va_start(arguments, flags);
  const mode_t mode = (flags & (O_CREAT | O_TMPFILE)) != 0 ? va_arg(arguments, mode_t) : 0;
  va_end(arguments);
  if ((flags & O_ACCMODE) != O_RDONLY && refused(is_ours(path))) {
    return -1;
  }
  return note_open(REAL(open)(path, flags, mode), path, flags);
}

int open64(const char* path, int flags, ...) {
  va_list arguments;
  va_start(arguments, flags);
  const mode_t mode = (flags & (O_CREAT | O_TMPFILE)) != 0 ? va_arg(arguments, mode_t) : 0;
  va_end(arguments);
  if ((flags & O_ACCMODE) != O_RDONLY && refused(is_ours(path))) {
    return -1;
  }
  return note_open(REAL(open64)(path, flags, mode), path, flags);
}

// With _FORTIFY_SOURCE, open() without a mode calls this function.
int __open_2(const char* path, int flags) {
  return open(path, flags, 0);
}

int close(int file) {
  if (is_ours(file)) {
    std::free(paths[file]);
    paths[file] = nullptr;
  }
  return REAL(close)(file);
}

ssize_t write(int file, const void* bytes, size_t size) {
  return refused(is_ours(file)) ? -1 : REAL(write)(file, bytes, size);
}

ssize_t pwrite(int file, const void* bytes, size_t size, off_t offset) {
  if (refused(is_ours(file))) {
    return -1;
  }
  const ssize_t wrote = REAL(pwrite)(file, bytes, size, offset);
  note_written(file, offset, wrote);
  return wrote;
}

ssize_t pwrite64(int file, const void* bytes, size_t size, off64_t offset) {
  if (refused(is_ours(file))) {
    return -1;
  }
  const ssize_t wrote = REAL(pwrite64)(file, bytes, size, offset);
  note_written(file, offset, wrote);
  return wrote;
}

ssize_t pread(int file, void* bytes, size_t size, off_t offset) {
  return is_unreadable(file, offset, size) ? -1 : REAL(pread)(file, bytes, size, offset);
}

ssize_t pread64(int file, void* bytes, size_t size, off64_t offset) {
  return pread(file, bytes, size, offset);
}

ssize_t preadv2(int file, const iovec* pieces, int count, off_t offset, int flags) {
  return is_unreadable(file, offset, pieces->iov_len)
             ? -1
             : REAL(preadv2)(file, pieces, count, offset, flags);
}

ssize_t preadv64v2(int file, const iovec* pieces, int count, off64_t offset, int flags) {
  return preadv2(file, pieces, count, offset, flags);
}

int sync_file_range(int file, off64_t offset, off64_t size, unsigned flags) {
  return (flags & SYNC_FILE_RANGE_WAIT_AFTER) != 0 && drops_data(file)
             ? -1
             : REAL(sync_file_range)(file, offset, size, flags);
}

ssize_t writev(int file, const iovec* pieces, int count) {
  return refused(is_ours(file)) ? -1 : REAL(writev)(file, pieces, count);
}

int fsync(int file) {
  return synced(file, REAL(fsync));
}

int fdatasync(int file) {
  return synced(file, REAL(fdatasync));
}

int ftruncate(int file, off_t size) noexcept {
  return refused(is_ours(file)) ? -1 : REAL(ftruncate)(file, size);
}

int rename(const char* from, const char* to) noexcept {
  if (refused(is_ours(to))) {
    return -1;
  }
  const int result = REAL(rename)(from, to);
  if (result == 0 && is_ours(to)) {
    tell("renamed %s %s\n", from, to);
  }
  return result;
}

int unlink(const char* path) noexcept {
  return refused(is_ours(path)) ? -1 : REAL(unlink)(path);
}

int mkdir(const char* path, mode_t mode) noexcept {
  return refused(is_ours(path)) ? -1 : REAL(mkdir)(path, mode);
}

}  // extern "C"
