#include "server/lua/script_store.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "server/lua/script_bytes.h"

namespace kindred {
namespace {

ScriptStore::Known script(const std::string& body) {
  auto script = std::make_shared<Script>();
  script->sha = sha1_hex(body);
  script->body = body;
  return script;
}

TEST(ScriptStore, FindsByDigestInAnyCase) {
  ScriptStore store;
  EXPECT_TRUE(store.add(script("return 5")));
  EXPECT_EQ(store.find("4CA238F611C9D0AE4E9A75A5DBAC22AEDC379801")->body, "return 5");
  EXPECT_EQ(store.find("4ca238f6"), nullptr);
}

TEST(ScriptStore, EvictsUnusedScriptsButKeepsLoadedOnes) {
  ScriptStore store;
  const std::string large(1 << 20, ' ');
  EXPECT_TRUE(store.load(script("loaded"), 10));
  for (int i = 0; i < 100; ++i) {
    EXPECT_TRUE(store.add(script(std::to_string(i) + large)));
    EXPECT_NE(store.find(sha1_hex("0" + large)), nullptr);
  }
  EXPECT_TRUE(store.has(sha1_hex("loaded")));
  EXPECT_FALSE(store.has(sha1_hex("1" + large)));
  EXPECT_TRUE(store.has(sha1_hex("99" + large)));
  EXPECT_LE(store.bytes(), size_t{64} << 20);
}

TEST(ScriptStore, LoadFailsWhenFull) {
  ScriptStore store;
  const std::string large(1 << 24, ' ');
  for (int i = 0; i < 3; ++i) {
    EXPECT_TRUE(store.load(script(std::to_string(i) + large), 10));
  }
  EXPECT_FALSE(store.load(script("3" + large), 10));
  EXPECT_LT(store.room_bytes(), large.size());
  EXPECT_TRUE(store.load(script("small"), 10));
  store.flush(10);
  EXPECT_EQ(store.size(), 0U);
  EXPECT_EQ(store.bytes(), 0U);
}

void tell_all(ScriptStore& from, ScriptStore& to) {
  const ScriptStore::Kept kept = from.kept();
  to.merge_flush(kept.flushed_ms);
  for (const ScriptStore::Stamped& one : kept.scripts) {
    to.hear(one);
  }
}

TEST(ScriptStore, WhatIsFlushedDoesNotComeBack) {
  ScriptStore store;
  ScriptStore away;
  EXPECT_TRUE(away.load(script("old"), 10));
  tell_all(away, store);
  store.flush(5);  // by a slower clock
  tell_all(away, store);
  EXPECT_EQ(store.size(), 0U);
  EXPECT_NE(store.digest(), away.digest());
  tell_all(store, away);
  EXPECT_EQ(away.size(), 0U);
  EXPECT_EQ(store.digest(), away.digest());
}

TEST(ScriptStore, WhatIsLoadedAfterAFlushStays) {
  ScriptStore store;
  ScriptStore away;
  EXPECT_TRUE(away.load(script("again"), 10));
  store.flush(20);
  EXPECT_TRUE(store.load(script("by a slower clock"), 15));
  EXPECT_TRUE(away.load(script("unaware"), 30));
  EXPECT_TRUE(away.load(script("again"), 5000));
  tell_all(store, away);
  tell_all(away, store);
  EXPECT_EQ(away.size(), 3U);
  EXPECT_EQ(store.digest(), away.digest());
}

TEST(ScriptBytes, PreserveTimestampsAndDetectCorruption) {
  std::string file = encode_scripts_file({7, {{script("return 1"), 9}}});
  ScriptStore::Kept kept;
  EXPECT_EQ(decode_scripts_file(file, &kept), file.size());
  EXPECT_EQ(kept.flushed_ms, 7U);
  EXPECT_EQ(kept.scripts.at(0).stamp_ms, 9U);
  for (char& byte : file) {
    kept = {};
    byte ^= 1;
    EXPECT_LT(decode_scripts_file(file, &kept), file.size());
    EXPECT_EQ(kept.flushed_ms, 0U);
    byte ^= 1;
  }
}

TEST(ScriptBytes, ThoseWithoutTimestampsAreRead) {
  const std::string file = sha1_hex("return 1") + " 8\nreturn 1";
  ScriptStore::Kept kept;
  EXPECT_EQ(decode_scripts_file(file, &kept), file.size());
  EXPECT_TRUE(ScriptStore().hear(kept.scripts.at(0)));
}

}  // namespace
}  // namespace kindred
