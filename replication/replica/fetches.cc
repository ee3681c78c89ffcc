// Serves other nodes' reads of a shard's replicas and hints.

#include "replication/causal/bug_bank.h"
#include "replication/replica/replica.h"

namespace kindred {

void Replica::on_fetch(NodeId from, const Fetch& message, Now) {
  if (core_.has_cluster() && message.from_hints) {
    return fetch_from_hints(from, message);
  }
  if (!core_.has_cluster()) {
    return fail_fetch(from, message.id, FetchStatus::kNotOwner);
  }
  // Only client reads wait for unapplied log entries. The other requesters need not: repairs copy
  // only the stored state, and a leader already has the entries.
  if (TableId::kind_of(message.id) == IdKind::kCoordinated) {
    if (const auto entries =
            core_.logs->pending(message.key).ignoring_prepared_if(message.is_leaderless);
        entries) [[unlikely]] {
      return read_when_decided(from, message, entries);
    }
  }
  read_replica(from, message);
}

void Replica::read_when_decided(NodeId from, const Fetch& message,
                                const PartitionLogs::Pending& entries) {
  KeyHolder key;
  key.assign(message.key);
  core_.logs->wait(entries, [this, from, fetch = message, key](bool is_decided, Now) mutable {
    fetch.key = key.ref();
    fetch.is_undecided = !is_decided;
    read_replica(from, fetch);
  });
}

void Replica::read_replica(NodeId from, const Fetch& message) {
  if (const auto agreed = agreement(from, message.key.partition, message.epoch);
      agreed != Agreement::kSame) {
    return fail_fetch(from, message.id, fetch_status(agreed));
  }
  if (const Collection* large = core_.large_keys.find(message.key);
      large != nullptr && (!message.full_state || message.unless_large) &&
      !core_.is_stranded(message.key)) [[unlikely]] {
    return answer_of_large(from, message, *large);
  }
  State state;
  const LoadStatus status = core_.load(message.key, &state);
  if (status == LoadStatus::kLoaded) {
    return answer_fetch(from, message, state);
  }
  if (status != LoadStatus::kPending) {
    return fail_fetch(from, message.id, FetchStatus::kFailed);
  }
  if (const Task* task = begin_fetch(from, message)) {
    core_.ports.load(message.key, task->id);
  }
}

FetchReply Replica::begin_reply(const Fetch& message) const {
  FetchReply reply;
  reply.id = message.id;
  reply.rounds = core_.rounds(message.key.partition);
  reply.is_undecided = message.is_undecided;
  const bool filling = core_.copies.at(message.key.partition).state != ReplicaState::kBootstrapped;
  if (filling && !KINDRED_BUG(filling_copy_reads)) {
    reply.status = FetchStatus::kBootstrapping;
  }
  return reply;
}

void Replica::send_digest(NodeId from, const Fetch& message, Digest digest) {
  FetchReply reply = begin_reply(message);
  reply.digest = digest;
  core_.ports.send(from, reply);
}

void Replica::answer_of_large(NodeId from, const Fetch& message, const Collection& large) {
  FetchReply reply = begin_reply(message);
  reply.digest = large.digest();
  reply.has_record = message.full_state;
  reply.record = message.full_state ? kRecordOmitted : std::string_view();
  core_.ports.send(from, reply);
}

void Replica::answer_fetch(NodeId from, const Fetch& message, const State& state) {
  if (core_.is_stranded(message.key)) [[unlikely]] {
    State complete = state;
    core_.logs->merge_stranded(message.key, &complete);
    return answer_with_state(from, message, complete);
  }
  if (state.siblings.size() >= core_.config.large_elements_min &&
      (!message.full_state || message.unless_large)) [[unlikely]] {
    // Cache the collection, or every read would load all of it.
    if (const Collection* large = core_.keep_if_large(message.key, state); large != nullptr) {
      return answer_of_large(from, message, *large);
    }
  }
  answer_with_state(from, message, state);
}

void Replica::answer_with_state(NodeId from, const Fetch& message, const State& state) {
  if (!message.full_state) {
    return send_digest(from, message, digest(state));
  }
  FetchReply reply = begin_reply(message);
  reply.has_record = true;
  reply.record =
      state.never_written() ? std::string_view() : core_.ports.encode(message.key, state);
  core_.ports.send(from, reply);
}

void Replica::fetch_from_hints(NodeId from, const Fetch& message) {
  HintsOfKey hints;
  const LoadStatus status = core_.hint_reader.try_read(message.key, &hints);
  if (status == LoadStatus::kLoaded) {
    core_.filter(message.key, hints.state);
    return answer_from_hints(from, message, hints.state);
  }
  if (status != LoadStatus::kPending) {
    return fail_fetch(from, message.id, FetchStatus::kFailed);
  }
  if (const Task* task = begin_fetch(from, message)) {
    core_.hint_reader.read(message.key, task->id);
  }
}

Replica::Task* Replica::begin_fetch(NodeId from, const Fetch& message) {
  if (table_.size() >= kTasksMax) {
    fail_fetch(from, message.id, FetchStatus::kOverloaded);
    return nullptr;
  }
  Task& task = table_.make();
  task.kind = Task::Kind::kFetch;
  task.from = from;
  task.key.assign(message.key);
  task.fetch = message;
  task.fetch.key = task.key.ref();
  return &task;
}

void Replica::answer_from_hints(NodeId from, const Fetch& message, const State& state) {
  if (state.never_written()) {
    return fail_fetch(from, message.id, FetchStatus::kNoHint);
  }
  FetchReply reply;
  reply.id = message.id;
  reply.rounds.clean = state.round;
  if (message.full_state) {
    reply.has_record = true;
    reply.record = core_.ports.encode(message.key, state);
  } else {
    reply.digest = digest(state);
  }
  core_.ports.send(from, reply);
}

void Replica::on_hints_read(uint64_t id, LoadStatus status, const State& state) {
  Task* task = table_.find(id);
  if (task == nullptr) {
    return;
  }
  if (status == LoadStatus::kLoaded) {
    State held = state;
    core_.filter(task->key.ref(), held);
    answer_from_hints(task->from, task->fetch, held);
  } else {
    fail_fetch(task->from, task->fetch.id, FetchStatus::kFailed);
  }
  table_.free(*task);
}

void Replica::fail_fetch(NodeId from, MessageId id, FetchStatus status) {
  FetchReply reply;
  reply.id = id;
  reply.status = status;
  core_.ports.send(from, reply);
}

void Replica::on_fetch_range(NodeId from, const FetchRange& message, Now now) {
  FetchRangeReply refusal;
  refusal.id = message.id;
  refusal.partition = message.partition;
  if (!core_.has_cluster() || message.partition >= core_.copies.size()) {
    refusal.status = FetchStatus::kNotOwner;
    if (core_.has_cluster()) {
      core_.ports.request_cluster_config(
          from);  // The sender knows of partitions that this node does not.
      refusal.status = FetchStatus::kBehind;
    }
    return core_.ports.send(from, refusal);
  }
  if (const auto agreed = agreement(from, message.partition, message.epoch);
      agreed != Agreement::kSame) {
    refusal.status = fetch_status(agreed);
    return core_.ports.send(from, refusal);
  }
  // The first page sent to a bootstrapping replica includes the current position in the partition's
  // log. That replica receives later changes through the log.
  const bool is_bootstrap = TableId::kind_of(message.id) == IdKind::kBootstrap;
  const bool starts_bootstrap = is_bootstrap && message.from_hash == 0 && message.after_key.empty();
  LogPosition log;
  const bool is_too_early =
      starts_bootstrap && !core_.logs->bootstrap_position(message.partition, &log, now);
  if (table_.size() >= kTasksMax || is_too_early) {
    refusal.status = FetchStatus::kOverloaded;
    return core_.ports.send(from, refusal);
  }
  Task& task = table_.make();
  task.kind = Task::Kind::kRange;
  task.from = from;
  task.range = message;
  task.range.takes_outlines = true;
  task.log = log;
  task.rounds = core_.rounds(message.partition);
  task.record = Value::copied(message.after_key);
  task.range.after_key = task.record.bytes();
  read_range(task);
}

void Replica::read_range(Task& task) {
  const uint16_t partition = task.range.partition;
  // A bootstrap need not wait for prepared transactions, because the new replica receives them
  // through the log.
  const auto entries = core_.logs->pending(partition).ignoring_prepared_if(
      TableId::kind_of(task.range.id) == IdKind::kBootstrap);
  // Wait for unapplied log entries, unless this replica has yet to learn the latest tombstone
  // cleanup round. It cannot apply entries until then and may need the requester to report that
  // round, so waiting could deadlock.
  if (!entries || !core_.copies.at(partition).knows_round) {
    return core_.ports.read_range(task.range, task.id);
  }
  core_.logs->wait(entries, [this, &task](bool is_decided, Now) {
    const bool is_stored = is_decided && core_.takes_writes();
    if (!is_stored && TableId::kind_of(task.range.id) == IdKind::kBootstrap) {
      return on_range_read(task.id, /*ok=*/false, {}, /*done=*/false);
    }
    core_.ports.read_range(task.range, task.id);
  });
}

}  // namespace kindred
