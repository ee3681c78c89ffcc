#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "replication/causal/dot.h"
#include "replication/causal/state.h"
#include "replication/ports/messages.h"

namespace kindred {

/// Writes of one string that follow one look (docs/design/read-modify-writes.md).
struct Streak {
  Dot told;           // by the look; zero: there is none
  Stamp last = 0;     // of the last write; those above it, up to the dot's, are free
  Digest digest = 0;  // of what that write left
  Epoch epoch = 0;
  uint64_t since_us = 0;  // the look
};

/// The last streak of the keys that a shard has changed lately. A table of fixed places: a key that
/// another drives out takes a look more.
class Streaks {
 public:
  /// So many writes follow the first.
  static constexpr Stamp kStamps = kStampSpacing - 1;
  /// Its stamps are as old as its look. Copies take much older ones for late (CopyNews::kLateMs).
  static constexpr uint64_t kLastsUs = 400'000;
  /// One begins where the key's last look is no older than this.
  static constexpr uint64_t kRecentUs = 2 * kLastsUs;
  static constexpr uint64_t kPauseUs = 100'000;

  /// Its last write is acknowledged.
  void keep(uint64_t key_hash, const Streak& streak) { place_for(key_hash).streak = streak; }
  /// Gives it once: no stamp is used twice, whatever becomes of the next write.
  Streak take(uint64_t key_hash, uint64_t now_us) {
    if (places_.empty() || places_[key_hash % kPlaces].key_hash != key_hash) {
      return {};
    }
    Place& place = place_for(key_hash);
    const Streak streak = std::exchange(place.streak, {});
    return now_us < place.paused_until_us ? Streak{} : streak;
  }
  /// Somebody else wants the key.
  void pause(uint64_t key_hash, uint64_t now_us) {
    place_for(key_hash).paused_until_us = now_us + kPauseUs;
  }

 private:
  static constexpr size_t kPlaces = 4096;
  struct Place {
    uint64_t key_hash = 0;
    uint64_t paused_until_us = 0;
    Streak streak;
  };

  Place& place_for(uint64_t key_hash) {
    places_.resize(kPlaces);
    Place& place = places_[key_hash % kPlaces];
    if (place.key_hash != key_hash) {
      place = {key_hash, 0, {}};
    }
    return place;
  }

  std::vector<Place> places_;
};

}  // namespace kindred
