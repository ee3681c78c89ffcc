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

/// Stands before an engine and keeps the records of large collections in parts: a head, and a
/// record an element. Whoever uses it reads full records all the same, each as it was at one
/// moment. What is put under a change_key() changes such a record, and writes no more than that. Of
/// a record that is gone the elements go little by little: with later writes, and by sweep(). The
/// engine's capabilities stay.
class SplitRecords final : public plugins::Engine {
 public:
  /// Looks up which records are in parts: one read for each of them.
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

  /// As get(), but a huge record (kHugeElements) is not assembled: `*huge_elements` tells of how
  /// many it is, and is 0 for all others.
  plugins::Status get_unless_huge(std::string_view key, std::string* value,
                                  uint64_t* huge_elements);
  /// As get(), but a record in parts comes as `*state`, which owns its values. That is never
  /// written for any other, and where it is damaged.
  plugins::Status get_state(std::string_view key, std::string* value, State* state);
  /// As scan(), with kRecordLeftOut in place of huge records.
  plugins::Status scan_without_huge(std::string_view begin, std::string_view end,
                                    plugins::ScanVisitor visitor) {
    return scan(begin, end, /*wants_huge=*/false, visitor);
  }

  /// Whether elements of records that are gone still take room.
  bool has_garbage() const { return has_garbage_.load(std::memory_order_relaxed); }
  /// Removes some elements of one life that is over, and tells how many. 0 where nothing can be
  /// removed now.
  size_t sweep(size_t count_max);

  /// Records in parts, or about to be.
  size_t split_count() const { return split_count_.load(std::memory_order_relaxed); }

 private:
  /// What the head of a record says.
  struct Split {
    uint32_t life = 0;
    uint64_t change = 0;
    uint64_t count = 0;
    uint64_t sum = 0;
  };
  /// Assembles a record. What is taken away meanwhile is kept for it.
  struct Reader {
    struct Removed {
      uint64_t change = 0;  // which took it away
      std::string key;
      std::string value;
    };
    std::vector<Removed> removed;
  };
  /// Elements of a record that is not in parts any more, or has others.
  struct Garbage {
    std::string record_key;
    StoredKeyRange range;  // begins where the next ones are
  };
  class Rewriting;

  explicit SplitRecords(std::unique_ptr<plugins::Engine> engine) : engine_(std::move(engine)) {}

  plugins::Status find_splits();
  /// `written`: how many records of the engine the batch came to.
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

  // Under the lock.
  bool is_known(std::string_view record_key) const {
    return splits_.contains(record_key) || unsure_.contains(record_key);
  }
  bool is_being_read(const std::string& record_key) const { return readers_.contains(record_key); }
  plugins::Status settle(const std::string& record_key);
  void count();

  const std::unique_ptr<plugins::Engine> engine_;
  std::atomic<size_t> split_count_{0};
  std::atomic<bool> has_garbage_{false};

  mutable std::mutex mutex_;  // of all below; not held while the engine is written to
  std::condition_variable written_;
  std::map<std::string, Split, std::less<>> splits_;  // by the key of the record
  /// Records of which nobody knows whether the last write of them came through, and the lives that
  /// they may have.
  std::map<std::string, std::vector<uint32_t>, std::less<>> unsure_;
  uint32_t last_life_ = 0;
  std::unordered_multimap<std::string, Reader*> readers_;    // by the key of the record
  std::unordered_map<std::string, uint64_t> being_written_;  // the same; by which write
  uint64_t writes_ = 0;
  std::deque<Garbage> garbage_;
  bool is_sweeping_ = false;  // the first of it
};

}  // namespace kindred
