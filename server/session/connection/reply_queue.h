#pragma once

#include <cstdint>
#include <string_view>
#include <utility>

#include <optional>
#include "protocol/resp/writer.h"
#include "server/session/connection/large_replies.h"
#include "server/session/connection/reply_slot.h"

namespace kindred::session {

/// The output of one connection. Replies may be written in any order but are sent in command order,
/// and push messages are sent between them.
class ReplyQueue {
 public:
  ReplySlots& slots() { return slots_; }
  const ReplySlots& slots() const { return slots_; }
  /// These return the slots of the oldest and the newest command in flight, which must exist.
  ReplySlot& first() { return slots_.at(slots_.head()); }
  const ReplySlot& first() const { return slots_.at(slots_.head()); }
  const ReplySlot& last() const { return slots_.at(slots_.head() + slots_.size() - 1); }
  /// Reserves the next position in the reply order, and returns its sequence number. The reply is
  /// discarded if `is_silent` is set or CLIENT REPLY says so.
  uint32_t reserve(const commands::CommandSpec* spec, bool is_silent);
  /// These implement CLIENT REPLY ON, OFF and SKIP.
  void set_enabled(bool is_enabled) { is_enabled_ = is_enabled; }
  void skip_next_reply() { skips_next_ |= is_enabled_; }
  bool skips_next() const { return skips_next_; }
  void set_skips_next(bool skips) { skips_next_ = skips; }

  /// Returns the number of unanswered commands.
  size_t in_flight() const { return slots().size(); }
  bool is_first(uint32_t sequence) const { return sequence == slots().head(); }
  /// Returns whether every unanswered command was sent to a partition leader as a procedure (a
  /// script, transaction or multi-key command).
  bool has_only_procedures() const;
  /// Returns the sequence number of the last command in flight that accesses keys.
  std::optional<uint32_t> last_reply_about_keys() const;
  /// Returns whether a task still reads its arguments from the receive buffer. Parsing must wait
  /// until it has finished.
  bool arguments_are_held() const;
  /// Returns whether a barrier command such as FLUSHALL or CONFIG SET is in flight. Later commands
  /// must wait for it.
  bool is_behind_barrier() const;
  /// Returns whether a script, transaction or multi-stage write is in flight.
  bool has_unfinished_write() const;

  resp::ReplyWriter& writer() { return writer_; }
  const resp::ReplyWriter& writer() const { return writer_; }

  /// Starts the reply of the command with this sequence number.
  resp::ReplyWriter& open(uint32_t sequence);
  [[nodiscard]] bool take_bulk(std::string_view bytes, bool discard);
  /// Finishes the open reply, or drops it if `discard` is set. Returns the number of bytes to send.
  size_t close(uint32_t sequence, bool discard);
  /// Moves the first reply, which must be ready, to the output and frees its slot.
  void flush_first();

  /// Writes a push message. If a reply is open or `defer` is set, the message is kept until
  /// flush_deferred_messages().
  template <typename Write>
  void push_message(Write&& write, bool defer) {
    const bool waits = reply_open_ || defer;
    if (waits) {
      std::swap(writer_.buffer(), pushed_);
    }
    pushes_large_to_ = waits ? &pushed_large_ : &large_replies_;
    write(writer_);
    pushes_large_to_ = nullptr;
    if (waits) {
      std::swap(writer_.buffer(), pushed_);
    }
  }
  bool has_deferred_messages() const { return !pushed_.empty(); }
  void flush_deferred_messages();

  /// Returns the next chunk of bytes to send.
  std::string_view output() const { return large_replies_.next(writer_.view(), sent_bytes_); }
  /// Removes the first `size` bytes of output().
  void consume(size_t size);
  /// Discards all output after the client has disconnected.
  void drop_output();
  /// Frees the buffers. No command may be in flight and no output may be pending.
  void shrink();

  /// Returns the size of the large value that is being sent, or 0.
  size_t leaving_value_bytes() const { return large_replies_.next_value_bytes(sent_bytes_); }
  /// Returns the number of bytes that are ready to be sent.
  size_t pending_bytes() const {
    return writer_.size() - sent_bytes_ + large_replies_.unsent_bytes();
  }
  /// Returns pending_bytes() plus the size of finished replies that wait for earlier ones.
  size_t unread_bytes() const { return pending_bytes() + early_bytes_; }
  /// Returns a cheap upper bound on unread_bytes().
  size_t held_bytes() const { return writer_.size() + large_replies_.held_bytes() + early_bytes_; }
  size_t deferred_bytes() const { return pushed_.size() + pushed_large_.held_bytes(); }
  size_t memory_bytes() const {
    return writer_.buffer().capacity_bytes() + large_replies_.memory_bytes() + early_bytes_ +
           pushed_.capacity_bytes() + pushed_large_.memory_bytes() + slots_.capacity_bytes();
  }

 private:
  resp::ReplyWriter writer_;    // Holds the output buffer.
  size_t sent_bytes_ = 0;       // How much of the output buffer has been sent.
  LargeReplies large_replies_;  // The large values to interleave with the output buffer.
  size_t reply_mark_ = 0;       // The buffer offset of the reply that is being written.
  size_t early_bytes_ = 0;      // The size of finished replies that wait for earlier ones.
  ReplySlots slots_;
  resp::ReplyBuffer pushed_;   // Push messages that wait for the current reply to be finished.
  LargeReplies pushed_large_;  // The large values of `pushed_`.
  /// While a push message is being written, the list to which its large values are added instead of
  /// being copied. It is null at other times.
  LargeReplies* pushes_large_to_ = nullptr;
  bool is_enabled_ = true;
  bool skips_next_ = false;
  bool reply_open_ = false;
  uint32_t open_sequence_ = 0;
};

}  // namespace kindred::session
