#include "server/worker/client_connections.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/tls/tls_connection.h"

namespace kindred::worker {

namespace {
constexpr size_t kReadBytes = 16 * 1024;
/// After this much input in one event loop iteration, each further client gets one short read. A
/// long iteration would make the node appear dead to its peers.
constexpr size_t kIterationBytesMax = size_t{2} << 20;
/// Input up to this size holds too few requests to benefit from prefetching on its own, so it is
/// batched with the input of other clients.
constexpr size_t kGatheredBytesMax = 512;
/// The number of clients per prefetch batch. With more, data could leave the CPU cache before use.
constexpr size_t kClientsAtOnce = 16;
constexpr uint64_t kLoginCheckMs = 1000;

constexpr uint64_t kLoginUsMax = 10'000'000;
/// The range of the memory that a node's clients share until they have logged in.
constexpr size_t kAnonymousBudgetMin = size_t{16} << 20;
constexpr size_t kAnonymousBudgetMax = size_t{64} << 20;
/// Each such client counts at least this much, so the budget also limits their number.
constexpr size_t kAnonymousBytesMin = 16 * 1024;
constexpr size_t kTlsStateBytes = 32 * 1024;
/// An ordinary login needs less memory than this.
constexpr size_t kLoginBytesMax = 96 * 1024;
}  // namespace

struct ClientConnections::Client final : io::TcpHandler {
  Client(ClientConnections& owner_in) : owner(owner_in) {}

  std::span<char> read_buffer() override {
    const std::span<char> buffer = session->writable(kReadBytes);
    if (owner.iteration_bytes_ > kIterationBytesMax) {
      return buffer.first(std::min(buffer.size(), kReadBytes));
    }
    return session->reader().parser().arriving_bytes() < peers::LargeValueThrottle::kValueBytesMin
               ? buffer
               : buffer.first(
                     std::min(buffer.size(), owner.throttle_.chunk_bytes(io::Loop::mono_us())));
  }

  void received(size_t bytes) override {
    session->commit(bytes);
    owner.iteration_bytes_ += bytes;
    if (std::exchange(gathered_bytes, gathered_bytes + bytes) == 0) {
      owner.gathered_.push_back(session->id());
    }
    if (gathered_bytes > kGatheredBytesMax) {
      // Process large input immediately. Input that other clients sent earlier is processed with
      // it, to preserve the arrival order.
      owner.process_gathered();
    }
  }

  void process_gathered() {
    const size_t bytes = std::exchange(gathered_bytes, 0);
    if (bytes == 0) {
      return;
    }
    owner.before_commands_();
    const uint64_t now_us = owner.hub_.service().mono_us();
    owner.batch_delay_.note_read(in_batches, now_us);
    session->process();
    if (session->reader().parser().arriving_bytes() >= peers::LargeValueThrottle::kValueBytesMin) {
      owner.pause(*this, bytes);
    } else {
      owner.throttle_.note_small_request(now_us);
    }
    // Stop reading while the session wants no input: it may hold pointers into its input buffer,
    // which another read could move. Also stop while a large value is throttled, and after a long
    // read so that other clients are served. update() resumes reading.
    if (!session->wants_read() || is_paused || bytes >= resp::LargeBulk::kReadBytesMax ||
        owner.iteration_bytes_ > kIterationBytesMax) {
      connection->stop_reading();
    }
  }

  void connected() override {
    is_in_handshake = false;
    owner.count_anonymous(*this);
  }
  void drained() override { owner.update(session->id()); }
  bool input_ended() override {
    process_gathered();
    owner.before_commands_();
    session->end_input();
    return true;
  }
  // Only TLS failures are logged, because ordinary disconnects are routine.
  void closed(std::string_view reason) override {
    process_gathered();
    owner.end(*this, reason.starts_with("TLS") ? reason : std::string_view());
  }

  ClientConnections& owner;
  session::Session* session = nullptr;
  std::unique_ptr<io::Connection> connection;
  size_t chunk_bytes = 0;  // The bytes of a very large value transferred since the last pause.
  // The reply bytes sent to an unauthenticated client since its input buffer was last empty.
  // update() uses this as an estimate of the output that the client has not read.
  size_t unread_bytes = 0;
  size_t gathered_bytes = 0;  // The bytes read in this loop iteration and not yet processed.
  size_t anonymous_bytes =
      0;  // The client's part of `anonymous_bytes_`, or 0 once it has logged in.
  uint64_t login_deadline_us = 0;
  bool uses_tls = false;
  bool is_in_handshake = false;
  bool is_paused = false;
  BatchDelay::Client in_batches;
};

ClientConnections::ClientConnections(io::Loop& loop, session::SessionHub& hub,
                                     peers::LargeValueThrottle& throttle,
                                     std::function<void()> before_commands,
                                     std::function<void(std::string_view)> closed)
    : loop_(loop),
      hub_(hub),
      throttle_(throttle),
      before_commands_(std::move(before_commands)),
      closed_(std::move(closed)),
      hub_timer_(loop,
                 [this] {
                   before_commands_();
                   // Forget the scheduled time, so that schedule_timers() starts the timer again
                   // if it fired before the deadline.
                   hub_timer_ms_ = session::kNever;
                   hub_.fire_timers();
                 }),
      yield_timer_(loop,
                   [this] {
                     before_commands_();
                     hub_.begin_iteration();
                   }),
      pause_end_(loop, [this] { end_pauses(); }) {}

ClientConnections::~ClientConnections() = default;

session::Session* ClientConnections::serve(int socket, const tls::TlsContext* tls,
                                           uint32_t keepalive_s, bool is_sentinel) {
  auto client = std::make_unique<Client>(*this);
  client->uses_tls = client->is_in_handshake = tls != nullptr;
  if (tls != nullptr) {
    client->connection = tls::TlsConnection::adopt(loop_, socket, *client, *tls, keepalive_s);
  } else {
    client->connection = io::TcpConnection::adopt(loop_, socket, *client, keepalive_s);
  }
  if (client->connection == nullptr) {
    closed_("the connection failed during setup");
    return nullptr;
  }
  const io::SocketAddress local = client->connection->local_address();
  client->session = hub_.open(io::to_text(client->connection->remote_address()), io::to_text(local),
                              socket, is_sentinel);
  if (client->session == nullptr) {
    closed_("too many connections for one worker");
    return nullptr;
  }
  client->session->info().uses_unix_socket = local.is_unix();
  client->session->info().uses_tls = tls != nullptr;
  const uint32_t index = client->session->id().index;
  if (clients_.size() <= index) {
    clients_.resize(index + 1);
  }
  clients_[index] = std::move(client);
  ++open_count_;
  count_anonymous(*clients_[index]);
  return clients_[index]->session;
}

void ClientConnections::process_gathered() {
  for (std::span<const session::SessionId> rest = gathered_; !rest.empty();) {
    const auto some = rest.first(std::min(rest.size(), kClientsAtOnce));
    rest = rest.subspan(some.size());
    if (some.size() > 1) {
      prefetch_keys(some);
    }
    for (const session::SessionId id : some) {
      if (Client* client = find_gathered(id)) {
        client->process_gathered();
      }
    }
  }
  gathered_.clear();
}

/// Returns the client, or null if it has disconnected or its input has already been processed.
ClientConnections::Client* ClientConnections::find_gathered(session::SessionId id) {
  Client* const client = clients_[id.index].get();
  return client != nullptr && client->gathered_bytes != 0 ? client : nullptr;
}

void ClientConnections::prefetch_keys(std::span<const session::SessionId> ids) {
  gathered_keys_.clear();
  for (const session::SessionId id : ids) {
    if (Client* client = find_gathered(id)) {
      client->session->parse_ahead(&gathered_keys_);
    }
  }
  hub_.service().prefetch(gathered_keys_);
}

bool ClientConnections::pump() {
  iteration_bytes_ = 0;
  hub_.sessions().take_changed(&changed_);
  for (const session::SessionId id : changed_) {
    update(id);
  }
  limit_anonymous();
  hub_.gate().evict_clients();
  schedule_timers();
  return !changed_.empty();
}

void ClientConnections::count_anonymous(Client& client, bool is_open) {
  const session::Session& session = *client.session;
  const size_t bytes = is_open && (client.is_in_handshake || session.login_needed())
                           ? std::max(session.memory_bytes(), kAnonymousBytesMin) +
                                 (client.uses_tls ? kTlsStateBytes : 0)
                           : 0;
  const size_t before = std::exchange(client.anonymous_bytes, bytes);
  if (bytes == before) {
    return;
  }
  if (before == 0) {
    client.login_deadline_us = io::Loop::mono_us() + kLoginUsMax;
  }
  anonymous_bytes_ += bytes - before;
  anonymous_.erase({before <= kLoginBytesMax, session.info().id});
  if (bytes != 0) {
    anonymous_[{bytes <= kLoginBytesMax, session.info().id}] = &client;
  }
}

void ClientConnections::drop_anonymous(std::string_view why) {
  if (!anonymous_.empty()) {
    Client& client = *anonymous_.begin()->second;
    end(client, client.session->info().describe() + ": had not logged in when " + std::string(why));
  }
}

void ClientConnections::limit_anonymous() {
  const size_t limit = hub_.settings().client_bytes_max;
  const size_t budget = limit == 0
                            ? kAnonymousBudgetMax
                            : std::clamp(limit / 4, kAnonymousBudgetMin, kAnonymousBudgetMax);
  while (anonymous_bytes_ * hub_.settings().workers > budget) {
    drop_anonymous("such clients had used up their memory");
  }
}

/// Clients of the Sentinel port have no deadline, because they need no login.
void ClientConnections::close_late_logins() {
  const uint64_t now_us = io::Loop::mono_us();
  for (const auto& [rank, client] : anonymous_) {
    if (session::Session& session = *client->session;
        client->login_deadline_us < now_us && !session.info().is_sentinel) {
      session.kill(session.info().describe() + ": did not log in within " +
                   std::to_string(kLoginUsMax / 1'000'000) + " s");
    }
  }
}

void ClientConnections::schedule_timers() {
  if (!anonymous_.empty() && !login_check_.active()) {
    login_check_.start(kLoginCheckMs);
  }
  // An earlier time replaces a later one. A timer that is no longer needed does no harm.
  if (const uint64_t due_ms = hub_.next_timer_ms(); due_ms < hub_timer_ms_) {
    hub_timer_ms_ = due_ms;
    hub_timer_.start(due_ms - std::min(due_ms, hub_.service().mono_ms()));
  }
  if (!paused_.empty() && !pause_end_.active()) {
    pause_end_.start(pause_ms_);
  }
  if (hub_.any_yields() && !yield_timer_.active()) {
    yield_timer_.start(0);
  }
}

void ClientConnections::send_output(Client& client) {
  session::Session& session = *client.session;
  for (std::string_view output; !(output = session.output()).empty();) {
    const bool is_throttled =
        session.replies().leaving_value_bytes() >= peers::LargeValueThrottle::kValueBytesMin;
    if (is_throttled && client.is_paused) {
      return;
    }
    const size_t taken = client.connection->send(
        is_throttled ? output.substr(0, throttle_.chunk_bytes(io::Loop::mono_us())) : output);
    if (taken == 0) {
      return;
    }
    session.consumed(taken);
    batch_delay_.note_answered(client.in_batches);
    if (is_throttled) {
      pause(client, taken);
    }
  }
}

/// Pauses the transfer of a very large value after each chunk, for at least one event loop
/// iteration.
void ClientConnections::pause(Client& client, size_t moved_bytes) {
  client.chunk_bytes += moved_bytes;
  if (client.chunk_bytes < peers::LargeValueThrottle::kChunkBytes) {
    return;
  }
  const size_t bytes = std::exchange(client.chunk_bytes, 0);
  pause_ms_ = stopping_ ? 0 : throttle_.pause_ms(bytes, io::Loop::mono_us());
  client.is_paused = true;
  paused_.push_back(client.session->id());
}

void ClientConnections::end_pauses() {
  before_commands_();
  for (const session::SessionId id : std::exchange(paused_, {})) {
    if (hub_.sessions().find(id) != nullptr) {
      clients_[id.index]->is_paused = false;
      update(id);
    }
  }
}

void ClientConnections::update(session::SessionId id) {
  session::Session* session = hub_.sessions().find(id);
  if (session == nullptr) {
    return;
  }
  hub_.publish_changes();
  Client& client = *clients_[id.index];
  const bool is_untrusted = session->login_needed();
  if (is_untrusted) {
    // Estimate how much output this unauthenticated client has not read, so that the session can
    // limit it. The client's receive buffer is not visible from here, so assume that the client
    // reads nothing for as long as it keeps pipelining commands.
    client.unread_bytes = session->reader().buffered_bytes() == 0
                              ? 0
                              : client.unread_bytes + session->output().size();
  }
  send_output(client);
  const bool is_draining = client.connection->draining();
  const size_t undelivered =
      is_draining || is_untrusted ? client.connection->undelivered_bytes() : 0;
  session->note_undelivered(std::max(undelivered, is_untrusted ? client.unread_bytes : 0));
  hub_.gate().settle(*session);
  count_anonymous(client);
  // Do not wait for a killed client's output to drain, because it may never be read.
  if (session->wants_close() && (session->lifecycle().killed() || !is_draining)) {
    end(client, session->lifecycle().close_reason());
    return;
  }
  if (session->lifecycle().is_ending()) {
    hub_.sessions().schedule_maintenance(*session);
  }
  if (session->wants_read() && !stopping_ && !client.is_paused) {
    client.connection->start_reading();
  } else {
    client.connection->stop_reading();
  }
}

void ClientConnections::end(Client& client, std::string_view reason) {
  const std::string kept_reason(reason);
  const session::SessionId id = client.session->id();
  // `client` is destroyed when this function returns. If the caller is one of the client's own
  // callbacks, it must not access the client afterwards.
  const std::unique_ptr<Client> keep = std::move(clients_[id.index]);
  --open_count_;
  count_anonymous(client, /*is_open=*/false);
  hub_.close(id);
  closed_(kept_reason);
}

void ClientConnections::stop_reading() {
  stopping_ = true;
  for (const auto& client : clients_) {
    if (client != nullptr) {
      client->connection->stop_reading();
    }
  }
}

void ClientConnections::close_idle(uint64_t cluster_ms) {
  for (const auto& client : clients_) {
    if (client != nullptr && client->session->replies().in_flight() == 0 &&
        !client->session->subscriber().is_active() &&
        client->session->info().last_active_ms < cluster_ms) {
      constexpr std::string_view kReason = "idle for longer than timeout";
      if (client->session->output().empty() && !client->connection->draining()) {
        client->session->start_close(kReason);
      } else {
        client->session->kill(kReason);  // The client is not reading, so discard its output.
      }
    }
  }
}

// Wait until replies are delivered, not just sent. Closing a socket that has unread input resets
// the connection and discards undelivered output.
bool ClientConnections::is_quiet() {
  return std::ranges::none_of(clients_, [](const auto& client) {
    return client != nullptr &&
           (client->session->replies().in_flight() > 0 || !client->session->output().empty() ||
            client->connection->draining() || client->connection->undelivered_bytes() > 0);
  });
}

}  // namespace kindred::worker
