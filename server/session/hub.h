#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "protocol/context/context_codec.h"
#include "server/access/access_log.h"
#include "server/access/users.h"
#include "server/routing/key_router.h"
#include "server/session/blocked_clients.h"
#include "server/session/command_metrics.h"
#include "server/session/node_service.h"
#include "server/session/notifications.h"
#include "server/session/pubsub.h"
#include "server/session/session.h"
#include "server/session/settings.h"
#include "server/session/shared_counters.h"
#include "server/session/slow_log.h"
#include "server/session/stats.h"
#include "server/session/token.h"
#include "server/session/tracking.h"
#include "server/session/worker_scripts.h"

namespace kindred {

/// Owns all sessions of one worker and routes the NodeService's responses to them. Only the
/// worker's thread may use it.
///
/// In each event loop iteration, the worker handles socket reads and responses and then calls
/// resume(). For each session in take_changed(), it sends output(), closes the connection if
/// wants_close(), and starts or stops reading according to wants_read().
class SessionHub final : public ServiceClient, private RoutePorts {
 public:
  /// `settings` and `counters` outlive the hub; the hubs of a node share `counters`.
  SessionHub(SessionSettings& settings, SharedCounters& counters, uint64_t prng_seed);
  ~SessionHub() override;

  /// Must be called before the first session opens. The service is not a constructor argument
  /// because it refers back to the hub. `service` must stay valid while the hub is in use.
  void attach(NodeService& service) { service_ = &service; }

  /// Sets the ACL log, which all hubs of a node share.
  void share_access_log(std::shared_ptr<AccessLog> log) { access_log_ = std::move(log); }
  /// Sets the node-wide script and library stores, and the destination of redis.log().
  void share_scripts(std::shared_ptr<ScriptStore> store, std::shared_ptr<LibraryStore> libraries,
                     ScriptEngine::Log log);
  /// Replaces the ACL users and calls Session::update_user() on every session. It is safe to call
  /// this from within a command handler.
  void set_users(std::shared_ptr<const Users> users, bool end_changed = false);

  /// Opens a session for a new connection, which is valid until close(). Returns null if
  /// kSessionsMax sessions exist already.
  [[nodiscard]] Session* open(std::string peer_address, std::string local_address,
                              int file_descriptor);
  /// Returns the session, or null if it has been closed.
  [[nodiscard]] Session* find(SessionId id);
  /// Closes the session of a disconnected client. A transaction, script or multi-step write that
  /// has started still runs to completion. Responses to other commands are dropped when they
  /// arrive.
  void close(SessionId id);

  /// Begins shutdown. Key commands and EXEC are rejected from now on.
  void start_stop();
  bool is_stopping() const { return is_stopping_; }
  /// Returns whether any transaction or multi-stage write is still running.
  bool any_unfinished();
  /// Returns the number of responses received from the service, so that callers can detect a lack
  /// of progress.
  uint64_t answers() const { return answers_; }

  /// Returns the milliseconds until the next failed-login delay expires, or 0 if no session is
  /// delayed. Call end_login_delays() at that time to resume the sessions that are due.
  uint64_t next_login_delay_ms();
  void end_login_delays();
  /// Returns the earliest timer of any blocked client, in monotonic milliseconds. Call
  /// fire_wait_timers() at that time.
  std::optional<uint64_t> next_wait_ms() const { return blocked_.next_timer_ms(); }
  void fire_wait_timers() { blocked_.fire_timers(service_->mono_ms()); }
  /// Makes blocked clients register again with the nodes that now serve their keys. Call this after
  /// membership or partition ownership changes.
  void renew_waits();
  size_t waiting_clients() const { return blocked_.size(); }
  /// Unblocks a client. Returns false if it belongs to another hub or is not blocked.
  bool unblock_client(uint64_t client_id, WaitEnd end);
  /// Returns whether any session has a time limit to check or memory to release. If so, call
  /// maintain_sessions() once a second.
  bool needs_maintenance() const { return !watched_.empty(); }
  void maintain_sessions();
  /// Returns whether any session or job has postponed work to the next event loop iteration. If so,
  /// the worker must poll the sockets and then call begin_turn() to continue that work.
  bool any_yields() const {
    return !yielding_.empty() || !tasks_to_wake_.empty() || !jobs_.empty();
  }
  void begin_turn();
  /// Updates the session's share of the node's client memory. Call this after sending its output.
  void count_memory(Session& session);
  /// Disconnects the largest clients if total client memory exceeds maxmemory-clients.
  void evict_clients();
  /// Continues the sessions whose commands no longer have to wait, and then sends the pending
  /// keyspace notifications and cache invalidations.
  void resume();
  /// Replaces `ids` with the sessions that have new output, or whose wants_read() or wants_close()
  /// may have changed, since the last call.
  void take_changed(std::vector<SessionId>* ids);

  size_t session_count() const { return open_count_; }
  SessionStats& stats() { return metrics_.stats(); }
  const SessionStats& stats() const { return metrics_.stats(); }
  SessionSettings& settings() { return settings_; }
  /// Calls visit(Session&) for every open session.
  template <typename Visit>
  void for_each(Visit visit) {
    for (auto& cell : sessions_) {
      if (cell.session != nullptr && !cell.session->closed_ && !cell.session->is_internal()) {
        visit(*cell.session);
      }
    }
  }

  /// Implements CLIENT PAUSE. An existing pause is never shortened.
  void pause(uint64_t for_ms, bool only_writes);
  void end_pause();
  bool is_paused() const { return pause_ends_ms_ != 0; }
  bool pauses_only_writes() const { return pauses_only_writes_; }
  /// Registers the session to be resumed when the pause ends.
  void wait_for_pause_end(Session& session);

  /// Returns this worker's part of the answer to a query that is sent to all workers of all nodes,
  /// such as PUBSUB NUMSUB. For a kState query it fills in only the entries that the hub knows.
  Tally answer(const PollQuery& query);
  /// Publishes keyspace events for changes made on any node. If `with_keys` is set, it also
  /// invalidates the keys in client-side caches.
  void hear(const Changes& changes, bool with_keys);
  /// Returns the key changes that the next resume() will publish.
  Changes& gathered_changes() { return notifications_.gathered(); }

  void operation_done(ClientToken token, Outcome&& outcome) override;
  void scan_done(ClientToken token, ScanPage&& page) override;
  void number_done(ClientToken token, uint64_t number) override;
  void keys_done(ClientToken token, std::vector<std::string>&& keys) override;
  void text_done(ClientToken token, std::string&& text) override;
  void status_done(ClientToken token, std::string&& error) override;
  void ring_metrics_done(ClientToken token, RingMetrics&& metrics_snapshot) override;
  void wake(ClientToken token) override;

  // --- Interface for sessions ---

  NodeService& service() { return *service_; }
  /// Returns the cluster configuration as of the last refresh(), or null if the node has not joined
  /// a cluster.
  const ClusterConfig* cluster() const { return cluster_.get(); }
  /// Returns how many times refresh() has seen the cluster configuration change.
  uint64_t config_changes() const { return config_changes_; }
  /// Returns the mapping from keys to partitions under this hub's cluster configuration.
  const KeyPartitions& partitions() const { return layout().partitions(); }
  const KeyLayout& layout() const { return router_.layout(); }
  KeyRouter& router() { return router_; }
  Tracking& tracking() { return tracking_; }
  /// Returns the keyspace settings that apply to a key, or null if no keyspace matches. The pointer
  /// is valid until the next refresh().
  const Keyspace* keyspace_of(const KeyRef& key) const;
  bool ready() const { return ready_; }
  /// Returns the codec for causal contexts, the version tokens that DGET returns and DPUT accepts.
  /// Returns null if the node has not joined a cluster.
  ContextCodec* contexts() { return contexts_ ? &*contexts_ : nullptr; }
  const Users& users() const { return *users_; }
  std::shared_ptr<const Users> shared_users() const { return users_; }
  TogetherAdvisor& advisor() { return counters_.advisor; }
  AccessLog& access_log() { return *access_log_; }
  void schedule_login_delay(Session& session, uint64_t delay_ms);
  void schedule_maintenance(Session& session) { watched_.push_back(session.id()); }
  void note_yields(Session& session) { yielding_.push_back(session.id()); }
  uint64_t random() { return random_(); }
  BlockedClients& blocked_clients() { return blocked_; }
  /// Reloads the cluster configuration, readiness and time from the service. Sessions call this
  /// before each batch of commands.
  void refresh();
  /// Updates the per-second rates in the statistics.
  void sample_rates() { metrics_.sample_rates(service_->mono_ms()); }
  /// The service's cluster clock at the last refresh().
  uint64_t now_ms() const { return now_ms_; }
  void note_changed(Session& session);
  void note_stall_ended(Session& session);
  /// Returns whether the session must queue with wait_for_capacity(), because the limit on
  /// operations in flight is reached or other sessions are queued already. Time in this queue does
  /// not count towards the request timeout.
  bool is_full_for(const Session& session) const {
    return outstanding_ >= settings_.operations_max || (!waiting_.empty() && admitted_ != &session);
  }
  void wait_for_capacity(Session& session);
  /// Prefetches the keys of the session's parsed requests into the CPU cache.
  void prefetch_keys_of(const Session& session);
  void count_request() { ++outstanding_; }
  /// Calls number_done() for `token` in the next event loop iteration. This does not count towards
  /// the limit on operations in flight.
  void wake_next_iteration(ClientToken token) { tasks_to_wake_.push_back(token); }
  void run_next_iteration(std::function<void()> job) { jobs_.push_back(std::move(job)); }
  /// Opens a session without a connection, on which a script or transaction runs its commands.
  /// Returns null if the worker already has kSessionsMax sessions.
  [[nodiscard]] Session* open_internal() { return add_session({}); }
  void close_internal(Session& session);
  WorkerScripts& scripts() { return *scripts_; }
  /// Submits a command's operation to the node. Its key must come from KeyLayout::client_key().
  void submit(ClientToken token, const CommandSpec& spec, const Operation& operation) {
    if (wanted_changes() == 0 && router_.try_bypass(operation)) [[likely]] {
      service_->submit(token, operation);
    } else {
      submit_noted(token, spec, operation);
    }
  }
  /// Returns a bit mask that says what writes must report: the keyspace event classes that any node
  /// has enabled, and kWantChangedKeys if any node needs cache invalidations.
  uint32_t wanted_changes() const {
    return settings_.notify_events | counters_.wanted_changes.load(std::memory_order_relaxed);
  }
  /// Returns whether R + W > N holds for this write, so that every later quorum read will see it.
  bool overlaps_read_quorum(const Operation& write) const;
  CommandMetrics& metrics() { return metrics_; }
  SlowLog& slow_log() { return slow_log_; }
  /// Assigns an id to the command and adds it to the slow log.
  void note_slow(SlowCommand command);
  PubSub& pubsub() { return pubsub_; }
  Channels& channels() { return pubsub_.channels(); }
  /// Returns whether any client of this node is running MONITOR.
  bool is_monitored() const { return counters_.monitors.load(std::memory_order_relaxed) != 0; }
  void show_to_monitors(std::string line);

 private:
  struct SessionCell {
    std::unique_ptr<Session> session;
    uint16_t generation = 0;
  };

  template <typename Deliver>
  void dispatch_to_session(ClientToken token, Deliver deliver);
  Session* add_session(ClientInfo info);
  Session* awaiting(const TokenParts& token);
  Session* find_running(SessionId id);
  void release_if_finished(Session& session);
  void submit_noted(ClientToken token, const CommandSpec& spec, const Operation& operation);
  void finish(ClientToken token, Outcome& outcome);
  void publish_changes();
  void send(ClientToken token, const Operation& operation) override {
    service_->submit(token, operation);
  }
  void send_scan(ClientToken token, const ScanRequest& request) override {
    service_->submit_scan(token, request);
  }
  void refuse(ClientToken token, Outcome&& outcome) override { finish(token, outcome); }
  void run_in_background(ClientToken token, std::function<void()> job) override {
    service().run_in_background(token, std::move(job));
  }
  uint8_t write_quorum() override { return settings_.write_quorum; }
  void admit_waiting();
  void evict_own_clients();
  bool notify_waiter(SessionId id, const BlockedClients::Event& event);
  void push_to(SessionId id, const PubSub::Write& write);
  void release(SessionId id);

  SessionSettings& settings_;
  SharedCounters& counters_;
  NodeService* service_ = nullptr;
  std::mt19937_64 random_;

  std::shared_ptr<const Users> users_ = std::make_shared<const Users>();
  std::shared_ptr<AccessLog> access_log_ = std::make_shared<AccessLog>();
  /// Sessions delayed after a failed login, ordered by the end of the delay.
  std::multimap<uint64_t, SessionId> login_delays_;
  BlockedClients blocked_;
  std::vector<SessionId> watched_;
  std::vector<SessionId> yielding_;

  /// The worker's Lua engine and script state. It must outlive the client sessions, which use it.
  std::unique_ptr<WorkerScripts> scripts_;
  std::vector<ClientToken> tasks_to_wake_;   // Tasks to wake in the next event loop iteration.
  std::vector<std::function<void()>> jobs_;  // Jobs to run in the next event loop iteration.
  std::vector<SessionCell> sessions_;
  std::deque<uint32_t> free_indexes_;  // Unused session indexes, reused oldest first.
  size_t open_count_ = 0;
  size_t outstanding_ = 0;  // The number of outstanding service requests of all sessions.
  uint64_t answers_ = 0;
  bool is_stopping_ = false;
  /// The FIFO queue of sessions that wait for the number of operations in flight to drop.
  std::deque<SessionId> waiting_;
  /// The session from `waiting_` that is currently being resumed.
  const Session* admitted_ = nullptr;
  SlowLog slow_log_;
  /// The monotonic time at which CLIENT PAUSE ends, or 0 if not paused.
  uint64_t pause_ends_ms_ = 0;
  bool pauses_only_writes_ = false;
  std::vector<SessionId> paused_;
  PubSub pubsub_;
  Notifications notifications_;
  Tracking tracking_{*this, counters_};
  std::vector<SessionId> changed_;
  std::vector<SessionId> to_resume_;
  std::vector<SessionId> resuming_;

  std::shared_ptr<const ClusterConfig> cluster_;
  uint64_t config_changes_ = 0;
  KeyRouter router_{*this};
  uint64_t now_ms_ = 0;
  bool ready_ = false;
  std::optional<ContextCodec> contexts_;
  CommandMetrics metrics_;
  uint64_t rates_due_ms_ = 0;  // The cluster time at which the rates are sampled next.
  /// The keys that prefetch_keys_of() is prefetching. All sessions share this buffer, so that it
  /// stays in the CPU cache.
  std::vector<KeyRef> prefetched_;
};

}  // namespace kindred
