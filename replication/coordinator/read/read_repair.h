#pragma once

#include <array>
#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <cstdint>

#include "replication/causal/state.h"
#include "replication/core/shard_core.h"
#include "replication/ports/key_holder.h"
#include "replication/ports/messages.h"
#include "replication/replica/replica.h"
#include "replication/ring/ring.h"

namespace kindred::coordinator {

/// A planned read repair: the merged state of a key and the replicas that lack it.
struct ReadRepair {
  KeyHolder key;
  Epoch epoch = 0;
  Rounds rounds;      // The tombstone cleanup progress to send with the state.
  Value record;       // The encoded merged state, which owns its bytes.
  State state;        // The merged state, set instead of `record` if encoding it would be slow.
  Digest digest = 0;  // The digest of the merged state.
  boost::container::small_vector<NodeId, 3> nodes;

  /// Sets `record` or `state` from the merged state. `key` must already be set.
  void set_state(core::ShardCore& core, const State& merged);
};

/// A fixed-size cache of recent read repairs, which stops concurrent reads of a key from sending
/// the same repair repeatedly. On a hash collision, the newer entry wins.
class RecentRepairs {
 public:
  static constexpr uint64_t kRememberedUs = 200'000;

  /// Records that the state is being sent to `node`. Returns false if it was already sent recently.
  [[nodiscard]] bool note(uint64_t key_hash, Digest state, NodeId node, uint64_t now_us) {
    const uint64_t name = (key_hash ^ state * kOdd ^ node) * kOdd;
    Entry& entry = entries_[name >> (64 - kBits)];
    if (entry.name == name && now_us < entry.until_us) {
      return false;
    }
    entry = {name, now_us + kRememberedUs};
    return true;
  }

 private:
  static constexpr unsigned kBits = 10;
  static constexpr uint64_t kOdd = 0x9e3779b97f4a7c15;
  struct Entry {
    uint64_t name = 0;
    uint64_t until_us = 0;
  };
  std::array<Entry, size_t{1} << kBits> entries_{};
};

/// Updates the stale replicas that a read found, within the bandwidth budget for background work.
class ReadRepairs {
 public:
  ReadRepairs(core::ShardCore& core, replica::Replica& replica) : core_(core), replica_(replica) {}

  /// Sends the repair, after the client has its reply. Skipped repairs are left to later reads and
  /// to anti-entropy.
  void send(const ReadRepair& plan, Now now);

 private:
  void send_later(const ReadRepair& plan);

  core::ShardCore& core_;
  replica::Replica& replica_;
  RecentRepairs recent_;
  bool is_encoding_ = false;
};

}  // namespace kindred::coordinator
