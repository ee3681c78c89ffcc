#include "server/session/pubsub/notifications.h"

#include <utility>

#include "protocol/command/keyspace_events.h"

namespace kindred::session {

namespace {

constexpr ClientToken kProcedureToken = ~ClientToken{0};

}  // namespace

void Notifications::note_submitted(uint32_t wanted, ClientToken token,
                                   const commands::CommandSpec& spec, const Operation& operation,
                                   Writer writer, uint64_t now_ms) {
  // Record reads only if keymiss events are enabled, and all other operations always. That includes
  // WAIT: note_outcome() would otherwise mistake its outcome for a write to an unknown key, and
  // invalidate all client caches.
  if (!is_read(operation.kind) || (wanted & event_class::kKeyMiss) != 0) {
    in_flight_.insert_or_assign(
        token, Pending{{spec, operation, now_ms},
                       is_write(operation.kind) ? std::optional<std::string>(operation.key.key)
                                                : std::nullopt,
                       writer,
                       operation.modification == Modification::kProcedure});
  }
}

void Notifications::note_outcome(uint32_t wanted, ClientToken token, const Outcome& outcome) {
  const bool is_unknown = outcome.code == OutcomeCode::kNoQuorumWrite;
  const bool invalidates_keys =
      (wanted & notifications::kWantChangedKeys) != 0 && (is_unknown || !outcome.dot.is_zero());
  auto found = in_flight_.extract(token);
  if (found.empty()) {
    // note_submitted() did not record this operation, so its key is unknown. If it may have
    // written, client caches must drop all their keys.
    gathered_.all_keys = gathered_.all_keys || invalidates_keys;
    deferred_events_.erase(token);
    return;
  }
  Pending& pending = found.mapped();
  if (pending.is_procedure) {
    gathered_.all_keys |= invalidates_keys && is_unknown;
    return;
  }
  add_events(wanted, token, pending.events, outcome);
  if (invalidates_keys && pending.written) {
    const bool is_settled = !is_unknown && outcome.strict && pending.writer.overlaps_read_quorum;
    gathered_.keys.push_back({std::move(*pending.written), pending.writer.client_id, is_settled});
  }
}

void Notifications::note_action(uint32_t wanted, const commands::CommandSpec& spec,
                                const Operation& action, const Outcome& outcome, uint64_t now_ms) {
  add_events(wanted, kProcedureToken, {spec, action, now_ms}, outcome);
}

void Notifications::add_events(uint32_t wanted, ClientToken token, const KeyEvents& of,
                               const Outcome& outcome) {
  std::vector<notifications::KeyEvent> events;
  of.add_to(&events, outcome);
  if (auto earlier = deferred_events_.extract(token); !earlier.empty()) {
    events.push_back(std::move(earlier.mapped()));
  } else if (of.is_deferred_event() && !events.empty()) {
    deferred_events_[token] = std::move(events.back());
    events.pop_back();
  }
  for (notifications::KeyEvent& event : events) {
    if ((wanted & event.event_class) != 0) {
      gathered_.events.push_back(std::move(event));
    }
  }
}

}  // namespace kindred::session
