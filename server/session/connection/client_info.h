#pragma once

#include <cstdint>
#include <string>

#include "protocol/command/command_table.h"

namespace kindred::session {

/// The connection details that CLIENT LIST and CLIENT INFO report.
struct ClientInfo {
  uint64_t id = 0;
  std::string peer_address;  // For example, "127.0.0.1:50000".
  std::string local_address;
  std::string name;
  std::string lib_name;
  std::string lib_version;
  std::string user = "default";
  uint64_t created_ms = 0;  // This and `last_active_ms` use the cluster clock.
  uint64_t last_active_ms = 0;
  const commands::CommandSpec* last_command = nullptr;
  int file_descriptor = -1;
  bool uses_unix_socket = false;  // Both addresses are then "PATH:0".
  bool evictable = true;          // False after CLIENT NO-EVICT ON.
  bool no_touch = false;          // True after CLIENT NO-TOUCH ON.
  /// True for the web console, which must not reveal the names of keys that the user may not read.
  bool is_console = false;
  bool is_sentinel = false;  // True if the client connected to sentinel-port.

  /// Identifies the client in log messages.
  std::string describe() const {
    return peer_address + " (id " + std::to_string(id) + (name.empty() ? "" : ", name " + name) +
           ", user " + user + ")";
  }
};

}  // namespace kindred::session
