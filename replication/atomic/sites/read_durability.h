#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "replication/atomic/log/group_log.h"
#include "replication/ports/site_messages.h"

namespace kindred::atomic {

/// Makes a majority store the local writes that a leader's batches have read, for keys that are too
/// large to be included in the log. This runs in parallel with the replication of the batch.
class ReadDurability {
 public:
  ReadDurability(LogContext& context, const GroupLog& log) : context_(context), log_(log) {}

  /// Records that the current batch has read these writes, which this replica stores.
  void add(const KeyRef& key, CausalContext writes);
  /// Closes the current batch, and returns a number to pass to is_durable().
  uint64_t seal(Now now);
  /// Returns true if a majority stores what this batch and all earlier ones have read.
  bool is_durable(uint64_t batch) const {
    return pending_.empty() || pending_.begin()->first > batch;
  }

 private:
  void secure(uint64_t batch, Now now);

  LogContext& context_;
  const GroupLog& log_;
  std::vector<KeyVersion> open_;
  uint64_t last_batch_ = 0;
  std::map<uint64_t, std::vector<KeyVersion>> pending_;
  CallbackGuard guard_;
};

}  // namespace kindred::atomic
