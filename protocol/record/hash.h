#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

namespace kindred::record {

/// Returns the unseeded 64-bit XXH3 of `bytes`, used for key hashes and checksums. It is not
/// cryptographic. Thread-safe.
[[nodiscard]] uint64_t hash64(std::string_view bytes);

/// Like hash64(), but with a random per-process seed, so that clients cannot force collisions in
/// in-memory tables.
[[nodiscard]] uint64_t seeded_hash64(std::string_view bytes);

/// Removes the last eight bytes, and returns true if they were the hash64() of the rest.
[[nodiscard]] bool strip_checksum(std::string_view* bytes);

/// Computes hash64() incrementally. Not thread-safe.
class HashStream {
 public:
  HashStream();
  ~HashStream();
  HashStream(const HashStream&) = delete;
  HashStream& operator=(const HashStream&) = delete;

  void reset();
  void add(std::string_view bytes);
  /// Returns the hash of all bytes added since the last reset().
  [[nodiscard]] uint64_t value() const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace kindred::record
