#pragma once

#include <array>
#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <string>

#include "replication/causal/state.h"
#include "replication/core/shard_core.h"
#include "replication/ports/key_holder.h"
#include "replication/ports/messages.h"
#include "replication/replica/replica.h"
#include "replication/ring/ring.h"

namespace kindred {

/// What a read found that primaries lack: the merged state, and who has another one.
struct ReadRepair {
  KeyHolder key;
  Epoch epoch = 0;
  Rounds rounds;      // what the state is clean for
  Value record;       // of the merged state; owned
  State state;        // in its place, where the record is slow to make; owned
  Digest digest = 0;  // of it
  boost::container::small_vector<NodeId, 3> nodes;

  /// `key` comes first.
  void set_state(ShardCore& core, const State& merged);
};

/// Remembers for a moment what was repaired, so that many reads of one key send a state once. Of
/// two repairs with one place the later one is remembered. Memory is fixed.
class RecentRepairs {
 public:
  static constexpr uint64_t kRememberedUs = 200'000;

  /// False where that state was sent to that node a moment ago; else it is noted as sent.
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

/// Brings copies up to date that a read found behind, as far as the budget allows.
class ReadRepairs {
 public:
  ReadRepairs(ShardCore& core, Replica& replica) : core_(core), replica_(replica) {}

  /// Comes after the answer. What is not sent is left to a later read, and to anti-entropy.
  void send(const ReadRepair& plan, Now now);

 private:
  void send_later(const ReadRepair& plan);

  ShardCore& core_;
  Replica& replica_;
  RecentRepairs recent_;
  bool is_making_record_ = false;
};

}  // namespace kindred
