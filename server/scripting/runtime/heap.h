#pragma once

#include <boost/intrusive/list.hpp>
#include <cstddef>
#include <cstdlib>
#include <new>

namespace kindred::scripting {

/// The memory of one Lua interpreter. It keeps a list of its blocks, so that an interpreter can be
/// freed in any state, even in the middle of an operation.
class LuaHeap {
 public:
  LuaHeap() = default;
  ~LuaHeap() { clear(); }
  LuaHeap(const LuaHeap&) = delete;
  LuaHeap& operator=(const LuaHeap&) = delete;

  /// Works like realloc(), and frees `bytes` if `size` is 0.
  void* resize(void* bytes, size_t size) {
    Block* const old = bytes != nullptr ? static_cast<Block*>(bytes) - 1 : nullptr;
    if (old != nullptr) {
      blocks_.erase(Blocks::s_iterator_to(*old));
    }
    if (size == 0) {
      std::free(old);
      return nullptr;
    }
    void* const moved = std::realloc(static_cast<void*>(old), sizeof(Block) + size);
    if (moved == nullptr && old == nullptr) {
      return nullptr;
    }
    blocks_.push_back(*new (moved != nullptr ? moved : old) Block);
    return moved != nullptr ? &blocks_.back() + 1 : nullptr;
  }

  void clear() {
    blocks_.clear_and_dispose([](Block* block) { std::free(block); });
  }

 private:
  /// The header that precedes each allocation.
  struct alignas(std::max_align_t) Block
      : boost::intrusive::list_base_hook<
            boost::intrusive::link_mode<boost::intrusive::normal_link>> {};
  using Blocks = boost::intrusive::list<Block, boost::intrusive::constant_time_size<false>>;

  Blocks blocks_;
};

}  // namespace kindred::scripting
