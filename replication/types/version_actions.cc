#include "replication/types/version_actions.h"

#include <algorithm>
#include <utility>

#include "replication/types/element_request.h"

namespace kindred {

bool is_of_versions(const Operation& action) {
  const auto write = element_write_of(action);
  return write ? ElementRequest::is_of_versions(write->what)
               : action.kind == OpKind::kPut || action.kind == OpKind::kRemove ||
                     (action.kind == OpKind::kRead && action.has_flag(op_flag::kWantState));
}

bool keeps_siblings(const Operation& action, const Outcome& outcome) {
  return !outcome.applied || action.kind == OpKind::kRead ||
         action.modification == Modification::kExpire ||
         action.modification == Modification::kPersist;
}

Mutation write_of(Workspace& workspace, bool has_siblings) {
  Mutation write = workspace.result();
  if (write.effect == Mutation::Effect::kRegister && has_siblings) {
    write.effect = Mutation::Effect::kKeepSiblings;
  }
  return write;
}

void put_context(std::string* out, const ClientContext& context) {
  put(out, context.floor);
  put(out, static_cast<uint32_t>(context.covered.vector().size()));
  for (const CausalContext::Entry& entry : context.covered.vector()) {
    put(out, entry);
  }
  put(out, static_cast<uint32_t>(context.covered.dots().size()));
  for (const Dot& dot : context.covered.dots()) {
    put(out, dot);
  }
}

ClientContext take_context(Taker& taker) {
  ClientContext context;
  context.floor = taker.take<Dot>();
  for (auto left = taker.take<uint32_t>(); left > 0 && taker.ok(); --left) {
    taker.expect(context.covered.append_entry(taker.take<CausalContext::Entry>()));
  }
  for (auto left = taker.take<uint32_t>(); left > 0 && taker.ok(); --left) {
    taker.expect(context.covered.append_dot(taker.take<Dot>()));
  }
  return context;
}

void put_state(std::string* out, const State& state) {
  put_context(out, {state.context, state.floor});
  put(out, static_cast<uint32_t>(state.siblings.size()));
  for (const Sibling& sibling : state.siblings) {
    put(out, sibling.dot);
    put(out, sibling.expire_at_ms);
    put(out, sibling.type);
    put(out, static_cast<uint8_t>(sibling.is_register));
    put_bytes(out, sibling.value.bytes());
  }
}

State take_state(Taker& taker) {
  ClientContext head = take_context(taker);
  State state;
  state.context = std::move(head.covered);
  state.floor = head.floor;
  for (auto left = taker.take<uint32_t>(); left > 0 && taker.ok(); --left) {
    Sibling& sibling = state.siblings.emplace_back();
    sibling.dot = taker.take<Dot>();
    sibling.expire_at_ms = taker.take<uint64_t>();
    sibling.type = taker.take<uint8_t>();
    sibling.is_register = taker.take<uint8_t>() != 0;
    sibling.value = Value::copied(taker.take_bytes());
  }
  return state;
}

void VersionActions::add_key(const KeyRef& ref, const Keyspace* keyspace, const State& state) {
  keys_.push_back({ref, keyspace, state});
}

void VersionActions::stamp(Key& key, Mutation mutation) {
  if (mutation.effect == Mutation::Effect::kNothing) {
    return;
  }
  keep_within_end(mutation.elements, last_.stamp + stamps_of(mutation.elements) + 1, time_.now_ms);
  to_pass_ = std::max(to_pass_, lowest_stamp(mutation.elements));
  last_.stamp +=
      1 + std::max<Stamp>(stamps_of(mutation.elements), living_strings(key.state, time_.now_ms));
  key.has_changed |= apply_mutation(last_, key.keyspace, mutation, time_.now_ms, &key.state);
}

Outcome VersionActions::run(size_t key, Mutation before, const Operation& action,
                            const MutationLimits& limits) {
  Key& own = keys_[key];
  to_pass_ = std::max(
      {to_pass_, action.context.highest_stamp(), own.has_changed ? 0 : own.state.highest_stamp()});
  stamp(own, std::move(before));
  if (action.kind == OpKind::kRead) {
    Outcome outcome;
    outcome.state = own.state;
    return outcome;
  }
  if (action.kind != OpKind::kModify) {
    return put_version(own, action, limits);
  }
  Workspace fields = workspace(key);
  Outcome outcome = fields.run(action, limits);
  stamp(own, fields.result());
  outcome.dot = outcome.applied ? last_ : Dot{};
  tell_context_of_field(action, &outcome);
  return outcome;
}

Outcome VersionActions::put_version(Key& key, const Operation& action,
                                    const MutationLimits& limits) {
  const bool adds = action.kind == OpKind::kPut;
  ++last_.stamp;
  const bool has_default = action.expire_at_ms == 0 && key.ttl_ms() != 0;
  const NewVersion version{last_, has_default ? time_.now_ms + key.ttl_ms() : action.expire_at_ms,
                           action.value};
  State after = key.state;
  apply_put(after, action.context, last_, adds ? &version : nullptr);
  Outcome outcome;
  if (const size_t count = strings_in(after);
      count > std::max(limits.siblings_max, strings_in(key.state))) {
    outcome.code = OutcomeCode::kTooManySiblings;
    outcome.needed = static_cast<uint8_t>(std::min<size_t>(limits.siblings_max, UINT8_MAX));
    outcome.seen = static_cast<uint8_t>(std::min<size_t>(count, UINT8_MAX));
    return outcome;
  }
  if (adds && action.has_flag(op_flag::kWantEffects) && !key.state.has_live_sibling(time_.now_ms)) {
    outcome.effects = effect::kCreated;
  }
  outcome.applied = key.has_changed = true;
  outcome.context = context_of_put(action.context, after, last_);
  key.state = std::move(after);
  return outcome;
}

Workspace VersionActions::workspace(size_t key) {
  Key& own = keys_[key];
  own.resolution =
      &resolutions_.emplace_back(own.state, own.keyspace, own.ref, time_.now_ms, resolve_);
  return {own.state, own.resolution->shown_or_expired(own.state), time_, own.ttl_ms()};
}

Mutation VersionActions::result(size_t key, Mutation last) {
  Key& own = keys_[key];
  if (!own.has_changed) {
    return last;
  }
  stamp(own, std::move(last));
  Mutation replacement;
  replacement.effect = Mutation::Effect::kState;
  replacement.state = std::make_shared<State>(std::move(own.state));
  replacement.state->own();
  return replacement;
}

}  // namespace kindred
