#include "replication/atomic/leader/key_checks.h"

#include <algorithm>
#include <utility>

#include "replication/atomic/log/majority.h"
#include "replication/atomic/sites/site_rules.h"
#include "replication/base/timing.h"

namespace kindred::atomic {

/// The part of a check that does not depend on its kind.
class KeyChecks::Check {
 public:
  virtual ~Check() = default;

  /// Asks further peers, or finishes the check. It is called at every tick, except while the check
  /// waits for local storage.
  virtual void advance(Now now) = 0;
  virtual void on_synced(Now now) { advance(now); }
  virtual void on_reply(NodeId /*from*/, const FetchReply& /*reply*/, Now /*now*/) {}
  /// Destroys the check, so the caller must return at once.
  void finish(bool ok, Now now) { all.checks_.extract(id).mapped()->then(ok, now); }

  KeyChecks& all;
  core::ShardCore& core = all.core_;
  const MessageId id =
      core::counted_id(core.config.shard_index, core::IdKind::kKeyCheck, ++all.counter_);
  const void* owner = nullptr;
  KeyHolder name;
  Callback then;
  uint64_t began_us = 0;
  bool is_in_storage = false;  // True while a load or store of this check is in progress.

 protected:
  enum class Peer : uint8_t {
    kNotAsked,
    kAsked,  // The peer has been asked for its digest.
    kSyncing,
    kFailed,
    kMerged,   // The peer's state is merged, but the peer does not count towards quorums.
    kCounted,  // The peer's state is merged, and the peer is fully bootstrapped.
  };

  explicit Check(KeyChecks& checks) : all(checks) {}

  KeyRef key() const { return core.topology.with_partition(name.ref()); }
  size_t count(Peer state) const {
    return static_cast<size_t>(
        std::ranges::count_if(peers_, [state](const auto& one) { return one.second == state; }));
  }
  /// Returns a callback that does nothing once the check has ended.
  template <typename Function>
  auto guarded(Function function) const {
    return [&checks = all.checks_, check = id, function](auto&&... arguments) {
      if (checks.contains(check)) {
        function(arguments...);
      }
    };
  }
  /// Returns the callback for a catch-up with `peer` that the caller is starting.
  replica::KeySync::Callback track(NodeId peer) {
    peers_[peer] = Peer::kSyncing;
    return guarded([this, peer](const replica::CaughtUp& result, Now now) {
      peers_[peer] = !result.ok ? Peer::kFailed : result.counts ? Peer::kCounted : Peer::kMerged;
      on_synced(now);
    });
  }

  std::map<NodeId, Peer> peers_;
  uint64_t ask_at_us_ = 0;  // The time before which no peer is asked again.
};

/// Implements start(). The replicas are normally equal, so it compares digests first.
class KeyChecks::MajorityCheck final : public Check {
 public:
  explicit MajorityCheck(KeyChecks& checks) : Check(checks) {}

  void begin(IsEligible is_eligible, Now now) {
    is_eligible_ = std::move(is_eligible);
    is_in_storage = true;
    const auto loaded = [this](bool ok, const KeyRef&, const core::LocalKeyState& held, Now later) {
      is_in_storage = false;
      digest_ = held.digest();
      began_us = later.mono_us + 1;
      ok ? advance(later) : finish(/*ok=*/false, later);
    };
    core.loads.load_one(key(), now, guarded(loaded));
  }

 private:
  static constexpr uint64_t kResendUs = timing::kUrgentResendUs;

  void advance(Now now) override {
    const uint16_t partition = key().partition;
    if (1 + count(Peer::kCounted) >= majority_size(core, partition)) {
      return finish(/*ok=*/true, now);
    }
    // Do not time out during an exchange with a peer, which has its own timeout, or while a peer is
    // still making progress on loading a large record.
    const uint64_t start_us = core.peers.timeout_start_us(partition, began_us);
    const bool is_late = now.mono_us > core.peers.deadline_after(start_us) &&
                         now.mono_us > core.peers.extended_deadline_us(name.hash());
    if (is_late && count(Peer::kSyncing) == 0) {
      return finish(/*ok=*/false, now);
    }
    const bool resends = now.mono_us >= ask_at_us_;
    if (resends) {
      ask_at_us_ = now.mono_us + kResendUs + core.topology.partition_distance_us(partition);
    }
    for (const NodeId peer : core.topology.others_up(partition)) {
      Peer& state = peers_[peer];
      // A late check repeats no exchange, or overlapping ones could keep it alive forever.
      const bool is_open =
          state == Peer::kAsked || (!is_late && (state == Peer::kFailed || state == Peer::kMerged));
      if ((state == Peer::kNotAsked || (is_open && resends)) && is_eligible_(peer)) {
        state = Peer::kAsked;
        core.ports.send(peer, Fetch{id, core.topology.epoch(partition), key()});
      }
    }
  }

  void on_reply(NodeId from, const FetchReply& reply, Now now) override {
    if (peers_[from] != Peer::kAsked || reply.status != FetchStatus::kOk) {
      return;
    }
    if (reply.digest == digest_) {
      peers_[from] = Peer::kCounted;
      return advance(now);
    }
    all.key_sync_.exchange(key(), from, replica::KeySync::Await::kBothReplicas, now, track(from));
  }

  IsEligible is_eligible_;
  Digest digest_ = 0;
};

/// Implements gather().
class KeyChecks::SloppyCheck final : public Check {
 public:
  explicit SloppyCheck(KeyChecks& checks) : Check(checks) {}

  void begin(const Sources& sources, Now now) {
    sources_ = sources;
    for (const NodeId node : sources.hint_holders) {
      core.ports.send(node, Fetch{.id = id, .key = key(), .full_state = true, .from_hints = true});
    }
    for (const NodeId node : sources.replicas) {
      all.key_sync_.pull(key(), node, now, track(node));
    }
  }

 private:
  void advance(Now now) override {
    const bool is_late = now.mono_us > began_us + core.topology.request_timeout_us() / 4;
    if (is_late || (count(Peer::kSyncing) == 0 && sources_.hint_holders.empty())) {
      finish(/*ok=*/true, now);
    }
  }

  void on_reply(NodeId from, const FetchReply& reply, Now now) override {
    if (reply.has_no_hints()) {
      sources_.on_no_hints(from);
    }
    const auto done = guarded([this, from](const core::Updated&, Now later) {
      std::erase(sources_.hint_holders, from);
      advance(later);
    });
    if (!reply.has_record) {
      return done(core::Updated{}, now);
    }
    // The hint is merged even if the check ends during the load.
    const auto merge = [&shard = core, done, record = Value::copied(reply.record),
                        clean = reply.rounds.clean](bool ok, const KeyRef& loaded,
                                                    const core::LocalKeyState& held, Now later) {
      // A hint from before the last tombstone cleanup could bring deleted data back.
      State hinted;
      if (!ok || clean < shard.round_marks.required_round(loaded) ||
          !shard.ports.decode(loaded, record.bytes(), &hinted)) {
        return done(core::Updated{}, later);
      }
      shard.topology.drop_flushed(loaded, hinted);
      hinted.round = 0;
      const core::UpdateOptions options{
          .durability = shard.config.durability, .skips_unchanged = true, .then = done};
      if (const auto updated = shard.updates.merge(loaded, held, {hinted}, options, later)) {
        done(*updated, later);
      }
    };
    core.loads.load_one(key(), now, merge);
  }

  Sources sources_;
};

/// Implements await(). It pulls the key from one replica at a time. It never ends while it waits
/// for local storage.
class KeyChecks::VersionCheck final : public Check {
 public:
  explicit VersionCheck(KeyChecks& checks) : Check(checks) { all.awaiting_[id] = this; }
  ~VersionCheck() override {
    all.awaiting_.erase(id);
    core.key_changes.unwatch(name.hash());
  }

  void begin(const KeyVersion& version, Until until, Now now) {
    constexpr uint64_t kDelayUsMin = timing::kTickUs;
    wanted_ = version.context;
    holder_ = version.holder;
    until_ = until;
    ask_at_us_ = now.mono_us + kDelayUsMin + core.topology.distance_us(holder_) / 2;
    core.key_changes.watch(name.hash());
    examine(now);
  }

  void examine_if_changed(Now now) {
    if (!is_in_storage && (changes_ != core.key_changes.count(name.hash()) ||
                           (is_visible_ && !core.ports.is_storing(key())))) {
      examine(now);
    }
  }

 private:
  void examine(Now now) {
    is_in_storage = true;
    const auto loaded = [this](bool ok, const KeyRef& ref, core::LocalKeyState& held, Now later) {
      is_in_storage = false;
      changes_ = core.key_changes.count(ref.hash);
      const bool was_visible = is_visible_;
      is_visible_ = includes_context(held.state.context, wanted_) ||
                    wanted_.highest_stamp() <= core.topology.dead().up_to(ref);
      if (!ok || (is_visible_ && (until_ == Until::kVisible || !core.ports.is_storing(ref)))) {
        finish(ok, later);
      } else if (is_visible_ && was_visible) {
        store_again(ref, held, later);
      }
    };
    core.loads.load_one(key(), now, loaded);
  }

  /// A busy key may always have a store in progress. Its stores complete in order, so one more
  /// shows when the awaited writes have been stored.
  void store_again(const KeyRef& ref, const core::LocalKeyState& held, Now now) {
    is_in_storage = true;
    const auto stored = [this](const core::Updated& updated, Now later) {
      if (updated.status != StoreStatus::kPending) {
        finish(updated.status == StoreStatus::kDone, later);
      }
    };
    const State nothing;
    const core::UpdateOptions options{
        .durability = core.config.durability, .token = id, .skips_unchanged = true, .then = stored};
    if (const auto updated = core.updates.merge(ref, held, {nothing}, options, now)) {
      stored(*updated, now);
    }
  }

  /// The key has to be examined before another replica is asked, and the next tick does both.
  void on_synced(Now /*now*/) override {}

  void advance(Now now) override {
    const KeyRef ref = key();
    if (is_visible_ || now.mono_us < ask_at_us_) {
      return;
    }
    if (is_overdue(core, ref.partition, began_us, now)) {
      return finish(/*ok=*/false, now);
    }
    // A large key that is arriving or being stored would be transferred twice.
    const bool is_arriving = now.mono_us < std::min(core.large.progress_us(ref.hash) +
                                                        core.topology.request_timeout_us() / 4,
                                                    began_us + timing::kExtensionUsMax / 2);
    if (source_ != 0 && peers_[source_] == Peer::kSyncing ? core.peers.watch(source_)
                                                          : is_arriving) {
      return;
    }
    source_ = next_source(ref.partition);
    if (source_ != 0) {
      return all.key_sync_.pull(ref, source_, now, track(source_));
    }
    const size_t merged = count(Peer::kMerged) + count(Peer::kCounted);
    if (merged + 1 >= core.topology.replica_count_of(ref.partition) && !core.logs->pending(ref)) {
      // No replica knows the missing writes any more, so tombstone cleanup has removed them.
      return finish(/*ok=*/true, now);
    }
    peers_.clear();
    ask_at_us_ = now.mono_us + timing::kPeerTimeoutUs;
  }

  /// Returns the known holder first, then the other replicas by distance, and finally 0.
  NodeId next_source(uint16_t partition) const {
    NodeId best = 0;
    for (const NodeId node : core.topology.others_up(partition)) {
      if ((best == 0 || node == holder_) && !peers_.contains(node)) {
        best = node;
      }
    }
    return best;
  }

  CausalContext wanted_;
  NodeId holder_ = 0;
  Until until_ = Until::kVisible;
  uint64_t changes_ = 0;  // The key's KeyChanges::count() when it was last loaded.
  bool is_visible_ = false;
  NodeId source_ = 0;  // The replica that was asked last, or 0.
};

KeyChecks::KeyChecks(core::ShardCore& core, replica::KeySync& key_sync)
    : core_(core), key_sync_(key_sync), counter_(core.config.id_seed) {}

KeyChecks::~KeyChecks() = default;

template <typename Kind>
Kind& KeyChecks::add(const void* owner, const KeyRef& key, Callback then, Now now) {
  auto made = std::make_unique<Kind>(*this);
  Check& check = *made;
  check.owner = owner;
  check.name.assign(key);
  check.then = std::move(then);
  check.began_us = now.mono_us;
  checks_.emplace(check.id, std::move(made));
  return static_cast<Kind&>(check);
}

void KeyChecks::start(const void* owner, const KeyRef& key, IsEligible is_eligible, Callback then,
                      Now now) {
  add<MajorityCheck>(owner, key, std::move(then), now).begin(std::move(is_eligible), now);
}

void KeyChecks::gather(const void* owner, const KeyRef& key, const Sources& sources, Callback then,
                       Now now) {
  add<SloppyCheck>(owner, key, std::move(then), now).begin(sources, now);
}

void KeyChecks::await(const KeyVersion& version, Until until, Callback then, Now now) {
  add<VersionCheck>(this, version.key.ref(), std::move(then), now).begin(version, until, now);
}

void KeyChecks::cancel(const void* owner) {
  std::erase_if(checks_, [owner](const auto& one) { return one.second->owner == owner; });
}

void KeyChecks::on_reply(NodeId from, const FetchReply& reply, Now now) {
  if (const auto found = checks_.find(reply.id); found != checks_.end()) {
    found->second->on_reply(from, reply, now);
  }
}

void KeyChecks::on_stored(StoreToken token, bool ok, Now now) {
  checks_.at(token)->finish(ok, now);
}

void KeyChecks::run(Now now) {
  for (auto next = awaiting_.begin(); next != awaiting_.end();) {
    const auto [id, check] = *next;
    check->examine_if_changed(now);
    next = awaiting_.upper_bound(id);
  }
}

void KeyChecks::tick(Now now) {
  run(now);
  for (auto next = checks_.begin(); next != checks_.end();) {
    const MessageId id = next->first;
    if (!next->second->is_in_storage) {
      next->second->advance(now);
    }
    next = checks_.upper_bound(id);
  }
}

}  // namespace kindred::atomic
