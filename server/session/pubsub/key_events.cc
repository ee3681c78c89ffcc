#include "server/session/pubsub/key_events.h"

#include "replication/types/mutation.h"

namespace kindred::session {

namespace {

struct Event {
  std::string_view name;
  uint32_t event_class = event_class::kString;
};

Event of_modification(const Operation& operation, uint64_t now_ms) {
  switch (operation.modification) {
    case Modification::kSet:
      return {"set"};
    case Modification::kDelete:
    case Modification::kGetDelete:
      return {"del", event_class::kGeneric};
    case Modification::kAppend:
      return {"append"};
    case Modification::kSetRange:
      return {"setrange"};
    case Modification::kIncrement:
      return {"incrby"};
    case Modification::kIncrementByFloat:
      return {"incrbyfloat"};
    case Modification::kExpire:
      return {operation.expire_at_ms <= now_ms ? std::string_view("del") : "expire",
              event_class::kGeneric};
    case Modification::kPersist:
      return {"persist", event_class::kGeneric};
    case Modification::kBitfield:
      return {"setbit"};
    case Modification::kCommand:
    case Modification::kRemoveExpiredFields:
    case Modification::kProcedure:
    case Modification::kMigrate:
    case Modification::kSplitString:
    case Modification::kEvict:
    case Modification::kNone:
      break;
  }
  return {};
}

/// Returns the operation's main keyspace event, such as "set" or "lpush", as opposed to
/// accompanying events such as "new". The name is empty if there is none.
Event event_of(const commands::CommandSpec& spec, const Operation& operation, uint64_t now_ms) {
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
      return of_modification(operation, now_ms);
    default:
      return {};
  }
}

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
  const Event event = event_of(spec, operation, now_ms);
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
  if (outcome.events == 0 &&
      (reads_ || !outcome.applied || (outcome.effects & effect::kUnchanged) != 0)) {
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

}  // namespace kindred::session
