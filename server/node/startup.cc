#include "server/node/startup.h"

#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstring>
#include <filesystem>
#include <memory>

#include "server/config/resources.h"
#include "server/io/address.h"
#include "server/io/allocator.h"
#include "server/node/node.h"
#include "server/node/process.h"
#include "server/node/user_directory.h"
#include "server/tls/tls_context.h"

namespace kindred::node {

namespace {

/// Checks that `path` can be written, or created together with up to `levels` - 1 of its parent
/// directories.
Result<> check_writable(const std::filesystem::path& path, int levels) {
  if (::access(path.empty() ? "." : path.c_str(), W_OK) == 0) {
    return {};
  }
  if (errno == ENOENT && levels > 0 && !path.empty()) {
    return check_writable(path.parent_path(), levels - (path.has_filename() ? 1 : 0));
  }
  return make_error("can't write to '" + path.string() + "': " + std::strerror(errno));
}

/// Fixes the settings that depend on the process's limits.
Result<> fit_to_limits(config::Config& config, logging::Log& log) {
  config.memory_budget_bytes = config::memory_plan(config).budget;
  const std::string budget =
      "The memory budget is " + std::to_string(config.memory_budget_bytes >> 20) + " MB";
  if (config.memory_budget_bytes > config::usable_memory_bytes()) {
    log.warning(budget +
                ", which exceeds the available memory; lower memory-budget or raise the limit");
  } else {
    log.detail(budget);
  }
  const config::ClientCapacity capacity = config::reserve_descriptors(config);
  if (capacity.maxclients == 0) {
    return make_error("No client could connect: " + capacity.advice);
  }
  if (capacity.maxclients < config.maxclients) {
    log.warning("maxclients has been reduced to " + std::to_string(capacity.maxclients) + ": " +
                capacity.advice);
    config.maxclients = capacity.maxclients;
  }
  return {};
}

}  // namespace

void check_files_and_addresses(const config::Config& config, config::Problems* problems) {
  problems->add(check_writable(config.dir + "/", 1), "directive 'dir'");
  if (!config.logfile.empty()) {
    problems->add(check_writable(config.logfile, INT_MAX), "directive 'logfile'");
  }
  if (!config.unixsocket.empty()) {
    const auto folder = std::filesystem::path(config.unixsocket).remove_filename();
    // The node creates `dir` before the socket.
    if (std::error_code failure;
        folder != std::filesystem::absolute(config.dir + "/", failure).lexically_normal()) {
      problems->add(check_writable(folder, 0), "directive 'unixsocket'");
    }
  }
  for (const std::string& host : config.bind) {
    if (const int error = io::bind_error(host); error != 0) {
      problems->add("can't listen on " + host + ": " + std::strerror(error), "directive 'bind'");
    }
  }
  access::Users users;
  problems->add(load_local_users(config, &users));
  problems->add(tls::load_contexts(config));
}

Result<int> serve(config::Config config, const std::string& version,
                  const plugins::Registry& engines, const plugins::ResolverRegistry& resolvers,
                  logging::Log& log) {
  KINDRED_TRY(fit_to_limits(config, log));
  const io::PageReleaser page_releaser(config.memory_budget_bytes);

  for (NextRun next;;) {
    defer_hangup();
    const auto node = std::make_unique<Node>(config, version, engines, resolvers, log, next);
    KINDRED_TRY(node->open());
    const int exit_code = node->run();
    if (exit_code != 0 || !node->next_run()) {
      return exit_code;
    }
    next = *node->next_run();
    config = node->current_config();  // A secret that has been replaced must not come back.
  }
}

}  // namespace kindred::node
