#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include <uv.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "server/io/socket_address.h"
#include "server/io/tcp.h"

namespace kindred::io {

namespace {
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

std::unique_ptr<TcpListener> TcpListener::open(Loop& loop, const SocketAddress& address,
                                               std::function<void(int)> on_socket,
                                               std::string* error, bool ipv6_only) {
  sockaddr_storage name;
  if (!to_sockaddr(address, &name)) {
    *error = "'" + address.host + "' is not a numeric address";
    return nullptr;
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
    *error = abandon_listener(socket, to_text(address));
    return nullptr;
  }
  return std::unique_ptr<TcpListener>(new TcpListener(loop, socket, std::move(on_socket)));
}

std::unique_ptr<TcpListener> TcpListener::open_unix(Loop& loop, const std::string& path,
                                                    uint32_t mode,
                                                    std::function<void(int)> on_socket,
                                                    std::string* error) {
  sockaddr_un name{};
  name.sun_family = AF_UNIX;
  if (path.copy(name.sun_path, sizeof name.sun_path - 1) != path.size()) {
    *error = "can't listen on " + path + ": the path is too long for a socket";
    return nullptr;
  }
  const int socket = ::socket(AF_UNIX, kListenerType, 0);
  // Nobody can connect before listen(), so the permissions apply to every client.
  if (socket < 0 || (is_stale_socket(name) && ::unlink(name.sun_path) != 0) ||
      ::bind(socket, reinterpret_cast<const sockaddr*>(&name), sizeof name) != 0 ||
      (mode != 0 && ::chmod(name.sun_path, mode) != 0) || ::listen(socket, kBacklog) != 0) {
    *error = abandon_listener(socket, path);
    return nullptr;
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

}  // namespace kindred::io
