#pragma once

#include <memory>
#include <optional>
#include <string_view>

#include "replication/causal/state.h"
#include "replication/core/replicas/live_count.h"
#include "replication/ports/messages.h"
#include "replication/types/collections/collection.h"
#include "replication/types/collections/stored_collection.h"

namespace kindred::core {

/// A snapshot of a paged collection, which any thread may read. Pages that later writes replace
/// stay in memory for as long as it exists.
using SharedCollection = std::shared_ptr<const types::Collection>;

/// The local replica's state of a key.
struct LocalKeyState {
  [[nodiscard]] static LocalKeyState of(types::Collection collection);

  State state;                  // The key's state, or only its version metadata if `large` is set.
  SharedCollection large = {};  // The paged collection, or null.
  /// The pages that the stored record refers to, or 0. It is set even if a flush has emptied them.
  pages::FileId file = 0;

  Digest digest() const { return large != nullptr ? large->digest() : kindred::digest(state); }
  Dot highest_dot() const { return large != nullptr ? large->highest_dot() : state.highest_dot(); }
  KeyStats stats() const;
  /// Returns the collection's last expiry time up to `now_ms` if it hides enough elements to
  /// justify a purge, and otherwise 0.
  uint64_t purgeable_expiry_ms(uint64_t now_ms) const;

  // The following methods read pages and may throw pages::PageFault; see PageWork.

  [[nodiscard]] State full_state() const { return large != nullptr ? large->full_state() : state; }
  /// Returns the merge with a state or a delta. See Collection::join() for `locators`. Unless
  /// `through` is zero, the version vector of the result is raised to it.
  [[nodiscard]] LocalKeyState merged_with(const State& other, std::string_view locators = {},
                                          const Dot& through = {}) const;
  /// Returns the merge with a collection that was never saved, or that derives from any save of
  /// this key.
  [[nodiscard]] LocalKeyState merged_with(const types::Collection& other) const;
  /// Returns the paged collection without the versions whose timestamps are at most `dead_up_to`.
  [[nodiscard]] LocalKeyState without_flushed(Stamp dead_up_to) const;
};

[[nodiscard]] KeyStats key_stats(const types::Collection& collection);
/// Returns the KeyStats of the full key, even if the entry holds only a summary of a collection.
/// `state` is the entry's decoded record.
[[nodiscard]] KeyStats key_stats(const RangeEntry& entry, const State& state);

/// Removes the values from a state, because SCAN only needs to know the key's type and whether it
/// exists.
void strip_for_scan(const RangeEntry& entry, State* state);
[[nodiscard]] State merge_scanned(const State& a, const State& b);

/// A key's new state in the form in which it will be stored. Any thread may create it.
struct PreparedWrite {
  /// What the shard's thread has to provide; see KeyStore::write_context().
  struct Context {
    types::PagingLimits limits;
    pages::PageCache* cache = nullptr;
    pages::FileId new_file = 0;
  };

  /// Packs or pages `after`, depending on its size. May throw pages::PageFault.
  PreparedWrite(LocalKeyState after, const Context& context);

  std::optional<types::StoredCollection> paged;
  State packed;  // The state to store unless `paged` is set.
  KeyStats stats;
  size_t bytes = 0;  // The approximate size of the changed pages.
};

}  // namespace kindred::core
