#include "server/session/script_session.h"

#include "server/session/call.h"
#include "server/session/hub.h"

namespace kindred {

void Session::note_asked() {
  ++(caller_ != nullptr ? *caller_ : *this).asked_;
  hub_.note_asked();
}

/// The script's own memory holds the key no longer than its call.
void Session::note_script_write(const KeyRef& key, const TokenParts& token) {
  last_written_key_.assign(key.key);
  last_written_database_ = key.database;
  newly_written_key_ = {};
  last_write_ = token;
  last_written_dot_ = Dot{};
}

ScriptSession::ScriptSession(SessionHub& hub, Of of) : session_(hub, SessionId{}, ClientInfo{}) {
  session_.is_of_lua_ = of == Of::kLua;
  session_.changed_ = true;  // no driver sends its output
  ++session_.depth_;         // and nothing but take_reply() moves it
}

void ScriptSession::begin(Session& caller, uint32_t sequence, uint64_t now_ms) {
  session_.caller_ = &caller;
  session_.database_ = caller.database_;
  session_.caller_sequence_ = sequence;
  session_.script_began_ms_ = now_ms;
  if (session_.user_ != caller.user_) {
    session_.set_user(caller.user_, true);
    session_.is_limited_ = false;  // the script was let through as a whole
  }
}

ScriptSession::Status ScriptSession::run(const CommandSpec& spec,
                                         std::span<const std::string_view> args,
                                         RespVersion version, ActionPerformer* keys) {
  SessionHub& hub = session_.hub_;
  if (Tracker* tracker = session_.caller_->tracker(); tracker != nullptr) {
    hub.tracking().note_script_command(*tracker, spec, args);
  }
  if (hub.is_monitored()) {
    session_.show_to_monitors(spec, args);
  }
  const Status status = run_unseen(spec, args, version, keys);
  if (status != Status::kCannot) {
    hub.count_call(spec.id);
  }
  return status;
}

ScriptSession::Status ScriptSession::run_unseen(const CommandSpec& spec,
                                                std::span<const std::string_view> args,
                                                RespVersion version, ActionPerformer* keys) {
  const uint32_t sequence = begin_command(spec, version, keys);
  is_starting_ = true;
  {
    Call call(session_, sequence, args, nullptr);
    spec.run(call);
  }
  is_starting_ = false;
  if (session_.transaction_.record_spoilt()) {
    session_.slots_.pop();
    return Status::kCannot;
  }
  return take_reply() ? Status::kReplied : Status::kWaits;
}

void ScriptSession::with_call(const CommandSpec& spec, std::span<const std::string_view> args,
                              RespVersion version, const std::function<void(Call&)>& handle) {
  {
    Call call(session_, begin_command(spec, version, nullptr), args, nullptr);
    handle(call);
  }
  session_.slots_.pop();
}

uint32_t ScriptSession::begin_command(const CommandSpec& spec, RespVersion version,
                                      ActionPerformer* keys) {
  session_.writer_.buffer().reset(size_t{16} << 10);
  session_.set_resp_version(version);
  session_.transaction_.run_at_once(keys);
  return session_.push_slot(&spec);
}

bool ScriptSession::take_reply() {
  if (is_starting_ || !session_.slots_.at(session_.slots_.head()).ready) {
    return false;
  }
  session_.slots_.pop();
  return true;
}

bool ScriptSession::operation_done(uint32_t part, Outcome& outcome) {
  session_.operation_done(token(part), outcome);
  return take_reply();
}

bool ScriptSession::scan_done(ScanPage& page) {
  session_.scan_done(token(0), page);
  return take_reply();
}

bool ScriptSession::number_done(uint64_t number) {
  session_.number_done(token(0), number);
  return take_reply();
}

bool ScriptSession::keys_done(std::vector<std::string>& keys) {
  session_.keys_done(token(0), keys);
  return take_reply();
}

bool ScriptSession::text_done(std::string& text) {
  session_.text_done(token(0), text);
  return take_reply();
}

bool ScriptSession::status_done(std::string& error) {
  session_.status_done(token(0), error);
  return take_reply();
}

bool ScriptSession::ring_figures_done(RingFigures& figures) {
  session_.ring_figures_done(token(0), figures);
  return take_reply();
}

}  // namespace kindred
