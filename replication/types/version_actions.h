#pragma once

#include <algorithm>
#include <deque>
#include <string>
#include <utility>
#include <vector>

#include "replication/types/packing.h"
#include "replication/types/resolution.h"
#include "replication/types/workspace.h"

namespace kindred {

/// Whether it is DGET, DPUT or DDEL, of a key or of a field.
[[nodiscard]] bool is_of_versions(const Operation& action);

/// Whether versions beside the one that is shown outlive an action, which is none on versions.
[[nodiscard]] bool keeps_siblings(const Operation& action, const Outcome& outcome);
/// Workspace::result(). `has_siblings`: all its actions have kept them.
[[nodiscard]] Mutation write_of(Workspace& workspace, bool has_siblings);

/// Contexts and states as programs and their outcomes carry them. What is taken holds its own
/// bytes; the taker tells whether it was complete.
void put_context(std::string* out, const ClientContext& context);
void put_state(std::string* out, const State& state);
[[nodiscard]] ClientContext take_context(Taker& taker);
[[nodiscard]] State take_state(Taker& taker);

/// Runs a transaction's actions on versions. They tell dots, which a Workspace has not yet: so all
/// that was done to a key before such an action is stamped then, from the lowest of the
/// transaction's stamps upwards.
class VersionActions {
 public:
  /// `lowest`: the first dot to give.
  VersionActions(const Dot& lowest, const MutationTime& time, Resolve resolve)
      : last_{lowest.stamp - 1, lowest.actor},
        lowest_(lowest.stamp),
        time_(time),
        resolve_(std::move(resolve)) {}

  /// The next dots lie above it. For a draft, whose dots nobody has agreed to.
  void pass(Stamp stamp) { last_.stamp = std::max(last_.stamp, stamp); }

  /// The program's keys in their order, with all that was read. `keyspace` may be null.
  void add_key(const KeyRef& ref, const Keyspace* keyspace, const State& state);

  /// `before`: what other actions have made of the key since the last call.
  Outcome run(size_t key, Mutation before, const Operation& action, const MutationLimits& limits);
  /// For the actions that follow.
  Workspace workspace(size_t key);
  /// As of the last workspace(); null before.
  const Resolution* resolution(size_t key) const { return keys_[key].resolution; }
  /// What is to be written of the key. `last`: what other actions made of it in the end.
  Mutation result(size_t key, Mutation last);

  /// The results are void where the transaction has not so many stamps,
  Stamp stamps_taken() const { return last_.stamp + 1 - lowest_; }
  /// or this is not 0: its lowest stamp has to be above it.
  Stamp stamp_to_pass() const { return to_pass_ >= lowest_ ? to_pass_ : 0; }

 private:
  struct Key {
    KeyRef ref;
    const Keyspace* keyspace = nullptr;
    State state;
    bool has_changed = false;
    const Resolution* resolution = nullptr;

    uint64_t ttl_ms() const { return keyspace == nullptr ? 0 : keyspace->ttl_ms; }
  };

  void stamp(Key& key, Mutation mutation);
  Outcome put_version(Key& key, const Operation& action, const MutationLimits& limits);

  std::vector<Key> keys_;
  std::deque<Resolution> resolutions_;  // workspaces may borrow their values
  Dot last_;
  Stamp lowest_;
  Stamp to_pass_ = 0;
  MutationTime time_;
  Resolve resolve_;
};

}  // namespace kindred
