#pragma once

#include <atomic>
#include <boost/smart_ptr/intrusive_ptr.hpp>
#include <cstdint>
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
/// What is kept free in front of a large value as it arrives, for the head of its record.
inline constexpr size_t kHeadRoomBytes = 1024;

/// A reference-counted block of bytes. The count is atomic, so a block may be released on another
/// thread than the one that made it; the bytes themselves are written once, before others read
/// them.
class ByteBlock {
 public:
  static boost::intrusive_ptr<ByteBlock> make(uint32_t size) {
    return boost::intrusive_ptr<ByteBlock>(new (allocate(nullptr, size)) ByteBlock(size));
  }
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
      throw std::bad_alloc();
    }
    return memory;
  }
  std::string& adopted() {
    return *std::launder(
        reinterpret_cast<std::string*>(reinterpret_cast<char*>(this) + kAdoptedAt));
  }
  void destroy();

  friend void intrusive_ptr_add_ref(ByteBlock* block) {
    block->references_.fetch_add(1, std::memory_order_relaxed);
  }
  friend void intrusive_ptr_release(ByteBlock* block) {
    if (block->references_.fetch_sub(1, std::memory_order_acq_rel) == 1) {
      block->destroy();
    }
  }

  std::atomic<uint32_t> references_{0};
  std::atomic<uint32_t> room_{0};  // so many of the first bytes are free
  uint32_t size_;
};

inline boost::intrusive_ptr<ByteBlock> ByteBlock::adopt(std::string&& bytes) {
  char* const memory = static_cast<char*>(allocate(nullptr, kAdoptedAt + sizeof(std::string)));
  new (memory + kAdoptedAt) std::string(std::move(bytes));
  return boost::intrusive_ptr<ByteBlock>(new (memory) ByteBlock(kAdopted));
}

inline void ByteBlock::grow(boost::intrusive_ptr<ByteBlock>* block, uint32_t size) {
  void* const memory = allocate(block->get(), size);
  block->detach();
  block->reset(new (memory) ByteBlock(size));
}

[[gnu::noinline]] inline void ByteBlock::destroy() {
  if (size_ == kAdopted) {
    std::destroy_at(&adopted());
  }
  std::free(this);
}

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

  static Value copied(std::string_view bytes) {
    Value value;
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

  /// Whether it is owned, and keeps little more memory alive than its own.
  bool fills_its_block() const { return owner_ != nullptr && owner_->size() <= 2 * bytes_.size(); }

  /// Whether `part` lies within these bytes.
  bool contains(std::string_view part) const {
    return std::less_equal()(bytes_.data(), part.data()) &&
           std::less_equal()(part.data() + part.size(), bytes_.data() + bytes_.size());
  }
  /// `part` must lie within these bytes.
  Value slice(std::string_view part) const { return shared(owner_, part); }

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
