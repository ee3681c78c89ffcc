#include "protocol/command/missing_commands.h"

#include <algorithm>
#include <span>

#include "protocol/resp/ascii.h"

namespace kindred::commands {

namespace {

constexpr std::string_view kMissingCommands[] = {
    "arcount",   "ardel",       "ardelrange", "arget",   "argetrange",  "argrep",     "arinfo",
    "arinsert",  "arlastitems", "arlen",      "armget",  "armset",      "arnext",     "arop",
    "arring",    "arscan",      "arseek",     "arset",   "clusterscan", "commandlog", "debug",
    "failover",  "hotkeys",     "increx",     "lolwut",  "migrate",     "pfselftest", "psync",
    "replicaof", "slaveof",     "trimslots",  "xcfgset", "xidmprecord", "xnack"};

// The commands of vector sets, and the prefixes of other modules' commands.
constexpr std::string_view kModuleCommands[] = {
    "bf.",    "cf.",         "cms.",   "ft.",  "graph.",   "json.",    "tdigest.", "topk.",
    "ts.",    "vadd",        "vcard",  "vdim", "vemb",     "vgetattr", "vinfo",    "vismember",
    "vlinks", "vrandmember", "vrange", "vrem", "vsetattr", "vsim"};

bool lists_command(std::span<const std::string_view> names, std::string_view name) {
  return std::ranges::any_of(names, [name](std::string_view known) {
    return resp::equals_ignoring_case(known,
                                      known.ends_with('.') ? name.substr(0, known.size()) : name);
  });
}

}  // namespace

bool is_missing_command(std::string_view name) {
  return lists_command(kMissingCommands, name) || is_module_command(name);
}

bool is_module_command(std::string_view name) {
  return lists_command(kModuleCommands, name);
}

bool is_missing_cluster_subcommand(std::string_view name) {
  constexpr std::string_view kNames[] = {
      "addslots",  "addslotsrange", "bumpepoch",  "count-failure-reports",
      "delslots",  "delslotsrange", "failover",   "flushslots",
      "forget",    "links",         "meet",       "replicas",
      "replicate", "reset",         "saveconfig", "set-config-epoch",
      "setslot",   "slaves"};
  return std::ranges::count(kNames, resp::lower_case(name)) != 0;
}

}  // namespace kindred::commands
