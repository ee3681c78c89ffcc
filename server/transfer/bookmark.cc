#include "server/transfer/bookmark.h"

#include <cstdio>
#include <fstream>

namespace kindred::transfer {

std::optional<Bookmark::ResumePoint> Bookmark::read() const {
  std::ifstream file(path_);
  std::string identity;
  ResumePoint resume_point;
  if (!(file >> identity >> resume_point.position) || identity != identity_) {
    return std::nullopt;
  }
  for (uint64_t position = 0; file >> position;) {
    resume_point.left_over.insert(position);
  }
  return resume_point;
}

bool Bookmark::write(const ResumePoint& resume_point) const {
  // Replace the file atomically, because a truncated offset would still parse as a number.
  const std::string written = path_ + ".new";
  std::ofstream file(written);
  file << identity_ << ' ' << resume_point.position << '\n';
  for (const uint64_t position : resume_point.left_over) {
    file << position << '\n';
  }
  file.close();
  return !file.fail() && std::rename(written.c_str(), path_.c_str()) == 0;
}

void Bookmark::remove() const {
  std::remove(path_.c_str());
}

}  // namespace kindred::transfer
