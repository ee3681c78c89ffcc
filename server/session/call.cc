#include "server/session/call.h"

#include "replication/ring/invariant.h"
#include "replication/types/element_request.h"
#include "replication/types/mutation.h"
#include "replication/types/version_actions.h"
#include "server/session/outcome_text.h"

namespace kindred {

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
  return session_.key(args_[index]);
}

ReplyWriter& Call::reply() {
  if (!open_) {
    open_ = true;
    return session_.open_reply(sequence_);
  }
  return session_.writer_;
}

[[gnu::noinline]] void Call::error(std::string_view text) {
  if (!session_.transaction().recording()) {  // else it comes again
    SessionStats& stats = hub().stats();
    stats.count_error(text);
    ++stats.of(spec().id).failed;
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
  const ReplySlot& own = slot();
  const bool writes = own.spec->has(CommandFlag::kWrite);
  const uint32_t timeout_ms =
      own.timeout_ms != 0 ? own.timeout_ms : hub().settings().request_timeout_ms;
  error(outcome_error(outcome, writes, timeout_ms));
  return true;
}

void Call::note_lookup(const Outcome& outcome) {
  if (outcome.code == OutcomeCode::kOk && looks_keys_up(spec())) {
    SessionStats& stats = hub().stats();
    ++(is_hit(outcome, now_ms()) ? stats.keyspace_hits : stats.keyspace_misses);
  }
}

[[gnu::flatten]] Operation Call::operation(OpKind kind, size_t key_index) {
  Operation operation;
  operation.kind = kind;
  operation.key = key(key_index);
  return operation;
}

bool Call::record(const Operation& operation, TransactionProgram::Link link) {
  const bool alone = operation.kind == OpKind::kRead || operation.kind == OpKind::kSet ||
                     operation.kind == OpKind::kModify;
  const auto elements = element_write_of(operation);
  // A script needs each answer at once, but only an owner can tell dots.
  const bool takes_versions =
      session_.transaction().recording() || (!session_.is_of_lua() && spec().group == "kindred");
  const bool fits = is_of_versions(operation)
                        ? takes_versions && !operation.has_flag(op_flag::kWantResolved)
                        : alone && !(elements && elements->goes_alone());
  if (!fits) {
    return false;
  }
  Operation action = operation;
  action.flags |= hub().flags_for_events();
  session_.transaction().record(action, link);
  return true;
}

Outcome* Call::transaction_answer(const Operation& operation) {
  Transaction& transaction = session_.transaction();
  if (!transaction.has_answer()) {
    return nullptr;
  }
  Outcome& outcome = transaction.take_answer();
  if (!transaction.runs_at_once()) {  // else it is yet to be written
    hub().publish_action(spec(), operation, outcome);
  }
  note_lookup(outcome);
  return &outcome;
}

/// Of a transaction that runs as one: true where the operation is recorded, or was answered
/// already.
[[gnu::noinline]] bool Call::taken_by_transaction(const Operation& operation,
                                                  OutcomeRenderer render) {
  Transaction& transaction = session_.transaction();
  // Single copies have no part in a transaction: they are asked once it is written.
  if (operation.kind == OpKind::kExplain || operation.kind == OpKind::kReadLocal) [[unlikely]] {
    if (transaction.recording()) {
      return true;
    }
    if (transaction.runs_at_once() && !session_.is_of_lua()) {
      no_reply();
      return true;
    }
  }
  if (transaction.recording()) {
    if (!record(operation)) {
      transaction.spoil_record();
    }
    return true;
  }
  if (transaction.runs_at_once() && !record(operation)) {
    transaction.spoil_record();
    return true;
  }
  Outcome* outcome = transaction_answer(operation);
  if (outcome != nullptr) {
    render(*this, *outcome);
  }
  return outcome != nullptr;
}

[[gnu::flatten]] void Call::submit(const Operation& operation, OutcomeRenderer render) {
  if (session_.transaction().is_under_way() && taken_by_transaction(operation, render)) {
    return;
  }
  const Access access = hub().access_of(operation);
  const uint8_t bucket = KeyConflicts::bucket_of(operation.key.hash);
  if (session_.conflicts_.blocked(access, bucket)) {
    stalled_ = true;
    return;
  }
  session_.conflicts_.add(access, bucket);
  if (is_write(operation.kind)) {
    session_.note_write(operation.key, parts(0));
  }
  ReplySlot& own = slot();
  own.render = render;
  own.holds_key = true;
  own.access = access;
  own.bucket = bucket;
  own.timeout_ms = operation.quorum.timeout_ms;
  send(operation, 0);
}

/// A large value goes on in the memory that it was received into.
void Call::send(const Operation& operation, uint32_t part) {
  session_.note_asked();
  if (operation.value.size() < kLargeValueBytes || operation.value.is_owned()) [[likely]] {
    return hub().submit(token(part), spec(), operation);
  }
  Operation shared = operation;
  shared.value = Value::traced(operation.value.bytes());
  hub().submit(token(part), spec(), shared);
}

void Call::start(std::unique_ptr<Task> task) {
  if (session_.transaction().recording()) {
    if (!task->record(*this)) {
      session_.transaction().spoil_record();
    }
    return;
  }
  Task& started = *task;
  slot().task = std::move(task);
  if (session_.transaction().runs_at_once()) {
    // What can't be recorded as a whole asks for its actions one by one.
    static_cast<void>(started.record(*this));
  }
  started.start(*this);
}

bool Call::must_wait(OpKind kind, size_t first, size_t stride) {
  for (size_t i = first; i < args_.size(); i += stride) {
    if (!may_ask(operation(kind, i))) {
      stalled_ = true;
      return true;
    }
  }
  return false;
}

bool Call::must_be_alone(size_t bytes) {
  Transaction& transaction = session_.transaction();
  if (transaction.recording()) {
    const bool has_room = transaction.has_room_for(bytes);
    if (!has_room) {
      transaction.spoil_record();  // it runs command by command instead
    }
    return !has_room;
  }
  stalled_ = !transaction.runs_at_once() && session_.slots_.size() > 1;
  return stalled_;
}

void Call::ask(const Operation& operation, uint32_t part, bool is_last_write) {
  if (session_.transaction().runs_at_once()) {
    ask_at_once(operation, part);
    return;
  }
  session_.conflicts_.add(hub().access_of(operation), KeyConflicts::bucket_of(operation.key.hash));
  if (is_write(operation.kind) && is_last_write) {
    session_.note_write(operation.key, parts(part));
  }
  send(operation, part);
}

void Call::ask_at_once(const Operation& operation, uint32_t part) {
  session_.conflicts_.add(hub().access_of(operation), KeyConflicts::bucket_of(operation.key.hash));
  Transaction& transaction = session_.transaction();
  Outcome outcome;
  if (record(operation)) {
    outcome = std::move(transaction.take_answer());
  } else {
    transaction.spoil_record();
    outcome = failure(OutcomeCode::kOverloaded);  // nobody will see it
  }
  slot().task->operation_done(*this, part, outcome);
}

}  // namespace kindred
