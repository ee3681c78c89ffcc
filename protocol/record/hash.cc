#include "protocol/record/hash.h"

#include <random>

#include "protocol/record/hash_avx2.h"
#include "replication/base/bytes.h"

#include <xxhash.h>

namespace kindred::record {

namespace {

// From this input size, XXH3 uses its vectorized loop, which is twice as fast with AVX2.
constexpr size_t kLongBytes = 241;

#ifdef __x86_64__
const bool kHasAvx2 = __builtin_cpu_supports("avx2") != 0;
#endif

}  // namespace

uint64_t hash64(std::string_view bytes) {
#ifdef __x86_64__
  if (bytes.size() >= kLongBytes && kHasAvx2) {
    return hash64_avx2(bytes.data(), bytes.size());
  }
#endif
  return XXH3_64bits(bytes.data(), bytes.size());
}

uint64_t seeded_hash64(std::string_view bytes) {
  static const uint64_t seed = std::random_device()();
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed);
}

bool strip_checksum(std::string_view* bytes) {
  if (bytes->size() < sizeof(uint64_t)) {
    return false;
  }
  bytes->remove_suffix(sizeof(uint64_t));
  return load_le<uint64_t>(bytes->data() + bytes->size()) == hash64(*bytes);
}

struct HashStream::State {
  XXH3_state_t hashed;
};

HashStream::HashStream() : state_(std::make_unique<State>()) {
  reset();
}

HashStream::~HashStream() = default;

void HashStream::reset() {
  XXH3_64bits_reset(&state_->hashed);
}

void HashStream::add(std::string_view bytes) {
  XXH3_64bits_update(&state_->hashed, bytes.data(), bytes.size());
}

uint64_t HashStream::value() const {
  return XXH3_64bits_digest(&state_->hashed);
}

}  // namespace kindred::record
