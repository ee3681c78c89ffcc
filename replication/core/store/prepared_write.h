#pragma once

#include <optional>

#include "replication/core/store/local_key_state.h"
#include "replication/types/collections/stored_collection.h"

namespace kindred::core {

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
