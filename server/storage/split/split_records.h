#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "plugins/api/engine.h"
#include "replication/causal/state.h"
#include "server/storage/split/split_index.h"

namespace kindred::storage {

/// An engine wrapper that splits each large collection into a head record, which holds its
/// metadata, and one record per element. Readers still get a single consistent record. Writing to
/// the special key from change_key() updates a collection incrementally. Elements of deleted
/// collections are removed gradually, by later writes and by sweep(). The wrapped engine's
/// capabilities are unchanged.
class SplitRecords final : public plugins::Engine {
 public:
  /// Wraps `engine`, and reads the metadata of every collection that is stored as one record per
  /// element.
  [[nodiscard]] static plugins::OpenedEngine open(std::unique_ptr<plugins::Engine> engine);

  plugins::Capabilities capabilities() const override { return engine_->capabilities(); }
  plugins::Status get(std::string_view key, std::string* value) override;
  plugins::TryGet try_get(std::string_view key, plugins::PinnedValue* value) override;
  void prefetch(std::string_view key) override { engine_->prefetch(key); }
  void prefetch_all(std::span<const std::string_view> keys) override {
    engine_->prefetch_all(keys);
  }
  plugins::Status apply(const plugins::WriteBatch& batch, plugins::Durability durability) override;
  plugins::Status put(std::string_view key, std::string_view value,
                      plugins::Durability durability) override;
  plugins::Status scan(std::string_view begin, std::string_view end,
                       plugins::ScanVisitor visitor) override {
    return scan(begin, end, /*wants_huge=*/true, visitor);
  }
  plugins::Status erase(std::string_view begin, std::string_view end) override;
  plugins::EngineStats stats() override { return engine_->stats(); }
  plugins::Status prepare_checkpoint() override { return engine_->prepare_checkpoint(); }
  plugins::Status checkpoint(const std::string& dir) override { return engine_->checkpoint(dir); }
  plugins::Status checkpoint_and_notify(const std::string& dir,
                                        const std::function<void()>& captured) override {
    return engine_->checkpoint_and_notify(dir, captured);
  }
  plugins::Status close() override { return engine_->close(); }

  /// Like get(), but does not read the elements of a collection that has at least kHugeElements of
  /// them. It sets `*huge_elements` to the element count of such a collection, and to 0 otherwise.
  plugins::Status get_unless_huge(std::string_view key, std::string* value,
                                  uint64_t* huge_elements);
  /// Like get(), but if the key is a collection stored as one record per element, decodes it into
  /// `*state`, which owns its values. `*state` is left unchanged for any other record, and for a
  /// corrupt collection.
  plugins::Status get_state(std::string_view key, std::string* value, State* state);
  /// Like scan(), but does not read collections with at least kHugeElements elements. The visitor
  /// receives the marker `kRecordOmitted` as their value.
  plugins::Status scan_without_huge(std::string_view begin, std::string_view end,
                                    plugins::ScanVisitor visitor) {
    return scan(begin, end, /*wants_huge=*/false, visitor);
  }

  /// Returns true if elements of deleted collections still await removal.
  bool has_garbage() const { return has_garbage_.load(std::memory_order_relaxed); }
  /// Removes up to `count_max` leftover elements of one deleted or rewritten collection. Returns
  /// the number removed, which is 0 if none can be removed now.
  size_t sweep(size_t count_max);

  /// Returns the number of collections stored as one record per element, including those whose
  /// state is unknown after a failed write.
  size_t split_count() const { return split_count_.load(std::memory_order_relaxed); }

 private:
  explicit SplitRecords(std::unique_ptr<plugins::Engine> engine) : engine_(std::move(engine)) {}

  plugins::Status find_splits();
  /// Applies the batch and sets `written` to the number of engine operations that it expanded to.
  plugins::Status write(const plugins::WriteBatch& batch, plugins::Durability durability,
                        size_t* written);
  plugins::Status rewrite(const plugins::WriteBatch& batch, plugins::Durability durability,
                          size_t* written);
  plugins::Status assemble(std::string_view key, std::string* value);
  plugins::Status assemble_with(SplitIndex::Reader& reader, std::string_view key,
                                std::string* value, State* state);
  plugins::Status scan(std::string_view begin, std::string_view end, bool wants_huge,
                       plugins::ScanVisitor visitor);

  /// Copies the sizes of `index_` into the atomics that are read without a lock. Requires mutex_.
  void publish_counts();

  const std::unique_ptr<plugins::Engine> engine_;
  std::atomic<size_t> split_count_{0};
  std::atomic<bool> has_garbage_{false};

  mutable std::mutex mutex_;  // Guards the members below. It is not held during engine writes.
  std::condition_variable written_;
  /// The sequence number of the write in progress for each engine key.
  std::unordered_map<std::string, uint64_t> being_written_;
  uint64_t writes_ = 0;
  SplitIndex index_;
  bool is_sweeping_ = false;  // True while a thread is removing leftover elements.
};

}  // namespace kindred::storage
