#pragma once

#include <cstdint>

namespace kindred::io {

/// Returns a nonzero number from the system's secure random source. This function is thread-safe.
uint64_t random_number();

}  // namespace kindred::io
