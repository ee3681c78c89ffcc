#include "replication/coordinator/write/write_hints.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "replication/base/assert.h"
#include "replication/coordinator/parts.h"

namespace kindred::coordinator {

namespace {

/// The maximum number of answered requests that may wait for replicas. Beyond it, the oldest
/// request stops waiting and stores its hints locally.
constexpr size_t kSettlingMax = 16'384;
/// A larger record is left to anti-entropy instead of being stored again for a remote site.
constexpr size_t kSiteHintBytesMax = 16U << 10;
/// Hints for remote sites are skipped while this many storage tasks are pending.
constexpr size_t kSiteHintTasksMax = 4096;

/// Frees the value of an answered write, which may wait a long time for a slow replica. Hints are
/// built from the stored state instead.
void release_written_value(CoordinatedOp& op) {
  constexpr size_t kReusedBytesMax = 256;
  if (op.write.has_version && std::max({op.write.version.value.size(), op.operation.value.size(),
                                        op.write.kept_value.capacity()}) > kReusedBytesMax) {
    op.write.version.value = Value{};
    op.operation.value = Value{};
    std::string().swap(op.write.kept_value);
  }
}

}  // namespace

void WriteHints::add_absent(CoordinatedOp& op, std::string_view record, Now now) {
  if (record.size() >= kLargeRecordBytes) [[unlikely]] {
    std::erase_if(large_writes_,
                  [this](MessageId id) { return parts_.requests.find(id) == nullptr; });
    large_writes_.push_back(op.id);
  }
  const uint16_t partition = op.key.partition();
  const bool all_up =
      core_.topology.replicas_up(partition) == core_.topology.replica_count_of(partition);
  if (all_up && !core_.topology.is_moving(partition)) {
    return;
  }
  for (const NodeId owner : core_.topology.holders(partition)) {
    if (!core_.topology.is_up(owner) && owner != op.fallback_for) {
      op.write.unhinted.push_back(owner);
    }
  }
  // Reads use hints, so a hint holds the full state unless that is very large.
  op.write.delta.is_set() ? load(op, now) : send(op, record, now);
}

void WriteHints::add(CoordinatedOp& op, NodeId target, Now now) {
  if (target == op.fallback_for && op.fallback_for != 0) {
    return;  // This node already holds the hint for that replica.
  }
  if (op.scope == QuorumScope::kLocal && !core_.topology.sites().is_local(target) &&
      awaits_site_of(op, target)) {
    return;
  }
  op.write.unhinted.push_back(target);
  load(op, now);
}

/// Reloads the key's state, which the request did not keep, and sends the outstanding hints.
void WriteHints::load(CoordinatedOp& op, Now now) {
  if (op.kind == OpKind::kModify) {
    note_missed_sites(op, SIZE_MAX);  // The key may be a collection of any size.
  }
  if (op.write.loads_for_hints || op.write.unhinted.empty()) {
    return;
  }
  op.write.loads_for_hints = true;
  const auto is_deferred = std::make_shared<bool>(false);
  parts_.own.load_record(op, now,
                         [this, is_deferred](CoordinatedOp& loaded,
                                             std::optional<std::string_view> record, Now later) {
                           loaded.write.loads_for_hints = false;
                           if (record) {
                             send(loaded, *record, later);
                           } else {
                             core_.metrics.hints_refused += loaded.write.unhinted.size();
                             note_missed_sites(loaded, SIZE_MAX);
                             loaded.write.unhinted.clear();
                           }
                           // If the load was immediate, the caller continues with the request.
                           if (*is_deferred && loaded.write.phase == WriteState::Phase::kSent) {
                             parts_.writes.evaluate_quorum(loaded, later);
                           } else if (*is_deferred && is_settled(loaded)) {
                             parts_.requests.free(loaded);
                           }
                         });
  *is_deferred = true;
}

/// Returns true if a replica in the site of `remote` may still acknowledge the write.
bool WriteHints::awaits_site_of(const CoordinatedOp& op, NodeId remote) const {
  const core::Sites& sites = core_.topology.sites();
  const auto is_there = [&](NodeId node) { return sites.of(node) == sites.of(remote); };
  return std::ranges::any_of(op.write.waiting, is_there) ||
         std::ranges::any_of(op.write.refused, is_there);
}

/// The deltas of a hot collection would merge into an ever larger hint that each write rewrites.
bool WriteHints::is_worth_a_site_hint(const CoordinatedOp& op, NodeId target,
                                      size_t record_bytes) const {
  return !op.write.is_change && record_bytes <= kSiteHintBytesMax &&
         parts_.replica.in_flight() < kSiteHintTasksMax &&
         core_.hints.pending_bytes() + 2 * kSiteHintBytesMax <= core_.hint_store.bytes_max(target);
}

/// Reports the remote sites that missed the write to SiteRepair. For a local quorum, it also
/// reduces the outstanding hints to at most one for each of those sites.
void WriteHints::note_missed_sites(CoordinatedOp& op, size_t record_bytes) {
  const core::Sites& sites = core_.topology.sites();
  if (!sites.has_remote()) {
    return;
  }
  boost::container::small_vector<core::SiteId, 4> seen{core::kLocalSite};
  for (const NodeId target : std::exchange(op.write.unhinted, {})) {
    bool gets_hint = op.scope == QuorumScope::kGlobal || sites.is_local(target);
    if (std::ranges::count(seen, sites.of(target)) == 0 && !awaits_site_of(op, target)) {
      seen.push_back(sites.of(target));
      gets_hint = gets_hint || is_worth_a_site_hint(op, target, record_bytes);
      core_.missed_writes[{op.key.partition(), target}].add(
          {.oldest_ms = stamp_unix_ms(op.write.dot.stamp), .writes = gets_hint ? 0U : 1U});
    }
    if (gets_hint) {
      op.write.unhinted.push_back(target);
    }
  }
}

void WriteHints::add_writes_in_flight(core::SiteBacklogs* sites) const {
  const core::Sites& all = core_.topology.sites();
  const auto site_count = static_cast<core::SiteId>(all.count());
  for (core::SiteId site = core::kLocalSite + 1; site < site_count; ++site) {
    core::SiteBacklog& backlog = (*sites)[all.name(site)];
    const auto is_there = [&](NodeId node) { return all.of(node) == site; };
    for (const SettlingWrite& write : settling_) {
      const CoordinatedOp* op = parts_.requests.find(write.id);
      const auto awaited = op != nullptr ? std::ranges::count_if(op->write.waiting, is_there) : 0;
      if (awaited != 0 &&
          awaited >=
              std::ranges::count_if(core_.topology.write_targets(op->key.partition()), is_there)) {
        backlog.add({.oldest_ms = stamp_unix_ms(op->write.dot.stamp), .writes = 1});
      }
    }
  }
}

bool WriteHints::is_sending_large_value(uint16_t partition) const {
  return std::ranges::any_of(large_writes_, [&](MessageId id) {
    const CoordinatedOp* op = parts_.requests.find(id);
    return op != nullptr && op->key.partition() == partition;
  });
}

/// Sends each outstanding hint to a fallback node that is not yet involved in the write, or stores
/// it locally if there is none.
void WriteHints::send(CoordinatedOp& op, std::string_view record, Now now) {
  KINDRED_ASSERT(op.written, "Hints are created only for a write that this node has stored.");
  WriteState& write = op.write;
  if (record.empty()) {
    write.unhinted.clear();  // The key has been flushed, so no hint is needed.
    return;
  }
  note_missed_sites(op, record.size());
  Replicate hint = parts_.writes.message(op, record);
  boost::container::small_vector<NodeId, 1> own;
  for (const NodeId target : write.unhinted) {
    const NodeId holder = next_holder(op, target);
    if (holder == 0) {
      own.push_back(target);
      continue;
    }
    write.hints.push_back({target, holder, false});
    write.waiting.push_back(holder);
    hint.key.hint_for = target;
    core_.ports.send(holder, hint);
  }
  write.unhinted.clear();
  if (own.empty()) {
    return;
  }
  // Keep a copy of `record`, because it may point into the encoding buffer, which storing a hint
  // overwrites.
  const Value kept = Value::kept(record);
  hint.record = kept.bytes();
  hint.id = 0;
  for (const NodeId target : own) {
    hint.key.hint_for = target;
    parts_.replica.on_replicate(core_.self, hint, now);
  }
}

/// Returns the fallback node for the next hint, or 0 if this node must store it.
NodeId WriteHints::next_holder(const CoordinatedOp& op, NodeId target) {
  const core::Sites& sites = core_.topology.sites();
  if (op.write.keeps_hints_itself || (op.scope == QuorumScope::kLocal && !sites.is_local(target))) {
    return 0;
  }
  for (const NodeId node : core_.topology.fallbacks(op.key.partition())) {
    const bool is_involved =
        std::ranges::count(op.write.hints, node, &WriteState::HintAssignment::holder) != 0;
    const bool is_in_scope = op.scope == QuorumScope::kGlobal || sites.is_local(node);
    if (node != core_.self && core_.topology.is_up(node) && is_in_scope && !is_involved) {
      return node;
    }
  }
  return 0;
}

void WriteHints::settle(CoordinatedOp& op, Now now) {
  WriteState& write = op.write;
  remove_node(write.waiting, core_.self);
  write.waiting.insert(write.waiting.end(), write.refused.begin(), write.refused.end());
  write.refused.clear();
  const bool holds_write =
      op.fallback_for != 0 || (parts_.own.has_kept_write(op) && !parts_.own.is_lost(op));
  if (is_settled(op) || !holds_write) {
    return parts_.requests.free(op);
  }
  write.phase = WriteState::Phase::kSettling;
  // The size is capped, so that one very large value can wait for its replicas.
  settling_.push_back(
      {op.id, sizeof op + std::min(std::max(write.version.value.size(), write.hint_record.size()),
                                   core_.config.settling_bytes_max / 4)});
  settling_bytes_ += settling_.back().bytes;
  release_written_value(op);
  for (; !settling_.empty(); settling_.pop_front()) {
    CoordinatedOp* oldest = parts_.requests.find(settling_.front().id);
    const bool waits = oldest != nullptr && is_settling(*oldest);
    if (waits && settling_.size() <= kSettlingMax &&
        settling_bytes_ <= core_.config.settling_bytes_max) {
      return;
    }
    settling_bytes_ -= settling_.front().bytes;
    if (waits) {
      oldest->write.keeps_hints_itself = true;
      hint_unresponsive(*oldest, now);
    }
  }
}

void WriteHints::hint_unresponsive(CoordinatedOp& op, Now now) {
  WriteState& write = op.write;
  if (write.keeps_hints_itself && write.loads_for_hints) {
    ++core_.metrics.hints_refused;  // The storage engine did not load the key in time.
    note_missed_sites(op, SIZE_MAX);
    return parts_.requests.free(op);
  }
  boost::container::small_vector<NodeId, 3> unresponsive;
  unresponsive.swap(write.waiting);
  for (const NodeId node : unresponsive) {
    WriteState::HintAssignment* assignment = write.hint_assignment(node);
    const NodeId target = assignment != nullptr ? assignment->target : node;
    if (assignment != nullptr) {
      assignment->is_over = true;
      write.keeps_hints_itself = true;
    }
    if (target != op.fallback_for || op.fallback_for == 0) {
      write.unhinted.push_back(target);
    }
  }
  load(op, now);
  if (is_settled(op)) {
    return parts_.requests.free(op);
  }
  write.keeps_hints_itself = write.keeps_hints_itself || write.loads_for_hints;
  op.deadline_us = now.mono_us + core_.topology.request_timeout_us();
  parts_.requests.wake_at(op, op.deadline_us);
}

}  // namespace kindred::coordinator
