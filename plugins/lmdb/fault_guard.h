// LMDB reads its file through a memory map and trusts what it finds. A truncated, unreadable or
// damaged file therefore causes a signal or a failed assertion, which this turns into an error.
#pragma once

#include <lmdb.h>

#include <functional>

namespace kindred::plugins::lmdb {

// The result of a call that was abandoned. It is neither an errno value nor one of LMDB's.
inline constexpr int kFaulted = MDB_KEYEXIST - 1;

// Returns the result of `call`, or kFaulted if it causes SIGBUS, SIGSEGV or SIGFPE, or fails an
// assertion of LMDB. No destructors run then, so `call` must not lock anything. Calls must not be
// nested.
int guard_faults(const std::function<int()>& call);

// A cursor that is also closed if guard_faults() abandons the call. A thread has one at a time.
class Cursor {
 public:
  Cursor(MDB_txn* txn, MDB_dbi table);
  ~Cursor();
  Cursor(const Cursor&) = delete;
  Cursor& operator=(const Cursor&) = delete;

  // The result of opening the cursor.
  int error() const { return error_; }
  MDB_cursor* get() const { return cursor_; }

 private:
  MDB_cursor* cursor_ = nullptr;
  int error_;
};

// The callback for mdb_env_set_assert().
void on_failed_assertion(MDB_env* env, const char* message);

}  // namespace kindred::plugins::lmdb
