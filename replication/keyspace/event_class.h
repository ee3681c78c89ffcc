#pragma once

#include <cstdint>

namespace kindred {

// The event classes of notify-keyspace-events, as bits. The module class is accepted but has
// no effect.
// Source: https://redis.io/docs/manual/keyspace-notifications/
namespace event_class {
inline constexpr uint32_t kKeyspace = 1;     // Flag K: publish to __keyspace@0__:<key>.
inline constexpr uint32_t kKeyevent = 2;     // Flag E: publish to __keyevent@0__:<event>.
inline constexpr uint32_t kGeneric = 4;      // Flag g: generic commands such as DEL.
inline constexpr uint32_t kString = 8;       // Flag $: string commands.
inline constexpr uint32_t kList = 16;        // Flag l: list commands.
inline constexpr uint32_t kSet = 32;         // Flag s: set commands.
inline constexpr uint32_t kHash = 64;        // Flag h: hash commands.
inline constexpr uint32_t kSortedSet = 128;  // Flag z: sorted set commands.
inline constexpr uint32_t kExpired = 256;    // Flag x: key expiry.
inline constexpr uint32_t kEvicted = 512;    // Flag e: key eviction.
inline constexpr uint32_t kStream = 1024;    // Flag t: stream commands.
inline constexpr uint32_t kKeyMiss = 4096;   // Flag m: reads of missing keys.
inline constexpr uint32_t kNewKey = 8192;    // Flag n: key creation.
}  // namespace event_class

}  // namespace kindred
