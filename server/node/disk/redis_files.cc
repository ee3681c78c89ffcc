#include "server/node/disk/redis_files.h"

#include <filesystem>
#include <format>
#include <fstream>
#include <string>
#include <vector>

#include "server/config/load.h"
#include "server/storage/files.h"

namespace kindred::node {
namespace {

/// Redis makes `dir` its working directory. The processes of other users and containers may be
/// invisible.
Result<> check_no_redis_runs_in(const std::string& dir) {
  for (const storage::Path& process :
       storage::list_directory("/proc").value_or(std::vector<storage::Path>())) {
    std::error_code invisible;
    std::string name;
    if (std::ifstream(process / "comm") >> name &&
        (name.starts_with("redis-server") || name.starts_with("valkey-server")) &&
        std::filesystem::equivalent(process / "cwd", dir, invisible) &&
        !std::filesystem::equivalent(process / "exe", "/proc/self/exe", invisible)) {
      return make_error(std::format(
          "a running {} (process {}) keeps its data in '{}'; stop it, or give this node another "
          "'dir'",
          name, process.filename().string(), dir));
    }
  }
  return {};
}

/// Returns an unused name of the form `old-NAME.N`, which `kindred-ctl import` knows. Backup jobs
/// that copy `dump.rdb*` or `*.rdb` do not match it.
storage::Path free_name_for(const storage::Path& path) {
  storage::Path aside;
  for (unsigned number = 1; aside.empty() || storage::is_present(aside); ++number) {
    aside = path.parent_path() / std::format("old-{}.{}", path.filename().string(), number);
  }
  return aside;
}

}  // namespace

Result<> set_redis_files_aside(const config::Config& config, logging::Log& log) {
  const std::vector<std::string> paths = config::redis_data_paths(config);
  if (!paths.empty()) {
    KINDRED_TRY(check_no_redis_runs_in(config.dir));
  }
  for (const std::string& path : paths) {
    const storage::Path aside = free_name_for(path);
    if (const Result<> renamed = storage::rename_durably(path, aside); !renamed) {
      return make_error(renamed.error() +
                        "; move it away, because Kindred does not update it and a copy of it would "
                        "hold old data");
    }
    log.warning(std::format(
        "Renamed '{}' to '{}', because Kindred does not update it and a copy of it would hold old "
        "data. Change any job that copies it to use 'kindred-ctl backup' or 'kindred-ctl export'. "
        "Redis starts empty in this directory unless you rename it back",
        path, aside.string()));
  }
  return {};
}

}  // namespace kindred::node
