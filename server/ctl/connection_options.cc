#include "server/ctl/connection_options.h"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <fstream>

namespace kindred::ctl {

namespace {

/// Returns the value of an environment variable, and hides it from `ps e`.
std::string take_secret(const char* name) {
  char* value = std::getenv(name);  // NOLINT(concurrency-mt-unsafe)
  if (value == nullptr) {
    return "";
  }
  std::string secret = value;
  std::fill_n(value, secret.size(), '*');
  return secret;
}

Result<> apply_server(ConnectionOptions& options) {
  const std::string& server = options.server;
  if (server.find("://") != std::string::npos || server.find('@') != std::string::npos) {
    if (!options.endpoint.set_url(server, &options.database)) {
      return make_error(
          "a URL must have the form redis[s]://[[USER:]PASSWORD@]HOST[:PORT][/DATABASE]");
    }
  } else if (std::ranges::count(server, ':') == 1 || server.starts_with('[')) {
    if (!options.endpoint.set_address(server)) {
      return make_error("'" + server + "' is not a valid HOST:PORT");
    }
  } else if (!server.empty()) {
    options.endpoint.host = server;
  }
  return {};
}

/// Applies the variables that configure the node in a container. They are never used for a server
/// that the command line names.
void apply_local_node_variables(ConnectionOptions& options) {
  client::Endpoint& endpoint = options.endpoint;
  if (endpoint.user.empty() && endpoint.password.empty() && options.password_file.empty()) {
    endpoint.password = take_secret("KINDRED_REQUIREPASS");
    options.password_file = environment_value("KINDRED_REQUIREPASS_FILE");
  }
  if (const std::string directory = environment_value("KINDRED_CLI_TLS_DIR");
      !directory.empty() && !endpoint.tls.is_enabled) {
    endpoint.tls.is_enabled = true;
    endpoint.tls.ca_file = directory + "/ca.crt";
    endpoint.tls.certificate_file = directory + "/tls.crt";
    endpoint.tls.key_file = directory + "/tls.key";
  }
}

}  // namespace

Result<> ConnectionOptions::resolve(const char* password_variable) {
  KINDRED_TRY(apply_server(*this));
  std::string& password = endpoint.password;
  if (const std::string secret = take_secret(password_variable); password.empty()) {
    password = secret;
  }
  if (server.empty()) {
    apply_local_node_variables(*this);
  }
  if (asks_for_password) {
    const char* typed = ::getpass("Password: ");  // NOLINT(concurrency-mt-unsafe)
    password = typed != nullptr ? typed : "";
  } else if (!password_file.empty()) {
    std::ifstream file(password_file);
    if (!std::getline(file, password)) {
      return make_error("can't read a password from '" + password_file + "'");
    }
    password.erase(password.find_last_not_of('\r') + 1);
  }
  return {};
}

std::string environment_value(const char* name) {
  const char* value = std::getenv(name);  // NOLINT(concurrency-mt-unsafe)
  return value != nullptr ? value : "";
}

void hide_passwords(std::span<char*> arguments) {
  bool is_next_secret = false;
  for (char* argument : arguments) {
    const std::string word = argument;
    const bool is_option = word == "-a" || word == "--pass" || word == "--password";
    const bool includes_secret = word.starts_with("-a") || word.starts_with("--pass=") ||
                                 word.starts_with("--password=") ||
                                 word.find('@', word.find("://")) != std::string::npos;
    if (is_next_secret || (includes_secret && !is_option)) {
      std::fill_n(argument, word.size(), '*');
    }
    is_next_secret = is_option;
  }
}

}  // namespace kindred::ctl
