// The ENGINE file records which engine and format wrote a data directory. It prevents a node from
// opening data of another engine or of an unsupported version.
#pragma once

#include <cstdint>
#include <string>

#include "plugins/api/status.h"

namespace kindred::plugins {

struct Identity {
  std::string engine;
  std::uint32_t engine_format = 0;
  std::uint32_t host_layout = 0;

  bool operator==(const Identity&) const = default;
};

inline constexpr char kIdentityFile[] = "ENGINE";

// Checks that `dir` belongs to the `expected` engine. A missing or empty directory is created and
// its ENGINE file is written atomically. Otherwise returns kInvalidArgument if the file is missing
// or differs, and kCorruption if it cannot be parsed.
Status claim_directory(const std::string& dir, const Identity& expected);

// Reads the ENGINE file in `dir`. Returns kNotFound if there is no such file.
Status read_identity(const std::string& dir, Identity* identity);
Status write_identity(const std::string& dir, const Identity& identity);

// Copies the ENGINE file into a checkpoint directory. Does nothing if `from_dir` has no such file.
Status copy_identity(const std::string& from_dir, const std::string& to_dir);

}  // namespace kindred::plugins
