#pragma once

#include <atomic>
#include <cstring>
#include <new>
#include <utility>

#include "replication/causal/state.h"

namespace kindred::types {

/// An immutable, reference-counted element that a collection shares with its snapshots. A short
/// value is stored directly after the element, which saves an allocation and a cache miss.
/// Thread-safe.
class SharedElement : public Sibling {
 public:
  /// Copies a sibling and its value. The reference count starts at 0, so the caller must hold() it.
  static const Sibling* make(const Sibling& sibling) {
    const std::string_view bytes = sibling.value.bytes();
    if (!has_inline_value(sibling)) {
      return new SharedElement(sibling, Value::copied(bytes));
    }
    constexpr size_t kPadding = -sizeof(ByteBlock) % alignof(SharedElement);
    auto block =
        ByteBlock::make(static_cast<uint32_t>(kPadding + sizeof(SharedElement) + bytes.size()));
    char* const place = block->data() + kPadding;
    char* const value = place + sizeof(SharedElement);
    bytes.copy(value, bytes.size());
    return new (place)
        SharedElement(sibling, Value::shared(std::move(block), {value, bytes.size()}));
  }

  /// hold() and release() adjust the reference count. They accept only pointers from make().
  static void hold(const Sibling* element) {
    static_cast<const SharedElement*>(element)->holders_.fetch_add(1, std::memory_order_relaxed);
  }
  static void release(const Sibling* element) {
    const auto* shared = static_cast<const SharedElement*>(element);
    if (shared->holders_.fetch_sub(1, std::memory_order_acq_rel) != 1) {
      return;
    }
    if (!has_inline_value(*shared)) {
      delete shared;
      return;
    }
    const Value block = std::move(const_cast<SharedElement*>(shared)->value);
    shared->~SharedElement();
  }

 private:
  SharedElement(const Sibling& of, Value own)
      : Sibling{of.dot, of.expire_at_ms, std::move(own), of.type, of.is_register} {}
  static bool has_inline_value(const Sibling& sibling) {
    return sibling.value.size() < kLargeValueBytes / 2;
  }

  mutable std::atomic<uint32_t> holders_{0};
};

}  // namespace kindred::types
