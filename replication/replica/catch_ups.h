#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "replication/core/key_loads.h"
#include "replication/core/shard_core.h"
#include "replication/replica/replica.h"
#include "replication/types/difference.h"

namespace kindred {

/// What a catch-up came to.
struct CaughtUp {
  bool ok = false;        // the copy has stored all that the other held at a moment since it asked
  bool counts = false;    // the other copy was whole at that moment
  bool has_news = false;  // this copy has changed by it
  bool is_ahead = false;  // and holds something that the other did not
  State head;             // the other's context and floor
  uint64_t bytes = 0;     // both ways
};

/// Brings two copies of a key together of which one at least is a large collection, at the cost of
/// what differs (docs/design/large-collections.md). Those who ask for one key and peer meanwhile
/// share the next one.
class CatchUps {
 public:
  /// Called once, and never within the call that asks. May be empty.
  using Then = std::function<void(const CaughtUp& result, Now now)>;

  CatchUps(ShardCore& core, Replica& replica, KeyLoads& loads)
      : core_(core), replica_(replica), loads_(loads), counter_(core.config.id_seed) {}

  /// Merges the peer's copy into this node's.
  void pull(const KeyRef& key, NodeId peer, Now now, Then then) {
    add(key, peer, Kind::kPull, now, std::move(then));
  }
  /// Has the peer do that with this node's. Only `ok` is told.
  void invite(const KeyRef& key, NodeId peer, Now now, Then then) {
    add(key, peer, Kind::kInvite, now, std::move(then));
  }
  enum class Await : uint8_t { kOwnCopy, kBothCopies };
  /// The first, and then the second if the peer lacks something.
  void exchange(const KeyRef& key, NodeId peer, Await await, Now now, Then then);

  void on_reply(NodeId from, const DifferenceReply& reply, Now now);
  void on_stored(uint64_t id, bool ok, Now now);
  void tick(Now now);
  bool active() const { return !runs_.empty(); }

 private:
  enum class Kind : uint8_t { kPull, kInvite };
  using Name = std::tuple<std::string, NodeId, Kind>;  // key, peer
  /// While these stay, the copy has lost nothing of what it held, and nothing of that has died.
  struct Premises {
    ActorId actor = 0;
    Round round = 0;
    Stamp dead_up_to = 0;
    friend bool operator==(const Premises&, const Premises&) = default;
  };
  struct Run {
    enum class Phase : uint8_t {
      kPaused,  // begins anew at `due_us`
      kLoading,
      kAsking,  // asks again at `due_us`
      kStoring,
      kFailed,  // ends with the next tick
    };
    uint64_t id = 0;  // a new one each time it begins
    Phase phase = Phase::kPaused;
    KeyHolder key;
    NodeId peer = 0;
    Kind kind = Kind::kPull;
    uint32_t tries = 0;
    uint32_t page = 0;
    uint64_t due_us = 0;
    uint64_t heard_us = 0;
    Premises premises;
    std::optional<DifferenceWalk> walk;
    Digest digest = 0;  // of the peer's snapshot
    Value record;       // all that the peer holds, where that is no large collection
    CaughtUp result;
    std::vector<Then> waiting;
    std::vector<Then> next;  // came when it had begun
  };

  void add(const KeyRef& key, NodeId peer, Kind kind, Now now, Then then);
  void begin(Run& run, Now now);
  void load(Run& run, Now now, void (CatchUps::*then)(Run&, HeldKey&, Now));
  void begin_walk(Run& run, HeldKey& held, Now now);
  void set_walk(Run& run, const Collection& own) const;
  void ask(Run& run, Now now);
  void pause(Run& run, Now now);
  void take_page(Run& run, const DifferenceReply& reply, Now now);
  void store(Run& run, HeldKey& held, Now now);
  StoreStatus store_merged(Run& run, HeldKey& held, Now now);
  StoreStatus store_record(Run& run, HeldKey& held, Now now);
  void end(Run& run, bool ok, Now now);
  void release_snapshot(const Run& run);
  void look_after(Run& run, Now now);
  Run* find(uint64_t id);
  KeyRef key_of(const Run& run) const { return core_.placed(run.key.ref()); }
  Premises premises_of(const KeyRef& key) const;
  bool may_take_in(const Run& run) const;

  ShardCore& core_;
  Replica& replica_;
  KeyLoads& loads_;
  uint64_t counter_;
  std::map<Name, Run> runs_;
  std::map<uint64_t, Run*> by_id_;
};

}  // namespace kindred
