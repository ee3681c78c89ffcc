#include "server/worker/shard/local_scans.h"

#include <utility>

#include "protocol/record/record.h"
#include "replication/types/collections/stored_collection.h"

namespace kindred::worker {
namespace {

// The prefix of this class's storage tokens. It cannot clash with shard tokens, whose top byte
// is a shard index below 64.
constexpr StoreToken kListingTokens = StoreToken{0xff} << 56;
constexpr uint32_t kListingEntries = 256;
constexpr uint32_t kListingBytes = 1 << 20;

bool is_stored_key_live(const State& stored, pages::PageCache& cache, uint64_t now_ms) {
  const auto collection = types::StoredCollection::open(stored, cache);
  return collection ? collection->summary().has_live_sibling(now_ms)
                    : stored.has_live_sibling(now_ms);
}

}  // namespace

void LocalScans::list_slot_keys(uint16_t partition, uint16_t slot, uint32_t limit,
                                KeysAnswer answer) {
  const StoreToken token = kListingTokens | ++last_listing_;
  SlotListing& listing = listings_[token];
  listing.next.partition = partition;
  if (!is_held(partition) && !go_to_next_layer(listing)) {
    listings_.erase(token);
    answer({});
    return;
  }
  listing.next.from_slot = slot;
  listing.next.entries_max = kListingEntries;
  listing.next.bytes_max = kListingBytes;
  listing.next.values_wanted = false;
  listing.limit = limit;
  listing.answer = std::move(answer);
  store_.read_range(listing.next, token);
}

// A range read waits for all earlier writes, so it serves as a write barrier.
void LocalScans::after_writes(std::function<void()> done) {
  const StoreToken token = kListingTokens | ++last_listing_;
  barriers_.emplace(token, std::move(done));
  FetchRange range;
  range.last_slot = 0;  // Keep the range minimal, because the result is not used.
  range.last_hash = 0;
  range.entries_max = 1;
  range.bytes_max = 1;
  range.values_wanted = false;
  store_.read_range(range, token);
}

bool LocalScans::owns(StoreToken token) {
  return token >= kListingTokens;
}

void LocalScans::range_read(StoreToken token, bool ok, std::span<const RangeEntry> entries,
                            bool done) {
  if (const auto barrier = barriers_.extract(token); !barrier.empty()) {
    return barrier.mapped()();
  }
  const auto found = listings_.find(token);
  if (found == listings_.end()) {
    return;
  }
  SlotListing& listing = found->second;
  const uint64_t now_ms = now_.cluster_ms;
  bool more = ok && !done && !entries.empty();
  State state;
  for (const RangeEntry& entry : entries) {
    if (entry.key.slot != listing.next.from_slot || listing.keys.size() >= listing.limit) {
      more = false;
      break;
    }
    if (database_of(entry.key.key) == shard_.cluster().database_numbered(0) &&
        record::decode_record(entry.key, entry.record, &state) &&
        is_stored_key_live(state, store_.page_cache(), now_ms)) {
      listing.keys.emplace_back(key_name(entry.key.key));
    }
  }
  if (!more && ok && listing.keys.size() < listing.limit && go_to_next_layer(listing)) {
    store_.read_range(listing.next, token);
    return;
  }
  if (!more) {
    SlotListing finished = std::move(listing);
    listings_.erase(found);
    finished.answer(std::move(finished.keys));
    return;
  }
  const RangeEntry& last = entries.back();
  listing.after_key.assign(last.key.key);
  listing.next.from_hash = last.key.hash;
  listing.next.after_key = listing.after_key;
  store_.read_range(listing.next, token);
}

bool LocalScans::is_held(uint32_t partition) {
  return shard_.replicas().at(static_cast<uint16_t>(partition)).state != core::ReplicaState::kNone;
}

/// Moves the listing to the next local partition that covers the same slot, or returns false if
/// there is none. A slot can have several partitions, because each keyspace with its own replica
/// count has a separate set of them, called a layer.
bool LocalScans::go_to_next_layer(SlotListing& listing) {
  const uint32_t slot_partitions = shard_.cluster().ring.slot_partitions();
  listing.after_key.clear();
  listing.next.from_hash = 0;
  listing.next.after_key = {};
  for (uint32_t p = listing.next.partition + slot_partitions; p < shard_.replicas().size();
       p += slot_partitions) {
    listing.next.partition = static_cast<uint16_t>(p);
    if (is_held(p)) {
      return true;
    }
  }
  return false;
}

}  // namespace kindred::worker
