#include "server/session/connection/reply_queue.h"

#include <memory>
#include <utility>

#include "replication/base/assert.h"
#include "server/session/command_traits.h"
#include "server/session/service/token.h"
#include "server/session/task.h"

namespace kindred::session {

namespace {

constexpr size_t kFirstSlots = 4;
constexpr size_t kRetainedReplyBytes = 512;
constexpr size_t kRetainedKeyBytes = 256;

constexpr size_t kRetainedBytes = 16 * 1024;
constexpr size_t kCompactBytes = 64 * 1024;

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
  is_strict = is_strict_write = is_blocking = is_parallel = are_lookups_counted = false;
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

uint32_t ReplyQueue::reserve(const commands::CommandSpec* spec, bool is_silent) {
  const uint32_t sequence = slots_.push();
  ReplySlot& slot = slots_.at(sequence);
  slot.spec = spec;
  slot.suppressed = is_silent || !is_enabled_ || skips_next_;
  skips_next_ = false;
  return sequence;
}

resp::ReplyWriter& ReplyQueue::open(uint32_t sequence) {
  KINDRED_ASSERT(slots_.in_use(sequence) && !slots_.at(sequence).ready,
                 "A request must get exactly one reply.");
  KINDRED_ASSERT(!reply_open_, "Only one reply may be written at a time.");
  reply_open_ = true;
  open_sequence_ = sequence;
  if (sequence != slots_.head()) {
    std::swap(writer_.buffer(), slots_.at(sequence).early);
  }
  reply_mark_ = writer_.size();
  return writer_;
}

/// Tries to add a large value to the output by reference. Returns false if the caller must copy it
/// instead. A value that is a small part of its memory block is copied so that the block can be
/// freed, unless the value is so large that copying it would stall other clients.
bool ReplyQueue::take_bulk(std::string_view bytes, bool discard) {
  const bool is_reply = reply_open_ && pushes_large_to_ == nullptr;
  if (!is_reply && pushes_large_to_ == nullptr) {
    return false;
  }
  if (is_reply && (slots_.at(open_sequence_).suppressed || discard)) {
    return true;  // The reply is discarded anyway.
  }
  Value value = Value::traced(bytes);
  if (!value.is_owned() || (!value.fills_its_block() && bytes.size() < kBackgroundBytesMin)) {
    return false;
  }
  LargeReplies* replies = is_reply ? &large_replies_ : pushes_large_to_;
  if (is_reply && open_sequence_ != slots_.head()) {
    std::unique_ptr<LargeReplies>& early = slots_.at(open_sequence_).early_large;
    if (early == nullptr) {
      early = std::make_unique<LargeReplies>();
    }
    replies = early.get();
  }
  replies->add(writer_.size(), std::move(value));
  return true;
}

size_t ReplyQueue::close(uint32_t sequence, bool discard) {
  KINDRED_ASSERT(reply_open_ && open_sequence_ == sequence,
                 "Only the reply that is being written can be finished.");
  ReplySlot& slot = slots_.at(sequence);
  slot.ready = true;
  reply_open_ = false;
  if (slot.suppressed || discard) {
    writer_.buffer().truncate(reply_mark_);
  }
  size_t bytes = writer_.size() - reply_mark_;
  if (!large_replies_.empty() && sequence == slots_.head()) [[unlikely]] {
    bytes += large_replies_.bytes_after(reply_mark_);
  } else if (slot.early_large != nullptr) [[unlikely]] {
    bytes += slot.early_large->held_bytes();
    early_bytes_ += slot.early_large->memory_bytes();
  }
  if (sequence != slots_.head()) {
    std::swap(writer_.buffer(), slot.early);
    early_bytes_ += slot.early.size();
  }
  return bytes;
}

void ReplyQueue::flush_first() {
  KINDRED_ASSERT(!slots_.empty() && first().ready,
                 "Replies must be sent in request order, without skipping any.");
  const std::string_view early = first().early.view();
  early_bytes_ -= early.size();
  if (const auto& large = first().early_large; large != nullptr) [[unlikely]] {
    early_bytes_ -= large->memory_bytes();
    large_replies_.add(writer_.size(), *large);
  }
  writer_.raw(early);
  slots_.pop();
}

void ReplyQueue::flush_deferred_messages() {
  KINDRED_ASSERT(!reply_open_, "A push message must not be sent inside a reply.");
  large_replies_.add(writer_.size(), std::exchange(pushed_large_, {}));
  writer_.raw(pushed_.view());
  pushed_.reset(0);
}

void ReplyQueue::consume(size_t size) {
  KINDRED_ASSERT(size <= large_replies_.next(writer_.view(), sent_bytes_).size(),
                 "The bytes sent must not exceed the pending output.");
  sent_bytes_ += large_replies_.consume(sent_bytes_, size) ? 0 : size;
  if (sent_bytes_ == writer_.size()) {
    sent_bytes_ = 0;
    if (writer_.buffer().capacity_bytes() > kRetainedBytes) {
      writer_.buffer().reset(kRetainedBytes);
    } else {
      writer_.buffer().clear();
    }
  } else if (sent_bytes_ > kCompactBytes && sent_bytes_ > writer_.size() / 2) {
    resp::ReplyBuffer rest;
    rest.append(writer_.view().substr(sent_bytes_));
    std::swap(writer_.buffer(), rest);
    large_replies_.shift(sent_bytes_);
    sent_bytes_ = 0;
  }
}

void ReplyQueue::shrink() {
  writer_.buffer().reset(0);
  slots_ = ReplySlots();
}

void ReplyQueue::drop_output() {
  writer_.buffer().reset(0);
  sent_bytes_ = 0;
  large_replies_ = LargeReplies();
  pushed_.reset(0);
  pushed_large_ = LargeReplies();
  for (uint32_t i = 0; i < slots_.size(); ++i) {
    slots_.at(slots_.head() + i).early.reset(0);
    slots_.at(slots_.head() + i).early_large.reset();
  }
  early_bytes_ = 0;
}

bool ReplyQueue::arguments_are_held() const {
  return !slots_.empty() && last().task != nullptr && last().task->holds_arguments();
}

bool ReplyQueue::is_behind_barrier() const {
  return !slots_.empty() && last().task != nullptr && last().spec->waits_for_all &&
         has_effect(*last().spec) && last().procedure.bytes == 0;
}

bool ReplyQueue::has_only_procedures() const {
  for (uint32_t i = slots_.size(); i-- > 0;) {
    const ReplySlot& slot = slots_.at(slots_.head() + i);
    if (!slot.ready && slot.procedure.bytes == 0) {
      return false;
    }
  }
  return true;
}

std::optional<uint32_t> ReplyQueue::last_reply_about_keys() const {
  for (uint32_t sequence = slots_.head() + slots_.size(); sequence-- != slots_.head();) {
    const commands::CommandSpec* spec = slots_.at(sequence).spec;
    if (spec != nullptr &&
        (is_on_keys(*spec) || has_effect(*spec) || spec->id == commands::CommandId::kExec) &&
        !spec->has(commands::CommandFlag::kAdmin)) {
      return sequence;
    }
  }
  return std::nullopt;
}

bool ReplyQueue::has_unfinished_write() const {
  for (uint32_t i = 0; i < slots_.size(); ++i) {
    const ReplySlot& slot = slots_.at(slots_.head() + i);
    if (slot.task != nullptr && !slot.ready &&
        (slot.spec->has(commands::CommandFlag::kWrite) ||
         slot.spec->id == commands::CommandId::kExec || runs_script(*slot.spec))) {
      return true;
    }
  }
  return false;
}

}  // namespace kindred::session
