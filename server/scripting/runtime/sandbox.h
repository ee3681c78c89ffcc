#pragma once

#include <boost/container/flat_map.hpp>

struct lua_State;

namespace kindred::scripting {

struct JsonSettings;

/// The environment of scripts, in which Redis's libraries are read-only. Lua 5.1 has no read-only
/// tables, so each table is hidden behind an empty proxy that forwards reads and rejects writes.
/// Functions that bypass metatables are replaced.
class Sandbox {
 public:
  /// Installs the libraries in a new interpreter, and forgets any earlier one.
  void open(lua_State* lua);
  /// Restores what a script may change for itself, which is only the settings of cjson.
  void reset_settings();
  /// Pops two values into the globals KEYS and ARGV.
  void set_arguments(lua_State* lua) const;
  void clear_arguments(lua_State* lua) const;
  /// Calls the library code on top of the stack, with the error handler at index 1. While it runs,
  /// it sees only what it needs to register functions. On failure, pushes the error.
  [[nodiscard]] bool run_library(lua_State* lua) const;

  bool is_locked(lua_State* lua, int index) const;
  /// If the value at `index` is a read-only proxy, replaces it with the underlying table.
  void unwrap_proxy(lua_State* lua, int index) const;

 private:
  void open_libraries(lua_State* lua);
  void lock(lua_State* lua);

  /// Maps each proxy to a registry reference to its underlying table.
  boost::container::flat_map<const void*, int> locked_;
  // These are registry references.
  int guard_ = 0;         // The table that getmetatable() returns for a proxy.
  int globals_ = 0;       // The table behind the proxy of the globals.
  int registration_ = 0;  // The globals for loading a library.
  JsonSettings* json_ = nullptr;
};

}  // namespace kindred::scripting
