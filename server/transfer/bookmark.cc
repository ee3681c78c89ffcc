#include "server/transfer/bookmark.h"

#include <cstdio>
#include <fstream>

namespace kindred::transfer {

std::optional<Bookmark::ResumePoint> Bookmark::read() const {
  std::ifstream file(path_);
  std::string identity;
  ResumePoint place;
  if (!(file >> identity >> place.position) || identity != identity_) {
    return std::nullopt;
  }
  for (uint64_t position = 0; file >> position;) {
    place.left_over.insert(position);
  }
  return place;
}

bool Bookmark::write(const ResumePoint& place) const {
  // Replace the file atomically, because a truncated offset would still parse as a number.
  const std::string written = path_ + ".new";
  std::ofstream file(written);
  file << identity_ << ' ' << place.position << '\n';
  for (const uint64_t position : place.left_over) {
    file << position << '\n';
  }
  file.close();
  return !file.fail() && std::rename(written.c_str(), path_.c_str()) == 0;
}

void Bookmark::remove() const {
  std::remove(path_.c_str());
}

}  // namespace kindred::transfer
