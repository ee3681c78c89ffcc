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
#include "server/session/channels.h"
#include "server/session/node_service.h"
#include "server/session/notifications.h"
#include "server/session/session.h"
#include "server/session/settings.h"
#include "server/session/shared_counters.h"
#include "server/session/slow_log.h"
#include "server/session/stats.h"
#include "server/session/token.h"
#include "server/session/tracking.h"
#include "server/session/worker_scripts.h"

namespace kindred {

/// All sessions of one worker: opens and closes them, takes the service's answers to them. Once a
/// loop turn, after reads and answers, the driver calls resume() and then looks at take_changed():
/// sends output(), closes what wants_close(), starts and stops reading by wants_read().
/// One thread, the worker's.
class SessionHub final : public ServiceClient, private RoutePorts {
 public:
  /// `settings` and `counters` outlive the hub; the hubs of a node share `counters`.
  SessionHub(SessionSettings& settings, SharedCounters& counters, uint64_t prng_seed);
  ~SessionHub() override;

  /// Before the first session; `service` outlives the hub's use. (Service and client know each
  /// other, so one of them comes second.)
  void attach(NodeService& service) { service_ = &service; }

  /// Refusals are recorded there from now on, together with other hubs'.
  void share_access_log(std::shared_ptr<AccessLog> log) { access_log_ = std::move(log); }
  /// What the node's hubs know together, and where redis.log() goes.
  void share_scripts(std::shared_ptr<ScriptStore> store, std::shared_ptr<LibraryStore> libraries,
                     ScriptEngine::Log log);
  /// Sessions go by these users from now on; see Session::update_user(). Between sessions' steps,
  /// or from within one.
  void set_users(std::shared_ptr<const Users> users, bool end_changed = false);

  /// A new connection. nullptr where no more fit (kSessionsMax). The session lives until close().
  [[nodiscard]] Session* open(std::string peer_address, std::string local_address,
                              int file_descriptor);
  /// Null once closed.
  [[nodiscard]] Session* find(SessionId id);
  /// The client is gone. A transaction or a write of several stages that has begun runs to its end;
  /// other answers are dropped when they come.
  void close(SessionId id);

  /// The node stops: commands on keys and EXEC are refused from now on.
  void start_stop();
  bool is_stopping() const { return is_stopping_; }
  /// Whether something runs that would be left half done; see close().
  bool any_unfinished();
  /// Grows with each answer of the service, so that waiting can be told from standing still.
  uint64_t answers() const { return answers_; }

  /// Sessions that are held back are to be looked at again after so many milliseconds; 0: there are
  /// none. end_holds() then lets go of those whose time is over.
  uint64_t held_for_ms();
  void end_holds();
  /// When a client that waits for a key is to be looked at next, by mono_ms(); call
  /// look_at_waits() then.
  std::optional<uint64_t> next_wait_ms() const;
  void look_at_waits();
  /// Nodes came or went, or partitions moved: who waits says so again where keys are served now.
  void renew_waits();
  size_t waiting_clients() const { return wait_times_.size(); }
  /// False where the client of that id is another hub's, or waits for no key.
  bool end_wait_of(uint64_t client_id, WaitEnd end);
  /// Sessions with a limit of time, or with memory to give back, are to be looked after once a
  /// second.
  bool any_watched() const { return !watched_.empty(); }
  void look_after_sessions();
  /// Sessions that have had their turn go on when the sockets have been looked at again: then call
  /// begin_turn().
  bool any_yields() const { return !yielding_.empty() || !turns_.empty() || !jobs_.empty(); }
  void begin_turn();
  /// Brings what the session's buffers take into the node's sum. After its output was sent.
  void count_memory(Session& session);
  /// Lets go of the largest clients where all clients' buffers are over their limit together.
  void evict_clients();
  /// Goes on with sessions whose wait has ended, and tells what has changed.
  void resume();
  /// Sessions with output, or whose wants_read() or wants_close() may have changed, since the last
  /// call. `ids` is replaced; its memory is used again.
  void take_changed(std::vector<SessionId>* ids);

  size_t session_count() const { return open_count_; }
  SessionStats& stats() { return stats_; }
  const SessionStats& stats() const { return stats_; }
  SessionSettings& settings() { return settings_; }
  /// Calls visit(Session&) for every open session.
  template <typename Visit>
  void for_each(Visit visit) {
    for (auto& place : places_) {
      if (place.session != nullptr && !place.session->closed_ && !place.session->is_of_script()) {
        visit(*place.session);
      }
    }
  }

  /// CLIENT PAUSE: commands wait for so long, or longer if they do already.
  void pause(uint64_t for_ms, bool only_writes);
  void end_pause();
  bool is_paused() const { return pause_ends_ms_ != 0; }
  bool pauses_only_writes() const { return pauses_only_writes_; }
  /// The session goes on when the pause has ended.
  void wait_for_pause_end(Session& session);

  /// Tells those of this worker's clients who listen; how many.
  size_t publish(const Publication& publication);
  /// This worker's part of the answer; of kState what its sessions have to do with.
  Tally answer(const Question& question);
  /// Changes made anywhere: publishes the events, and has caches drop the keys.
  void hear(const Changes& changes, bool with_keys);
  /// What is told at the next resume().
  Changes& gathered_changes() { return notifications_.gathered(); }
  /// Shows a command, taken by any worker, to this worker's clients that MONITOR.
  void show(std::string_view line);

  void operation_done(ClientToken token, Outcome&& outcome) override;
  void scan_done(ClientToken token, ScanPage&& page) override;
  void number_done(ClientToken token, uint64_t number) override;
  void keys_done(ClientToken token, std::vector<std::string>&& keys) override;
  void text_done(ClientToken token, std::string&& text) override;
  void status_done(ClientToken token, std::string&& error) override;
  void ring_figures_done(ClientToken token, RingFigures&& figures) override;
  void wake(ClientToken token) override;

  // --- what sessions see ---

  NodeService& service() { return *service_; }
  /// As of the last refresh(); null before the node is in a cluster.
  const ClusterDocument* cluster() const { return cluster_.get(); }
  /// How often refresh() has found another one.
  uint64_t document_changes() const { return document_changes_; }
  /// Which partition a key is of, by the document as this hub knows it.
  const KeyPartitions& partitions() const { return layout().partitions(); }
  const KeyLayout& layout() const { return router_.layout(); }
  KeyRouter& router() { return router_; }
  Tracking& tracking() { return tracking_; }
  /// What holds for a client's key; null where no keyspace does. Good until the next refresh().
  const Keyspace* keyspace_of(const KeyRef& key) const;
  bool ready() const { return ready_; }
  /// Null before the node is in a cluster.
  ContextCodec* contexts() { return contexts_ ? &*contexts_ : nullptr; }
  const Users& users() const { return *users_; }
  std::shared_ptr<const Users> shared_users() const { return users_; }
  TogetherAdvisor& advisor() { return counters_.advisor; }
  AccessLog& access_log() { return *access_log_; }
  void note_held(Session& session, uint64_t delay_ms);
  void note_watched(Session& session) { watched_.push_back(session.id()); }
  void note_yields(Session& session) { yielding_.push_back(session.id()); }
  uint64_t random() { return random_(); }
  /// The session's waiter has something to do at that time, by mono_ms(), at the latest; 0: it
  /// waits no more.
  void await_time(Session& session, uint64_t at_ms);
  /// Who begins to wait now: a number that grows with the cluster's clock, no two the same.
  uint64_t take_turn();
  /// Looks at the service's cluster and readiness again: once before each batch.
  void refresh();
  /// Brings the stats' rates up to now.
  void sample_rates();
  /// The service's cluster clock at the last refresh().
  uint64_t now_ms() const { return now_ms_; }
  void note_changed(Session& session);
  void note_stall_ended(Session& session);
  /// As many operations are in flight as may be, or others wait already: commands on keys wait, by
  /// wait_for_room(), for their turn. Their time to be answered runs only from then on.
  bool is_full_for(const Session& session) const {
    return asked_ >= settings_.operations_max || (!waiting_.empty() && admitted_ != &session);
  }
  void wait_for_room(Session& session);
  /// Brings near the keys of the requests that it has parsed.
  void prefetch_keys_of(const Session& session);
  void note_asked() { ++asked_; }
  /// Answers a task's question by number_done() when it is that one's turn again. It takes no room.
  void answer_next_turn(ClientToken token) { turns_.push_back(token); }
  void run_next_turn(std::function<void()> job) { jobs_.push_back(std::move(job)); }
  /// Opens a session without a connection, for a ScriptSession. Returns null if no more fit.
  [[nodiscard]] Session* open_internal() { return add_session({}); }
  void close_internal(Session& session);
  WorkerScripts& scripts() { return *scripts_; }
  /// Asks the node for an operation of a command. Its keys are KeyLayout::client_key()s.
  void submit(ClientToken token, const CommandSpec& spec, const Operation& operation) {
    if (wanted_changes() == 0 && router_.lets_pass(operation)) [[likely]] {
      service_->submit(token, operation);
    } else {
      submit_noted(token, spec, operation);
    }
  }
  /// See kWantChangedKeys.
  uint32_t wanted_changes() const {
    return settings_.notify_events | counters_.wanted_changes.load(std::memory_order_relaxed);
  }
  /// Whether every read quorum overlaps the write's quorum.
  bool is_met_by_reads(const Operation& write) const;
  void count_call(CommandId id);
  SlowLog& slow_log() { return slow_log_; }
  /// Gives the command its id.
  void note_slow(SlowCommand command);
  Channels& channels() { return channels_; }
  /// Whether any client of the node MONITORs.
  bool is_monitored() const { return counters_.monitors.load(std::memory_order_relaxed) != 0; }
  void add_monitor(SessionId id);
  void remove_monitor(SessionId id);
  void show_to_monitors(std::string line);
  /// Of the calls counted since the last time.
  void share_out_time(uint64_t nanoseconds);

 private:
  struct Place {
    std::unique_ptr<Session> session;
    uint16_t generation = 0;
  };

  template <typename Tell>
  void tell_session(ClientToken token, Tell tell);
  Session* add_session(ClientInfo info);
  Session* awaiting(const TokenParts& token);
  Session* find_running(SessionId id);
  void release_if_over(Session& session);
  void submit_noted(ClientToken token, const CommandSpec& spec, const Operation& operation);
  void finish(ClientToken token, Outcome& outcome);
  void tell_changes();
  void send(ClientToken token, const Operation& operation) override {
    service_->submit(token, operation);
  }
  void send_scan(ClientToken token, const ScanRequest& request) override {
    service_->submit_scan(token, request);
  }
  void refuse(ClientToken token, Outcome&& outcome) override { finish(token, outcome); }
  void run_aside(ClientToken token, std::function<void()> job) override {
    service().run_aside(token, std::move(job));
  }
  uint8_t write_quorum() override { return settings_.write_quorum; }
  void admit_waiting();
  void evict_own_clients();
  void tell_waiters(const std::function<void(Waiter&, Call&)>& tell);
  void release(SessionId id);

  SessionSettings& settings_;
  SharedCounters& counters_;
  NodeService* service_ = nullptr;
  std::mt19937_64 random_;

  std::shared_ptr<const Users> users_ = std::make_shared<const Users>();
  std::shared_ptr<AccessLog> access_log_ = std::make_shared<AccessLog>();
  std::multimap<uint64_t, SessionId> held_;  // by when it ends
  WaitTimes wait_times_;
  uint64_t last_turn_ = 0;
  std::vector<SessionId> watched_;
  std::vector<SessionId> yielding_;

  std::unique_ptr<WorkerScripts> scripts_;   // sessions use it up to their end
  std::vector<ClientToken> turns_;           // those that wait for the next one
  std::vector<std::function<void()>> jobs_;  // for the next turn
  std::vector<Place> places_;
  std::deque<uint32_t> free_places_;  // used again oldest first
  size_t open_count_ = 0;
  size_t asked_ = 0;  // questions of all sessions not yet answered
  uint64_t answers_ = 0;
  bool is_stopping_ = false;
  std::deque<SessionId> waiting_;      // for room, the longest first
  const Session* admitted_ = nullptr;  // the first of them, while it goes on
  SlowLog slow_log_;
  uint64_t pause_ends_ms_ = 0;  // by mono_ms(); 0: there is no pause
  bool pauses_only_writes_ = false;
  std::vector<SessionId> paused_;
  Channels channels_;
  Notifications notifications_;
  Tracking tracking_{*this, counters_};
  std::vector<SessionId> monitors_;
  std::vector<SessionId> changed_;
  std::vector<SessionId> to_resume_;
  std::vector<SessionId> resuming_;

  std::shared_ptr<const ClusterDocument> cluster_;
  uint64_t document_changes_ = 0;
  KeyRouter router_{*this};
  uint64_t now_ms_ = 0;
  bool ready_ = false;
  std::optional<ContextCodec> contexts_;
  SessionStats stats_;
  uint64_t rates_due_ms_ = 0;  // by the cluster's clock
  RecentRate commands_rate_;
  RecentRate received_rate_;
  RecentRate sent_rate_;
  std::vector<CommandId> untimed_calls_;
  std::vector<KeyRef> prefetched_;  // one for all sessions, so that it stays in the cache
};

}  // namespace kindred
