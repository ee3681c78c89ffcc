#include "server/session/pubsub/key_events.h"

#include <utility>

#include "protocol/command/keyspace_events.h"
#include "replication/types/mutation.h"

namespace kindred::session {

namespace {

struct Event {
  std::string_view name;
  uint32_t event_class = event_class::kString;
};

/// Returns the operation's main keyspace event, such as "set", as opposed to
/// accompanying events such as "new". The name is empty if there is none, or if a KeyHandler
/// reports the events.
Event event_of(const commands::CommandSpec& spec, const Operation& operation) {
  const bool deletes =
      operation.kind == OpKind::kRemove || operation.modification == Modification::kDelete;
  switch (spec.id) {
    case commands::CommandId::kRename:
    case commands::CommandId::kRenamenx:
      return {deletes ? std::string_view("rename_from") : "rename_to", event_class::kGeneric};
    case commands::CommandId::kMove:
      return {deletes ? std::string_view("move_from") : "move_to", event_class::kGeneric};
    case commands::CommandId::kCopy:
      return {"copy_to", event_class::kGeneric};
    case commands::CommandId::kRestore:
    case commands::CommandId::kRestoreAsking:
      return {deletes ? std::string_view("del") : "restore", event_class::kGeneric};
    default:
      break;
  }
  if (!deletes) {
    switch (spec.id) {
      case commands::CommandId::kSort:
        return {"sortstore", event_class::kList};
      case commands::CommandId::kSinterstore:
      case commands::CommandId::kSunionstore:
      case commands::CommandId::kSdiffstore:
        return {spec.name, event_class::kSet};
      case commands::CommandId::kZinterstore:
      case commands::CommandId::kZunionstore:
      case commands::CommandId::kZdiffstore:
      case commands::CommandId::kZrangestore:
      case commands::CommandId::kGeosearchstore:
        return {spec.name, event_class::kSortedSet};
      case commands::CommandId::kGeoradius:
      case commands::CommandId::kGeoradiusbymember:
        return {"georadiusstore", event_class::kSortedSet};
      default:
        break;
    }
  }
  switch (operation.kind) {
    case OpKind::kSet:
      return {"set"};
    case OpKind::kPut:
      return {"dput"};
    case OpKind::kRemove:
      return {"ddel", event_class::kGeneric};
    case OpKind::kModify:
      return deletes                                        ? Event{"del", event_class::kGeneric}
             : operation.modification == Modification::kSet ? Event{"set"}
                                                            : Event{};
    default:
      return {};
  }
}

constexpr ClientToken kProcedureToken = ~ClientToken{0};

}  // namespace

bool looks_keys_up(const commands::CommandSpec& spec) {
  return (spec.has(commands::CommandFlag::kReadonly) &&
          spec.id != commands::CommandId::kDexplain) ||
         spec.id == commands::CommandId::kGetdel || spec.id == commands::CommandId::kGetex ||
         spec.id == commands::CommandId::kGetset;
}

bool is_hit(const Outcome& outcome, uint64_t now_ms) {
  // `has_value` does not prove that the key exists if the outcome is a query result
  // (`is_answered`). HMGET, for example, returns a list of nulls for a missing key.
  return (outcome.has_value && !outcome.is_answered) ||
         types::winner(outcome.state, now_ms) != nullptr;
}

KeyEvents::KeyEvents(const commands::CommandSpec& spec, const Operation& operation, uint64_t now_ms)
    : database_(operation.key.database),
      key_(operation.key.key),
      now_ms_(now_ms),
      reads_(!is_write(operation.kind)),
      may_miss_(looks_keys_up(spec)) {
  if (reads_) {
    return;
  }
  const Event event = event_of(spec, operation);
  name_ = event.name;
  class_ = event.event_class;
  sets_expiry_ = name_ == "set" && operation.expire_at_ms != 0;
  is_of_elements_ = operation.modification == Modification::kCommand;
  is_deferred_event_ = name_ == "rename_to" || name_ == "move_to";
}

void KeyEvents::add_to(std::vector<notifications::KeyEvent>* events, const Outcome& outcome) const {
  const auto add_if = [&](bool condition, std::string_view name, uint32_t its_class) {
    if (condition) {
      events->push_back({database_, key_, std::string(name), its_class});
    }
  };
  if (outcome.code != OutcomeCode::kOk) {
    return;
  }
  add_if(may_miss_ && !is_hit(outcome, now_ms_), "keymiss", event_class::kKeyMiss);
  if (outcome.events == 0 && (reads_ || !outcome.applied)) {
    return;
  }
  add_if((outcome.effects & effect::kCreated) != 0, "new", event_class::kNewKey);
  add_if(!name_.empty(), name_, class_);
  for (size_t i = 0; i < std::size(kCommandEvents); ++i) {
    add_if((outcome.events >> i & 1) != 0, kCommandEvents[i].first, kCommandEvents[i].second);
  }
  add_if(sets_expiry_, "expire", event_class::kGeneric);
  add_if(is_of_elements_ && (outcome.effects & effect::kRemoved) != 0, "del",
         event_class::kGeneric);
}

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
