#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "server/session/call.h"
#include "server/session/connection/write_history.h"
#include "server/session/task.h"

namespace kindred::commands {

/// Writes the reply of WAIT or WAITAOF. `replicas` is the number of additional replicas.
void write_wait_reply(Call& call, int64_t replicas);

/// Implements WAIT and WAITAOF. For each key in the connection's WriteHistory, it asks a
/// coordinator to replicate the key and count the replicas, and it replies with the lowest count.
/// It makes short repeated passes over the keys, so that it stops soon after a client disconnects.
class Wait final : public session::Task {
 public:
  Wait(int64_t replicas, uint64_t until_ms) : replicas_(replicas), until_ms_(until_ms) {}

  /// The history must not be empty.
  void start(Call& call) override;
  void operation_done(Call& call, uint32_t part, Outcome& outcome) override;
  /// Later commands must wait, because they would change the history.
  bool holds_arguments() const override { return true; }

 private:
  using Write = session::WriteHistory::Write;
  struct AwaitedKey {
    std::vector<Write*> writes;
    bool is_whole_partition = false;
    uint8_t replicas() const;
  };

  void begin_pass(Call& call, size_t window);
  void advance(Call& call);
  [[nodiscard]] bool step(Call& call);
  void ask(Call& call, size_t index);
  void end_pass(Call& call);

  const int64_t replicas_;
  const uint64_t until_ms_;
  std::vector<AwaitedKey> keys_;
  /// The count that this pass can still reach. Other keys need not wait for more replicas.
  int64_t attainable_ = 0;
  /// The index in `keys_` for each part number, and the part numbers that can be reused.
  std::vector<size_t> key_of_part_;
  std::vector<uint32_t> free_parts_;
  size_t next_ = 0;
  size_t in_flight_ = 0;
  size_t window_ = 0;  // The limit on `in_flight_`.
  uint64_t pass_began_ms_ = 0;
  uint64_t attempt_ms_ = 0;
  bool has_replied_ = false;
  session::Pump pump_;
};

}  // namespace kindred::commands
