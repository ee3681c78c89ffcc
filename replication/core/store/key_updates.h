#pragma once

#include <functional>
#include <list>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "replication/core/store/key_loads.h"
#include "replication/core/store/local_key_state.h"

namespace kindred::core {

/// What work on a snapshot of a key relies on. If it has changed, data has been lost, flushed or
/// removed by tombstone cleanup since the snapshot, so the result must not be stored.
struct Preconditions {
  /// Returns the current values for the local replica or, if `key` names one, for the hint.
  static Preconditions of(const ShardCore& core, const KeyRef& key);

  ActorId actor = 0;
  Round round = 0;
  Stamp dead_up_to = 0;

  friend bool operator==(const Preconditions&, const Preconditions&) = default;
};

/// The result of an update. Unless it failed, the new state is visible to loads.
struct Updated {
  /// If this is kPending, Shard::stored() will report the update's token.
  StoreStatus status = StoreStatus::kFailed;
  /// True if the update failed only because a precondition no longer held.
  bool is_outdated = false;
  /// The key's tree_digest() before and after the update.
  Digest before = 0;
  Digest after = 0;
};

/// Says how to store the result of an update.
struct UpdateOptions {
  Durability durability = Durability::kMemory;
  StoreToken token = 0;
  /// If true, an unchanged key is stored again only if its latest write could still fail.
  bool skips_unchanged = false;
  /// Optional. For a deferred update, it receives the key's current state before each step,
  /// and returns false to cancel the update. It must not load or store keys.
  std::function<bool(const LocalKeyState& held)> may_store = {};
  /// Optional. It receives the result of a deferred update, right after the store.
  std::function<void(const Updated& updated, Now now)> then = {};
};

/// A received state or delta to merge into a key. It is copied if the update is deferred.
struct KeyMerge {
  const State& state;              // It must not contain flushed versions.
  std::string_view record = {};    // The encoding of `state`, if the caller has it.
  std::string_view locators = {};  // See LocalKeyState::merged_with() for this and `through`.
  Dot through = {};
};

/// Changes keys of the local replicas that are paged or may become so, and stores each result
/// packed or paged according to its size.
///
/// An update that needs the disk or takes long is *deferred*: it is computed in the background, and
/// later updates of the key wait for it. It is computed again if KeyStore has written the key
/// meanwhile. It fails if the partition's epoch or the Preconditions have changed, because its
/// input may then be obsolete.
class KeyUpdates {
 public:
  /// Computes a key's new state under the rules of PageWork. A collection in the result must derive
  /// from `held.large` or never have been saved.
  using Change = std::function<LocalKeyState(const LocalKeyState& held)>;

  explicit KeyUpdates(ShardCore& core) : core_(core) {}

  /// Applies `change` to the key, whose current state is `held`. Returns nullopt if the update is
  /// deferred. Only then are the callbacks of `options` used, and never during this call.
  [[nodiscard]] std::optional<Updated> update(const KeyRef& key, const LocalKeyState& held,
                                              Change change, UpdateOptions options, Now now);
  /// Like update(), for a merge.
  [[nodiscard]] std::optional<Updated> merge(const KeyRef& key, const LocalKeyState& held,
                                             const KeyMerge& incoming, UpdateOptions options,
                                             Now now);
  /// Returns whether the key has a deferred update.
  bool is_busy(const KeyRef& key) const { return !queues_.empty() && queues_.contains(key.key); }

  /// Rewrites the keys whose stored form is outdated; see KeyStore::key_to_rewrite().
  void tick(Now now);

 private:
  struct Deferred {
    Change change;
    UpdateOptions options;
    Epoch epoch = 0;
    Preconditions preconditions;
  };
  /// The deferred updates of one key. The first one is in progress.
  struct Queue {
    KeyHolder key;
    std::list<Deferred> updates;
    uint64_t began_us = 0;
  };

  KeyRef key_of(const Queue& queue) const;
  Updated merge_packed(const KeyRef& key, const LocalKeyState& held, const KeyMerge& incoming,
                       const UpdateOptions& options, Now now);
  /// Computes an update on the event loop, or returns nullopt if that is not possible.
  template <typename Function>
  std::optional<PreparedWrite> try_prepare(const LocalKeyState& held, const Function& change);
  template <typename Commit>
  Updated store_if_needed(const KeyRef& key, Digest before, Digest after,
                          const UpdateOptions& options, const Commit& commit);
  Updated store(const KeyRef& key, const LocalKeyState& held, PreparedWrite& write,
                const UpdateOptions& options, Now now);
  void defer(const KeyRef& key, const LocalKeyState& held, Change change, UpdateOptions options,
             Now now);
  bool is_outdated(const Queue& queue, const LocalKeyState& held) const;
  void compute_later(Queue& queue, LocalKeyState held);
  /// Continues with the first update. Returns false if that has to wait.
  bool try_first(Queue& queue, bool is_loaded, const LocalKeyState& held, Now now);
  void store_first(Queue& queue, const LocalKeyState& held, PreparedWrite& write, Now now);
  static void finish_first(Queue& queue, const Updated& updated, Now now);
  void resume(Queue& queue, Now now);
  void rewrite(bool is_loaded, const KeyRef& key, const LocalKeyState& held, Now now);

  ShardCore& core_;
  std::map<std::string, Queue, std::less<>> queues_;
  bool is_rewriting_ = false;
};

}  // namespace kindred::core
