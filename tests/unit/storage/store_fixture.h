#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <string>
#include <vector>

#include "protocol/record/key.h"
#include "protocol/record/record.h"
#include "replication/causal/write.h"
#include "server/storage/state_store.h"

namespace kindred {

inline constexpr uint32_t kTestPartitions = 16;

/// Returns a state that holds one string value.
inline State state_of(std::string_view value, Stamp stamp) {
  State state;
  const NewVersion version{Dot{stamp, 7}, 0, Value::copied(value), kTypeString};
  apply_register(state, version.dot, &version);
  return state;
}

/// Returns a set with this many members.
inline State set_state(Stamp members) {
  State state;
  state.context.raise(7, members);
  for (Stamp stamp = 1; stamp <= members; ++stamp) {
    const std::string name = std::to_string(stamp);
    state.siblings.push_back(
        {.dot = {stamp, 7}, .value = Value::copied(name), .type = kTypeSet, .is_register = true});
  }
  return state;
}

inline std::string record_of(const KeyRef& key, std::string_view value, Stamp stamp) {
  std::string record;
  record::encode_record(key, state_of(value, stamp), &record);
  return record;
}

inline std::string value_in(const State& state) {
  return state.siblings.empty() ? "(none)" : std::string(state.siblings.front().value.bytes());
}

/// Records the callbacks that a store makes.
class RecordingClient final : public storage::StoreClient {
 public:
  struct Stored {
    StoreToken token;
    bool ok;
    friend bool operator==(const Stored&, const Stored&) = default;
  };
  struct Loaded {
    StoreToken token;
    LoadStatus status;
    std::string value;
    friend bool operator==(const Loaded&, const Loaded&) = default;
  };
  struct Range {
    StoreToken token;
    bool ok;
    bool done;
    std::vector<std::string> keys;
    std::vector<std::string> values;
  };

  struct Loss {
    std::string key;
    bool was_promised;
    std::string lost;
    std::string shown;
    friend bool operator==(const Loss&, const Loss&) = default;
  };

  void lost(const KeyRef& key, bool was_promised, const State& lost, const State* shown) override {
    losses.push_back({std::string(key.key), was_promised, value_in(lost),
                      shown != nullptr ? value_in(*shown) : "(unknown)"});
  }
  void stored(StoreToken token, bool ok) override { stores.push_back({token, ok}); }
  void storage_changed(StorageFault storage_fault, std::string_view) override {
    troubles.push_back(storage_fault);
  }
  void engine_damaged(std::string_view) override { ++damages; }
  void loaded(StoreToken token, LoadStatus status, const State& state) override {
    loads.push_back({token, status, value_in(state)});
    was_load_owned = !state.siblings.empty() && state.siblings.front().value.is_owned();
    if (on_loaded) {
      on_loaded(token);
    }
  }
  void range_read(StoreToken token, bool ok, std::span<const RangeEntry> entries,
                  bool done) override {
    Range range{token, ok, done, {}, {}};
    for (const RangeEntry& entry : entries) {
      State state;
      range.keys.emplace_back(entry.key.key);
      range.values.push_back(
          record::decode_record(entry.key, entry.record, &state) ? value_in(state) : "(damaged)");
    }
    ranges.push_back(range);
  }

  std::function<void(StoreToken)> on_loaded;
  std::vector<Loss> losses;
  std::vector<StorageFault> troubles;
  int damages = 0;
  bool was_load_owned = false;  // This refers to the most recent load.
  std::vector<Stored> stores;
  std::vector<Loaded> loads;
  std::vector<Range> ranges;
};

/// Counts wake-ups, so that a test can wait for a store's results.
class WakeCounter {
 public:
  void wake() {
    const std::lock_guard lock(mutex_);
    ++wakes_;
    changed_.notify_all();
  }
  uint64_t count() {
    const std::lock_guard lock(mutex_);
    return wakes_;
  }
  /// Runs worker loop iterations until `done()` is true, waiting for a wake-up between them.
  template <typename Done>
  void deliver_until(storage::StateStore& store, storage::StoreClient& client, Done done) {
    uint64_t seen = 0;
    while (true) {
      store.deliver(client);
      if (done()) {
        return;
      }
      store.flush();
      std::unique_lock lock(mutex_);
      changed_.wait(lock, [&] { return wakes_ > seen; });
      seen = wakes_;
    }
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  uint64_t wakes_ = 0;
};

}  // namespace kindred
