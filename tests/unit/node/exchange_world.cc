#include "tests/unit/node/exchange_world.h"

#include <algorithm>

#include "protocol/peer/framing/frame_builder.h"
#include "protocol/peer/framing/large_frame.h"
#include "protocol/peer/message_reader.h"
#include "protocol/record/key.h"
#include "tests/calls/typed_call.h"

namespace kindred::exchange_test {

LoadStatus Peer::try_load(const KeyRef& key, State* state) {
  if (world_.random() % 100 < world_.pending_loads_of_100) {
    return LoadStatus::kPending;
  }
  std::string stored;
  record::encode_stored_key(key, &stored);
  const auto place = engine_.find(stored);
  const bool is_sound = record::decode_record(
      key, place == engine_.end() ? std::string_view() : place->second, state);
  return is_sound ? LoadStatus::kLoaded : LoadStatus::kCorrupt;
}

void Peer::load(const KeyRef& key, StoreToken token) {
  std::string stored;
  record::encode_stored_key(key, &stored);
  ++world_.loads_under_way;
  world_.loads_under_way_max = std::max(world_.loads_under_way_max, world_.loads_under_way);
  world_.later([this, stored, token] {
    --world_.loads_under_way;
    KeyRef loaded;
    ASSERT_TRUE(record::decode_stored_key(stored, partitions, &loaded));
    const std::string record = engine_[stored];
    State state;
    const bool is_sound = record::decode_record(loaded, record, &state);
    shard_.loaded(token, is_sound ? LoadStatus::kLoaded : LoadStatus::kCorrupt, state, world_.now);
  });
}

void Peer::run_page_work(std::function<void()> work, std::function<void(Now)> then) {
  stalled_work_.emplace_back([this, work, then] {
    work();
    then(world_.now);
  });
  if (!stalls_page_work) {
    resume_page_work();
  }
}

void Peer::resume_page_work() {
  stalls_page_work = false;
  for (auto& work : std::exchange(stalled_work_, {})) {
    world_.later(std::move(work));
  }
}

void Peer::fail_checkpoint() {
  for (const auto& [stored, record] : std::exchange(checkpointed, {})) {
    engine_[stored] = record;
  }
  for (const StoreToken token : std::exchange(dirty_stores_, {})) {
    shard_.stored(token, /*ok=*/false, world_.now);
  }
  shard_.set_storage(StorageFault::kFull);
}

void Peer::finish_log_writes() {
  for (const auto& [stored, record, token] : std::exchange(stalled_log_writes, {})) {
    engine_[stored] = record;
    shard_.stored(token, /*ok=*/true, world_.now);
  }
}

void World::restart(NodeId id) {
  auto restarted = std::make_unique<Peer>(*this, id);
  restarted->engine() = std::exchange(peer(id).engine(), {});
  for (const auto& [stored, record] : peer(id).checkpointed) {
    restarted->engine()[stored] = record;
  }
  std::erase_if(restarted->engine(), [](const auto& entry) { return entry.second.empty(); });
  restarted->files = peer(id).files;
  std::swap(peers[id - 1], restarted);
  ended_peers.push_back(std::move(restarted));
  now.cluster_ms += 100;
  install_at(peer(id), cluster_config.flush_stamp);
  for (const auto& [stored, record] : peer(id).engine()) {
    KeyRef key;
    State state;
    ASSERT_TRUE(record::decode_stored_key(stored, peer(id).partitions, &key));
    ASSERT_TRUE(record::decode_record(key, record, &state));
    ASSERT_TRUE(peer(id).shard().count_existing(key, state, now));
  }
  peer(id).shard().finish_inventory();
}

void Peer::request_cluster_config(NodeId) {
  if (world_.pulls_configs) {
    world_.later([this] { world_.install_config(world_.peer(id_)); });
  }
}

std::unique_ptr<Procedure> Peer::make_procedure(const Operation& operation) {
  return world_.make_procedure ? world_.make_procedure(operation) : nullptr;
}

void Peer::end_turn() {
  for (bool is_busy = true; is_busy;) {
    is_busy = shard_.run_leaders(world_.now);
    is_busy = shard_.wake_clients(world_.now) || is_busy;
  }
}

uint64_t Peer::random() {
  return id_ * 1'000'000 + ++world_.randoms;
}

void Peer::read_range(const FetchRange& range, StoreToken token) {
  const record::StoredKeyRange bounds = record::fetch_range(range, partitions);
  world_.later([this, bounds, token, partition = range.partition, is_hints = range.hint_for != 0,
                entries_max = range.entries_max] {
    if (std::exchange(fails_checkpoint_in_range_read, false)) {
      fail_checkpoint();
      shard_.set_storage(StorageFault::kNone);
    }
    std::vector<RangeEntry> entries;
    auto place = engine_.lower_bound(bounds.begin);
    for (; place != engine_.end() && place->first < bounds.end && entries.size() < entries_max;
         ++place) {
      RangeEntry entry;
      ASSERT_TRUE(record::decode_stored_key(place->first, partitions, &entry.key));
      entry.record = place->second;
      if (!entry.record.empty() && (is_hints || entry.key.partition == partition)) {
        entries.push_back(entry);
      }
    }
    const bool done = place == engine_.end() || place->first >= bounds.end;
    shard_.range_read(token, true, entries, done, world_.now);
  });
}

namespace {

core::ShardConfig config_of_life(uint64_t number) {
  core::ShardConfig config;
  config.id_seed = number << 20;
  config.interpreter = calls::interpret;
  return config;
}

}  // namespace

Peer::Peer(World& world, NodeId id)
    : world_(world), id_(id), shard_(config_of_life(++world.lives), id, *this, this) {}

void Peer::configure(core::ShardConfig config) {
  config.interpreter = calls::interpret;
  shard_.set_config(config);
}

void Peer::send(NodeId to, const Message& message) {
  if (world_.observe) {
    world_.observe(id_, message);
  }
  if (world_.drops && world_.drops(id_, to, message)) {
    return;
  }
  peer::FrameBuilder builder;
  ASSERT_TRUE(builder.append(message));
  peer::FrameOrigin origin;
  origin.cluster_id = 1;
  const std::string frame(builder.finish(origin));
  if (const auto* leader = std::get_if<LeaderMessage>(&message);
      leader != nullptr && leader->id != 0 && frame.size() > peer::kPartBytes) {
    transfers[leader->id] = world_.now.mono_us;
  }
  ++world_.messages;
  world_.bytes += frame.size() - peer::kFrameHeaderBytes;
  world_.carry(id_, to, [this, frame, to] {
    const bool is_lost = world_.loses_answers && world_.random() % 4 == 0;
    if (is_lost || (world_.is_cut && world_.is_cut(id_, to))) {
      return;
    }
    peer::Frame read;
    ASSERT_EQ(peer::read_frame_header(frame, peer::kFramePayloadBytesMax, &read.header),
              peer::FrameError::kNone);
    read.payload = std::string_view(frame).substr(peer::kFrameHeaderBytes);
    peer::MessageReader reader(world_.peer(to).partitions);
    reader.start(read);
    while (const Message* received = reader.next()) {
      world_.peer(to).shard().receive(id_, *received, world_.now);
    }
    ASSERT_FALSE(reader.failed());
  });
}

}  // namespace kindred::exchange_test
