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
#include "protocol/record/saved_replica.h"
#include "replication/shard/shard.h"
#include "server/io/random_number.h"
#include "server/storage/range_scan.h"
#include "server/storage/state_store.h"
#include "server/worker/shard/background_jobs.h"
#include "server/worker/shard/busy_reporter.h"
#include "server/worker/shard/large_requests.h"
#include "server/worker/shard/prefetch_batch.h"
#include "server/worker/shard/shard_requests.h"

namespace kindred::worker {

/// Owns a worker's shard, which is its share of the node's data. It connects the shard to the
/// timers, storage and the network, and reports its state to the node. Use this class only on the
/// worker's thread.
class ShardDriver final : public ShardPorts, public LargeRecordPorts, private storage::StoreClient {
 public:
  /// The parts of the worker that the driver uses. They must outlive it.
  struct Parts {
    WorkerState& state;
    WorkerMail& mail;
    plugins::Engine& engine;
    storage::StateStore& store;
    const plugins::ResolverRegistry& resolvers;
    session::SessionHub& hub;
    ShardRequests& requests;
    BackgroundJobs& background;
  };

  /// Registers the new object as `state.driver`. The worker must have a cluster configuration.
  explicit ShardDriver(const Parts& parts);
  ~ShardDriver() override { state_.driver = nullptr; }

  shard::Shard& shard() { return shard_; }
  BusyReporter& busy_reporter() { return busy_reporter_; }

  /// These two pass the worker's current cluster configuration and directives to the shard.
  void apply_cluster(core::ReplicaState initial_replica_state);
  void apply_config();
  /// Feeds the stored records to the shard. See Worker::take_inventory().
  storage::Inventory take_inventory(const std::optional<record::ShutdownMarker>& marker,
                                    const std::function<void(uint64_t)>& progress);
  /// Returns a replica's Merkle tree and key counts to save for the next startup
  /// (Shard::saved_replica()). Any thread may call this after Worker::close_storage().
  std::optional<entropy::SavedReplica> saved_replica(uint16_t partition);

  /// Processes a peer's data frame, up to the first malformed message.
  void receive_frame(NodeId from, const peer::Frame& frame);
  /// Processes a data frame stored in `assembled` without copying its large values. The block may
  /// be modified, so the caller must not read it afterwards.
  void receive_large(NodeId from, const peer::Frame& frame,
                     const boost::intrusive_ptr<ByteBlock>& assembled);
  // Frames from other workers.
  void handle(InboundFrame& inbound);
  void handle(InboundLargeFrame& inbound);
  void handle(OutboundFrame& outbound);
  void handle(OutboundLargeFrame& outbound);

  /// Polls the Evictor, and shares its status with the other workers and with the sessions. Call
  /// this in each event loop iteration, before the shard's leaders run.
  void poll_evictor();
  /// Passes completed storage operations to the shard. Returns true if there were any.
  bool deliver_storage() { return store_.deliver(*this); }
  /// Sends the peer frames and the storage batch collected during this event loop iteration.
  void flush();
  /// Calls `done` once all earlier writes have reached the engine, except for those that a log can
  /// redo. `done` must not call the shard.
  void after_writes(std::function<void()> done);

  /// Sends the node the state of the replicas if that has changed, and starts the timers that
  /// pending work needs. Call this at the end of each event loop iteration.
  void end_iteration();

  /// The callback of repair(), which receives the result of repairing one partition. It is called
  /// once, from inside the shard, so it must not call back into the shard.
  using RepairAnswer = std::function<void(const RepairReport&)>;
  void repair(uint16_t partition, RepairAnswer answer);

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
    background_.run_soon(std::move(work), std::move(then));
  }
  void checkpoint() override { store_.checkpoint(); }
  [[nodiscard]] bool is_disk_behind() override { return store_.queue().is_full(); }
  [[nodiscard]] bool is_queue_near_reserve() override;
  [[nodiscard]] bool is_storing(const KeyRef& key) override { return store_.is_storing(key); }
  void read_range(const FetchRange& range, StoreToken token) override;
  void quarantine(const KeyRef& key) override { store_.quarantine(key); }
  [[nodiscard]] bool verify_file(
      const FileCursor& cursor,
      const std::function<void(bool ok, const FileCursor& next, Now now)>& then) override;
  void send(NodeId to, const Message& message) override;
  void post(StepMail mail) override { requests_.deliver_step(std::move(mail)); }
  uint64_t progress_us(MessageId id) const override {
    return state_.shared.transfers.progress_us(id);
  }
  void note_progress(uint64_t key_hash) override;
  [[nodiscard]] bool has_space_for(size_t bytes, bool is_committed) override;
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
  std::unique_ptr<Procedure> make_procedure(const Operation& operation) override;
  void reply_repair(RepairToken token, const RepairReport& report) override;
  void request_cluster_config(NodeId holder) override;
  bool is_watched(const KeyRef& key) override;
  void replicas_changed() override;
  [[nodiscard]] bool resolve(std::string_view resolver, const KeyRef& key,
                             std::span<const std::string_view> values,
                             std::string* resolved) override;
  uint64_t random() override { return io::random_number(); }

 private:
  struct PeerOutput {
    NodeId node = 0;
    peer::FrameBuilder builder;
  };

  core::ShardConfig current_config() const;
  void resize_page_cache();
  void schedule_cycles();
  void start_cycle();
  void tick();
  void update_bootstrap_count();
  void report_large_work();

  void receive(NodeId from, const Message& message);
  bool shed_if_behind(NodeId from, const Message& message);
  void receive_prefetched(NodeId from, Now now);
  PeerOutput& output_for(NodeId to);
  void end_large_work(NodeId to, const Message& answer);
  StoreStatus store_large(const KeyRef& key, std::string_view record, Durability durability,
                          StoreToken token);
  void finish_frame(PeerOutput& output);
  void deliver_frame(NodeId to, std::string_view frame);
  void deliver_large(NodeId to, peer::LargeFrame frame);
  void note_large(NodeId from, const Message& message);
  StoreStatus note_large_store(const KeyRef& key, StoreStatus status, StoreToken token,
                               size_t bytes);
  void send_large(NodeId to, const Message& message);

  void lost(const KeyRef& key, bool was_promised, const State& lost, const State* shown) override {
    shard_.lost(key, was_promised, lost, shown, state_.now);
  }
  void stored(StoreToken token, bool ok) override;
  void loaded(StoreToken token, LoadStatus status, const State& state) override {
    shard_.loaded(token, status, state, state_.now);
  }
  void range_read(StoreToken token, bool ok, std::span<const RangeEntry> entries,
                  bool done) override;
  void storage_changed(StorageFault storage_fault, std::string_view text) override;
  void engine_damaged(std::string_view text) override;

  WorkerState& state_;
  WorkerMail& mail_;
  plugins::Engine& engine_;
  storage::StateStore& store_;
  const plugins::ResolverRegistry& resolvers_;
  session::SessionHub& hub_;
  ShardRequests& requests_;
  BackgroundJobs& background_;
  const NodeId self_ = state_.view->self;
  const plugins::Capabilities engine_capabilities_ = engine_.capabilities();
  peer::FrameOrigin origin_;
  peer::MessageReader messages_{1};
  PrefetchBatch prefetch_batch_;     // The messages of the current frame that await prefetching.
  std::vector<PeerOutput> outputs_;  // There are few peers, so a linear search beats hashing.
  std::string record_;
  std::string head_;
  record::LargeRecords& large_records_ = store_.large_records();  // Owned by the store.
  /// The key hash of the last large record encoded in this event loop iteration.
  uint64_t large_key_hash_ = 0;
  LargeRequests large_work_;
  std::vector<StoreToken> waiting_scans_;
  std::map<RepairToken, RepairAnswer> repairs_;
  RepairToken last_repair_ = 0;
  std::map<StoreToken, std::function<void()>> barriers_;  // The callbacks of after_writes().
  /// These tokens cannot clash with the shard's, whose top bit is 0.
  StoreToken last_barrier_ = StoreToken{0xff} << 56;
  bool is_progress_due_ = false;  // True if the node has not been told of a replica's change.
  uint64_t rebuilt_trees_reported_ = 0;
  shard::Shard shard_;
  BusyReporter busy_reporter_{state_, mail_, store_};

  io::Timer tick_{state_.loop, [this] { tick(); }};
  io::Timer slow_tick_{state_.loop, [this] { tick(); }};
  io::Timer cycle_timer_{state_.loop, [this] { start_cycle(); }};
  uint64_t cycle_interval_ms_ = 0;  // The current interval of `cycle_timer_`.
  io::Timer deferred_writes_timer_{state_.loop, [this] { store_.age_deferred_writes(); }};
  io::Timer large_work_timer_{state_.loop, [this] { report_large_work(); }};
  io::Timer collector_timer_{state_.loop, [this] { store_.collect_pages(); }};
  /// Causes iterations of an otherwise idle event loop, so that the Evictor is polled.
  io::Timer eviction_timer_{state_.loop, [this] { state_.refresh_now(); }};
  uint64_t next_eviction_us_ = 0;
};

}  // namespace kindred::worker
