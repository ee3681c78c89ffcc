#include "replication/replica/early_deltas.h"

#include <algorithm>

#include "replication/replica/catch_ups.h"

namespace kindred::replica {

namespace {

constexpr size_t kEarlyBytesMax = size_t{8} << 20;
constexpr size_t kEarlyKeysMax = 1024;

}  // namespace

bool EarlyDeltas::is_early(const DeltaHeader& header, const State& delta, const State& held) {
  if (held.context.vector_covers(header.through)) {
    return false;
  }
  const auto is_unknown = [&](const Dot& dot) {
    return dot.actor != header.through.actor && !held.context.vector_covers(dot);
  };
  return held.context.stamp_of(header.through.actor) < header.after ||
         std::ranges::any_of(delta.context.dots(), is_unknown) ||
         (delta.floor > held.floor && !is_floor_of_expiry(delta.floor));
}

void EarlyDeltas::hold(NodeId from, const Replicate& message, Now now) {
  const Source source(message.key.key, from);
  if (bytes_ >= kEarlyBytesMax || (held_.size() >= kEarlyKeysMax && !held_.contains(source))) {
    return refuse(from, message);
  }
  const size_t bytes =
      sizeof(Held) + message.key.key.size() + message.record.size() + message.delta.locators.size();
  bytes_ += bytes;
  std::vector<Held>& deltas = held_[source];
  deltas.push_back(
      {message, Value::kept(message.record), Value::kept(message.delta.locators), bytes});
  if (deltas.size() == 1) {
    catch_ups_.pull(message.key, from, now, std::bind_front(&EarlyDeltas::release, this, source));
  }
}

void EarlyDeltas::release(const Source& source, const CaughtUp& result, Now now) {
  std::vector<Held> deltas = std::move(held_.extract(source).mapped());
  // The first delta preceded the fetch. If the sender no longer has it, another fetch cannot help.
  const bool is_fetched =
      result.ok && result.head.context.covers(deltas.front().message.delta.through);
  std::ranges::stable_sort(deltas, {}, [](const Held& one) { return one.message.delta.through; });
  for (Held& one : deltas) {
    bytes_ -= one.bytes;
    Replicate& message = one.message;
    message.key.key = source.first;
    message.key = core_.topology.with_partition(message.key);
    message.record = one.record.bytes();
    message.delta.locators = one.locators.bytes();
    is_fetched ? deliver_(source.second, message, now) : refuse(source.second, message);
  }
}

void EarlyDeltas::refuse(NodeId from, const Replicate& message) {
  if (message.id != 0) {
    core_.ports.send(from, ReplicateAck{.id = message.id, .status = AckStatus::kOverloaded});
  }
}

}  // namespace kindred::replica
