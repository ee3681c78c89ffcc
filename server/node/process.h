// How the process runs as a daemon or under a service manager.
#pragma once

#include <string_view>

#include "replication/base/result.h"
#include "server/config/config.h"

namespace kindred::node {

/// Continues in a child process with a session of its own. The parent never returns: it exits with
/// 0 when the child calls detach_daemon(), or with 1 if the child ends first. Call this before
/// starting threads.
Result<> start_daemon();

/// Redirects the standard streams to /dev/null and lets the parent exit. Does nothing if no parent
/// is waiting. Call this on the main thread.
void detach_daemon();

/// Removes the environment variables of the service managers that `supervised` excludes. Returns
/// whether one remains. Call this before starting threads.
bool select_service_manager(config::Supervisor supervised);
/// Under Upstart, the first call reports readiness by stopping the process until Upstart resumes
/// it.
void notify_upstart();

/// Sends a state such as "READY=1" to the service manager using the sd_notify(3) protocol. Does
/// nothing if NOTIFY_SOCKET is unset. Returns false only if sending fails. This function never
/// blocks, and is thread-safe as long as the environment is not being modified.
bool notify_service_manager(std::string_view state);

/// Makes the process remember SIGHUP instead of ending, until another handler is installed. A log
/// can be rotated while the node is still opening its data.
void defer_hangup();
/// Returns whether such a signal has arrived since the last call.
bool take_deferred_hangup();

}  // namespace kindred::node
