// Handles client requests at a simulated node, in place of the server's sessions.
#include "tests/sim/cluster.h"

namespace kindred::sim {

WriteResult write_result_of(const Reply& reply) {
  if (reply.is_lost) {
    return WriteResult::kUnknown;
  }
  if (reply.is_refused) {
    return WriteResult::kRefused;
  }
  switch (reply.outcome.code) {
    case OutcomeCode::kOk:
      return WriteResult::kAcked;
    case OutcomeCode::kNoQuorumWrite:
      return WriteResult::kUnknown;
    default:
      return WriteResult::kRefused;
  }
}

void SimNode::ask(ClientToken token, Request request, std::function<void(Reply&&)> done) {
  Waiting waiting;
  waiting.key = cluster_.key_index(request.operation.key);
  waiting.kind = request.operation.kind;
  waiting.is_of_connection = request.connection != kNoConnection;
  waiting.done = std::move(done);
  has_seen_all_up_ = has_seen_all_up_ || sees_all_up();
  waiting.is_early = !has_seen_all_up_;
  waiting_.emplace(token, std::move(waiting));
  // The requests of a connection arrive in order.
  const uint64_t delay_us =
      request.connection == kNoConnection ? cluster_.prng(RandomPurpose::kThreads).below(200) : 50;
  later(delay_us, [this, token, request = std::move(request)] { take(token, request); });
}

void SimNode::take(ClientToken token, Request request) {
  if (!is_serving()) {
    cluster_.probes().add("refused_as_no_member");
    return refuse(token, false);
  }
  if (!read_context(request)) {
    cluster_.probes().add("refused_context");
    return refuse(token, true);
  }
  if (request.ttl_ms != 0) {
    request.operation.expire_at_ms = now().cluster_ms + request.ttl_ms;
    cluster_.oracle().set_expiry(request.write, request.operation.expire_at_ms,
                                 cluster_.queue().now_us());
  }
  if (routing_ != nullptr && request.is_by_name) {
    return routing_->submit(token, request.operation);
  }
  shard_of_partition(request.operation.key.partition)
      .submit(token, request.operation, request.write, request.connection, request.shares_turn);
}

void SimNode::await(const Await& wait, std::function<void()> woken) {
  blocked_[wait.id] = std::move(woken);
  later(0, [this, wait] {
    if (is_serving()) {
      shard_of_partition(wait.key.partition).await(wait);
    }
  });
}

void SimNode::wake(MessageId wait) {
  if (auto woken = std::exchange(blocked_[wait], nullptr)) {
    later(0, std::move(woken));
  }
}

bool SimNode::read_context(Request& request) {
  const OpKind kind = request.operation.kind;
  if (kind != OpKind::kPut && kind != OpKind::kRemove) {
    return true;
  }
  const ContextStatus status =
      codec_->decode(request.operation.key.key, request.context, &request.operation.context);
  if ((status == ContextStatus::kOk) == request.is_forged) {
    cluster_.oracle().fail(request.is_forged ? "a forged context was accepted"
                                             : "a context of this cluster is refused");
  }
  return status == ContextStatus::kOk;
}

/// Rejects a request because the node is not serving yet (-LOADING) or the context is invalid.
void SimNode::refuse(ClientToken token, bool is_refused) {
  const auto place = waiting_.find(token);
  const Waiting waiting = std::move(place->second);
  waiting_.erase(place);
  Reply reply;
  reply.is_refused = is_refused;
  reply.is_early = !is_refused;
  reply.outcome.code = OutcomeCode::kNoReplicas;
  waiting.done(std::move(reply));
}

void SimNode::answer(ClientToken token, Outcome&& outcome,
                     const std::function<SeenWrites(uint32_t)>& seen_writes) {
  if (routing_ != nullptr && routing_->takes_answer(token, outcome)) {
    return;
  }
  const auto place = waiting_.find(token);
  if (place == waiting_.end()) {
    return cluster_.oracle().fail("a request was answered twice");
  }
  const Waiting waiting = std::move(place->second);
  waiting_.erase(place);
  Reply reply;
  reply.seen_writes =
      waiting.key < cluster_.plan().common_keys() ? seen_writes(waiting.key) : nullptr;
  reply.outcome = std::move(outcome);
  reply.cluster_ms = now().cluster_ms;
  reply.is_early = waiting.is_early;
  reply.may_be_extended = is_write(waiting.kind) || waiting.is_of_connection;
  if (reply.outcome.code == OutcomeCode::kOk) {
    write_context(reply, waiting);
  }
  waiting.done(std::move(reply));
}

void SimNode::write_context(Reply& reply, const Waiting& waiting) {
  const bool is_put = waiting.kind == OpKind::kPut || waiting.kind == OpKind::kRemove;
  if (!is_put && waiting.kind != OpKind::kRead) {
    return;
  }
  const ClientContext context =
      is_put ? reply.outcome.context : context_of_read(reply.outcome.state);
  const std::string_view key = cluster_.keys()[waiting.key].key;
  reply.context = codec_->encode(key, context);
  const bool is_whole =
      context.covered.vector().size() + context.covered.dots().size() <= kClientContextEntriesMax;
  if (codec_->decode(key, reply.context, &reply.covered) != ContextStatus::kOk ||
      (is_whole && !(reply.covered == context))) {
    cluster_.oracle().fail("a context can't be read back");
  }
}

void SimNode::ask_scan(ClientToken token, const ScanRequest& request,
                       std::function<void(const ScanPage&)> done) {
  scans_.emplace(token, std::move(done));
  later(cluster_.prng(RandomPurpose::kThreads).below(200), [this, token, request] {
    if (!is_serving()) {
      return scan_done(token, ScanPage{});
    }
    const auto slot = static_cast<SlotIndex>(request.cursor >> ScanRequest::kHashBits);
    const PartitionIndex partition = partition_of_slot(slot, cluster_.plan().partitions);
    shard_of_partition(static_cast<uint16_t>(partition)).submit_scan(token, request);
  });
}

void SimNode::scan_done(ClientToken token, const ScanPage& page) {
  const auto place = scans_.find(token);
  if (place == scans_.end()) {
    return cluster_.oracle().fail("a scan was answered twice");
  }
  const auto done = std::move(place->second);
  scans_.erase(place);
  done(page);
}

/// Reports all outstanding requests as lost when the process ends.
void SimNode::drop_requests() {
  std::map<ClientToken, Waiting> lost;
  lost.swap(waiting_);
  for (auto& [token, waiting] : lost) {
    Reply reply;
    reply.is_lost = true;
    waiting.done(std::move(reply));
  }
  std::map<ClientToken, std::function<void(const ScanPage&)>> scans;
  scans.swap(scans_);
  for (auto& [token, done] : scans) {
    done(ScanPage{});
  }
  std::map<ChangeToken, ChangeDone> changes;
  changes.swap(changes_);
  for (auto& [token, done] : changes) {
    done("lost", 0);
  }
  std::map<FlushToken, std::function<void(FlushOutcome)>> flushes;
  flushes.swap(flushes_);
  for (auto& [token, done] : flushes) {
    done(FlushOutcome::kUnknown);
  }
}

}  // namespace kindred::sim
