#pragma once

#include <gtest/gtest.h>

#include "replication/base/bytes.h"
#include "replication/types/collections/stored_collection.h"
#include "tests/unit/types/key_replica.h"

namespace kindred::elements_test {

/// A paged collection whose stored head claims more elements than it has. It lets tests reach
/// kElementsMax without writing millions of elements.
class NearlyFullKey : private pages::PageReader {
 public:
  NearlyFullKey(const State& state, size_t claimed_count) {
    types::StoredCollection stored(types::Collection(state), *cache_, /*new_file=*/7);
    pinned_ = stored.publish();
    State head = stored.head();
    ByteReader reader(stored.head().siblings.front().value.bytes());
    std::string bytes;
    ByteWriter(&bytes).u64(reader.u64());
    for (int field = 0; field < 4; ++field) {  // These fields precede the count.
      ByteWriter(&bytes).varint(reader.varint());
    }
    EXPECT_EQ(reader.varint(), state.siblings.size());
    ByteWriter(&bytes).varint(claimed_count);
    head.siblings.front().value = Value::copied(bytes.append(reader.unread()));
    key_ = types::StagedKey(types::StoredCollection::open(head, *cache_).value());
  }

  std::string call(const Words& words) {
    types::StagingContext context = staging_context(kNowMs, /*actor=*/1);
    context.paging.elements_min = 1;
    return reply_text(key_.run(operation_of(words), context));
  }
  Digest digest() const { return key_.digest(); }

 private:
  pages::PageStatus read_page(pages::FileId, pages::PageNumber, bool, Value*) override {
    return pages::PageStatus::kFailed;
  }

  std::shared_ptr<pages::PageCache> cache_ =
      std::make_shared<pages::PageCache>(static_cast<pages::PageReader&>(*this), 0);
  pages::PageWrites pinned_;  // It keeps all pages in the cache.
  types::StagedKey key_;
};

}  // namespace kindred::elements_test
