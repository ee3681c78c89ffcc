#pragma once

#include <boost/smart_ptr/intrusive_ptr.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "plugins/api/registry.h"
#include "protocol/peer/framing/frame_builder.h"
#include "protocol/peer/message_reader.h"
#include "replication/shard/shard.h"
#include "server/peers/large_value_throttle.h"
#include "server/storage/state_store.h"
#include "server/worker/shard/large_requests.h"
#include "server/worker/shard/local_scans.h"
#include "server/worker/shard/prefetch_batch.h"
#include "server/worker/shard/shard_requests.h"

namespace kindred::worker {

/// The services that a ShardDriver needs from its owner.
class ShardOutlet {
 public:
  virtual ~ShardOutlet() = default;
  /// Decodes an operation that the partition's leader executes, such as a script or transaction.
  /// Returns null if it is malformed.
  virtual std::unique_ptr<Procedure> make_procedure(const Operation& operation) = 0;
  /// Sends a complete frame of batched messages to a peer. `frame` is valid only during the call.
  virtual void deliver_frame(NodeId to, std::string_view frame) = 0;
  /// Sends a large frame, which holds a single message, to a peer.
  virtual void deliver_large(NodeId to, peer::LargeFrame frame) = 0;
  /// Returns the disk space available for large records.
  virtual uint64_t spare_disk_bytes() = 0;
  /// Runs `job` on a background thread. Afterwards, the callback `done` runs from this worker's
  /// event loop, where it may safely call the shard.
  virtual void run_in_background(std::function<void()> job, std::function<void()> done) = 0;
  /// Implements ShardPorts::run_page_work().
  virtual void run_page_work(std::function<void()> work, std::function<void(Now)> then) = 0;
  /// Requests the cluster configuration from the member `holder`, which has a newer version than
  /// this shard.
  virtual void fetch_config_from(NodeId holder) = 0;
  /// Reports that a replica has started or finished bootstrapping, or has been removed.
  virtual void replicas_changed() = 0;
  /// Reports why the engine is rejecting writes, or kNone if it has recovered. The shard has
  /// already been notified.
  virtual void storage_changed(StorageFault storage_fault, std::string_view text) = 0;
  virtual void engine_damaged(std::string_view text) = 0;
};

/// Runs a worker's shard and connects it to the clock, storage and the network. Use this class only
/// on the worker's thread.
class ShardDriver final : public ShardPorts, public LargeRecordPorts, private storage::StoreClient {
 public:
  /// All arguments except `config` must outlive the driver.
  ShardDriver(const core::ShardConfig& config, const WorkerState& worker,
              storage::StateStore& store, const plugins::ResolverRegistry& resolvers,
              ShardRequests& requests, ShardOutlet& outlet);

  shard::Shard& shard() { return shard_; }
  LocalScans& scans() { return scans_; }

  void set_cluster(const std::shared_ptr<const membership::ClusterConfig>& cluster,
                   core::ReplicaState initial_replica_state);
  /// Processes a peer's data frame, up to the first malformed message.
  void receive_frame(NodeId from, const peer::Frame& frame);
  /// Processes a data frame stored in `assembled` without copying its large values. The block may
  /// be modified, so the caller must not read it afterwards.
  void receive_large(NodeId from, const peer::Frame& frame,
                     const boost::intrusive_ptr<ByteBlock>& assembled);
  /// Adds the messages of another worker's frame to the next frame for the same peer.
  void share_frame(NodeId to, const peer::Frame& frame);
  /// Sends the messages that have been collected for a peer.
  void send_buffered(NodeId to);
  /// Passes completed storage operations to the shard. Returns true if there were any.
  bool deliver_storage() { return store_.deliver(*this); }
  /// Sends the peer frames and the storage batch collected during this event loop iteration.
  void flush();

  /// Returns the large requests that need a progress report every LargeRequests::kReportIntervalUs.
  LargeRequests& large_work() { return large_work_; }
  /// Returns true if a scan or an urgent write may be waiting for very large records to reach the
  /// disk. The worker then suspends disk throttling.
  bool is_disk_awaited() const {
    return !waiting_scans_.empty() ||
           large_work_.any_urgent(self_, peers::LargeValueThrottle::kValueBytesMin);
  }

  /// The callback of repair(), which receives the result of repairing one partition. It is called
  /// once, from inside the shard, so it must not call back into the shard.
  using RepairAnswer = std::function<void(const RepairReport&)>;
  void repair(uint16_t partition, RepairAnswer answer);

  /// Returns the key-to-partition mapping of the shard's cluster configuration.
  const KeyPartitions& partitions() const { return messages_.partitions(); }

  std::string_view encode(const KeyRef& key, const State& state) override;
  [[nodiscard]] bool decode_concurrently(const KeyRef& key, std::string_view record,
                                         State* state) override;
  [[nodiscard]] bool decode_stored(const KeyRef& key, std::string_view record,
                                   State* state) override;
  [[nodiscard]] LoadStatus try_load(const KeyRef& key, State* state) override {
    return store_.try_load(key, state);
  }
  void load(const KeyRef& key, StoreToken token) override { store_.load(key, token); }
  [[nodiscard]] StoreStatus store(const KeyRef& key, std::string_view record, Durability durability,
                                  StoreToken token) override;
  [[nodiscard]] StoreStatus store_state(const KeyRef& key, const State& state,
                                        Durability durability, StoreToken token) override;
  [[nodiscard]] StoreStatus store_paged(const KeyRef& key, const State& head,
                                        pages::PageWrites writes, Durability durability,
                                        StoreToken token) override;
  void release_file(const KeyRef& key, pages::FileId file) override {
    store_.release_file(key, file);
  }
  pages::PageCache& page_cache() override { return store_.page_cache(); }
  void run_page_work(std::function<void()> work, std::function<void(Now)> then) override {
    outlet_.run_page_work(std::move(work), std::move(then));
  }
  void prefetch(std::span<const KeyRef> keys) override;
  void checkpoint() override { store_.checkpoint(); }
  [[nodiscard]] bool is_disk_behind() override { return store_.queue().is_full(); }
  [[nodiscard]] bool is_storing(const KeyRef& key) override { return store_.is_storing(key); }
  void read_range(const FetchRange& range, StoreToken token) override;
  void quarantine(const KeyRef& key) override { store_.quarantine(key); }
  [[nodiscard]] bool verify_file(
      const FileCursor& cursor,
      const std::function<void(bool ok, const FileCursor& next, Now now)>& then) override;
  void send(NodeId to, const Message& message) override;
  void post(StepMail mail) override { requests_.deliver_step(std::move(mail)); }
  uint64_t progress_us(MessageId id) const override {
    return worker_.shared.transfers.progress_us(id);
  }
  void note_progress(uint64_t key_hash) override;
  [[nodiscard]] bool has_space_for(size_t bytes) override;
  [[nodiscard]] bool is_slow_to_encode(const KeyRef& key, const State& state) override;
  [[nodiscard]] bool has_background_threads() const override { return true; }
  void run_in_background(BackgroundComputation&& work) override;
  void adopt_encoded(uint64_t key_hash, const Value& record) override {
    large_records_.add(record::CheckedRecord{key_hash, record});
  }
  void reply(ClientToken token, Outcome&& outcome) override {
    requests_.deliver_outcome(token, std::move(outcome));
  }
  void reply_scan(ClientToken token, ScanPage&& page) override {
    requests_.deliver_page(token, std::move(page));
  }
  void wake(MessageId wait) override { requests_.deliver_wake(wait); }
  std::unique_ptr<Procedure> make_procedure(const Operation& operation) override {
    return outlet_.make_procedure(operation);
  }
  void reply_repair(RepairToken token, const RepairReport& report) override;
  void request_cluster_config(NodeId holder) override { outlet_.fetch_config_from(holder); }
  void replicas_changed() override { outlet_.replicas_changed(); }
  [[nodiscard]] bool resolve(std::string_view resolver, const KeyRef& key,
                             std::span<const std::string_view> values,
                             std::string* resolved) override;
  uint64_t random() override;

 private:
  struct PeerOutput {
    NodeId node = 0;
    peer::FrameBuilder builder;
  };

  void receive(NodeId from, const Message& message);
  bool shed_if_behind(NodeId from, const Message& message);
  void receive_prefetched(NodeId from, Now now);
  peer::FrameBuilder& builder_for(NodeId to);
  void end_large_work(NodeId to, const Message& answer);
  StoreStatus store_large(const KeyRef& key, std::string_view record, Durability durability,
                          StoreToken token);
  void finish_frame(PeerOutput& output);
  void note_large(NodeId from, const Message& message);
  StoreStatus note_large_store(const KeyRef& key, StoreStatus status, StoreToken token,
                               size_t bytes);
  void send_large(NodeId to, const Message& message);

  void lost(const KeyRef& key, bool was_promised, const State& lost, const State* shown) override {
    shard_.lost(key, was_promised, lost, shown, worker_.now);
  }
  void stored(StoreToken token, bool ok) override;
  void loaded(StoreToken token, LoadStatus status, const State& state) override {
    shard_.loaded(token, status, state, worker_.now);
  }
  void range_read(StoreToken token, bool ok, std::span<const RangeEntry> entries,
                  bool done) override;
  void storage_changed(StorageFault storage_fault, std::string_view text) override;
  void engine_damaged(std::string_view text) override { outlet_.engine_damaged(text); }

  const WorkerState& worker_;
  const NodeId self_;
  storage::StateStore& store_;
  const plugins::ResolverRegistry& resolvers_;
  ShardRequests& requests_;
  ShardOutlet& outlet_;
  peer::FrameOrigin origin_;
  peer::MessageReader messages_{1};
  PrefetchBatch prefetch_batch_;     // The messages of the current frame that await prefetching.
  std::vector<PeerOutput> outputs_;  // There are few peers, so a linear search beats hashing.
  std::string record_;
  std::string head_;
  record::LargeRecords& large_records_;  // Owned by the store.
  /// The key hash of the last large record encoded in this event loop iteration.
  uint64_t large_key_hash_ = 0;
  LargeRequests large_work_;
  std::vector<StoreToken> waiting_scans_;
  std::map<RepairToken, RepairAnswer> repairs_;
  RepairToken last_repair_ = 0;
  shard::Shard shard_;
  LocalScans scans_{store_, shard_, worker_.now};
};

}  // namespace kindred::worker
