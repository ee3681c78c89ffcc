#include "server/session/procedures/script_session.h"

#include "server/session/call.h"
#include "server/session/procedures/key_access.h"

namespace kindred::session {

ScriptSession::ScriptSession(Session& session) : session_(session) {
  session_.internal_.owner = this;
  // An internal session has no socket. Marking it as already listed keeps it from ever being added
  // to the table's list of sessions with output to send.
  session_.listing_.is_changed = true;
  ++session_.depth_;  // Prevents the session from freeing its reply slot before poll() does.
}

ScriptSession::~ScriptSession() {
  --session_.depth_;
  session_.lifecycle_.mark_closed();
  session_.hub_.sessions().release_if_finished(session_);
}

void ScriptSession::begin(Setup setup) {
  setup_ = std::move(setup);
  session_.auth_.act_as(std::move(setup_.user));
  // The client's EVAL or EXEC has already passed the user's rate limits, so the commands inside it
  // are not charged again.
  session_.auth_.set_limited(false);
  session_.info_.id = setup_.client_id;
  session_.internal_.tag = current_request();
  session_.internal_.databases = setup_.databases;
  session_.internal_.is_in_procedure = setup_.keys != nullptr;
  session_.internal_.store_overlay = setup_.keys != nullptr ? &setup_.keys->overlay() : nullptr;
  session_.internal_.frozen_now_ms = setup_.keys != nullptr ? setup_.keys->now_ms() : 0;
  session_.write_history().clear();
}

bool ScriptSession::end() {
  blocked_.clear();
  bulks_.clear();
  is_awaited_ = false;
  if (!session_.slots().empty()) {
    pop_slot();
  }
  session_.replies_.writer().buffer().reset(size_t{16} << 10);
  return session_.outstanding_ == 0;
}

void ScriptSession::pop_slot() {
  if (slot().procedure.bytes != 0) {
    session_.order_.remove(slot().procedure);
  }
  session_.slots().pop();
}

void ScriptSession::select(uint8_t database, bool is_lua_call) {
  session_.database_ = database;
  session_.internal_.is_lua_call = is_lua_call;
}

void ScriptSession::run(const commands::CommandSpec& spec, std::span<const std::string_view> args,
                        resp::RespVersion version, commands::CommandHandler handler) {
  session_.replies_.writer().buffer().clear();
  session_.replies().writer().set_version(version);
  is_awaited_ = false;
  Call call(session_, session_.push_slot(&spec), args, nullptr);
  handler(call);
}

void ScriptSession::execute(const Operation& operation, uint32_t part) {
  if (is_awaited_) {
    // The command is continuing after background work, outside run() and poll(), where the keys
    // must not be accessed. Queue the operation below, and ask the CommandRunner to call poll().
    setup_.wake();
  } else if (!blocked_.empty()) {
    // Earlier operations are still waiting for their keys, so this one must queue behind them.
    // Start loading its key now, so that the loads overlap.
    static_cast<void>(setup_.keys->open(operation.key));
  } else if (auto outcome = setup_.keys->run(*slot().spec, operation)) {
    return deliver(part, *outcome);
  }
  Blocked& blocked =
      blocked_.emplace_back(Blocked{std::string(operation.key.key), operation, part});
  blocked.operation.key.key = blocked.name;
  if (!operation.value.is_owned()) {
    blocked.operation.value = Value::kept(operation.value.bytes());
  }
}

void ScriptSession::deliver(uint32_t part, Outcome& outcome) {
  Call call(session_, session_.slots().head(), {}, nullptr);
  slot().task != nullptr ? slot().task->operation_done(call, part, outcome)
                         : slot().render(call, outcome);
}

bool ScriptSession::poll() {
  is_awaited_ = false;
  while (!blocked_.empty()) {
    auto outcome = setup_.keys->run(*slot().spec, blocked_.front().operation);
    if (!outcome) {
      return false;
    }
    const uint32_t part = blocked_.front().part;
    blocked_.pop_front();
    deliver(part, *outcome);
  }
  is_awaited_ = session_.slots().empty() || !slot().ready;
  if (!is_awaited_) {
    pop_slot();
  }
  return !is_awaited_;
}

bool ScriptSession::detach_bulk(std::string_view bytes) {
  if (!session_.internal_.is_in_procedure || session_.internal_.is_lua_call) {
    return false;
  }
  bulks_.push_back({session_.replies_.writer().size(), Value::kept(bytes)});
  return true;
}

size_t ScriptSession::reply_bytes() const {
  size_t bytes = reply().size();
  for (const DetachedBulk& bulk : bulks_) {
    bytes += bulk.value.size();
  }
  return bytes;
}

void ScriptSession::note_replied() const {
  if (is_awaited_) {
    setup_.wake();
  }
}

}  // namespace kindred::session
