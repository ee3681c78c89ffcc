#pragma once

#include <cstdint>
#include <functional>
#include <unordered_map>
#include <vector>

#include "replication/atomic/forwarder.h"

namespace kindred::atomic {

/// Sends two-phase commit messages (TransactionStep) to the leaders of other groups. Each
/// message goes through the Forwarder of the local shard that handles the target group, which
/// may run on another thread.
class StepRouter {
 public:
  /// The completion callback. It is called exactly once, and never from within send(). If
  /// `reply.step` is null, the request failed and may or may not have been executed. The status is
  /// then kRefused if the group has no leader.
  using Callback = std::function<void(const ExecuteReply& reply, Now now)>;

  StepRouter(core::ShardCore& core, Forwarder& forwarder) : core_(core), forwarder_(forwarder) {}

  /// Sends `step` from group `from` to the leader of group `to`. `request` supplies the
  /// operation, if any, and the write quorum. `then` may be empty.
  void send(uint16_t from, uint16_t to, TransactionStep step, ExecuteRequest request,
            Callback then);
  void deliver(StepMail mail) { mail_.push_back(std::move(mail)); }
  bool has_mail() const { return !mail_.empty(); }
  void run(Now now);

 private:
  void forward(StepMail& mail, Now now);

  core::ShardCore& core_;
  Forwarder& forwarder_;
  std::vector<StepMail> mail_;
  std::unordered_map<uint64_t, Callback> calls_;
  uint64_t last_call_ = 0;
};

}  // namespace kindred::atomic
