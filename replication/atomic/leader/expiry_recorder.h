#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <utility>

#include "replication/atomic/leader/working_set.h"
#include "replication/core/replica_notifications.h"
#include "replication/types/execution/due_expiry.h"

namespace kindred::atomic {

class BackgroundOperation;
class TermState;

/// Turns the expiry of a key or of hash fields into a logged write before a command relies on it.
/// No later command can then find them alive, whatever its clock says (docs/design/leader.md).
class ExpiryRecorder {
 public:
  explicit ExpiryRecorder(TermState& term) : term_(term) {}

  /// Returns what has to be recorded before an operation with these flags uses the key.
  types::DueExpiry due(const KeyRef& name, const types::StagedKey& key, uint64_t now_ms,
                       OpFlags flags) const;
  /// Ends the key, or removes up to kExpiredFieldsPerRequest fields. If that needs the disk, it
  /// starts `background` instead, if there is one, and returns nullopt.
  [[nodiscard]] std::optional<Outcome> run(types::DueExpiry due, const KeyRef& name,
                                           const types::StagingContext& staging,
                                           types::StagedKey* key,
                                           std::optional<BackgroundOperation>* background);
  /// Adds the result of run() to the current batch.
  void commit(WorkingKey& key, types::StagedKey changed, const Outcome& outcome);
  /// Schedules the keyspace event of such a result for when the current batch has committed.
  void announce(const KeyRef& name, const FieldRemoval& removal);
  /// Publishes the events whose batches have committed.
  void publish();

 private:
  TermState& term_;
  std::deque<std::pair<LogIndex, core::ReplicaNotifications::ExpiredFields>> events_;
};

}  // namespace kindred::atomic
