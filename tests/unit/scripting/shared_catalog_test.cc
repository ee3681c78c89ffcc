#include "server/scripting/shared_catalog.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "replication/catalog/catalog.h"

namespace kindred {
namespace {

std::shared_ptr<const catalog::Script> script(const std::string& body) {
  auto script = std::make_shared<catalog::Script>();
  script->sha = scripts::sha1_hex(body);
  script->body = body;
  return script;
}

TEST(CatalogScripts, FindsByDigestInAnyCase) {
  scripting::SharedCatalog store;
  store.cache_script(script("return 5"));
  EXPECT_EQ(store.find_script("4CA238F611C9D0AE4E9A75A5DBAC22AEDC379801")->body, "return 5");
  EXPECT_EQ(store.find_script("4ca238f6"), nullptr);
}

TEST(CatalogScripts, EvictsUnusedScriptsButKeepsLoadedOnes) {
  scripting::SharedCatalog store;
  const std::string large(1 << 20, ' ');
  EXPECT_TRUE(store.load_script(script("loaded"), 10));
  for (int i = 0; i < 100; ++i) {
    store.cache_script(script(std::to_string(i) + large));
    EXPECT_NE(store.find_script(scripts::sha1_hex("0" + large)), nullptr);
  }
  EXPECT_TRUE(store.has_script(scripts::sha1_hex("loaded")));
  EXPECT_FALSE(store.has_script(scripts::sha1_hex("1" + large)));
  EXPECT_TRUE(store.has_script(scripts::sha1_hex("99" + large)));
  EXPECT_LE(store.script_count(), 64U);
}

TEST(CatalogScripts, LoadEvictsTheOldestScriptsWhenFull) {
  scripting::SharedCatalog store;
  const std::string large(1 << 24, ' ');
  for (uint64_t i = 0; i < 4; ++i) {
    EXPECT_TRUE(store.load_script(script(std::to_string(i) + large), 10 + i));
  }
  EXPECT_EQ(store.script_count(), 2U);
  EXPECT_TRUE(store.has_script(scripts::sha1_hex("2" + large)));
  EXPECT_FALSE(store.load_script(script(std::string(catalog::Catalog::kBytesMax, ' ')), 20));
  EXPECT_EQ(store.script_count(), 2U);
}

void send_scripts(scripting::SharedCatalog& from, scripting::SharedCatalog& to) {
  to.merge(from.with_lock([](const catalog::Catalog& catalog) {
    return catalog.section(catalog::CatalogKind::kScripts).contents;
  }));
}

TEST(CatalogScripts, AFullCatalogStopsNeitherEvalNorLoadOnAnyNode) {
  scripting::SharedCatalog store;
  scripting::SharedCatalog peer;
  scripting::SharedCatalog away;
  for (uint64_t i = 0; i < catalog::Catalog::kEntriesMax; ++i) {
    peer.merge(store.load_script(script(std::to_string(i)), 10 + i / 100).value());
  }
  send_scripts(store, away);
  store.cache_script(script("evaluated"));
  EXPECT_TRUE(store.has_script(scripts::sha1_hex("evaluated")));
  peer.merge(store.load_script(script("by a slower clock"), 5).value());
  send_scripts(away, store);
  send_scripts(store, away);
  for (scripting::SharedCatalog* node : {&store, &peer, &away}) {
    EXPECT_TRUE(node->has_script(scripts::sha1_hex("by a slower clock")));
    EXPECT_TRUE(node->has_script(scripts::sha1_hex("2500")));
    EXPECT_FALSE(node->has_script(scripts::sha1_hex("0")));
    EXPECT_EQ(node->with_lock(catalog::CatalogSync::compare),
              store.with_lock(catalog::CatalogSync::compare));
  }
}

TEST(CatalogScripts, LoadingACachedScriptCountsItOnce) {
  scripting::SharedCatalog store;
  scripting::SharedCatalog other;
  store.cache_script(script("both"));
  other.cache_script(script("both"));
  other.merge(store.load_script(script("both"), 10).value());
  EXPECT_EQ(store.script_count(), 1U);
  EXPECT_EQ(other.script_count(), 1U);
}

TEST(CatalogScripts, AFlushedScriptDoesNotReturn) {
  scripting::SharedCatalog store;
  scripting::SharedCatalog away;
  EXPECT_TRUE(away.load_script(script("old"), 10));
  send_scripts(away, store);
  store.flush_scripts(5);  // by a slower clock
  send_scripts(away, store);
  EXPECT_EQ(store.script_count(), 0U);
  EXPECT_NE(store.with_lock(catalog::CatalogSync::compare),
            away.with_lock(catalog::CatalogSync::compare));
  send_scripts(store, away);
  EXPECT_EQ(away.script_count(), 0U);
  EXPECT_EQ(store.with_lock(catalog::CatalogSync::compare),
            away.with_lock(catalog::CatalogSync::compare));
}

TEST(CatalogScripts, AScriptLoadedAfterAFlushStays) {
  scripting::SharedCatalog store;
  scripting::SharedCatalog away;
  EXPECT_TRUE(away.load_script(script("again"), 10));
  store.flush_scripts(20);
  EXPECT_TRUE(store.load_script(script("by a slower clock"), 15));
  EXPECT_TRUE(away.load_script(script("unaware"), 30));
  EXPECT_TRUE(away.load_script(script("again"), 5000));
  send_scripts(store, away);
  send_scripts(away, store);
  EXPECT_EQ(away.script_count(), 3U);
  EXPECT_EQ(store.with_lock(catalog::CatalogSync::compare),
            away.with_lock(catalog::CatalogSync::compare));
}

}  // namespace
}  // namespace kindred
