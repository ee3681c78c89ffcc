#pragma once

#include <cstdint>

#include "replication/atomic/log/group_log.h"
#include "replication/atomic/log/log_context.h"

namespace kindred::atomic {

/// Gathers the clients that were blocked at the previous leader, so that no command overtakes them
/// (docs/design/blocking.md). Followers learn which peers have such clients. A new leader asks
/// those peers to restore the clients' places, and holds commands back until they have.
class RollCall {
 public:
  RollCall(LogContext& context, GroupLog& log);

  /// Returns how long a roll call may delay commands.
  static uint64_t patience_us(const core::ShardCore& core);

  /// These two record a peer that has blocked clients in this term.
  void note_node(NodeId node);
  void note_home(uint16_t home);
  /// Returns true if the followers have not been told of such a peer since the last seal().
  bool has_news() const { return has_news_; }
  void seal() { has_news_ = false; }

  bool is_open() const { return is_open_; }
  bool awaits_nodes() const { return !absent_.nodes.empty(); }
  void on_answer(NodeId node);
  /// Advances an open roll call. `are_all_placed` says that the requests which the nodes have sent
  /// have got their places.
  void run(bool are_all_placed, Now now);

 private:
  void ask_homes();

  LogContext& context_;
  GroupLog& log_;
  WaitingPeers absent_;   // The peers of the previous term that have not answered.
  WaitingPeers present_;  // The peers of this term.
  bool is_open_ = false;
  bool has_news_ = false;
  uint64_t ends_us_ = 0;
  uint64_t ask_at_us_ = 0;
  CallbackGuard guard_;
};

}  // namespace kindred::atomic
