#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "server/io/tcp.h"
#include "server/tls/tls_context.h"

namespace kindred::tls {

/// The reason that TcpHandler::closed() receives if the server greeted in plain text and hung up.
inline constexpr std::string_view kPeerWithoutTls = "TLS is off at the peer";

/// Returns whether `input`, which must not be empty, could be the start of a TLS stream.
inline bool starts_with_record(std::string_view input) {
  return input.front() == '\x15' || input.front() == '\x16';  // An alert or a handshake.
}

/// A Connection that runs TLS over TCP. No application data is sent or received until the handshake
/// completes. The connection is closed if the handshake times out.
class TlsConnection final : public io::Connection, private io::TcpHandler {
 public:
  /// Works like TcpConnection::adopt(), and calls connected() when the handshake completes.
  static std::unique_ptr<TlsConnection> adopt(
      io::Loop& loop, int socket, io::TcpHandler& handler, const TlsContext& context,
      uint32_t keepalive_s = io::TcpConnection::kKeepaliveS);
  /// Works like TcpConnection::dial(), and calls connected() when the handshake completes. A server
  /// that also serves plain connections may first send `greeting_bytes`, which are skipped.
  static std::unique_ptr<TlsConnection> dial(io::Loop& loop, const std::string& local_host,
                                             const io::SocketAddress& remote,
                                             io::TcpHandler& handler, const TlsContext& context,
                                             size_t greeting_bytes);
  /// Like adopt(), for an accepted connection whose first input, to be passed to feed(), was TLS.
  static std::unique_ptr<TlsConnection> take_over(io::Loop& loop,
                                                  std::unique_ptr<io::TcpConnection> tcp,
                                                  io::TcpHandler& handler,
                                                  const TlsContext& context);
  ~TlsConnection() override;

  /// Processes bytes from the network. The handler's callbacks may destroy this object.
  void feed(std::string_view input);
  /// Returns the session's channel binding (RFC 9266), which only its two ends know. The result is
  /// empty unless the other end has announced through ALPN that it uses the binding too.
  std::string binding() const;

  void start_reading() override;
  void stop_reading() override;
  [[nodiscard]] size_t send(std::string_view bytes) override;
  bool draining() const override;
  void finish_sending() override;
  size_t undelivered_bytes() const override;
  io::SocketAddress local_address() const override { return tcp_->local_address(); }
  io::SocketAddress remote_address() const override { return tcp_->remote_address(); }

 private:
  struct FreeState {
    void operator()(ssl_st* state) const;
  };

  TlsConnection(io::Loop& loop, io::TcpHandler& handler, const TlsContext& context, bool dials);

  void connected() override { continue_handshake(); }
  std::span<char> read_buffer() override;
  void received(size_t bytes) override;
  void drained() override;
  bool input_ended() override;
  void closed(std::string_view reason) override {
    end(was_greeted_ && !established_ ? kPeerWithoutTls : reason);
  }

  void continue_handshake();
  void deliver();
  void flush();
  void finish_input();
  void end(std::string_view reason);
  void fail();

  io::TcpHandler* handler_;  // Null after closed() has been called.
  std::unique_ptr<ssl_st, FreeState> state_;
  std::unique_ptr<io::TcpConnection> tcp_;
  /// Enforces the handshake timeout. After the handshake, it delivers buffered input when reading
  /// resumes.
  io::Timer timer_;
  size_t greeting_bytes_left_ = 0;
  bool was_greeted_ = false;
  bool established_ = false;
  bool reading_ = true;
  bool tcp_input_ended_ = false;  // TCP input has ended, but buffered data may remain.
  bool input_ended_ = false;      // The handler has been notified of the end of input.
  /// Points to a flag that the destructor sets, to detect destruction inside a handler callback.
  bool* destroyed_ = nullptr;
};

}  // namespace kindred::tls
