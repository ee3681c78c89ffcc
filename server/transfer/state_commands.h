#pragma once

#include <cstdint>
#include <string_view>

#include "replication/causal/state.h"
#include "server/transfer/key_stream.h"

namespace kindred::transfer {

struct RecreateOptions {
  uint64_t now_ms = 0;           // What has expired by this Unix time is left out.
  bool keeps_existing = false;   // Whether the command fails with BUSYKEY if the key exists.
  bool has_default_ttl = false;  // Whether the key's keyspace gives new keys a TTL.
};

/// Returns a command that recreates a key with its siblings and expiry times, or an empty command
/// if the key is deleted or has expired. The command is atomic and safe to repeat.
[[nodiscard]] Command recreate_command(std::string_view name, const State& state,
                                       const RecreateOptions& options);

}  // namespace kindred::transfer
