#pragma once

#include <cstddef>
#include <cstdint>

namespace kindred::record {

/// The AVX2 implementation of hash64(). It crashes on CPUs without AVX2, so only hash64() may call
/// it.
[[nodiscard]] uint64_t hash64_avx2(const char* bytes, size_t size);

}  // namespace kindred::record
