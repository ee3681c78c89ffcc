#include "server/node/shard_driver.h"

#include <algorithm>
#include <utility>

#include "protocol/peer/message_bytes.h"
#include "protocol/record/collection_record.h"
#include "protocol/record/record.h"
#include "protocol/record/state_bytes.h"
#include "server/node/random_number.h"
#include "server/storage/large_writes.h"

namespace kindred {

namespace {

// The prefix of the driver's own storage tokens. It cannot clash with shard tokens, whose top byte
// is a shard index below 64.
constexpr StoreToken kListingTokens = StoreToken{0xff} << 56;
constexpr uint32_t kListingEntries = 256;
constexpr uint32_t kListingBytes = 1 << 20;

/// Returns whether a message may need a large frame. The most common kinds take a fast path.
bool may_be_large(const Message& message) {
  if (const auto* write = std::get_if<Replicate>(&message); write != nullptr) {
    return write->record.size() > kPartBytes;
  }
  if (const auto* reply = std::get_if<FetchReply>(&message); reply != nullptr) {
    return reply->record.size() > kPartBytes;
  }
  return !std::holds_alternative<ReplicateAck>(message) &&
         !std::holds_alternative<Fetch>(message) && message_bytes_max(message) > kPartBytes;
}

}  // namespace

ShardDriver::ShardDriver(const ShardConfig& config, NodeId self, StateStore& store,
                         const plugins::ResolverRegistry& resolvers, ShardOutlet& outlet)
    : self_(self),
      store_(store),
      resolvers_(resolvers),
      outlet_(outlet),
      large_records_(store.large_records()),
      shard_(config, self, *this, this) {}

ShardDriver::~ShardDriver() = default;

void ShardDriver::set_cluster(const std::shared_ptr<const ClusterConfig>& cluster,
                              ReplicaState initial_replica_state) {
  origin_ = {cluster->cluster_id, cluster->generation};
  messages_.set_partitions(cluster->partitions());
  store_.set_partitions(cluster->partitions());
  shard_.set_cluster(cluster, initial_replica_state, outlet_.now());
}

// Handling messages one by one would incur a cache miss per key, so single-key messages are batched
// and their keys are prefetched together.
bool ShardDriver::receive_frame(NodeId from, const Frame& frame) {
  const Now now = outlet_.now();
  const bool is_large = frame.payload.size() > kPartBytes;
  messages_.start(frame);
  while (const Message* message = messages_.next()) {
    if (is_large) [[unlikely]] {
      note_large(from, *message);
    }
    if (ahead_.take(*message)) {
      if (ahead_.is_full()) {
        receive_prefetched(from, now);
      }
      continue;
    }
    if (!ahead_.messages().empty()) {
      receive_prefetched(from, now);
    }
    shard_.receive(from, *message, now);
  }
  receive_prefetched(from, now);
  return !messages_.failed();
}

void ShardDriver::receive_prefetched(NodeId from, Now now) {
  if (ahead_.keys().size() > 1) {
    shard_.prefetch(ahead_.keys());
    store_.prefetch(ahead_.keys());
  }
  for (const Message& message : ahead_.messages()) {
    shard_.receive(from, message, now);
  }
  ahead_.clear();
}

void ShardDriver::receive(NodeId from, const Message& message) {
  note_large(from, message);
  shard_.receive(from, message, outlet_.now());
}

bool ShardDriver::deliver_storage() {
  return store_.deliver(*this);
}

// Frames are sent before the storage batch is submitted. Submitting wakes the storage thread, which
// could preempt this thread and delay the frames.
void ShardDriver::flush() {
  for (PeerOutput& output : outputs_) {
    if (output.builder.message_count() > 0) {
      finish_frame(output);
    }
  }
  store_.flush();
  large_key_hash_ = 0;
}

void ShardDriver::finish_frame(PeerOutput& output) {
  outlet_.deliver_frame(output.node, output.builder.finish(origin_));
  output.builder.clear();
}

FrameBuilder& ShardDriver::builder_for(NodeId to) {
  for (PeerOutput& output : outputs_) {
    if (output.node == to) {
      return output.builder;
    }
  }
  return first_builder_for(to);
}

FrameBuilder& ShardDriver::first_builder_for(NodeId to) {
  outputs_.emplace_back();
  outputs_.back().node = to;
  return outputs_.back().builder;
}

std::string_view ShardDriver::encode(const KeyRef& key, const State& state) {
  if (has_large_value(state)) [[unlikely]] {
    large_key_hash_ = key.hash;
    return large_records_.encode(key, state);
  }
  return encode_record_in(key, state, &record_);
}

bool ShardDriver::decode(const KeyRef& key, std::string_view record, State* state) {
  return record.size() < kLargeValueBytes ? decode_record(key, record, state)
                                          : large_records_.decode(key, record, state);
}

LoadStatus ShardDriver::try_load(const KeyRef& key, State* state) {
  return store_.try_load(key, state);
}

void ShardDriver::load(const KeyRef& key, StoreToken token) {
  store_.load(key, token);
}

StoreStatus ShardDriver::store(const KeyRef& key, std::string_view record, Durability durability,
                               StoreToken token) {
  return record.size() <= kPartBytes ? store_.store(key, record, durability, token)
                                     : store_large(key, record, durability, token);
}

StoreStatus ShardDriver::store_state(const KeyRef& key, const State& state, Durability durability,
                                     StoreToken token) {
  const size_t bytes = state_bytes_max(state);
  if (bytes <= kLargeRecordBytes || !has_large_value(state) ||
      !large_records_.find(key, state).empty() ||
      (key.hint_for == 0 && !is_slow_to_encode(key, state))) {
    return store(key, encode(key, state), durability, token);
  }
  if (!has_room_for(bytes)) {
    return StoreStatus::kFailed;
  }
  return note_large_store(key, store_.store_unencoded(key, state, durability, token), token, bytes);
}

StoreStatus ShardDriver::amend(const KeyRef& key, const CollectionChange& change,
                               Durability durability, StoreToken token) {
  encode_collection_change(key, change, &change_);
  const size_t size = change_.size();
  const StoreStatus status = store_.amend(key, change_, durability, token);
  if (size <= kPartBytes) {
    return status;
  }
  std::string().swap(change_);
  return note_large_store(key, status, token, size);
}

bool ShardDriver::is_storing(const KeyRef& key) {
  return store_.is_storing(key);
}

void ShardDriver::read_range(const FetchRange& range, StoreToken token) {
  if (TableId::kind_of(range.id) == IdKind::kScan && !large_work_.empty()) {
    // The scan has to wait for the pending large writes. Remember it, so that those writes are not
    // throttled meanwhile.
    waiting_scans_.push_back(token);
  }
  store_.read_range(range, token);
}

void ShardDriver::quarantine(const KeyRef& key) {
  store_.quarantine(key);
}

void ShardDriver::send(NodeId to, const Message& message) {
  if (!large_work_.empty()) [[unlikely]] {
    end_large_work(to, message);
  }
  if (may_be_large(message)) [[unlikely]] {
    return send_large(to, message);
  }
  if (builder_for(to).append(message)) {
    return;
  }
  send_gathered(to);  // The frame is full, so send it and start a new one.
  if (!builder_for(to).append(message)) {
    ++dropped_messages_;
  }
}

void ShardDriver::send_gathered(NodeId to) {
  for (PeerOutput& output : outputs_) {
    if (output.node == to && output.builder.message_count() > 0) {
      finish_frame(output);
    }
  }
}

void ShardDriver::reply(ClientToken token, Outcome&& outcome) {
  outlet_.deliver_outcome(token, std::move(outcome));
}

void ShardDriver::reply_scan(ClientToken token, ScanPage&& page) {
  outlet_.deliver_page(token, std::move(page));
}

void ShardDriver::wake(MessageId wait) {
  outlet_.deliver_wake(wait);
}

void ShardDriver::repair(uint16_t partition, RepairAnswer answer) {
  repairs_.emplace(++last_repair_, std::move(answer));
  shard_.repair(partition, last_repair_, outlet_.now());
}

void ShardDriver::reply_repair(RepairToken token, const RepairReport& report) {
  const auto answer = repairs_.extract(token);
  if (!answer.empty()) {
    answer.mapped()(report);
  }
}

void ShardDriver::request_cluster_config(NodeId holder) {
  outlet_.fetch_config_from(holder);
}

void ShardDriver::replicas_changed() {
  outlet_.replicas_changed();
}

bool ShardDriver::resolve(std::string_view resolver, const KeyRef& key,
                          std::span<const std::string_view> values, std::string* resolved) {
  const plugins::Resolver* found = resolvers_.find(resolver);
  return found != nullptr && found->resolve(key_name(key.key), values, resolved).ok();
}

uint64_t ShardDriver::random() {
  return random_number();
}

void ShardDriver::lost(const KeyRef& key, bool was_promised, const State& lost,
                       const State* shown) {
  shard_.lost(key, was_promised, lost, shown, outlet_.now());
}

void ShardDriver::stored(StoreToken token, bool ok) {
  if (!large_work_.empty()) {
    large_work_.end(self_, token);
  }
  shard_.stored(token, ok, outlet_.now());
}

void ShardDriver::loaded(StoreToken token, LoadStatus status, const State& state) {
  shard_.loaded(token, status, state, outlet_.now());
}

void ShardDriver::range_read(StoreToken token, bool ok, std::span<const RangeEntry> entries,
                             bool done) {
  std::erase(waiting_scans_, token);
  if (token >= kListingTokens) {
    list_page(token, ok, entries, done);
  } else {
    shard_.range_read(token, ok, entries, done, outlet_.now());
  }
}

void ShardDriver::storage_changed(StorageFault storage_fault, std::string_view text) {
  shard_.set_storage(storage_fault);
  outlet_.storage_changed(storage_fault, text);
}

void ShardDriver::list_slot_keys(uint16_t partition, uint16_t slot, uint32_t limit,
                                 KeysAnswer answer) {
  const StoreToken token = kListingTokens | ++last_listing_;
  SlotListing& listing = listings_[token];
  listing.next.partition = partition;
  if (!is_held(partition) && !go_to_next_layer(listing)) {
    listings_.erase(token);
    answer({});
    return;
  }
  listing.next.from_slot = slot;
  listing.next.entries_max = kListingEntries;
  listing.next.bytes_max = kListingBytes;
  listing.next.values_wanted = false;
  listing.limit = limit;
  listing.answer = std::move(answer);
  store_.read_range(listing.next, token);
}

bool ShardDriver::is_held(uint32_t partition) {
  return shard_.copies().at(static_cast<uint16_t>(partition)).state != ReplicaState::kNone;
}

/// Moves the listing to the next local partition that covers the same slot, or returns false if
/// there is none. A slot can have several partitions, because each keyspace with its own replica
/// count has a separate set of them, called a layer.
bool ShardDriver::go_to_next_layer(SlotListing& listing) {
  const uint32_t slot_partitions = shard_.cluster().ring.slot_partitions();
  listing.after_key.clear();
  listing.next.from_hash = 0;
  listing.next.after_key = {};
  for (uint32_t p = listing.next.partition + slot_partitions; p < shard_.copies().size();
       p += slot_partitions) {
    listing.next.partition = static_cast<uint16_t>(p);
    if (is_held(p)) {
      return true;
    }
  }
  return false;
}

// A range read waits for all earlier writes, so it serves as a write barrier.
void ShardDriver::after_writes(std::function<void()> done) {
  const StoreToken token = kListingTokens | ++last_listing_;
  barriers_.emplace(token, std::move(done));
  FetchRange range;
  range.last_slot = 0;  // Keep the range minimal, because the result is not used.
  range.last_hash = 0;
  range.entries_max = 1;
  range.bytes_max = 1;
  range.values_wanted = false;
  store_.read_range(range, token);
}

void ShardDriver::list_page(StoreToken token, bool ok, std::span<const RangeEntry> entries,
                            bool done) {
  if (const auto barrier = barriers_.extract(token); !barrier.empty()) {
    return barrier.mapped()();
  }
  const auto found = listings_.find(token);
  if (found == listings_.end()) {
    return;
  }
  SlotListing& listing = found->second;
  const uint64_t now_ms = outlet_.now().cluster_ms;
  bool more = ok && !done && !entries.empty();
  State state;
  for (const RangeEntry& entry : entries) {
    if (entry.key.slot != listing.next.from_slot || listing.keys.size() >= listing.limit) {
      more = false;
      break;
    }
    if (database_of(entry.key.key) == shard_.cluster().database_numbered(0) &&
        decode_record(entry.key, entry.record, &state) && state.has_live_sibling(now_ms)) {
      listing.keys.emplace_back(key_name(entry.key.key));
    }
  }
  if (!more && ok && listing.keys.size() < listing.limit && go_to_next_layer(listing)) {
    store_.read_range(listing.next, token);
    return;
  }
  if (!more) {
    const SlotListing finished = std::move(listing);
    listings_.erase(found);
    finished.answer(std::vector<std::string>(finished.keys));
    return;
  }
  const RangeEntry& last = entries.back();
  listing.after_key.assign(last.key.key);
  listing.next.from_hash = last.key.hash;
  listing.next.after_key = listing.after_key;
  store_.read_range(listing.next, token);
}

std::vector<ActorId> ShardDriver::own_actors(const std::vector<ActorId>& actors) {
  std::vector<ActorId> own;
  const LocalReplicas& copies = shard_.copies();
  for (uint32_t partition = 0; partition < copies.size(); ++partition) {
    const LocalReplica& copy = copies.at(static_cast<uint16_t>(partition));
    if (copy.state != ReplicaState::kNone &&
        std::find(actors.begin(), actors.end(), copy.actor) != actors.end()) {
      own.push_back(copy.actor);
    }
  }
  return own;
}

uint64_t ShardDriver::count_live_keys(DatabaseId database,
                                      const std::vector<uint16_t>& partitions) {
  uint64_t keys = 0;
  for (const uint16_t partition : partitions) {
    if (partition < shard_.copies().size()) {
      keys += shard_.copies().at(partition).count.of(database).live(outlet_.now().cluster_ms);
    }
  }
  return keys;
}

}  // namespace kindred
