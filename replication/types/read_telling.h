#pragma once

#include <cstdint>
#include <string_view>

#include "replication/keyspace/keyspace.h"
#include "replication/ports/operation.h"
#include "replication/ports/ports.h"
#include "replication/types/resolution.h"

namespace kindred {

/// What a read wants to know of the state that it found. Views.
struct ReadQuestion {
  OpKind kind = OpKind::kRead;
  uint16_t flags = 0;
  KeyRef key;
  std::string_view bytes;  // the operation's value
  const Keyspace* keyspace = nullptr;
  uint64_t now_ms = 0;
};

enum class ReadConflict : uint8_t {
  kNone,
  kSeen,    // the key has several versions
  kHidden,  // and the client is shown one value of them
};

/// True for a plain GET of a string: tell_read() would change nothing.
inline bool is_told_as_read(uint16_t flags, const State& state) {
  return (flags & (op_flag::kWantAnswer | op_flag::kWithoutValues)) == 0 &&
         (state.siblings.empty() ||
          (state.siblings.size() == 1 && state.siblings.front().type == kTypeString));
}

/// Makes the answer of `outcome->state`. A read that asks for one value is told what its keyspace's
/// resolver makes of those at once; one that asks a question is told the answer. Of `resolvers`
/// only resolve() is called, so any thread may run it.
ReadConflict tell_read(const ReadQuestion& question, const Resolve& resolvers, Outcome* outcome);
inline ReadConflict tell_read(const ReadQuestion& question, ShardPorts& resolvers,
                              Outcome* outcome) {
  return tell_read(question, resolve_by(resolvers), outcome);
}

/// Whether that may copy so much that others must not wait for it.
[[nodiscard]] bool is_slow_to_tell(const ReadQuestion& question, const State& state);

}  // namespace kindred
