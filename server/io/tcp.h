#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "replication/base/result.h"
#include "server/io/address.h"
#include "server/io/loop.h"

namespace kindred::io {

/// The reason that TcpHandler::closed() receives if nothing listens at the dialed address.
inline constexpr std::string_view kConnectionRefused = "connection refused";

/// Receives the events of a connection. Any of these callbacks may destroy the connection.
class TcpHandler {
 public:
  virtual ~TcpHandler() = default;
  /// Called when an outgoing connection is established or a TLS handshake completes. Reading has
  /// already started.
  virtual void connected() {}
  /// Returns the buffer for the next read, which must not be empty.
  virtual std::span<char> read_buffer() = 0;
  virtual void received(size_t bytes) = 0;
  /// Called when all bytes accepted by send() have been written to the kernel.
  virtual void drained() = 0;
  /// Called when the peer has shut down its sending side. Return true to keep sending to it. If
  /// this returns false, closed() is called immediately.
  virtual bool input_ended() { return false; }
  /// Called when the peer closes the connection or an error occurs. No further callbacks follow.
  virtual void closed(std::string_view reason) = 0;
};

/// A TCP or TLS connection. The destructor closes it.
class Connection {
 public:
  virtual ~Connection() = default;

  virtual void start_reading() = 0;
  virtual void stop_reading() = 0;

  /// Sends as much of `bytes` as possible, buffers a bounded part of the rest, and returns the
  /// number of bytes accepted. If some were not accepted, send them again when
  /// TcpHandler::drained() is called. Returns 0 while draining() is true or the connection is not
  /// yet established. A broken connection discards all bytes and calls TcpHandler::closed() in a
  /// later event loop iteration.
  [[nodiscard]] virtual size_t send(std::string_view bytes) = 0;
  virtual bool draining() const = 0;
  /// Shuts down the sending side. Do not call this while draining(), and do not send afterwards.
  virtual void finish_sending() = 0;
  /// Returns the number of bytes that send() accepted but the peer has not acknowledged yet.
  virtual size_t undelivered_bytes() const = 0;

  virtual SocketAddress local_address() const = 0;
  virtual SocketAddress remote_address() const = 0;
};

/// A TCP connection with Nagle's algorithm disabled, or an accepted Unix socket connection.
class TcpConnection final : public Connection {
 public:
  /// The maximum number of bytes that send() buffers in addition to the kernel's socket buffer.
  static constexpr size_t kHeldBytesMax = 256 * 1024;

  /// The default idle time in seconds before TCP keepalive probes start.
  static constexpr uint32_t kKeepaliveS = 300;

  /// Takes ownership of a connected socket. On failure, closes the socket and returns null.
  /// `handler` must outlive the connection. A `keepalive_s` of 0 disables keepalive probes.
  static std::unique_ptr<TcpConnection> adopt(Loop& loop, int socket, TcpHandler& handler,
                                              uint32_t keepalive_s = kKeepaliveS);
  /// Starts connecting from `local_host` to `remote` and reports the result through connected() or
  /// closed(). Returns null if the attempt cannot be started.
  static std::unique_ptr<TcpConnection> dial(Loop& loop, const std::string& local_host,
                                             const SocketAddress& remote, TcpHandler& handler);
  ~TcpConnection() override;
  TcpConnection(const TcpConnection&) = delete;
  TcpConnection& operator=(const TcpConnection&) = delete;

  /// Sends all further events to `handler`. The connection must be open.
  void set_handler(TcpHandler& handler);

  void start_reading() override;
  void stop_reading() override;
  [[nodiscard]] size_t send(std::string_view bytes) override;
  bool draining() const override;
  void finish_sending() override;
  size_t undelivered_bytes() const override;
  SocketAddress local_address() const override;
  SocketAddress remote_address() const override;

 private:
  struct Handle;
  explicit TcpConnection(Handle* handle) : handle_(handle) {}
  Handle* handle_;
};

/// Accepts TCP or Unix socket connections and passes their sockets to a callback.
class TcpListener {
 public:
  /// Starts listening, on any free port if the port is 0.
  /// `on_socket` takes ownership of each socket. Unless `ipv6_only` is set, the system may let "::"
  /// accept IPv4 connections too.
  static Result<std::unique_ptr<TcpListener>> open(Loop& loop, const SocketAddress& address,
                                                   std::function<void(int)> on_socket,
                                                   bool ipv6_only = false);
  /// Like open(), for a Unix socket, which the destructor removes. An existing file is replaced
  /// only if it is a socket on which nothing listens. If `mode` is 0, the umask sets the
  /// permissions.
  static Result<std::unique_ptr<TcpListener>> open_unix(Loop& loop, const std::string& path,
                                                        uint32_t mode,
                                                        std::function<void(int)> on_socket);
  ~TcpListener();
  TcpListener(const TcpListener&) = delete;
  TcpListener& operator=(const TcpListener&) = delete;

  uint16_t port() const { return address_.port; }

 private:
  struct Handle;
  TcpListener(Loop& loop, int socket, std::function<void(int)> on_socket);
  Handle* handle_;
  SocketAddress address_;
};

/// Rejects a connection by sending `message` without blocking and closing the socket.
void refuse_socket(int socket, std::string_view message);

/// Returns whether the kernel holds received bytes for the socket.
bool has_unread_input(int socket);

}  // namespace kindred::io
