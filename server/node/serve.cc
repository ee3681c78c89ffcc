#include "server/node/serve.h"

#include <memory>

#include "server/node/node.h"

namespace kindred::node {

int serve(const config::Config& config, const std::string& version,
          const plugins::Registry& engines, const plugins::ResolverRegistry& resolvers,
          logging::Log& log, std::string* error) {
  for (NextRun next;;) {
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
  }
}

}  // namespace kindred::node
