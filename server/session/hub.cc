#include "server/session/hub.h"

#include <utility>

#include "server/scripting/shared_catalog.h"
#include "server/session/permissions.h"
#include "server/session/task.h"

namespace kindred::session {

SessionHub::SessionHub(SessionSettings& settings, SharedCounters& counters, uint64_t prng_seed)
    : settings_(settings),
      counters_(counters),
      random_(prng_seed),
      gateway_(settings, counters.wanted_changes,
               std::bind_front(&SessionHub::deliver_outcome, this)),
      pubsub_(counters.monitors),
      sentinel_(settings.sentinel_names, pubsub_, counters.monitors),
      hot_keys_(prng_seed) {
  share_scripts(std::make_shared<scripting::SharedCatalog>(), [](int, std::string_view) {});
}

/// Destruction order matters: client sessions use `scripts_`, which uses the internal sessions.
SessionHub::~SessionHub() {
  sessions_.destroy_clients();
  scripts_.reset();
}

void SessionHub::share_scripts(std::shared_ptr<scripting::SharedCatalog> store,
                               scripting::ScriptEngine::Log log) {
  scripts_ = std::make_unique<WorkerScripts>(*this, std::move(store), std::move(log));
}

void SessionHub::set_users(std::shared_ptr<const access::Users> users, access::Replacement why) {
  users_ = std::move(users);
  sessions_.for_each([&](Session& session) { update_user(session, *users_, why); },
                     /*with_closed=*/true);
  renew_waits();
}

Session* SessionHub::open(std::string peer_address, std::string local_address, int file_descriptor,
                          bool is_sentinel) {
  refresh();
  ClientInfo info;
  info.id = counters_.clients.fetch_add(1, std::memory_order_relaxed) + 1;
  info.peer_address = std::move(peer_address);
  info.local_address = std::move(local_address);
  info.file_descriptor = file_descriptor;
  info.is_sentinel = is_sentinel;
  info.created_ms = gateway_.now_ms();
  info.last_active_ms = gateway_.now_ms();
  Session* const session = sessions_.add(std::move(info));
  if (session != nullptr) {
    ++stats().connections_received;
  }
  return session;
}

void SessionHub::close(SessionId id) {
  if (Session* session = sessions_.find(id)) {
    session->disconnect();
    sessions_.release_if_finished(*session);
  }
}

void SessionHub::start_stop() {
  is_stopping_ = true;
  sessions_.notify_waiters(
      [](Waiter& waiter, Call& call) { waiter.end_wait(call, WaitEnd::kStopping); });
}

// --- the event loop ---

void SessionHub::refresh() {
  gateway_.refresh([this] { tracking_.invalidate_all(); });
  hot_keys_.advance(gateway_.now_ms());
  if (gateway_.now_ms() >= rates_due_ms_) {
    metrics_.sample_rates(service_->mono_ms());
    rates_due_ms_ = gateway_.now_ms() + 1000;
  }
}

void SessionHub::begin_iteration() {
  for (const auto& job : std::exchange(jobs_, {})) {
    job();
  }
  for (const ClientToken token : std::exchange(tasks_to_wake_, {})) {
    gate_.count_request(sessions_.requester(TokenParts::unpack(token).session).account());
    number_done(token, 0);
  }
  gate_.release(Need::kNextIteration);
}

void SessionHub::resume() {
  gate_.resume();
  if (gateway_.router().is_migrating()) {
    gateway_.router().advance(service_->mono_ms());
  }
  publish_changes();
  tracking_.end_iteration();
}

void SessionHub::publish_changes() {
  if (!gateway_.gathered_changes().empty()) {
    // Notify this worker's own tracking clients directly, so that a client receives an invalidation
    // together with the reply to its own write, as in Redis.
    notifications::Changes changes = std::exchange(gateway_.gathered_changes(), {});
    tracking_.invalidate(changes);
    service_->publish_changes(std::move(changes));
  }
}

void SessionHub::fire_timers() {
  const uint64_t now_ms = service_->mono_ms();
  sessions_.fire_timers(now_ms);
  if (gate_.is_paused() && gate_.pause_ends_ms() <= now_ms) {
    end_pause();
  }
}

void SessionHub::end_pause() {
  gate_.end_pause();
  renew_waits();
}

// --- responses from the service ---

template <typename Deliver>
void SessionHub::dispatch_to_session(ClientToken token, Deliver deliver) {
  const TokenParts parts = TokenParts::unpack(token);
  Session& session = sessions_.requester(parts.session);
  session.count_response();
  if (!session.lifecycle().is_closed() || session.must_finish()) {
    deliver(session, parts);
  }
  sessions_.release_if_finished(session);
}

template <typename Parameter, typename Response>
void SessionHub::dispatch_to_task(ClientToken token, void (Task::*done)(Call&, Parameter),
                                  Response& response) {
  dispatch_to_session(token, [&](Session& session, const TokenParts& parts) {
    session.continue_command(
        parts, [&](Call& call, ReplySlot& slot) { std::invoke(done, *slot.task, call, response); });
  });
}

void SessionHub::deliver_outcome(ClientToken token, Outcome& outcome) {
  if (token >= kFirstAuditToken) [[unlikely]] {
    return watch_audit_.on_read(token, outcome);
  }
  dispatch_to_session(token, [&](Session& session, const TokenParts& parts) {
    session.operation_done(parts, outcome);
  });
}

void SessionHub::scan_done(ClientToken token, ScanPage&& page) {
  if (token >= colocation::kFirstRouterToken) {
    return gateway_.router().migrator().scanned(token, std::move(page));
  }
  dispatch_to_task(token, &Task::scan_done, page);
}

void SessionHub::number_done(ClientToken token, uint64_t number) {
  if (token >= colocation::kFirstRouterToken) [[unlikely]] {
    return gateway_.router().migrator().answered(token, Outcome());
  }
  dispatch_to_session(token, [&](Session& session, const TokenParts& parts) {
    session.continue_command(parts, [&](Call& call, ReplySlot& slot) {
      const auto next = std::exchange(slot.after_compute, nullptr);
      next ? next(call) : slot.task->number_done(call, number);
    });
  });
}

void SessionHub::keys_done(ClientToken token, std::vector<std::string>&& keys) {
  dispatch_to_task(token, &Task::keys_done, keys);
}

void SessionHub::text_done(ClientToken token, std::string&& text) {
  dispatch_to_task(token, &Task::text_done, text);
}

void SessionHub::status_done(ClientToken token, Result<>&& status) {
  dispatch_to_task(token, &Task::status_done, status);
}

void SessionHub::ring_metrics_done(ClientToken token, RingMetrics&& metrics_snapshot) {
  dispatch_to_task(token, &Task::ring_metrics_done, metrics_snapshot);
}

void SessionHub::survey_done(ClientToken token, SurveyResult&& result) {
  dispatch_to_task(token, &Task::survey_done, result);
}

// --- cluster-wide queries and key changes ---

notifications::Tally SessionHub::answer(const notifications::PollQuery& query) {
  notifications::Tally tally;
  switch (query.kind) {
    case notifications::PollQuery::Kind::kLacksScript:
      tally[""] = scripts().catalog().is_loaded(query.names[0]) ? 0 : 1;
      break;
    case notifications::PollQuery::Kind::kKillScripts:
    case notifications::PollQuery::Kind::kKillFunctions:
    case notifications::PollQuery::Kind::kBusyFunctions:
    case notifications::PollQuery::Kind::kScriptRuns:
    case notifications::PollQuery::Kind::kScriptVerdict:
      return scripts().answer(query);
    case notifications::PollQuery::Kind::kPublish:
    case notifications::PollQuery::Kind::kReceivers:
    case notifications::PollQuery::Kind::kChannels:
    case notifications::PollQuery::Kind::kListeners:
    case notifications::PollQuery::Kind::kPatterns:
      return pubsub_.answer(query);
    case notifications::PollQuery::Kind::kSentinelName:
      sentinel_.learn(query.names[0], service_->mono_ms());
      break;
    case notifications::PollQuery::Kind::kState:
      tally[notifications::worker_state::kBehind] =
          gateway_.cluster() == nullptr || gateway_.cluster()->epoch < query.epoch ? 1 : 0;
      tally[notifications::worker_state::kWrites] = gateway_.router().is_drained() ? 0 : 1;
      break;
    case notifications::PollQuery::Kind::kNothing:
    case notifications::PollQuery::Kind::kLargeKeys:  // The worker's shard answers it.
      break;
  }
  return tally;
}

void SessionHub::deliver_changes(const notifications::Changes& changes, bool with_keys) {
  if (with_keys) {
    tracking_.invalidate(changes);
  }
  pubsub_.publish_events(changes, settings_.notify_events);
}

// --- blocked clients ---

void SessionHub::wake(ClientToken token) {
  const TokenParts parts = TokenParts::unpack(token);
  if (Session* session = sessions_.find(parts.session);
      session != nullptr && !session->lifecycle().killed()) {
    session->woken(parts);
  }
}

void SessionHub::renew_waits() {
  sessions_.notify_waiters([](Waiter& waiter, Call& call) { waiter.owners_changed(call); });
}

void SessionHub::unblock_client(uint64_t client_id, WaitEnd end, const Unblocker& then) {
  Session* wanted = nullptr;
  sessions_.for_each([&](Session& session) {
    if (session.info().id == client_id && session.can_unblock()) {
      wanted = &session;
    }
  });
  if (wanted == nullptr) {
    return then(Unblocking::kNotBlocked);
  }
  wanted->notify_waiter([&](Waiter& waiter, Call& call) {
    waiter.set_unblocker(then);
    waiter.end_wait(call, end);
  });
}

}  // namespace kindred::session
