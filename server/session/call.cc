#include "server/session/call.h"

#include "protocol/command/errors.h"
#include "server/session/procedures/key_access.h"
#include "server/session/procedures/script_session.h"
#include "server/session/service/outcome_text.h"

namespace kindred::session {

namespace {

/// As in Redis, commands that only inspect a key, such as EXISTS and TTL, do not count as accesses.
/// The commands inside a procedure are counted where they run.
bool is_access(const commands::CommandSpec& spec, const Operation& operation, bool no_touch) {
  if (operation.modification == Modification::kProcedure ||
      operation.modification == Modification::kDelete || spec.id == commands::CommandId::kScan) {
    return false;
  }
  if (spec.id == commands::CommandId::kTouch) {
    return true;
  }
  const bool reads_value = operation.kind == OpKind::kRead &&
                           !operation.has_flag(op_flag::kWithoutValues) &&
                           !spec.name.starts_with("object|") && !spec.name.starts_with("memory|");
  return !no_touch && (reads_value || is_write(operation.kind));
}

/// Returns the kind of failure that an error reply stands for, as far as stops_pipeline() cares.
OutcomeCode failure_in(std::string_view error) {
  return error.starts_with("NOQUORUM ") || error.starts_with("NOREPLICAS ")
             ? OutcomeCode::kNoReplicas
         : error.starts_with("TRYAGAIN ") ? OutcomeCode::kOverloaded
                                          : OutcomeCode::kOk;
}

/// Returns whether the shard must order the operation with those of other strict commands. A task
/// that waits for all earlier commands also holds up the later ones, unless it is a procedure.
bool needs_link(const ReplySlot& slot, const Operation& operation) {
  const bool runs_alone = slot.is_parallel || (slot.task != nullptr && slot.spec->waits_for_all);
  return slot.is_strict && !slot.is_blocking &&
         (operation.modification == Modification::kProcedure || !runs_alone);
}

}  // namespace

Call::~Call() {
  if (open_) {
    session_.close_reply(sequence_);
  }
}

KeyRef Call::key(size_t index) {
  const auto known = static_cast<size_t>(spec().keys.first);
  if (first_key_ != nullptr && index == known) {
    return *first_key_;
  }
  return session_.key(arg(index));
}

resp::ReplyWriter& Call::reply() {
  if (!open_) {
    open_ = true;
    return session_.replies_.open(sequence_);
  }
  return session_.replies_.writer();
}

void Call::error(std::string_view text) {
  // An internal session runs commands for a script or transaction. Its errors are counted when the
  // result reaches the client's own session, so do not count them twice.
  if (!session_.is_internal()) {
    SessionStats& stats = hub().stats();
    stats.count_error(text);
    ++stats.of(spec().id).failed;
    if (is_client_traffic(spec())) {
      hub().metrics().traffic().count_error(text);
    }
  }
  // The shard does not see every failure of a write. A script can return any text as its error.
  if (slot().is_strict_write && !is_script_call(spec())) {
    session_.strict_order().status().note(failure_in(text));
  }
  reply().error(text);
}

void Call::no_reply() {
  static_cast<void>(reply());
}

bool Call::failed(const Outcome& outcome) {
  if (outcome.code == OutcomeCode::kOk) {
    return false;
  }
  if (outcome.code == OutcomeCode::kRequestTooLarge && session_.internal_.is_in_procedure) {
    session_.internal_.owner->keys()->refuse_as_too_large();
  }
  const ReplySlot& own = slot();
  const bool writes = own.spec->has(commands::CommandFlag::kWrite);
  const uint32_t timeout_ms = own.timeout_ms != 0 ? own.timeout_ms : hub().request_timeout_ms();
  error(outcome_error(outcome, writes, timeout_ms));
  return true;
}

void Call::note_lookup(const Outcome& outcome) {
  if (outcome.code == OutcomeCode::kOk && looks_keys_up(spec()) && !slot().are_lookups_counted) {
    SessionStats& stats = hub().stats();
    ++(is_hit(outcome, now_ms()) ? stats.keyspace_hits : stats.keyspace_misses);
  }
}

Operation Call::operation(OpKind kind, size_t key_index) {
  Operation operation;
  operation.kind = kind;
  operation.key = key(key_index);
  return operation;
}

Operation Call::deletion() {
  Operation removal = operation(OpKind::kModify);
  removal.modification = Modification::kDelete;
  return removal;
}

void Call::submit(const Operation& operation, OutcomeRenderer render) {
  ReplySlot& own = slot();
  own.render = render;
  own.timeout_ms = operation.quorum.timeout_ms;
  ask(operation, 0);
}

void Call::start(std::unique_ptr<Task> task) {
  Task& started = *task;
  slot().task = std::move(task);
  started.start(*this);
}

bool Call::stall_until_first() {
  stalled_ = !session_.replies().is_first(sequence_);
  return stalled_;
}

void Call::ask(const Operation& operation, uint32_t part, bool is_recorded) {
  if (hub().settings().cache.tracks_accesses() &&
      is_access(spec(), operation, session_.info().no_touch)) {
    hub().gateway().note_use(operation.key,
                             is_write(operation.kind) ? KeyUse::Kind::kWrite : KeyUse::Kind::kRead);
  }
  if (session_.internal().is_in_procedure) {
    return session_.internal_.owner->execute(operation, part);
  }
  if (is_write(operation.kind) && is_recorded) {
    session_.write_history().note_submitted(
        operation, hub().gateway().layout().log_group(operation.key.partition), parts(part));
  }
  session_.count_request();
  Operation sent = operation;
  if (needs_link(slot(), operation)) {
    sent.pipeline = {&session_.strict_order().status(),
                     slot().is_strict_write && is_write(operation.kind)};
  }
  if (operation.value.size() >= kLargeValueBytes && !operation.value.is_owned()) [[unlikely]] {
    // A large value keeps a reference to the receive buffer, so that it does not have to be copied.
    sent.value = Value::traced(operation.value.bytes());
  }
  hub().gateway().submit(token(part), session_.info().id, spec(), sent);
}

void Call::compute(size_t bytes, std::function<void()> job, std::function<void(Call&)> next) {
  if (bytes > kInlineBytesMax) {
    slot().after_compute = std::move(next);
    return run_in_background(std::move(job));
  }
  job();
  pace(bytes, std::move(next));
}

void Call::pace(size_t bytes, std::function<void(Call&)> next) {
  slot().computed_bytes += bytes;
  if (slot().computed_bytes <= kInlineBytesMax) {
    return next(*this);
  }
  slot().computed_bytes = 0;
  slot().after_compute = std::move(next);
  yield_task();
}

RequestMemory Call::memory() {
  return session_.internal_.is_in_procedure ? session_.internal_.owner->keys()->memory()
                                            : RequestMemory();
}

bool Call::stops_for_memory(const RequestMemory& account) {
  const bool is_over_limit = account.exceeds(memory_limit());
  if (is_over_limit && session_.internal_.is_in_procedure) {
    session_.internal_.owner->keys()->refuse_as_too_large();
  }
  return is_over_limit;
}

bool Call::lacks_memory(const RequestMemory& account) {
  return account.exceeds(memory_limit()) && failed(failure(OutcomeCode::kRequestTooLarge));
}

bool Call::lacks_memory_for(uint64_t bytes) {
  RequestMemory account = memory();
  account.add(bytes);
  return lacks_memory(account);
}

}  // namespace kindred::session
