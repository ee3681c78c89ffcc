#include "server/session/connection/reply_slot.h"

#include <utility>

#include "replication/base/assert.h"
#include "server/session/service/token.h"
#include "server/session/task.h"

namespace kindred::session {

namespace {
constexpr size_t kFirstSlots = 4;
constexpr size_t kRetainedReplyBytes = 512;
constexpr size_t kRetainedKeyBytes = 256;
}  // namespace

ReplySlot::ReplySlot() = default;
ReplySlot::~ReplySlot() = default;
ReplySlot::ReplySlot(ReplySlot&&) noexcept = default;
ReplySlot& ReplySlot::operator=(ReplySlot&&) noexcept = default;

void ReplySlot::reset() {
  task.reset();
  replaced_task.reset();
  after_compute = nullptr;
  computed_bytes = 0;
  if (early.capacity_bytes() != 0) {
    early.reset(kRetainedReplyBytes);
    early_large.reset();
  }
  if (key.capacity() > kRetainedKeyBytes) {
    key = std::string();
  }
  shown.clear();
  if (shown.capacity() > kRetainedKeyBytes) {
    shown = std::string();
  }
  spec = nullptr;
  render = nullptr;
  number = 0;
  timeout_ms = 0;
  flags = 0;
  ready = false;
  suppressed = false;
  returns_data = false;
}

uint32_t ReplySlots::push() {
  if (size() == slots_.size()) {
    grow();
  }
  return tail_++;
}

void ReplySlots::unpush() {
  KINDRED_ASSERT(!empty(), "Only a reply slot that is in use can be freed.");
  --tail_;
  at(tail_).reset();
}

void ReplySlots::pop() {
  KINDRED_ASSERT(!empty(), "Only a reply slot that is in use can be freed.");
  at(head_).reset();
  ++head_;
}

uint32_t ReplySlots::sequence_of(uint32_t low_bits) const {
  return head_ + ((low_bits - head_) & (kSlotsMax - 1));
}

void ReplySlots::grow() {
  KINDRED_ASSERT(slots_.size() < kSlotsMax,
                 "A session must not have more commands in flight than a token can identify.");
  std::vector<ReplySlot> wider(slots_.empty() ? kFirstSlots : slots_.size() * 2);
  for (uint32_t sequence = head_; sequence != tail_; ++sequence) {
    wider[sequence & (wider.size() - 1)] = std::move(at(sequence));
  }
  slots_.swap(wider);
}

}  // namespace kindred::session
