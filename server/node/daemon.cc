#include "server/node/daemon.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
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

}  // namespace

std::string start_daemon() {
  int ends[2] = {-1, -1};
  null_device = ::open("/dev/null", O_RDWR | O_CLOEXEC);
  const bool is_prepared =
      null_device >= 0 && ::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) == 0;
  const pid_t child = is_prepared ? ::fork() : -1;
  if (child < 0) {
    return std::string("directive 'daemonize': can't start a process: ") + std::strerror(errno);
  }
  if (child > 0) {
    ::close(ends[1]);
    await_daemon(ends[0]);
  }
  ::close(ends[0]);
  waiting_parent = ends[1];
  ::setsid();
  return "";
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

}  // namespace kindred::node
