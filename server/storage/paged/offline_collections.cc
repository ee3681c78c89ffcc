#include "server/storage/paged/offline_collections.h"

#include "replication/types/collections/stored_collection.h"

namespace kindred::storage {

bool OfflineCollections::verify(const State& stored) {
  if (!types::StoredCollection::is_head(stored)) {
    return true;
  }
  const auto collection = types::StoredCollection::open(stored, *cache_);
  const auto read_all = [&collection] {
    for (const pages::ElementTree* tree : {&collection->primary(), &collection->secondary()}) {
      tree->visit(0, [](const Sibling&) { return true; });
    }
  };
  return collection && pages::run_blocking(read_all) == pages::PageStatus::kOk;
}

bool OfflineCollections::expand(State* state) {
  if (!types::StoredCollection::is_head(*state)) {
    return true;
  }
  const auto collection = types::StoredCollection::open(*state, *cache_);
  const auto read_all = [&] { *state = collection->full_state(); };
  return collection && pages::run_blocking(read_all) == pages::PageStatus::kOk;
}

}  // namespace kindred::storage
