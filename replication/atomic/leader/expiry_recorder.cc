#include "replication/atomic/leader/expiry_recorder.h"

#include <string>

#include "replication/atomic/commit/participant.h"
#include "replication/atomic/leader/term_state.h"

namespace kindred::atomic {

using types::DueExpiry;

DueExpiry ExpiryRecorder::due(const KeyRef& name, const types::StagedKey& key, uint64_t now_ms,
                              OpFlags flags) const {
  const DueExpiry found = types::due_expiry(key.head(), key.collection(), now_ms,
                                            (flags & op_flag::kWantFingerprint) != 0);
  if (found == DueExpiry::kNone || !term_.core.topology.records_expiry(name)) {
    return DueExpiry::kNone;
  }
  const auto is_closed = keys_closed_for_migration(term_.core.topology.cluster());
  return is_closed && is_closed(name) ? DueExpiry::kNone : found;
}

std::optional<Outcome> ExpiryRecorder::run(DueExpiry due, const KeyRef& name,
                                           const types::StagingContext& staging,
                                           types::StagedKey* key,
                                           std::optional<BackgroundOperation>* background) {
  if (due == DueExpiry::kKey) {
    Outcome outcome;
    outcome.dot = types::end_expired_key(staging, key);
    return outcome;
  }
  Operation removal;
  removal.kind = OpKind::kModify;
  removal.modification = Modification::kRemoveExpiredFields;
  removal.key = name;
  removal.expired_by_ms = staging.time.now_ms;
  std::optional<Outcome> outcome = try_operation(term_, removal, staging, key);
  if (!outcome && background != nullptr) {
    background->emplace(term_, removal, staging, *key);
  }
  return outcome;
}

void ExpiryRecorder::commit(WorkingKey& key, types::StagedKey changed, const Outcome& outcome) {
  if (outcome.dot.is_zero()) {
    return;
  }
  term_.core.clock.observe(term_.core.now_ms, outcome.dot.stamp);
  term_.working_set.note_write(key);
  key.current = std::move(changed);
  term_.batch.has_expiry = true;
  announce(key.name.ref(), outcome.detail_as<FieldRemoval>());
}

void ExpiryRecorder::announce(const KeyRef& name, const FieldRemoval& removal) {
  if (removal.has_expired && term_.core.notifications.wants_expired_fields) {
    events_.push_back({term_.open_index(), {std::string(name.key), removal.is_emptied}});
  }
}

void ExpiryRecorder::publish() {
  while (!events_.empty() && events_.front().first <= term_.log.entries().committed().index) {
    term_.core.notifications.expired_fields.push_back(std::move(events_.front().second));
    events_.pop_front();
  }
}

}  // namespace kindred::atomic
