#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include <functional>
#include "protocol/command/command_spec.h"
#include "protocol/resp/writer.h"
#include "replication/colocation/procedure_order.h"
#include "replication/ports/operation.h"
#include "server/load/hot_keys.h"
#include "server/session/connection/large_replies.h"

namespace kindred::session {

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
  uint64_t started_us = 0;
  size_t reply_bytes = 0;  // The size of the reply, once it is ready.
  /// The keys to which RING HOTKEYS attributes the reply, while it is pending.
  boost::container::small_vector<load::KeyTag, 1> counted_keys;
  uint32_t counted_times = 0;  // The result of HotKeys::sample() for `counted_keys`.
  Credit credit;
  bool returns_data = false;  // Whether the size of the reply predicts that of later ones.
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

}  // namespace kindred::session
