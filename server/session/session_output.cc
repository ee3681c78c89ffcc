// Orders a session's replies, which may be written in any order but are sent in command order.
#include <algorithm>
#include <utility>

#include "replication/ring/invariant.h"
#include "server/session/hub.h"
#include "server/session/script_session.h"
#include "server/session/session.h"
#include "server/session/task.h"

namespace kindred {

namespace {
constexpr size_t kRetainedBytes = 16 * 1024;
constexpr size_t kCompactBytes = 64 * 1024;
}  // namespace

ReplyWriter& Session::open_reply(uint32_t sequence) {
  require(!reply_open_, "one reply is written at a time");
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
bool Session::take_bulk(std::string_view bytes) {
  const bool is_reply = reply_open_ && pushes_large_to_ == nullptr;
  if (is_internal()) {
    return script_->detach_bulk(bytes);
  }
  if (!is_reply && pushes_large_to_ == nullptr) {
    return false;
  }
  if (is_reply && (slots_.at(open_sequence_).suppressed || killed_ || closed_)) {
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

void Session::close_reply(uint32_t sequence) {
  ReplySlot& slot = slots_.at(sequence);
  slot.ready = true;
  reply_open_ = false;
  if (slot.suppressed || killed_ || closed_) {
    writer_.buffer().truncate(reply_mark_);
  }
  size_t bytes = writer_.size() - reply_mark_;
  if (!large_replies_.empty() && sequence == slots_.head()) [[unlikely]] {
    bytes += large_replies_.bytes_after(reply_mark_);
  } else if (slot.early_large != nullptr) [[unlikely]] {
    bytes += slot.early_large->held_bytes();
    early_bytes_ += slot.early_large->memory_bytes();
  }
  if (is_limited_) {
    user_->meter().add_reply(user_->limits(), bytes, hub_.service().mono_us());
  }
  const SessionSettings& settings = hub_.settings();
  const auto fitting = static_cast<uint32_t>(std::min<size_t>(
      settings.output_backlog_bytes / std::max<size_t>(bytes, 1), settings.long_replies_max));
  long_replies_ = std::clamp(long_replies_ + 1, 1U, std::max(fitting, 1U));
  if (sequence != slots_.head()) {
    std::swap(writer_.buffer(), slot.early);
    early_bytes_ += slot.early.size();
  }
}

void Session::flush_ready() {
  require(depth_ == 0, "no handler runs while its slot is freed");
  while (!slots_.empty() && slots_.at(slots_.head()).ready) {
    if (slots_.at(slots_.head()).task != nullptr) {
      // Copy the last written key's name now, because it may point into the task that is about to
      // be destroyed.
      keep_last_written_key();
      end_waiter();
      reads_on_ = false;
    }
    if (ReplySlot& slot = slots_.at(slots_.head()); slot.procedure.bytes != 0) [[unlikely]] {
      keep_last_written_key();
      order_.remove(slot.procedure);
      slot.task.reset();
      slot.replaced_task.reset();
    }
    const std::string_view early = slots_.at(slots_.head()).early.view();
    early_bytes_ -= early.size();
    if (const auto& large = slots_.at(slots_.head()).early_large; large != nullptr) [[unlikely]] {
      early_bytes_ -= large->memory_bytes();
      large_replies_.add(writer_.size(), *large);
    }
    writer_.raw(early);
    slots_.pop();
  }
  if (!order_.empty() && std::exchange(slots_.at(slots_.head()).procedure.awaits_head, false)) {
    wake_task(slots_.head());
  }
  flush_pushed();
  check_output_limit();
}

[[gnu::noinline]] void Session::end_waiter() {
  if (waiter_ != nullptr) {
    std::exchange(waiter_, nullptr)->replied();
    hub_.set_wait_timer(*this, 0);
  }
}

void Session::flush_pushed() {
  if (!pushed_.empty() && !transaction_.running()) {
    large_replies_.add(writer_.size(), std::exchange(pushed_large_, {}));
    writer_.raw(pushed_.view());
    pushed_.reset(0);
  }
}

void Session::consumed(size_t size) {
  require(size <= large_replies_.next(writer_.view(), sent_bytes_).size(),
          "the bytes sent must not exceed the pending output");
  ++hub_.stats().writes;
  hub_.stats().bytes_sent += size;
  sent_bytes_ += large_replies_.consume(sent_bytes_, size) ? 0 : size;
  info_.last_active_ms = hub_.service().cluster_now_ms();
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
  if (stalled_ && has_room()) {
    hub_.note_stall_ended(*this);
  }
}

}  // namespace kindred
