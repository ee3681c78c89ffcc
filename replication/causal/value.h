#pragma once

#include <atomic>
#include <boost/smart_ptr/intrusive_ptr.hpp>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <functional>
#include <memory>
#include <new>
#include <string>
#include <string_view>
#include <utility>

namespace kindred {

/// From here on a value is worth not being copied (docs/design/large-values.md).
inline constexpr size_t kLargeValueBytes = size_t{256} << 10;
/// From here on a copy would hold others up, so another thread makes it.
inline constexpr size_t kAsideBytesMin = size_t{4} << 20;
/// What is kept free in front of a large value as it arrives, for the head of its record.
inline constexpr size_t kHeadRoomBytes = 1024;

/// A reference-counted block of bytes. The count is atomic, so a block may be released on another
/// thread than the one that made it; the bytes themselves are written once, before others read
/// them. So a view of a large one can be traced back to it and kept, in place of a copy.
class ByteBlock {
 public:
  static boost::intrusive_ptr<ByteBlock> make(uint32_t size) {
    return begin_life(allocate(nullptr, size), size);
  }
  /// The large block that the bytes lie in; null where they lie in none.
  static boost::intrusive_ptr<ByteBlock> holding(std::string_view bytes);
  /// Takes over the string's memory.
  static boost::intrusive_ptr<ByteBlock> adopt(std::string&& bytes);
  /// Of a block from make() that nobody else holds. Its bytes stay; they may move, which the
  /// allocator does without copying where they are many.
  static void grow(boost::intrusive_ptr<ByteBlock>* block, uint32_t size);

  char* data() { return size_ == kAdopted ? adopted().data() : reinterpret_cast<char*>(this + 1); }
  size_t size() { return size_ == kAdopted ? adopted().size() : size_; }

 private:
  friend class Value;
  static constexpr uint32_t kAdopted = UINT32_MAX;
  static constexpr size_t kAdoptedAt = 16;

  explicit ByteBlock(uint32_t size) : size_(size) {}

  static void* allocate(void* before, size_t size) {
    const size_t bytes = sizeof(ByteBlock) + size;
    void* memory = before == nullptr ? std::malloc(bytes) : std::realloc(before, bytes);
    if (memory == nullptr) {
      std::fputs("out of memory\n", stderr);
      std::abort();
    }
    return memory;
  }
  std::string& adopted() {
    return *std::launder(
        reinterpret_cast<std::string*>(reinterpret_cast<char*>(this) + kAdoptedAt));
  }
  static boost::intrusive_ptr<ByteBlock> begin_life(void* memory, uint32_t size) {
    boost::intrusive_ptr<ByteBlock> block(new (memory) ByteBlock(size));
    if (block->is_large()) [[unlikely]] {
      block->list();
    }
    return block;
  }
  bool is_large() { return size() >= kLargeValueBytes; }
  void list();
  void unlist();
  void release();
  void destroy();

  friend void intrusive_ptr_add_ref(ByteBlock* block) {
    block->references_.fetch_add(1, std::memory_order_relaxed);
  }
  friend void intrusive_ptr_release(ByteBlock* block) { block->release(); }

  std::atomic<uint32_t> references_{0};
  std::atomic<uint32_t> room_{0};  // so many of the first bytes are free
  uint32_t size_;
};

/// Bytes of a value. Either owned (shares a ByteBlock) or borrowed: a borrowed value is a view of
/// somebody's buffer and is good only until the step that made it ends. Whoever keeps a value past
/// its step calls own().
class Value {
 public:
  Value() = default;

  static Value borrowed(std::string_view bytes) {
    Value value;
    value.bytes_ = bytes;
    return value;
  }

  /// A slice of `owner`; `bytes` must lie inside it.
  static Value shared(boost::intrusive_ptr<ByteBlock> owner, std::string_view bytes) {
    Value value;
    value.bytes_ = bytes;
    value.owner_ = std::move(owner);
    return value;
  }

  /// The same, where nobody reads what lies before `bytes` in `owner` any more: see widened().
  static Value with_room(boost::intrusive_ptr<ByteBlock> owner, std::string_view bytes) {
    owner->room_.store(static_cast<uint32_t>(bytes.data() - owner->data()),
                       std::memory_order_relaxed);
    return shared(std::move(owner), bytes);
  }

  static Value adopted(std::string&& bytes) {
    boost::intrusive_ptr<ByteBlock> owner = ByteBlock::adopt(std::move(bytes));
    const std::string_view all(owner->data(), owner->size());
    return shared(std::move(owner), all);
  }

  /// Owned where the bytes are large and lie in a block, else borrowed.
  static Value traced(std::string_view bytes) {
    return bytes.size() < kLargeValueBytes ? borrowed(bytes)
                                           : shared(ByteBlock::holding(bytes), bytes);
  }

  /// Owned, and copied only where traced() finds no block. May keep much more alive than itself:
  /// for what is kept as long as a request lasts.
  static Value kept(std::string_view bytes);

  /// Owned: of a string that is not needed any more.
  static Value taken(std::string&& bytes) {
    return bytes.size() < kLargeValueBytes ? copied(bytes) : adopted(std::move(bytes));
  }

  /// Owned. Large bytes that fill their block share it, which nobody can tell from a copy.
  static Value copied(std::string_view bytes) {
    Value value;
    if (bytes.size() >= kLargeValueBytes) [[unlikely]] {
      value = traced(bytes);
      if (value.fills_its_block()) {
        return value;
      }
    }
    if (!bytes.empty()) {
      value.owner_ = ByteBlock::make(static_cast<uint32_t>(bytes.size()));
      std::memcpy(value.owner_->data(), bytes.data(), bytes.size());
      value.bytes_ = {value.owner_->data(), bytes.size()};
    }
    return value;
  }

  std::string_view bytes() const { return bytes_; }
  size_t size() const { return bytes_.size(); }
  bool is_owned() const { return owner_ != nullptr || bytes_.empty(); }

  /// Whether it is owned, and keeps no more than a few times its own memory alive.
  bool fills_its_block() const { return owner_ != nullptr && owner_->size() <= 4 * bytes_.size(); }
  /// The memory that it keeps alive.
  size_t block_bytes() const { return owner_ == nullptr ? 0 : owner_->size(); }
  bool shares_block_with(const Value& other) const { return owner_ == other.owner_; }

  /// Whether `part` lies within these bytes.
  bool contains(std::string_view part) const {
    return std::less_equal()(bytes_.data(), part.data()) &&
           std::less_equal()(part.data() + part.size(), bytes_.data() + bytes_.size());
  }
  /// `part` must lie within these bytes.
  Value slice(std::string_view part) const { return shared(owner_, part); }

  /// Whether widened() would find so much room, as of now.
  bool has_room(size_t size) const {
    const size_t room = owner_ == nullptr ? 0 : owner_->room_.load(std::memory_order_relaxed);
    return room != 0 && room >= size && bytes_.data() == owner_->data() + room;
  }
  /// These bytes with `size` more in front of them, at `*front`, which the caller fills before
  /// others read the result. Empty where there is no such room: only the first who asks gets it.
  /// Any thread.
  [[nodiscard]] Value widened(size_t size, char** front) const {
    if (owner_ == nullptr) {
      return {};
    }
    auto room = static_cast<uint32_t>(bytes_.data() - owner_->data());
    if (room < size || !owner_->room_.compare_exchange_strong(room, 0)) {
      return {};
    }
    *front = owner_->data() + room - size;
    return shared(owner_, {*front, size + bytes_.size()});
  }

  /// Copies the bytes if they are only borrowed.
  void own() {
    if (!is_owned()) {
      *this = copied(bytes_);
    }
  }

  friend bool operator==(const Value& a, const Value& b) { return a.bytes_ == b.bytes_; }

 private:
  std::string_view bytes_;
  boost::intrusive_ptr<ByteBlock> owner_;
};

}  // namespace kindred
