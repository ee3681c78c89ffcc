#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "replication/base/assert.h"
#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/request_order.h"
#include "replication/core/deadlines.h"
#include "replication/core/op_table.h"
#include "replication/core/shard_core.h"

namespace kindred::coordinator {

/// Owns the shard's requests in progress, tracks their ids and deadlines, and sends their replies.
class Requests {
 public:
  explicit Requests(core::ShardCore& core);

  CoordinatedOp& make() {
    CoordinatedOp& op = table_.make();
    op.arrival = ++arrivals_;
    return op;
  }
  /// Returns the request with this id, or null if it has ended or has a new id.
  CoordinatedOp* find(uint64_t id) { return table_.find(id); }
  /// Returns a callback that calls `then` with the request and its own arguments, unless the
  /// request has ended or has a new id by then.
  template <typename Function>
  auto resume(const CoordinatedOp& op, Function then) {
    return [this, id = op.id, then = std::move(then)](auto&&... arguments) {
      if (CoordinatedOp* found = this->find(id); found != nullptr) {
        then(*found, std::forward<decltype(arguments)>(arguments)...);
      }
    };
  }
  void free(CoordinatedOp& op) {
    KINDRED_ASSERT(op.has_replied, "Every request gets a reply before it is freed.");
    pipelines_.leave(op);
    key_queues_.leave(op);
    table_.free(op);
  }
  void set_internal_client(InternalClient client) { internal_client_ = std::move(client); }
  PipelineQueues& pipelines() { return pipelines_; }
  KeyQueues& key_queues() { return key_queues_; }
  size_t size() const { return table_.size(); }
  std::vector<uint64_t> ids() const { return table_.ids(); }
  /// Returns the ids of all requests in arrival order, so that retries preserve that order.
  std::vector<uint64_t> ids_by_arrival();
  template <typename Predicate>
  bool any_of(Predicate holds) const {
    return table_.any_of(holds);
  }

  /// Gives the request a new id, so that responses to its earlier messages are ignored.
  void renew(CoordinatedOp& op);
  void wake_at(const CoordinatedOp& op, uint64_t at_us) { deadlines_.add(op.id, at_us); }
  /// Restarts the request's timeout at the last time that a node which it waits for reported a
  /// backlog. Also call this before the request stops waiting for a node, whose reports then no
  /// longer count.
  void extend_while_busy(CoordinatedOp& op, Now now);
  /// Calls `due(id)` for each request whose timer or deadline has been reached.
  template <typename Due>
  void expire(Now now, Due due) {
    deadlines_.expire(now.mono_us, due);
  }

  /// Returns where to send the reply. The caller must send it, and may free the request first.
  [[nodiscard]] static Origin claim_reply(CoordinatedOp& op);
  void answer(const Origin& origin, Outcome&& outcome);
  /// Replies to a request and to any requests that were batched with it, which succeed or fail with
  /// it.
  void answer(const Origin& origin, LeaderlessBatch* batch, Outcome&& outcome);
  /// Tells the forwarding node that the request was not executed and may be sent elsewhere.
  void refuse(const Origin& origin, ForwardStatus status = ForwardStatus::kRefused);
  /// Frees a forwarded request and refuses it.
  void refuse(CoordinatedOp& op);
  /// Frees the request and answers it.
  void end(CoordinatedOp& op, Outcome&& outcome, Now now);
  void fail(CoordinatedOp& op, OutcomeCode code, size_t needed, size_t seen, Now now) {
    end(op, failure(op, code, needed, seen), now);
  }
  /// Builds the error for a failed request, including how many nodes were needed and how many
  /// responded. If anything was already stored, the error is kNoQuorumWrite, because the outcome is
  /// unknown.
  Outcome failure(const CoordinatedOp& op, OutcomeCode code, size_t needed, size_t seen);

 private:
  bool has_sloppy_quorum(const CoordinatedOp& op);
  void report_unmet_rule(const CoordinatedOp& op, Outcome* outcome) const;

  core::ShardCore& core_;
  core::OpTable<CoordinatedOp> table_;
  core::Deadlines deadlines_;
  PipelineQueues pipelines_;
  KeyQueues key_queues_;
  uint64_t arrivals_ = 0;
  InternalClient internal_client_;
};

}  // namespace kindred::coordinator
