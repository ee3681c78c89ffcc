#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "replication/atomic/leadership.h"
#include "replication/core/shard_core.h"
#include "replication/replica/key_sync.h"

namespace kindred::maintenance {

/// Repairs the keys in core::DamagedKeys with the help of the other replicas, one key at a time.
/// See docs/design/storage.md.
class DamageRepair {
 public:
  DamageRepair(core::ShardCore& core, replica::KeySync& key_sync, atomic::Leadership& leadership)
      : core_(core), key_sync_(key_sync), leadership_(leadership) {}

  /// Call on every tick while storage accepts writes.
  void tick(Now now);
  bool active() const { return attempt_ || !core_.store.damage().wanted().empty(); }

 private:
  enum class Result : uint8_t { kIntact, kRepaired, kLost, kTryAgain };
  /// Elements that peers have listed for a gap.
  struct Listed {
    std::map<Dot, Sibling> elements;
    uint64_t sum = 0;
    bool is_partial = false;  // True if a page in the range was damaged.

    void add(const Sibling& element);
    bool fills(const pages::Gap& gap) const {
      return elements.size() == gap.count && sum == gap.sum;
    }
  };
  struct Patch {
    pages::Gap gap;
    Listed of_peer = {};    // What the peer that is being asked has listed.
    Listed of_all = {};     // What all peers have listed, or exactly the gap's elements once found.
    bool is_known = false;  // True if some peer has seen the gap's oldest element.
    bool is_covered =
        false;  // True if a peer that has seen all local writes read the entire range.

    bool is_exact() const { return of_all.fills(gap); }
    bool is_usable() const { return is_exact() || is_covered || (is_known && !of_all.is_partial); }
  };
  using Patches = std::vector<Patch>;
  struct Attempt {
    KeyHolder key;
    core::SharedCollection own = {};  // It is null if the record is corrupt.
    Patches patches = {};
    std::vector<NodeId> peers = {};  // Those still to be asked. The last one is being asked.
    size_t patch = 0;                // The index of the patch that is being asked for.
    bool has_peers = false;
    bool has_all_answers = true;
    bool is_damaged_elsewhere = false;     // True if a peer cannot read the record either.
    bool has_complete_peer = false;        // True if a peer that answered is not bootstrapping.
    std::vector<NodeId> newer_peers = {};  // The complete peers that have seen all local writes.
  };

  KeyRef key() const { return core_.topology.with_partition(attempt_->key.ref()); }
  void on_loaded(bool ok, const core::LocalKeyState& held, Now now);
  void begin_asking(Now now);
  void ask(const std::string& from, Now now);
  void on_listed(const replica::CaughtUp& answer, Now now);
  void discard_spare(Now now);
  void conclude_record(bool has_good_copy, Now now);
  void conclude_pages(Now now);
  void rebuild(Now now);
  void mark_lost(Now now);
  /// Returns a version of the type kTypeLost. Any SET or DEL with a later timestamp removes it.
  Sibling lost_version(Stamp stamp);
  void finish(Result result, Now now);

  core::ShardCore& core_;
  replica::KeySync& key_sync_;
  atomic::Leadership& leadership_;
  std::optional<Attempt> attempt_;
  uint32_t attempts_ = 0;  // How many attempts on the key have failed before `attempt_`.
};

}  // namespace kindred::maintenance
