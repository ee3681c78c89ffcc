#pragma once

#include <cstdint>
#include <functional>
#include <unordered_map>
#include <vector>

#include "replication/atomic/forwarder.h"

namespace kindred {

/// Sends the steps of transactions to the leaders of other partitions. It hands each step to the
/// Forwarder of the shard that the partition belongs to, which may run on another thread.
class StepRouter {
 public:
  /// Called once, and never within send(). A reply without a StepReply is a failure, after which
  /// the step may or may not have been executed. Its status is kRefused if the partition is
  /// leaderless.
  using Then = std::function<void(const ExecuteReply& reply, Now now)>;

  StepRouter(ShardCore& core, Forwarder& forwarder) : core_(core), forwarder_(forwarder) {}

  /// `from` and `to` are partitions. `request` supplies the operation, replicas and synced. `then`
  /// may be empty.
  void send(uint16_t from, uint16_t to, TransactionStep step, ExecuteRequest request, Then then);
  void deliver(StepMail mail) { mail_.push_back(std::move(mail)); }
  bool has_mail() const { return !mail_.empty(); }
  void run(Now now);

 private:
  void forward(StepMail& mail, Now now);

  ShardCore& core_;
  Forwarder& forwarder_;
  std::vector<StepMail> mail_;
  std::unordered_map<uint64_t, Then> calls_;
  uint64_t last_call_ = 0;
};

}  // namespace kindred
