#include "server/config/startup_notes.h"

#include <algorithm>
#include <filesystem>

#include "protocol/resp/ascii.h"
#include "server/config/listening.h"

namespace kindred::config {
namespace {

struct RedisDataFile {
  const char* directive;
  const char* default_name;
  bool is_snapshot;
};

constexpr RedisDataFile kRedisDataFiles[] = {{"dbfilename", "dump.rdb", true},
                                             {"appenddirname", "appendonlydir", false},
                                             {"appendfilename", "appendonly.aof", false}};

std::string redis_data_warning(const Config& config, const RedisDataFile& file) {
  const auto given = config.ignored.find(file.directive);
  const std::string name = given != config.ignored.end() ? given->second : file.default_name;
  const std::string path = std::filesystem::path(config.dir) / name;
  if (std::error_code unreadable; name.empty() || !std::filesystem::exists(path, unreadable)) {
    return "";
  }
  const std::string command =
      "kindred-ctl -p " +
      (config.client_port() != 0 ? std::to_string(config.client_port()) : "PORT") + " import ";
  return "Redis's data in '" + path + "' is not loaded, and will not be changed. " +
         (file.is_snapshot
              ? "Import it once with '" + command + path
              : "It may be newer than a snapshot. Start Redis on it, run SAVE there, and then '" +
                    command + "FILE.rdb") +
         "'. Move it away afterwards to end this warning";
}

std::string relative_path_warning(const Config& config, const std::string& directive,
                                  const std::string& path) {
  if (std::error_code missing; path.empty() || path.starts_with('/') ||
                               std::filesystem::equivalent(config.dir, ".", missing)) {
    return "";
  }
  return "The " + directive + " '" + path +
         "' is relative to the working directory, not to 'dir' as in Redis; use an absolute path";
}

bool opens_default_user(const std::vector<std::string>& words) {
  return words[0] == "default" && std::ranges::count(words, "nopass") != 0;
}

}  // namespace

std::string ignored_directives_note(const Config& config) {
  std::string note;
  for (const auto& [name, value] : config.ignored) {
    note += note.empty() ? "Ignoring Redis directives that have no effect in Kindred: " : ", ";
    note += name;
  }
  return note;
}

std::vector<std::string> startup_warnings(const Config& config) {
  std::vector<std::string> warnings;
  for (const RedisDataFile& file : kRedisDataFiles) {
    warnings.push_back(redis_data_warning(config, file));
  }
  if (const std::string_view why = why_peer_port_is_closed(config); !why.empty()) {
    warnings.push_back("The peer port stays closed, so this node runs alone: " + std::string(why));
  }
  if (const bool is_from_redis = !config.ignored.empty(); is_from_redis) {
    warnings.push_back(relative_path_warning(config, "logfile", config.logfile));
    warnings.push_back(relative_path_warning(config, "pidfile", config.pidfile));
    warnings.push_back(relative_path_warning(config, "aclfile", config.aclfile));
    if (config.bind_arguments.empty() && config.client_port() != 0) {
      warnings.emplace_back(
          "Listening only on 127.0.0.1; add 'bind * -::*' to listen on all addresses, as Redis "
          "does by default");
    }
  }
  if (!config.requirepass.value.empty() && std::ranges::any_of(config.users, opens_default_user)) {
    warnings.emplace_back(
        "'user default ... nopass' overrides requirepass, so clients need no password; remove that "
        "line");
  }
  // This is not an error, because the file that comes with Valkey sets it.
  if (const auto hides = config.ignored.find("hide-user-data-from-log");
      hides != config.ignored.end() && resp::equals_ignoring_case(hides->second, "yes")) {
    warnings.emplace_back(
        "The log can contain the names of keys and users despite hide-user-data-from-log; restrict "
        "access to it");
  }
  if (config.daemonize && config.logfile.empty()) {
    warnings.emplace_back("A daemon discards its log unless 'logfile' is set");
  }
  std::erase(warnings, "");
  return warnings;
}

}  // namespace kindred::config
