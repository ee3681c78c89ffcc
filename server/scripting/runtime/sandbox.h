#pragma once

#include <boost/container/flat_map.hpp>

struct lua_State;

namespace kindred::scripting {

/// The environment of scripts, in which Redis's libraries are read-only. Lua 5.1 has no read-only
/// tables, so each table is hidden behind an empty proxy that forwards reads and rejects writes.
/// Functions that bypass metatables are replaced.
class Sandbox {
 public:
  explicit Sandbox(lua_State* lua);
  Sandbox(const Sandbox&) = delete;
  Sandbox& operator=(const Sandbox&) = delete;

  /// Pushes a new table of globals, and then its read-only proxy. KEYS and ARGV go into the
  /// underlying table.
  void push_globals(lua_State* lua);

  /// Pushes a read-only environment for function libraries. It is empty until forward_reads() is
  /// called.
  void push_library_globals(lua_State* lua);
  /// Makes the library environment on top of the stack forward reads to the table below it. Pops
  /// both.
  static void forward_reads(lua_State* lua);
  /// Pushes the globals that a library sees while it loads.
  void push_registration(lua_State* lua) const;

  bool is_locked(lua_State* lua, int index) const;
  /// If the value at `index` is a read-only proxy, replaces it with the underlying table.
  void unwrap_proxy(lua_State* lua, int index) const;

  /// Installs a new cjson with default settings in the globals on top of the stack.
  void renew_json(lua_State* lua);

 private:
  void open_libraries(lua_State* lua);
  void guard_functions(lua_State* lua);
  void lock(lua_State* lua);
  void make_registration(lua_State* lua);

  /// Maps each proxy to a registry reference to its underlying table.
  boost::container::flat_map<const void*, int> locked_;
  int guard_ = 0;    // A registry reference to the table that getmetatable() returns for a proxy.
  int library_ = 0;  // A registry reference to the globals that all scripts share.
  int registration_ = 0;  // A registry reference to the globals for loading a library.
};

}  // namespace kindred::scripting
