#pragma once

#include <string_view>

namespace kindred {

/// Whether the redis.call() of `command` that Lua reports at `line` of `source` is a statement of
/// its own, so that the script cannot see its result. Lines count from 1. It recognises only a line
/// that starts with the call and has no other, and answers false whenever it is in doubt.
[[nodiscard]] bool is_call_statement(std::string_view source, int line, std::string_view command);

}  // namespace kindred
