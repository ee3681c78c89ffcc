// A zero-copy view of a stored value, with the resource that keeps its bytes valid.
#pragma once

#include <cstddef>
#include <new>
#include <string_view>
#include <type_traits>

namespace kindred::plugins {

// The result of Engine::try_get(), owned by the caller and set by the engine. An in-memory engine
// sets only the view. An engine that must retain a resource, such as a cache block or a
// transaction, also constructs a holder in this object's inline storage.
//
// The view is invalidated by the next apply() or erase() on the engine, and by reusing, resetting
// or destroying this object. The object must not outlive the engine. It cannot be copied or moved,
// because pointers to the holder may exist.
class PinnedValue {
 public:
  static constexpr std::size_t kHolderBytesMax = 128;

  PinnedValue() = default;
  PinnedValue(const PinnedValue&) = delete;
  PinnedValue& operator=(const PinnedValue&) = delete;
  ~PinnedValue() { reset(); }

  std::string_view view() const { return view_; }
  // Returns true if this object retains an engine resource, such as a cache block, that must be
  // released.
  bool holds_resource() const { return destroy_holder_ != nullptr; }

  // Clears the view and releases any retained engine resource, so that the object can be reused.
  void reset() {
    view_ = {};
    if (destroy_holder_ != nullptr) {
      destroy_holder_(storage_);
      destroy_holder_ = nullptr;
    }
  }

  // Sets the bytes that view() returns. Only engines call this method and hold(), from within
  // try_get().
  void set_view(std::string_view view) { view_ = view; }

  // Constructs a `Holder`, an object that keeps the value's bytes alive, in the inline storage. Any
  // previous holder is destroyed first.
  template <typename Holder>
  Holder& hold() {
    static_assert(sizeof(Holder) <= kHolderBytesMax, "the holder must fit into PinnedValue");
    static_assert(alignof(Holder) <= alignof(std::max_align_t));
    static_assert(std::is_nothrow_default_constructible_v<Holder>, "try_get must not throw");
    reset();
    Holder* holder = new (storage_) Holder();
    destroy_holder_ = [](void* storage) { static_cast<Holder*>(storage)->~Holder(); };
    return *holder;
  }

 private:
  std::string_view view_;
  void (*destroy_holder_)(void*) = nullptr;
  alignas(std::max_align_t) std::byte storage_[kHolderBytesMax];
};

}  // namespace kindred::plugins
