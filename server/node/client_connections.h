#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "server/io/tcp.h"
#include "server/node/batch_delay.h"
#include "server/node/large_pace.h"
#include "server/session/hub.h"
#include "server/tls/tls_context.h"

namespace kindred {

/// The sockets of one worker's clients: moves bytes between them and their sessions. One thread,
/// the worker's.
class ClientConnections {
 public:
  /// `before_commands` runs before sessions execute what was read. `closed` runs after a client has
  /// gone, with the reason that is worth a log line, or an empty one.
  ClientConnections(Loop& loop, SessionHub& hub, LargePace& pace,
                    std::function<void()> before_commands,
                    std::function<void(std::string_view)> closed);
  ~ClientConnections();
  ClientConnections(const ClientConnections&) = delete;
  ClientConnections& operator=(const ClientConnections&) = delete;

  /// Takes over a connected socket; with TLS on it where `tls` is given. After so many seconds of
  /// silence the system asks whether the client is still there; 0: never.
  void serve(int socket, const TlsContext* tls, uint32_t keepalive_s);
  /// First at a turn's end: executes the short reads of that turn. Their keys are brought near
  /// together, as those of a pipeline are.
  void process_gathered();
  /// At a turn's end: sends what the sessions have to say, closes and pauses as they wish. True
  /// where any had changed: sessions that waited for room may go on (SessionHub::resume()).
  bool pump();
  /// No more input is taken; what is in flight is still answered.
  void stop_reading();
  /// Nothing is in flight and all replies are sent.
  bool is_quiet();
  /// Lets go of clients that since before `cluster_ms` have neither said nor taken anything and
  /// wait for no answer.
  void close_idle(uint64_t cluster_ms);
  BatchDelay& batch_delay() { return batch_delay_; }
  size_t count() const { return open_count_; }

 private:
  struct Client;

  Client* find_gathered(SessionId id);
  void prefetch_keys(std::span<const SessionId> ids);
  void update(SessionId id);
  void send_output(Client& client);
  void pause(Client& client, size_t moved_bytes);
  void end_pauses();
  void watch_times();
  void end(Client& client, std::string_view reason);

  Loop& loop_;
  SessionHub& hub_;
  LargePace& pace_;
  const std::function<void()> before_commands_;
  const std::function<void(std::string_view)> closed_;
  std::vector<std::unique_ptr<Client>> clients_;  // by SessionId::index
  std::vector<SessionId> changed_;
  std::vector<SessionId> gathered_;  // see process_gathered()
  std::vector<KeyRef> gathered_keys_;
  Timer held_check_;                       // while sessions are held back
  Timer wait_check_;                       // while clients wait for keys
  std::optional<uint64_t> wait_check_ms_;  // when it fires
  Timer look_after_;                       // while sessions are to be looked after
  Timer next_turn_;                // while sessions have more to do than others can wait for
  std::vector<SessionId> paused_;  // between two pieces of a very large value
  uint64_t pause_ms_ = 0;          // of the last of them
  Timer pause_end_;
  BatchDelay batch_delay_;
  size_t open_count_ = 0;
  bool stopping_ = false;
};

}  // namespace kindred
