#pragma once

#include <optional>

#include "replication/causal/state.h"
#include "replication/pages/page_cache.h"
#include "replication/types/collections/collection.h"

namespace kindred::types {

/// Converts a large collection to and from its stored form, which consists of pages and a *head*.
/// The head is a State with the key's version metadata and one sibling of type kTypeHead that
/// describes the pages. It is stored like any other state, but it must never be merged or sent to
/// another node. No method reads pages. See docs/design/formats.md.
class StoredCollection {
 public:
  [[nodiscard]] static bool is_head(const State& state) {
    return state.siblings.size() == 1 && state.siblings.front().type == kTypeHead;
  }
  /// Returns the id of the pages that `state` refers to, or 0 if it is not a head.
  [[nodiscard]] static pages::FileId file_of(const State& state);
  /// Returns the collection that a head describes, or nullopt if the head is malformed. Its pages
  /// are readable only if `head` is the key's latest, including pending writes. They then remain so
  /// whatever is written later. The methods that read no pages work on any head.
  [[nodiscard]] static std::optional<Collection> open(const State& head, pages::PageCache& cache,
                                                      const pages::PageLimits& limits = {});

  /// Encodes the unsaved changes of a collection that has at least one element. `new_file` is a
  /// random id, which is used if the collection has never been saved. Any thread may do this, and
  /// it has no effect until publish() is called. It counts towards the thread's work limit.
  StoredCollection(Collection changed, pages::PageCache& cache, pages::FileId new_file);

  /// Returns the new head, which owns its bytes.
  const State& head() const { return head_; }
  /// Returns the saved collection. Its pages are readable only after publish().
  const Collection& collection() const { return collection_; }
  /// Makes the save visible in the cache, and returns what to store together with head(). Call it
  /// once, on the shard's thread. Unless the file is new, the changed collection must derive from
  /// the key's latest save; see Collection::has_same_origin().
  [[nodiscard]] pages::PageWrites publish();

 private:
  static std::string describe(const Collection& all);

  Collection collection_;
  bool is_new_file_;
  pages::PageSave save_;
  std::vector<pages::PageWrites::Write> writes_;
  State head_;
};

}  // namespace kindred::types
