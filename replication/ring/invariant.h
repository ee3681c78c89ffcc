#pragma once

#include <cstdio>
#include <cstdlib>

namespace kindred {

/// Aborts the process if an invariant is violated. It is enabled in every build, because continuing
/// could lose acknowledged data or send a client the wrong reply.
inline void require(bool holds, const char* invariant) {
  if (!holds) [[unlikely]] {
    std::fprintf(stderr, "invariant broken: %s\n", invariant);
    std::abort();
  }
}

}  // namespace kindred
