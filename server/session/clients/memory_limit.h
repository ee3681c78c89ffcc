#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "protocol/command/command_spec.h"
#include "replication/health/memory_pressure.h"

// Decides which commands wait or fail while a member of the cluster is over `maxmemory`.
namespace kindred::session {

class Session;

inline constexpr std::string_view kOutOfMemory =
    "OOM command not allowed when used memory > 'maxmemory'.";

/// One session's wait for memory. Times are monotonic milliseconds.
struct MemoryWait {
  uint64_t since_ms = 0;       // When the next command began to wait, or 0.
  uint64_t found_full_ms = 0;  // When a command last found the cluster full after waiting, or 0.
};

/// Returns true if the session's next command must be retried later. `pressure` is not kNone.
[[nodiscard]] bool waits_for_memory(Session& session, const commands::CommandSpec& spec,
                                    std::span<const std::string_view> args,
                                    health::MemoryPressure pressure);
/// Returns whether a valid request fails with kOutOfMemory if the cluster is full.
[[nodiscard]] bool is_denied_when_full(Session& session, const commands::CommandSpec& spec,
                                       std::span<const std::string_view> args);

}  // namespace kindred::session
