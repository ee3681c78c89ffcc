#include "server/transfer/follow/spool.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <system_error>

namespace kindred::transfer {

Spool::~Spool() {
  std::ranges::for_each(files_, ::close);
}

bool Spool::add_file() {
  std::string path = directory_ + "/kindred-import-XXXXXX";
  const int file = ::mkstemp(path.data());
  if (file < 0) {
    return false;
  }
  files_.push_back(file);
  return ::unlink(path.c_str()) == 0;
}

void Spool::append(std::string_view bytes) {
  const std::lock_guard lock(mutex_);
  while (error_.empty() && !bytes.empty()) {
    const uint64_t at = appended_ % file_bytes_;
    if (at == 0 && !add_file()) {
      return note_failure();
    }
    const ssize_t size =
        ::write(files_.back(), bytes.data(), std::min<uint64_t>(bytes.size(), file_bytes_ - at));
    if (size <= 0) {
      return note_failure();
    }
    appended_ += static_cast<size_t>(size);
    bytes.remove_prefix(static_cast<size_t>(size));
  }
}

size_t Spool::read(std::span<char> to) {
  const std::lock_guard lock(mutex_);
  if (!error_.empty() || read_ == appended_ || to.empty()) {
    return 0;
  }
  const ssize_t size =
      ::pread(files_.front(), to.data(), to.size(), static_cast<off_t>(read_ % file_bytes_));
  if (size <= 0) {
    note_failure();
    return 0;
  }
  read_ += static_cast<size_t>(size);
  if (read_ % file_bytes_ == 0) {
    ::close(files_.front());
    files_.pop_front();
  }
  return static_cast<size_t>(size);
}

uint64_t Spool::appended() const {
  const std::lock_guard lock(mutex_);
  return appended_;
}

std::string Spool::error() const {
  const std::lock_guard lock(mutex_);
  return error_;
}

void Spool::note_failure() {
  const std::string cause = std::generic_category().message(errno);
  error_ = "can't buffer data in " + directory_ + ": " + cause;
}

}  // namespace kindred::transfer
