#include "protocol/command/missing_commands.h"

#include <algorithm>
#include <iterator>

#include "protocol/resp/ascii.h"

namespace kindred::commands {

namespace {

constexpr std::string_view kMissingCommands[] = {"debug",      "failover", "lolwut",    "migrate",
                                                 "pfselftest", "psync",    "replicaof", "replconf",
                                                 "slaveof",    "sync"};

}  // namespace

bool is_missing_command(std::string_view name) {
  return std::any_of(
      std::begin(kMissingCommands), std::end(kMissingCommands),
      [name](std::string_view known) { return resp::equals_ignoring_case(known, name); });
}

}  // namespace kindred::commands
