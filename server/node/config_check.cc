#include "server/node/config_check.h"

#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstring>
#include <filesystem>

#include "server/io/interfaces.h"
#include "server/node/listeners.h"
#include "server/node/user_directory.h"

namespace kindred::node {
namespace {

/// Returns why `path` can be neither written nor created together with up to `levels` - 1 of its
/// parent directories, or an empty string if it can.
std::string why_not_writable(const std::filesystem::path& path, int levels) {
  if (::access(path.empty() ? "." : path.c_str(), W_OK) == 0) {
    return "";
  }
  if (errno == ENOENT && levels > 0 && !path.empty()) {
    return why_not_writable(path.parent_path(), levels - (path.has_filename() ? 1 : 0));
  }
  return "can't write to '" + path.string() + "': " + std::strerror(errno);
}

}  // namespace

void check_files_and_addresses(const config::Config& config, config::Problems* problems) {
  problems->add(why_not_writable(config.dir + "/", 1), "directive 'dir'");
  if (!config.logfile.empty()) {
    problems->add(why_not_writable(config.logfile, INT_MAX), "directive 'logfile'");
  }
  if (!config.unixsocket.empty()) {
    const auto folder = std::filesystem::path(config.unixsocket).remove_filename();
    // The node creates `dir` before the socket.
    if (std::error_code failure;
        folder != std::filesystem::absolute(config.dir + "/", failure).lexically_normal()) {
      problems->add(why_not_writable(folder, 0), "directive 'unixsocket'");
    }
  }
  for (const std::string& host : config.bind) {
    if (const int error = io::bind_error(host); error != 0) {
      problems->add("can't listen on " + host + ": " + std::strerror(error), "directive 'bind'");
    }
  }
  access::Users users;
  if (const Result<> loaded = load_local_users(config, &users); !loaded) {
    problems->add(loaded.error());
  }
  TlsContexts contexts;
  problems->add(load_tls_contexts(config, &contexts));
}

}  // namespace kindred::node
