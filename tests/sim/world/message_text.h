#pragma once

#include <string>

#include "replication/ports/messages.h"

namespace kindred::sim {

/// Describes a message of the leader protocol or of a plain request for the trace. Returns an empty
/// string for other messages.
[[nodiscard]] std::string describe(const Message& message);
[[nodiscard]] std::string describe(const StepMail& mail);
[[nodiscard]] std::string describe(const LogEntry& entry);

}  // namespace kindred::sim
