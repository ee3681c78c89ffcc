// This file is compiled with AVX2. It must not include shared inline functions, because the linker
// could use their AVX2 versions elsewhere.
#include "protocol/record/hash_avx2.h"

#include <xxhash.h>

namespace kindred::record {

uint64_t hash64_avx2(const char* bytes, size_t size) {
  return XXH3_64bits(bytes, size);
}

}  // namespace kindred::record
