#pragma once

/// Deliberate bugs in the handling of scripts and functions (docs/bug-bank.md). The simulator runs
/// no Lua, so ordinary tests catch these. The environment variable KINDRED_BUG selects the active
/// bug. In a normal build, KINDRED_SCRIPT_BUG(name) is the constant false.
#ifdef KINDRED_BUG_BANK
#include <cstdlib>
#include <string_view>

namespace kindred::bug_bank {
inline bool is_named(std::string_view bug) {
  static const char* const named = std::getenv("KINDRED_BUG");
  return named != nullptr && bug == named;
}
}  // namespace kindred::bug_bank
#define KINDRED_SCRIPT_BUG(name) (::kindred::bug_bank::is_named(#name))
#else
#define KINDRED_SCRIPT_BUG(name) false
#endif
