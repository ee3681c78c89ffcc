#include "server/session/connection/input_queue.h"

#include <iterator>

namespace kindred::session {

namespace {
/// A block with less free space than this is treated as full, because small reads are inefficient.
constexpr size_t kFreeBytesMin = 4096;
}  // namespace

std::span<char> InputQueue::writable() {
  if (blocks_.empty() || kBlockBytes - blocks_.back().end < kFreeBytesMin) {
    blocks_.push_back({std::make_unique_for_overwrite<char[]>(kBlockBytes)});
  }
  Block& last = blocks_.back();
  return {last.bytes.get() + last.end, kBlockBytes - last.end};
}

void InputQueue::commit(size_t size) {
  blocks_.back().end += size;
  size_ += size;
}

std::string_view InputQueue::front() const {
  if (empty()) {
    return {};
  }
  const Block& block = blocks_[first_];
  return {block.bytes.get() + block.begin, block.end - block.begin};
}

void InputQueue::consume(size_t size) {
  Block& block = blocks_[first_];
  block.begin += size;
  size_ -= size;
  if (empty()) {
    blocks_ = std::vector<Block>();
    first_ = 0;
    return;
  }
  if (block.begin < block.end) {
    return;
  }
  block.bytes.reset();
  ++first_;
  if (first_ > blocks_.size() / 2) {
    blocks_.erase(blocks_.begin(), std::next(blocks_.begin(), static_cast<std::ptrdiff_t>(first_)));
    first_ = 0;
  }
}

}  // namespace kindred::session
