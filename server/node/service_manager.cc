#include "server/node/service_manager.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <atomic>
#include <csignal>
#include <cstddef>
#include <cstdlib>
#include <cstring>

namespace kindred::node {

namespace {

std::atomic<bool> has_deferred_hangup = false;
std::atomic<bool> is_upstart_waiting = false;

}  // namespace

bool select_service_manager(config::Supervisor supervised) {
  const auto select = [supervised](config::Supervisor manager, const char* variable) {
    if (supervised != manager && supervised != config::Supervisor::kAuto) {
      ::unsetenv(variable);  // NOLINT(concurrency-mt-unsafe)
    }
    return std::getenv(variable) != nullptr;  // NOLINT(concurrency-mt-unsafe)
  };
  is_upstart_waiting = select(config::Supervisor::kUpstart, "UPSTART_JOB");
  return select(config::Supervisor::kSystemd, "NOTIFY_SOCKET") || is_upstart_waiting;
}

void notify_upstart() {
  if (is_upstart_waiting.exchange(false)) {
    std::raise(SIGSTOP);
  }
}

void defer_hangup() {
  std::signal(SIGHUP, [](int) { has_deferred_hangup = true; });
}

bool take_deferred_hangup() {
  return has_deferred_hangup.exchange(false);
}

bool notify_service_manager(std::string_view state) {
  const char* name = std::getenv("NOTIFY_SOCKET");  // NOLINT(concurrency-mt-unsafe)
  if (name == nullptr) {
    return true;
  }
  const size_t length = std::strlen(name);
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (length < 2 || length >= sizeof address.sun_path) {
    return false;
  }
  std::memcpy(address.sun_path, name, length);
  if (name[0] == '@') {
    address.sun_path[0] = '\0';  // '@' denotes Linux's abstract socket namespace.
  }
  const int descriptor = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (descriptor < 0) {
    return false;
  }
  const auto bytes = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + length);
  const ssize_t sent = ::sendto(descriptor, state.data(), state.size(), MSG_NOSIGNAL,
                                reinterpret_cast<const sockaddr*>(&address), bytes);
  ::close(descriptor);
  return sent == static_cast<ssize_t>(state.size());
}

}  // namespace kindred::node
