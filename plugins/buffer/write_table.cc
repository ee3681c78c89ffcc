#include "plugins/buffer/write_table.h"

#include <xxhash.h>

#include <algorithm>
#include <new>
#include <random>

namespace kindred::plugins::buffer {
namespace {

constexpr std::size_t kItemBytes = 150;  // The estimated memory overhead per entry.
// Buffer sizes are rounded up to this, so that values can grow slightly in place.
constexpr std::size_t kCapacityStep = 16;

}  // namespace

BufferedValue::BufferedValue(std::string_view value) : size_(value.size()) {
  const std::size_t capacity = (value.size() + kCapacityStep) / kCapacityStep * kCapacityStep;
  block_ = new (::operator new(sizeof(Block) + capacity)) Block{.capacity = capacity};
  value.copy(block_->bytes(), value.size());
}

bool BufferedValue::overwrite(std::string_view value) {
  if (block_->owners.load(std::memory_order_acquire) != 1) {
    return false;
  }
  value.copy(block_->bytes(), value.size());
  size_ = value.size();
  return true;
}

void BufferedValue::free(Block* block) noexcept {
  block->~Block();
  ::operator delete(block);
}

WriteTable::Key::Key(std::string_view key) : bytes(key) {
  unsigned char first[sizeof head] = {};
  std::copy_n(key.begin(), std::min(key.size(), sizeof first), first);
  for (const unsigned char byte : first) {
    head = head << 8 | byte;
  }
}

WriteTable::Item::Owner WriteTable::Item::make(std::string_view key) {
  void* const memory = ::operator new(sizeof(Item) + key.size());
  Owner item(new (memory) Item(key.size()));
  key.copy(reinterpret_cast<char*>(item.get() + 1), key.size());
  return item;
}

void WriteTable::Item::Free::operator()(Item* item) const noexcept {
  item->~Item();
  ::operator delete(item);
}

std::uint32_t WriteTable::hash_of(std::string_view key) {
  // A random seed prevents clients from choosing colliding keys.
  static const std::uint64_t seed = std::random_device()();
  return static_cast<std::uint32_t>(XXH3_64bits_withSeed(key.data(), key.size(), seed));
}

void WriteTable::add_slot(const Slot& entry, Slots* slots) {
  std::size_t at = entry.hash & (slots->size() - 1);
  while ((*slots)[at].item != nullptr) {
    at = (at + 1) & (slots->size() - 1);
  }
  (*slots)[at] = entry;
}

WriteTable::Item* WriteTable::look_up(std::string_view key, std::uint32_t hash) const {
  std::size_t at = hash & (slots_.size() - 1);
  while (slots_[at].item != nullptr) {
    if (slots_[at].hash == hash && slots_[at].item->key() == key) {
      return slots_[at].item;
    }
    at = (at + 1) & (slots_.size() - 1);
  }
  return nullptr;
}

// Prefetches slots, items and values in three passes, because each holds the address of the next.
std::size_t WriteTable::prefetch_hashes(std::span<const std::uint32_t> hashes,
                                        std::uint32_t* absent) const {
  constexpr std::size_t kLineBytes = 64;
  // Prefetch only the start of a long value. The hardware prefetcher loads the rest.
  constexpr std::size_t kNearBytesMax = 6 * kLineBytes;
  const std::size_t mask = slots_.size() - 1;
  for (const std::uint32_t hash : hashes) {
    __builtin_prefetch(&slots_[hash & mask]);
  }
  const Item* items[kPrefetchBatchSize];
  std::size_t found = 0;
  for (const std::uint32_t hash : hashes) {
    std::size_t at = hash & mask;
    while (slots_[at].item != nullptr && slots_[at].hash != hash) {
      at = (at + 1) & mask;
    }
    if (const Item* item = slots_[at].item; item != nullptr) {
      items[found++] = item;
      __builtin_prefetch(item);
      // The key follows the item and may be in the next cache line.
      __builtin_prefetch(reinterpret_cast<const char*>(item) + kLineBytes - 1);
    } else if (absent != nullptr) {
      *absent++ = hash;
    }
  }
  for (const Item* item : std::span(items, found)) {
    const std::span<const char> block = item->written.block();
    for (std::size_t at = 0;
         !block.empty() && at < std::min(block.size() + kLineBytes, kNearBytesMax);
         at += kLineBytes) {
      __builtin_prefetch(&block[std::min(at, block.size() - 1)]);
    }
  }
  return hashes.size() - found;
}

WriteTable::PrefetchKeys::PrefetchKeys(std::span<const std::string_view>* keys)
    : count_(std::min(keys->size(), kPrefetchBatchSize)) {
  std::ranges::transform(keys->first(count_), hashes_, hash_of);
  *keys = keys->subspan(count_);
}

void WriteTable::prefetch(PrefetchKeys* wanted) const {
  wanted->count_ = prefetch_hashes({wanted->hashes_, wanted->count_}, wanted->hashes_);
}

WriteTable::LeafPosition WriteTable::lower_bound(const Key& key) const {
  if (leaves_.empty()) {
    return {};
  }
  // Find the last leaf that starts before the key, or else the first leaf.
  std::size_t low = 0;
  std::size_t high = leaves_.size();
  while (high - low > 1) {
    const std::size_t middle = (low + high) / 2;
    const Key& first = first_keys_[middle];
    const bool before = first.head != key.head ? first.head < key.head : first.bytes < key.bytes;
    (before ? low : high) = middle;
  }
  const Leaf& leaf = *leaves_[low];
  std::size_t begin = 0;
  std::size_t end = leaf.count;
  while (begin < end) {
    const std::size_t middle = (begin + end) / 2;
    const std::uint64_t head = leaf.heads[middle];
    // If the first eight bytes match, as they often do for elements of one collection, the search
    // has to read full keys. Prefetch the two keys that it may compare next.
    if (head == key.head) {
      __builtin_prefetch(leaf.items[(begin + middle) / 2].get() + 1);
      __builtin_prefetch(leaf.items[(middle + end) / 2].get() + 1);
    }
    const bool before = head != key.head ? head < key.head : leaf.items[middle]->key() < key.bytes;
    if (before) {
      begin = middle + 1;
    } else {
      end = middle;
    }
  }
  return {low, begin};
}

const WriteTable::Item* WriteTable::at(const LeafPosition& position) const {
  if (position.leaf >= leaves_.size()) {
    return nullptr;
  }
  const Leaf& leaf = *leaves_[position.leaf];
  if (position.index < leaf.count) {
    return leaf.items[position.index].get();
  }
  return position.leaf + 1 < leaves_.size() ? leaves_[position.leaf + 1]->items[0].get() : nullptr;
}

void WriteTable::split(std::size_t leaf) {
  auto upper = std::make_unique<Leaf>();
  Leaf& lower = *leaves_[leaf];
  const std::size_t kept = lower.count / 2;
  upper->count = lower.count - kept;
  std::copy_n(lower.heads + kept, upper->count, upper->heads);
  std::move(lower.items + kept, lower.items + lower.count, upper->items);
  lower.count = kept;
  first_keys_.insert(first_keys_.begin() + static_cast<std::ptrdiff_t>(leaf) + 1,
                     Key(upper->items[0]->key()));
  leaves_.insert(leaves_.begin() + static_cast<std::ptrdiff_t>(leaf) + 1, std::move(upper));
}

WriteTable::Item& WriteTable::insert(std::string_view key_bytes, std::uint32_t hash) {
  const Key key(key_bytes);
  LeafPosition position = lower_bound(key);
  if (leaves_.empty()) {
    leaves_.push_back(std::make_unique<Leaf>());
    first_keys_.push_back(key);
  }
  if (leaves_[position.leaf]->count == kLeafKeys) {
    split(position.leaf);
    const std::size_t kept = leaves_[position.leaf]->count;
    if (position.index > kept) {
      position = {position.leaf + 1, position.index - kept};
    }
  }
  Leaf& leaf = *leaves_[position.leaf];
  std::copy_backward(leaf.heads + position.index, leaf.heads + leaf.count,
                     leaf.heads + leaf.count + 1);
  std::move_backward(leaf.items + position.index, leaf.items + leaf.count,
                     leaf.items + leaf.count + 1);
  ++leaf.count;
  ++size_;
  leaf.heads[position.index] = key.head;
  leaf.items[position.index] = Item::make(key.bytes);
  Item& item = *leaf.items[position.index];
  if (position.index == 0) {
    first_keys_[position.leaf] = Key(item.key());
  }
  add_slot({hash, &item}, &slots_);
  return item;
}

void WriteTable::prepare(const WriteBatch& batch, Prepared* prepared) const {
  prepared->clear();
  std::size_t new_keys = 0;
  std::uint32_t hashes[kPrefetchBatchSize];
  for (std::size_t begin = 0; begin < batch.size(); begin += kPrefetchBatchSize) {
    const std::size_t count = std::min(batch.size() - begin, kPrefetchBatchSize);
    for (std::size_t i = 0; i < count; ++i) {
      hashes[i] = hash_of(batch[begin + i].key);
    }
    prefetch_hashes({hashes, count}, nullptr);
    for (std::size_t i = 0; i < count; ++i) {
      const WriteBatch::Operation operation = batch[begin + i];
      Item* const item = look_up(operation.key, hashes[i]);
      new_keys += item == nullptr ? 1 : 0;
      const bool is_put = operation.kind == WriteBatch::Kind::kPut;
      const bool fits = is_put && item != nullptr && item->written.can_hold(operation.value);
      prepared->writes_.push_back(
          {item, hashes[i], fits,
           is_put && !fits ? BufferedValue(operation.value) : BufferedValue()});
    }
  }
  std::size_t slots = slots_.size();
  while (2 * slots < 3 * (size_ + new_keys)) {
    slots *= 2;
  }
  if (slots != slots_.size()) {
    prepared->slots_.resize(slots);
    for (const Slot& slot : slots_) {
      if (slot.item != nullptr) {
        add_slot(slot, &prepared->slots_);
      }
    }
  }
}

void WriteTable::apply(const WriteBatch& batch, Prepared* prepared) {
  if (!prepared->slots_.empty()) {
    slots_.swap(prepared->slots_);
  }
  for (std::size_t i = 0; i < batch.size(); ++i) {
    auto& [item, hash, fits, written] = prepared->writes_[i];
    const auto [kind, key, value] = batch[i];
    if (item == nullptr) {
      item = look_up(key, hash);  // An earlier operation in this batch may have added the key.
      if (item == nullptr) {
        item = &insert(key, hash);
        bytes_ += kItemBytes + key.size();
      }
    }
    // Check the capacity again, because an earlier operation in this batch may have replaced the
    // buffer.
    if (fits && item->written.can_hold(value) && item->written.overwrite(value)) {
      continue;
    }
    if (fits) {
      written = BufferedValue(value);
    }
    bytes_ += written.capacity() - item->written.capacity();
    std::swap(item->written, written);
  }
}

void WriteTable::apply(const WriteBatch& batch) {
  Prepared prepared;
  prepare(batch, &prepared);
  apply(batch, &prepared);
}

const BufferedValue* WriteTable::find(std::string_view key) const {
  const Item* found = look_up(key, hash_of(key));
  return found != nullptr ? &found->written : nullptr;
}

WriteTable::Entry WriteTable::first(std::string_view key, bool is_exclusive) const {
  LeafPosition position = lower_bound(Key(key));
  const Item* found = at(position);
  if (is_exclusive && found != nullptr && found->key() == key) {
    if (position.index >= leaves_[position.leaf]->count) {
      position = {position.leaf + 1, 0};
    }
    ++position.index;
    found = at(position);
  }
  return found == nullptr ? Entry{} : Entry{found->key(), &found->written};
}

}  // namespace kindred::plugins::buffer
