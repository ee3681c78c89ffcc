#pragma once

#include <atomic>
#include <boost/smart_ptr/intrusive_ptr.hpp>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <functional>
#include <new>
#include <string>
#include <string_view>
#include <utility>

namespace kindred {

/// Values of at least this size are shared instead of copied (docs/design/runtime.md).
inline constexpr size_t kLargeValueBytes = size_t{256} << 10;
/// Copying this many bytes would delay other requests, so a background thread does it.
inline constexpr size_t kBackgroundBytesMin = size_t{4} << 20;
/// The space reserved in front of an incoming large value, so that the record header can be added
/// without copying the value.
inline constexpr size_t kHeadRoomBytes = 1024;

/// A reference-counted block of bytes. The count is atomic, so any thread may release a block. The
/// bytes are written once, before they are shared. Code that has only a view into a large block can
/// look the block up and keep a reference instead of copying.
class ByteBlock {
 public:
  static boost::intrusive_ptr<ByteBlock> make(uint32_t size) {
    return begin_life(allocate(nullptr, size), size);
  }
  /// Returns the large block that contains `bytes`, or null if there is none.
  static boost::intrusive_ptr<ByteBlock> holding(std::string_view bytes);
  /// Returns a block that takes ownership of the string's memory, without copying it.
  static boost::intrusive_ptr<ByteBlock> adopt(std::string&& bytes);
  /// Enlarges an unshared block that was created by make(). The contents are preserved, but their
  /// address may change.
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
  std::atomic<uint32_t> headroom_{0};  // The number of unused bytes at the start of the block.
  uint32_t size_;
};

/// The bytes of a value, either owned or borrowed. An owned value holds a reference to a ByteBlock.
/// A borrowed value is a view of another buffer and is valid only until the current call into the
/// shard returns. Call own() to keep it longer.
class Value {
 public:
  Value() = default;

  static Value borrowed(std::string_view bytes) {
    Value value;
    value.bytes_ = bytes;
    return value;
  }

  /// Returns a value that refers to `bytes` and keeps `owner` alive. `bytes` must lie inside
  /// `owner`.
  static Value shared(boost::intrusive_ptr<ByteBlock> owner, std::string_view bytes) {
    Value value;
    value.bytes_ = bytes;
    value.owner_ = std::move(owner);
    return value;
  }

  /// Like shared(), but also marks the part of `owner` before `bytes` as unused, so that widened()
  /// may overwrite it.
  static Value with_room(boost::intrusive_ptr<ByteBlock> owner, std::string_view bytes) {
    owner->headroom_.store(static_cast<uint32_t>(bytes.data() - owner->data()),
                           std::memory_order_relaxed);
    return shared(std::move(owner), bytes);
  }

  static Value adopted(std::string&& bytes) {
    boost::intrusive_ptr<ByteBlock> owner = ByteBlock::adopt(std::move(bytes));
    const std::string_view all(owner->data(), owner->size());
    return shared(std::move(owner), all);
  }

  /// Returns an owned value if `bytes` is large and lies in a ByteBlock, and a borrowed value
  /// otherwise.
  static Value traced(std::string_view bytes) {
    return bytes.size() < kLargeValueBytes ? borrowed(bytes)
                                           : shared(ByteBlock::holding(bytes), bytes);
  }

  /// Returns an owned value. If `bytes` is large and already lies in a ByteBlock, the block is
  /// shared; otherwise the bytes are copied. The result may keep a much larger block alive, so hold
  /// it only for the duration of a request.
  static Value kept(std::string_view bytes);

  /// Returns an owned value. A large string is moved and a small one is copied.
  static Value taken(std::string&& bytes) {
    return bytes.size() < kLargeValueBytes ? copied(bytes) : adopted(std::move(bytes));
  }

  /// Returns an owned copy. If the bytes are large and make up much of an existing block, that
  /// block is shared instead.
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

  /// Returns true if the value is owned and occupies at least a quarter of its block.
  bool fills_its_block() const { return owner_ != nullptr && owner_->size() <= 4 * bytes_.size(); }
  /// Returns the size of the block that this value keeps alive.
  size_t block_bytes() const { return owner_ == nullptr ? 0 : owner_->size(); }
  bool shares_block_with(const Value& other) const { return owner_ == other.owner_; }

  /// Whether `part` lies within these bytes.
  bool contains(std::string_view part) const {
    return std::less_equal()(bytes_.data(), part.data()) &&
           std::less_equal()(part.data() + part.size(), bytes_.data() + bytes_.size());
  }
  /// Returns a value for `part`, which must lie within this value. No bytes are copied.
  Value slice(std::string_view part) const { return shared(owner_, part); }

  /// Returns true if widened() could currently prepend `size` bytes.
  bool has_room(size_t size) const {
    const size_t headroom =
        owner_ == nullptr ? 0 : owner_->headroom_.load(std::memory_order_relaxed);
    return headroom != 0 && headroom >= size && bytes_.data() == owner_->data() + headroom;
  }
  /// Returns this value extended by `size` bytes at the front, without copying. The caller must
  /// fill those bytes through `*front` before sharing the result. Returns an empty value if the
  /// block has too little space or another caller has claimed it. Any thread may call this.
  [[nodiscard]] Value widened(size_t size, char** front) const {
    if (owner_ == nullptr) {
      return {};
    }
    auto headroom = static_cast<uint32_t>(bytes_.data() - owner_->data());
    if (headroom < size || !owner_->headroom_.compare_exchange_strong(headroom, 0)) {
      return {};
    }
    *front = owner_->data() + headroom - size;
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

/// Finds the large ByteBlock that contains a given range of bytes. The index must be thread-safe,
/// so the host program provides it. Without an index, code that keeps a value has to copy its
/// bytes.
class BlockIndex {
 public:
  virtual ~BlockIndex() = default;
  virtual void add(ByteBlock& block) = 0;
  /// Removes the block. Removing a block that was never added is allowed.
  virtual void remove(ByteBlock& block) = 0;
  /// Returns the block that contains `bytes`, or null if there is none.
  virtual ByteBlock* holding(std::string_view bytes) = 0;
};

/// Installs the index, which must live as long as the process. Call this before other threads use
/// blocks.
void set_block_index(BlockIndex* index);

}  // namespace kindred
