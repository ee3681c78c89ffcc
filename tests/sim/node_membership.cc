// Drives a simulated node's membership and installs its configurations, as the server does.
#include <algorithm>
#include <numeric>
#include <utility>

#include "protocol/membership/message_codec.h"
#include "protocol/membership/node_record_codec.h"
#include "protocol/peer/frame.h"
#include "protocol/record/record.h"
#include "tests/sim/cluster.h"

namespace kindred::sim {

namespace {

constexpr uint16_t kPortBase = 17000;
constexpr char kHost[] = "10.0.0.1";
constexpr char kEngine[] = "simulated";

DurabilityDirective directive_of(Durability durability) {
  switch (durability) {
    case Durability::kMemory:
      return DurabilityDirective::kNone;
    case Durability::kLogged:
      return DurabilityDirective::kAsync;
    case Durability::kSynced:
      break;
  }
  return DurabilityDirective::kGroup;
}

}  // namespace

Address SimNode::address_of(Number number) {
  return {kHost, static_cast<uint16_t>(kPortBase + number)};
}

Number SimNode::number_at(const Address& address) const {
  const Number number = address.port - kPortBase;
  return number >= 1 && number <= cluster_.node_count() ? number : 0;
}

MembershipConfig SimNode::membership_config() const {
  MembershipConfig config;
  config.name = "n" + std::to_string(number_);
  config.peer_address = address_of(number_);
  config.client_address = {kHost, static_cast<uint16_t>(config.peer_address.port - 10'000)};
  config.seeds = seeds_;
  config.partition_count = cluster_.plan().partitions;
  config.replicas = cluster_.plan().replicas;
  config.read_quorum = cluster_.plan().quorum.read;
  config.auto_join = joins_by_itself;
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
  BootSituation situation;
  situation.has_record = files.boot.has_value();
  situation.before = files.boot.value_or(BootRecord{});
  situation.machine_boot_id = std::to_string(machine_run_);
  situation.engine = kEngine;
  situation.engine_persistent = durability != Durability::kMemory;
  situation.engine_had_data = files.boot.has_value();
  const bool has_other_copies = record.document != nullptr && record.document->ring.copies() > 1;
  if (has_other_copies && !record.replicas_bootstrapping && replicas_need_bootstrap(situation)) {
    record.replicas_bootstrapping = true;
    encode_node_record(record, &files.record);
  }
  files.boot = BootRecord{false, situation.machine_boot_id, directive_of(durability), kEngine};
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
  progress_.assign(shard_count_, MemberProgress{});
  is_leaving_ = false;
  NodeRecord record = boot();
  note(std::string("starts") + (record.document == nullptr ? ", not a member yet" : "") +
       (record.replicas_bootstrapping ? ", its replicas bootstrapping" : ""));
  cluster_.membership_checker().started(number_);
  membership_ = std::make_unique<Membership>(membership_config(), *this);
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
  cluster_.oracle().note_clock_error(membership_->clock_error_ms());
  for (const auto& host : shards_) {
    if (host != nullptr) {
      host->shard().set_knows_time(membership_->knows_time());
      host->shard().set_measured_clock_error(membership_->clock_error_ms());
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
    is_up ? membership.link_up(address_of(to), now) : membership.link_down(address_of(to), now);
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
  packet->is_membership = true;
  encode_frame(FrameKind::kMembership, {}, payload, &packet->frame);
  cluster_.network().send(number_, number, std::move(packet));
}

void SimNode::persist(const NodeRecord& record, PersistToken token) {
  std::string bytes;
  encode_node_record(record, &bytes);
  disk_.files.pending.push_back(std::move(bytes));
  Prng& prng = cluster_.prng(RandomPurpose::kEngine);
  const uint64_t stall_us = cluster_.plan().stall_us_max * 3 / 5;
  const uint64_t slow_us = prng.one_in(20) && !cluster_.is_healing() ? stall_us : 0;
  const uint64_t now_us = cluster_.queue().now_us();
  record_synced_us_ =
      std::max(record_synced_us_, now_us + prng.between(50, cluster_.plan().sync_us_max + slow_us));
  later(record_synced_us_ - now_us, [this, token] {
    disk_.files.record = std::move(disk_.files.pending.front());
    disk_.files.pending.pop_front();
    step_membership(
        [token](Membership& membership, LocalTime now) { membership.persisted(token, now); });
  });
}

void SimNode::installed(std::shared_ptr<const ClusterConfig> document, NodeId self,
                        bool replicas_bootstrapping) {
  if (document_ != nullptr && document->flush_stamp > document_->flush_stamp) {
    count_is_exact = false;  // Writes during a flush are counted correctly only after a restart.
  }
  const auto before = std::exchange(document_, std::move(document));
  codec_.emplace(document_->cluster_id, document_->tag_keys);
  for (const Member& member : document_->members) {
    peers_[member.id] = number_at(member.peer_address);
  }
  note("installs " + std::to_string(document_->generation) + "/" +
       std::to_string(document_->epoch) + ", flush " + text(Dot{document_->flush_stamp, 0}));
  losses.split(document_->partitions());
  cluster_.membership_checker().installed(number_, before.get(), *document_);
  cluster_.oracle().flush_installed(document_->flush_stamp);
  const ReplicaState fresh =
      replicas_bootstrapping ? ReplicaState::kBootstrapping : ReplicaState::kBootstrapped;
  for (uint8_t i = 0; i < shard_count_; ++i) {
    if (i == 0) {
      install_in_shard(i, document_, fresh);
    } else {
      post(i, [this, i, installed = document_, fresh] { install_in_shard(i, installed, fresh); });
    }
  }
  if (cluster_.plan().places > 1) {
    routing_ =
        routing_ != nullptr ? std::move(routing_) : std::make_unique<SimRouting>(*this, self);
    routing_->set_cluster(document_);
  }
}

void SimNode::install_in_shard(uint8_t shard, const std::shared_ptr<const ClusterConfig>& document,
                               ReplicaState fresh) {
  const bool is_first = shards_[shard] == nullptr;
  if (is_first) {
    const Plan& plan = cluster_.plan();
    ShardConfig config;
    // Low thresholds make small collections exercise the code for large ones.
    config.large_elements_min = plan.seed % 8 < 5 ? 2 + plan.seed % 4 : kManyElements;
    config.large_bytes_max = plan.seed % 3 == 0 ? 0 : size_t{1} << 30;
    if (config.large_elements_min < kManyElements && plan.seed % 5 < 3) {
      config.difference_limits = {.ranges_max = 8, .elements_max = 6, .listed_max = 2, .parts = 2};
    }
    config.hinted_changes_min = 4 + plan.seed % 9;
    config.shard_index = shard;
    config.shard_count = static_cast<uint8_t>(shard_count_);
    config.id_seed = random();
    config.quorum = plan.quorum;
    config.hint_ttl_ms = plan.hint_ttl_ms;
    config.tombstone_grace_ms = plan.tombstone_grace_ms;
    config.durability = plan.durability;
    config.engine_can_sync = plan.durability == Durability::kSynced;
    config.request_timeout_ms = plan.request_timeout_ms;
    config.siblings_max = 40;
    config.tree_bytes_max = plan.tree_bytes_max;
    shards_[shard] = std::make_unique<ShardHost>(*this, config);
  }
  shards_[shard]->set_cluster(document, fresh);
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
    const Shard& shard = shards_[index]->shard();
    MemberProgress progress;
    progress.epoch = shards_[index]->document_epoch();
    progress.is_departing = !shard.is_ready_to_leave();
    for (const Transfer& transfer : shard.transfers()) {
      if (transfer.state != ReplicaState::kHandingOff) {
        progress.not_bootstrapped.push_back(transfer.partition);
      }
    }
    post(0, [this, index, progress] {
      progress_[index] = progress;
      MemberProgress sum = progress_.front();
      for (const MemberProgress& each : progress_) {
        sum.epoch = std::min(sum.epoch, each.epoch);
        sum.is_departing |= each.is_departing;
      }
      sum.not_bootstrapped.clear();
      for (const MemberProgress& each : progress_) {
        sum.not_bootstrapped.insert(sum.not_bootstrapped.end(), each.not_bootstrapped.begin(),
                                    each.not_bootstrapped.end());
      }
      std::sort(sum.not_bootstrapped.begin(), sum.not_bootstrapped.end());
      step_membership([&](Membership& membership, LocalTime now) {
        membership.set_progress(std::move(sum), now);
      });
    });
  });
}

void SimNode::take_inventory(uint8_t index) {
  Shard& shard = shards_[index]->shard();
  std::vector<uint32_t> places(disk_.size());
  std::iota(places.begin(), places.end(), 0);
  std::stable_partition(places.begin(), places.end(),
                        [this](uint32_t place) { return disk_.target_of(place) != kLogRecords; });
  std::stable_partition(places.begin(), places.end(),
                        [this](uint32_t place) { return !disk_.at(place).is_damaged; });
  for (const uint32_t i : places) {
    const KeyRef key = shards_[index]->key_at(i);
    State state;
    if (index_of_partition(key.partition) != index) {
      continue;
    }
    if (disk_.at(i).is_damaged) {
      shard.found_corrupt(key);
    } else if (!decode_record(key, disk_.at(i).visible.bytes, &state)) {
      cluster_.oracle().fail("an engine holds a record that can't be read");
    } else if (!state.never_written()) {
      shards_[index]->count_existing(i, state);
    }
  }
}

void SimNode::alive_changed(NodeId member, bool is_up) {
  if (routing_ != nullptr) {
    routing_->set_alive(member, is_up);
  }
  note("marks node " + std::to_string(peers_[member]) + " as " + (is_up ? "up" : "down"));
  cluster_.probes().add(is_up ? "seen_up" : "seen_down");
  cluster_.membership_checker().alive_changed(number_, peers_[member], member, is_up);
  for (uint8_t i = 0; i < shard_count_; ++i) {
    if (i == 0) {
      shards_[i]->set_alive(member, is_up);
    } else {
      post(i, [this, i, member, is_up] { shards_[i]->set_alive(member, is_up); });
    }
  }
}

void SimNode::collect_stamp(StampToken token) {
  struct Collection {
    uint32_t missing;
    Stamp highest = 0;
  };
  const auto collection = std::make_shared<Collection>(Collection{shard_count_});
  for (uint8_t i = 0; i < shard_count_; ++i) {
    post(i, [this, i, token, collection] {
      const Stamp highest = shards_[i]->shard().highest_stamp();
      post(0, [this, token, collection, highest] {
        collection->highest = std::max(collection->highest, highest);
        if (--collection->missing == 0) {
          step_membership([&](Membership& membership, LocalTime now) {
            membership.stamp_collected(token, collection->highest, now);
          });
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
  const FlushToken token = ++last_flush_;
  flushes_.emplace(token, std::move(done));
  later(0, [this, token] {
    step_membership(
        [token](Membership& membership, LocalTime now) { membership.request_flush(token, now); });
  });
}

void SimNode::flush_done(FlushToken token, std::string_view error) {
  const auto at = flushes_.find(token);
  if (at == flushes_.end()) {
    return cluster_.oracle().fail("a flush was answered twice");
  }
  note("ends a flush: " + std::string(error));
  const auto done = std::move(at->second);
  flushes_.erase(at);
  done(error.empty()                   ? FlushOutcome::kDone
       : error.starts_with("NOQUORUM") ? FlushOutcome::kUnknown
                                       : FlushOutcome::kRefused);
}

void SimNode::ask_change(RingChange change, ChangeDone done) {
  const ChangeToken token = ++last_change_;
  changes_.emplace(token, std::move(done));
  later(0, [this, token, change = std::move(change)] {
    note("is asked for a ring change of kind " + std::to_string(static_cast<int>(change.kind)) +
         ": " + change.node + " " + change.replacement);
    step_membership([&](Membership& membership, LocalTime now) {
      membership.request_change(token, change, now);
    });
  });
}

void SimNode::ask_edit(Membership::ConfigEdit edit, ChangeDone done) {
  const ChangeToken token = ++last_change_;
  changes_.emplace(token, std::move(done));
  later(0, [this, token, edit = std::move(edit)] {
    note("is asked to change keyspaces");
    step_membership(
        [&](Membership& membership, LocalTime now) { membership.request_edit(token, edit, now); });
  });
}

void SimNode::ask_commit(ChangeDone done) {
  const ChangeToken token = ++last_change_;
  changes_.emplace(token, std::move(done));
  later(0, [this, token] {
    step_membership(
        [token](Membership& membership, LocalTime now) { membership.commit_staged(token, now); });
  });
}

void SimNode::ask_clear(ChangeDone done) {
  const ChangeToken token = ++last_change_;
  changes_.emplace(token, std::move(done));
  later(0, [this, token] {
    step_membership(
        [token](Membership& membership, LocalTime now) { membership.clear_staged(token, now); });
  });
}

void SimNode::change_done(ChangeToken token, std::string_view error, uint64_t epoch) {
  const auto at = changes_.find(token);
  if (at == changes_.end()) {
    return cluster_.oracle().fail("a ring change was answered twice");
  }
  note("ends a ring change: " + (error.empty() ? std::to_string(epoch) : std::string(error)));
  // Use the cluster's queue, so that the callback runs even if the process ends in this step.
  cluster_.queue().after(
      0, [done = std::move(at->second), text = std::string(error), epoch] { done(text, epoch); });
  changes_.erase(at);
}

void SimNode::left(std::string_view why, bool restarts_empty) {
  note("leaves: " + std::string(why));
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
  cluster_.oracle().fail("node " + std::to_string(number_) +
                         " reported a fatal error: " + std::string(text));
}

uint64_t SimNode::random() {
  return cluster_.actors().next() | 1;
}

}  // namespace kindred::sim
