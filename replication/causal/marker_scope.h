#pragma once

#include <cstdint>
#include <vector>

#include "replication/causal/state.h"

// The TTL of a hash or sorted set in a keyspace with mergeable counters (docs/design/counters.md).
// Every write repeats the expiry marker that its site holds, together with the writes that it has
// seen. After a merge, each element can therefore expire with the TTL of its own site.

namespace kindred {

/// The value of such a marker. Its Sibling::ttl_stamp is the last expiry time that had passed.
struct MarkerScope {
  Dot origin;  // The write that set the TTL, or zero if the collection never had one.
  /// True if that write copied the counter records that it saw. Otherwise a writer's later
  /// increments cannot be told from its earlier ones.
  bool has_copies = false;
  std::vector<Dot> seen = {};  // A version vector. The marker's own actor is implied.

  [[nodiscard]] Value encode() const;
  /// Tolerates any bytes. A marker without a value is its own origin.
  [[nodiscard]] static MarkerScope of(const Sibling& marker);
};

inline bool has_scope(const Sibling& sibling) {
  return sibling.type == kTypeExpiryMarker && sibling.value.size() != 0;
}

/// The stored markers of a state that have a scope. The object owns its data.
class ScopedMarkers {
 public:
  explicit ScopedMarkers(const State& state);

  /// Returns true if a concurrent marker lets some older elements live longer. The marker then
  /// applies only through expiry_ms(), and not to everything that was written before its time.
  [[nodiscard]] bool is_overruled(const Sibling& marker) const;
  /// Returns the expiry time of the latest TTL that has seen the element, or 0 if there is none.
  [[nodiscard]] uint64_t expiry_ms(const Sibling& element) const;
  /// Returns the expiry time of the latest TTL that has not passed, or 0 if there is none.
  [[nodiscard]] uint64_t next_expiry_ms(uint64_t now_ms) const;

 private:
  struct Marker {
    MarkerScope scope;
    ActorId actor = 0;
    uint64_t begin_ms = 0;  // Its writer found everything older expired.
    uint64_t end_ms = 0;    // This is UINT64_MAX if there is no TTL.

    bool has_seen(const Dot& write) const;
    bool keeps(const Dot& write) const;
    bool keeps(const Sibling& element) const;
    bool outlasts(uint64_t at_ms) const { return begin_ms < at_ms && at_ms < end_ms; }
  };

  const Marker* latest(auto is_candidate) const;

  std::vector<Marker> markers_;
};

}  // namespace kindred
