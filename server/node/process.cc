#include "server/node/process.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <utility>

namespace kindred::node {

namespace {

int waiting_parent = -1;  // A socket to the parent, while it waits.
int null_device = -1;

[[noreturn]] void await_daemon(int child) {
  char byte = 0;
  const bool has_started = TEMP_FAILURE_RETRY(::read(child, &byte, 1)) == 1;
  if (!has_started) {
    std::fputs("The node ended during startup; its log has the details.\n", stderr);
  }
  ::_exit(has_started ? 0 : 1);
}

std::atomic<bool> has_deferred_hangup = false;
std::atomic<bool> is_upstart_waiting = false;

}  // namespace

Result<> start_daemon() {
  int ends[2] = {-1, -1};
  null_device = ::open("/dev/null", O_RDWR | O_CLOEXEC);
  const bool is_prepared =
      null_device >= 0 && ::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) == 0;
  const pid_t child = is_prepared ? ::fork() : -1;
  if (child < 0) {
    return make_error(std::string("directive 'daemonize': can't start a process: ") +
                      std::strerror(errno));
  }
  if (child > 0) {
    ::close(ends[1]);
    await_daemon(ends[0]);
  }
  ::close(ends[0]);
  waiting_parent = ends[1];
  ::setsid();
  return {};
}

void detach_daemon() {
  if (waiting_parent < 0) {
    return;
  }
  for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
    ::dup2(null_device, stream);
  }
  // This fails only if the parent has been killed, which does not affect the node.
  ::send(waiting_parent, "1", 1, MSG_NOSIGNAL);
  ::close(std::exchange(waiting_parent, -1));
}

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
