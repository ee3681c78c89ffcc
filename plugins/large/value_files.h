// Files that hold one value each.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "plugins/api/engine.h"

namespace kindred::plugins::large {

// What an engine keeps in place of a value that lies in a file.
struct Reference {
  std::uint64_t file = 0;   // its number
  std::uint64_t bytes = 0;  // of the value

  // Whether `value` reads as one. A value of the host's that does has to lie in a file itself.
  static bool is_one(std::string_view value);
  static Reference decode(std::string_view value);
  std::string encode() const;

  bool operator==(const Reference&) const = default;
};

// The files of one directory, each written once. Their numbers, from 1, are the caller's to give
// out. write() is for one thread at a time, the rest for any.
//
// Values have no checksum here: hosts' records do, and a damaged one is to cost no more than
// itself.
class ValueFiles {
 public:
  // `on_progress`: see OpenOptions.
  using OnProgress = std::function<void(const Progress&)>;
  explicit ValueFiles(std::string dir, OnProgress on_progress = {})
      : dir_(std::move(dir)), on_progress_(std::move(on_progress)) {}

  // Frees the space of what a crash left half written; a device that takes no writes keeps it.
  void remove_unfinished() const;
  // The numbers of those that are there, in order; none where there is no such directory yet.
  Status list(std::vector<std::uint64_t>* files) const;

  // Durable when it returns, by way of small pieces, so that somebody else's sync never waits for
  // more than one. Where it fails nothing is left.
  Status write(std::uint64_t file, std::string_view key, std::string_view value) const;
  // kNotFound where there is no such file, kCorruption where it has lost its end.
  Status read(const Reference& reference, std::string_view key, std::string* value) const;
  // Whose value it holds, and how long that is.
  Status read_key(std::uint64_t file, std::string* key, std::uint64_t* value_bytes) const;
  // One that is not there is no error.
  Status remove(std::uint64_t file) const;

  // The same files once more in `dir`, which is made for them. Durably; no remove() meanwhile.
  Status link_to(const std::string& dir) const;

 private:
  std::string path_of(std::uint64_t file) const;
  void tell(const Progress& progress) const;

  const std::string dir_;
  const OnProgress on_progress_;
};

}  // namespace kindred::plugins::large
