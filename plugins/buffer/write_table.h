// An in-memory table of buffered writes, sorted by key.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "plugins/api/write_batch.h"

namespace kindred::plugins::buffer {

// The latest write to a key, which is either a value or a deletion. Copies share a
// reference-counted buffer and may be passed between threads.
class BufferedValue {
 public:
  BufferedValue() noexcept = default;  // Represents a deletion.
  explicit BufferedValue(std::string_view value);
  BufferedValue(const BufferedValue& other) noexcept : block_(other.block_), size_(other.size_) {
    if (block_ != nullptr) {
      block_->owners.fetch_add(1, std::memory_order_relaxed);
    }
  }
  BufferedValue(BufferedValue&& other) noexcept
      : block_(std::exchange(other.block_, nullptr)), size_(std::exchange(other.size_, 0)) {}
  BufferedValue& operator=(BufferedValue other) noexcept {
    std::swap(block_, other.block_);
    std::swap(size_, other.size_);
    return *this;
  }
  ~BufferedValue() {
    if (block_ != nullptr && block_->owners.fetch_sub(1, std::memory_order_acq_rel) == 1) {
      free(block_);
    }
  }

  bool is_removed() const { return block_ == nullptr; }
  std::string_view value() const { return {block_ != nullptr ? block_->bytes() : nullptr, size_}; }

  // Returns the memory range of the reference count and the value, for prefetching, without
  // accessing it.
  std::span<const char> block() const {
    return {reinterpret_cast<const char*>(block_), block_ != nullptr ? sizeof(Block) + size_ : 0};
  }
  // Returns the capacity of the buffer in bytes.
  std::size_t capacity() const { return block_ != nullptr ? block_->capacity : 0; }
  // Returns true if `value` fits in the buffer and uses at least half of it.
  bool can_hold(std::string_view value) const {
    return block_ != nullptr && value.size() <= block_->capacity &&
           value.size() >= block_->capacity / 2;
  }
  // Overwrites the value in place, or returns false if the buffer is shared. No thread may copy
  // this object during the call.
  bool overwrite(std::string_view value);

 private:
  struct Block {
    char* bytes() { return reinterpret_cast<char*>(this + 1); }  // The value follows this header.
    std::atomic<std::uint32_t> owners{1};
    const std::size_t capacity;
  };
  static void free(Block* block) noexcept;

  Block* block_ = nullptr;
  std::size_t size_ = 0;
};

// Maps each key to its latest write. The caller provides locking, which prepare() does not need.
// Lookups use a hash table and take three cache misses (slot, item, value), which prefetching
// overlaps across a pipeline. Ordered access uses a two-level tree with up to kLeafKeys keys per
// leaf, which changes only when a key is added.
class WriteTable {
 public:
  WriteTable() = default;
  WriteTable(const WriteTable&) = delete;
  WriteTable& operator=(const WriteTable&) = delete;

  // Holds the slow part of applying a batch: the key lookups and the allocations. The single writer
  // calls prepare() concurrently with readers, and then apply() under the lock. Afterwards this
  // object holds the replaced values, so they can be freed outside the lock.
  class Prepared;
  void prepare(const WriteBatch& batch, Prepared* prepared) const;
  void apply(const WriteBatch& batch, Prepared* prepared);
  void apply(const WriteBatch& batch);
  // Returns the latest write to `key`, or null. The pointer is valid until the next apply().
  const BufferedValue* find(std::string_view key) const;

  /// The number of keys that are prefetched together. It is about the number of cache misses that a
  /// CPU can have in flight.
  static constexpr std::size_t kPrefetchBatchSize = 16;
  // A group of keys to prefetch from several tables in succession.
  class PrefetchKeys {
   public:
    // Removes up to kPrefetchBatchSize keys from the front of `keys`.
    explicit PrefetchKeys(std::span<const std::string_view>* keys);
    bool empty() const { return count_ == 0; }

   private:
    friend class WriteTable;
    std::size_t count_;
    std::uint32_t hashes_[kPrefetchBatchSize];
  };
  // Prefetches the memory that find() will access. Keys that are not in this table remain in
  // `wanted`.
  void prefetch(PrefetchKeys* wanted) const;

  struct Entry {
    std::string_view key;  // Valid for the lifetime of the table.
    const BufferedValue* written = nullptr;
  };
  // Returns the first entry >= `key`, or > `key` if `is_exclusive` is set. If there is none,
  // `written` is null.
  Entry first(std::string_view key, bool is_exclusive) const;

  bool empty() const { return size_ == 0; }
  std::size_t size() const { return size_; }
  // Returns the approximate memory use.
  std::size_t bytes() const { return bytes_; }

 private:
  static constexpr std::size_t kLeafKeys = 64;

  struct Key {
    explicit Key(std::string_view key);
    std::uint64_t head = 0;  // The first eight bytes of the key as a big-endian number.
    std::string_view bytes;
  };
  // A table entry. The key's bytes follow it in the same allocation.
  class Item {
   public:
    struct Free {
      void operator()(Item* item) const noexcept;
    };
    using Owner = std::unique_ptr<Item, Free>;
    static Owner make(std::string_view key);
    std::string_view key() const { return {reinterpret_cast<const char*>(this + 1), key_size_}; }

    BufferedValue written;

   private:
    explicit Item(std::size_t key_size) : key_size_(key_size) {}
    const std::size_t key_size_;
  };
  struct Slot {
    std::uint32_t hash = 0;
    Item* item = nullptr;  // Null if the slot is free.
  };
  /// An open-addressing hash table. Its size is a power of two, and at least a third of it is free.
  using Slots = std::vector<Slot>;
  struct Leaf {
    std::size_t count = 0;
    std::uint64_t heads[kLeafKeys];
    Item::Owner items[kLeafKeys];
  };
  struct LeafPosition {
    std::size_t leaf = 0;
    std::size_t index = 0;
  };

  // Returns the position of the first item >= `key`. If that item starts a leaf, the position may
  // be one past the end of the previous leaf.
  LeafPosition lower_bound(const Key& key) const;
  const Item* at(const LeafPosition& position) const;
  static std::uint32_t hash_of(std::string_view key);
  static void add_slot(const Slot& entry, Slots* slots);
  // Returns the item for `key`, or null.
  Item* look_up(std::string_view key, std::uint32_t hash) const;
  // Prefetches up to kPrefetchBatchSize keys. Returns the number that are not in the table, and
  // writes their hashes to `absent` unless it is null.
  std::size_t prefetch_hashes(std::span<const std::uint32_t> hashes, std::uint32_t* absent) const;
  Item& insert(std::string_view key, std::uint32_t hash);
  void split(std::size_t leaf);

  std::vector<std::unique_ptr<Leaf>> leaves_;
  std::vector<Key> first_keys_;  // The first key of each leaf.
  Slots slots_ = Slots(64);
  std::size_t size_ = 0;
  std::size_t bytes_ = 0;
};

class WriteTable::Prepared {
 public:
  void clear() {
    writes_.clear();
    Slots().swap(slots_);
  }

 private:
  friend class WriteTable;
  struct Write {
    Item* item = nullptr;  // The existing item, or null for a new key.
    std::uint32_t hash = 0;
    bool fits = false;      // True if the new value fits in the old value's buffer.
    BufferedValue written;  // The newly allocated value, unless `fits` is set.
  };
  std::vector<Write> writes_;
  Slots slots_;  // A larger hash table, if the new keys require one.
};

}  // namespace kindred::plugins::buffer
