#include "replication/types/execution/fingerprint.h"

#include <algorithm>

#include "replication/types/collections/collection.h"
#include "replication/types/string/chunks.h"

namespace kindred::types {

namespace {

/// Makes the fingerprint change when a hash field expires, even before the field is removed.
uint64_t field_expiry_term(uint64_t next_expiry_ms, uint64_t now_ms) {
  return next_expiry_ms <= now_ms ? next_expiry_ms : 0;
}

/// Makes the fingerprint change when something is added and removed again, which leaves a trace
/// only in the context. The rest of the context is left out, because pruning and gaps make it
/// differ between replicas that have seen the same writes.
Stamp last_write(const State& state) {
  return state.highest_stamp();
}

uint64_t of_existing_key(const State& state, uint64_t hash) {
  return (hash + digest_of({last_write(state), 0})) | kExistsBit;
}

}  // namespace

uint64_t version_fingerprint(const State& state, uint64_t now_ms) {
  if (!state.has_live_sibling(now_ms)) {
    return last_write(state) & ~kExistsBit;
  }
  if (chunk_header(state) != nullptr) {
    // Use the ordinary version that clients see, so that WATCH does not notice a split.
    State joined = join_chunks(state, /*with_value=*/false);
    if (state.highest_stamp() == chunked_version(state).dot.stamp) {
      joined.context.clear();
    }
    joined.floor = last_client_write(state);
    std::ranges::find(joined.siblings, chunked_version(state).dot, &Sibling::dot)->dot =
        joined.floor;
    return version_fingerprint(joined, now_ms);
  }
  const ExpiryTimes expiry(state);
  // A collection that has expired only in part is hashed with its expired elements, because a paged
  // collection could not leave them out without reading its pages.
  const uint64_t passed_ms = expiry.last_passed_expiry_ms(now_ms) +
                             field_expiry_term(expiry.next_field_expiry_ms(), now_ms);
  const bool hashes_all =
      expiry.has_field_ttls() ||
      std::ranges::count(state.siblings, kTypeExpiryMarker, &Sibling::type) != 0;
  State seen;
  seen.floor = state.floor;
  for (const Sibling& sibling : state.siblings) {
    // Include the marker that holds a collection's future expiry time, so that WATCH detects
    // EXPIRE.
    if (hashes_all || expiry.is_alive(sibling, now_ms) ||
        (sibling.type == kTypeExpiryMarker && sibling.expire_at_ms > now_ms)) {
      seen.siblings.emplace_back().dot = sibling.last_change();
    }
  }
  return of_existing_key(state, digest(seen) + (hashes_all ? passed_ms : 0));
}

uint64_t version_fingerprint(const Collection& all, uint64_t now_ms) {
  const State summary = all.summary();
  if (all.type() == kTypeChunk || !summary.has_live_sibling(now_ms)) {
    return version_fingerprint(summary, now_ms);
  }
  return of_existing_key(summary, digest_of_many({}, all.head().floor, all.sum_of_dots()) +
                                      all.expiry_times().last_passed_expiry_ms(now_ms) +
                                      field_expiry_term(all.field_expiries().first_ms, now_ms));
}

uint64_t version_fingerprint(const Outcome& read, uint64_t now_ms) {
  const auto* fingerprint = std::get_if<VersionFingerprint>(&read.detail);
  return fingerprint != nullptr ? fingerprint->hash : version_fingerprint(read.state, now_ms);
}

void note_reaped(Stamp round, Outcome* read) {
  if (read->state.never_written()) {
    read->detail = VersionFingerprint{round & ~kExistsBit};
  }
}

}  // namespace kindred::types
