#include "server/config/load.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <set>
#include <sstream>

#include "protocol/resp/ascii.h"
#include "protocol/resp/inline_request.h"
#include "server/config/directives.h"
#include "server/io/interfaces.h"
#include "server/io/tcp.h"

namespace kindred::config {

namespace {

// The parsed command line. As in redis.conf, the last value of a non-repeatable directive wins. The
// flags for a repeatable directive, such as --seed, replace its entire list from the file.
struct Flags {
  std::vector<std::pair<std::string, std::vector<std::string>>> directives;
  std::string file;
};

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
    } else if (argument.starts_with("--") && argument.size() > 2) {
      flags->directives.emplace_back(argument.substr(2), std::vector<std::string>());
    } else if (flags->directives.empty() && i == 0) {
      flags->file = argument;
    } else if (flags->directives.empty()) {
      return "command line: '" + argument + "' is not preceded by a --directive";
    } else {
      flags->directives.back().second.push_back(argument);
    }
  }
  return "";
}

/// Parsing continues after an error, so that a later log-format directive applies to its report.
void keep_first(std::string* first, std::string error) {
  if (first->empty()) {
    *first = std::move(error);
  }
}

std::string apply_flags(const Flags& flags, Config* config) {
  std::string error;
  std::set<const Directive*> cleared;
  for (const auto& [name, words] : flags.directives) {
    const Directive* const directive = find_directive(name);
    if (directive != nullptr && directive->repeatable() && cleared.insert(directive).second) {
      directive->clear(*config);
    }
    const std::string wrong = set_directive(*config, name, words);
    if (!wrong.empty()) {
      keep_first(&error,
                 "command line, --" + name.substr(0, name.find_first_of("= ")) + ": " + wrong);
    } else if (const auto secret = secret_member(resp::lower_case(name))) {
      (config->*secret).is_external = true;
    }
  }
  return error;
}

std::string make_numeric(std::string* host, std::string_view directive) {
  const std::string numeric = io::resolve_host(*host);
  if (numeric.empty()) {
    return "directive '" + std::string(directive) + "': cannot resolve the host '" + *host + "'";
  }
  *host = numeric;
  return "";
}

// Checks the constraints that involve several directives, and resolves the names in `bind`.
std::string check_across_directives(Config* config) {
  for (std::string& host : config->bind) {
    std::string error = make_numeric(&host, "bind");
    if (!error.empty()) {
      return error;
    }
    if (!io::is_loopback(host) && config->cluster_secret.value.empty() && !config->tls_peers) {
      return "directive 'bind' beyond loopback ('" + host +
             "') needs a cluster-secret or tls-peers: otherwise anyone who can reach the peer "
             "port could join the cluster";
    }
  }
  if (config->client_port() == 0) {
    return "directive 'port' may be 0 only if tls-port is set";
  }
  if (config->port == config->tls_port) {
    return "directive 'tls-port' must differ from port";
  }
  if (config->peer_port == 0 && config->client_port() > 65535 - 10000) {
    return "directive 'peer-port' must be given if port is above 55535 (its default is port + "
           "10000)";
  }
  if (config->effective_peer_port() == config->port ||
      config->effective_peer_port() == config->tls_port) {
    return "directive 'peer-port' must differ from port and tls-port";
  }
  const uint16_t admin = config->admin_port;
  if (admin != 0 && (admin == config->port || admin == config->tls_port ||
                     admin == config->effective_peer_port())) {
    return "directive 'admin-port' must differ from port, tls-port and peer-port";
  }
  for (const uint16_t other :
       {config->port, config->tls_port, config->effective_peer_port(), admin}) {
    if (other != 0 && other == config->admin_tls_port) {
      return "directive 'admin-tls-port' must differ from port, tls-port, peer-port and admin-port";
    }
  }
  if (!config->users.empty() && !config->aclfile.empty()) {
    return "directives 'user' and 'aclfile' can't be given together";
  }
  if (!config->announce_host.empty() && io::is_wildcard(config->announce_host)) {
    return "directive 'announce-host' can't be a wildcard address; omit it to let the node choose";
  }
  if (config->bootstrap_expect > 1 && config->seeds.empty()) {
    return "directive 'bootstrap-expect' needs a seed through which the nodes find each other";
  }
  const QuorumConfigError quorum = quorum_above_replicas(*config);
  return quorum.name.empty() ? "" : "directive '" + std::string(quorum.name) + "' " + quorum.why;
}

}  // namespace

std::string apply_config_text(const std::string& file, std::string_view text, Config* config) {
  std::string error;
  size_t line_number = 0;
  while (!text.empty()) {
    ++line_number;
    const size_t end = std::min(text.find('\n'), text.size());
    std::string line(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
    const size_t begin = line.find_first_not_of(" \t\r");
    if (begin == std::string::npos || line[begin] == '#') {
      continue;
    }
    const std::string where = file + ", line " + std::to_string(line_number) + ": ";
    std::vector<std::string_view> views;
    if (!resp::split_inline_request(line.data(), line.size(), views)) {
      keep_first(&error, where + "unbalanced quotes");
      continue;
    }
    if (views.empty()) {
      continue;
    }
    const std::vector<std::string> words(views.begin() + 1, views.end());
    const std::string wrong = set_directive(*config, views[0], words);
    if (!wrong.empty()) {
      keep_first(&error, where + wrong);
    }
  }
  return error;
}

LoadedConfig load_config(const std::vector<std::string>& arguments,
                         const Environment& environment) {
  LoadedConfig loaded;
  Flags flags;
  loaded.error = parse_flags(arguments, &flags, &loaded.action);
  if (!loaded.error.empty() || loaded.action != StartAction::kRun) {
    return loaded;
  }
  if (!flags.file.empty()) {
    std::ifstream stream(flags.file, std::ios::binary);
    std::ostringstream text;
    if (!stream || !(text << stream.rdbuf())) {
      loaded.error = flags.file + ": can't be read: " + std::strerror(errno);
    }
    keep_first(&loaded.error, apply_config_text(flags.file, text.str(), &loaded.config));
    loaded.config.config_file = std::filesystem::absolute(flags.file).string();
  }
  keep_first(&loaded.error, apply_environment(environment, &loaded.config));
  keep_first(&loaded.error, apply_flags(flags, &loaded.config));
  if (loaded.error.empty()) {
    loaded.error = read_secret_files(&loaded.config);
  }
  if (loaded.error.empty()) {
    const std::string wrong = check_across_directives(&loaded.config);
    if (!wrong.empty()) {
      loaded.error = (flags.file.empty() ? "command line" : flags.file) + ": " + wrong;
    }
  }
  return loaded;
}

}  // namespace kindred::config
