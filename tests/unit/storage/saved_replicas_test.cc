#include "server/storage/saved_replicas.h"

#include <gtest/gtest.h>
#include <stdlib.h>

#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "plugins/lmdb/lmdb_engine.h"

namespace kindred {
namespace {

constexpr uint32_t kSavedPartitions = 16;

class SavedReplicasTest : public testing::Test {
 protected:
  SavedReplicasTest() {
    std::string pattern = testing::TempDir() + "kindred-saved-XXXXXX";
    EXPECT_NE(::mkdtemp(pattern.data()), nullptr);
    root_ = pattern;
    plugins::OpenOptions options;
    options.dir = root_;
    plugins::OpenedEngine opened = plugins::lmdb::lmdb_engine_factory().open(options);
    EXPECT_TRUE(opened.status.ok()) << opened.status.text();
    engine_ = std::move(opened.engine);
  }
  ~SavedReplicasTest() override {
    engine_.reset();
    std::filesystem::remove_all(root_);
  }

  /// Saves the replicas of even partitions. Each has an expired key count equal to its partition
  /// number.
  void save(uint64_t id) {
    const plugins::Status status =
        storage::save_replicas(*engine_, {id, kSavedPartitions, 3},
                               [](uint16_t partition) -> std::optional<entropy::SavedReplica> {
                                 if (partition % 2 != 0) {
                                   return std::nullopt;
                                 }
                                 entropy::SavedReplica copy;
                                 copy.keys = partition;
                                 copy.leaves.resize(partition == 0 ? 0 : 64);
                                 copy.count.written = partition;
                                 copy.count.by_siblings[1] = partition;
                                 copy.count.by_clock[1] = partition;
                                 return copy;
                               });
    EXPECT_TRUE(status.ok()) << status.text();
  }
  bool has_copy(const record::ShutdownMarker& mark, uint16_t partition) {
    entropy::SavedReplica copy;
    return storage::load_saved_replica(*engine_, mark, partition, &copy) && copy.keys == partition;
  }
  std::optional<record::ShutdownMarker> take() {
    const storage::TakenShutdownMarker taken = storage::take_shutdown_marker(*engine_);
    EXPECT_TRUE(taken.status.ok()) << taken.status.text();
    return taken.mark;
  }

  std::string root_;
  std::unique_ptr<plugins::Engine> engine_;
};

TEST_F(SavedReplicasTest, SavedDataRemainsUntilDropped) {
  EXPECT_FALSE(take());
  save(7);
  const std::optional<record::ShutdownMarker> mark = take();
  ASSERT_TRUE(mark);
  EXPECT_EQ(*mark, (record::ShutdownMarker{7, kSavedPartitions, 3}));
  for (uint16_t partition = 0; partition < kSavedPartitions; ++partition) {
    EXPECT_EQ(has_copy(*mark, partition), partition % 2 == 0) << partition;
  }
  ASSERT_TRUE(storage::drop_saved_replicas(*engine_).ok());
  EXPECT_FALSE(has_copy(*mark, 2));
}

// After a crash the saved summaries would lack the writes made since startup, so they must not be
// reused.
TEST_F(SavedReplicasTest, AMarkIsValidForOneStartup) {
  save(7);
  EXPECT_TRUE(take());
  EXPECT_FALSE(take());
}

// Replica summaries from an earlier save are ignored under a later save's mark.
TEST_F(SavedReplicasTest, ReplicasOfAnotherSaveAreNotTaken) {
  save(7);
  const std::optional<record::ShutdownMarker> mark = take();
  ASSERT_TRUE(mark);
  record::ShutdownMarker other = *mark;
  other.id = 8;
  EXPECT_TRUE(has_copy(*mark, 4));
  EXPECT_FALSE(has_copy(other, 4));
}

TEST_F(SavedReplicasTest, ACorruptMarkIsDiscarded) {
  save(7);
  std::string bytes;
  ASSERT_TRUE(engine_->get(record::shutdown_marker_key(), &bytes).ok());
  bytes[3] = static_cast<char>(bytes[3] ^ 1);
  plugins::WriteBatch batch;
  batch.put(record::shutdown_marker_key(), bytes);
  ASSERT_TRUE(engine_->apply(batch, plugins::Durability::kAsync).ok());
  EXPECT_FALSE(take());
  EXPECT_TRUE(engine_->get(record::shutdown_marker_key(), &bytes).not_found());
}

TEST_F(SavedReplicasTest, OnlyUnderTheSameRingSizeAndFlush) {
  membership::ClusterConfig cluster_config;
  cluster_config.flush_stamp = 3;
  cluster_config.ring = Ring::make(2, 1, 1, {1, 1}).value();
  EXPECT_TRUE(storage::fits({1, 2, 3}, cluster_config));
  EXPECT_FALSE(storage::fits({1, 2, 4}, cluster_config));
  EXPECT_FALSE(storage::fits({1, 4, 3}, cluster_config));
}

// Saving requires an engine that has no other writers and whose deletions are durable.
TEST_F(SavedReplicasTest, RequiresAnExclusiveEngineThatSyncs) {
  EXPECT_TRUE(storage::can_save_replicas(engine_->capabilities()));
  plugins::Capabilities capabilities = engine_->capabilities();
  capabilities.can_sync = false;  // This resembles the redis engine, which others can write to.
  EXPECT_FALSE(storage::can_save_replicas(capabilities));
  capabilities = engine_->capabilities();
  capabilities.thread_bound = true;
  EXPECT_FALSE(storage::can_save_replicas(capabilities));
}

}  // namespace
}  // namespace kindred
