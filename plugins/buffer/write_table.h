// Writes in memory, in byte order.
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

// What was written of a key last: a value, or that it was removed. Cheap to copy; copies share
// their bytes, which may go from thread to thread.
class Written {
 public:
  Written() noexcept = default;  // removed
  explicit Written(std::string_view value);
  Written(const Written& other) noexcept : block_(other.block_), size_(other.size_) {
    if (block_ != nullptr) {
      block_->owners.fetch_add(1, std::memory_order_relaxed);
    }
  }
  Written(Written&& other) noexcept
      : block_(std::exchange(other.block_, nullptr)), size_(std::exchange(other.size_, 0)) {}
  Written& operator=(Written other) noexcept {
    std::swap(block_, other.block_);
    std::swap(size_, other.size_);
    return *this;
  }
  ~Written() {
    if (block_ != nullptr && block_->owners.fetch_sub(1, std::memory_order_acq_rel) == 1) {
      free(block_);
    }
  }

  bool is_removed() const { return block_ == nullptr; }
  std::string_view value() const { return {block_ != nullptr ? block_->bytes() : nullptr, size_}; }

  // What a reader touches: the count of owners and the value. None of it is read here.
  std::span<const char> block() const {
    return {reinterpret_cast<const char*>(block_), block_ != nullptr ? sizeof(Block) + size_ : 0};
  }
  // What it takes of memory for bytes.
  std::size_t room() const { return block_ != nullptr ? block_->room : 0; }
  // Whether a value may take the place of this one's.
  bool has_room_for(std::string_view value) const {
    return block_ != nullptr && value.size() <= block_->room && value.size() >= block_->room / 2;
  }
  // Puts it there; false, and nothing changes, where others own the bytes too. Nobody may copy this
  // meanwhile.
  bool overwrite(std::string_view value);

 private:
  struct Block {
    char* bytes() { return reinterpret_cast<char*>(this + 1); }  // they lie behind it
    std::atomic<std::uint32_t> owners{1};
    const std::size_t room;
  };
  static void free(Block* block) noexcept;

  Block* block_ = nullptr;
  std::size_t size_ = 0;
};

// The last write of each key. Whoever uses it locks, but for prepare().
//
// Keys are found through a hash table, in three misses of the cache (slot, item, value), which
// those of a pipeline's keys overlap. For their order there is a tree of two levels, leaves of up
// to kLeafKeys keys, that is changed by new keys alone.
class WriteTable {
 public:
  WriteTable() = default;
  WriteTable(const WriteTable&) = delete;
  WriteTable& operator=(const WriteTable&) = delete;

  // What a batch takes of time, done before apply(): finding the keys that are there, and memory
  // for values that don't fit where the old ones are. For the one who writes, beside any who read.
  // Afterwards it has what was replaced, so that this is freed behind the lock too.
  class Prepared;
  void prepare(const WriteBatch& batch, Prepared* prepared) const;
  void apply(const WriteBatch& batch, Prepared* prepared);
  void apply(const WriteBatch& batch);
  // Null where nothing was written of the key. Good until the next apply().
  const Written* find(std::string_view key) const;

  static constexpr std::size_t kNearAtOnce = 16;  // as many misses as a processor has under way
  // Keys that will soon be looked for, in one table after the other.
  class Wanted {
   public:
    // Takes kNearAtOnce off the front of `keys`, or all.
    explicit Wanted(std::span<const std::string_view>* keys);
    bool empty() const { return count_ == 0; }

   private:
    friend class WriteTable;
    std::size_t count_;
    std::uint32_t hashes_[kNearAtOnce];
  };
  // Brings what find() will look at near. The keys that are not here stay wanted.
  void prefetch(Wanted* wanted) const;

  struct Entry {
    std::string_view key;  // good as long as the table
    const Written* written = nullptr;
  };
  // The first at or behind `key`, or strictly behind it; without a `written` where there is none.
  Entry first(std::string_view key, bool is_behind) const;

  bool empty() const { return size_ == 0; }
  std::size_t size() const { return size_; }
  // About what it takes.
  std::size_t bytes() const { return bytes_; }

 private:
  static constexpr std::size_t kLeafKeys = 64;

  struct Key {
    explicit Key(std::string_view key);
    std::uint64_t head = 0;  // the first eight bytes as a number
    std::string_view bytes;
  };
  // Its key's bytes lie behind it, in the same block.
  class Item {
   public:
    struct Free {
      void operator()(Item* item) const noexcept;
    };
    using Owner = std::unique_ptr<Item, Free>;
    static Owner make(std::string_view key);
    std::string_view key() const { return {reinterpret_cast<const char*>(this + 1), key_size_}; }

    Written written;

   private:
    explicit Item(std::size_t key_size) : key_size_(key_size) {}
    const std::size_t key_size_;
  };
  struct Slot {
    std::uint32_t hash = 0;
    Item* item = nullptr;  // null: free
  };
  using Slots = std::vector<Slot>;  // a power of two, at least a third of them free
  struct Leaf {
    std::size_t count = 0;
    std::uint64_t heads[kLeafKeys];
    Item::Owner items[kLeafKeys];
  };
  struct Place {
    std::size_t leaf = 0;
    std::size_t index = 0;
  };

  // The first that is not in front of the key; behind the last of a leaf where that is the next
  // one's first.
  Place lower_bound(const Key& key) const;
  const Item* at(const Place& place) const;
  static std::uint32_t hash_of(std::string_view key);
  static void enter(const Slot& entry, Slots* slots);
  // Null where there is none.
  Item* look_up(std::string_view key, std::uint32_t hash) const;
  // Of up to kNearAtOnce keys. Returns how many are not here; `absent` gets them, unless it is
  // null.
  std::size_t bring_near(std::span<const std::uint32_t> hashes, std::uint32_t* absent) const;
  Item& insert(std::string_view key, std::uint32_t hash);
  void split(std::size_t leaf);

  std::vector<std::unique_ptr<Leaf>> leaves_;
  std::vector<Key> first_keys_;  // of each leaf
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
    Item* item = nullptr;  // null: a new key
    std::uint32_t hash = 0;
    bool fits = false;  // where the old value is
    Written written;    // unless it fits
  };
  std::vector<Write> writes_;
  Slots slots_;  // more of them, where new keys need it
};

}  // namespace kindred::plugins::buffer
