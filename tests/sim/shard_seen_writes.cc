// Tracks which writes each message and record has really seen. The oracle checks contexts against
// this.
#include "replication/core/op_table.h"
#include "tests/sim/cluster.h"
#include "tests/sim/message_text.h"
#include "tests/sim/shard_host.h"

namespace kindred::sim {

/// Returns the key's writes that this node has seen in its replica and its hints.
SeenWrites ShardHost::held(uint32_t key) const {
  Disk& disk = node_.disk();
  SeenWrites all = disk.at(key).visible.seen_writes;
  for (uint32_t place = 0; place < disk.size(); ++place) {
    if (place != key && disk.key_of(place) == key) {
      all = join(all, disk.at(place).visible.seen_writes);
    }
  }
  // While the engine takes no writes, reads merge committed effects from the log.
  if (is_storage_failing_ && logged_writes_.contains(key)) {
    all = join(all, logged_writes_.at(key));
  }
  return step_.gathered_key == key ? join(all, step_.gathered) : all;
}

SeenWrites ShardHost::shown(uint32_t key, bool by_hints) const {
  Disk& disk = node_.disk();
  SeenWrites all;
  for (uint32_t place = 0; place < disk.size(); ++place) {
    if (disk.key_of(place) == key && (disk.target_of(place) != 0) == by_hints) {
      all = join(all, disk.at(place).visible.shown);
    }
  }
  return all;
}

SeenWrites ShardHost::seen_by_read(const Reading& reading, uint32_t key) {
  return reading.key == key ? reading.seen_writes : nullptr;
}

/// Returns the writes gathered by the read that this step continues. A step that may continue any
/// operation, such as a tick, a peer failure or a hint load, is credited with all running reads of
/// the key.
SeenWrites ShardHost::read_by_step(uint32_t key) const {
  if (const IdKind kind = TableId::kind_of(step_.id);
      step_.id != 0 && kind != IdKind::kHintRead && kind != IdKind::kCatchUp) {
    auto place = reading_.find(step_.id);
    return place == reading_.end() ? nullptr : seen_by_read(place->second, key);
  }
  if (step_.write != kNone) {
    return nullptr;
  }
  SeenWrites all;
  for (const auto& [id, reading] : reading_) {
    all = join(all, seen_by_read(reading, key));
  }
  return all;
}

/// Returns the write number of a running operation, or kNone.
uint32_t ShardHost::write_of(uint64_t id) {
  const IdKind kind = TableId::kind_of(id);
  const Origin* origin = kind == IdKind::kCoordinated ? shard_.origin_of(id) : nullptr;
  if (origin == nullptr) {
    return kNone;
  }
  if (origin->forwarded()) {
    const auto passed = incoming_forwards_.find({origin->forwarding_node, origin->forwarded_id});
    return passed == incoming_forwards_.end() ? kNone : passed->second.write;
  }
  const auto asked = asked_.find(origin->client);
  return asked == asked_.end() ? kNone : asked->second;
}

/// A read loads a key's hints in parallel and also merges hints that are stored meanwhile, even if
/// they are delivered before its last load ends.
void ShardHost::gather(uint32_t key, const SeenWrites& seen_writes) {
  for (auto& [token, waiting] : loading_) {
    if (waiting.gathered_key == key) {
      waiting.gathered = join(waiting.gathered, seen_writes);
    }
  }
}

/// Running requests may have loaded a record that the engine then failed to store.
void ShardHost::note_reverted(uint32_t key, const SeenWrites& seen_writes) {
  Reading& reverted = reverted_[key];
  reverted = Reading{key, join(reverted.seen_writes, seen_writes), cluster_.queue().now_us()};
}

/// A SET that is repeated with a higher timestamp descends from its first attempt.
uint32_t ShardHost::restamped_dot(uint32_t write) const {
  const auto first = first_dot_.find(write);
  return first == first_dot_.end() ? kNone : first->second;
}

/// Records the dot of a SET's first attempt.
void ShardHost::note_dot(uint32_t write, uint32_t key, const State& state, ActorId actor) {
  if (write == kNone || cluster_.oracle().write(write).kind != OpKind::kSet) {
    return;
  }
  for (const CausalContext::Entry& entry : state.context.vector()) {
    if (entry.actor == actor) {
      first_dot_.try_emplace(write, cluster_.oracle().number_of(key, Dot{entry.stamp, actor}));
    }
  }
}

/// Returns the writes that the answer to a read of `key` has seen.
SeenWrites ShardHost::seen_by_answer(uint32_t key, const CausalContext& shown) {
  if (step_.is_answer) {
    return step_.answer;
  }
  if (auto place = reading_.find(step_.id); place != reading_.end()) {
    return seen_by_read(place->second, key);
  }
  if (step_.key != kNone) {
    return held(key);
  }
  return cluster_.oracle().with_covered(key, join(held(key), read_by_step(key)),
                                        join(leader_read_writes_[key], loadable_writes_[key]),
                                        shown);
}

/// Returns the events that the effect carries. The leader that logs it is always the first to get
/// here. A prepared effect has that leader's actor and past, even if a coordinator computed it.
SeenWrites ShardHost::note_effect(uint32_t key, const KeyEffect& effect, bool is_prepared) {
  SeenWrites& seen_writes = cluster_.oracle().events_of(key, effect);
  if (seen_writes == nullptr && cluster_.plan().keys[key] != KeyClass::kMigrated) {
    State state;
    if (!decode(effect.key.ref(), effect.record.bytes(), &state)) {
      cluster_.oracle().fail("a log entry holds an effect that cannot be decoded");
    }
    if (!effect.through.is_zero()) {
      state.context.raise(effect.through.actor, effect.through.stamp);
    }
    StoreCause cause;
    cause.seen_writes = join(join(held(key), loadable_writes_[key]), logged_writes_[key]);
    cause.shown_before = shown(key, /*by_hints=*/false);
    cause.is_prepared = is_prepared;
    seen_writes = cluster_.oracle().logged(
        key, state, log_actor_of(shard_.copies().at(key_at(key).partition).actor), cause);
  }
  logged_writes_[key] = join(logged_writes_[key], seen_writes);
  return seen_writes;
}

ShardHost::SeenWritesByKey ShardHost::note_entry(const LogEntry& entry) {
  SeenWritesByKey all;
  for (const KeyEffect& effect : entry.effects) {
    const uint32_t key = cluster_.key_index(effect.key.ref());
    all.emplace_back(key, note_effect(key, effect, /*is_prepared=*/false));
  }
  for (const PrepareRecord& record : entry.prepared) {
    for (const KeyEffect& effect : record.effects) {
      note_effect(cluster_.key_index(effect.key.ref()), effect, /*is_prepared=*/true);
    }
  }
  return all;
}

void ShardHost::note_entries(const Message& message) {
  if (const auto* led = std::get_if<LeaderMessage>(&message)) {
    std::visit(
        [this](const auto& body) {
          if constexpr (requires { body.entries; }) {
            for (const SharedEntry& entry : body.entries) {
              note_entry(*entry);
            }
          }
        },
        *led->body);
  }
}

void ShardHost::send(NodeId to, const Message& message) {
  OracleMetadata metadata = metadata_of(to, message);
  if (!builder_.append(message)) {
    cluster_.oracle().fail("a message can't be sent");
    return;
  }
  if (const std::string line = cluster_.trace().on() ? describe(message) : ""; !line.empty()) {
    trace("-> " + node_.name_of(to) + " " + line);
  }
  // Links deliver at most once. Only messages that carry a client's operation depend on that.
  const auto* led = std::get_if<LeaderMessage>(&message);
  const auto* request = led == nullptr ? nullptr : std::get_if<ExecuteRequest>(led->body);
  const bool may_repeat =
      !std::holds_alternative<Forward>(message) &&
      (request == nullptr || request->operation == nullptr || request->step != nullptr);
  node_.send_data(to, builder_.finish(node_.origin()), std::move(metadata), may_repeat);
}

/// Transaction steps need no `OracleMetadata`, because only the participant stores what the
/// coordinator computes from its keys.
void ShardHost::post(StepMail mail) {
  const auto shard = static_cast<uint8_t>(node_.index_of_partition(mail.to));
  if (shard == index_) {
    cluster_.oracle().fail("a shard posts a step to itself");
  }
  if (cluster_.trace().on()) {
    trace("posts " + describe(mail));
  }
  cluster_.probes().add("step_posted");
  node_.post(shard, [&node = node_, mail = std::move(mail)] {
    ShardHost& host = node.shard_of_partition(mail.to);
    host.shard_.deliver(mail);
    host.end();
  });
}

void ShardHost::receive(NodeId from, const Message& message, const OracleMetadata& metadata) {
  note_entries(message);
  Step step;
  step.brought = metadata.seen_writes;
  if (const auto* ack = std::get_if<ReplicateAck>(&message)) {
    step.id = ack->id;
  } else if (const auto* fetched = std::get_if<FetchReply>(&message)) {
    step.id = fetched->id;
    if (auto place = reading_.find(fetched->id); place != reading_.end() && fetched->has_record) {
      place->second.seen_writes = join(place->second.seen_writes, metadata.seen_writes);
      SeenWrites& loadable = loadable_writes_[place->second.key];
      loadable = join(loadable, metadata.seen_writes);
    }
    step.brought = nullptr;
  } else if (const auto* fetch = std::get_if<Fetch>(&message)) {
    step.key = cluster_.key_index(fetch->key);
    fetched_[{from, fetch->id}] = step.key;
  } else if (const auto* asked = std::get_if<DifferenceFetch>(&message)) {
    step.key = cluster_.key_index(asked->key);
  } else if (const auto* page = std::get_if<DifferenceReply>(&message)) {
    step.id = page->id;
    step.brought = nullptr;
    catch_up_received_[page->id] =
        join(catch_up_received_[page->id], page->page == 0 ? metadata.seen_writes : nullptr);
  } else if (const auto* forward = std::get_if<Forward>(&message)) {
    step.write = metadata.write;
    step.key = cluster_.key_index(forward->operation->key);
    incoming_forwards_[{from, forward->id}] = IncomingForward{step.key, step.write};
  } else if (const auto* answer = std::get_if<ForwardReply>(&message)) {
    step.id = answer->id;
    step.write = write_of(answer->id);
    // Otherwise the request may now run on this node.
    step.is_answer = answer->status == ForwardStatus::kDone;
    step.answer = metadata.seen_writes;
  } else if (std::holds_alternative<LeaderMessage>(message)) {
    for (const auto& [key, seen_writes] : metadata.entries) {
      leader_read_writes_[key] = join(leader_read_writes_[key], seen_writes);
    }
  }
  begin(step);
  range_metadata_ = metadata.entries;
  shard_.receive(from, message, node_.now());
  range_metadata_.clear();
  end();
}

OracleMetadata ShardHost::metadata_of(NodeId to, const Message& message) {
  note_entries(message);
  OracleMetadata metadata;
  if (const auto* replicate = std::get_if<Replicate>(&message)) {
    const uint32_t key = cluster_.key_index(replicate->key);
    if (replicate->id != 0) {
      // A fallback node keeps the record for later hints, even if its own hint is delivered
      // meanwhile.
      SeenWrites& seen_writes = sent_writes_[replicate->id];
      seen_writes = join(seen_writes, held(key));
      sent_of_key_[key] = join(sent_of_key_[key], seen_writes);
      metadata.seen_writes = seen_writes;
    } else {
      metadata.seen_writes = read_by_step(key);
      step_.brought = join(step_.brought, metadata.seen_writes);
    }
  } else if (const auto* fetch = std::get_if<Fetch>(&message)) {
    const uint32_t key = cluster_.key_index(fetch->key);
    auto [place, is_new] = reading_.try_emplace(fetch->id);
    if (is_new) {
      place->second = Reading{key, held(key), cluster_.queue().now_us()};
      reading_order_.push_back(fetch->id);
    }
  } else if (const auto* forward = std::get_if<Forward>(&message)) {
    metadata.write = write_of(forward->id);
  } else if (const auto* answer = std::get_if<ForwardReply>(&message)) {
    if (auto place = incoming_forwards_.find({to, answer->id});
        place != incoming_forwards_.end() && answer->outcome != nullptr) {
      metadata.seen_writes = seen_by_answer(place->second.key, answer->outcome->state.context);
    }
  } else if (const auto* led = std::get_if<LeaderMessage>(&message)) {
    // The reply to a read does not name its key.
    const auto* reply = std::get_if<ExecuteReply>(led->body);
    const bool is_read =
        reply != nullptr && reply->outcome && !reply->outcome->state.never_written();
    for (uint32_t key = 0; is_read && key < cluster_.plan().common_keys(); ++key) {
      metadata.entries.emplace_back(key, seen_by_answer(key, reply->outcome->state.context));
    }
  } else if (const auto* page = std::get_if<DifferenceReply>(&message)) {
    // Accumulated, because the replica may have lost writes since the first page.
    SeenWrites& seen_writes = catch_up_sent_[{to, page->id}];
    metadata.seen_writes = seen_writes =
        join(seen_writes, step_.key == kNone ? nullptr : held(step_.key));
  } else if (const auto* fetched = std::get_if<FetchReply>(&message)) {
    metadata.seen_writes = held(fetched_.at({to, fetched->id}));
  } else if (const auto* range = std::get_if<FetchRangeReply>(&message)) {
    for (const RangeEntry& entry : range->entries) {
      const uint32_t key = cluster_.key_index(entry.key);
      metadata.entries.emplace_back(key, held(key));
    }
  }
  return metadata;
}

}  // namespace kindred::sim
