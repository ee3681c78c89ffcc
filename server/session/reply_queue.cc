#include "server/session/reply_queue.h"

#include <memory>

#include "replication/base/assert.h"
#include "server/session/task.h"

namespace kindred {

namespace {
constexpr size_t kRetainedBytes = 16 * 1024;
constexpr size_t kCompactBytes = 64 * 1024;
}  // namespace

ReplyWriter& ReplyQueue::open(uint32_t sequence) {
  KINDRED_ASSERT(!reply_open_, "one reply is written at a time");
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
  replies->add(writer_.bulk_around(bytes.size()), std::move(value));
  return true;
}

size_t ReplyQueue::close(uint32_t sequence, bool discard) {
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
  const std::string_view early = slots_.at(slots_.head()).early.view();
  early_bytes_ -= early.size();
  if (const auto& large = slots_.at(slots_.head()).early_large; large != nullptr) [[unlikely]] {
    early_bytes_ -= large->memory_bytes();
    large_replies_.add(writer_.size(), *large);
  }
  writer_.raw(early);
  slots_.pop();
}

void ReplyQueue::flush_deferred_messages() {
  large_replies_.add(writer_.size(), std::exchange(pushed_large_, {}));
  writer_.raw(pushed_.view());
  pushed_.reset(0);
}

void ReplyQueue::consume(size_t size) {
  KINDRED_ASSERT(size <= large_replies_.next(writer_.view(), sent_bytes_).size(),
                 "the bytes sent must not exceed the pending output");
  sent_bytes_ += large_replies_.consume(sent_bytes_, size) ? 0 : size;
  if (sent_bytes_ == writer_.size()) {
    sent_bytes_ = 0;
    if (writer_.buffer().capacity_bytes() > kRetainedBytes) {
      writer_.buffer().reset(kRetainedBytes);
    } else {
      writer_.buffer().clear();
    }
  } else if (sent_bytes_ > kCompactBytes && sent_bytes_ > writer_.size() / 2) {
    ReplyBuffer rest;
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

}  // namespace kindred
