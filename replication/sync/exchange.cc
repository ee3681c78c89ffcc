#include "replication/sync/exchange.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include "replication/sync/partition_sync.h"

namespace kindred::sync {

namespace {

constexpr uint32_t kDigestsPerPage = 1024;
constexpr uint32_t kDigestPageBytesMax = 256U << 10;
constexpr size_t kFetchesMax = 32;  // The limit on concurrent key fetches per exchange.
// An exchange across the WAN has about this many bytes of records in flight.
constexpr uint32_t kRemoteWindowBytes = 128U << 10;
constexpr size_t kRemoteFetchesMax = 256;
constexpr uint64_t kBulkGapKeys = 512;
constexpr uint64_t kMessageBytes = 32;  // The approximate overhead of a message.

bool is_comparable(const core::ShardCore& core, uint16_t partition, Stamp flush_stamp) {
  const core::LocalReplica& replica = core.replicas.at(partition);
  return replica.state == core::ReplicaState::kBootstrapped && replica.tree.is_exact() &&
         flush_stamp == core.topology.cluster().flush_stamp;
}

FetchStatus tree_status(PartitionSync& owner, NodeId from, const TreeFetch& message) {
  core::ShardCore& core = owner.core();
  if (!core.topology.has_cluster()) {
    return FetchStatus::kNotOwner;
  }
  if (message.partition >= core.replicas.size()) {
    // The sender knows of partitions that this node does not.
    core.ports.request_cluster_config(from);
    return FetchStatus::kBehind;
  }
  if (const auto agreed = owner.replica().agreement(from, message.partition, message.epoch);
      agreed != replica::Replica::Agreement::kSame) {
    return replica::Replica::fetch_status(agreed);
  }
  return is_comparable(core, message.partition, message.flush_stamp) ? FetchStatus::kOk
                                                                     : FetchStatus::kBootstrapping;
}

}  // namespace

void answer_tree_fetch(PartitionSync& owner, NodeId from, const TreeFetch& message) {
  TreeReply reply;
  reply.id = message.id;
  reply.status = tree_status(owner, from, message);
  std::vector<uint64_t> hashes;
  if (reply.status == FetchStatus::kOk) {
    const entropy::MerkleTree& tree = owner.core().replicas.at(message.partition).tree.tree();
    reply.leaf_level = tree.level();
    reply.keys = tree.keys();
    if (message.level > tree.level()) {
      // The tree has shrunk since the requester learned its depth.
      reply.status = FetchStatus::kFailed;
    } else {
      for (const uint32_t node : message.nodes) {
        hashes.push_back(tree.node(message.level, node));
      }
    }
  }
  reply.hashes = hashes;
  owner.core().ports.send(from, reply);
}

Exchange::Exchange(PartitionSync& owner, Reason reason, uint16_t partition, NodeId peer,
                   KeyCursor from)
    : Transfer(owner, reason, partition, peer),
      flush_stamp_(core_.topology.cluster().flush_stamp),
      page_start_(std::move(from)) {
  if (is_handoff()) {
    const SlotRange slots = core_.topology.partitions().slots_of(partition);
    span_ = entropy::KeySpan{{slots.first, 0}, {slots.last, ~uint64_t{0}}};
    page_start_.slot = std::max(page_start_.slot, slots.first);
  }
}

bool Exchange::may_continue() const {
  const core::LocalReplica& replica = core_.replicas.at(partition_);
  return Transfer::may_continue() &&
         (is_handoff() ? replica.state == core::ReplicaState::kHandingOff &&
                             replica.missed_round == 0 && core_.storage.accepts_deletions()
                       : is_comparable(core_, partition_, flush_stamp_));
}

void Exchange::advance() {
  if (!wanted_.empty() && (!is_remote_ || may_spend())) {
    for (; !wanted_.empty() && in_flight() < fetches_max(); wanted_.pop_front()) {
      fetch(wanted_.front());
    }
  }
  // Many exchanges can compare their roots at once, but only a few at a time go deeper.
  const bool is_deep = is_handoff() || (descent_.knows_root() && !descent_.is_over());
  if (in_flight() != 0 || !wanted_.empty() || (is_deep && !take_slot()) || !may_spend()) {
    return;
  }
  if (has_page_ && !is_compared_) {
    return read_local_keys();
  }
  if (std::exchange(has_page_, false)) {
    page_end_ ? page_start_.seek_after(page_end_->ref()) : span_.reset();
  }
  if (ask_more()) {
    return;
  }
  if (has_skipped_keys_) {
    return finish(/*ok=*/false);
  }
  const bool is_fruitless =
      !is_handoff() && result_.keys_compared > 0 && result_.keys_repaired == 0;
  if (is_fruitless && core_.replicas.at(partition_).tree.note_fruitless_exchange()) {
    core_.replicas.invalidate_tree(partition_);
  }
  finish(/*ok=*/true);
}

/// A replica without room goes on, because the remaining keys may have been deleted.
void Exchange::on_merge_failed() {
  has_skipped_keys_ = true;
  if (!core_.storage.is_deleting_only || is_handoff()) {
    finish(/*ok=*/false);
  }
}

/// Selects the next key range to compare. Returns false if none is pending.
bool Exchange::next_span() {
  if (reason_ == Reason::kOutage) {
    descent_.join_spans(tree(), kBulkGapKeys);
  }
  span_ = descent_.take_span(tree());
  if (span_) {
    page_start_ = KeyCursor{span_->first.slot, span_->first.hash, {}};
  }
  return span_.has_value();
}

/// Sends the next request to the peer. Returns false if nothing is left to request.
bool Exchange::ask_more() {
  if (!span_ && !is_handoff() && !next_span()) {
    if (const entropy::TreeNodesQuery* query = descent_.next(tree())) {
      ask_tree(*query);
      return true;
    }
    next_span();  // The descent may have just reached its last leaves.
  }
  if (span_) {
    ask_digests();
  }
  return span_.has_value();
}

void Exchange::ask_tree(const entropy::TreeNodesQuery& query) {
  const TreeFetch request{.id = next_id(),
                          .epoch = epoch_,
                          .partition = partition_,
                          .flush_stamp = flush_stamp_,
                          .level = query.level,
                          .nodes = query.nodes,
                          .is_probe = reason_ == Reason::kProbe};
  expect<TreeReply>(request.id, peer_, [this](const TreeReply& reply) {
    spend(kMessageBytes + reply.hashes.size() * sizeof(uint64_t));
    if (reason_ == Reason::kProbe) {
      result_.is_peer_busy = reply.should_postpone;
      finish(/*ok=*/true);
    } else if (reply.status != FetchStatus::kOk ||
               !descent_.answer(tree(), {reply.leaf_level, reply.keys, reply.hashes})) {
      finish(/*ok=*/false);
    }
  });
  spend(kMessageBytes + query.nodes.size());
  core_.ports.send(peer_, request);
}

void Exchange::ask_digests() {
  FetchRange range = page_start_.range(partition_, next_id());
  range.epoch = epoch_;
  range.last_slot = span_->last.slot;
  range.last_hash = span_->last.hash;
  range.entries_max = kDigestsPerPage;
  range.bytes_max = kDigestPageBytesMax;
  range.values_wanted = false;
  range.digests_only = true;
  expect<FetchRangeReply>(range.id, peer_, std::bind_front(&Exchange::on_digests, this));
  spend(kMessageBytes + range.after_key.size());
  core_.ports.send(peer_, range);
}

void Exchange::on_digests(const FetchRangeReply& reply) {
  bool is_valid = (reply.status == FetchStatus::kOk ||
                   (reply.status == FetchStatus::kBootstrapping && is_handoff())) &&
                  (reply.done || !reply.entries.empty());
  spend(kMessageBytes);
  for (const RangeEntry& entry : reply.entries) {
    spend(entry.key.key.size() + sizeof(Digest));
    is_valid = is_valid && entry.key.partition == partition_ &&
               (page_.empty() || is_stored_before(page_.back().key.ref(), entry.key));
    page_.push_back({KeyHolder(entry.key), entry.full_digest});
  }
  if (!is_valid) {
    return finish(/*ok=*/false);
  }
  page_end_ = reply.done ? std::nullopt : std::optional(page_.back().key);
  has_page_ = true;
  is_compared_ = false;
  scanner_.start(core_, partition_, page_start_);
}

/// Reads the next local keys in the range that the peer's page of digests covers.
void Exchange::read_local_keys() {
  core::ScanOptions options{.values_wanted = true};
  options.bytes_max = is_remote_ ? kRemoteWindowBytes : options.bytes_max;
  options.last_slot = page_end_ ? page_end_->ref().slot : span_->last.slot;
  options.last_hash = page_end_ ? page_end_->hash() : span_->last.hash;
  // The page may be as old as this request, and is only as clean as the replica is now.
  const auto visitor =
      [this, rounds = core_.round_marks.rounds(partition_)](const core::VisitedKey& key) {
        is_compared_ = page_end_ && is_stored_before(page_end_->ref(), key.entry.key);
        if (!is_compared_) {
          compare(key, rounds);
        }
        return !is_compared_;
      };
  read_page(options, visitor, [this](bool has_ended) {
    is_compared_ = is_compared_ || has_ended;
    if (is_compared_) {
      want_missing_keys(nullptr);
    }
  });
}

/// Compares the next local key with the peer's sorted digests. A digest of 0 means that a replica
/// has no state for the key, for example because of a flush.
void Exchange::compare(const core::VisitedKey& key, const Rounds& rounds) {
  const RangeEntry& entry = key.entry;
  want_missing_keys(&entry.key);
  ++result_.keys_compared;
  const Digest mine = key.stats().digest;
  Digest theirs = 0;
  if (!page_.empty() && page_.front().key.ref().key == entry.key.key) {
    theirs = page_.front().digest;
    page_.pop_front();
  }
  if (theirs == mine) {
    return;
  }
  if (theirs != 0 && !is_handoff()) {
    wanted_.emplace_back(entry.key);
  } else if (entry.full_digest != 0) {
    catch_up(entry.key);
  } else if (mine != 0) {
    push(entry.key,
         key.was_partly_flushed ? core_.ports.encode(entry.key, key.state) : entry.record, rounds,
         /*counts=*/true);
  }
}

/// Queues fetches for the peer's keys that precede the next local key, because this replica lacks
/// them. `next_local` is null if there are no more local keys.
void Exchange::want_missing_keys(const KeyRef* next_local) {
  for (; !page_.empty(); page_.pop_front()) {
    if (next_local != nullptr && !is_stored_before(page_.front().key.ref(), *next_local)) {
      break;
    }
    ++result_.keys_compared;
    if (page_.front().digest != 0 && !is_handoff()) {
      core_.storage.is_deleting_only ? on_merge_failed()
                                     : wanted_.push_back(std::move(page_.front().key));
    }
  }
}

/// Small records need a wide window to fill the WAN, whereas many large ones would flood it.
size_t Exchange::fetches_max() const {
  if (!is_remote_) {
    return kFetchesMax;
  }
  return largest_record_ == 0
             ? 4
             : std::clamp<size_t>(kRemoteWindowBytes / largest_record_, 1, kRemoteFetchesMax);
}

void Exchange::fetch(const KeyHolder& key) {
  const Fetch request{
      .id = next_id(), .epoch = epoch_, .key = key.ref(), .full_state = true, .unless_large = true};
  expect<FetchReply>(request.id, peer_, [this, key](const FetchReply& reply) {
    spend(reply.record.size());
    const bool is_omitted = reply.record == kRecordOmitted;
    largest_record_ = std::max<size_t>(
        largest_record_, is_omitted ? kRemoteWindowBytes / kFetchesMax : reply.record.size());
    if (reply.status != FetchStatus::kOk || !reply.has_record) {
      finish(/*ok=*/false);
    } else if (is_omitted) {
      catch_up(key.ref());
    } else {
      receive(key.ref(), reply.record, reply.rounds.clean,
              std::bind_front(&Exchange::reconcile, this));
    }
  });
  spend(kMessageBytes + request.key.key.size());
  core_.ports.send(peer_, request);
}

/// Gives each replica the other's state, unless it already includes that.
void Exchange::reconcile(const KeyRef& key, const core::LocalKeyState& held,
                         const State& incoming) {
  if (held.large != nullptr) {
    return catch_up(key);
  }
  const bool local_needs_update = !includes(held.state, incoming);
  // The local state is sent first, because it may borrow bytes that the merge frees.
  if (!includes(incoming, held.state)) {
    push(key, core_.ports.encode(key, held.state), core_.round_marks.rounds(partition_),
         /*counts=*/!local_needs_update);
  }
  if (local_needs_update) {
    core_.repaired_from.emplace(partition_, peer_);
    merge(key, held, incoming, [this] { ++result_.keys_repaired; });
  }
}

/// Sends a local record. `counts` is false if the key already counts as repaired.
void Exchange::push(const KeyRef& key, std::string_view record, const Rounds& rounds, bool counts) {
  const Replicate message = make_repair(key, record, rounds);
  expect<ReplicateAck>(message.id, peer_, [this, counts](const ReplicateAck& ack) {
    core_.round_marks.observe_commit(partition_, ack.round);
    if (ack.status != AckStatus::kStored && ack.status != AckStatus::kBootstrapping) {
      return finish(/*ok=*/false);
    }
    result_.keys_repaired += counts ? 1 : 0;
  });
  spend(kMessageBytes + key.key.size() + record.size());
  core_.ports.send(peer_, message);
}

/// Reconciles a paged collection by transferring only the elements that differ.
void Exchange::catch_up(const KeyRef& key) {
  const auto then = awaited([this](const replica::CaughtUp& caught_up, Now) {
    spend(caught_up.bytes);
    if (!caught_up.ok) {
      return on_merge_failed();
    }
    result_.keys_repaired += caught_up.has_new_data || caught_up.is_ahead ? 1 : 0;
  });
  if (is_handoff()) {
    sync_.key_sync().invite(key, peer_, now_, then);
  } else {
    sync_.key_sync().exchange(key, peer_, replica::KeySync::Await::kBothReplicas, now_, then);
  }
}

}  // namespace kindred::sync
