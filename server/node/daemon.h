#pragma once

#include <string>

namespace kindred::node {

/// Continues in a child process with a session of its own. The parent never returns: it exits with
/// 0 when the child calls detach_daemon(), or with 1 if the child ends first. Call this before
/// starting threads. Returns an error message, or an empty string in the child.
[[nodiscard]] std::string start_daemon();

/// Redirects the standard streams to /dev/null and lets the parent exit. Does nothing if no parent
/// is waiting. Call this on the main thread.
void detach_daemon();

}  // namespace kindred::node
