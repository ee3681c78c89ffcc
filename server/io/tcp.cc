#include "server/io/tcp.h"

#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include <uv.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "server/io/address.h"

namespace kindred::io {

namespace {

/// Limits consecutive reads from one socket, so that other connections are not starved.
constexpr int kReadsAtOnceMax = 32;
constexpr unsigned kUnansweredMsMax = 3000;
/// A send buffer larger than this is freed once it has been written.
constexpr size_t kRetainedBytes = 4096;

constexpr int kBacklog = 511;
constexpr int kAcceptsPerIteration = 64;
constexpr int kListenerType = SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC;

/// Closes `socket` if it is open, and returns a message about the error in errno.
std::string abandon_listener(int socket, const std::string& address) {
  std::string error = "can't listen on " + address + ": " + std::strerror(errno);
  if (socket >= 0) {
    ::close(socket);
  }
  return error;
}

/// Returns whether the file is a socket that was left by a process that has ended.
bool is_stale_socket(const sockaddr_un& name) {
  struct stat file {};
  if (::lstat(name.sun_path, &file) != 0 || !S_ISSOCK(file.st_mode)) {
    return false;
  }
  const int probe = ::socket(AF_UNIX, kListenerType, 0);
  const bool is_refused =
      ::connect(probe, reinterpret_cast<const sockaddr*>(&name), sizeof name) != 0 &&
      errno == ECONNREFUSED;
  ::close(probe);
  return is_refused;
}

}  // namespace

struct TcpConnection::Handle {
  uv_tcp_t raw;
  uv_connect_t connect;
  uv_write_t write;
  std::string held;               // The bytes that libuv is currently writing.
  TcpHandler* handler = nullptr;  // Null after the connection was destroyed or closed() was called.
  bool connected = false;
  bool writing = false;
  bool reading = false;
  bool input_ended = false;
  bool broken = false;

  uv_stream_t* stream() { return reinterpret_cast<uv_stream_t*>(&raw); }

  void end(int error) {
    if (TcpHandler* receiver = std::exchange(handler, nullptr)) {
      uv_read_stop(stream());
      receiver->closed(error == UV_EOF ? "closed by the other side" : uv_strerror(error));
    }
  }

  static Handle* of(void* data) { return static_cast<Handle*>(data); }

  // Gives libuv an empty buffer so that it only reports readability. Calling recv() directly is
  // cheaper than libuv's read(), which goes through the kernel's file layer.
  static void on_allocate(uv_handle_t*, size_t, uv_buf_t* buffer) { *buffer = {}; }

  static void on_readable(uv_stream_t* raw, ssize_t, const uv_buf_t*) {
    Handle* self = of(raw->data);
    int reads = 1;
    while (self->read_some() && reads < kReadsAtOnceMax) {
      ++reads;
    }
  }

  // Reads once and returns true if more input may be available. This handle stays valid even if the
  // handler destroys the connection.
  bool read_some() {
    if (handler == nullptr || !reading) {
      return false;
    }
    const std::span<char> buffer = handler->read_buffer();
    if (buffer.empty()) {
      end(UV_ENOBUFS);
      return false;
    }
    const ssize_t size = ::recv(descriptor(), buffer.data(), buffer.size(), 0);
    if (size > 0) {
      handler->received(static_cast<size_t>(size));
      return static_cast<size_t>(size) == buffer.size();
    }
    if (size == 0) {
      uv_read_stop(stream());
      if (!handle_input_end()) {
        end(UV_EOF);
      }
    } else if (errno != EAGAIN && errno != EINTR) {
      end(uv_translate_sys_error(errno));
    }
    return false;
  }

  // Handles the end of input, and returns false if the connection must be closed. If this returns
  // true, the handler may already have destroyed the connection.
  bool handle_input_end() {
    if (broken || handler == nullptr) {
      return false;
    }
    reading = false;
    input_ended = true;
    return handler->input_ended();
  }

  static void on_written(uv_write_t* request, int status) {
    Handle* self = of(request->data);
    self->writing = false;
    self->held.clear();
    if (self->held.capacity() > kRetainedBytes) {
      self->held.shrink_to_fit();
    }
    if (status < 0) {
      self->end(status);
    } else if (self->handler != nullptr) {
      self->handler->drained();
    }
  }

  static void on_connected(uv_connect_t* request, int status) {
    Handle* self = of(request->data);
    if (status < 0) {
      self->end(status);
      return;
    }
    self->connected = true;
    if (self->handler != nullptr) {
      self->start_reading();
      self->handler->connected();
    }
  }

  void start_reading() {
    // Once the peer has ended its input, there is nothing more to read. The exception is a broken
    // connection, which needs one more read to trigger closed().
    if (!reading && connected && handler != nullptr && (!input_ended || broken)) {
      reading = uv_read_start(stream(), on_allocate, on_readable) == 0;
    }
  }

  // Marks the connection as broken and defers closed(), so that send() never re-enters its caller.
  void break_later() {
    broken = true;
    ::shutdown(descriptor(), SHUT_RDWR);
    start_reading();  // The next read reports the closure.
  }

  /// Returns the socket's file descriptor, or -1 if it is closed.
  int descriptor() const {
    uv_os_fd_t found = -1;
    return uv_fileno(reinterpret_cast<const uv_handle_t*>(&raw), &found) == 0 ? found : -1;
  }
};

std::unique_ptr<TcpConnection> TcpConnection::adopt(Loop& loop, int socket, TcpHandler& handler,
                                                    uint32_t keepalive_s) {
  auto* handle = new Handle;
  uv_tcp_init(loop.raw(), &handle->raw);
  handle->raw.data = handle;
  handle->handler = &handler;
  std::unique_ptr<TcpConnection> connection(new TcpConnection(handle));
  if (uv_tcp_open(&handle->raw, socket) != 0) {
    ::close(socket);
    return nullptr;
  }
  uv_tcp_nodelay(&handle->raw, 1);
  uv_tcp_keepalive(&handle->raw, keepalive_s != 0 ? 1 : 0, keepalive_s);
  handle->connected = true;
  handle->start_reading();
  return connection;
}

std::unique_ptr<TcpConnection> TcpConnection::dial(Loop& loop, const std::string& local_host,
                                                   const SocketAddress& remote,
                                                   TcpHandler& handler) {
  sockaddr_storage from;
  sockaddr_storage to;
  if (!to_sockaddr({local_host, 0}, &from) || !to_sockaddr(remote, &to)) {
    return nullptr;
  }
  auto* handle = new Handle;
  if (uv_tcp_init_ex(loop.raw(), &handle->raw, to.ss_family) != 0) {
    delete handle;
    return nullptr;
  }
  handle->raw.data = handle;
  handle->connect.data = handle;
  std::unique_ptr<TcpConnection> connection(new TcpConnection(handle));
  int result = 0;
  // If the address families differ, let the system choose the source address.
  if (from.ss_family == to.ss_family) {
    // Let connect() choose the port, so that connections to different peers can share one. bind()
    // would reserve a port for each, and its search stalls when a host has thousands of links.
    const int enabled = 1;
    ::setsockopt(handle->descriptor(), IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &enabled,
                 sizeof enabled);
    result = uv_tcp_bind(&handle->raw, reinterpret_cast<const sockaddr*>(&from), 0);
  }
  if (result == 0) {
    result = uv_tcp_connect(&handle->connect, &handle->raw, reinterpret_cast<const sockaddr*>(&to),
                            Handle::on_connected);
  }
  if (result != 0) {
    return nullptr;
  }
  uv_tcp_nodelay(&handle->raw, 1);
  uv_tcp_keepalive(&handle->raw, 1, 30);
  // Close the connection if sent data stays unacknowledged for a few seconds. Otherwise TCP's
  // exponential backoff would delay recovery after a network partition heals.
  ::setsockopt(handle->descriptor(), IPPROTO_TCP, TCP_USER_TIMEOUT, &kUnansweredMsMax,
               sizeof kUnansweredMsMax);
  handle->handler = &handler;
  return connection;
}

TcpConnection::~TcpConnection() {
  handle_->handler = nullptr;
  uv_close(reinterpret_cast<uv_handle_t*>(&handle_->raw),
           [](uv_handle_t* closed) { delete Handle::of(closed->data); });
}

void TcpConnection::set_handler(TcpHandler& handler) {
  handle_->handler = &handler;
}

void TcpConnection::start_reading() {
  handle_->start_reading();
}

void TcpConnection::stop_reading() {
  if (handle_->reading) {
    uv_read_stop(handle_->stream());
    handle_->reading = false;
  }
}

size_t TcpConnection::send(std::string_view bytes) {
  Handle& handle = *handle_;
  if (handle.broken) {
    return bytes.size();
  }
  if (!handle.connected || handle.writing || bytes.empty()) {
    return 0;
  }
  // libuv has no pending write, so it is safe to call send() directly. That is cheaper than libuv's
  // write(), which goes through the kernel's file layer.
  const ssize_t written = ::send(handle.descriptor(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
  if (written < 0 && errno != EAGAIN && errno != EINTR && errno != ENOBUFS) {
    handle.break_later();
    return bytes.size();
  }
  const size_t sent = written > 0 ? static_cast<size_t>(written) : 0;
  const std::string_view rest = bytes.substr(sent).substr(0, kHeldBytesMax);
  if (rest.empty()) {
    return sent;
  }
  handle.held.assign(rest);
  handle.write.data = &handle;
  const uv_buf_t buffer =
      uv_buf_init(handle.held.data(), static_cast<unsigned>(handle.held.size()));
  if (uv_write(&handle.write, handle.stream(), &buffer, 1, Handle::on_written) != 0) {
    handle.break_later();
    return bytes.size();
  }
  handle.writing = true;
  return sent + rest.size();
}

bool TcpConnection::draining() const {
  return handle_->writing;
}

size_t TcpConnection::undelivered_bytes() const {
  int queued = 0;
  const bool known = ::ioctl(handle_->descriptor(), TIOCOUTQ, &queued) == 0 && queued > 0;
  return handle_->held.size() + (known ? static_cast<size_t>(queued) : 0);
}

void TcpConnection::finish_sending() {
  ::shutdown(handle_->descriptor(), SHUT_WR);
}

SocketAddress TcpConnection::local_address() const {
  return address_of(handle_->descriptor());
}

SocketAddress TcpConnection::remote_address() const {
  return peer_of(handle_->descriptor());
}

struct TcpListener::Handle {
  uv_poll_t raw;
  int socket = -1;
  int spare = -1;  // A reserved file descriptor that refuse_one() uses when descriptors run out.
  std::function<void(int)> on_socket;

  void accept_ready() {
    for (int i = 0; i < kAcceptsPerIteration && socket >= 0; ++i) {
      const int accepted = ::accept4(socket, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
      if (accepted >= 0) {
        on_socket(accepted);
      } else if (errno == EMFILE || errno == ENFILE) {
        refuse_one();
        return;
      } else if (errno != EINTR && errno != ECONNABORTED) {
        return;
      }
    }
  }

  // Accepts and closes one connection using the spare descriptor. Leaving the connection pending
  // would make the event loop spin.
  void refuse_one() {
    ::close(spare);
    const int accepted = ::accept4(socket, nullptr, nullptr, SOCK_CLOEXEC);
    if (accepted >= 0) {
      ::close(accepted);
    }
    spare = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
  }
};

Result<std::unique_ptr<TcpListener>> TcpListener::open(Loop& loop, const SocketAddress& address,
                                                       std::function<void(int)> on_socket,
                                                       bool ipv6_only) {
  sockaddr_storage name;
  if (!to_sockaddr(address, &name)) {
    return make_error("'" + address.host + "' is not a numeric address");
  }
  const int socket = ::socket(name.ss_family, kListenerType, 0);
  const int on = 1;
  const socklen_t name_size =
      name.ss_family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6);
  if (socket < 0 || ::setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
      (ipv6_only && name.ss_family == AF_INET6 &&
       ::setsockopt(socket, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on) != 0) ||
      ::bind(socket, reinterpret_cast<const sockaddr*>(&name), name_size) != 0 ||
      ::listen(socket, kBacklog) != 0) {
    return make_error(abandon_listener(socket, to_text(address)));
  }
  return std::unique_ptr<TcpListener>(new TcpListener(loop, socket, std::move(on_socket)));
}

Result<std::unique_ptr<TcpListener>> TcpListener::open_unix(Loop& loop, const std::string& path,
                                                            uint32_t mode,
                                                            std::function<void(int)> on_socket) {
  sockaddr_un name{};
  name.sun_family = AF_UNIX;
  if (path.copy(name.sun_path, sizeof name.sun_path - 1) != path.size()) {
    return make_error("can't listen on " + path + ": the path is too long for a socket");
  }
  const int socket = ::socket(AF_UNIX, kListenerType, 0);
  // Nobody can connect before listen(), so the permissions apply to every client.
  if (socket < 0 || (is_stale_socket(name) && ::unlink(name.sun_path) != 0) ||
      ::bind(socket, reinterpret_cast<const sockaddr*>(&name), sizeof name) != 0 ||
      (mode != 0 && ::chmod(name.sun_path, mode) != 0) || ::listen(socket, kBacklog) != 0) {
    return make_error(abandon_listener(socket, path));
  }
  return std::unique_ptr<TcpListener>(new TcpListener(loop, socket, std::move(on_socket)));
}

TcpListener::TcpListener(Loop& loop, int socket, std::function<void(int)> on_socket)
    : handle_(new Handle), address_(address_of(socket)) {
  handle_->socket = socket;
  handle_->spare = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
  handle_->on_socket = std::move(on_socket);
  uv_poll_init(loop.raw(), &handle_->raw, socket);
  handle_->raw.data = handle_;
  uv_poll_start(&handle_->raw, UV_READABLE, [](uv_poll_t* poll, int, int) {
    static_cast<Handle*>(poll->data)->accept_ready();
  });
}

TcpListener::~TcpListener() {
  if (address_.is_unix()) {
    ::unlink(address_.host.c_str());
  }
  uv_poll_stop(&handle_->raw);
  ::close(std::exchange(handle_->socket, -1));
  ::close(handle_->spare);
  uv_close(reinterpret_cast<uv_handle_t*>(&handle_->raw),
           [](uv_handle_t* closed) { delete static_cast<Handle*>(closed->data); });
}

void refuse_socket(int socket, std::string_view message) {
  static_cast<void>(::send(socket, message.data(), message.size(), MSG_NOSIGNAL | MSG_DONTWAIT));
  ::close(socket);
}

bool has_unread_input(int socket) {
  int waiting = 0;
  return ::ioctl(socket, FIONREAD, &waiting) == 0 && waiting > 0;
}

}  // namespace kindred::io
