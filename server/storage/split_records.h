#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "plugins/api/engine.h"
#include "protocol/record/collection_record.h"
#include "replication/causal/state.h"

namespace kindred {

/// An engine wrapper that splits each large collection into a head record and one record per
/// element. Readers still get a consistent, complete record. A put under a change_key() updates the
/// collection incrementally.
/// Elements of deleted collections are removed gradually, by later writes and by sweep(). The
/// wrapped engine's capabilities are unchanged.
class SplitRecords final : public plugins::Engine {
 public:
  /// Wraps `engine` and indexes its split collections, reading the head of each.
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
  plugins::Status checkpoint(const std::string& dir) override { return engine_->checkpoint(dir); }
  plugins::Status close() override { return engine_->close(); }

  /// Like get(), but does not assemble a collection with kHugeElements or more. It sets
  /// `*huge_elements` to the element count of such a collection, and to 0 otherwise.
  plugins::Status get_unless_huge(std::string_view key, std::string* value,
                                  uint64_t* huge_elements);
  /// Like get(), but decodes a split collection into `*state`, which owns its values. `*state` is
  /// left unchanged if the record is not split or is corrupt.
  plugins::Status get_state(std::string_view key, std::string* value, State* state);
  /// Like scan(), but returns the placeholder `kRecordOmitted` for collections with kHugeElements
  /// or more.
  plugins::Status scan_without_huge(std::string_view begin, std::string_view end,
                                    plugins::ScanVisitor visitor) {
    return scan(begin, end, /*wants_huge=*/false, visitor);
  }

  /// Returns true if elements of deleted collections still await removal.
  bool has_garbage() const { return has_garbage_.load(std::memory_order_relaxed); }
  /// Removes up to `count_max` elements of one obsolete generation and returns their number, which
  /// is 0 if none can be removed now.
  size_t sweep(size_t count_max);

  /// Returns the number of records that are, or may be, split.
  size_t split_count() const { return split_count_.load(std::memory_order_relaxed); }

 private:
  /// The cached counters of a CollectionHead.
  struct Split {
    uint32_t generation = 0;
    uint64_t change = 0;
    uint64_t count = 0;
    uint64_t sum = 0;
  };
  /// A read that is assembling a collection. Concurrent writes save the elements that they remove
  /// here, which gives the read a snapshot.
  struct Reader {
    struct Removed {
      uint64_t change = 0;  // The number of the update that removed the element.
      std::string key;
      std::string value;
    };
    std::vector<Removed> removed;
  };
  /// The leftover elements of a collection that was deleted or rewritten.
  struct Garbage {
    std::string record_key;
    StoredKeyRange range;  // The part of the key range that has not been swept yet.
  };
  class BatchRewriter;

  explicit SplitRecords(std::unique_ptr<plugins::Engine> engine) : engine_(std::move(engine)) {}

  plugins::Status find_splits();
  /// Applies the batch and sets `written` to the number of engine operations that it expanded to.
  plugins::Status write(const plugins::WriteBatch& batch, plugins::Durability durability,
                        size_t* written);
  plugins::Status put_among_split(std::string_view key, std::string_view value,
                                  plugins::Durability durability);
  plugins::Status rewrite(const plugins::WriteBatch& batch, plugins::Durability durability,
                          size_t* written);
  plugins::Status assemble(std::string_view key, std::string* value);
  plugins::Status assemble_with(Reader& reader, std::string_view key, std::string* value,
                                State* state);
  plugins::Status scan(std::string_view begin, std::string_view end, bool wants_huge,
                       plugins::ScanVisitor visitor);

  // The following methods require mutex_ to be held.
  bool is_known(std::string_view record_key) const {
    return splits_.contains(record_key) || uncertain_.contains(record_key);
  }
  bool is_being_read(const std::string& record_key) const { return readers_.contains(record_key); }
  plugins::Status settle(const std::string& record_key);
  void count();

  const std::unique_ptr<plugins::Engine> engine_;
  std::atomic<size_t> split_count_{0};
  std::atomic<bool> has_garbage_{false};

  mutable std::mutex mutex_;  // Guards the members below. It is not held during engine writes.
  std::condition_variable written_;
  std::map<std::string, Split, std::less<>> splits_;  // The split collections, by engine key.
  /// Collections whose last write has an unknown outcome, with the generations that may exist on
  /// disk.
  std::map<std::string, std::vector<uint32_t>, std::less<>> uncertain_;
  uint32_t last_generation_ = 0;
  std::unordered_multimap<std::string, Reader*> readers_;  // The reads in progress, by engine key.
  /// The sequence number of the write in progress for each engine key.
  std::unordered_map<std::string, uint64_t> being_written_;
  uint64_t writes_ = 0;
  std::deque<Garbage> garbage_;
  bool is_sweeping_ = false;  // True while a thread is sweeping garbage_.front().
};

}  // namespace kindred
