#include "plugins/redis/ledger.h"

#include <fcntl.h>
#include <sys/random.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cinttypes>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <utility>

namespace kindred::plugins::redis {
namespace {

// The ledger is a single fixed-size line, so it can be overwritten in place.
constexpr char kWritten[] =
    "kindred-redis %d owner %016" PRIx64 " claimed %d acknowledged %020" PRIu64
    " client %020" PRIu64 " run %-40s\n";
constexpr char kRead[] = "kindred-redis %d owner %16" SCNx64 " claimed %d acknowledged %20" SCNu64
                         " client %20" SCNu64 " run %40s";
constexpr std::size_t kLineBytesMax = 256;

Status io_error(const std::string& path, int error = errno) {
  return Status(status_code_of_errno(error), path + ": " + std::strerror(error));
}

std::string hex(std::uint64_t number) {
  std::array<char, 17> text;
  std::snprintf(text.data(), text.size(), "%016" PRIx64, number);
  return text.data();
}

}  // namespace

Ledger::Ledger(const std::string& dir)
    : path_(dir + "/LEDGER"), file_(path_, O_RDWR | O_CREAT, 0644) {}

Status Ledger::open(const std::string& dir, std::unique_ptr<Ledger>* opened) {
  std::unique_ptr<Ledger> ledger(new Ledger(dir));
  if (const int error = ledger->file_.lock(); error != 0) {
    return error == EWOULDBLOCK
               ? Status(StatusCode::kIoError, ledger->path_ + " is locked by another node")
               : io_error(ledger->path_, error);
  }
  Status status = ledger->load();
  if (status.ok()) {
    *opened = std::move(ledger);
  }
  return status;
}

Status Ledger::load() {
  std::array<char, kLineBytesMax> line = {};
  std::size_t size = 0;
  if (Status status = read_stored_at(file_, path_, {line.data(), line.size() - 1}, 0, &size);
      !status.ok()) {
    return status;
  }
  std::uint64_t owner = 0;
  if (size == 0) {
    if (::getrandom(&owner, sizeof(owner), 0) != sizeof(owner)) {
      return io_error(path_);
    }
    owner_ = hex(owner);
    Status status = store();
    return status.ok() ? sync() : status;
  }
  int claimed = 0;
  std::array<char, 41> run;
  if (std::sscanf(line.data(), kRead, &format_, &owner, &claimed, &acknowledged_, &client_,
                  run.data()) != 6 ||
      (format_ != 1 && format_ != 2)) {
    return Status(StatusCode::kCorruption, path_ + " is not a ledger");
  }
  owner_ = hex(owner);
  claimed_ = claimed != 0;
  run_ = run.data();
  return Status();
}

Status Ledger::store() {
  std::array<char, kLineBytesMax> line;
  const int size = std::snprintf(line.data(), line.size(), kWritten, format_,
                                 std::uint64_t{std::strtoull(owner_.c_str(), nullptr, 16)},
                                 claimed_ ? 1 : 0, acknowledged_, client_, run_.c_str());
  return file_status("write", path_,
                     write_all_at(file_, {line.data(), static_cast<std::size_t>(size)}, 0));
}

Status Ledger::sync() {
  return ::fsync(file_.get()) == 0 ? Status() : io_error(path_);
}

Status Ledger::set_connection(const std::string& run, std::uint64_t client) {
  run_ = run;
  client_ = client;
  return store();
}

Status Ledger::set_claimed() {
  claimed_ = true;
  Status status = store();
  return status.ok() ? sync() : status;
}

Status Ledger::set_acknowledged(std::uint64_t number) {
  acknowledged_ = number;
  return store();
}

}  // namespace kindred::plugins::redis
