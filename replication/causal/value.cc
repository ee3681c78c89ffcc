#include "replication/causal/value.h"

#include <memory>

namespace kindred {

namespace {

BlockIndex* block_index = nullptr;

}  // namespace

void set_block_index(BlockIndex* index) {
  block_index = index;
}

void ByteBlock::list() {
  if (block_index != nullptr) {
    block_index->add(*this);
  }
}

void ByteBlock::unlist() {
  if (block_index != nullptr) {
    block_index->remove(*this);
  }
}

// The caller can read the bytes, so their block is still referenced and cannot be destroyed during
// the lookup.
boost::intrusive_ptr<ByteBlock> ByteBlock::holding(std::string_view bytes) {
  return block_index != nullptr ? block_index->holding(bytes) : nullptr;
}

boost::intrusive_ptr<ByteBlock> ByteBlock::adopt(std::string&& bytes) {
  char* const memory = static_cast<char*>(allocate(nullptr, kAdoptedAt + sizeof(std::string)));
  new (memory + kAdoptedAt) std::string(std::move(bytes));
  return begin_life(memory, kAdopted);
}

void ByteBlock::grow(boost::intrusive_ptr<ByteBlock>* block, uint32_t size) {
  if ((*block)->is_large()) {
    (*block)->unlist();
  }
  void* const memory = allocate(block->get(), size);
  block->detach();
  *block = begin_life(memory, size);
}

// Small blocks are not in the BlockIndex, so no other thread can acquire one that has a single
// reference. Its holder can skip the atomic decrement.
void ByteBlock::release() {
  const bool is_alone =
      size_ < kLargeValueBytes && references_.load(std::memory_order_acquire) == 1;
  if (is_alone || references_.fetch_sub(1, std::memory_order_acq_rel) == 1) {
    destroy();
  }
}

void ByteBlock::destroy() {
  if (is_large()) [[unlikely]] {
    unlist();
  }
  if (size_ == kAdopted) {
    std::destroy_at(&adopted());
  }
  std::free(this);
}

Value Value::kept(std::string_view bytes) {
  Value value = traced(bytes);
  return value.is_owned() ? value : copied(bytes);
}

}  // namespace kindred
