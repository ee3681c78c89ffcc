#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <unordered_map>
#include <utility>
#include <vector>

#include "replication/atomic/leader_locator.h"
#include "replication/atomic/leader_network.h"
#include "replication/core/shard_core.h"

namespace kindred::atomic {

/// Records when a request was last sent or restarted, and under which cluster configuration.
struct AttemptStart {
  Epoch epoch = 0;
  uint64_t mono_us = 0;
};

/// Records that `request` must be executed again because a leader has changed. If that happens too
/// often, the request fails; see ExecuteRequest::is_exhausted().
void note_interruption(core::ShardCore& core, ExecuteRequest& request, AttemptStart start, Now now);

/// Returns how long a leader keeps a blocking request that finds nothing.
inline uint64_t parking_us(const core::ShardCore& core) {
  return 1'000'000 + 20 * core.topology.farthest_us();
}

/// Sends this node's requests to their groups' leaders, and retries them by id when a leader
/// changes or a message is lost.
class Forwarder {
 public:
  enum class Result : uint8_t {
    kDone,
    kReturned,  // The request was not executed, because the group has no leader.
    /// The request was not executed, because the groups have changed. Submit it again.
    kRegrouped,
    kExpired,  // The request was not executed, because no leader was found before the deadline.
    kUnknown,  // The request may or may not have been executed.
  };
  /// The completion callback. It is called exactly once, and never from within submit(). `reply` is
  /// null unless the result is kDone.
  using Callback = std::function<void(Result result, const ExecuteReply* reply, Now now)>;

  struct Submission {
    uint16_t group = 0;
    /// The request to send. The caller sets `operation`, `step`, `replicas`, `synced` and `after`,
    /// and the Forwarder sets the other fields.
    ExecuteRequest message;
    /// The monotonic time at which the request times out. It is extended while the leader reports
    /// progress.
    uint64_t deadline_us = 0;
    /// If true, the request ends with kReturned as soon as the group is considered leaderless,
    /// instead of waiting for its deadline.
    bool may_fall_back = false;
    /// If true, the request keeps its position in the queue, but is not sent before set_site().
    bool awaits_site = false;
    /// If true, the request is sent only while this node is the leader, and otherwise times out.
    bool stays_here = false;
    MessageId client = 0;  // The client of a blocking request, which is woken when that is parked.
    Callback then;
  };

  Forwarder(core::ShardCore& core, LeaderNetwork& network, LeaderLocator& locator)
      : core_(core), network_(network), locator_(locator) {}

  /// Queues a request for its group's leader and returns its sequence number. A later request
  /// that must execute after this one puts that number in ExecuteRequest::after.
  Stamp submit(Submission submission, Now now);
  /// Completes and sends a request that awaits its SiteView. If `view` is null, the request
  /// expires.
  void set_site(uint16_t group, Stamp sequence, std::shared_ptr<const SiteView> view, Now now);
  /// Tells the leader to end the wait of a blocking request, if that is still pending.
  void stop_wait(uint64_t ticket, WaitStop stop, Now now);
  /// Returns true while a blocked client has no place under the current groups.
  bool has_displaced_waits() const;
  void on_reply(uint16_t group, const ExecuteReply& reply, Now now);
  bool is_pending(uint16_t group, const RequestId& id) const {
    return id.source == source_ && queues_.contains(group) &&
           queues_.at(group).contains(id.sequence);
  }
  /// Goes through the group's pending requests. It sends those that have not been sent to the
  /// current leader, polls slow ones, and ends those that have timed out or cannot succeed.
  void review(uint16_t group, Now now);
  void tick(Now now);
  bool needs_tick() const { return !queues_.empty() || !displaced_.empty(); }

 private:
  struct Request : Submission {
    /// The route of the attempt in flight, or empty if there is none.
    LeaderLocator::Route sent_by = {};
    uint64_t submitted_us = 0;
    uint64_t progress_us = 0;  // When the request was submitted or its leader reported progress.
    uint64_t poll_at_us = 0;
    Term begun_in = 0;  // The latest term in which an abandoned attempt may have begun, or 0.
    AttemptStart latest_attempt = {};
    /// The reply to the previous attempt, if it came after all. The next leader cannot repeat a
    /// reply that was too large for the log.
    std::unique_ptr<ExecuteReply> late_reply = nullptr;
    bool is_poll_unanswered = false;
    /// True if the leader rejected the request because the one that must precede it had not
    /// arrived.
    bool awaits_predecessor = false;

    /// Returns true if an attempt may have reached a leader and changed data.
    bool is_in_doubt() const;
    void abandon_attempt();
    PipelineLink link() const {
      return message.operation != nullptr ? message.operation->operation.pipeline : PipelineLink();
    }
  };
  using Queue = std::map<Stamp, Request>;  // Requests indexed by sequence number.

  void send(uint16_t group, Queue& queue, Request& request, const LeaderLocator::Route& route,
            Now now);
  void poll(uint16_t group, Request& request, Now now);
  void extend_for_transfer(Request& request, Now now) const;
  void extend_while_busy(uint16_t group, Request& request) const;
  void end_failed_requests(uint16_t group, Now now);
  static Queue::iterator successor_of(Queue& queue, Stamp sequence);
  Queue::node_type unlink(Queue& queue, Queue::iterator request);
  void finish(uint16_t group, Stamp sequence, Result result, const ExecuteReply* reply, Now now);
  MessageId transfer_of(const Request& request) const;

  core::ShardCore& core_;
  LeaderNetwork& network_;
  LeaderLocator& locator_;
  uint64_t source_ = 0;
  Stamp last_sequence_ = 0;
  /// The pending requests of each group. Empty queues are removed.
  std::map<uint16_t, Queue> queues_;
  /// The group and sequence number of each blocking request, indexed by ticket.
  std::unordered_map<uint64_t, std::pair<uint16_t, Stamp>> waits_;
  /// The tickets of the blocked clients whose requests came back because the groups had changed,
  /// and whose next request has no place yet. A client that has gone is awaited until the given
  /// time.
  std::unordered_map<uint64_t, uint64_t> displaced_;
  uint64_t review_at_us_ = 0;
};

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
