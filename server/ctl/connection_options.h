#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "replication/base/result.h"
#include "server/client/endpoint.h"

namespace kindred::ctl {

/// What the command line says about one server.
struct ConnectionOptions {
  client::Endpoint endpoint;
  std::string server;  // A host, HOST:PORT or a URL. If it is empty, the server is on this machine.
  std::string password_file;
  bool asks_for_password = false;
  std::optional<uint64_t> database;

  /// Completes `endpoint` and `database` from the other fields. The password comes from the
  /// environment variable `password_variable` unless an option gives one. An error contains no
  /// secret.
  Result<> resolve(const char* password_variable);
};

/// Returns the value of an environment variable, or an empty string.
std::string environment_value(const char* name);

/// Overwrites the passwords in the process's arguments, where `ps` would show them.
void hide_passwords(std::span<char*> arguments);

}  // namespace kindred::ctl
