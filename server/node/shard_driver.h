#pragma once

#include <boost/smart_ptr/intrusive_ptr.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "plugins/api/resolver_registry.h"
#include "protocol/peer/frame_builder.h"
#include "protocol/peer/message_reader.h"
#include "replication/shard/shard.h"
#include "server/node/large_pace.h"
#include "server/node/large_work.h"
#include "server/node/messages_ahead.h"
#include "server/storage/state_store.h"

namespace kindred {

/// Where a shard's answers and messages go.
class ShardOutlet {
 public:
  virtual ~ShardOutlet() = default;
  /// Called from within a step: must not step the shard. Tokens as they were submitted.
  virtual void deliver_outcome(ClientToken token, Outcome&& outcome) = 0;
  virtual void deliver_page(ClientToken token, ScanPage&& page) = 0;
  virtual void deliver_wake(MessageId wait) = 0;
  /// See ShardPorts::post().
  virtual void deliver_step(StepMail mail) = 0;
  /// See ShardPorts::make_procedure().
  virtual std::unique_ptr<Procedure> make_procedure(const Operation& operation) = 0;
  /// A sealed frame of a turn's messages to `to`; the bytes hold during the call.
  virtual void deliver_frame(NodeId to, std::string_view frame) = 0;
  /// The same for a large one, which holds one message.
  virtual void deliver_large(NodeId to, LargeFrame frame) = 0;
  /// See LargeRecordPorts.
  virtual uint64_t moved_us(MessageId id) const = 0;
  /// Something large of this id is under way as of now.
  virtual void note_moved(MessageId id) = 0;
  /// See NodeControl.
  virtual void key_moves(uint64_t key_hash) = 0;
  /// What large records may take of the engine's disk.
  virtual uint64_t spare_disk_bytes() = 0;
  /// Runs `job` on another thread, then `then` on this one, outside of any step.
  virtual void run_aside(std::function<void()> job, std::function<void()> then) = 0;
  /// The shard learned that `holder` goes by a later cluster document.
  virtual void want_document(NodeId holder) = 0;
  /// A copy became whole, stopped being so, or went.
  virtual void copies_changed() = 0;
  /// See StoreClient; the shard knows already.
  virtual void storage_changed(StorageTrouble trouble, std::string_view text) = 0;
  virtual void engine_damaged(std::string_view text) = 0;
  virtual Now now() = 0;
};

/// Runs one worker's shard on its loop: gives it time, storage and a way out. One thread.
class ShardDriver final : public ShardPorts, public LargeRecordPorts, private StoreClient {
 public:
  /// `store`, `resolvers` and `outlet` outlive the driver.
  ShardDriver(const ShardConfig& config, NodeId self, StateStore& store,
              const plugins::ResolverRegistry& resolvers, ShardOutlet& outlet);
  ~ShardDriver() override;

  Shard& shard() { return shard_; }

  void set_cluster(const std::shared_ptr<const ClusterDocument>& cluster, CopyState fresh_copies);
  /// Reads a data frame of a peer; false where it is malformed.
  [[nodiscard]] bool receive_frame(NodeId from, const Frame& frame);
  void receive(NodeId from, const Message& message);
  /// The same for a frame that lies in `assembled`, of which nothing large is copied. Others may
  /// read no more of it.
  [[nodiscard]] bool receive_large(NodeId from, const Frame& frame,
                                   const boost::intrusive_ptr<ByteBlock>& assembled);
  /// Steps for what storage has finished; true where there was anything.
  bool deliver_storage();
  /// Sends what the steps of this turn gathered: storage batch and peer frames.
  void flush();

  /// Whom to tell, every LargeWork::kTellUs, that large requests of theirs go on.
  LargeWork& large_work() { return large_work_; }
  /// Whether a client waits behind the very large records that are being written.
  bool is_disk_awaited() const {
    return !waiting_scans_.empty() || large_work_.any_urgent(self_, LargePace::kValueBytesMin);
  }

  /// Live keys of a slot in this node's copy, at most `limit`; `answer` is called later, once.
  using KeysAnswer = std::function<void(std::vector<std::string>&&)>;
  void list_slot_keys(uint16_t partition, uint16_t slot, uint32_t limit, KeysAnswer answer);
  /// Shard::repair() of a partition that is this shard's. `answer` is called once, from within a
  /// step: it must not step the shard.
  using RepairAnswer = std::function<void(const RepairReport&)>;
  void repair(uint16_t partition, RepairAnswer answer);
  /// `done` is called once the engine has all that was stored before, from within a delivery: it
  /// must not step the shard.
  void after_writes(std::function<void()> done);
  /// Live keys in this node's copies of those of `partitions` that are this shard's.
  uint64_t count_live_keys(DatabaseId database, const std::vector<uint16_t>& partitions);
  /// Those of `actors` that are this shard's copies now.
  std::vector<ActorId> own_actors(const std::vector<ActorId>& actors);

  /// As the shard's document has them.
  const KeyPartitions& partitions() const { return messages_.partitions(); }
  uint64_t dropped_messages() const { return dropped_messages_; }

  std::string_view encode(const KeyRef& key, const State& state) override;
  [[nodiscard]] bool decode(const KeyRef& key, std::string_view record, State* state) override;
  [[nodiscard]] LoadStatus try_load(const KeyRef& key, State* state) override;
  void load(const KeyRef& key, StoreToken token) override;
  [[nodiscard]] StoreStatus store(const KeyRef& key, std::string_view record, Durability durability,
                                  StoreToken token) override;
  [[nodiscard]] StoreStatus store_state(const KeyRef& key, const State& state,
                                        Durability durability, StoreToken token) override;
  [[nodiscard]] StoreStatus amend(const KeyRef& key, const CollectionChange& change,
                                  Durability durability, StoreToken token) override;
  [[nodiscard]] bool is_storing(const KeyRef& key) override;
  void read_range(const FetchRange& range, StoreToken token) override;
  void quarantine(const KeyRef& key) override;
  void send(NodeId to, const Message& message) override;
  void post(StepMail mail) override { outlet_.deliver_step(std::move(mail)); }
  uint64_t moved_us(MessageId id) const override { return outlet_.moved_us(id); }
  StoreStatus store_collection(const KeyRef& key, const LargeKeys::Shared& all,
                               Durability durability, StoreToken token) override {
    return note_large_store(key, store_.store_collection(key, all, durability, token), token,
                            all->memory_bytes());
  }
  bool keeps_collections() const override { return store_.keeps_collections(); }
  void note_moved(uint64_t key_hash) override { outlet_.key_moves(key_hash); }
  [[nodiscard]] bool has_room_for(size_t bytes) override;
  [[nodiscard]] bool is_slow_to_encode(const KeyRef& key, const State& state) override;
  [[nodiscard]] bool runs_aside() const override { return true; }
  void run_aside(Aside&& work) override;
  void take_up_made(uint64_t key_hash, const Value& record) override {
    large_records_.add(CheckedRecord{key_hash, record});
  }
  void reply(ClientToken token, Outcome&& outcome) override;
  void reply_scan(ClientToken token, ScanPage&& page) override;
  void wake(MessageId wait) override;
  std::unique_ptr<Procedure> make_procedure(const Operation& operation) override {
    return outlet_.make_procedure(operation);
  }
  void reply_repair(RepairToken token, const RepairReport& report) override;
  void document_wanted(NodeId holder) override;
  void copies_changed() override;
  [[nodiscard]] bool resolve(std::string_view resolver, const KeyRef& key,
                             std::span<const std::string_view> values,
                             std::string* resolved) override;
  uint64_t random() override;

 private:
  struct PeerOutput {
    NodeId node = 0;
    FrameBuilder builder;
  };

  struct SlotListing {
    FetchRange next;  // after_key views after_key below
    std::string after_key;
    uint32_t limit = 0;
    std::vector<std::string> keys;
    KeysAnswer answer;
  };

  void receive_ahead(NodeId from, Now now);
  bool is_held(uint32_t partition);
  [[nodiscard]] bool go_to_next_layer(SlotListing& listing);
  void list_page(StoreToken token, bool ok, std::span<const RangeEntry> entries, bool done);
  FrameBuilder& builder_for(NodeId to);
  FrameBuilder& first_builder_for(NodeId to);
  void end_large_work(NodeId to, const Message& answer);
  StoreStatus store_large(const KeyRef& key, std::string_view record, Durability durability,
                          StoreToken token);
  void finish_frame(PeerOutput& output);
  void note_large(NodeId from, const Message& message);
  StoreStatus note_large_store(const KeyRef& key, StoreStatus status, StoreToken token,
                               size_t bytes);
  void send_gathered(NodeId to);
  void send_large(NodeId to, const Message& message);

  void lost(const KeyRef& key, bool was_promised, const State& lost, const State* shown) override;
  void stored(StoreToken token, bool ok) override;
  void loaded(StoreToken token, LoadStatus status, const State& state) override;
  bool loaded_in_memory(StoreToken token, const KeyRef& key) override {
    return shard_.loaded_in_memory(token, key, outlet_.now());
  }
  void loads_huge(uint64_t key_hash, uint64_t elements) override;
  bool loaded_collection(const KeyRef& key, const LargeKeys::Shared& all) override {
    return shard_.keep_large(key, all);
  }
  void range_read(StoreToken token, bool ok, std::span<const RangeEntry> entries,
                  bool done) override;
  void storage_changed(StorageTrouble trouble, std::string_view text) override;
  void engine_damaged(std::string_view text) override { outlet_.engine_damaged(text); }

  const NodeId self_;
  StateStore& store_;
  const plugins::ResolverRegistry& resolvers_;
  ShardOutlet& outlet_;
  FrameOrigin origin_;
  MessageReader messages_{1};
  MessagesAhead ahead_;              // of the frame being read
  std::vector<PeerOutput> outputs_;  // few peers: a scan beats a hash
  std::string record_;
  std::string change_;
  LargeRecords& large_records_;  // the store's
  uint64_t large_key_hash_ = 0;  // of the last large record encoded in this turn
  LargeWork large_work_;
  std::vector<StoreToken> waiting_scans_;
  uint64_t dropped_messages_ = 0;
  std::map<StoreToken, SlotListing> listings_;
  std::map<StoreToken, std::function<void()>> barriers_;
  StoreToken last_listing_ = 0;
  std::map<RepairToken, RepairAnswer> repairs_;
  RepairToken last_repair_ = 0;
  Shard shard_;
};

}  // namespace kindred
