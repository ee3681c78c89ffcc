#include "server/node/messages_ahead.h"

#include <gtest/gtest.h>

namespace kindred {
namespace {

TEST(MessagesAhead, WhatTheReaderUsesAgainIsCopied) {
  MessagesAhead ahead;
  LookedKey looked;
  RangeEntry entry;
  Look look;
  look.keys = {&looked, 1};
  LookedWrite write;
  write.entries = {&entry, 1};
  for (uint64_t hash = 0; !ahead.is_full(); ++hash) {
    looked.key.hash = entry.key.hash = hash;
    ASSERT_TRUE(ahead.take(hash % 2 == 0 ? Message(look) : Message(write)));
  }
  for (size_t i = 0; i < ahead.messages().size(); i += 2) {
    EXPECT_EQ(ahead.keys()[i].hash, i);
    EXPECT_EQ(std::get<Look>(ahead.messages()[i]).keys.front().key.hash, i);
    EXPECT_EQ(std::get<LookedWrite>(ahead.messages()[i + 1]).entries.front().key.hash, i + 1);
  }
}

TEST(MessagesAhead, ChangesAndLooksOfSeveralKeysAreNotKept) {
  MessagesAhead ahead;
  const LookedKey looked[2] = {};
  const RangeEntry entry;
  const Stamp follows = 1;
  Look look;
  look.keys = looked;
  LookedWrite change;
  change.entries = {&entry, 1};
  change.follows = {&follows, 1};
  EXPECT_FALSE(ahead.take(look));
  EXPECT_FALSE(ahead.take(change));
  EXPECT_TRUE(ahead.messages().empty());
}

}  // namespace
}  // namespace kindred
