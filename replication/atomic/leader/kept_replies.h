#pragma once

#include <cstdint>

#include "replication/atomic/leader/term_state.h"

namespace kindred::atomic {

/// Keeps the replies to blocking commands in the log until their nodes have received them, because
/// such a reply is the only copy of its elements (docs/design/blocking.md).
class KeptReplies {
 public:
  explicit KeptReplies(TermState& term) : term_(term) {}

  /// Asks the nodes for receipts. A reply that is overdue and lies at or before `relog_through` is
  /// added to the batch again, so that its old entry can be truncated.
  void run(LogIndex relog_through, Now now);

 private:
  void ask_for_receipts();
  void relog(LogIndex through);

  TermState& term_;
  uint64_t ask_at_us_ = 0;
  uint64_t mark_at_us_ = 0;
  LogIndex marked_ = 0;           // The commit index at the last mark.
  LogIndex overdue_through_ = 0;  // The commit index at the mark before that.
  LogIndex relogged_in_ = 0;
};

}  // namespace kindred::atomic
