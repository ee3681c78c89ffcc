#include "server/commands/keys/wait.h"
#include "replication/core/replica_group.h"

#include <algorithm>
#include <map>
#include <string_view>
#include <utility>

namespace kindred::commands {

namespace {

constexpr uint64_t kWaitAttemptMs = 1000;
/// The exchanges for a whole partition can take many round trips.
constexpr uint64_t kWaitPartitionAttemptMs = 10'000;
/// After the timeout, each key that has not been counted yet gets this long.
constexpr uint64_t kWaitOvertimeMs = 50;
/// A worker admits a limited number of operations, and other clients need most of them.
constexpr size_t kWaitWindowKeys = 256;

static_assert(kWaitWindowKeys <= session::kPartsMax);

/// Returns how many other replicas are certain to have acknowledged all writes to the partition of
/// `write`. An atomic command needs only a majority, even if W is larger.
uint8_t acknowledged_replicas(Call& call, const session::WriteHistory::Write& write) {
  const session::StoreGateway& gateway = call.hub().gateway();
  const membership::ClusterConfig& cluster = *gateway.cluster();
  if (call.session().write_history().has_sloppy_writes()) {
    return 0;
  }
  const uint16_t partition = gateway.layout().client_key(write.database, write.key).partition;
  const session::SessionSettings& settings = call.hub().settings();
  const bool may_be_local =
      settings.quorum_scope == QuorumScope::kLocal ||
      std::ranges::count(cluster.keyspaces, QuorumScope::kLocal, &Keyspace::scope) != 0;
  const auto size_of = [&](uint8_t quorum) {
    return core::smallest_quorum(cluster, partition, quorum,
                                 may_be_local ? QuorumScope::kLocal : QuorumScope::kGlobal);
  };
  const uint8_t least = write_range(cluster.keyspaces, settings.write_quorum).least;
  return std::max<uint8_t>(std::min(size_of(least), size_of(kMajorityQuorum)), 1) - 1;
}

}  // namespace

void write_wait_reply(Call& call, int64_t replicas) {
  if (call.spec().id == CommandId::kWaitaof) {
    // A script's writes are not stored until it ends.
    const bool is_synced = call.hub().settings().syncs_writes && !call.session().is_internal();
    call.reply().array(2);
    call.reply().integer(is_synced ? 1 : 0);
  }
  call.reply().integer(replicas);
}

uint8_t Wait::AwaitedKey::replicas() const {
  return (*std::ranges::min_element(writes, {}, &Write::replicas))->replicas;
}

void Wait::start(Call& call) {
  auto& writes = call.session().write_history().writes();
  writes.back().replicas = 0;  // The last write is always counted afresh.
  std::map<std::pair<uint8_t, std::string_view>, AwaitedKey> by_key;
  for (Write& write : writes) {
    if (write.replicas < replicas_) {
      by_key[{write.database, write.key}].writes.push_back(&write);
    }
  }
  for (auto& [name, key] : by_key) {
    keys_.push_back(std::move(key));
  }
  for (auto& [partition, write] : call.session().write_history().watermarks()) {
    write.replicas = std::max(write.replicas, acknowledged_replicas(call, write));
    if (write.replicas < replicas_) {
      keys_.push_back({.writes = {&write}, .is_whole_partition = true});
    }
  }
  begin_pass(call, kWaitWindowKeys);
  advance(call);
}

void Wait::begin_pass(Call& call, size_t window) {
  pass_began_ms_ = call.now_ms();
  attempt_ms_ = std::min(until_ms_ - std::min(until_ms_, pass_began_ms_), kWaitAttemptMs);
  attainable_ = replicas_;
  next_ = 0;
  window_ = window;
}

void Wait::advance(Call& call) {
  pump_.run([&] { return step(call); });
}

/// Asks about the next key or ends the pass. Returns false if there is nothing to do for now.
bool Wait::step(Call& call) {
  if (next_ < keys_.size() && in_flight_ < window_) {
    if (const size_t index = next_++; keys_[index].replicas() < attainable_) {
      ask(call, index);
    }
    return true;
  }
  if (in_flight_ != 0 || has_replied_) {
    return false;
  }
  end_pass(call);
  return true;
}

void Wait::ask(Call& call, size_t index) {
  const std::vector<Write*>& writes = keys_[index].writes;
  Operation operation;
  operation.kind = OpKind::kWaitForReplicas;
  operation.key =
      call.hub().gateway().layout().client_key(writes.front()->database, writes.front()->key);
  const bool is_whole = keys_[index].is_whole_partition;
  operation.flags = !is_whole ? 0
                    : call.session().write_history().has_sloppy_writes()
                        ? op_flag::kWholePartition | op_flag::kAwaitsHints
                        : op_flag::kWholePartition;
  operation.replicas_wanted = attainable_;
  if (call.spec().id == CommandId::kWaitaof) {
    operation.quorum.dw = 1;  // This makes the replicas sync, whatever their own settings are.
  }
  // A later write by the same actor implies the earlier ones.
  std::map<ActorId, Stamp> latest;
  for (const Write* write : writes) {
    if (!write->dot.is_zero()) {
      latest[write->dot.actor] = std::max(latest[write->dot.actor], write->dot.stamp);
    }
  }
  for (const auto& [actor, stamp] : latest) {
    operation.context.covered.add_dot({stamp, actor});
  }
  const uint64_t now_ms = call.now_ms();
  const uint64_t left_ms = until_ms_ - std::min(until_ms_, now_ms);
  const uint64_t least_ms = now_ms == pass_began_ms_ ? 1 : kWaitOvertimeMs;
  operation.quorum.timeout_ms = static_cast<uint32_t>(
      std::clamp(left_ms, least_ms, is_whole ? kWaitPartitionAttemptMs : kWaitAttemptMs));
  ++in_flight_;
  if (free_parts_.empty()) {
    free_parts_.push_back(static_cast<uint32_t>(key_of_part_.size()));
    key_of_part_.emplace_back();
  }
  const uint32_t part = free_parts_.back();
  free_parts_.pop_back();
  key_of_part_[part] = index;
  call.ask(operation, part);
}

void Wait::operation_done(Call& call, uint32_t part, Outcome& outcome) {
  const int64_t counted = outcome.code == OutcomeCode::kOk ? outcome.integer : outcome.seen - 1;
  const AwaitedKey& key = keys_[key_of_part_[part]];
  free_parts_.push_back(part);
  for (Write* write : key.writes) {
    write->replicas = static_cast<uint8_t>(std::max<int64_t>(write->replicas, counted));
  }
  attainable_ = std::min<int64_t>(attainable_, key.replicas());
  --in_flight_;
  window_ = kWaitWindowKeys;
  advance(call);
}

void Wait::end_pass(Call& call) {
  const uint64_t now_ms = call.now_ms();
  // Try again only if this pass used over half of its timeout. A quicker answer means that no
  // more replicas were left to wait for, so the count would not grow. The comparison is strict,
  // because the clock does not advance between passes that are answered at once.
  const bool is_wanted = !call.session().lifecycle().is_closed() && !call.hub().is_stopping();
  const bool may_grow = is_wanted && now_ms - pass_began_ms_ > attempt_ms_ / 2;
  if (attainable_ < replicas_ && now_ms < until_ms_ && may_grow) {
    return begin_pass(call, /*window=*/1);  // One key shows whether more replicas are reachable.
  }
  has_replied_ = true;
  uint8_t lowest = UINT8_MAX;
  for (const Write& write : call.session().write_history().writes()) {
    lowest = std::min(lowest, write.replicas);
  }
  for (const auto& [partition, write] : call.session().write_history().watermarks()) {
    lowest = std::min(lowest, write.replicas);
  }
  call.session().write_history().note_wait(lowest >= call.hub().gateway().cluster()->replicas / 2);
  write_wait_reply(call, lowest);
}

}  // namespace kindred::commands
