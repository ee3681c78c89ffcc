// A list of puts and deletes that an engine applies atomically.
#pragma once

#include <cstddef>
#include <cstdint>
#include <limits>
#include <string_view>
#include <vector>

namespace kindred::plugins {

// The batch copies keys and values into its own buffer, so the caller need not keep them alive.
// Reusing a batch with clear() avoids further allocations. Not thread-safe.
class WriteBatch {
 public:
  enum class Kind : std::uint8_t { kPut, kDelete };

  // One put or delete. Its views are valid until the batch is changed, cleared or destroyed.
  struct Operation {
    Kind kind;
    std::string_view key;
    std::string_view value;  // Empty for kDelete.
  };

  void put(std::string_view key, std::string_view value) { add(Kind::kPut, key, value); }
  // Like put(), but does not copy `value`, which must stay valid while the batch is in use. An
  // in-memory engine can then share its buffer; see OpenOptions::keep_value.
  void put_borrowed(std::string_view key, std::string_view value) {
    add(Kind::kPut, key, value, /*borrows=*/true);
  }
  // Adds a delete to the batch. It is not an error if the key does not exist.
  void remove(std::string_view key) { add(Kind::kDelete, key, {}); }

  // Removes all operations but keeps the allocated memory for reuse.
  void clear() {
    arena_.clear();
    borrowed_bytes_ = 0;
    operations_.clear();
    well_formed_ = true;
  }

  std::size_t size() const { return operations_.size(); }
  bool empty() const { return operations_.empty(); }
  // Returns the total size of all keys and values in the batch.
  std::size_t payload_bytes() const { return arena_.size() + borrowed_bytes_; }
  // Returns false if a key was empty, or a key or value was 4 GiB or larger. Engines reject the
  // entire batch in that case.
  bool well_formed() const { return well_formed_; }

  // Returns operations in the order they were added. The last operation on a key wins.
  Operation operator[](std::size_t index) const {
    const Slot& slot = operations_[index];
    const char* key = arena_.data() + slot.offset;
    const char* value = slot.borrowed != nullptr ? slot.borrowed : key + slot.key_size;
    return {slot.kind, {key, slot.key_size}, {value, slot.value_size}};
  }

  class Iterator {
   public:
    Iterator(const WriteBatch* batch, std::size_t index) : batch_(batch), index_(index) {}
    Operation operator*() const { return (*batch_)[index_]; }
    Iterator& operator++() {
      ++index_;
      return *this;
    }
    bool operator==(const Iterator& other) const { return index_ == other.index_; }

   private:
    const WriteBatch* batch_;
    std::size_t index_;
  };
  Iterator begin() const { return {this, 0}; }
  Iterator end() const { return {this, operations_.size()}; }

 private:
  struct Slot {
    std::size_t offset;
    std::uint32_t key_size;
    std::uint32_t value_size;
    Kind kind;
    const char* borrowed;  // The value, or null if it follows the key in the arena.
  };

  void add(Kind kind, std::string_view key, std::string_view value, bool borrows = false) {
    constexpr std::size_t kSizeMax = std::numeric_limits<std::uint32_t>::max();
    if (key.empty() || key.size() > kSizeMax || value.size() > kSizeMax) {
      well_formed_ = false;
      return;
    }
    operations_.push_back({arena_.size(), static_cast<std::uint32_t>(key.size()),
                           static_cast<std::uint32_t>(value.size()), kind,
                           borrows ? value.data() : nullptr});
    arena_.insert(arena_.end(), key.begin(), key.end());
    if (borrows) {
      borrowed_bytes_ += value.size();
    } else {
      arena_.insert(arena_.end(), value.begin(), value.end());
    }
  }

  std::vector<char> arena_;
  std::vector<Slot> operations_;
  std::size_t borrowed_bytes_ = 0;
  bool well_formed_ = true;
};

}  // namespace kindred::plugins
