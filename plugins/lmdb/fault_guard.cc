#include "plugins/lmdb/fault_guard.h"

#include <array>
#include <csetjmp>
#include <csignal>
#include <mutex>
#include <utility>

namespace kindred::plugins::lmdb {
namespace {

thread_local sigjmp_buf* volatile guard = nullptr;
thread_local MDB_cursor* open_cursor = nullptr;
std::array<struct sigaction, NSIG> earlier_handlers = {};  // Indexed by the signal's number.

void close_cursor() {
  ::mdb_cursor_close(std::exchange(open_cursor, nullptr));
}

void leave_guarded_call() {
  if (guard != nullptr) {
    ::siglongjmp(*guard, 1);
  }
}

void on_fault(int number, siginfo_t* info, void* context) {
  const bool is_sent = info->si_code <= 0;
  if (!is_sent) {
    // The jump does not restore the signal mask, because saving it would cost each guard a system
    // call.
    ::pthread_sigmask(SIG_SETMASK, &static_cast<ucontext_t*>(context)->uc_sigmask, nullptr);
    leave_guarded_call();
  }
  // The fault recurs on return, and then reaches the earlier handler.
  ::sigaction(number, &earlier_handlers[number], nullptr);
  if (is_sent) {
    ::raise(number);
  }
}

void install_handlers() {
  struct sigaction action = {};
  action.sa_sigaction = on_fault;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  for (const int number : {SIGBUS, SIGSEGV, SIGFPE}) {
    ::sigaction(number, &action, &earlier_handlers[number]);
  }
}

}  // namespace

int guard_faults(const std::function<int()>& call) {
  static std::once_flag installed;
  std::call_once(installed, install_handlers);
  sigjmp_buf start;
  if (sigsetjmp(start, 0) != 0) {
    guard = nullptr;
    close_cursor();
    return kFaulted;
  }
  guard = &start;
  const int result = call();
  guard = nullptr;
  return result;
}

Cursor::Cursor(MDB_txn* txn, MDB_dbi table) : error_(::mdb_cursor_open(txn, table, &cursor_)) {
  open_cursor = cursor_;
}

Cursor::~Cursor() {
  close_cursor();
}

void on_failed_assertion(MDB_env* /*env*/, const char* /*message*/) {
  leave_guarded_call();
}

}  // namespace kindred::plugins::lmdb
