#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "replication/ports/ports.h"

namespace kindred {

/// At a worker that is busy with reads, scripts that write begin together, in waves. One by one
/// each would have a sync of every owner to itself, at the readers' cost (docs/design/scripts.md).
/// No answer depends on it. One thread, the worker's.
class ScriptWaves {
 public:
  /// No script waits longer.
  static constexpr uint64_t kGapMs = 8;
  /// A larger wave would save little more.
  static constexpr size_t kScriptsMax = 8;
  /// Whether there are waves is decided so often, by what was seen meanwhile.
  static constexpr uint64_t kPeriodMs = 50;
  static constexpr uint64_t kReadsPerWriteMin = 16;

  /// Requests that the worker has coordinated since its start.
  struct Requests {
    uint64_t reads = 0;
    uint64_t writes = 0;
  };
  /// In each turn in which the worker has many busy clients, and syncs its writes. Waves end by
  /// themselves where this is not called any more.
  void note_busy(const Requests& requests, uint64_t now_ms);

  /// A script that is expected to write is about to begin. True: `token` will be in take_wave().
  [[nodiscard]] bool waits(uint64_t client_id, ClientToken token, uint64_t now_ms);
  void stop_waiting(ClientToken token) { std::erase(waiting_, token); }
  /// Something waits behind a script: the wave is due at once.
  void hurry() { is_hurried_ = !waiting_.empty(); }
  /// When the next wave is due; nothing where no script waits.
  std::optional<uint64_t> due_ms() const;
  [[nodiscard]] std::vector<ClientToken> take_wave();

 private:
  uint64_t period_began_ms_ = 0;
  Requests before_;                // as the period began
  uint64_t scripts_ = 0;           // of this period
  std::vector<uint64_t> clients_;  // that sent them; no more than it takes for a full wave
  size_t wave_size_ = 0;           // below 2: no waves
  size_t size_max_ =
      kScriptsMax;  // what the last wave had that waited in vain, and one more each period
  bool is_hurried_ = false;
  uint64_t first_came_ms_ = 0;  // of those that wait
  std::vector<ClientToken> waiting_;
};

}  // namespace kindred
