#pragma once

#include <algorithm>
#include <boost/intrusive/list_hook.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "replication/base/small_vector.h"
#include "replication/core/hints/hint_tracker.h"
#include "replication/core/quorum.h"
#include "replication/core/store/local_key_state.h"
#include "replication/ports/key_holder.h"
#include "replication/ports/large_ports.h"
#include "replication/ports/messages.h"
#include "replication/ports/operation.h"
#include "replication/ports/ports.h"
#include "replication/types/data_type.h"

namespace kindred::coordinator {

class BatchExecutor;
struct CoordinatedOp;
struct Parts;

/// Identifies a client connection on this node. Within each partition, a connection's requests take
/// effect in arrival order.
using ConnectionId = uint64_t;
inline constexpr ConnectionId kNoConnection = ~ConnectionId{0};

/// Receives the replies to the requests that a shard makes itself. It must not submit any.
using InternalClient = std::function<void(ClientToken, const Outcome&)>;

/// The destination of a request's reply: a local client or the node that forwarded the request.
struct Origin {
  ClientToken client = 0;
  ConnectionId connection = kNoConnection;
  NodeId forwarding_node = 0;  // The node that forwarded the request, or 0 for a local client.
  MessageId forwarded_id = 0;
  /// True if the forwarding node cannot reach a usable replica and asks this node to run the
  /// request as a fallback, storing any write as a hint.
  bool as_fallback = false;
  bool is_local = false;     // True if the forwarding node chose the local quorum scope.
  bool is_internal = false;  // True if `client` is a token of the InternalClient.
  PipelineLink pipeline = {};

  bool forwarded() const { return forwarding_node != 0; }
};

/// The queued requests that were combined into one leaderless write (see LeaderlessWrites).
struct LeaderlessBatch {
  struct Reply {
    uint64_t request = 0;
    Outcome outcome;  // The reply to send if the combined write succeeds.
  };

  /// The requests up to this CoordinatedOp::queued_as were already waiting when the batch started,
  /// so its quorum read is recent enough for them.
  uint64_t last_waiting = 0;
  std::shared_ptr<BatchExecutor> executor;  // It is set while the requests are being executed.
  /// Once the result is final, the replies to all requests, beginning with the batch's owner.
  std::vector<Reply> replies;
  Dot dot;  // The id of the last write, before any repetition with a higher timestamp.
};

/// A request's position in the queue for its connection and partition (see PipelineQueues).
struct PipelinePosition {
  /// A value of `runs_at` that stands for the group's current leader.
  static constexpr NodeId kLeader = ~NodeId{0};

  /// The client connection, or kNoConnection if the request is not in a queue.
  ConnectionId connection = kNoConnection;
  /// Names the queue: a log group if `is_ordered`, and otherwise a partition. It depends only on
  /// the key's hash slot, although a pattern with its own replication factor has its own
  /// partitions.
  uint16_t queue = 0;
  bool is_ordered = false;  // True if the request is ordered with the others of its log group.
  bool is_strict = false;   // True if it is ordered with the strict requests of all queues.
  /// True unless the earlier requests of the connection are known to need no order across queues.
  bool is_mixed = false;
  uint16_t partition = 0;  // The partition of the key's hash slot.
  uint32_t awaited = 0;    // The number of requests in other queues that must be answered first.
  uint32_t grouping = 0;   // The low bits of the LogGroups::epoch that determined `queue`.
  /// The neighbours among all requests of the connection.
  CoordinatedOp* earlier = nullptr;
  CoordinatedOp* later = nullptr;
  /// The next connection in the same hash bucket. They are chained through their last requests.
  CoordinatedOp* next_connection = nullptr;
  /// The neighbours in the queue.
  CoordinatedOp* before = nullptr;
  CoordinatedOp* behind = nullptr;
  /// The next queue in the same hash bucket. Queues are chained through their last requests.
  CoordinatedOp* next_queue = nullptr;
  NodeId runs_at = 0;  // The node that is running the request, or 0 if it is not running.
  /// The time at which the request was last dispatched, or 0 if it never was.
  uint64_t dispatched_us = 0;
  /// True if a later request in the queue has finished and may have taken effect.
  bool is_overtaken = false;
  bool was_at_leader = false;  // True if the request was last dispatched to the leader.
  /// True if the request could not run beside its predecessor on this node, which was waiting for
  /// the disk or the log, or found the local replica stale. Later requests would probably fare
  /// alike.
  bool prefers_leader = false;

  bool is_first() const { return before == nullptr && awaited == 0; }
  bool is_under_way() const { return runs_at != 0; }
  bool is_alone() const { return before == nullptr && behind == nullptr && !is_overtaken; }
};

/// The state of a quorum read in progress (see Reads).
struct ReadState {
  enum class Phase : uint8_t {
    kLoading,       // The read is waiting for local storage.
    kAsking,        // The read is waiting for other replicas.
    kAwaitingTurn,  // The read has its quorum, but an earlier one of its pipeline is unanswered.
    kComputing,     // The read has its quorum, and its reply is being computed from a paged
                    // collection.
    kAnswered,      // The client has its reply. Further responses are used for read repair.
  };
  /// A node to which the read was sent.
  struct Responder {
    enum class Status : uint8_t {
      kWaiting,
      kDone,
      kFailed,
      kRefused,  // The node has a different cluster configuration and will be asked again.
    };
    NodeId node = 0;
    Status status = Status::kWaiting;
    bool full_state = false;
    bool is_fallback = false;
    /// True while differences in a large collection are being fetched from the node.
    bool is_catching_up = false;
    bool is_empty = false;  // True for a fallback node that has no hint for the key.
    Digest digest = 0;
  };

  Phase phase = Phase::kLoading;
  core::QuorumRule rule;
  State merged;  // The merge of all states received so far. It owns its values.
  /// The tombstone cleanup round that `merged` is up to date with: it contains none of the deleted
  /// data whose tombstones were removed in that round or earlier.
  Round clean = 0;
  Digest local_digest = 0;
  bool differs = false;      // True if another node's state differs from the local one.
  uint64_t asked_us = 0;     // The time at which the read was first sent to other nodes.
  uint64_t distance_us = 0;  // The largest distance of the nodes that were asked.
  core::AckSet acks;
  boost::container::small_vector<Responder, 3> asked;
  std::vector<ReplicaReport> reports;  // The state of each replica, collected for DEXPLAIN.
  /// The local replica's paged collection as of the start of the read, or null. If it is set,
  /// `merged`
  /// does not include the local state.
  core::SharedCollection paged;
  /// True if another node has writes that cannot be merged into the local paged collection, so that
  /// the read must fetch and merge full states.
  bool wants_full_states = false;
  /// The replicas whose states were merged into the local replica after the read arrived. They
  /// count towards the quorum without being asked again.
  std::vector<NodeId> caught_up;
  /// The time against which TTLs are checked. It is at least the forwarding node's cluster time
  /// when it sent the read.
  uint64_t time_ms = 0;

  void forget_answers() {
    paged.reset();
    acks.clear();
    asked.clear();
    reports.clear();
    differs = false;
    distance_us = 0;
  }
};

/// Removes `node` and preserves the order of the rest. Returns false if it is not in the list.
template <typename Nodes>
bool remove_node(Nodes& nodes, NodeId node) {
  const auto found = std::find(nodes.begin(), nodes.end(), node);
  if (found == nodes.end()) {
    return false;
  }
  nodes.erase(found);
  return true;
}

/// The state of a quorum write in progress (see Writes), including the hints for replicas that
/// missed it (see WriteHints).
struct WriteState {
  enum class Phase : uint8_t {
    kLoading,       // The key is being loaded from local storage. Nothing is written yet.
    kLoadingAgain,  // The stored write is being reloaded to send it or to give it a new timestamp.
    kSent,          // The write is waiting for acknowledgements.
    /// The client has its reply, but some replica has neither acknowledged the write nor had a hint
    /// stored for it.
    kSettling,
  };
  /// A fallback node (`holder`) that was asked to store a hint for a replica (`target`).
  struct HintAssignment {
    NodeId target = 0;
    NodeId holder = 0;
    bool is_over = false;  // True once the fallback node has replied or timed out.
  };

  Phase phase = Phase::kLoading;
  core::AckSet acks;
  /// For a local write, the acknowledgements of replicas in other sites. They count like those of
  /// fallback nodes, and only once `uses_other_sites` is set.
  core::AckSet remote_acks;
  bool uses_other_sites = false;
  bool is_exchanging = false;  // True during a round of ReplicaWaits.
  /// For ReplicaWaits, the nodes that may still hold hints for this replica.
  std::vector<NodeId> hint_holders;
  /// The nodes that were sent the write and have not replied.
  boost::container::small_vector<NodeId, 3> waiting;
  /// The nodes that refused the write for a temporary reason, such as having a different version of
  /// the cluster configuration. They will be asked again.
  boost::container::small_vector<NodeId, 3> refused;
  Dot dot;
  Dot highest;  // The newest version of the key that any replica has reported.
  /// The lowest and highest ReplicateAck::term among the replicas that have stored the write.
  Term term_min = UINT64_MAX;
  Term term_max = 0;
  bool has_spanned_terms = false;  // True once the write was sent again because those differed.
  NewVersion version;      // The version being written. Its value may point into `kept_value`.
  std::string kept_value;  // A buffer for the value, reused between requests.
  bool has_version = false;
  bool is_register = false;
  /// True if the first attempt reached its quorum. It is set when the write has to be repeated with
  /// a higher timestamp.
  bool had_quorum = false;
  bool is_replaced = false;  // True if a later write of the key on this node has already succeeded.
  /// The flags for keyspace notifications (Outcome::effects), such as whether a SET or DPUT created
  /// the key. They are based on the local state only.
  uint8_t effects = 0;
  /// True for a SET in a keyspace without last-write-wins, which reads first and replaces the
  /// versions it read.
  bool covers_read = false;
  /// True for a DPUT that reads first, because it depends on the key's type or TTL.
  bool checks_key = false;
  /// The writes that were known just after the first attempt of a SET or DEL. If it is repeated
  /// with a higher timestamp, it replaces these same versions.
  CausalContext first_cover;
  Outcome outcome;  // The reply to send when the write succeeds.

  // The following fields are used if this node coordinates as a fallback for an unreachable
  // replica.
  core::HintMark hint_before;  // The size and age of the local hint before the write.
  /// The stored hint record. It is kept here because the hint may be delivered and erased during
  /// the write.
  Value hint_record;
  /// The tombstone cleanup round that `hint_record` is up to date with (see Rounds::clean).
  Round hint_clean = 0;
  /// True if hints and retries use `hint_record`, because the collection is too large to send
  /// whole.
  bool is_change = false;
  /// Describes `hint_record` if that is a delta. Its locators point into `delta_locators`.
  DeltaHeader delta;
  Value delta_locators;

  boost::container::small_vector<HintAssignment, 1> hints;
  /// The replicas whose hints cannot be sent until the key has been loaded.
  boost::container::small_vector<NodeId, 1> unhinted;
  bool loads_for_hints = false;
  /// True if remaining hints are stored locally instead of on fallback nodes.
  bool keeps_hints_itself = false;

  HintAssignment* hint_assignment(NodeId holder) {
    const auto found = std::find_if(
        hints.begin(), hints.end(),
        [holder](const HintAssignment& one) { return one.holder == holder && !one.is_over; });
    return found == hints.end() ? nullptr : &*found;
  }
  const HintAssignment* hint_assignment(NodeId holder) const {
    return const_cast<WriteState*>(this)->hint_assignment(holder);
  }
  void note_term(Term term) {
    term_min = std::min(term_min, term);
    term_max = std::max(term_max, term);
  }
  void forget_answers() {
    acks.clear();
    remote_acks.clear();
    uses_other_sites = false;
    term_min = UINT64_MAX;
    term_max = 0;
    waiting.clear();
    refused.clear();
    hints.clear();
    unhinted.clear();
    loads_for_hints = false;
  }
};

/// A request in progress, either at its coordinator or at the node that forwarded it.
struct CoordinatedOp {
  enum class Stage : uint8_t {
    kForwarded,  // The request was forwarded and is waiting for the other node's reply.
    /// The request has not run, because the nodes have different cluster configurations. It will be
    /// routed again after a short delay.
    kDelayed,
    kHeld,       // The request is waiting for others on its connection. Its timeout is paused.
    kAtLeader,   // The Forwarder is sending the request to the leader and enforces its deadline.
    kBehindLog,  // The request is waiting for a log entry on its key to be applied or discarded.
    kQueued,     // The request is waiting in KeyQueues behind another leaderless write.
    kReading,
    kWriting,
  };
  using Hook = boost::intrusive::list_member_hook<
      boost::intrusive::link_mode<boost::intrusive::auto_unlink>>;
  /// The largest value buffer that is retained when this object is reused.
  static constexpr size_t kKeptBytesMax = 4096;
  static constexpr size_t kKeptSiblingsMax = 256;

  uint64_t id = 0;
  uint64_t arrival = 0;  // A sequence number that records the order of arrival.
  Origin origin;
  OpKind kind = OpKind::kRead;
  OpFlags flags = 0;                           // A copy of Operation::flags.
  uint16_t database = Operation::kUnselected;  // A copy of Operation::database.
  Stage stage = Stage::kForwarded;
  RequestTag tag = 0;
  KeyHolder key;
  uint64_t started_us = 0;
  uint64_t deadline_us = 0;
  QuorumSpec spec;
  /// The replicas that count towards `quorum`. A local request never involves the leader or waits
  /// for the log, so the scope of an atomic command that cannot be merged is always global.
  QuorumScope scope = QuorumScope::kGlobal;
  /// The version of the partition's configuration for which `quorum` was computed and messages were
  /// sent.
  Epoch epoch = 0;
  core::ResolvedQuorum quorum;
  Operation operation;  // An owned copy of the client's operation, valid only after keep().
  /// The replica for which this node acts as a fallback, or 0 if this node is not a fallback.
  NodeId fallback_for = 0;
  /// True once the write has been stored. After that, a failure means that the outcome is unknown.
  bool written = false;
  bool has_replied = false;  // Set by Requests::claim_reply().

  // The following fields belong to `RequestRouter`.
  /// The nodes to which the request has already been routed.
  boost::container::small_vector<NodeId, 3> tried;
  /// True if a node refused the request only because its cluster configuration differs, or because
  /// it is repairing the key.
  bool may_succeed_later = false;
  /// The time at which the request was last forwarded or the wait for the peer was extended.
  uint64_t forwarded_us = 0;
  uint64_t held_us = 0;  // The time at which the request entered the stage kHeld.
  PipelinePosition pipeline;

  // The following fields belong to LeaderRequests.
  uint16_t leader_group = 0;  // The group to whose leader the request was last sent.
  Stamp leader_sequence = 0;  // The sequence number that the Forwarder assigned to the request.
  /// True for a read or SET that turned out to need the partition's leader.
  bool needs_leader = false;
  /// True if the request is proceeding with a plain quorum because no leader is available.
  bool is_leaderless = false;
  /// True for a write that only the leader may execute: any strict Redis write that needs a
  /// majority, and any atomic command whose effect cannot be merged.
  bool needs_log = false;
  bool is_procedure = false;
  bool is_versioned = false;  // A copy of Operation::is_versioned().
  /// What the request would need if its quorum were sloppy.
  types::LeaderlessMode mode = types::LeaderlessMode::kRefused;

  /// The other requests that were combined with this one into a single leaderless write. It is set
  /// once this request has started as the first of its key's queue.
  std::unique_ptr<LeaderlessBatch> batch;
  uint64_t queued_as = 0;  // A sequence number that orders the leaderless writes.

  ReadState read;
  WriteState write;
  Hook key_queue_hook;  // The list hook for KeyQueues.

  /// Returns true if the request is running on this node, and has read or written the local state.
  bool has_loaded() const {
    return stage == Stage::kReading ? read.phase != ReadState::Phase::kLoading
                                    : stage == Stage::kWriting && written;
  }
  bool is_local() const { return scope == QuorumScope::kLocal; }
  bool is_sloppy() const { return !quorum.read.is_strict; }
  /// Returns true for a write that begins with a quorum read.
  bool reads_first() const {
    return kind == OpKind::kModify || write.covers_read || write.checks_key;
  }

  /// Discards the replica responses collected so far.
  void forget_answers() {
    read.forget_answers();
    write.forget_answers();
  }

  void reset() {
    origin = Origin{};
    stage = Stage::kForwarded;
    fallback_for = 0;
    written = false;
    has_replied = false;
    tried.clear();
    may_succeed_later = false;
    forget_answers();
    read.wants_full_states = false;
    read.caught_up.clear();
    read.time_ms = 0;
    needs_leader = is_leaderless = false;
    write.dot = Dot{};
    write.highest = Dot{};
    write.has_version = false;
    write.is_register = write.is_replaced = write.has_spanned_terms = false;
    write.effects = 0;
    write.covers_read = write.checks_key = false;
    write.keeps_hints_itself = false;
    if (write.kept_value.capacity() > kKeptBytesMax) {
      std::string().swap(write.kept_value);
    }
  }

  /// Releases large values when the request ends, instead of holding them until this object is
  /// reused.
  void release_buffers() {
    const auto is_large = [](const Value& value) { return value.size() >= kLargeValueBytes; };
    if (is_large(write.version.value)) {
      write.version.value = Value{};
    }
    if (is_large(operation.value)) {
      operation.value = Value{};
    }
    if (write.hint_record.size() != 0) {
      write.hint_record = Value{};
      write.is_change = false;
      write.delta = {};
      write.delta_locators = Value{};
    }
    batch.reset();
    read.paged.reset();
    if (read.merged.siblings.capacity() > kKeptSiblingsMax) {
      read.merged.clear();
      read.merged.siblings.shrink_to_fit();
    }
    if (std::ranges::any_of(read.merged.siblings,
                            [&](const Sibling& sibling) { return is_large(sibling.value); })) {
      read.merged.clear();
    }
  }

  /// Copies the operation, so that it remains valid after the current call.
  void keep(const Operation& asked) {
    if (&asked == &operation) {
      return;
    }
    operation = asked;
    operation.key = key.ref();
    operation.value.own();
  }

  /// Copies the value being written, in case the write must be repeated with a higher timestamp.
  void keep_version() {
    Value& value = write.version.value;
    if (!value.is_owned() && value.bytes().data() != write.kept_value.data()) {
      write.kept_value.assign(value.bytes());
      value = Value::borrowed(write.kept_value);
    }
  }
};

}  // namespace kindred::coordinator
