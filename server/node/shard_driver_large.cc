// ShardDriver's handling of large records (docs/design/large-values.md).
#include <memory>
#include <utility>

#include "protocol/peer/message_bytes.h"
#include "protocol/record/record.h"
#include "protocol/record/state_bytes.h"
#include "replication/atomic/progress_ids.h"
#include "server/node/shard_driver.h"

namespace kindred {

namespace {

/// Frames below this size are sent quickly enough that their keys need no progress reports.
constexpr size_t kReportedFrameBytes = size_t{4} << 20;

}  // namespace

bool ShardDriver::receive_large(NodeId from, const Frame& frame,
                                const boost::intrusive_ptr<ByteBlock>& assembled) {
  if (frame.header.message_count != 1) {
    return receive_frame(from, frame);
  }
  messages_.start(frame);
  const Message* message = messages_.next();
  if (message == nullptr) {
    return !messages_.failed();
  }
  if (const auto* passed = std::get_if<Forward>(message); passed != nullptr) {
    // To avoid copying the large value, its storage record is built in place, by writing a header
    // just before the value. That overwrites the key in the frame, so copy the key first.
    Operation operation = *passed->operation;
    const std::string key(operation.key.key);
    operation.key.key = key;
    operation.value = Value::with_room(assembled, operation.value.bytes());
    Forward request = *passed;
    request.operation = &operation;
    receive(from, request);
  } else if (const auto* told = std::get_if<ForwardReply>(message); told && told->outcome) {
    Outcome outcome = *told->outcome;
    share_strings(&outcome.state);
    ForwardReply reply = *told;
    reply.outcome = &outcome;
    receive(from, reply);
  } else {
    receive(from, *message);
  }
  messages_.release();
  return true;
}

StoreStatus ShardDriver::store_large(const KeyRef& key, std::string_view record,
                                     Durability durability, StoreToken token) {
  if (!has_room_for(record.size())) {
    return StoreStatus::kFailed;
  }
  return note_large_store(key, store_.store_owned(key, Value::kept(record), durability, token),
                          token, record.size());
}

StoreStatus ShardDriver::note_large_store(const KeyRef& key, StoreStatus status, StoreToken token,
                                          size_t bytes) {
  if (status == StoreStatus::kPending) {
    outlet_.note_progress(token);
    large_work_.begin(self_, token, bytes, outlet_.now().mono_us,
                      key.hint_for == kLogRecords ? log_progress_id(key.partition) : key.hash);
  }
  return status;
}

/// If the message asks this node to store or coordinate a large value, starts sending progress
/// reports to the sender so that its request does not time out.
void ShardDriver::note_large(NodeId from, const Message& message) {
  const auto begin = [&](MessageId id, size_t bytes) {
    if (bytes > kPartBytes && id != 0) {
      large_work_.begin(from, id, bytes, outlet_.now().mono_us);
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
  const bool fits = write != nullptr ? write->record.size() <= kRecordBytesMax
                                     : message_bytes_max(message) <= kFramePayloadBytesMax;
  if (!fits || !can_be_sent(message)) {
    ++dropped_messages_;
    return;
  }
  if (write != nullptr) {
    outlet_.note_progress(write->id);
  } else {
    send_gathered(to);
  }
  LargeFrame frame = large_frame_of(message, origin_);
  frame.key_hash = frame.size() >= kReportedFrameBytes ? large_key_hash_ : 0;
  if (const auto* leader = std::get_if<LeaderMessage>(&message);
      leader != nullptr && frame.size() > kPartBytes) {
    outlet_.note_progress(leader->id);
    if (frame.size() >= kReportedFrameBytes) {
      frame.key_hash = log_progress_id(partitions().first_layer(leader->partition));
    }
  }
  outlet_.note_key_progress(frame.key_hash);
  if (frame.size() <= kPartBytes) {
    // The frame turned out to be small, so send it in order with the other small frames.
    FrameHeader header;
    static_cast<void>(read_frame_header(frame.begin, kFramePayloadBytesMax, &header));
    seal_frame(header, frame.begin.data());
    return outlet_.deliver_frame(to, frame.begin);
  }
  outlet_.deliver_large(to, std::move(frame));
}

bool ShardDriver::is_slow_to_encode(const KeyRef& key, const State& state) {
  return state_bytes_max(state) >= kBackgroundBytesMin && !can_encode_in_place(state) &&
         large_records_.find(key, state).empty();
}

bool ShardDriver::has_room_for(size_t bytes) {
  return bytes + large_work_.bytes_for(self_) <= outlet_.spare_disk_bytes();
}

void ShardDriver::loads_huge(uint64_t key_hash, uint64_t elements) {
  constexpr size_t kBytesLikeAnElement = 64;
  large_work_.begin(LargeWork::kAnybody, key_hash, elements * kBytesLikeAnElement,
                    outlet_.now().mono_us, key_hash);
  outlet_.note_key_progress(key_hash);
  shard_.set_long_load(key_hash, elements != 0, outlet_.now());
}

void ShardDriver::run_in_background(BackgroundComputation&& work) {
  const uint64_t key_hash = work.key_hash;
  large_work_.begin(LargeWork::kAnybody, key_hash, work.bytes, outlet_.now().mono_us, key_hash);
  outlet_.note_key_progress(key_hash);
  outlet_.run_in_background(
      [compute = std::move(work.compute)] {
        compute([](uint64_t hash, const State& state) {
          KeyRef key;
          key.hash = hash;
          return encode_large_record(key, state);
        });
      },
      [this, key_hash, then = std::move(work.then)] {
        large_work_.end(LargeWork::kAnybody, key_hash);
        outlet_.note_key_progress(key_hash);
        large_key_hash_ = key_hash;
        then(outlet_.now());
      });
}

}  // namespace kindred
