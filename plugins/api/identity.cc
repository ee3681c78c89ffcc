#include "plugins/api/identity.h"

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <sstream>
#include <string_view>

#include "plugins/api/files.h"

namespace kindred::plugins {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kFirstLine = "kindred-engine 1";
constexpr std::size_t kFileBytesMax = 4096;

Status io_error(const std::string& what, const std::string& path, int error) {
  return Status(status_code_of_errno(error), what + " " + path + ": " + std::strerror(error));
}

std::string describe(const Identity& identity) {
  return "engine '" + identity.engine + "' format " + std::to_string(identity.engine_format) +
         " host layout " + std::to_string(identity.host_layout);
}

// Returns the checksum line for the ENGINE file. The checksum is FNV-1a, which is enough to detect
// corruption and needs no library.
std::string checksum_line(std::string_view text) {
  std::uint64_t sum = 0xcbf29ce484222325U;
  for (const char each : text) {
    sum = (sum ^ static_cast<unsigned char>(each)) * 0x100000001b3U;
  }
  char line[32];
  std::snprintf(line, sizeof line, "checksum %016llx\n", static_cast<unsigned long long>(sum));
  return line;
}

std::string text_of(const Identity& identity) {
  std::ostringstream content;
  content << kFirstLine << "\nengine " << identity.engine << "\nengine-format "
          << identity.engine_format << "\nhost-layout " << identity.host_layout << "\n";
  return content.str();
}

Status malformed(const std::string& path) {
  return Status(StatusCode::kCorruption, path + " is not an engine identity file");
}

// Returns true if `dir` is empty, ignoring the temporary file of an interrupted write_identity().
bool is_empty_directory(const std::string& dir, std::error_code* error) {
  for (fs::directory_iterator it(dir, *error), end; !*error && it != end; it.increment(*error)) {
    if (it->path().filename() != std::string(kIdentityFile) + ".new") {
      return false;
    }
  }
  return !*error;
}

}  // namespace

Status read_identity(const std::string& dir, Identity* identity) {
  const std::string path = dir + "/" + kIdentityFile;
  std::error_code error;
  if (!fs::exists(path, error)) {
    return error ? io_error("can't look for", path, error.value())
                 : Status(StatusCode::kNotFound, path + " does not exist");
  }
  std::ifstream file(path, std::ios::binary);
  std::string content(kFileBytesMax, '\0');
  file.read(content.data(), static_cast<std::streamsize>(content.size()));
  if (file.bad() || !file.eof()) {
    return malformed(path);
  }
  content.resize(static_cast<std::size_t>(file.gcount()));

  std::istringstream lines(content);
  std::string first_line, engine_word, format_word, layout_word;
  std::getline(lines, first_line);
  lines >> engine_word >> identity->engine >> format_word >> identity->engine_format >>
      layout_word >> identity->host_layout;
  const std::string text = text_of(*identity);
  // Comparing the file with the re-encoded identity also validates the header and field names.
  if (!lines || content != text + checksum_line(text)) {
    return malformed(path);
  }
  return Status();
}

Status write_identity(const std::string& dir, const Identity& identity) {
  const std::string path = dir + "/" + kIdentityFile;
  const std::string text = text_of(identity);
  const int error = replace_synced(path, text + checksum_line(text), 0644);
  return error == 0 ? Status() : io_error("can't write", path, error);
}

Status claim_directory(const std::string& dir, const Identity& expected) {
  std::error_code error;
  fs::create_directories(dir, error);
  if (error) {
    return io_error("can't create directory", dir, error.value());
  }
  Identity found;
  Status status = read_identity(dir, &found);
  if (status.not_found()) {
    const bool empty = is_empty_directory(dir, &error);
    if (error) {
      return io_error("can't list", dir, error.value());
    }
    if (!empty) {
      return Status(StatusCode::kInvalidArgument, dir + " holds files but no " + kIdentityFile +
                                                      " file; expected an empty " +
                                                      "directory or " + describe(expected));
    }
    return write_identity(dir, expected);
  }
  if (!status.ok()) {
    return status;
  }
  if (found != expected) {
    return Status(StatusCode::kInvalidArgument,
                  dir + " holds " + describe(found) + ", expected " + describe(expected));
  }
  return Status();
}

Status copy_identity(const std::string& from_dir, const std::string& to_dir) {
  Identity identity;
  Status status = read_identity(from_dir, &identity);
  if (status.not_found()) {
    return Status();
  }
  return status.ok() ? write_identity(to_dir, identity) : status;
}

}  // namespace kindred::plugins
