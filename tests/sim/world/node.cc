#include "tests/sim/world/node.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "protocol/peer/framing/frame.h"
#include "protocol/peer/membership/message_codec.h"
#include "protocol/peer/membership/node_record_codec.h"
#include "protocol/record/record.h"
#include "replication/membership/cluster.h"
#include "replication/ring/slot.h"
#include "tests/calls/typed_call.h"
#include "tests/sim/world/cluster.h"

namespace kindred::sim {

using namespace membership;
using namespace peer;

namespace {

/// Returns the index of the shard that must handle a message.
size_t shard_for(const Message& message, size_t slot_partitions, size_t lanes, size_t shards) {
  const peer::Destination to = peer::destination_of(message);
  return (to.is_request ? to.partition % slot_partitions % lanes : core::TableId::shard_of(to.id)) %
         shards;
}

constexpr uint16_t kPortBase = 17000;
constexpr char kHost[] = "10.0.0.1";
constexpr char kEngine[] = "simulated";

}  // namespace

SimNode::SimNode(SimCluster& cluster, Number number, uint32_t shard_count)
    : cluster_(cluster),
      number_(number),
      shard_count_(shard_count),
      disk_(cluster.plan().keys.size()),
      shards_(shard_count),
      mail_us_(shard_count, 0),
      reader_(cluster.plan().partitions) {}

bool SimNode::is_stale_instance() const {
  return number_ > cluster_.node_count();
}

void SimNode::start_as(SimNode& stopped) {
  namesake_ = stopped.number_;
  address_ = stopped.address_;
  seeds_ = stopped.seeds_;
  disk_ = stopped.disk_;
  machine_run_ = stopped.machine_run_;
  skew_ms = stopped.skew_ms;
  start();
}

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
  if (refuses_writes_) {
    announce_refusal(false);
  }
  for (SimShardDriver* driver : shards()) {
    cluster_.collect_probes(driver->shard());
  }
  ++incarnation;
  is_stopping_ = false;
  has_seen_all_up_ = false;
  early_.clear();
  membership_.reset();
  routing_.reset();
  cluster_config_.reset();
  std::fill(mail_us_.begin(), mail_us_.end(), 0);
  for (auto& driver : shards_) {
    driver.reset();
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
  for (SimShardDriver* driver : shards()) {
    driver->shard().drain();
    later(0, [driver] { driver->keep_ticking(); });
  }
  const uint64_t timeout_us = (cluster_.plan().request_timeout_ms + 500) * 1000ULL;
  wait_for_end(cluster_.queue().now_us() + timeout_us, stopped);
}

void SimNode::wait_for_end(uint64_t until_us, const std::function<void()>& stopped) {
  const bool is_busy = std::any_of(shards_.begin(), shards_.end(), [](const auto& driver) {
    return driver != nullptr && driver->shard().operations_in_flight() != 0;
  });
  if (is_busy && cluster_.queue().now_us() < until_us) {
    return later(10'000, [this, until_us, stopped] { wait_for_end(until_us, stopped); });
  }
  const bool is_member = cluster_config_ != nullptr;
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

std::vector<SimShardDriver*> SimNode::shards() {
  std::vector<SimShardDriver*> there;
  for (auto& driver : shards_) {
    if (driver != nullptr) {
      there.push_back(driver.get());
    }
  }
  return there;
}

FrameOrigin SimNode::origin() const {
  return {cluster_config_->cluster_id, cluster_config_->generation};
}

void SimNode::send_data(NodeId to, std::string_view frame, OracleMetadata metadata,
                        bool may_repeat) {
  const auto peer = peer_addresses_.find(to);
  if (peer == peer_addresses_.end()) {
    // The peer joined in a configuration that this node does not have yet.
    return cluster_.probes().add("answer_to_unknown");
  }
  auto packet = std::make_shared<SimPacket>();
  packet->sender = id();
  packet->sender_address = address_;
  packet->frame = frame;
  packet->metadata = std::move(metadata);
  packet->may_repeat = may_repeat;
  packet->recipient = to;
  if (const Number number = number_at(peer->second); number != 0) {
    cluster_.network().send(number_, number, std::move(packet));
  }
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
      membership.receive(packet.sender_address, *message, now);
    });
    return true;
  }
  if (cluster_config_ == nullptr || installs_missing_ != 0) {
    early_.emplace_back(from, packet);
    return true;
  }
  if (frame.header.origin.cluster_id != cluster_config_->cluster_id) {
    return true;  // Data from another cluster is ignored.
  }
  if (packet.recipient != id() ||
      is_listed_elsewhere(*cluster_config_, packet.sender, packet.sender_address)) {
    cluster_.probes().add("misdirected");
    return true;
  }
  peer_addresses_.try_emplace(packet.sender, packet.sender_address);
  peers_.try_emplace(packet.sender, from);  // The sender may have only just joined.
  if (cluster_config_->layers.empty()) {
    reader_.set_partitions(cluster_.plan().partitions);
    reader_.start(frame);
    while (const Message* message = reader_.next()) {
      const size_t index = shard_for(*message, cluster_.plan().partitions, lanes_, shard_count_);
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
      if (shard_for(*message, cluster_.plan().partitions, lanes_, shard_count_) == index) {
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
  return partition % cluster_.plan().partitions % lanes_ % shard_count_;
}

/// Delivers the frames that arrived before the configuration was installed, as the server does.
void SimNode::replay_early_frames() {
  for (const auto& [from, packet] : std::exchange(early_, {})) {
    (void)deliver(from, packet);  // A malformed frame is treated as lost.
  }
}

StoreStatus SimNode::store_later(uint32_t key, uint8_t shard, StoreToken token, uint64_t delay_us,
                                 bool is_dirty) {
  PendingStore store;
  store.is_dirty = is_dirty;
  store.number = ++last_store_;
  store.shard = shard;
  store.token = token;
  store.record = disk_.at(key).visible;
  disk_.at(key).pending.push_back(std::move(store));
  complete_later(key, delay_us);
  return StoreStatus::kPending;
}

void SimNode::write_back(uint32_t key) {
  std::deque<PendingStore>& pending = disk_.at(key).pending;
  if (!pending.empty() && std::exchange(pending.back().is_dirty, false)) {
    complete_later(key,
                   cluster_.prng(RandomPurpose::kEngine).between(50, cluster_.plan().sync_us_max));
  }
}

void SimNode::checkpoint(uint8_t shard) {
  for (uint32_t key = 0; key < disk_.size(); ++key) {
    if (!disk_.at(key).pending.empty() && disk_.at(key).pending.back().shard == shard) {
      write_back(key);
    }
  }
}

/// Schedules the end of the key's latest store.
void SimNode::complete_later(uint32_t key, uint64_t delay_us) {
  const bool ok =
      disk_fault_ == StorageFault::kNone &&
      (cluster_.is_healing() ||
       !cluster_.prng(RandomPurpose::kEngine).chance(cluster_.plan().store_failure_chance));
  later(cluster_.busy_disks().delay_store(*this, delay_us),
        [this, key, number = disk_.at(key).pending.back().number, ok] {
          store_done(key, number, ok && disk_fault_ == StorageFault::kNone);
        });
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

void SimNode::delete_only(uint64_t length_us) {
  for (const bool is_on : {true, false}) {
    later(is_on ? 0 : length_us, [this, is_on] {
      note(is_on ? "stores only deletions" : "has room again");
      for (SimShardDriver* driver : shards()) {
        driver->set_deleting_only(is_on);
      }
      announce_refusal(is_on);
    });
  }
}

void SimNode::announce_refusal(bool refuses) {
  refuses_writes_ = refuses;
  for (Number other = 1; other <= cluster_.node_count(); ++other) {
    cluster_.node(other).hear_of_refusals();
  }
}

/// Nodes hear of a full disk at different times, so two may remove tombstones at once. As in
/// ClusterHealth, an earlier report never replaces a later one.
void SimNode::hear_of_refusals() {
  later(cluster_.prng(RandomPurpose::kFaults).below(500'000), [this] {
    std::vector<NodeId> refusing;
    for (Number number = 1; number <= cluster_.node_count(); ++number) {
      if (SimNode& node = cluster_.node(number); node.refuses_writes_) {
        refusing.push_back(node.id());
      }
    }
    for (uint8_t shard = 0; is_ready() && shard < shard_count_; ++shard) {
      shards_[shard]->shard().set_refusing(refusing);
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

/// Reverts the visible record to the logged one after a failed store. Like the server's StateStore,
/// it tells the shard, which would otherwise not learn of a store that has no token.
void SimNode::revert(uint32_t disk_index) {
  DiskKey& kept = disk_.at(disk_index);
  const KeyRef key = key_at(disk_index);
  const std::string lost_bytes = kept.visible.stored();
  const std::string shown_bytes = kept.logged.stored();
  if (disk_.target_of(disk_index) == 0 && !disk_.is_internal(disk_index)) {
    shard_of_partition(key.partition)
        .note_reverted(disk_.key_of(disk_index), kept.visible.seen_writes);
  }
  kept.visible = kept.logged;
  State lost;
  State shown;
  if (!disk_.is_internal(disk_index) && record::decode_record(key, lost_bytes, &lost) &&
      record::decode_record(key, shown_bytes, &shown)) {
    shard_of_partition(key.partition).lost(disk_index, lost, shown);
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
  for (uint32_t disk_index = 0; ends_group && disk_index < disk_.size(); ++disk_index) {
    if (!disk_.at(disk_index).pending.empty() && !disk_.at(disk_index).pending.back().is_dirty) {
      end_stores(disk_index, disk_.at(disk_index).pending.back().number, ok, ended);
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
KeyRef SimNode::key_at(uint32_t disk_index) const {
  if (disk_.is_internal(disk_index)) {
    return disk_.internal_key(disk_index);
  }
  KeyRef key = cluster_.keys()[disk_.key_of(disk_index)];
  key.hint_for = disk_.target_of(disk_index);
  return key;
}

/// A replica that is being erased counts as having lost data until it is bootstrapped again.
void SimNode::note_emptying(const core::LocalReplicas& replicas) {
  for (uint32_t p = 0; p < replicas.size(); ++p) {
    if (replicas.at(static_cast<uint16_t>(p)).missed_round != 0) {
      is_lossy = true;
      cluster_.note_loss_of(*this, static_cast<uint16_t>(p));
    }
  }
}

std::string SimNode::name_of(NodeId node) const {
  const auto disk_index = peers_.find(node);
  return disk_index == peers_.end() ? "?" : std::to_string(disk_index->second);
}

bool SimNode::all_bootstrapped() {
  return is_ready() && std::all_of(shards_.begin(), shards_.end(), [](const auto& driver) {
           return driver->bootstrapping_replicas() == 0;
         });
}

bool SimNode::has_vote() const {
  const Member* member = is_ready() ? cluster_config_->find_member(id()) : nullptr;
  return member != nullptr && member->directory == membership_->record().directory_id &&
         !member->is_replacement;
}

bool SimNode::idle() {
  return is_ready() && (routing_ == nullptr || routing_->is_idle()) &&
         std::all_of(shards_.begin(), shards_.end(), [](const auto& driver) {
           return driver->shard().operations_in_flight() == 0 && !driver->shard().needs_tick();
         });
}

bool SimNode::sees_all_up() const {
  return is_ready() && membership_->members_up() == cluster_config_->members.size();
}

Address SimNode::address_of(Number number) {
  return {kHost, static_cast<uint16_t>(kPortBase + number)};
}

Number SimNode::number_at(const Address& address) const {
  for (Number number = 1; number <= cluster_.stale_instance().number(); ++number) {
    if (cluster_.node(number).address() == address) {
      return number;
    }
  }
  return 0;
}

Number SimNode::number_of_member(const Member& member) {
  return static_cast<Number>(std::stoul(member.name.substr(1)));
}

const Member* SimNode::member_in(const ClusterConfig& config, Number number) {
  const auto found = std::ranges::find(config.members, member_name(number), &Member::name);
  return found == config.members.end() ? nullptr : &*found;
}

std::vector<Address> SimNode::current_seeds() const {
  std::vector<Address> current;
  for (const Address& seed : seeds_) {
    const Number number = seed.port - kPortBase;
    current.push_back(number <= cluster_.node_count() ? cluster_.node(number).address() : seed);
  }
  return current;
}

void SimNode::resolve_seeds() {
  step_membership([this](Membership& membership, LocalTime) {
    resolved_seeds_.addresses = current_seeds();
    membership.set_resolved_seeds(resolved_seeds_);
  });
}

/// A cluster of one can grow only if its seed may stand for more nodes, as a DNS name does.
void SimNode::let_seed_grow() {
  if (cluster_.plan().nodes == 1 && !std::exchange(resolved_seeds_.may_grow, true)) {
    membership_->set_resolved_seeds(resolved_seeds_);
  }
}

MembershipConfig SimNode::membership_config() const {
  MembershipConfig config;
  config.name = member_name(namesake_);
  config.datacenter = cluster_.plan().sites.name(cluster_.plan().sites.of(number_));
  config.peer_address = address_;
  config.client_address = {address_.host, static_cast<uint16_t>(config.peer_address.port - 10'000)};
  config.seeds = current_seeds();
  config.partition_count = cluster_.plan().partitions;
  config.log_groups = cluster_.plan().log_groups;
  config.replicas = cluster_.plan().replicas;
  config.read_quorum = cluster_.plan().quorum.read;
  config.auto_join = joins_by_itself;
  config.survey_id_seed = cluster_.queue().now_us() << 20;
  const std::vector<Keyspace>& rules = cluster_.plan().rules;
  for (size_t i = 0; i < rules.size(); ++i) {
    Keyspace keyspace = rules[i];
    keyspace.pattern = cluster_.keys()[i].key;
    if (!put_keyspace(config.keyspaces, std::move(keyspace))) {
      cluster_.oracle().fail("more keyspaces than a cluster can have");
    }
  }
  config.request_timeout_ms = cluster_.plan().request_timeout_ms;
  return config;
}

/// Reads the data directory at startup, as the server does.
NodeRecord SimNode::boot() {
  NodeRecord record;
  NodeFiles& files = disk_.files;
  if (!files.record.empty() &&
      decode_node_record(files.record, &record) != NodeRecordBytes::kValid) {
    cluster_.oracle().fail("a node record can't be read");
  }
  if (record.must_erase_data) {
    disk_.erase_all();
    record.must_erase_data = false;
    encode_node_record(record, &files.record);
  }
  const Durability durability = cluster_.plan().durability;
  sync::BootSituation situation;
  situation.has_record = files.boot.has_value();
  situation.before = files.boot.value_or(sync::BootRecord{});
  situation.machine_boot_id = std::to_string(machine_run_);
  situation.engine = kEngine;
  situation.engine_persistent = durability != Durability::kMemory;
  situation.engine_had_data = files.boot.has_value();
  const bool has_other_replicas =
      record.cluster_config != nullptr && record.cluster_config->ring.list_length() > 1;
  if (has_other_replicas && !record.replicas_bootstrapping &&
      sync::replicas_need_bootstrap(situation)) {
    record.replicas_bootstrapping = true;
    encode_node_record(record, &files.record);
  }
  files.boot = sync::BootRecord{false, situation.machine_boot_id, durability, kEngine};
  return record;
}

void SimNode::start() {
  ++incarnation;
  machine_is_up = true;
  count_is_exact = true;
  installs_missing_ = shard_count_;
  timer_us_ = kNever;
  record_synced_us_ = 0;
  peers_.clear();
  peer_addresses_.clear();
  progress_.assign(shard_count_, MemberProgress{});
  is_leaving_ = false;
  NodeRecord record = boot();
  note(std::string("starts") + (record.cluster_config == nullptr ? ", not a member yet" : "") +
       (record.replicas_bootstrapping ? ", its replicas bootstrapping" : ""));
  cluster_.membership_checker().started(number_);
  membership_ = std::make_unique<Membership>(membership_config(), *this);
  resolved_seeds_ = {};
  if (record.cluster_config != nullptr) {
    let_seed_grow();
  }
  // Until each shard has reported its progress, no bootstrap or handoff counts as complete.
  membership_->set_progress(MemberProgress{0, {}, true}, local_time());
  step_membership(
      [&](Membership& membership, LocalTime now) { membership.start(std::move(record), now); });
}

void SimNode::note_clock() {
  if (is_serving()) {
    cluster_.oracle().note_clock(now().cluster_ms);
  }
}

void SimNode::after_membership_step() {
  if (membership_->cluster_config() != nullptr) {
    let_seed_grow();
  }
  cluster_.oracle().note_clock_error(membership_->clock_error_ms());
  for (const auto& driver : shards_) {
    if (driver != nullptr) {
      driver->shard().set_knows_time(membership_->knows_time());
      driver->shard().set_measured_clock_error(membership_->clock_error_ms());
    }
  }
  if (is_ready()) {
    in_membership_step_ = true;
    membership_->set_bootstrapped(all_bootstrapped(), local_time());
    in_membership_step_ = false;
  }
  arm_timer();
}

void SimNode::replicas_changed() {
  if (is_up() && !in_membership_step_) {
    after_membership_step();
  }
}

void SimNode::arm_timer() {
  const uint64_t deadline_us = membership_->next_deadline_us();
  if (deadline_us == timer_us_) {
    return;
  }
  timer_us_ = deadline_us;
  if (deadline_us == kNever) {
    return;
  }
  const uint64_t now_us = cluster_.queue().now_us();
  later(deadline_us > now_us ? deadline_us - now_us : 0, [this, deadline_us] {
    if (timer_us_ == deadline_us) {
      timer_us_ = kNever;
      step_membership([](Membership& membership, LocalTime now) { membership.tick(now); });
    }
  });
}

void SimNode::link_changed(Number to, bool is_up) {
  step_membership([&](Membership& membership, LocalTime now) {
    const Address& address = cluster_.node(to).address();
    is_up ? membership.link_up(address, now) : membership.link_down(address, now);
  });
}

void SimNode::send(const Address& to, const MembershipMessage& message) {
  const Number number = number_at(to);
  if (number == 0) {
    return;  // No node has this address.
  }
  std::string payload;
  encode_membership(message, &payload);
  auto packet = std::make_shared<SimPacket>();
  packet->sender = id();
  packet->sender_address = address_;
  packet->is_membership = true;
  encode_frame(FrameKind::kMembership, {}, payload, &packet->frame);
  cluster_.network().send(number_, number, std::move(packet));
}

void SimNode::persist(const NodeRecord& record, Synced synced) {
  std::string bytes;
  encode_node_record(record, &bytes);
  disk_.files.pending.push_back(std::move(bytes));
  Prng& prng = cluster_.prng(RandomPurpose::kEngine);
  const uint64_t stall_us = cluster_.plan().stall_us_max * 3 / 5;
  const uint64_t slow_us = prng.one_in(20) && !cluster_.is_healing() ? stall_us : 0;
  const uint64_t now_us = cluster_.queue().now_us();
  record_synced_us_ =
      std::max(record_synced_us_, now_us + prng.between(50, cluster_.plan().sync_us_max + slow_us));
  later(record_synced_us_ - now_us, [this, synced] {
    disk_.files.record = std::move(disk_.files.pending.front());
    disk_.files.pending.pop_front();
    step_membership([&](Membership&, LocalTime now) { synced(now); });
  });
}

void SimNode::installed(std::shared_ptr<const ClusterConfig> cluster_config, NodeId self,
                        bool replicas_bootstrapping) {
  if (cluster_config_ != nullptr && cluster_config->flush_stamp > cluster_config_->flush_stamp) {
    count_is_exact = false;  // Writes during a flush are counted correctly only after a restart.
  }
  const auto before = cluster_config_;
  if (shards_[0] == nullptr) {
    lanes_ = cluster_config->log_groups.lanes;
  }
  addresses_changed(std::move(cluster_config));
  codec_.emplace(cluster_config_->cluster_id, cluster_config_->tag_keys);
  for (const Member& member : cluster_config_->members) {
    peers_[member.id] = number_of_member(member);
  }
  note("installs " + std::to_string(cluster_config_->generation) + "/" +
       std::to_string(cluster_config_->epoch) + ", flush " +
       text(Dot{cluster_config_->flush_stamp, 0}));
  losses.split(cluster_config_->partitions());
  cluster_.membership_checker().installed(number_, before.get(), *membership_->committed_config());
  cluster_.oracle().flush_installed(cluster_config_->flush_stamp);
  const core::ReplicaState fresh = replicas_bootstrapping ? core::ReplicaState::kBootstrapping
                                                          : core::ReplicaState::kBootstrapped;
  const bool is_admitted = membership_->is_admitted();
  for (uint8_t i = 0; i < shard_count_; ++i) {
    if (i == 0) {
      install_in_shard(i, cluster_config_, fresh, is_admitted);
    } else {
      post(i, [this, i, installed = cluster_config_, fresh, is_admitted] {
        install_in_shard(i, installed, fresh, is_admitted);
      });
    }
  }
  if (cluster_.plan().key_locations > 1) {
    routing_ =
        routing_ != nullptr ? std::move(routing_) : std::make_unique<SimRouting>(*this, self);
    routing_->set_cluster(cluster_config_);
  }
}

void SimNode::addresses_changed(std::shared_ptr<const ClusterConfig> cluster_config) {
  cluster_config_ = std::move(cluster_config);
  for (const Member& member : cluster_config_->members) {
    peer_addresses_[member.id] = member.peer_address;
  }
}

void SimNode::install_in_shard(uint8_t shard,
                               const std::shared_ptr<const ClusterConfig>& cluster_config,
                               core::ReplicaState fresh, bool is_admitted) {
  const bool is_first = shards_[shard] == nullptr;
  if (is_first) {
    const Plan& plan = cluster_.plan();
    core::ShardConfig config;
    // Low thresholds make small collections exercise the code for large ones.
    const bool pages_early = plan.seed % 8 < 5;
    if (pages_early) {
      config.paging = {.elements_min = 2 + plan.seed % 4,
                       .pages = {.leaf_bytes = plan.seed % 7 < 5 ? 64U : 256U, .children = 4}};
      config.loop_work_max =
          std::array<size_t, 3>{4, 100, pages::kEventLoopWorkMax}[plan.seed / 8 % 3];
    }
    config.commit_notice_delay_us = plan.seed % 5 < 3 ? 2000 : 0;
    config.paging.chunk_bytes = plan.splits_strings ? 5 : config.paging.chunk_bytes;
    // These limits multiply the round trips of a reconciliation, which is too slow for a timed WAN.
    // Over a slow WAN, copying a large key would also outlast the time allowed for recovery.
    if (pages_early && plan.seed % 5 < 3 &&
        !(plan.has_sites() && (plan.is_fault_free || plan.sites.delay_us > 60'000))) {
      config.difference_limits = {
          .ranges_max = 8, .elements_max = 6, .bytes_max = 256, .listed_max = 2, .parts = 2};
    }
    if (plan.seed % 3 == 0 && !(plan.has_sites() && plan.is_fault_free)) {
      config.fragment_bytes = 16 + plan.seed % 50;
    }
    config.hinted_changes_min = 4 + plan.seed % 9;
    config.interpreter = calls::interpret;
    config.shard_index = shard;
    config.shard_count = static_cast<uint8_t>(shard_count_);
    config.lanes = lanes_;
    config.id_seed = random();
    config.quorum = plan.quorum;
    config.cache = plan.cache;
    if (plan.seed % 3 == 0) {
      config.eviction_bytes_max = 400;  // Most keys do not fit in the index of evictable keys.
    }
    config.hint_ttl_ms = plan.hint_ttl_ms;
    config.tombstone_grace_ms = plan.tombstone_grace_ms;
    config.durability = plan.durability;
    config.engine_can_sync = plan.durability == Durability::kSynced;
    config.request_timeout_ms = plan.request_timeout_ms;
    config.siblings_max = 40;
    config.tree_bytes_max = plan.tree_bytes_max;
    if (plan.seed % 11 == 6) {
      config.loading_bytes_max = 0;  // Replicas refuse writes, as they do when short of memory.
    }
    shards_[shard] = std::make_unique<SimShardDriver>(*this, config);
  }
  shards_[shard]->set_cluster(cluster_config, fresh);
  shards_[shard]->shard().set_admitted(is_admitted);
  if (is_first) {
    take_inventory(shard);
    post(0, [this] {
      --installs_missing_;
      after_membership_step();
      if (installs_missing_ == 0) {
        replay_early_frames();
      }
    });
  }
  shards_[shard]->keep_ticking();
  report_transfer_progress(shard);
}

/// Reports the combined progress of all shards, with the lowest epoch. It must follow the
/// inventory, which discovers the replicas that need a handoff.
void SimNode::report_transfer_progress(uint8_t index) {
  post(index, [this, index] {
    post(0, [this, index, progress = shards_[index]->shard().progress()] {
      progress_[index] = progress;
      MemberProgress sum = progress_.front();
      for (size_t i = 1; i < progress_.size(); ++i) {
        sum.add(progress_[i]);
      }
      step_membership([&](Membership& membership, LocalTime now) {
        membership.set_progress(std::move(sum), now);
      });
    });
  });
}

void SimNode::take_inventory(uint8_t index) {
  shard::Shard& shard = shards_[index]->shard();
  // A node with much data counts its keys in the background.
  const bool counts_later = cluster_.plan().seed % 4 == 3;
  std::vector<uint32_t> records(disk_.size());
  std::iota(records.begin(), records.end(), 0);
  std::stable_partition(records.begin(), records.end(), [this](uint32_t disk_index) {
    return disk_.target_of(disk_index) != kLogRecords;
  });
  std::vector<KeyRef> damaged;
  for (const uint32_t i : records) {
    const KeyRef key = shards_[index]->key_at(i);
    State state;
    if (index_of_partition(key.partition) != index) {
      continue;
    }
    if (disk_.at(i).is_damaged) {
      damaged.push_back(key);
    } else if (!record::decode_record(key, disk_.at(i).visible.stored(), &state)) {
      cluster_.oracle().fail("an engine holds a record that can't be read");
    } else if (!state.never_written() && key.hint_for == 0 && counts_later) {
      shard.count_later(key.partition);
    } else if (!state.never_written()) {
      shards_[index]->count_existing(i, state);
    }
  }
  shard.finish_inventory();
  for (const KeyRef& key : damaged) {
    shard.found_corrupt(key);
  }
}

void SimNode::alive_changed(NodeId member, bool is_up) {
  if (routing_ != nullptr) {
    routing_->set_alive(member, is_up);
  }
  note("marks node " + std::to_string(peers_[member]) + " as " + (is_up ? "up" : "down"));
  cluster_.probes().add(is_up ? "seen_up" : "seen_down");
  cluster_.site_checker().alive_changed(number_, peers_[member]);
  cluster_.membership_checker().alive_changed(number_, peers_[member], member, is_up);
  for (uint8_t i = 0; i < shard_count_; ++i) {
    if (i == 0) {
      shards_[i]->set_alive(member, is_up);
    } else {
      post(i, [this, i, member, is_up] { shards_[i]->set_alive(member, is_up); });
    }
  }
}

void SimNode::distance_changed(NodeId member, uint64_t distance_us) {
  note("measures " + std::to_string(distance_us) + " us to node " + std::to_string(peers_[member]));
  cluster_.note_distance(distance_us);
  shards_[0]->set_distance(member, distance_us);
  for (uint8_t i = 1; i < shard_count_; ++i) {
    post(i, [this, i, member, distance_us] { shards_[i]->set_distance(member, distance_us); });
  }
}

void SimNode::collect_stamp(const std::vector<NodeId>& absent, StampCollected done) {
  struct Collection {
    uint32_t missing;
    Stamp highest = 0;
  };
  const auto collection = std::make_shared<Collection>(Collection{shard_count_});
  for (uint8_t i = 0; i < shard_count_; ++i) {
    post(i, [this, i, done, collection, absent] {
      const Stamp highest =
          shards_[i]->shard().highest_stamp(absent, now()).value_or(membership::kUnsettledStamp);
      if (!absent.empty()) {
        shards_[i]->keep_ticking();
      }
      post(0, [this, done, collection, highest] {
        collection->highest = std::max(collection->highest, highest);
        if (--collection->missing == 0) {
          step_membership([&](Membership&, LocalTime now) { done(collection->highest, now); });
        }
      });
    });
  }
}

void SimNode::fetch_config_from(NodeId holder) {
  post(0, [this, holder] {
    step_membership([holder](Membership& membership, LocalTime now) {
      membership.fetch_config_from(holder, now);
    });
  });
}

void SimNode::ask_flush(std::function<void(FlushOutcome)> done) {
  const uint64_t token = ++last_flush_;
  flushes_.emplace(token, std::move(done));
  later(0, [this, token] {
    const bool is_local = cluster_.plan().quorum.scope == QuorumScope::kLocal;
    step_membership([&](Membership& membership, LocalTime now) {
      membership.request_flush({.has_local_quorums = is_local},
                               std::bind_front(&SimNode::flush_done, this, token), now);
    });
  });
}

void SimNode::flush_done(uint64_t token, const Result<>& result) {
  const std::string error = result ? "" : result.error();
  const auto at = flushes_.find(token);
  if (at == flushes_.end()) {
    return cluster_.oracle().fail("a flush was answered twice");
  }
  note("ends a flush: " + error);
  const auto done = std::move(at->second);
  flushes_.erase(at);
  done(error.empty()                   ? FlushOutcome::kDone
       : error.starts_with("NOQUORUM") ? FlushOutcome::kUnknown
                                       : FlushOutcome::kRefused);
}

void SimNode::ask_change(RingChange change, ChangeDone done) {
  const uint64_t token = ++last_change_;
  changes_.emplace(token, std::move(done));
  later(0, [this, token, change = std::move(change)] {
    note("is asked for a ring change with action " +
         std::to_string(static_cast<int>(change.action)) + " and kind " +
         std::to_string(static_cast<int>(change.kind)) + ": " + change.node + " " +
         change.replacement);
    step_membership([&](Membership& membership, LocalTime now) {
      membership.changes().request(change, std::bind_front(&SimNode::change_done, this, token),
                                   now);
    });
  });
}

void SimNode::ask_edit(ConfigEdit edit, ChangeDone done) {
  const uint64_t token = ++last_change_;
  changes_.emplace(token, std::move(done));
  later(0, [this, token, edit = std::move(edit)] {
    note("is asked to change keyspaces");
    step_membership([&](Membership& membership, LocalTime now) {
      membership.changes().request_edit(edit, std::bind_front(&SimNode::change_done, this, token),
                                        now);
    });
  });
}

void SimNode::change_done(uint64_t token, const Result<uint64_t>& result) {
  const std::string error = result ? "" : result.error();
  const uint64_t epoch = result.value_or(0);
  const auto at = changes_.find(token);
  if (at == changes_.end()) {
    return cluster_.oracle().fail("a ring change was answered twice");
  }
  note("ends a ring change: " + (error.empty() ? std::to_string(epoch) : error));
  // Use the cluster's queue, so that the callback runs even if the process ends in this step.
  cluster_.queue().after(0, [done = std::move(at->second), error, epoch] { done(error, epoch); });
  changes_.erase(at);
}

void SimNode::left(std::string_view why, bool restarts_empty) {
  note("leaves: " + std::string(why));
  if (is_stale_instance()) {
    cluster_.probes().add("stale_instance_removed");
    return later(0, [this] { stop(false); });
  }
  is_leaving_ = true;
  later(0, [this, restarts_empty] {
    stop_cleanly(
        [this, restarts_empty] { cluster_.ring_operator().has_left(*this, restarts_empty); });
  });
}

void SimNode::log(LogLevel /*level*/, std::string_view text) {
  note("logs: " + std::string(text));
}

void SimNode::fatal(std::string_view text) {
  note("exits: " + std::string(text));
  if (cluster_.faults().expects_exit(*this, text)) {
    return;
  }
  cluster_.oracle().fail("node " + std::to_string(number_) +
                         " reported a fatal error: " + std::string(text));
}

uint64_t SimNode::random() {
  return cluster_.actors().next() | 1;
}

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

bool SimNode::has_log_progressed(const Waiting& waiting) {
  const auto config = cluster_config();
  if (config == nullptr || waiting.key >= cluster_.keys().size()) {
    return false;
  }
  const KeyRef& key = cluster_.keys()[waiting.key];
  const uint16_t group = config->log_groups.group_of(config->partitions().of(key.key, key.slot));
  return cluster_.log_progress_us(group) > waiting.asked_us;
}

void SimNode::ask(ClientToken token, Request request, std::function<void(Reply&&)> done) {
  Waiting waiting;
  waiting.key = cluster_.key_index(request.operation.key);
  waiting.kind = request.operation.kind;
  waiting.asked_us = cluster_.queue().now_us();
  waiting.is_of_connection = request.connection != coordinator::kNoConnection;
  waiting.done = std::move(done);
  has_seen_all_up_ = has_seen_all_up_ || sees_all_up();
  waiting.is_early = !has_seen_all_up_;
  waiting_.emplace(token, std::move(waiting));
  if (request.on_parked) {
    blocked_[token] = std::move(request.on_parked);
  }
  // The requests of a connection arrive in order.
  const uint64_t delay_us = request.connection == coordinator::kNoConnection
                                ? cluster_.prng(RandomPurpose::kThreads).below(200)
                                : 50;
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
    request.operation.expire_at_ms =
        now().cluster_ms + membership_->clock_error_ms() + request.ttl_ms;
    cluster_.oracle().set_expiry(request.write, request.operation.expire_at_ms,
                                 cluster_.queue().now_us());
  }
  if (routing_ != nullptr && request.is_by_name) {
    return routing_->submit(token, request.operation, request.connection);
  }
  shard_of_partition(request.operation.key.partition)
      .submit(token, request.operation, request.write, request.connection,
              request.shares_iteration);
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
  const context::ContextStatus status =
      codec_->decode(request.operation.key.key, request.context, &request.operation.context);
  if ((status == context::ContextStatus::kOk) == request.is_forged) {
    cluster_.oracle().fail(request.is_forged ? "a forged context was accepted"
                                             : "a context of this cluster is refused");
  }
  return status == context::ContextStatus::kOk;
}

/// Rejects a request because the node is not serving yet (-LOADING) or the context is invalid.
void SimNode::refuse(ClientToken token, bool is_refused) {
  const auto disk_index = waiting_.find(token);
  const Waiting waiting = std::move(disk_index->second);
  waiting_.erase(disk_index);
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
  const auto disk_index = waiting_.find(token);
  if (disk_index == waiting_.end()) {
    return cluster_.oracle().fail("a request was answered twice");
  }
  const Waiting waiting = std::move(disk_index->second);
  waiting_.erase(disk_index);
  Reply reply;
  reply.seen_writes =
      waiting.key < cluster_.plan().common_keys() ? seen_writes(waiting.key) : nullptr;
  reply.outcome = std::move(outcome);
  reply.cluster_ms = now().cluster_ms;
  reply.is_early = waiting.is_early;
  reply.may_be_extended =
      is_write(waiting.kind) || waiting.is_of_connection || has_log_progressed(waiting);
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
  if (codec_->decode(key, reply.context, &reply.covered) != context::ContextStatus::kOk ||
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
  const auto disk_index = scans_.find(token);
  if (disk_index == scans_.end()) {
    return cluster_.oracle().fail("a scan was answered twice");
  }
  const auto done = std::move(disk_index->second);
  scans_.erase(disk_index);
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
  std::map<uint64_t, ChangeDone> changes;
  changes.swap(changes_);
  for (auto& [token, done] : changes) {
    done("lost", 0);
  }
  std::map<uint64_t, std::function<void(FlushOutcome)>> flushes;
  flushes.swap(flushes_);
  for (auto& [token, done] : flushes) {
    done(FlushOutcome::kUnknown);
  }
}

}  // namespace kindred::sim
