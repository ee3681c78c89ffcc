#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/command/command_spec.h"
#include "protocol/resp/writer.h"
#include "replication/base/small_vector.h"
#include "replication/causal/value.h"
#include "replication/colocation/procedure_order.h"
#include "replication/ports/operation.h"
#include "server/load/hot_keys.h"

namespace kindred::session {

/// The large values in a client's output. They are not copied into the output buffer. Each is sent
/// from its own memory when the output reaches its offset in that buffer. Not thread-safe.
class LargeReplies {
 public:
  bool empty() const { return values_.empty(); }
  size_t unsent_bytes() const { return held_bytes_ - first_sent_; }
  size_t held_bytes() const { return held_bytes_; }
  /// Returns the size of the memory blocks that the values keep alive, which may exceed their own
  /// size.
  size_t memory_bytes() const { return memory_bytes_; }

  /// Inserts a value at buffer offset `at`, which must follow all earlier offsets. `value` must own
  /// its bytes.
  void add(size_t at, Value value) {
    held_bytes_ += value.size();
    // Adjacent values that share a memory block count that block only once.
    if (empty() || !values_.back().value.shares_block_with(value)) {
      memory_bytes_ += value.block_bytes();
    }
    values_.push_back({at, std::move(value)});
  }
  /// Adds the values of another buffer that is being appended at offset `at`.
  void add(size_t at, const LargeReplies& others) {
    for (const Entry& entry : others.values_) {
      add(at + entry.at, entry.value);
    }
  }
  /// Returns the total size of the values whose offset is greater than `at`.
  size_t bytes_after(size_t at) const {
    size_t bytes = 0;
    for (auto next = values_.rbegin(); next != values_.rend() && next->at > at; ++next) {
      bytes += next->value.size();
    }
    return bytes;
  }

  /// Returns the next bytes to send, given that `sent` bytes of `buffer` have been sent.
  std::string_view next(std::string_view buffer, size_t sent) const {
    if (empty()) [[likely]] {
      return buffer.substr(sent);
    }
    const Entry& first = values_.front();
    return sent < first.at ? buffer.substr(sent, first.at - sent)
                           : first.value.bytes().substr(first_sent_);
  }
  /// Returns the size of the value that next() is part of, or 0 if next() is part of the buffer.
  size_t next_value_bytes(size_t sent) const {
    return empty() || sent < values_.front().at ? 0 : values_.front().value.size();
  }
  /// Records that `size` bytes of next() were sent. Returns false if they belonged to the buffer.
  [[nodiscard]] bool consume(size_t sent, size_t size) {
    if (empty() || sent < values_.front().at) [[likely]] {
      return false;
    }
    first_sent_ += size;
    if (first_sent_ == values_.front().value.size()) {
      held_bytes_ -= std::exchange(first_sent_, 0);
      const Value sent_value = std::move(values_.front().value);
      values_.pop_front();
      if (empty() || !values_.front().value.shares_block_with(sent_value)) {
        memory_bytes_ -= sent_value.block_bytes();
      }
    }
    return true;
  }
  /// Adjusts the offsets after the first `size` bytes have been removed from the buffer.
  void shift(size_t size) {
    for (Entry& entry : values_) {
      entry.at -= size;
    }
  }

 private:
  struct Entry {
    size_t at = 0;
    Value value;
  };

  std::list<Entry> values_;
  size_t held_bytes_ = 0;
  size_t memory_bytes_ = 0;
  size_t first_sent_ = 0;  // How many bytes of the first value have been sent.
};

class Call;
class Task;

/// Writes the reply of a single-operation command. It is called once, and can read the values that
/// the handler stored in the reply slot.
using OutcomeRenderer = void (*)(Call& call, Outcome& outcome);

/// The bytes that the AdmissionGate has granted for a command's arguments and its predicted reply.
struct Credit {
  /// Counts against SessionSettings::request_bytes_max, from before the arguments are received.
  size_t memory = 0;
  /// Counts against SessionSettings::running_bytes_max, only while the command is in flight.
  size_t transfer = 0;
};

/// Holds a command's position in its connection's reply order, from the start of the command until
/// its reply is in the output buffer.
struct ReplySlot {
  ReplySlot();
  ~ReplySlot();
  ReplySlot(ReplySlot&&) noexcept;
  ReplySlot& operator=(ReplySlot&&) noexcept;

  /// Clears the slot for the next command, keeping small buffers allocated.
  void reset();

  const commands::CommandSpec* spec = nullptr;
  OutcomeRenderer render = nullptr;  // Set for a command that submits a single operation.
  /// The command's original task, if atomic execution failed and the command was restarted key by
  /// key. It is kept alive because it owns the arguments.
  std::unique_ptr<Task> replaced_task;
  std::unique_ptr<Task> task;  // Set for a command that runs as a task.
  int64_t number = 0;          // A number that the command's handler saves for use in `render`.
  uint32_t timeout_ms = 0;     // The timeout to report in errors, or 0 for the configured one.
  OpFlags flags = 0;           // Flags that the command's handler saves for use in `render`.
  bool ready = false;          // Whether the reply has been written.
  bool suppressed = false;     // Whether CLIENT REPLY OFF or SKIP discards the reply.
  std::function<void(Call&)> after_compute;  // The continuation of a pending Call::compute().
  size_t computed_bytes = 0;  // The work that the command has done since it last yielded.
  colocation::ProcedureOrder::Entry procedure;
  bool is_strict = false;  // Whether the session's StrictOrder counts the command.
  bool is_strict_write = false;
  bool is_blocking = false;  // Whether it may block. It then decides itself when it has failed.
  /// Whether its reads run in parallel, because no other command of the connection runs beside it.
  bool is_parallel = false;
  bool are_lookups_counted = false;  // Whether further reads are left out of keyspace_hits.
  uint64_t started_us = 0;
  size_t reply_bytes = 0;  // The size of the reply, once it is ready.
  /// The keys to which RING HOTKEYS attributes the reply, while it is pending.
  boost::container::small_vector<load::KeyTag, 1> counted_keys;
  uint32_t counted_times = 0;  // The result of HotKeys::sample() for `counted_keys`.
  Credit credit;
  bool returns_data = false;  // Whether the size of the reply predicts that of later ones.
  bool is_divisible = false;  // Whether it is in flight as part of an Account::is_divisible.
  std::string shown;          // The arguments, saved for SLOWLOG while the command is in flight.
  /// Bytes that the handler saves until the reply is written, such as the key name or the encoded
  /// request.
  std::string key;
  resp::ReplyBuffer early;  // Holds the reply while earlier replies are still pending.
  /// The large values that belong to the reply in `early` but were not copied into it, or null.
  std::unique_ptr<LargeReplies> early_large;
};

/// A growable ring buffer of a connection's reply slots, in command order.
class ReplySlots {
 public:
  bool empty() const { return head_ == tail_; }
  uint32_t size() const { return tail_ - head_; }
  uint32_t head() const { return head_; }
  /// Returns the size of the slot array, excluding memory that the slots point to.
  size_t capacity_bytes() const { return slots_.capacity() * sizeof(ReplySlot); }

  /// Appends a slot and returns its sequence number. This invalidates references to slots. At most
  /// kSlotsMax slots may be in use.
  uint32_t push();
  /// Removes the most recently pushed slot.
  void unpush();
  /// Frees the first slot.
  void pop();
  /// Returns the slot for a sequence number, or for its low bits as stored in a token.
  ReplySlot& at(uint32_t sequence) { return slots_[sequence & (slots_.size() - 1)]; }
  const ReplySlot& at(uint32_t sequence) const { return slots_[sequence & (slots_.size() - 1)]; }
  /// Reconstructs the full sequence number of an active slot from its low bits.
  uint32_t sequence_of(uint32_t low_bits) const;
  bool in_use(uint32_t sequence) const { return sequence - head_ < size(); }

 private:
  void grow();

  std::vector<ReplySlot> slots_;  // The size is a power of two.
  uint32_t head_ = 0;
  uint32_t tail_ = 0;
};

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
