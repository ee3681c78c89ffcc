#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <vector>

#include "server/io/tcp.h"
#include "server/peers/large_value_throttle.h"
#include "server/session/hub.h"
#include "server/tls/tls_context.h"
#include "server/worker/batch_delay.h"

namespace kindred::worker {

/// Owns one worker's client sockets and moves bytes between them and their sessions. Use this class
/// only on the worker's thread.
class ClientConnections {
 public:
  /// `before_commands` is called before sessions execute commands. `closed` is called after a
  /// client disconnects, with a reason to log, or with an empty string for a routine disconnect.
  ClientConnections(io::Loop& loop, session::SessionHub& hub, peers::LargeValueThrottle& throttle,
                    std::function<void()> before_commands,
                    std::function<void(std::string_view)> closed);
  ~ClientConnections();

  /// Takes ownership of a connected socket, using TLS unless `tls` is null. TCP keepalive probes
  /// start after `keepalive_s` idle seconds, or never if that is 0. Returns the new session, which
  /// has not read any input yet, or null on failure.
  session::Session* serve(int socket, const tls::TlsContext* tls, uint32_t keepalive_s,
                          bool is_sentinel = false);
  /// Executes the short requests that were read from different clients during this event loop
  /// iteration. Their keys are prefetched together, like those of a pipeline. Call this at the end
  /// of an iteration, before any other end-of-iteration work.
  void process_gathered();
  /// Sends pending replies, and pauses or closes connections as their sessions request. Call this
  /// at the end of an event loop iteration. Returns true if any session needed attention. Sending
  /// may have freed output buffer space, so the caller should then call SessionHub::resume() again.
  bool pump();
  /// Stops reading from all clients. Requests in flight are still answered.
  void stop_reading();
  /// Returns true if no requests are in flight and all replies have been delivered.
  bool is_quiet();
  /// Disconnects clients that have been inactive since before `cluster_ms` and are not waiting for
  /// a reply. Subscribers and monitors are exempt.
  void close_idle(uint64_t cluster_ms);
  BatchDelay& batch_delay() { return batch_delay_; }
  size_t count() const { return open_count_; }
  /// Returns whether any client has yet to log in or to finish its TLS handshake. Thread-safe.
  bool has_anonymous() const { return anonymous_bytes_ != 0; }
  /// Disconnects one such client, if there is any: the oldest large one, or else the oldest.
  void drop_anonymous(std::string_view why);

 private:
  struct Client;

  Client* find_gathered(session::SessionId id);
  void prefetch_keys(std::span<const session::SessionId> ids);
  void update(session::SessionId id);
  void count_anonymous(Client& client, bool is_open = true);
  void limit_anonymous();
  void close_late_logins();
  void send_output(Client& client);
  void pause(Client& client, size_t moved_bytes);
  void end_pauses();
  void schedule_timers();
  void end(Client& client, std::string_view reason);

  io::Loop& loop_;
  session::SessionHub& hub_;
  peers::LargeValueThrottle& throttle_;
  const std::function<void()> before_commands_;
  const std::function<void(std::string_view)> closed_;
  std::vector<std::unique_ptr<Client>> clients_;  // Indexed by SessionId::index.
  std::vector<session::SessionId> changed_;
  std::vector<session::SessionId> gathered_;  // The sessions with input for process_gathered().
  std::vector<KeyRef> gathered_keys_;
  io::Timer hub_timer_;
  uint64_t hub_timer_ms_ = session::kNever;  // The time at which `hub_timer_` fires.
  io::Timer yield_timer_;  // Resumes sessions that yielded to let other clients run.
  std::vector<session::SessionId>
      paused_;             // The sessions pausing between chunks of a very large value.
  uint64_t pause_ms_ = 0;  // The length of the most recently requested pause.
  io::Timer pause_end_;
  size_t iteration_bytes_ = 0;  // The bytes read from all clients in this event loop iteration.
  /// The clients that have not logged in, keyed by whether they are small and by their id.
  std::map<std::pair<bool, uint64_t>, Client*> anonymous_;
  std::atomic<size_t> anonymous_bytes_{0};
  io::Timer login_check_{loop_, [this] { close_late_logins(); }};
  BatchDelay batch_delay_;
  size_t open_count_ = 0;
  bool stopping_ = false;
};

}  // namespace kindred::worker
