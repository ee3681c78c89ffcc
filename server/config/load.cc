#include "server/config/load.h"

#include <algorithm>
#include <filesystem>
#include <map>

#include "server/config/config_reader.h"
#include "server/config/directives.h"
#include "server/config/listening.h"
#include "server/io/interfaces.h"

namespace kindred::config {

namespace {

// The parsed command line. As in redis.conf, the last value of a non-repeatable directive wins. The
// flags for a repeatable directive, such as --seed, replace its entire list from the file.
struct Flags {
  std::vector<std::pair<std::string, std::vector<std::string>>> directives;
  std::string file;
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

/// Returns whether "-" stands for standard input here, and not for the value of a flag.
bool may_name_standard_input(const Flags& flags, bool is_last) {
  return flags.directives.empty() || (is_last && !flags.directives.back().second.empty());
}

std::string parse_flags(const std::vector<std::string>& arguments, Flags* flags,
                        StartAction* action) {
  for (size_t i = 0; i < arguments.size(); ++i) {
    const std::string& argument = arguments[i];
    if (argument == "--help" || argument == "-h") {
      *action = StartAction::kShowHelp;
    } else if (argument == "--version" || argument == "-v") {
      *action = StartAction::kShowVersion;
    } else if (argument == "--directives-page") {
      *action = StartAction::kShowDirectivesPage;
    } else if (argument == "--check-config") {
      *action = StartAction::kCheckConfig;
    } else if (argument == "-" && may_name_standard_input(*flags, i + 1 == arguments.size())) {
      flags->reads_standard_input = true;
    } else if (argument.starts_with("--") && argument.size() > 2) {
      add_flag(argument.substr(2), flags);
    } else if (flags->directives.empty() && flags->file.empty()) {
      flags->file = argument;
    } else if (flags->directives.empty()) {
      return "command line: '" + argument + "' is not preceded by a --directive";
    } else {
      flags->directives.back().second.push_back(argument);
    }
  }
  return "";
}

void apply_flags(const Flags& flags, ConfigReader& reader, Config* config) {
  // The lists are cleared first, so that they keep what an --include adds to them.
  for (const auto& [name, words] : flags.directives) {
    if (const Directive* const directive = find_directive(name);
        directive != nullptr && directive->repeatable()) {
      directive->clear(*config);
    }
  }
  for (const auto& [name, words] : flags.directives) {
    reader.apply("command line, --" + name.substr(0, name.find_first_of("= ")), name, words);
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
    problems->add(why_peer_port_is_closed(config), where);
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
  if (const QuorumConfigError quorum = quorum_above_replicas(config); !quorum.name.empty()) {
    problems->add("directive '" + std::string(quorum.name) + "' " + quorum.why, where);
  }
}

std::string read_all_sources(const Flags& flags, const Environment& environment, Config* config) {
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
  reader.check_ignored();
  check_across_directives(*config, where, &problems);
  return problems.text();
}

}  // namespace

std::string apply_config_text(const std::string& file, std::string_view text, Config* config) {
  Problems problems;
  ConfigReader(*config, problems).read_text(file, text);
  return problems.text();
}

LoadedConfig load_config(const std::vector<std::string>& arguments,
                         const Environment& environment) {
  LoadedConfig loaded;
  Flags flags;
  loaded.error = parse_flags(arguments, &flags, &loaded.action);
  if (loaded.error.empty() &&
      (loaded.action == StartAction::kRun || loaded.action == StartAction::kCheckConfig)) {
    loaded.error = read_all_sources(flags, environment, &loaded.config);
  }
  return loaded;
}

}  // namespace kindred::config
