#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "protocol/context/context_codec.h"
#include "protocol/peer/message_reader.h"
#include "replication/membership/membership.h"
#include "tests/sim/checkers/oracle.h"
#include "tests/sim/world/disk.h"
#include "tests/sim/world/losses.h"
#include "tests/sim/world/network.h"
#include "tests/sim/world/routing.h"
#include "tests/sim/world/shard_driver.h"

namespace kindred::sim {

class SimCluster;

/// A client's request as it comes to a node.
struct Request {
  Operation operation;      // The operation owns its value.
  uint32_t write = kNone;   // The oracle's number for a write.
  std::string context;      // The encoded context of a DPUT or DDEL.
  bool is_forged = false;   // True if the context is deliberately invalid.
  bool is_by_name = false;  // True if the key may migrate, so that the router must locate it.
  uint32_t ttl_ms = 0;      // The TTL, or 0 to leave the operation's expiry time unchanged.
  coordinator::ConnectionId connection = coordinator::kNoConnection;
  /// True if the connection's next request arrives in the same event loop iteration.
  bool shares_iteration = false;
  /// True if the request must not wait for the WAN, provided that its key has local quorums.
  bool is_mergeable = false;
  std::function<void()> on_parked = {};  // Called when a leader first parks a blocking request.
};

/// The reply that a client receives.
struct Reply {
  bool is_lost = false;     // True if the node died or never answered.
  bool is_refused = false;  // The connection was refused or the context was invalid.
  /// The node was not serving yet, or had not seen all members up since it started.
  bool is_early = false;
  /// The request may have gone to a leader, whose progress extends the deadline.
  bool may_be_extended = false;
  Outcome outcome;
  uint64_t cluster_ms = 0;  // The cluster time at the node that replied.
  std::string context;      // The encoded context.
  ClientContext covered;    // The decoded form of `context`.
  SeenWrites seen_writes;   // The writes that a read has seen.
};

/// Classifies a write as acknowledged, refused or unknown, given its reply.
[[nodiscard]] WriteResult write_result_of(const Reply& reply);

/// The outcome of a FLUSHALL.
enum class FlushOutcome : uint8_t { kDone, kRefused, kUnknown };

/// A simulated node. Its shards and membership exist while its process runs, and its disk persists.
/// As in the server, shard 0 shares a thread with membership, and the other shards receive changes
/// through their mailboxes.
class SimNode final : public membership::MembershipPorts {
 public:
  SimNode(SimCluster& cluster, Number number, uint32_t shard_count);

  SimCluster& cluster() { return cluster_; }
  Number number() const { return number_; }
  bool is_stale_instance() const;
  /// Returns the number of the node whose name this one has. Only the stale instance has another's.
  Number namesake() const { return namesake_; }
  /// Starts the stale instance with the name, address, clock and disk of a stopped node.
  void start_as(SimNode& stopped);
  /// Returns the node's id, or 0 if it has none yet.
  NodeId id() const { return membership_ ? membership_->self() : 0; }
  /// Returns the address at which a node first starts.
  static membership::Address address_of(Number number);
  const membership::Address& address() const { return address_; }
  /// Changes the address of a stopped node.
  void move_to(membership::Address address) { address_ = std::move(address); }
  /// Looks up the seeds again, as if they were DNS names.
  void resolve_seeds();
  /// These map between nodes and members by name, which survives both moves and wipes.
  static std::string member_name(Number number) { return "n" + std::to_string(number); }
  static Number number_of_member(const membership::Member& member);
  static const membership::Member* member_in(const membership::ClusterConfig& config,
                                             Number number);
  /// Returns the number of the node with this address, or 0 if there is none.
  Number number_at(const membership::Address& address) const;

  bool is_up() const { return membership_ != nullptr; }
  /// Returns true if the node is a member and all its shards have started.
  bool is_ready() const { return is_up() && installs_missing_ == 0; }
  /// Returns true if the node is ready and knows the cluster time.
  bool is_serving() const { return is_ready() && membership_->knows_time(); }
  bool sees_all_up() const;
  /// A member's number as text, for the trace.
  std::string name_of(NodeId node) const;
  KeyRef key_at(uint32_t disk_index) const;
  void note_emptying(const core::LocalReplicas& replicas);
  bool all_bootstrapped();
  /// Returns true if the configuration lists the node's current data directory, and no longer as a
  /// replacement.
  bool has_vote() const;
  bool idle();
  membership::LocalTime local_time() const;
  Now now() const;
  Disk& disk() { return disk_; }
  membership::Membership& membership() { return *membership_; }
  /// Returns null if the plan has no key migrations or no configuration is installed yet.
  SimRouting* routing() { return routing_.get(); }
  /// Returns the configuration that this process installed last, or null if there is none.
  std::shared_ptr<const membership::ClusterConfig> cluster_config() const {
    return cluster_config_;
  }
  /// Returns the shard of a partition. Partitions of the same slots share a shard in all keyspace
  /// layers.
  size_t index_of_partition(uint16_t partition) const;
  SimShardDriver& shard_of_partition(uint16_t partition) {
    return *shards_[index_of_partition(partition)];
  }
  /// Returns the shards that have started. Once the node is ready, that is all of them.
  std::vector<SimShardDriver*> shards();
  const std::vector<membership::Address>& seeds() const { return seeds_; }
  void set_seeds(std::vector<membership::Address> seeds) { seeds_ = std::move(seeds); }

  /// Starts the process from the contents of the disk.
  void start();
  void stop(bool with_machine);
  /// Finishes running requests, syncs all writes and ends the process.
  void stop_cleanly(const std::function<void()>& stopped);
  bool is_stopping() const { return is_stopping_; }
  /// Receives a frame. Returns false if it is malformed.
  [[nodiscard]] bool deliver(Number from, const SimPacket& packet);
  void link_changed(Number to, bool is_up);
  /// Runs `action` after the delay and any pause, unless the process ends first.
  void later(uint64_t delay_us, std::function<void()> action);
  /// Runs `action` on a shard's thread, after what was posted there before.
  void post(uint8_t shard, std::function<void()> action);
  /// Called when the bootstrap state of a replica may have changed.
  void replicas_changed();

  uint64_t incarnation = 0;
  bool machine_is_up = true;
  uint64_t paused_until_us = 0;
  int64_t skew_ms = 0;
  bool joins_by_itself = true;
  bool is_lossy = false;  // True if the node lost acknowledged data and has not recovered yet.
  Losses losses;          // The partitions that really lost data.
  uint64_t directory_lost_us = 0;  // When the data directory was last wiped or restored.
  /// False if a fault or flush since the start may have skewed the key counts.
  bool count_is_exact = true;

  /// Makes the disk reject writes for a while. The shards are notified after the first rejection.
  void begin_disk_fault(StorageFault storage_fault, uint64_t length_us);
  /// Simulates a disk that has used up half of its reserve.
  void delete_only(uint64_t length_us);
  StorageFault disk_fault() const { return disk_fault_; }
  void note_refused_write();

  /// Receives a client's request.
  void ask(ClientToken token, Request request, std::function<void(Reply&&)> done);
  void ask_scan(ClientToken token, const ScanRequest& request,
                std::function<void(const ScanPage&)> done);
  void scan_done(ClientToken token, const ScanPage& page);
  /// Begins or ends the wait of a blocked client. `woken` is called at most once.
  void await(const Await& wait, std::function<void()> woken);
  void wake(MessageId wait);
  void answer(ClientToken token, Outcome&& outcome,
              const std::function<SeenWrites(uint32_t)>& seen_writes);
  void ask_flush(std::function<void(FlushOutcome)> done);
  /// Receives the result of a configuration change, or the error "lost" if the process ends first.
  using ChangeDone = std::function<void(const std::string& error, uint64_t epoch)>;
  void ask_change(membership::RingChange change, ChangeDone done);
  void ask_edit(membership::ConfigEdit edit, ChangeDone done);
  /// Reports to membership that a shard's replicas or configuration have changed.
  void report_transfer_progress(uint8_t shard);
  void send_data(NodeId to, std::string_view frame, OracleMetadata metadata, bool may_repeat);
  peer::FrameOrigin origin() const;
  /// Called when a shard learns that `holder` has a newer configuration.
  void fetch_config_from(NodeId holder);
  StoreStatus store_later(uint32_t key, uint8_t shard, StoreToken token, uint64_t delay_us,
                          bool is_dirty = false);
  /// Start writing dirty records to disk: write_back() one key's, and checkpoint() a whole shard's.
  void write_back(uint32_t key);
  void checkpoint(uint8_t shard);
  void report_storage_state(StorageFault storage_fault);
  void announce_refusal(bool refuses);
  void hear_of_refusals();

  // MembershipPorts
  void send(const membership::Address& to, const membership::MembershipMessage& message) override;
  void persist(const membership::NodeRecord& record, Synced synced) override;
  void installed(std::shared_ptr<const membership::ClusterConfig> cluster_config, NodeId self,
                 bool replicas_bootstrapping) override;
  void addresses_changed(std::shared_ptr<const membership::ClusterConfig> cluster_config) override;
  void alive_changed(NodeId member, bool is_up) override;
  void distance_changed(NodeId member, uint64_t distance_us) override;
  void collect_stamp(const std::vector<NodeId>& absent, StampCollected done) override;
  void left(std::string_view why, bool restarts_empty) override;
  void log(membership::LogLevel level, std::string_view text) override;
  void fatal(std::string_view text) override;
  uint64_t random() override;

 private:
  membership::MembershipConfig membership_config() const;
  std::vector<membership::Address> current_seeds() const;
  membership::NodeRecord boot();
  template <typename Step>
  void step_membership(Step step) {
    note_clock();
    in_membership_step_ = true;
    step(*membership_, local_time());
    in_membership_step_ = false;
    after_membership_step();
  }
  void flush_done(uint64_t token, const Result<>& result);
  void change_done(uint64_t token, const Result<uint64_t>& result);
  void note_clock();
  void let_seed_grow();
  void after_membership_step();
  void arm_timer();
  void install_in_shard(uint8_t shard,
                        const std::shared_ptr<const membership::ClusterConfig>& cluster_config,
                        core::ReplicaState fresh, bool is_admitted);
  void take_inventory(uint8_t shard);
  struct Waiting {
    uint32_t key = 0;
    OpKind kind = OpKind::kRead;
    uint64_t asked_us = 0;
    bool is_of_connection = false;
    bool is_early = false;
    std::function<void(Reply&&)> done;
  };
  /// Returns true if the log of the request's key has grown since the request began. A read that
  /// was sent to the leader restarts its timeout then.
  bool has_log_progressed(const Waiting& waiting);
  void take(ClientToken token, Request request);
  void drop_requests();
  void replay_early_frames();
  void wait_for_end(uint64_t until_us, const std::function<void()>& stopped);
  void refuse(ClientToken token, bool is_refused);
  bool read_context(Request& request);
  void write_context(Reply& reply, const Waiting& waiting);
  void complete_later(uint32_t key, uint64_t delay_us);
  void store_done(uint32_t key, uint64_t number, bool ok);
  void end_stores(uint32_t key, uint64_t number, bool ok, std::vector<PendingStore>& ended);
  void revert(uint32_t disk_index);
  bool note(const std::string& text) const;

  SimCluster& cluster_;
  const Number number_;
  Number namesake_ = number_;
  const uint32_t shard_count_;
  uint32_t lanes_ = 1;  // The LogGroups::lanes with which the process started.
  membership::Address address_ = address_of(number_);
  std::vector<membership::Address> seeds_;
  membership::ResolvedSeeds resolved_seeds_;
  Disk disk_;

  // The state of the running process.
  std::unique_ptr<membership::Membership> membership_;
  std::unique_ptr<SimRouting> routing_;
  bool in_membership_step_ = false;
  uint64_t timer_us_ = 0;
  std::shared_ptr<const membership::ClusterConfig> cluster_config_;
  std::map<NodeId, Number> peers_;
  std::map<NodeId, membership::Address> peer_addresses_;
  /// Each is null until a configuration is installed.
  std::vector<std::unique_ptr<SimShardDriver>> shards_;
  std::vector<uint64_t> mail_us_;  // When the last message posted to each shard arrives.
  uint32_t installs_missing_ = 0;
  /// Data frames that arrived before the first configuration was installed.
  std::vector<std::pair<Number, SimPacket>> early_;
  uint64_t record_synced_us_ = 0;
  std::map<ClientToken, Waiting> waiting_;
  std::map<MessageId, std::function<void()>> blocked_;
  std::map<ClientToken, std::function<void(const ScanPage&)>> scans_;
  std::optional<context::ContextCodec> codec_;
  std::map<uint64_t, std::function<void(FlushOutcome)>> flushes_;
  uint64_t last_flush_ = 0;
  std::map<uint64_t, ChangeDone> changes_;
  uint64_t last_change_ = 0;
  std::vector<membership::MemberProgress> progress_;  // Indexed by shard.
  bool is_leaving_ = false;

  peer::MessageReader reader_;
  uint64_t machine_run_ = 1;
  uint64_t last_store_ = 0;
  StorageFault disk_fault_ = StorageFault::kNone;
  bool is_fault_reported_ = false;
  bool refuses_writes_ = false;  // What the other nodes will hear about this one.
  bool is_stopping_ = false;
  bool has_seen_all_up_ = false;  // True once this process has seen all members up.
};

}  // namespace kindred::sim
