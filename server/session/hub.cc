#include "server/session/hub.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "replication/base/assert.h"
#include "server/lua/library_store.h"

namespace kindred {

SessionHub::SessionHub(SessionSettings& settings, SharedCounters& counters, uint64_t prng_seed)
    : settings_(settings),
      counters_(counters),
      random_(prng_seed),
      blocked_(std::bind_front(&SessionHub::notify_waiter, this)),
      pubsub_(counters.monitors, std::bind_front(&SessionHub::push_to, this)) {
  share_scripts(std::make_shared<ScriptStore>(), std::make_shared<LibraryStore>(),
                [](int, std::string_view) {});
}

/// Destruction order matters: client sessions use `scripts_`, which uses the internal sessions.
SessionHub::~SessionHub() {
  for (SessionCell& cell : sessions_) {
    if (cell.session != nullptr && !cell.session->is_internal()) {
      cell.session.reset();
    }
  }
  scripts_.reset();
}

void SessionHub::share_scripts(std::shared_ptr<ScriptStore> store,
                               std::shared_ptr<LibraryStore> libraries, ScriptEngine::Log log) {
  scripts_ = std::make_unique<WorkerScripts>(*this, std::move(store), std::move(libraries),
                                             std::move(log));
}

Session* SessionHub::add_session(ClientInfo info) {
  if (free_indexes_.empty()) {
    if (sessions_.size() == kSessionsMax) {
      return nullptr;
    }
    free_indexes_.push_back(static_cast<uint32_t>(sessions_.size()));
    sessions_.emplace_back();
  }
  const uint32_t index = free_indexes_.front();
  free_indexes_.pop_front();
  SessionCell& cell = sessions_[index];
  cell.session =
      std::make_unique<Session>(*this, SessionId{index, cell.generation}, std::move(info));
  return cell.session.get();
}

void SessionHub::close_internal(Session& session) {
  session.closed_ = true;
  release_if_finished(session);
}

Session* SessionHub::open(std::string peer_address, std::string local_address,
                          int file_descriptor) {
  refresh();
  ClientInfo info;
  info.id = counters_.clients.fetch_add(1, std::memory_order_relaxed) + 1;
  info.peer_address = std::move(peer_address);
  info.local_address = std::move(local_address);
  info.file_descriptor = file_descriptor;
  info.created_ms = now_ms_;
  info.last_active_ms = now_ms_;
  Session* const session = add_session(std::move(info));
  if (session != nullptr) {
    ++open_count_;
    ++stats().connections_received;
  }
  return session;
}

Session* SessionHub::find(SessionId id) {
  if (id.index >= sessions_.size()) {
    return nullptr;
  }
  SessionCell& cell = sessions_[id.index];
  const bool open =
      cell.session != nullptr && cell.generation == id.generation && !cell.session->closed_;
  return open ? cell.session.get() : nullptr;
}

void SessionHub::close(SessionId id) {
  Session* session = find(id);
  if (session == nullptr) {
    return;
  }
  KINDRED_ASSERT(session->depth_ == 0, "a session must not be closed from within its own handler");
  --open_count_;
  session->unsubscribe_all();
  tracking_.note_closed(*session);
  session->closed_ = true;
  count_memory(*session);
  session->closing_ = true;
  session->auth_.end_login_delay();
  session->replies_.drop_output();
  session->notify_waiter([](Waiter& waiter, Call& call) { waiter.end_wait(call, WaitEnd::kGone); });
  blocked_.set_timer(id, 0);
  if (session->transaction_.running()) {
    note_stall_ended(*session);
  }
  release_if_finished(*session);
}

/// Unlike find(), this also returns a closed session that still has work to finish.
Session* SessionHub::find_running(SessionId id) {
  SessionCell& cell = sessions_[id.index];
  const bool runs = cell.session != nullptr && cell.generation == id.generation &&
                    (!cell.session->closed_ || cell.session->must_finish());
  return runs ? cell.session.get() : nullptr;
}

bool SessionHub::any_unfinished() {
  return std::ranges::any_of(sessions_, [](const SessionCell& cell) {
    return cell.session != nullptr && cell.session->must_finish();
  });
}

void SessionHub::release_if_finished(Session& session) {
  if (session.closed_ && session.depth_ == 0 && session.outstanding_ == 0 &&
      !session.must_finish()) {
    release(session.id());
  }
}

/// Destroys a session. It must have no outstanding requests, or a late response could reach the
/// session that reuses its index.
void SessionHub::release(SessionId id) {
  SessionCell& cell = sessions_[id.index];
  cell.session.reset();
  ++cell.generation;
  free_indexes_.push_back(id.index);
}

Session* SessionHub::awaiting(const TokenParts& token) {
  KINDRED_ASSERT(token.session.index < sessions_.size(),
                 "a response must carry a token that was issued");
  SessionCell& cell = sessions_[token.session.index];
  KINDRED_ASSERT(cell.session != nullptr && cell.generation == token.session.generation,
                 "a session must outlive its outstanding requests");
  Session& session = *cell.session;
  --session.outstanding_;
  --outstanding_;
  ++answers_;
  if (!session.closed_ || session.must_finish()) {
    return &session;
  }
  release_if_finished(session);
  return nullptr;
}

template <typename Deliver>
void SessionHub::dispatch_to_session(ClientToken token, Deliver deliver) {
  const TokenParts parts = TokenParts::unpack(token);
  if (Session* session = awaiting(parts)) {
    deliver(*session, parts);
    release_if_finished(*session);
  }
}

void SessionHub::note_slow(SlowCommand command) {
  command.id = counters_.slow_commands.fetch_add(1, std::memory_order_relaxed);
  slow_log_.add(std::move(command), settings_.slow_log_length_max);
}

void SessionHub::pause(uint64_t for_ms, bool only_writes) {
  pauses_only_writes_ = only_writes;
  const uint64_t now_ms = service_->mono_ms();
  pause_ends_ms_ = std::max(pause_ends_ms_, now_ms + for_ms);
  service_->end_pause_after(pause_ends_ms_ - now_ms);
}

void SessionHub::wait_for_pause_end(Session& session) {
  if (!std::exchange(session.waits_for_pause_end_, true)) {
    paused_.push_back(session.id());
  }
}

void SessionHub::end_pause() {
  pause_ends_ms_ = 0;
  for (const SessionId id : std::exchange(paused_, {})) {
    if (Session* session = find(id)) {
      session->waits_for_pause_end_ = false;
      note_stall_ended(*session);
    }
  }
  renew_waits();
}

void SessionHub::show_to_monitors(std::string line) {
  service_->run_at_hubs(
      [shown = std::move(line)](SessionHub& hub) { hub.pubsub().send_to_monitors(shown); });
}

static_assert(TokenParts{{kSessionsMax, 0}, 0, 0}.pack() == kFirstRouterToken);

void SessionHub::operation_done(ClientToken token, Outcome&& outcome) {
  if (token >= kFirstRouterToken) [[unlikely]] {
    return router_.migrator().answered(token, std::move(outcome));
  }
  router_.note_answer(token);
  finish(token, outcome);
}

void SessionHub::finish(ClientToken token, Outcome& outcome) {
  if (const uint32_t wanted = wanted_changes(); wanted != 0 || notifications_.any_in_flight())
      [[unlikely]] {
    notifications_.answered(wanted, token, outcome);
  }
  dispatch_to_session(token, [&](Session& session, const TokenParts& parts) {
    session.operation_done(parts, outcome);
  });
}

void SessionHub::prefetch_keys_of(const Session& session) {
  prefetched_.clear();
  session.reader().list_keys(&prefetched_);
  if (!prefetched_.empty()) {
    service_->prefetch(prefetched_);
  }
}

void SessionHub::scan_done(ClientToken token, ScanPage&& page) {
  if (token >= kFirstRouterToken) {
    return router_.migrator().scanned(token, std::move(page));
  }
  dispatch_to_session(
      token, [&](Session& session, const TokenParts& parts) { session.scan_done(parts, page); });
}

void SessionHub::number_done(ClientToken token, uint64_t number) {
  if (token >= kFirstRouterToken) [[unlikely]] {
    return router_.migrator().answered(token, Outcome());
  }
  dispatch_to_session(token, [&](Session& session, const TokenParts& parts) {
    session.number_done(parts, number);
  });
}

void SessionHub::keys_done(ClientToken token, std::vector<std::string>&& keys) {
  dispatch_to_session(
      token, [&](Session& session, const TokenParts& parts) { session.keys_done(parts, keys); });
}

void SessionHub::text_done(ClientToken token, std::string&& text) {
  dispatch_to_session(
      token, [&](Session& session, const TokenParts& parts) { session.text_done(parts, text); });
}

void SessionHub::status_done(ClientToken token, std::string&& error) {
  dispatch_to_session(
      token, [&](Session& session, const TokenParts& parts) { session.status_done(parts, error); });
}

void SessionHub::ring_metrics_done(ClientToken token, RingMetrics&& metrics_snapshot) {
  dispatch_to_session(token, [&](Session& session, const TokenParts& parts) {
    session.ring_metrics_done(parts, metrics_snapshot);
  });
}

void SessionHub::wait_for_capacity(Session& session) {
  if (!session.waits_for_capacity_) {
    session.waits_for_capacity_ = true;
    waiting_.push_back(session.id());
  }
}

/// Resumes queued sessions in arrival order until the limit on operations in flight is reached.
void SessionHub::admit_waiting() {
  while (!waiting_.empty() && outstanding_ < settings_.operations_max) {
    Session* session = find_running(waiting_.front());
    waiting_.pop_front();
    if (session != nullptr) {
      session->waits_for_capacity_ = false;
      admitted_ = session;
      session->process();
      admitted_ = nullptr;
      release_if_finished(*session);
    }
  }
}

void SessionHub::set_users(std::shared_ptr<const Users> users, bool end_changed) {
  users_ = std::move(users);
  for_each([&](Session& session) { session.update_user(*users_, end_changed); });
}

void SessionHub::schedule_login_delay(Session& session, uint64_t delay_ms) {
  login_delays_.emplace(service_->mono_ms() + delay_ms, session.id());
}

uint64_t SessionHub::next_login_delay_ms() {
  if (login_delays_.empty()) {
    return 0;
  }
  const uint64_t now_ms = service_->mono_ms();
  return login_delays_.begin()->first > now_ms ? login_delays_.begin()->first - now_ms : 1;
}

void SessionHub::end_login_delays() {
  const uint64_t now_ms = service_->mono_ms();
  while (!login_delays_.empty() && login_delays_.begin()->first <= now_ms) {
    if (Session* session = find(login_delays_.begin()->second)) {
      session->end_login_delay();
    }
    login_delays_.erase(login_delays_.begin());
  }
}

void SessionHub::maintain_sessions() {
  std::erase_if(watched_, [&](SessionId id) {
    Session* const session = find(id);
    return session == nullptr || !session->run_maintenance();
  });
}

void SessionHub::begin_turn() {
  for (const auto& job : std::exchange(jobs_, {})) {
    job();
  }
  for (const ClientToken token : std::exchange(tasks_to_wake_, {})) {
    ++outstanding_;
    number_done(token, 0);
  }
  for (const SessionId id : std::exchange(yielding_, {})) {
    if (Session* session = find_running(id)) {
      session->yields_ = false;
      note_stall_ended(*session);
    }
  }
}

void SessionHub::resume() {
  // Sessions that stall again during this loop wait for the next event loop iteration.
  std::swap(to_resume_, resuming_);
  for (const SessionId id : resuming_) {
    if (Session* session = find_running(id)) {
      session->resume_noted_ = false;
      session->process();
      release_if_finished(*session);
    }
  }
  resuming_.clear();
  admit_waiting();
  if (router_.is_migrating()) {
    router_.go_on(service_->mono_ms());
  }
  if (!notifications_.gathered().empty()) {
    publish_changes();
  }
  tracking_.end_turn();
}

void SessionHub::take_changed(std::vector<SessionId>* ids) {
  ids->clear();
  for (const SessionId id : changed_) {
    if (Session* session = find(id)) {
      session->changed_ = false;
      ids->push_back(id);
    }
  }
  changed_.clear();
}

void SessionHub::note_changed(Session& session) {
  changed_.push_back(session.id());
}

void SessionHub::note_stall_ended(Session& session) {
  if (!session.resume_noted_) {
    session.resume_noted_ = true;
    to_resume_.push_back(session.id());
  }
}

void SessionHub::refresh() {
  ready_ = service_->ready();
  now_ms_ = service_->cluster_now_ms();
  if (now_ms_ >= rates_due_ms_) {
    sample_rates();
    rates_due_ms_ = now_ms_ + 1000;
  }
  std::shared_ptr<const ClusterConfig> cluster = service_->cluster();
  if (cluster == cluster_) {
    return;
  }
  const auto before = std::exchange(cluster_, std::move(cluster));
  ++config_changes_;
  contexts_.reset();
  if (cluster_ != nullptr) {
    contexts_.emplace(cluster_->cluster_id, cluster_->tag_keys);
    if (before != nullptr && (before->flush_stamp != cluster_->flush_stamp ||
                              before->databases != cluster_->databases)) {
      tracking_.invalidate_all();
    }
    router_.set_cluster(cluster_);
  }
}

const Keyspace* SessionHub::keyspace_of(const KeyRef& key) const {
  if (cluster_ == nullptr || cluster_->keyspaces.empty()) {
    return nullptr;
  }
  return find_keyspace(cluster_->keyspaces, full_pattern(layout().id_of(key.database), key.key));
}

}  // namespace kindred
