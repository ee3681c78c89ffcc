#include "server/scripting/runtime/fiber.h"

#include <sys/mman.h>

#include <boost/context/fiber.hpp>
#include <boost/context/protected_fixedsize_stack.hpp>
#include <memory>
#include <utility>

#include "server/scripting/runtime/sanitizers.h"

#if KINDRED_ADDRESS_SANITIZER
#include <sanitizer/common_interface_defs.h>
#endif
#if KINDRED_THREAD_SANITIZER
#include <sanitizer/tsan_interface.h>
#endif

namespace kindred::scripting {

struct Fiber::Contexts {
  boost::context::fiber inside;
  boost::context::fiber outside;
};

Fiber::Fiber(std::function<void()> body)
    : body_(std::move(body)), contexts_(std::make_unique<Contexts>()) {
  boost::context::protected_fixedsize_stack stacks(kStackBytes);
  const boost::context::stack_context stack = stacks.allocate();
  inner_.bottom = static_cast<const char*>(stack.sp) - stack.size;
  inner_.bytes = stack.size;
  contexts_->inside = boost::context::fiber(
      std::allocator_arg, boost::context::preallocated(stack.sp, stack.size, stack), stacks,
      [this](boost::context::fiber&& outside) {
        arrive(inner_, &outer_);
        contexts_->outside = std::move(outside);
        body_();
        is_over_ = true;
        leave(inner_, outer_);
        return std::move(contexts_->outside);
      });
#if KINDRED_THREAD_SANITIZER
  inner_.thread = __tsan_create_fiber(0);
#endif
}

Fiber::~Fiber() {
#if KINDRED_THREAD_SANITIZER
  __tsan_destroy_fiber(inner_.thread);
#endif
}

void Fiber::resume() {
#if KINDRED_THREAD_SANITIZER
  outer_.thread = __tsan_get_current_fiber();
#endif
  leave(outer_, inner_);
  contexts_->inside = std::move(contexts_->inside).resume();
  arrive(outer_, nullptr);
}

void Fiber::suspend() {
  leave(inner_, outer_);
  contexts_->outside = std::move(contexts_->outside).resume();
  arrive(inner_, &outer_);
}

void Fiber::release_stack(size_t kept_bytes) {
  ::madvise(const_cast<void*>(inner_.bottom), inner_.bytes - kept_bytes, MADV_DONTNEED);
}

void Fiber::leave([[maybe_unused]] Side& from, [[maybe_unused]] const Side& to) {
#if KINDRED_ADDRESS_SANITIZER
  // Passing null lets AddressSanitizer free the fake stack of a finished fiber.
  const bool ends = is_over_ && &from == &inner_;
  __sanitizer_start_switch_fiber(ends ? nullptr : &from.fake_stack, to.bottom, to.bytes);
#endif
#if KINDRED_THREAD_SANITIZER
  __tsan_switch_to_fiber(to.thread, 0);
#endif
}

void Fiber::arrive([[maybe_unused]] Side& at, [[maybe_unused]] Side* from) {
#if KINDRED_ADDRESS_SANITIZER
  __sanitizer_finish_switch_fiber(at.fake_stack, from != nullptr ? &from->bottom : nullptr,
                                  from != nullptr ? &from->bytes : nullptr);
#endif
}

}  // namespace kindred::scripting
