#pragma once

#include <cstdint>
#include <mutex>
#include <unordered_map>

#include "replication/base/timing.h"
#include "replication/ports/large_ports.h"

namespace kindred::peers {

/// Records when each large transfer last made progress, so that requests waiting for it do not time
/// out. Messages are identified by their ID, and records by the hash of their key. This class is
/// thread-safe.
class TransferProgress {
 public:
  /// The minimum interval between progress reports to other nodes for one key.
  static constexpr uint64_t kReportIntervalUs = timing::kProgressIntervalUs;

  void record(MessageId id, uint64_t now_us) {
    if (id != 0) {
      const std::lock_guard lock(mutex_);
      note(id, now_us);
    }
  }
  /// Records local progress on a key. Returns true if it is time to report that to the other nodes.
  [[nodiscard]] bool record_key(uint64_t key_hash, uint64_t now_us) {
    const std::lock_guard lock(mutex_);
    note(LargeRecordPorts::kAnyKey, now_us);
    Transfer& transfer = note(key_hash, now_us);
    const bool is_due = now_us >= transfer.reported_us + kReportIntervalUs;
    transfer.reported_us = is_due ? now_us : transfer.reported_us;
    return is_due;
  }

  /// Returns the time of the last progress, or 0 if there was none recently.
  uint64_t progress_us(MessageId id) const {
    const std::lock_guard lock(mutex_);
    const auto found = transfers_.find(id);
    return found != transfers_.end() ? found->second.progress_us : 0;
  }

 private:
  struct Transfer {
    uint64_t progress_us = 0;
    uint64_t reported_us = 0;
  };
  static constexpr uint64_t kRememberedUs = timing::kExtensionUsMax;

  Transfer& note(uint64_t id, uint64_t now_us) {
    if (now_us > swept_us_ + kRememberedUs) {
      swept_us_ = now_us;
      std::erase_if(transfers_, [now_us](const auto& one) {
        return one.second.progress_us + kRememberedUs < now_us;
      });
    }
    Transfer& transfer = transfers_[id];
    transfer.progress_us = now_us;
    return transfer;
  }

  mutable std::mutex mutex_;
  std::unordered_map<uint64_t, Transfer> transfers_;
  uint64_t swept_us_ = 0;
};

}  // namespace kindred::peers
