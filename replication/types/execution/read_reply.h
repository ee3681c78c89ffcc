#pragma once

#include <cstdint>
#include <string_view>

#include "replication/keyspace/keyspace.h"
#include "replication/ports/operation.h"
#include "replication/ports/ports.h"
#include "replication/types/execution/read_answer.h"
#include "replication/types/execution/resolution.h"

namespace kindred::types {

enum class ReadConflict : uint8_t {
  kNone,
  kSeen,    // The key has several versions.
  kHidden,  // The key has several live versions, but the client sees only one value.
};

/// Returns true if `build_read_reply()` can be skipped, as for a plain GET of a single string
/// version.
inline bool needs_no_reply_processing(OpFlags flags, const State& state) {
  return (flags & (op_flag::kWantAnswer | op_flag::kWithoutValues)) == 0 &&
         (state.siblings.empty() ||
          (state.siblings.size() == 1 && state.siblings.front().type == kTypeString));
}

/// Returns true if a read with these flags must fail with kDamaged. Reads such as EXISTS need not.
inline bool needs_lost_value(OpFlags flags, const State& state) {
  return (flags & (op_flag::kWantAnswer | op_flag::kWithoutValues)) != op_flag::kWithoutValues &&
         has_lost_version(state);
}

/// Builds the reply to a read from `outcome->state`. It resolves concurrent versions with the
/// keyspace's resolver and evaluates the query, if any. It may run on any thread.
ReadConflict build_read_reply(const ReadQuery& query, const Resolve& resolvers, Outcome* outcome);
inline ReadConflict build_read_reply(const ReadQuery& query, ShardPorts& resolvers,
                                     Outcome* outcome) {
  return build_read_reply(query, resolve_by(resolvers), outcome);
}

/// Returns whether `build_read_reply()` may copy so much data that it should run in the background.
[[nodiscard]] bool is_slow_to_reply(const ReadQuery& query, const State& state);

}  // namespace kindred::types
