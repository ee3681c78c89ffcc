#pragma once

#include <string_view>

namespace kindred::node {

/// Sends a state such as "READY=1" to the service manager using the sd_notify(3) protocol. Does
/// nothing if NOTIFY_SOCKET is unset. Returns false only if sending fails. This function never
/// blocks, and is thread-safe as long as the environment is not being modified.
bool notify_service_manager(std::string_view state);

}  // namespace kindred::node
