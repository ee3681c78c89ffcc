#include "server/admin/admin_server.h"

#include <array>
#include <span>
#include <utility>

namespace kindred::admin {

namespace {
constexpr size_t kBufferBytes = 4096;
}

/// One HTTP connection. It handles one request at a time.
class AdminServer::Client final : public io::TcpHandler {
 public:
  Client(AdminServer& owner, uint64_t id)
      : owner_(owner), id_(id), deadline_(owner.loop_, [this] { timer_fired(); }) {}

  bool begin(int socket) {
    connection_ = io::TcpConnection::adopt(owner_.loop_, socket, *this);
    expect_request();
    return connection_ != nullptr;
  }

  bool is_idle() const { return state_ == State::kReading; }
  uint64_t since_us() const { return since_us_; }

  void respond(HttpResponse&& response) {
    if (state_ != State::kRendering) {
      return;
    }
    output_ = response_bytes(response, is_head_, keeps_alive_);
    state_ = response.delayed ? State::kDelayed : State::kSending;
    deadline_.start(response.delayed ? kWrongPasswordDelayMs : kIdleMs);
    pump();
  }

 private:
  enum class State : uint8_t { kReading, kRendering, kDelayed, kSending, kClosing };

  std::span<char> read_buffer() override { return buffer_; }

  void received(size_t bytes) override {
    if (state_ == State::kClosing) {
      // The last response has been sent, so discard any input until the client closes the
      // connection.
      return;
    }
    if (state_ == State::kReading && !std::exchange(has_begun_, true)) {
      deadline_.start(kHeadMs);
    }
    parser_.feed({buffer_.data(), bytes});
    pump();
    if (state_ != State::kReading && parser_.unread_bytes() > HttpRequestParser::kHeadBytesMax) {
      // Too much pipelined input is buffered. Reading resumes when the current request has been
      // answered.
      connection_->stop_reading();
    }
  }

  void drained() override { pump(); }
  /// Keeps the connection open if a request still has to be answered.
  bool input_ended() override {
    has_input_ended_ = state_ != State::kReading && state_ != State::kClosing;
    return has_input_ended_;
  }
  void closed(std::string_view) override {
    owner_.clients_.erase(uint64_t{id_});  // This destroys the client, including `id_`.
  }

  void expect_request() {
    state_ = State::kReading;
    since_us_ = io::Loop::mono_us();
    has_begun_ = parser_.unread_bytes() > 0;
    deadline_.start(has_begun_ ? kHeadMs : kIdleMs);
  }

  // Processes requests until one has to wait. This loops rather than recursing, because many
  // pipelined requests may be answered synchronously.
  void pump() {
    if (std::exchange(is_pumping_, true)) {
      return;
    }
    while ((state_ == State::kReading && read_request()) ||
           (state_ == State::kSending && send_rest())) {
    }
    is_pumping_ = false;
  }

  /// Parses and dispatches one request. Returns false if more input is needed.
  bool read_request() {
    HttpRequest request;
    const HttpRequestParser::Progress progress = parser_.next(&request);
    if (progress == HttpRequestParser::Progress::kMore) {
      close_if_input_ended();
      return false;
    }
    state_ = State::kRendering;
    deadline_.stop();
    if (progress != HttpRequestParser::Progress::kRequest) {
      is_head_ = keeps_alive_ = false;
      respond(bad_request_response(progress));
      return true;
    }
    is_head_ = request.method == "HEAD";
    AdminRoute route = route_request(request, owner_.setup_.access());
    HttpResponse* refusal = std::get_if<HttpResponse>(&route);
    // Close the connection after a rejected request, because the following bytes may be its body.
    keeps_alive_ = request.keeps_alive && refusal == nullptr;
    if (refusal != nullptr) {
      respond(std::move(*refusal));
    } else {
      owner_.render(id_, std::get<AdminPage>(route));
    }
    return true;
  }

  /// Sends the rest of the response. Returns false if it has to wait for drained().
  bool send_rest() {
    while (sent_ < output_.size()) {
      const size_t taken = connection_->send(std::string_view(output_).substr(sent_));
      if (taken == 0) {
        return false;
      }
      sent_ += taken;
    }
    if (connection_->draining()) {
      return false;
    }
    output_.clear();
    sent_ = 0;
    if (keeps_alive_) {
      expect_request();
      connection_->start_reading();
    } else {
      begin_closing();
    }
    return true;
  }

  // Waits for the client to close first. Closing a socket that has unread input resets the
  // connection, which could discard the response.
  void begin_closing() {
    state_ = State::kClosing;
    connection_->start_reading();
    connection_->finish_sending();
    close_if_input_ended();
  }

  /// Closes the connection if the client has stopped sending. Closing destroys this object, which
  /// the caller may still be using, so it is deferred with a timer.
  void close_if_input_ended() {
    if (has_input_ended_) {
      deadline_.start(0);
    }
  }

  void timer_fired() {
    if (state_ == State::kDelayed) {
      state_ = State::kSending;
      deadline_.start(kIdleMs);
      pump();
    } else {
      owner_.clients_.erase(uint64_t{id_});  // This destroys the client, including `id_`.
    }
  }

  AdminServer& owner_;
  const uint64_t id_;
  State state_ = State::kReading;
  uint64_t since_us_ = 0;
  io::Timer deadline_;
  std::unique_ptr<io::TcpConnection> connection_;
  HttpRequestParser parser_;
  bool has_begun_ = false;  // True once part of the next request has arrived.
  bool has_input_ended_ = false;
  bool is_pumping_ = false;
  bool is_head_ = false;
  bool keeps_alive_ = false;
  std::string output_;
  size_t sent_ = 0;
  std::array<char, kBufferBytes> buffer_{};
};

AdminServer::AdminServer(io::Loop& loop, Setup setup) : loop_(loop), setup_(std::move(setup)) {}
AdminServer::~AdminServer() = default;

std::unique_ptr<AdminServer> AdminServer::open(io::Loop& loop, Setup setup, std::string* error) {
  std::unique_ptr<AdminServer> server(new AdminServer(loop, std::move(setup)));
  for (const std::string& host : server->setup_.hosts) {
    server->listeners_.push_back(io::TcpListener::open(
        loop, {host, server->setup_.port},
        [owner = server.get()](int socket) { owner->accept(socket); }, error));
    if (!error->empty()) {
      return nullptr;
    }
  }
  return server;
}

void AdminServer::accept(int socket) {
  if (setup_.is_untrusted(socket)) {
    io::refuse_socket(
        socket,
        response_bytes(plain_response(403, "Protected mode: only local connections are accepted"),
                       false, false));
    return;
  }
  if (clients_.size() >= kConnectionsMax && !evict_idle_client()) {
    io::refuse_socket(socket,
                      response_bytes(plain_response(503, "Too many connections"), false, false));
    return;
  }
  const uint64_t id = ++last_client_;
  const auto added = clients_.emplace(id, std::make_unique<Client>(*this, id)).first;
  if (!added->second->begin(socket)) {
    clients_.erase(added);
  }
}

bool AdminServer::evict_idle_client() {
  auto longest = clients_.end();
  for (auto it = clients_.begin(); it != clients_.end(); ++it) {
    if (it->second->is_idle() &&
        (longest == clients_.end() || it->second->since_us() < longest->second->since_us())) {
      longest = it;
    }
  }
  if (longest == clients_.end()) {
    return false;
  }
  clients_.erase(longest);
  return true;
}

void AdminServer::render(uint64_t client, AdminPage page) {
  setup_.render(page, [self = std::weak_ptr(self_), client](HttpResponse response) {
    const auto server = self.lock();
    if (server == nullptr) {
      return;
    }
    const auto found = (*server)->clients_.find(client);
    if (found != (*server)->clients_.end()) {
      found->second->respond(std::move(response));
    }
  });
}

}  // namespace kindred::admin
