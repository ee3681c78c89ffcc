#pragma once

#include <cstdio>
#include <cstdlib>

/// Aborts the process unless `condition` holds. `invariant` states the rule as a sentence.
/// Assertions are enabled in every build, because continuing could lose acknowledged data or send
/// a wrong reply. Input from a client, a peer or the disk must be validated, never asserted.
#define KINDRED_ASSERT(condition, invariant) \
  ((condition) ? void() : ::kindred::assertion_failed(__FILE__, __LINE__, invariant))

namespace kindred {

/// The invariant that this thread has found broken, for the log. Standard error may be closed.
inline constinit thread_local const char* broken_invariant = nullptr;

[[noreturn]] inline void assertion_failed(const char* file, int line, const char* invariant) {
  broken_invariant = invariant;
  std::fprintf(stderr, "%s:%d: assertion failed: %s\n", file, line, invariant);
  std::abort();
}

}  // namespace kindred
