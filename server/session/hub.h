#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include "replication/base/result.h"
#include "server/access/access_log.h"
#include "server/access/users.h"
#include "server/load/hot_keys.h"
#include "server/session/clients/admission_gate.h"
#include "server/session/clients/session_table.h"
#include "server/session/diagnostics/observers.h"
#include "server/session/diagnostics/stats.h"
#include "server/session/procedures/watch_audit.h"
#include "server/session/procedures/worker_scripts.h"
#include "server/session/pubsub/pubsub.h"
#include "server/session/pubsub/sentinel.h"
#include "server/session/pubsub/tracking.h"
#include "server/session/service/node_service.h"
#include "server/session/service/store_gateway.h"
#include "server/session/service/token.h"
#include "server/session/session.h"
#include "server/session/settings.h"
#include "server/session/shared_counters.h"

namespace kindred::session {

/// Owns all sessions of one worker and routes the NodeService's responses to them. Only the
/// worker's thread may use it.
///
/// In each event loop iteration, the worker handles socket reads and responses and then calls
/// resume(). For each session in SessionTable::take_changed(), it sends output(), closes the
/// connection if wants_close(), and starts or stops reading according to wants_read().
class SessionHub final {
 public:
  /// `settings` and `counters` outlive the hub; the hubs of a node share `counters`.
  SessionHub(SessionSettings& settings, SharedCounters& counters, uint64_t prng_seed);
  ~SessionHub();

  /// Must be called before the first session opens. The service is not a constructor argument
  /// because it refers back to the hub. `service` must stay valid while the hub is in use.
  void attach(NodeService& service) {
    service_ = &service;
    gateway_.attach(service);
  }

  /// Sets the ACL log, which all hubs of a node share.
  void share_access_log(std::shared_ptr<access::AccessLog> log) { access_log_ = std::move(log); }
  /// Sets the node-wide catalog of scripts and functions, and the destination of redis.log().
  void share_scripts(std::shared_ptr<scripting::SharedCatalog> store,
                     scripting::ScriptEngine::Log log);
  /// Replaces the ACL users and calls update_user() on every session. It is safe to call
  /// this from within a command handler.
  void set_users(std::shared_ptr<const access::Users> users,
                 access::Replacement why = access::Replacement::kEdit);

  /// Opens a session for a new connection, which is valid until close(). Returns null if
  /// kSessionsMax sessions exist already.
  [[nodiscard]] Session* open(std::string peer_address, std::string local_address,
                              int file_descriptor, bool is_sentinel = false);
  /// Closes the session of a disconnected client. A transaction, script or multi-step write that
  /// has started still runs to completion. Responses to other commands are dropped when they
  /// arrive.
  void close(SessionId id);

  /// Begins shutdown. Key commands and EXEC are rejected from now on.
  void start_stop();
  bool is_stopping() const { return is_stopping_; }

  /// Makes blocked clients register again with the nodes that now serve their keys. Call this after
  /// membership or partition ownership changes.
  void renew_waits();
  /// Unblocks a client, and calls `then` once the result is known. A client of another hub counts
  /// as not blocked.
  void unblock_client(uint64_t client_id, WaitEnd end, const Unblocker& then);
  /// Returns whether any session or job has postponed work to the next event loop iteration. If so,
  /// the worker must poll the sockets and then call begin_iteration() to continue that work.
  bool any_yields() const {
    return gate_.is_wanted(Need::kNextIteration) || !tasks_to_wake_.empty() || !jobs_.empty();
  }
  void begin_iteration();
  /// Continues the sessions whose commands no longer have to wait, and then sends the pending
  /// keyspace notifications and cache invalidations.
  void resume();
  /// Passes on the key changes that commands have caused. Call this before sending their replies.
  void publish_changes();
  /// Returns the monotonic time at which the worker must call fire_timers() and resume(), or
  /// kNever.
  uint64_t next_timer_ms() const {
    return std::min(sessions_.next_timer_ms(), gate_.next_timer_ms());
  }
  void fire_timers();

  void pause(uint64_t for_ms, bool only_writes) {
    gate_.pause(service_->mono_ms() + for_ms, only_writes);
    renew_waits();
  }
  void end_pause();

  /// Returns this worker's part of the answer to a query that is sent to all workers of all nodes,
  /// such as PUBSUB NUMSUB. For a kState query, the caller must add the entries that do not concern
  /// clients.
  notifications::Tally answer(const notifications::PollQuery& query);
  /// Publishes keyspace events for changes made on any node. If `with_keys` is set, it also
  /// invalidates the keys in client-side caches.
  void deliver_changes(const notifications::Changes& changes, bool with_keys);

  // --- The completions of NodeService calls ---

  void operation_done(ClientToken token, Outcome&& outcome) {
    gateway_.operation_done(token, std::move(outcome));
  }
  void scan_done(ClientToken token, ScanPage&& page);
  void number_done(ClientToken token, uint64_t number);
  void keys_done(ClientToken token, std::vector<std::string>&& keys);
  void text_done(ClientToken token, std::string&& text);
  void status_done(ClientToken token, Result<>&& status);
  void ring_metrics_done(ClientToken token, RingMetrics&& metrics_snapshot);
  void survey_done(ClientToken token, SurveyResult&& result);
  /// Wakes a blocked client (see NodeService::await()). The client may have disconnected already.
  void wake(ClientToken token);

  // --- Interface for sessions ---

  /// Reloads the cluster configuration, readiness and time from the service. Sessions call this
  /// before each batch of commands.
  void refresh();
  /// Calls number_done() for `token` in the next event loop iteration. This does not count towards
  /// the limit on operations in flight.
  void wake_next_iteration(ClientToken token) { tasks_to_wake_.push_back(token); }
  void run_next_iteration(std::function<void()> job) { jobs_.push_back(std::move(job)); }

  SessionTable& sessions() { return sessions_; }
  AdmissionGate& gate() { return gate_; }
  StoreGateway& gateway() { return gateway_; }
  WatchAudit& watch_audit() { return watch_audit_; }
  SharedCounters& counters() { return counters_; }
  SessionStats& stats() { return metrics_.stats(); }
  SessionSettings& settings() { return settings_; }
  /// Returns the configured request timeout plus the time that a request may spend on the network.
  uint32_t request_timeout_ms() const { return settings_.request_timeout_ms + network_time_ms_; }
  void set_network_time(uint32_t time_ms) { network_time_ms_ = time_ms; }
  NodeService& service() { return *service_; }
  Tracking& tracking() { return tracking_; }
  const access::Users& users() const { return *users_; }
  access::AccessLog& access_log() { return *access_log_; }
  uint64_t random() { return random_(); }
  WorkerScripts& scripts() { return *scripts_; }
  CommandMetrics& metrics() { return metrics_; }
  SlowLog& slow_log() { return slow_log_; }
  load::HotKeys& hot_keys() { return hot_keys_; }
  PubSub& pubsub() { return pubsub_; }
  Sentinel& sentinel() { return sentinel_; }
  /// Returns scratch space for the keys to prefetch. All sessions share it, so that it stays in the
  /// CPU cache.
  std::vector<KeyRef>& prefetch_buffer() { return prefetched_; }

 private:
  template <typename Deliver>
  void dispatch_to_session(ClientToken token, Deliver deliver);
  template <typename Parameter, typename Response>
  void dispatch_to_task(ClientToken token, void (Task::*done)(Call&, Parameter),
                        Response& response);
  void deliver_outcome(ClientToken token, Outcome& outcome);

  SessionSettings& settings_;
  uint32_t network_time_ms_ = 0;
  SharedCounters& counters_;
  NodeService* service_ = nullptr;
  std::mt19937_64 random_;

  std::shared_ptr<const access::Users> users_ = std::make_shared<const access::Users>();
  std::shared_ptr<access::AccessLog> access_log_ = std::make_shared<access::AccessLog>();

  /// The worker's Lua engine and script state. It must outlive the client sessions, which use it.
  std::unique_ptr<WorkerScripts> scripts_;
  std::vector<ClientToken> tasks_to_wake_;   // Tasks to wake in the next event loop iteration.
  std::vector<std::function<void()>> jobs_;  // Jobs to run in the next event loop iteration.
  bool is_stopping_ = false;
  SessionTable sessions_{*this};
  AdmissionGate gate_{*this};
  StoreGateway gateway_;
  WatchAudit watch_audit_{sessions_, gateway_};
  std::vector<KeyRef> prefetched_;
  PubSub pubsub_;
  Sentinel sentinel_;
  Tracking tracking_{*this, counters_};

  CommandMetrics metrics_;
  SlowLog slow_log_;
  load::HotKeys hot_keys_;
  uint64_t rates_due_ms_ = 0;  // The cluster time at which the rates are sampled next.
};

}  // namespace kindred::session
