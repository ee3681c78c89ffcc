#pragma once

#include <cstdint>

namespace kindred {

/// Returns a nonzero number from the system's secure random source. This function is thread-safe.
uint64_t random_number();

}  // namespace kindred
