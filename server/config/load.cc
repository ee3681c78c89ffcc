#include "server/config/load.h"

#include <glob.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <boost/algorithm/string/join.hpp>
#include <cerrno>
#include <filesystem>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "protocol/resp/ascii.h"
#include "protocol/resp/inline_request.h"
#include "server/config/config.h"
#include "server/config/directives.h"
#include "server/config/secrets.h"
#include "server/io/address.h"
#include "server/io/text_file.h"

namespace kindred::config {

namespace {

std::string numeric_bind_host(const std::string& host) {
  if (host == "*") {
    return "0.0.0.0";
  }
  return host == "::*" ? "::" : io::resolve_host(host);
}

/// Derives the numeric addresses to listen on from the arguments of `bind`, leaving out optional
/// ones that the machine lacks. Blocks to resolve names.
Result<> resolve_bind(Config* config) {
  if (config->bind_arguments.empty()) {
    return {};
  }
  if (config->bind_arguments.front().empty()) {  // As in Redis, `bind ""` turns TCP clients off.
    config->port = config->tls_port = 0;
    return {};
  }
  std::vector<std::string> hosts;
  for (const std::string& argument : config->bind_arguments) {
    const bool is_optional = argument.starts_with('-');
    const std::string name = argument.substr(is_optional ? 1 : 0);
    const std::string host = numeric_bind_host(name);
    // Like Redis, skip even a required address if the system lacks its whole protocol family.
    if (const int error = io::bind_error(host);
        error == EAFNOSUPPORT || (error != 0 && is_optional)) {
      continue;
    }
    if (host.empty()) {
      return make_error("directive 'bind': cannot resolve the host '" + name + "'");
    }
    config->ipv6_only |= name == "::*" || !io::is_ipv6(host);
    if (std::ranges::count(hosts, host) == 0) {
      hosts.push_back(host);
    }
  }
  if (hosts.empty()) {
    return make_error("directive 'bind' has no address that is available on this machine");
  }
  // The node announces and connects from the first address, so other machines must reach that one.
  std::stable_partition(hosts.begin(), hosts.end(), std::not_fn(io::is_loopback));
  config->bind = std::move(hosts);
  return {};
}

/// Makes the path of the Unix socket absolute.
Result<> resolve_unixsocket(Config* config) {
  if (config->unixsocket.empty()) {
    return {};
  }
  std::error_code failure;
  config->unixsocket =
      std::filesystem::absolute(std::filesystem::path(config->dir) / config->unixsocket, failure)
          .lexically_normal();
  if (failure) {
    return make_error("directive 'unixsocket': " + failure.message());
  }
  if (config->unixsocket.size() >= sizeof(sockaddr_un::sun_path)) {
    return make_error(
        "directive 'unixsocket' must have an absolute path of at most 107 bytes, not '" +
        config->unixsocket + "'");
  }
  return {};
}

/// A missing directory has no matches, but an unreadable one may hide a file with a password.
int stops_glob(const char*, int error) {
  return error != ENOENT && error != ENOTDIR ? 1 : 0;
}

// The parsed command line. As in redis.conf, the last value of a non-repeatable directive wins. The
// flags for a repeatable directive, such as --seed, replace its entire list from the file.
struct Flags {
  std::vector<std::pair<std::string, std::vector<std::string>>> directives;
  std::string file;
  std::string wanted_directive;
  bool reads_standard_input = false;
};

/// Like redis-server, accepts a flag and its values in one argument: "--appendonly yes".
void add_flag(const std::string& text, Flags* flags) {
  if (const auto words = split_line(text); words && !words->empty()) {
    flags->directives.emplace_back(words->front(), std::vector(words->begin() + 1, words->end()));
  } else {
    flags->directives.emplace_back(text, std::vector<std::string>());
  }
}

/// Returns whether the last flag still lacks its value, which may then be "-h" or "-v".
bool awaits_value(const Flags& flags) {
  return !flags.directives.empty() && flags.directives.back().second.empty();
}

bool awaits_secret(const Flags& flags, std::string_view argument) {
  return !flags.directives.empty() &&
         is_dashed_secret(flags.directives.back().first, flags.directives.back().second.size(),
                          argument);
}

/// Returns whether "-" stands for standard input here, and not for the value of a flag.
bool may_name_standard_input(const Flags& flags, bool is_last) {
  return flags.directives.empty() || (is_last && !awaits_value(flags));
}

Result<> parse_flags(const std::vector<std::string>& arguments, Flags* flags, StartAction* action) {
  for (size_t i = 0; i < arguments.size(); ++i) {
    const std::string& argument = arguments[i];
    if (awaits_secret(*flags, argument)) {
      flags->directives.back().second.push_back(argument);
    } else if (argument == "--help" || (argument == "-h" && !awaits_value(*flags))) {
      *action = StartAction::kShowHelp;
    } else if (argument == "--version" || (argument == "-v" && !awaits_value(*flags))) {
      *action = StartAction::kShowVersion;
    } else if (argument == "--directives-page") {
      *action = StartAction::kShowDirectivesPage;
    } else if (argument == "--check-config") {
      *action = StartAction::kCheckConfig;
    } else if (argument == "--get-config") {
      if (++i == arguments.size()) {
        return make_error("command line: --get-config needs the name of a directive");
      }
      *action = StartAction::kGetConfig;
      flags->wanted_directive = arguments[i];
    } else if (argument == "-" && may_name_standard_input(*flags, i + 1 == arguments.size())) {
      flags->reads_standard_input = true;
    } else if (argument.starts_with("--") && argument.size() > 2) {
      add_flag(argument.substr(2), flags);
    } else if (flags->directives.empty() && flags->file.empty()) {
      flags->file = argument;
    } else if (flags->directives.empty()) {
      return make_error("command line: argument " + std::to_string(i + 1) +
                        " is not preceded by a --directive");
    } else {
      flags->directives.back().second.push_back(argument);
    }
  }
  return {};
}

void apply_flags(const Flags& flags, ConfigReader& reader, Config* config) {
  // The lists are cleared first, so that they keep what an --include adds to them.
  for (const auto& [name, words] : flags.directives) {
    if (const Directive* const directive = find_directive(name);
        directive != nullptr && directive->repeatable()) {
      directive->value.clear(*config);
    }
  }
  for (const auto& [name, words] : flags.directives) {
    reader.apply("command line, --" + std::string(leading_name(name)), name, words);
  }
}

void check_ports(const Config& config, const std::string& where, Problems* problems) {
  if (config.client_port() == 0 && config.unixsocket.empty()) {
    problems->add("directive 'port' may be 0 only if tls-port or unixsocket is set", where);
  }
  if (config.peer_port == 0 && config.client_port() > 65535 - 10000) {
    problems->add(
        "directive 'peer-port' must be given if port is above 55535 (its default is port + 10000)",
        where);
  }
  const std::pair<std::string, uint16_t> ports[] = {{"port", config.port},
                                                    {"tls-port", config.tls_port},
                                                    {"peer-port", config.effective_peer_port()},
                                                    {"admin-port", config.admin_port},
                                                    {"admin-tls-port", config.admin_tls_port},
                                                    {"sentinel-port", config.sentinel_port}};
  std::map<uint16_t, std::string> taken;
  for (const auto& [name, port] : ports) {
    if (const auto [other, is_new] = taken.emplace(port, name); !is_new && port != 0) {
      problems->add("directive '" + name + "' must differ from " + other->second, where);
    }
  }
}

void check_across_directives(const Config& config, const std::string& where, Problems* problems) {
  check_ports(config, where, problems);
  if (!config.seeds.empty() || config.peer_port != 0) {
    problems->add(check_peer_port(config), where);
  }
  if (!config.users.empty() && !config.aclfile.empty()) {
    problems->add("directives 'user' and 'aclfile' can't be given together", where);
  }
  if (!config.announce_host.empty() && io::is_wildcard(config.announce_host)) {
    problems->add(
        "directive 'announce-host' can't be a wildcard address; omit it to let the node choose",
        where);
  }
  if (config.bootstrap_expect > 1 && config.seeds.empty()) {
    problems->add(
        "directive 'bootstrap-expect' needs a seed through which the nodes find each other", where);
  }
  if (const auto quorums = check_quorums(config); !quorums) {
    problems->add("directive '" + quorums.error().name + "' " + quorums.error().why, where);
  }
}

Result<> read_all_sources(const Flags& flags, const Environment& environment, Config* config) {
  Problems problems;
  ConfigReader reader(*config, problems);
  if (!flags.file.empty()) {
    reader.read_file(flags.file);
    config->config_file = std::filesystem::absolute(flags.file).string();
  }
  reader.leave_main_file();
  if (flags.reads_standard_input) {
    reader.read_standard_input();
  }
  problems.add(apply_environment(environment, config));
  apply_flags(flags, reader, config);
  problems.add(read_secret_files(config));

  const std::string where = flags.file.empty() ? "command line" : flags.file;
  problems.add(resolve_bind(config), where);
  problems.add(resolve_unixsocket(config), where);
  // A script that asks for one value may lack the variables and flags with which the node runs.
  if (flags.wanted_directive.empty()) {
    reader.check_ignored();
    check_across_directives(*config, where, &problems);
  }
  return problems.result();
}

std::string redis_data_warning(const Config& config, const std::string& path) {
  return "Redis's data in '" + path +
         "' is not loaded or updated, and is renamed when the node starts. Import it once with "
         "'kindred-ctl -p " +
         (config.client_port() != 0 ? std::to_string(config.client_port()) : "PORT") + " import " +
         path + "'";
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

/// Fails if a line that was pasted from a web page or a document does not mean what it shows.
Result<> check_typing(std::string_view line, const std::vector<std::string>& words) {
  KINDRED_TRY(io::check_visible(line.substr(0, line.find_last_not_of('\r') + 1)));
  const auto is_curly_quoted = [](const std::string& word) {
    return word.starts_with("\u201c") || word.starts_with("\u201e") || word.starts_with("\u2018");
  };
  if (!line.contains('"') && std::ranges::any_of(words, is_curly_quoted)) {
    return make_error("it has typographic quotes; replace them with straight ones");
  }
  return {};
}

bool opens_default_user(const std::vector<std::string>& words) {
  return words[0] == "default" && std::ranges::count(words, "nopass") != 0;
}

}  // namespace

std::optional<std::vector<std::string>> split_line(std::string_view line) {
  std::string text(line.substr(std::min(line.find_first_not_of(" \t\r"), line.size())));
  std::vector<std::string_view> words;
  if (!text.starts_with('#') && !resp::split_inline_request(text.data(), text.size(), words)) {
    return std::nullopt;
  }
  return std::vector<std::string>(words.begin(), words.end());
}

void ConfigReader::read_files(const std::string& pattern, const std::string& where) {
  if (pattern.find_first_of("*?[") == std::string::npos) {
    return read_file(pattern, where);
  }
  glob_t matches{};
  if (const int result = ::glob(pattern.c_str(), 0, stops_glob, &matches);
      result != 0 && result != GLOB_NOMATCH) {
    problems_.add(pattern + ": a directory can't be read; check its permissions", where);
  }
  for (const char* path : std::span(matches.gl_pathv, matches.gl_pathc)) {
    read_file(path, where);
  }
  ::globfree(&matches);
}

void ConfigReader::read_file(const std::string& path, const std::string& where) {
  const auto is_same = [&](const std::filesystem::path& open) {
    std::error_code missing;
    return std::filesystem::equivalent(open, path, missing);
  };
  if (std::ranges::any_of(open_files_, is_same)) {
    return problems_.add(path + " includes itself through this line; remove the cycle", where);
  }
  const Result<std::string> text = io::read_text_file(path);
  if (!text) {
    return problems_.add(path + ": can't be read: " + text.error(), where);
  }
  open_files_.emplace_back(path);
  read_text(path, *text);
  open_files_.pop_back();
}

void ConfigReader::read_standard_input() {
  const Result<std::string> text = io::read_text(STDIN_FILENO);
  if (!text) {
    return problems_.add("standard input can't be read: " + text.error());
  }
  read_text("standard input", *text);
}

void ConfigReader::read_text(const std::string& file, std::string_view text) {
  size_t number = 0;
  for (const std::string_view line : io::lines_of(text)) {
    const std::string where = file + ", line " + std::to_string(++number);
    if (const auto words = split_line(line); !words) {
      problems_.add("unbalanced quotes", where);
    } else if (words->empty()) {
      continue;
    } else if (const Result<> plain = check_typing(line, *words); !plain) {
      problems_.add(plain, where);
    } else {
      apply(where, words->front(), std::span(*words).subspan(1));
    }
  }
}

void ConfigReader::apply(const std::string& where, std::string_view name,
                         std::span<const std::string> words) {
  const std::string lower = resp::lower_case(name);
  if (const RedisDirective* const directive = find_redis_directive(lower)) {
    ignore({directive, lower, where}, words);
  } else if (const Result<> outcome = set_directive(config_, name, words); !outcome) {
    problems_.add(outcome, where);
  } else if (lower == "include") {
    include(where, words.front());
  } else if (const auto secret = secret_member(lower)) {
    (config_.*secret).is_external = is_external_;
  }
}

// Redis changes its working directory as soon as it reads `dir`, which affects later includes.
void ConfigReader::include(const std::string& where, const std::string& pattern) {
  if (follows_includes_) {
    read_files(std::filesystem::path(config_.dir) / pattern, where);
  }
}

void ConfigReader::ignore(Ignored line, std::span<const std::string> words) {
  if (!line.directive->is_repeatable) {
    if (words.empty() && line.name != "save") {  // Redis takes a bare --save for `save ""`.
      return problems_.add("directive '" + line.name + "' needs a value", line.where);
    }
    std::erase_if(ignored_, [&](const Ignored& earlier) { return earlier.name == line.name; });
  }
  config_.ignored[line.name] = boost::algorithm::join(std::vector(words.begin(), words.end()), " ");
  ignored_.push_back(std::move(line));
}

void ConfigReader::check_ignored() const {
  for (const auto& [directive, name, where] : ignored_) {
    if (const Result<> safe = directive->check(config_.ignored.at(name), config_); !safe) {
      problems_.add(("directive '" + name + "' ").append(safe.error()), where);
    }
  }
}

Result<> apply_config_text(const std::string& file, std::string_view text, Config* config) {
  Problems problems;
  ConfigReader(*config, problems).read_text(file, text);
  return problems.result();
}

LoadedConfig load_config(const std::vector<std::string>& arguments,
                         const Environment& environment) {
  LoadedConfig loaded;
  Flags flags;
  loaded.outcome = parse_flags(arguments, &flags, &loaded.action);
  if (loaded.outcome &&
      (loaded.action == StartAction::kRun || loaded.action == StartAction::kCheckConfig ||
       loaded.action == StartAction::kGetConfig)) {
    loaded.wanted_directive = flags.wanted_directive;
    loaded.outcome = read_all_sources(flags, environment, &loaded.config);
  }
  return loaded;
}

std::string ignored_directives_note(const Config& config) {
  std::string note;
  for (const auto& [name, value] : config.ignored) {
    note += note.empty() ? "Ignoring Redis directives that have no effect in Kindred: " : ", ";
    note += name;
  }
  return note;
}

std::vector<std::string> redis_data_paths(const Config& config) {
  constexpr std::pair<const char*, const char*> kDefaultNames[] = {
      {"dbfilename", "dump.rdb"},
      {"appenddirname", "appendonlydir"},
      {"appendfilename", "appendonly.aof"}};
  std::vector<std::string> paths;
  if (config.storage_engine == "redis") {
    return paths;  // The files may belong to the engine's server.
  }
  for (const auto& [directive, default_name] : kDefaultNames) {
    const auto given = config.ignored.find(directive);
    const std::string name = given != config.ignored.end() ? given->second : default_name;
    const std::string path = std::filesystem::path(config.dir) / name;
    if (std::error_code unreadable; !name.empty() && std::filesystem::exists(path, unreadable)) {
      paths.push_back(path);
    }
  }
  return paths;
}

std::vector<std::string> startup_warnings(const Config& config) {
  std::vector<std::string> warnings;
  const std::vector<std::string> redis_data = redis_data_paths(config);
  for (const std::string& path : redis_data) {
    warnings.push_back(redis_data_warning(config, path));
  }
  if (redis_data.size() > 1) {
    warnings.emplace_back(
        "Import only one of these. If Redis ran with 'appendonly yes', its snapshot may be older");
  }
  if (const Result<> opens = check_peer_port(config); !opens) {
    warnings.push_back("The peer port stays closed, so this node runs alone: " + opens.error());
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
