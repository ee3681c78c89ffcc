// kindred-transfer imports, exports, copies and restores keys using ordinary Redis commands.
#include <charconv>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <algorithm>
#include <cstdlib>
#include "plugins/api/loader.h"
#include "plugins/buffer/buffered_engine.h"
#include "plugins/large/large_values.h"
#include "plugins/lmdb/lmdb_engine.h"
#include "plugins/rocksdb/rocksdb_engine.h"
#include "server/transfer/backup_restore.h"
#include "server/transfer/copying.h"
#include "server/transfer/rdb_import.h"

namespace kindred::transfer {
namespace {

constexpr char kUsage[] =
    "Usage: kindred-transfer copy FROM:PORT TO:PORT    Copy keys between running servers.\n"
    "       kindred-transfer import FILE HOST:PORT     Import a Redis or Valkey RDB file.\n"
    "       kindred-transfer export HOST:PORT > FILE   Export keys as RESP commands, which\n"
    "                                                  redis-cli --pipe also accepts.\n"
    "       kindred-transfer import HOST:PORT < FILE   Import an export or an RDB file.\n"
    "       kindred-transfer restore BACKUP... HOST:PORT\n"
    "                                                  Load a backup into a cluster of any size.\n"
    "Options:\n"
    "  --match PATTERN   Transfer only matching keys (default: all).\n"
    "  --database N      Transfer only this database (default: all).\n"
    "  --to-database N   Write to this database (default: the same as in the source).\n"
    "  --auth FILE       Read 'password' or 'user password' for HOST or FROM from FILE.\n"
    "  --to-auth FILE    Read the credentials for TO from FILE.\n"
    "                    The variables KINDRED_AUTH and KINDRED_TO_AUTH can hold them instead.\n"
    "Options for RDB files:\n"
    "  --prefix TEXT     Prepend TEXT to every key name.\n"
    "  --resume          Continue an interrupted import of FILE.\n"
    "  --unchecked       Import the readable keys of a corrupt file.\n"
    "Options for restore:\n"
    "  --existing keep|replace  Allow a target that has keys, and keep or replace those that\n"
    "                    are also in the backup.\n"
    "  --same-cluster    Allow the target to be the cluster that was backed up.\n"
    "  --work-dir DIR    Unpack the backup in DIR (default: $TMPDIR or /var/tmp).\n"
    "  --plugin FILE     Load the storage engine that wrote the backup.\n"
    "  --unchecked       Go on without the parts of nodes that are missing or damaged.\n"
    "Progress is printed to stderr. The exit code is 0 if every key was transferred.\n";

struct Arguments {
  std::string action;
  std::string file;
  std::vector<Endpoint> endpoints;
  ImportOptions import;
  RestoreOptions restore;
  std::string existing;
  std::string plugin;
};

bool read_endpoint(const std::string& text, Endpoint* endpoint) {
  const size_t colon = text.rfind(':');
  if (colon == std::string::npos || text.find('/') != std::string::npos) {
    return false;
  }
  endpoint->host = text.substr(0, colon);
  const char* end = text.data() + text.size();
  const auto [parsed_to, error] = std::from_chars(text.data() + colon + 1, end, endpoint->port);
  return error == std::errc() && parsed_to == end && endpoint->port != 0;
}

/// Reads 'password' or 'user password' from the file at `path` or, if `path` is empty, from an
/// environment variable, which may be unset. Returns false if the file cannot be read.
bool read_password(const std::string& path, const char* variable, Endpoint* endpoint) {
  std::string line;
  if (char* const value = std::getenv(variable)) {  // NOLINT(concurrency-mt-unsafe)
    line = value;
    std::fill_n(value, line.size(), '*');  // Hide it from `ps e`.
  }
  if (std::ifstream stream(path); !path.empty() && !std::getline(stream, line)) {
    return false;
  }
  if (line.empty()) {
    return true;
  }
  const size_t space = line.find(' ');
  endpoint->user = space == std::string::npos ? "" : line.substr(0, space);
  endpoint->password = space == std::string::npos ? line : line.substr(space + 1);
  return true;
}

/// Parses an optional number. Empty text leaves `number` unset.
bool read_number(const std::string& text, std::optional<uint64_t>* number) {
  if (text.empty()) {
    return true;
  }
  const char* end = text.data() + text.size();
  const auto [parsed_to, error] = std::from_chars(text.data(), end, number->emplace());
  return error == std::errc() && parsed_to == end;
}

/// Returns an error message if the servers and options do not suit the action.
std::string check_action(const Arguments& arguments) {
  const std::string& action = arguments.action;
  if (action != "export" && action != "import" && action != "copy" && action != "restore") {
    return "expected copy, import, export or restore";
  }
  if (arguments.endpoints.size() != (action == "copy" ? 2U : 1U)) {
    return "wrong number of servers";
  }
  if (action != "restore") {
    return arguments.existing.empty() ? "" : "--existing applies only to restore";
  }
  if (!arguments.existing.empty() && arguments.existing != "keep" &&
      arguments.existing != "replace") {
    return "--existing must be keep or replace";
  }
  if (!arguments.import.prefix.empty()) {
    return "--prefix requires an RDB file";
  }
  return arguments.restore.paths.empty() ? "restore requires the directory of a backup" : "";
}

/// Parses the command line. Returns an error message, or an empty string on success.
std::string read_arguments(const std::vector<std::string>& words, Arguments* arguments) {
  std::string auth;
  std::string to_auth;
  std::string database;
  std::string to_database;
  const std::map<std::string_view, std::string*> values = {
      {"--match", &arguments->import.keys.pattern},
      {"--auth", &auth},
      {"--to-auth", &to_auth},
      {"--database", &database},
      {"--to-database", &to_database},
      {"--prefix", &arguments->import.prefix},
      {"--existing", &arguments->existing},
      {"--work-dir", &arguments->restore.work_directory},
      {"--plugin", &arguments->plugin},
  };
  const std::map<std::string_view, bool*> switches = {
      {"--same-cluster", &arguments->restore.allows_source_cluster},
      {"--resume", &arguments->import.resume},
      {"--unchecked", &arguments->import.is_unchecked},
  };
  for (size_t i = 0; i < words.size(); ++i) {
    const std::string& word = words[i];
    if (const auto value = values.find(word); value != values.end()) {
      if (++i == words.size()) {
        return word + " requires a value";
      }
      *value->second = words[i];
    } else if (const auto flag = switches.find(word); flag != switches.end()) {
      *flag->second = true;
    } else if (arguments->action.empty()) {
      arguments->action = word;
    } else if (Endpoint endpoint; read_endpoint(word, &endpoint)) {
      arguments->endpoints.push_back(endpoint);
    } else if (arguments->action == "import" && arguments->file.empty()) {
      arguments->file = word;
    } else if (arguments->action == "restore" && !word.starts_with("--")) {
      arguments->restore.paths.push_back(word);
    } else {
      return "'" + word + "' is not a valid HOST:PORT";
    }
  }
  if (std::string error = check_action(*arguments); !error.empty()) {
    return error;
  }
  if (!read_number(database, &arguments->import.keys.database)) {
    return "'" + database + "' is not a valid database number";
  }
  if (!read_number(to_database, &arguments->import.keys.to_database)) {
    return "'" + to_database + "' is not a valid database number";
  }
  if (!read_password(auth, "KINDRED_AUTH", &arguments->endpoints.front())) {
    return "can't read '" + auth + "'";
  }
  if ((arguments->endpoints.size() == 2 || !to_auth.empty()) &&
      !read_password(to_auth, "KINDRED_TO_AUTH", &arguments->endpoints.back())) {
    return "can't read '" + to_auth + "'";
  }
  return "";
}

struct CloseFile {
  void operator()(std::FILE* file) const { std::fclose(file); }
};

/// Imports a file or standard input, detecting the format from the first byte. An RDB file starts
/// with "REDIS" or "VALKEY", and a command stream with '*'.
bool import(const Arguments& arguments, Connection& target) {
  std::unique_ptr<std::FILE, CloseFile> opened;
  if (!arguments.file.empty()) {
    opened.reset(std::fopen(arguments.file.c_str(), "rb"));
    if (opened == nullptr) {
      std::perror(arguments.file.c_str());
      return false;
    }
  }
  std::FILE* file = opened != nullptr ? opened.get() : stdin;
  const int first = std::fgetc(file);
  std::ungetc(first, file);
  if (first == 'R' || first == 'V') {
    return import_rdb(file, arguments.file, arguments.import, target);
  }
  const Selection& keys = arguments.import.keys;
  if (keys.database || keys.to_database || keys.pattern != "*" ||
      !arguments.import.prefix.empty()) {
    std::fputs(
        "kindred-transfer: a command stream cannot be filtered on import; pass --match,"
        " --database and --to-database to export instead. --prefix requires an RDB "
        "file\n",
        stderr);
    return false;
  }
  return import_keys(file, target);
}

int fail(const std::string& error) {
  std::fprintf(stderr, "kindred-transfer: %s\n", error.c_str());
  return 1;
}

int run_restore(const Arguments& arguments) {
  plugins::Registry engines;
  plugins::ResolverRegistry resolvers;
  plugins::Status status = engines.register_engine(
      "rocksdb", plugins::large::with_large_values(
                     plugins::buffer::with_buffer(plugins::rocks::rocksdb_engine_factory())));
  if (status.ok()) {
    status = engines.register_engine("lmdb", plugins::lmdb::lmdb_engine_factory());
  }
  if (status.ok() && !arguments.plugin.empty()) {
    status = plugins::register_plugin(arguments.plugin, &engines, &resolvers);
  }
  RestoreOptions options = arguments.restore;
  options.keys = arguments.import.keys;
  options.is_unchecked = arguments.import.is_unchecked;
  if (!arguments.existing.empty()) {
    options.existing = arguments.existing == "keep" ? ExistingKeys::kKeep : ExistingKeys::kReplace;
  }
  if (options.work_directory.empty()) {
    const char* temporary = std::getenv("TMPDIR");
    options.work_directory = temporary != nullptr && *temporary != '\0' ? temporary : "/var/tmp";
  }
  const std::string error =
      status.ok() ? restore_backup(options, engines, arguments.endpoints.front()) : status.text();
  return error.empty() ? 0 : fail(error);
}

int run(const std::vector<std::string>& words) {
  if (words.empty() || words.front() == "--help") {
    std::fputs(kUsage, words.empty() ? stderr : stdout);
    return words.empty() ? 1 : 0;
  }
  Arguments arguments;
  std::string error = read_arguments(words, &arguments);
  if (!error.empty()) {
    return fail(error + "; see --help");
  }
  if (arguments.action == "restore") {
    return run_restore(arguments);
  }
  std::vector<std::unique_ptr<Connection>> connections;
  for (const Endpoint& endpoint : arguments.endpoints) {
    connections.push_back(Connection::open(endpoint, &error));
    if (connections.back() == nullptr) {
      return fail(error);
    }
  }
  Connection& first = *connections.front();
  const Selection& keys = arguments.import.keys;
  const bool is_done = arguments.action == "export"   ? export_keys(first, keys, stdout)
                       : arguments.action == "import" ? import(arguments, first)
                                                      : copy_keys(first, keys, *connections.back());
  return is_done ? 0 : 1;
}

}  // namespace
}  // namespace kindred::transfer

int main(int argc, char** argv) {
  std::signal(SIGPIPE, SIG_IGN);  // Report a closed connection as a write error.
  return kindred::transfer::run(std::vector<std::string>(argv + 1, argv + argc));
}
