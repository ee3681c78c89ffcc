#include "server/node/serve.h"

#include <memory>

#include "server/config/machine.h"
#include "server/config/resources.h"
#include "server/io/page_releaser.h"
#include "server/node/node.h"
#include "server/node/service_manager.h"

namespace kindred::node {

namespace {

/// Fixes the settings that depend on the process's limits. Returns an error, or an empty string.
std::string fit_to_limits(config::Config& config, logging::Log& log) {
  config.memory_budget_bytes = config::memory_plan(config).budget;
  const std::string budget =
      "The memory budget is " + std::to_string(config.memory_budget_bytes >> 20) + " MB";
  if (config.memory_budget_bytes > config::usable_memory_bytes()) {
    log.warning(budget +
                ", which exceeds the available memory; lower memory-budget or raise the limit");
  } else {
    log.notice(budget);
  }
  const config::ClientCapacity capacity = config::reserve_descriptors(config);
  if (capacity.maxclients == 0) {
    return "No client could connect: " + capacity.advice;
  }
  if (capacity.maxclients < config.maxclients) {
    log.warning("maxclients has been reduced to " + std::to_string(capacity.maxclients) + ": " +
                capacity.advice);
    config.maxclients = capacity.maxclients;
  }
  return "";
}

}  // namespace

int serve(config::Config config, const std::string& version, const plugins::Registry& engines,
          const plugins::ResolverRegistry& resolvers, logging::Log& log, std::string* error) {
  *error = fit_to_limits(config, log);
  if (!error->empty()) {
    return 1;
  }
  const io::PageReleaser page_releaser(config.memory_budget_bytes);

  for (NextRun next;;) {
    defer_hangup();
    const std::unique_ptr<Node> node =
        Node::open({config, version, &engines, &resolvers, &log, next}, error);
    if (node == nullptr) {
      return 1;
    }
    const int exit_code = node->run();
    if (exit_code != 0 || !node->next_run()) {
      return exit_code;
    }
    next = *node->next_run();
    config = node->current_config();  // A secret that has been replaced must not come back.
  }
}

}  // namespace kindred::node
