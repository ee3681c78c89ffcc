#include "server/worker/shard/shard_driver.h"

#include <algorithm>
#include <utility>

#include "protocol/peer/message_bytes.h"
#include "protocol/record/record.h"
#include "protocol/record/state_bytes.h"
#include "replication/atomic/progress_ids.h"
#include "replication/ports/large_ports.h"
#include "server/io/random_number.h"
#include "server/storage/paged/page_batches.h"

namespace kindred::worker {

namespace {

/// Frames below this size are sent quickly enough that their keys need no progress reports.
constexpr size_t kReportedFrameBytes = size_t{4} << 20;

/// Returns whether a message may need a large frame. The most common kinds take a fast path.
bool may_be_large(const Message& message) {
  if (const auto* write = std::get_if<Replicate>(&message); write != nullptr) {
    return write->record.size() > peer::kPartBytes;
  }
  if (const auto* reply = std::get_if<FetchReply>(&message); reply != nullptr) {
    return reply->record.size() > peer::kPartBytes;
  }
  return !std::holds_alternative<ReplicateAck>(message) &&
         !std::holds_alternative<Fetch>(message) &&
         peer::message_bytes_max(message) > peer::kPartBytes;
}

}  // namespace

ShardDriver::ShardDriver(const core::ShardConfig& config, const WorkerState& worker,
                         storage::StateStore& store, const plugins::ResolverRegistry& resolvers,
                         ShardRequests& requests, ShardOutlet& outlet)
    : worker_(worker),
      self_(worker.view->self),
      store_(store),
      resolvers_(resolvers),
      requests_(requests),
      outlet_(outlet),
      large_records_(store.large_records()),
      shard_(config, self_, *this, this) {}

void ShardDriver::set_cluster(const std::shared_ptr<const membership::ClusterConfig>& cluster,
                              core::ReplicaState initial_replica_state) {
  origin_ = {cluster->cluster_id, cluster->generation};
  messages_.set_partitions(cluster->partitions());
  store_.set_partitions(cluster->partitions());
  shard_.set_cluster(cluster, initial_replica_state, worker_.now);
}

// Handling messages one by one would incur a cache miss per key, so single-key messages are batched
// and their keys are prefetched together.
void ShardDriver::receive_frame(NodeId from, const peer::Frame& frame) {
  const Now now = worker_.now;
  const bool is_large = frame.payload.size() > peer::kPartBytes;
  messages_.start(frame);
  while (const Message* message = messages_.next()) {
    if (shed_if_behind(from, *message)) {
      continue;
    }
    if (is_large) [[unlikely]] {
      note_large(from, *message);
    }
    if (prefetch_batch_.take(*message)) {
      if (prefetch_batch_.is_full()) {
        receive_prefetched(from, now);
      }
      continue;
    }
    if (!prefetch_batch_.messages().empty()) {
      receive_prefetched(from, now);
    }
    shard_.receive(from, *message, now);
  }
  receive_prefetched(from, now);
}

void ShardDriver::prefetch(std::span<const KeyRef> keys) {
  if (keys.size() > 1) {
    shard_.prefetch(keys);
    store_.prefetch(keys);
  }
}

void ShardDriver::receive_prefetched(NodeId from, Now now) {
  prefetch(prefetch_batch_.keys());
  for (const Message& message : prefetch_batch_.messages()) {
    shard_.receive(from, message, now);
  }
  prefetch_batch_.clear();
}

/// Refuses a write and returns true if the storage queue is full. A quorum does not wait for its
/// slowest replica, so nothing else limits that replica's queue. On kBehind, the sender repeats the
/// write while its quorum needs it, and otherwise stores a hint.
bool ShardDriver::shed_if_behind(NodeId from, const Message& message) {
  const auto* write = std::get_if<Replicate>(&message);
  if (write == nullptr ||
      !(write->key.hint_for == 0 ? store_.replica_queue() : store_.queue()).is_full()) [[likely]] {
    return false;
  }
  if (core::TableId::kind_of(write->id) == core::IdKind::kExchangedKey) {
    return false;  // A repair waits for its writes, so it slows down by itself.
  }
  const NodeId sender = shard_.pass_on(from, message, worker_.now);
  if (write->id != 0) {
    send(sender, ReplicateAck{.id = write->id, .status = AckStatus::kBehind});
  }
  worker_.shared.shed_writes.fetch_add(1, std::memory_order_relaxed);
  return true;
}

void ShardDriver::receive(NodeId from, const Message& message) {
  if (shed_if_behind(from, message)) {
    return;
  }
  note_large(from, message);
  shard_.receive(from, message, worker_.now);
}

// Frames are sent before the storage batch is submitted. Submitting wakes the storage thread, which
// could preempt this thread and delay the frames.
void ShardDriver::flush() {
  for (PeerOutput& output : outputs_) {
    finish_frame(output);
  }
  store_.flush();
  large_key_hash_ = 0;
}

void ShardDriver::finish_frame(PeerOutput& output) {
  if (output.builder.message_count() > 0) {
    outlet_.deliver_frame(output.node, output.builder.finish(origin_));
    output.builder.clear();
  }
}

peer::FrameBuilder& ShardDriver::builder_for(NodeId to) {
  for (PeerOutput& output : outputs_) {
    if (output.node == to) {
      return output.builder;
    }
  }
  outputs_.emplace_back().node = to;
  return outputs_.back().builder;
}

std::string_view ShardDriver::encode(const KeyRef& key, const State& state) {
  if (record::has_large_value(state)) [[unlikely]] {
    large_key_hash_ = key.hash;
    return large_records_.encode(key, state);
  }
  return record::encode_record_in(key, state, &record_);
}

bool ShardDriver::decode_stored(const KeyRef& key, std::string_view record, State* state) {
  return record.size() < kLargeValueBytes ? record::decode_record(key, record, state)
                                          : large_records_.decode(key, record, state);
}

bool ShardDriver::decode_concurrently(const KeyRef& key, std::string_view record, State* state) {
  return record::decode_record(key, record, state) &&
         std::ranges::count(state->siblings, kTypeHead, &Sibling::type) == 0;
}

StoreStatus ShardDriver::store(const KeyRef& key, std::string_view record, Durability durability,
                               StoreToken token) {
  return record.size() <= peer::kPartBytes ? store_.store(key, record, durability, token)
                                           : store_large(key, record, durability, token);
}

StoreStatus ShardDriver::store_state(const KeyRef& key, const State& state, Durability durability,
                                     StoreToken token) {
  const size_t bytes = record::state_bytes_max(state);
  if (bytes <= kLargeRecordBytes || !record::has_large_value(state) ||
      !large_records_.find(key, state).empty() ||
      (key.hint_for == 0 && !is_slow_to_encode(key, state))) {
    return store(key, encode(key, state), durability, token);
  }
  if (!has_space_for(bytes)) {
    return StoreStatus::kFailed;
  }
  return note_large_store(key, store_.store_unencoded(key, state, durability, token), token, bytes);
}

StoreStatus ShardDriver::store_paged(const KeyRef& key, const State& head, pages::PageWrites writes,
                                     Durability durability, StoreToken token) {
  const size_t bytes = storage::page_bytes(writes);
  const bool is_large = bytes > peer::kPartBytes;
  if (is_large && !has_space_for(bytes)) {
    return StoreStatus::kFailed;
  }
  const StoreStatus status = store_.store_paged(key, record::encode_record_in(key, head, &head_),
                                                std::move(writes), durability, token);
  return is_large ? note_large_store(key, status, token, bytes) : status;
}

void ShardDriver::read_range(const FetchRange& range, StoreToken token) {
  if (core::TableId::kind_of(range.id) == core::IdKind::kScan && !large_work_.empty()) {
    // The scan has to wait for the pending large writes. Remember it, so that those writes are not
    // throttled meanwhile.
    waiting_scans_.push_back(token);
  }
  store_.read_range(range, token);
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
  send_buffered(to);  // The frame is full, so send it and start a new one.
  // A message that cannot be encoded is dropped, and its sender times out.
  static_cast<void>(builder_for(to).append(message));
}

void ShardDriver::share_frame(NodeId to, const peer::Frame& frame) {
  if (!builder_for(to).append_encoded(frame.payload, frame.header.message_count)) {
    send_buffered(to);
    static_cast<void>(builder_for(to).append_encoded(frame.payload, frame.header.message_count));
  }
}

void ShardDriver::send_buffered(NodeId to) {
  for (PeerOutput& output : outputs_) {
    if (output.node == to) {
      finish_frame(output);
    }
  }
}

void ShardDriver::repair(uint16_t partition, RepairAnswer answer) {
  repairs_.emplace(++last_repair_, std::move(answer));
  shard_.scrub_and_repair(partition, last_repair_, worker_.now);
}

bool ShardDriver::verify_file(
    const FileCursor& cursor,
    const std::function<void(bool ok, const FileCursor& next, Now now)>& then) {
  const auto next = std::make_shared<FileCursor>(cursor);
  const auto status = std::make_shared<plugins::Status>();
  run_page_work([&store = store_, next, status] { *status = store.verify_file(next.get()); },
                [this, next, status, then](Now now) {
                  if (status->code == plugins::StatusCode::kCorruption) {
                    engine_damaged(status->text());
                  }
                  then(status->ok(), *next, now);
                });
  return true;
}

void ShardDriver::reply_repair(RepairToken token, const RepairReport& report) {
  const auto answer = repairs_.extract(token);
  if (!answer.empty()) {
    answer.mapped()(report);
  }
}

bool ShardDriver::resolve(std::string_view resolver, const KeyRef& key,
                          std::span<const std::string_view> values, std::string* resolved) {
  const plugins::Resolver* found = resolvers_.find(resolver);
  return found != nullptr && found->resolve(key_name(key.key), values, resolved).ok();
}

uint64_t ShardDriver::random() {
  return io::random_number();
}

void ShardDriver::stored(StoreToken token, bool ok) {
  if (!large_work_.empty()) {
    large_work_.end(self_, token);
  }
  shard_.stored(token, ok, worker_.now);
}

void ShardDriver::range_read(StoreToken token, bool ok, std::span<const RangeEntry> entries,
                             bool done) {
  std::erase(waiting_scans_, token);
  if (LocalScans::owns(token)) {
    scans_.range_read(token, ok, entries, done);
  } else {
    shard_.range_read(token, ok, entries, done, worker_.now);
  }
}

void ShardDriver::storage_changed(StorageFault storage_fault, std::string_view text) {
  shard_.set_storage(storage_fault);
  outlet_.storage_changed(storage_fault, text);
}

// The shard reports background work for as long as it runs. If the disk hangs, that would keep
// requests from timing out and leaders from handing over their partitions.
void ShardDriver::note_progress(uint64_t key_hash) {
  const std::chrono::milliseconds timeout(worker_.config->request_timeout_ms);
  if (!store_.page_reader().has_waited(timeout)) {
    worker_.node.peers.note_key_progress(key_hash);
  }
}

// Large records (docs/design/runtime.md).

void ShardDriver::receive_large(NodeId from, const peer::Frame& frame,
                                const boost::intrusive_ptr<ByteBlock>& assembled) {
  if (frame.header.message_count != 1) {
    return receive_frame(from, frame);
  }
  messages_.start(frame);
  const Message* message = messages_.next();
  if (message == nullptr) {
    return;
  }
  if (const auto* forwarded = std::get_if<Forward>(message); forwarded != nullptr) {
    // To avoid copying the large value, its storage record is built in place, by writing a header
    // just before the value. That overwrites the key in the frame, so copy the key first.
    Operation operation = *forwarded->operation;
    const std::string key(operation.key.key);
    operation.key.key = key;
    operation.value = Value::with_room(assembled, operation.value.bytes());
    Forward request = *forwarded;
    request.operation = &operation;
    receive(from, request);
  } else if (const auto* result = std::get_if<ForwardReply>(message); result && result->outcome) {
    Outcome outcome = *result->outcome;
    record::share_strings(&outcome.state);
    ForwardReply reply = *result;
    reply.outcome = &outcome;
    receive(from, reply);
  } else {
    receive(from, *message);
  }
  messages_.release();
}

StoreStatus ShardDriver::store_large(const KeyRef& key, std::string_view record,
                                     Durability durability, StoreToken token) {
  if (!has_space_for(record.size())) {
    return StoreStatus::kFailed;
  }
  return note_large_store(key, store_.store_owned(key, Value::kept(record), durability, token),
                          token, record.size());
}

StoreStatus ShardDriver::note_large_store(const KeyRef& key, StoreStatus status, StoreToken token,
                                          size_t bytes) {
  if (status == StoreStatus::kPending) {
    worker_.shared.transfers.record(token, io::Loop::mono_us());
    large_work_.begin(
        self_, token, bytes, worker_.now.mono_us,
        key.hint_for == kLogRecords ? atomic::log_progress_id(key.partition) : key.hash);
  }
  return status;
}

/// If the message asks this node to store or coordinate a large value, starts sending progress
/// reports to the sender so that its request does not time out.
void ShardDriver::note_large(NodeId from, const Message& message) {
  const auto begin = [&](MessageId id, size_t bytes) {
    if (bytes > peer::kPartBytes && id != 0) {
      const NodeId origin = relayed_for(message);
      large_work_.begin(origin != 0 ? origin : from, id, bytes, worker_.now.mono_us);
    }
  };
  if (const auto* write = std::get_if<Replicate>(&message)) {
    begin(write->id, write->record.size());
  } else if (const auto* request = std::get_if<Forward>(&message); request && request->operation) {
    begin(request->id, request->operation->value.size());
  }
}

void ShardDriver::end_large_work(NodeId to, const Message& answer) {
  if (const auto* ack = std::get_if<ReplicateAck>(&answer); ack != nullptr) {
    large_work_.end(to, ack->id);
  } else if (const auto* reply = std::get_if<ForwardReply>(&answer); reply != nullptr) {
    large_work_.end(to, reply->id);
  }
}

void ShardDriver::send_large(NodeId to, const Message& message) {
  const auto* write = std::get_if<Replicate>(&message);
  const bool fits = write != nullptr
                        ? write->record.size() <= kRecordBytesMax
                        : peer::message_bytes_max(message) <= peer::kFramePayloadBytesMax;
  if (!fits || !peer::can_be_sent(message)) {
    return;  // Drop the message. Its sender times out.
  }
  if (write != nullptr) {
    worker_.shared.transfers.record(write->id, io::Loop::mono_us());
  } else {
    send_buffered(to);
  }
  peer::LargeFrame frame = peer::large_frame_of(message, origin_);
  frame.is_relayed = relayed_for(message) != 0;
  if (frame.size() >= kReportedFrameBytes) {
    frame.key_hash = write != nullptr ? write->key.hash : large_key_hash_;
  }
  if (const auto* leader = std::get_if<LeaderMessage>(&message);
      leader != nullptr && frame.size() > peer::kPartBytes) {
    worker_.shared.transfers.record(leader->id, io::Loop::mono_us());
    if (frame.size() >= kReportedFrameBytes) {
      frame.key_hash = atomic::log_progress_id(partitions().first_layer(leader->partition));
    }
  }
  worker_.node.peers.note_key_progress(frame.key_hash);
  if (frame.size() <= peer::kPartBytes) {
    // The frame turned out to be small, so send it in order with the other small frames.
    peer::FrameHeader header;
    static_cast<void>(peer::read_frame_header(frame.begin, peer::kFramePayloadBytesMax, &header));
    peer::seal_frame(header, frame.begin.data());
    return outlet_.deliver_frame(to, frame.begin);
  }
  outlet_.deliver_large(to, std::move(frame));
}

bool ShardDriver::is_slow_to_encode(const KeyRef& key, const State& state) {
  return record::state_bytes_max(state) >= kBackgroundBytesMin &&
         !record::can_encode_in_place(state) && large_records_.find(key, state).empty();
}

bool ShardDriver::has_space_for(size_t bytes) {
  return bytes + large_work_.bytes_for(self_) <= outlet_.spare_disk_bytes();
}

void ShardDriver::run_in_background(BackgroundComputation&& work) {
  const uint64_t key_hash = work.key_hash;
  large_work_.begin(LargeRequests::kAnyNode, key_hash, work.bytes, worker_.now.mono_us, key_hash);
  worker_.node.peers.note_key_progress(key_hash);
  outlet_.run_in_background(
      [compute = std::move(work.compute)] {
        compute([](uint64_t hash, const State& state) {
          KeyRef key;
          key.hash = hash;
          return record::encode_large_record(key, state);
        });
      },
      [this, key_hash, done = std::move(work.then)] {
        large_work_.end(LargeRequests::kAnyNode, key_hash);
        worker_.node.peers.note_key_progress(key_hash);
        large_key_hash_ = key_hash;
        done(worker_.now);
      });
}

}  // namespace kindred::worker
