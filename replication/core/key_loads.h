#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <functional>
#include <span>
#include <unordered_map>
#include <utility>
#include <vector>

#include "replication/core/shard_core.h"
#include "replication/hints/hint_reader.h"
#include "replication/ports/key_holder.h"

namespace kindred {

/// Keys of one request, mostly one.
class KeyRefs : public boost::container::small_vector<KeyRef, 1> {
 public:
  using small_vector::small_vector;
  operator std::span<const KeyRef>() const {
    return {data(), size()};
  }  // NOLINT(google-explicit-constructor)
};

/// Loads what this node's copies hold of some keys, all of it as it is at one moment. What the
/// engine can't tell at once is waited for, so an answer may come within the call or in a later
/// step. Damaged records are put aside.
class KeyLoads {
 public:
  using Keys = std::span<const KeyRef>;
  /// `status`: kLoaded, or kFailed where one of the keys could not be loaded. `held`: key
  /// by key; that of a single key may borrow bytes that are good until the next load or store.
  using Then = std::function<void(LoadStatus status, Keys keys, std::span<HeldKey> held, Now now)>;
  using Held = boost::container::small_vector<HeldKey, 1>;

  explicit KeyLoads(ShardCore& core) : core_(core), counter_(core.config.id_seed) {}

  /// Within this step; kPending where the engine can't: wait() then.
  [[nodiscard]] LoadStatus try_load(Keys keys, Held* held);
  /// All of it as a state.
  [[nodiscard]] LoadStatus try_load_one(const KeyRef& key, State* state) {
    return core_.load(key, state);
  }
  /// Calls `then` in a later step.
  void wait(Keys keys, Then then);
  template <typename Function>
  void load(Keys keys, Now now, Function&& then) {
    Held held;
    const LoadStatus status = try_load(keys, &held);
    if (status == LoadStatus::kPending) {
      return wait(keys, std::forward<Function>(then));
    }
    then(status, keys, std::span<HeldKey>(held.data(), held.size()), now);
  }

  /// All hints that this node has of the key, in a later step.
  using ThenHints = std::function<void(LoadStatus status, HintsOfKey& hints, Now now)>;
  void wait_for_hints(const KeyRef& key, ThenHints then);

  void on_loaded(uint64_t token, LoadStatus status, const State& state, Now now);
  void on_hints_read(HintReader::Done&& done, Now now);
  /// Keys may be of other partitions than before.
  void on_new_partitions();

 private:
  /// Keys of which some have to be waited for.
  struct Loading {
    struct Key {
      KeyHolder key;
      State state;           // owned
      bool is_held = false;  // `state` is what the copy held after so many changes
      uint64_t changes = 0;
    };
    std::vector<Key> keys;
    size_t awaited = 0;  // so many the engine reads now
    Then then;
  };

  /// One key that the engine reads.
  struct Asked {
    uint64_t loading = 0;
    size_t key = 0;
  };

  void ask_engine(uint64_t number, size_t key);
  [[nodiscard]] LoadStatus try_load_held(const KeyRef& key, HeldKey* held);
  void hold(Loading::Key& key, State&& state);
  void go_on(uint64_t number, Now now);
  void end(uint64_t number, LoadStatus status, Now now);

  ShardCore& core_;
  std::unordered_map<uint64_t, Loading> loading_;          // by a number of its own
  std::unordered_map<uint64_t, Asked> asked_;              // by token
  std::unordered_map<uint64_t, ThenHints> reading_hints_;  // the same
  uint64_t counter_;
};

}  // namespace kindred
