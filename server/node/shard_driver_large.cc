// What a shard's driver does about large records (docs/design/large-values.md).
#include <memory>
#include <utility>

#include "protocol/peer/message_bytes.h"
#include "protocol/record/record.h"
#include "server/node/shard_driver.h"

namespace kindred {

namespace {

/// A shorter frame has left before anybody wonders what became of its key.
constexpr size_t kToldFrameBytes = size_t{4} << 20;

/// Within one turn, where the same bytes lie at the same place.
bool is_same(const Replicate& a, const Replicate& b) {
  return a.id == b.id && a.epoch == b.epoch && a.rounds == b.rounds && a.key.key == b.key.key &&
         a.key.hint_for == b.key.hint_for && a.record.data() == b.record.data() &&
         a.record.size() == b.record.size() && a.durability == b.durability &&
         a.is_repair == b.is_repair;
}

}  // namespace

bool ShardDriver::receive_large(NodeId from, const Frame& frame,
                                const boost::intrusive_ptr<ByteBlock>& assembled) {
  large_records_.add(Value::shared(assembled, frame.payload));
  if (frame.header.message_count != 1) {
    return receive_frame(from, frame);
  }
  messages_.start(frame);
  const Message* message = messages_.next();
  if (message == nullptr) {
    return !messages_.failed();
  }
  if (const auto* passed = std::get_if<PassOn>(message); passed != nullptr) {
    // The head of the value's record takes the place of all before the value, the key too.
    Operation operation = *passed->operation;
    const std::string key(operation.key.key);
    operation.key.key = key;
    operation.value = Value::with_room(assembled, operation.value.bytes());
    PassOn request = *passed;
    request.operation = &operation;
    receive(from, request);
  } else if (const auto* told = std::get_if<PassOnReply>(message); told && told->outcome) {
    Outcome outcome = *told->outcome;
    large_records_.share_strings(&outcome.state);
    PassOnReply reply = *told;
    reply.outcome = &outcome;
    receive(from, reply);
  } else {
    receive(from, *message);
  }
  return true;
}

Value ShardDriver::share(std::string_view bytes) {
  return large_records_.share(bytes);
}

void ShardDriver::take_up(const Value& kept) {
  if (kept.size() >= kLargeValueBytes) {
    large_records_.add(kept);
  }
}

[[gnu::noinline]] StoreStatus ShardDriver::store_large(const KeyRef& key, std::string_view record,
                                                       Durability durability, StoreToken token) {
  if (!has_room_for(record.size())) {
    return StoreStatus::kFailed;
  }
  return note_large_store(key, store_.store_owned(key, share(record), durability, token), token,
                          record.size());
}

StoreStatus ShardDriver::note_large_store(const KeyRef& key, StoreStatus status, StoreToken token,
                                          size_t bytes) {
  if (status == StoreStatus::kPending) {
    outlet_.note_moved(token);
    large_work_.begin(self_, token, bytes, outlet_.now().mono_us, key.hash);
  }
  return status;
}

/// What this node now stores, or coordinates, for a peer.
void ShardDriver::note_large(NodeId from, const Message& message) {
  if (const auto* write = std::get_if<Replicate>(&message); write != nullptr) {
    if (write->record.size() > kPartBytes && write->id != 0) {
      large_work_.begin(from, write->id, write->record.size(), outlet_.now().mono_us);
    }
  } else if (const auto* request = std::get_if<PassOn>(&message); request != nullptr) {
    if (request->operation != nullptr && request->operation->value.size() > kPartBytes) {
      large_work_.begin(from, request->id, request->operation->value.size(), outlet_.now().mono_us);
    }
  }
}

[[gnu::noinline]] void ShardDriver::end_large_work(NodeId to, const Message& answer) {
  if (const auto* ack = std::get_if<ReplicateAck>(&answer); ack != nullptr) {
    large_work_.end(to, ack->id);
  } else if (const auto* reply = std::get_if<PassOnReply>(&answer);
             reply != nullptr && reply->status != PassOnStatus::kQueued) {
    large_work_.end(to, reply->id);
  }
}

/// False where it has no large load that could be sent as it lies.
[[gnu::noinline]] bool ShardDriver::send_large(NodeId to, const Message& message) {
  Value load = load_of(message);
  if (load.size() <= kPartBytes) {
    return false;
  }
  const auto* write = std::get_if<Replicate>(&message);
  const bool fits = write != nullptr ? load.size() <= kRecordBytesMax
                                     : message_bytes_max(message) <= kFramePayloadBytesMax;
  if (!fits || !can_be_sent(message)) {
    ++dropped_messages_;
    return true;
  }
  const auto make_frame = [&] {
    return large_frame_of(message, load.is_owned() ? load : share(load.bytes()), origin_);
  };
  if (write == nullptr) {
    send_gathered(to);
    deliver_large(to, make_frame());
    return true;
  }
  // All peers that a write goes to share one frame.
  if (last_frame_.owner == nullptr || !is_same(*write, last_write_)) {
    last_frame_ = make_frame();
    last_write_ = *write;
  }
  outlet_.note_moved(write->id);
  deliver_large(to, last_frame_);
  return true;
}

void ShardDriver::deliver_large(NodeId to, LargeFrame frame) {
  frame.key_hash = frame.size() >= kToldFrameBytes ? large_key_hash_ : 0;
  outlet_.key_moves(frame.key_hash);
  outlet_.deliver_large(to, std::move(frame));
}

bool ShardDriver::has_room_for(size_t bytes) {
  return bytes + large_work_.bytes_for(self_) <= outlet_.spare_disk_bytes();
}

void ShardDriver::run_aside(Aside&& work) {
  const auto record = std::make_shared<Value>();
  const uint64_t key_hash = work.key_hash;
  large_work_.begin(LargeWork::kAnybody, key_hash, work.bytes, outlet_.now().mono_us, key_hash);
  outlet_.key_moves(key_hash);
  outlet_.run_aside(
      [record, key_hash, compute = std::move(work.compute)] {
        KeyRef key;
        key.hash = key_hash;
        if (const State state = compute(); !state.never_written()) {
          *record = encode_large_record(key, state);
        }
      },
      [this, record, key_hash, then = std::move(work.then)] {
        large_work_.end(LargeWork::kAnybody, key_hash);
        outlet_.key_moves(key_hash);
        then(std::move(*record), outlet_.now());
      });
}

}  // namespace kindred
