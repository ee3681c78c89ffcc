// kindred-transfer imports, exports and copies keys using ordinary Redis commands.
#include <charconv>
#include <csignal>
#include <cstdio>
#include <fstream>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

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
    "Options:\n"
    "  --match PATTERN   Transfer only matching keys (default: all).\n"
    "  --database N      Transfer only this database (default: all).\n"
    "  --to-database N   Write to this database (default: the same as in the source).\n"
    "  --auth FILE       Read 'password' or 'user password' for HOST or FROM from FILE.\n"
    "  --to-auth FILE    Read the credentials for TO from FILE.\n"
    "Options for RDB files:\n"
    "  --prefix TEXT     Prepend TEXT to every key name.\n"
    "  --resume          Continue an interrupted import of FILE.\n"
    "  --unchecked       Import the readable keys of a corrupt file.\n"
    "Progress is printed to stderr. The exit code is 0 if every key was transferred.\n";

struct Arguments {
  std::string action;
  std::string file;
  std::vector<Endpoint> endpoints;
  ImportOptions import;
};

bool read_endpoint(const std::string& text, Endpoint* endpoint) {
  const size_t colon = text.rfind(':');
  if (colon == std::string::npos) {
    return false;
  }
  endpoint->host = text.substr(0, colon);
  const char* end = text.data() + text.size();
  const auto [parsed_to, error] = std::from_chars(text.data() + colon + 1, end, endpoint->port);
  return error == std::errc() && parsed_to == end && endpoint->port != 0;
}

bool read_password(const std::string& path, Endpoint* endpoint) {
  std::ifstream stream(path);
  std::string line;
  if (!std::getline(stream, line)) {
    return false;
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
  };
  const std::map<std::string_view, bool*> switches = {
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
    } else {
      return "'" + word + "' is not a valid HOST:PORT";
    }
  }
  const bool is_known =
      arguments->action == "export" || arguments->action == "import" || arguments->action == "copy";
  const size_t wanted = arguments->action == "copy" ? 2 : 1;
  if (!is_known || arguments->endpoints.size() != wanted) {
    return is_known ? "wrong number of servers" : "expected copy, import or export";
  }
  if (!read_number(database, &arguments->import.keys.database)) {
    return "'" + database + "' is not a valid database number";
  }
  if (!read_number(to_database, &arguments->import.keys.to_database)) {
    return "'" + to_database + "' is not a valid database number";
  }
  if (!auth.empty() && !read_password(auth, &arguments->endpoints.front())) {
    return "can't read '" + auth + "'";
  }
  if (!to_auth.empty() && !read_password(to_auth, &arguments->endpoints.back())) {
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
