#include "server/session/scripting/worker_scripts.h"

#include <algorithm>
#include <utility>

#include "protocol/resp/number.h"
#include "server/session/hub.h"
#include "server/session/scripting/command_runner.h"
#include "server/session/scripting/script_session.h"

namespace kindred::session {

namespace {

constexpr size_t kFreeSessionsMax = 256;
constexpr size_t kCachedUsersMax = 256;

}  // namespace

WorkerScripts::WorkerScripts(SessionHub& hub,
                             std::shared_ptr<scripting::SharedCatalog> shared_catalog,
                             scripting::ScriptEngine::Log log)
    : hub_(hub),
      catalog_(std::move(shared_catalog)),
      engine_(std::move(log)),
      last_request_id_(hub.random() | 1) {}

WorkerScripts::~WorkerScripts() = default;

const std::string& WorkerScripts::sha_of(std::string_view body) {
  constexpr size_t kKeptBytesMax = 64 << 10;
  if (body.empty() || body != last_body_) {
    last_sha_ = scripts::sha1_hex(body);
    last_body_ = body.size() <= kKeptBytesMax ? body : std::string_view();
  }
  return last_sha_;
}

std::unique_ptr<ScriptSession> WorkerScripts::take_session() {
  if (free_sessions_.empty()) {
    Session* const internal = hub_.sessions().add({});
    return internal != nullptr ? std::make_unique<ScriptSession>(*internal) : nullptr;
  }
  std::unique_ptr<ScriptSession> session = std::move(free_sessions_.back());
  free_sessions_.pop_back();
  return session;
}

void WorkerScripts::recycle(std::unique_ptr<ScriptSession> session) {
  if (session->end() && free_sessions_.size() < kFreeSessionsMax) {
    free_sessions_.push_back(std::move(session));
  }
}

const std::string& WorkerScripts::rules_of(const std::shared_ptr<const access::User>& user) {
  if (rules_.size() > kCachedUsersMax) {
    rules_.clear();
  }
  const auto [entry, is_new] = rules_.try_emplace(user);
  if (is_new && !user->may_do_everything()) {
    access::User without_passwords = *user;
    without_passwords.set_only_password("");
    entry->second = without_passwords.rules_text();
  }
  return entry->second;
}

std::shared_ptr<const access::User> WorkerScripts::user_with(const std::string& rules) {
  if (users_.size() > kCachedUsersMax) {
    users_.clear();
  }
  std::shared_ptr<const access::User>& user = users_[rules];
  if (user == nullptr) {
    user = rules.empty() ? access::Users().find(access::kDefaultUser)
                         : access::with_committed({}, {{"caller", rules}}).find("caller");
  }
  return user;
}

void WorkerScripts::answer_leader(const notifications::PollQuery& query) {
  const auto running_ms = static_cast<uint64_t>(resp::parse_int64(query.words[0]).value_or(0));
  for (ScriptCaller& caller : callers_) {
    if (caller.request_id() == query.number) {
      return hub_.service().announce({.kind = notifications::PollQuery::Kind::kScriptVerdict,
                                      .words = {std::string(caller.abort_reason(running_ms))},
                                      .number = query.number});
    }
  }
}

notifications::Tally WorkerScripts::answer(const notifications::PollQuery& query) {
  notifications::Tally tally;
  if (query.kind == notifications::PollQuery::Kind::kScriptRuns) {
    answer_leader(query);
  }
  for (CommandRunner* const runner : running_) {
    if (query.kind == notifications::PollQuery::Kind::kScriptVerdict &&
        runner->request_id() == query.number) {
      runner->take_verdict(query.words[0]);
    } else if (query.kind == notifications::PollQuery::Kind::kBusyFunctions && runner->is_busy() &&
               runner->is_function()) {
      tally[runner->describe()] = runner->running_ms();
    } else if (query.kind == notifications::PollQuery::Kind::kKillScripts && runner->is_busy()) {
      const bool is_meant = runner->is_function() == (query.number != 0);
      if (is_meant) {
        runner->kill();
      }
      ++tally[is_meant ? notifications::kill_result::kKilled
                       : notifications::kill_result::kOtherKind];
    }
  }
  return tally;
}

}  // namespace kindred::session
