#include "server/restore/scratch_directory.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>

namespace kindred::restore {

std::unique_ptr<ScratchDirectory> ScratchDirectory::create(const std::string& parent,
                                                           std::string* error) {
  const std::string prefix = "kindred-unpacked.tmp.";
  std::error_code failure;
  for (std::filesystem::directory_iterator entry(parent, failure), end; entry != end;
       entry.increment(failure)) {
    // An empty directory may be so new that its owner has not locked it yet.
    if (entry->path().filename().string().starts_with(prefix) &&
        !std::filesystem::is_empty(entry->path(), failure)) {
      const ScratchDirectory removed_if_abandoned(entry->path());
    }
  }
  std::string path = parent + "/" + prefix + "XXXXXX";
  if (::mkdtemp(path.data()) != nullptr) {
    if (std::unique_ptr<ScratchDirectory> created(new ScratchDirectory(path));
        created->is_locked_) {
      return created;
    }
  }
  *error = "can't create a directory in '" + parent + "': " + std::strerror(errno);
  return nullptr;
}

ScratchDirectory::ScratchDirectory(std::string path)
    : path_(std::move(path)),
      descriptor_(::open(path_.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)),
      is_locked_(descriptor_ >= 0 && ::flock(descriptor_, LOCK_EX | LOCK_NB) == 0) {}

ScratchDirectory::~ScratchDirectory() {
  if (is_locked_) {
    std::error_code failure;  // The next create() tries again.
    std::filesystem::remove_all(path_, failure);
  }
  if (descriptor_ >= 0) {
    ::close(descriptor_);
  }
}

}  // namespace kindred::restore
