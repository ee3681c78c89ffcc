#include "server/storage/paged/offline_collections.h"

#include <utility>

#include "protocol/record/key.h"
#include "protocol/record/record.h"
#include "replication/types/collections/stored_collection.h"
#include "server/io/random_number.h"
#include "server/storage/paged/page_batches.h"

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

plugins::Status OfflineCollections::write(std::string_view stored_key, State state) {
  const KeyRef key = record::key_with_hash(stored_key);
  std::string bytes;
  if (!types::Collection::should_page(state, {})) {
    record::encode_record(key, state, &bytes);
    return engine_.put(stored_key, bytes, plugins::Durability::kAsync);
  }
  types::Collection collection(std::exchange(state, {}));
  types::StoredCollection stored(std::move(collection), *cache_, io::random_number());
  record::encode_record(key, stored.head(), &bytes);
  return write_paged(engine_, stored_key, bytes, stored.publish(), plugins::Durability::kAsync);
}

}  // namespace kindred::storage
