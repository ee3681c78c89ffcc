#include "tests/sim/node.h"

#include <algorithm>
#include <utility>

#include "protocol/membership/message_codec.h"
#include "protocol/peer/frame.h"
#include "protocol/record/record.h"
#include "replication/ring/slot.h"
#include "tests/sim/cluster.h"

namespace kindred::sim {

namespace {

/// Which shard of the receiver a message is for.
size_t shard_for(const Message& message, size_t slot_partitions, size_t shards) {
  return std::visit(
      [slot_partitions, shards](const auto& one) -> size_t {
        using Type = std::decay_t<decltype(one)>;
        if constexpr (std::is_same_v<Type, Replicate> || std::is_same_v<Type, Fetch> ||
                      std::is_same_v<Type, Await> || std::is_same_v<Type, DifferenceFetch>) {
          return one.key.partition % slot_partitions % shards;
        } else if constexpr (std::is_same_v<Type, Forward>) {
          return one.operation->key.partition % slot_partitions % shards;
        } else if constexpr (std::is_same_v<Type, FetchRange> || std::is_same_v<Type, TreeFetch> ||
                             std::is_same_v<Type, KeyDigestsFetch> ||
                             std::is_same_v<Type, RoundCall> ||
                             std::is_same_v<Type, LeaderMessage>) {
          return one.partition % slot_partitions % shards;
        } else {
          return TableId::shard_of(one.id) % shards;
        }
      },
      message);
}

}  // namespace

SimNode::SimNode(SimCluster& cluster, Number number, uint32_t shard_count)
    : cluster_(cluster),
      number_(number),
      shard_count_(shard_count),
      disk_(cluster.plan().keys.size()),
      shards_(shard_count),
      mail_us_(shard_count, 0),
      reader_(cluster.plan().partitions) {}

LocalTime SimNode::local_time() const {
  const uint64_t now_us = cluster_.queue().now_us();
  return {now_us, true_ms(now_us) + static_cast<uint64_t>(skew_ms)};
}

Now SimNode::now() const {
  const LocalTime local = local_time();
  return Now{local.mono_us, membership_ ? membership_->cluster_ms(local) : local.unix_ms};
}

bool SimNode::note(const std::string& text) const {
  if (cluster_.trace().on()) {
    cluster_.trace().add(cluster_.queue().now_us(), "node " + std::to_string(number_) + " " + text);
  }
  return cluster_.trace().on();
}

void SimNode::stop(bool with_machine) {
  note(with_machine ? "stops with its machine" : "stops");
  for (ShardHost* host : shards()) {
    cluster_.collect_probes(host->shard());
  }
  ++incarnation;
  is_stopping_ = false;
  has_seen_all_up_ = false;
  early_.clear();
  membership_.reset();
  routing_.reset();
  document_.reset();
  std::fill(mail_us_.begin(), mail_us_.end(), 0);
  for (auto& host : shards_) {
    host.reset();
  }
  // A random prefix of the pending node records has reached the disk.
  std::deque<std::string>& pending = disk_.files.pending;
  if (const uint64_t arrived = cluster_.prng(RandomPurpose::kEngine).below(pending.size() + 1);
      arrived != 0) {
    disk_.files.record = pending[arrived - 1];
  }
  pending.clear();
  disk_.lose_memory();
  disk_fault_ = StorageFault::kNone;
  is_fault_reported_ = false;
  paused_until_us = 0;
  machine_is_up = !with_machine;
  machine_run_ += with_machine ? 1 : 0;
  cluster_.network().process_ended(number_, with_machine);
  cluster_.membership_checker().fault_of(number_);

  drop_requests();
}

void SimNode::stop_cleanly(const std::function<void()>& stopped) {
  note("is asked to stop");
  is_stopping_ = true;
  for (ShardHost* host : shards()) {
    host->shard().drain();
    later(0, [host] { host->keep_ticking(); });
  }
  const uint64_t timeout_us = (cluster_.plan().request_timeout_ms + 500) * 1000ULL;
  wait_for_end(cluster_.queue().now_us() + timeout_us, stopped);
}

void SimNode::wait_for_end(uint64_t until_us, const std::function<void()>& stopped) {
  const bool is_busy = std::any_of(shards_.begin(), shards_.end(), [](const auto& host) {
    return host != nullptr && host->shard().operations_in_flight() != 0;
  });
  if (is_busy && cluster_.queue().now_us() < until_us) {
    return later(10'000, [this, until_us, stopped] { wait_for_end(until_us, stopped); });
  }
  const bool is_member = document_ != nullptr;
  disk_.log_all();
  stop(false);
  disk_.files.boot->clean_stop = is_member;
  stopped();
}

void SimNode::later(uint64_t delay_us, std::function<void()> action) {
  const uint64_t mine = incarnation;
  cluster_.queue().after(delay_us, [this, mine, action = std::move(action)]() mutable {
    if (mine != incarnation) {
      return;
    }
    if (cluster_.queue().now_us() < paused_until_us) {
      return later(paused_until_us - cluster_.queue().now_us(), std::move(action));
    }
    action();
  });
}

void SimNode::post(uint8_t shard, std::function<void()> action) {
  const uint64_t now_us = cluster_.queue().now_us();
  const uint64_t delay_us =
      shard_count_ == 1 ? 0 : cluster_.prng(RandomPurpose::kThreads).below(300);
  mail_us_[shard] = std::max(mail_us_[shard], now_us + delay_us);
  later(mail_us_[shard] - now_us, std::move(action));
}

std::vector<ShardHost*> SimNode::shards() {
  std::vector<ShardHost*> there;
  for (auto& host : shards_) {
    if (host != nullptr) {
      there.push_back(host.get());
    }
  }
  return there;
}

FrameOrigin SimNode::origin() const {
  return {document_->cluster_id, document_->generation};
}

void SimNode::send_data(NodeId to, std::string_view frame, OracleMetadata metadata,
                        bool may_repeat) {
  const auto peer = peers_.find(to);
  if (peer == peers_.end()) {
    // The peer joined in a configuration that this node does not have yet.
    return cluster_.probes().add("answer_to_unknown");
  }
  auto packet = std::make_shared<SimPacket>();
  packet->sender = id();
  packet->frame = frame;
  packet->metadata = std::move(metadata);
  packet->may_repeat = may_repeat;
  cluster_.network().send(number_, peer->second, std::move(packet));
}

bool SimNode::deliver(Number from, const SimPacket& packet) {
  Frame frame;
  if (read_frame_header(packet.frame, kFramePayloadBytesMax, &frame.header) != FrameError::kNone ||
      frame.header.payload_bytes != packet.frame.size() - kFrameHeaderBytes ||
      !is_frame_checksum_valid(packet.frame)) {
    return false;
  }
  frame.payload = std::string_view(packet.frame).substr(kFrameHeaderBytes);
  if (frame.header.kind == FrameKind::kMembership) {
    const std::optional<MembershipMessage> message = decode_membership(frame.payload);
    if (!message) {
      return false;
    }
    step_membership([&](Membership& membership, LocalTime now) {
      membership.receive(address_of(from), *message, now);
    });
    return true;
  }
  if (document_ == nullptr || installs_missing_ != 0) {
    early_.emplace_back(from, packet);
    return true;
  }
  if (frame.header.origin.cluster_id != document_->cluster_id) {
    return true;  // Data from another cluster is ignored.
  }
  peers_.try_emplace(packet.sender, from);  // The sender may have only just joined.
  if (document_->layers.empty()) {
    reader_.set_partitions(cluster_.plan().partitions);
    reader_.start(frame);
    while (const Message* message = reader_.next()) {
      const size_t index = shard_for(*message, cluster_.plan().partitions, shard_count_);
      if (shards_[index] != nullptr) {
        shards_[index]->receive(packet.sender, *message, packet.metadata);
      }
    }
    return !reader_.failed();
  }
  // Each shard decodes the frame with its own configuration.
  for (size_t index = 0; index < shard_count_; ++index) {
    const uint64_t mine = incarnation;
    if (shards_[index] == nullptr) {
      continue;
    }
    reader_.set_partitions(shards_[index]->partitions());
    reader_.start(frame);
    while (const Message* message = reader_.next()) {
      if (shard_for(*message, cluster_.plan().partitions, shard_count_) == index) {
        shards_[index]->receive(packet.sender, *message, packet.metadata);
      }
      if (mine != incarnation) {
        return true;
      }
    }
    if (reader_.failed()) {
      return false;
    }
  }
  return true;
}

size_t SimNode::index_of_partition(uint16_t partition) const {
  return partition % cluster_.plan().partitions % shard_count_;
}

/// Delivers the frames that arrived before the configuration was installed, as the server does.
void SimNode::replay_early_frames() {
  for (const auto& [from, packet] : std::exchange(early_, {})) {
    (void)deliver(from, packet);  // A malformed frame is treated as lost.
  }
}

StoreStatus SimNode::store_later(uint32_t key, uint8_t shard, StoreToken token, uint64_t delay_us) {
  PendingStore store;
  store.number = ++last_store_;
  store.shard = shard;
  store.token = token;
  store.record = disk_.at(key).visible;
  disk_.at(key).pending.push_back(std::move(store));
  const bool ok =
      disk_fault_ == StorageFault::kNone &&
      (cluster_.is_healing() ||
       !cluster_.prng(RandomPurpose::kEngine).chance(cluster_.plan().store_failure_chance));
  later(delay_us, [this, key, number = last_store_, ok] {
    store_done(key, number, ok && disk_fault_ == StorageFault::kNone);
  });
  return StoreStatus::kPending;
}

void SimNode::begin_disk_fault(StorageFault storage_fault, uint64_t length_us) {
  note("can't write to its disk");
  disk_fault_ = storage_fault;
  later(length_us, [this] {
    note("can write to its disk again");
    disk_fault_ = StorageFault::kNone;
    if (is_fault_reported_) {
      later(cluster_.prng(RandomPurpose::kEngine).below(300'000), [this] {
        is_fault_reported_ = disk_fault_ != StorageFault::kNone;
        report_storage_state(disk_fault_);
      });
    }
  });
}

void SimNode::note_refused_write() {
  if (!is_fault_reported_) {
    is_fault_reported_ = true;
    report_storage_state(disk_fault_);
  }
}

void SimNode::report_storage_state(StorageFault storage_fault) {
  for (uint8_t shard = 0; shard < shard_count_; ++shard) {
    later(cluster_.prng(RandomPurpose::kThreads).below(50'000), [this, shard, storage_fault] {
      if (shards_[shard] != nullptr &&
          is_fault_reported_ == (storage_fault != StorageFault::kNone)) {
        shards_[shard]->set_storage(storage_fault);
      }
    });
  }
}

/// Reverts the visible record to the logged one after a failed store.
void SimNode::revert(uint32_t place) {
  DiskKey& kept = disk_.at(place);
  const KeyRef key = key_at(place);
  const std::string lost_bytes = kept.visible.bytes;
  const std::string shown_bytes = kept.logged.bytes;
  if (disk_.target_of(place) == 0 && !disk_.is_internal(place)) {
    shard_of_partition(key.partition).note_reverted(disk_.key_of(place), kept.visible.seen_writes);
  }
  kept.visible = kept.logged;
  State lost;
  State shown;
  if (disk_.target_of(place) != 0 && !disk_.is_internal(place) &&
      decode_record(key, lost_bytes, &lost) && decode_record(key, shown_bytes, &shown)) {
    shard_of_partition(key.partition).lost(place, lost, shown);
  }
}

/// The stores of a key complete in order. A success also completes the earlier stores, and a
/// failure fails all pending stores, because they build on each other.
void SimNode::end_stores(uint32_t key, uint64_t number, bool ok, std::vector<PendingStore>& ended) {
  DiskKey& kept = disk_.at(key);
  if (ok) {
    while (!kept.pending.empty() && kept.pending.front().number <= number) {
      ended.push_back(std::move(kept.pending.front()));
      kept.pending.pop_front();
      disk_.log(key, ended.back().record);
    }
    if (cluster_.plan().durability == Durability::kSynced) {
      disk_.sync();
    }
  } else {
    const bool is_there =
        std::any_of(kept.pending.begin(), kept.pending.end(),
                    [number](const PendingStore& one) { return one.number == number; });
    while (is_there && !kept.pending.empty()) {
      ended.push_back(std::move(kept.pending.front()));
      kept.pending.pop_front();
    }
    if (is_there && disk_fault_ != StorageFault::kNone) {
      note_refused_write();
    }
    if (is_there) {
      cluster_.probes().add("store_failed");
      revert(key);
      count_is_exact = false;
    }
  }
}

void SimNode::store_done(uint32_t key, uint64_t number, bool ok) {
  std::vector<PendingStore> ended;
  end_stores(key, number, ok, ended);
  const bool ends_group = cluster_.plan().stores_in_groups && !ended.empty();
  for (uint32_t place = 0; ends_group && place < disk_.size(); ++place) {
    if (!disk_.at(place).pending.empty()) {
      end_stores(place, disk_.at(place).pending.back().number, ok, ended);
    }
  }
  const uint64_t mine = incarnation;
  for (const PendingStore& store : ended) {
    if (mine == incarnation && store.token != 0) {
      shards_[store.shard]->stored(store.token, ok);
    }
  }
}

/// Returns the key of the record at a disk index.
KeyRef SimNode::key_at(uint32_t place) const {
  if (disk_.is_internal(place)) {
    return disk_.internal_key(place);
  }
  KeyRef key = cluster_.keys()[disk_.key_of(place)];
  key.hint_for = disk_.target_of(place);
  return key;
}

/// A replica that is being erased counts as having lost data until it is bootstrapped again.
void SimNode::note_emptying(const LocalReplicas& copies) {
  for (uint32_t p = 0; p < copies.size(); ++p) {
    if (copies.at(static_cast<uint16_t>(p)).empties_to != 0) {
      is_lossy = true;
      cluster_.note_loss_of(*this, static_cast<uint16_t>(p));
    }
  }
}

std::string SimNode::name_of(NodeId node) const {
  const auto place = peers_.find(node);
  return place == peers_.end() ? "?" : std::to_string(place->second);
}

bool SimNode::all_bootstrapped() {
  return is_ready() && std::all_of(shards_.begin(), shards_.end(),
                                   [](const auto& host) { return host->filling_copies() == 0; });
}

bool SimNode::has_vote() const {
  const Member* member = is_ready() ? document_->find_member(id()) : nullptr;
  return member != nullptr && member->directory == membership_->record().directory_id;
}

bool SimNode::idle() {
  return is_ready() && (routing_ == nullptr || routing_->is_idle()) &&
         std::all_of(shards_.begin(), shards_.end(), [](const auto& host) {
           return host->shard().operations_in_flight() == 0 && !host->shard().needs_tick();
         });
}

bool SimNode::sees_all_up() const {
  return is_ready() && membership_->members_up() == document_->members.size();
}

}  // namespace kindred::sim
