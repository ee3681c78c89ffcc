#pragma once

#include <cstddef>
#include <cstdint>

namespace kindred {

/// The most entries in an AccessReport, and the most accesses that one entry stands for.
inline constexpr size_t kReportedUsesMax = 4096;

/// An event that affects the order in which keys are evicted.
struct KeyUse {
  /// The numbers are part of the peer protocol.
  enum class Kind : uint8_t {
    kRead = 0,      // `amount` accesses, of which the first was a read.
    kWrite,         // `amount` accesses, of which the first was a write.
    kSetIdleTime,   // RESTORE with IDLETIME. `amount` is in seconds.
    kSetFrequency,  // RESTORE with FREQ.
  };

  uint64_t key_hash = 0;
  Kind kind = Kind::kRead;
  uint32_t amount = 1;

  bool is_access() const { return kind == Kind::kRead || kind == Kind::kWrite; }
};

/// How recently and how often a key has been accessed.
struct KeyUsage {
  static constexpr uint8_t kInitialFrequency = 5;

  uint64_t accessed_ms = 0;               // Unix milliseconds on the cluster clock.
  uint8_t frequency = kInitialFrequency;  // The logarithmic counter that OBJECT FREQ returns.
  static void fields(auto& io, auto& self) { io(self.accessed_ms, self.frequency); }
};

}  // namespace kindred
