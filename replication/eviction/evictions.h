#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <unordered_map>
#include <utility>

#include "replication/coordinator/coordinator.h"
#include "replication/eviction/candidates.h"

namespace kindred::eviction {

/// The evictions that a shard has requested. Each lasts until it is answered and the local replica
/// of its key has changed. If that replica does not change, it is probably outdated, and is
/// repaired.
class Evictions {
 public:
  /// Receives the local state of a key whose eviction has ended without changing it.
  using Survived = std::function<void(const KeyRef&, const core::KeyStats&, uint64_t now_ms)>;

  /// The references must outlive the object.
  Evictions(core::ShardCore& core, coordinator::Coordinator& coordinator, Survived survived);

  void start(Candidate victim, Now now);
  void on_key_changed(uint64_t key_hash);
  /// Starts the repairs that are due.
  void poll(Now now);

  bool is_idle() const { return running_.empty(); }
  bool is_full() const;
  /// Returns the size of the victims that the local replicas still hold.
  uint64_t freeing_bytes() const { return freeing_bytes_; }

 private:
  enum class Phase : uint8_t { kEvicting, kAnswered, kRepairing, kRepaired, kLoading };
  struct Running {
    Candidate victim;
    Phase phase = Phase::kEvicting;
  };

  void submit(ClientToken token, Operation operation, Now now);
  void on_reply(ClientToken token, const Outcome& outcome);
  void notify(const Candidate& victim, const Outcome& outcome);
  void advance(ClientToken token, Running& running, Now now);
  bool is_unchanged(ClientToken token) const;

  core::ShardCore& core_;
  coordinator::Coordinator& coordinator_;
  Survived survived_;
  std::unordered_map<ClientToken, Running> running_;
  std::unordered_map<uint64_t, ClientToken> unchanged_;  // Keyed by the victim's hash.
  /// The monotonic times at which answered requests continue, earliest first.
  std::deque<std::pair<uint64_t, ClientToken>> due_;
  ClientToken last_token_ = 0;
  uint64_t freeing_bytes_ = 0;
  uint64_t polled_us_ = 0;
};

}  // namespace kindred::eviction
