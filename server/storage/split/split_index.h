#pragma once

#include <deque>
#include <map>
#include <string>
#include <unordered_map>
#include <vector>

#include "plugins/api/engine.h"
#include "protocol/record/collection_record.h"

namespace kindred::storage {

/// Tracks the collections that are stored as one record per element. The keys of a collection's
/// elements contain a generation number, which changes whenever it is rewritten entirely. This
/// separates its current elements from old ones that await removal. Not thread-safe.
struct SplitIndex {
  /// An in-memory copy of a large collection's stored metadata. See CollectionHead for the fields.
  struct Split {
    uint32_t generation = 0;
    uint64_t change = 0;
    uint64_t count = 0;
    uint64_t sum = 0;
  };
  /// A read that is collecting the elements of a collection. Concurrent writes copy the elements
  /// that they delete into `removed`, so that the read sees a consistent snapshot.
  struct Reader {
    struct Removed {
      // The sequence number of the collection update that removed the element.
      uint64_t change = 0;
      std::string key;
      std::string value;
    };
    std::vector<Removed> removed;
  };
  /// The leftover elements of a collection that was deleted or rewritten.
  struct Garbage {
    std::string record_key;
    record::StoredKeyRange range;  // The engine keys of the elements that still have to be removed.
  };

  bool is_known(std::string_view key) const {
    return splits.contains(key) || uncertain.contains(key);
  }
  bool is_being_read(const std::string& key) const { return readers.contains(key); }

  /// The collections that are stored as one record per element, by engine key.
  std::map<std::string, Split, std::less<>> splits;
  /// Collections whose last write failed but may have been applied anyway. Each is listed with the
  /// version numbers (generations) that the engine keys of its old or new elements may contain.
  std::map<std::string, std::vector<uint32_t>, std::less<>> uncertain;
  uint32_t last_generation = 0;
  std::unordered_multimap<std::string, Reader*> readers;  // The reads in progress, by engine key.
  std::deque<Garbage> garbage;
};

}  // namespace kindred::storage
