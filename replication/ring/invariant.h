#pragma once

#include <cstdio>
#include <cstdlib>

namespace kindred {

/// Ends the process when an invariant is broken. On in every build: to go on would put acknowledged
/// data where nobody looks for it, or give a client another question's answer.
inline void require(bool holds, const char* invariant) {
  if (!holds) [[unlikely]] {
    std::fprintf(stderr, "invariant broken: %s\n", invariant);
    std::abort();
  }
}

}  // namespace kindred
