#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <unordered_set>
#include <utility>
#include <vector>

#include "replication/causal/state.h"
#include "replication/core/copy_tree.h"
#include "replication/core/live_count.h"
#include "replication/ports/messages.h"
#include "replication/ports/operation.h"

namespace kindred {

/// What a partition's copy here is good for (DESIGN: a copy is whole or filling).
enum class CopyState : uint8_t {
  kNone,       // not an owner
  kFilling,    // stores writes, counts for no quorum, coordinates nothing
  kArriving,   // of a new owner that has lost nothing: counts for W of the new, serves nothing yet
  kWhole,      // serves where its node is among the serving owners
  kDeparting,  // no owner's any more: takes part in nothing, goes once all owners hold what it
               // holds
};

/// How far a sweep has come in a copy, and what was written ahead of it since it began: a record
/// that the sweep finds there is as it was only where its key is not among these. Keys are told
/// apart by their hash: of two with one hash the sweep may pass one by.
struct SweepTrack {
  DatabaseSet counts_anew = 0;  // their counts began at nothing when the sweep did
  bool has_begun = false;
  uint16_t slot = 0;  // of the last record swept
  uint64_t hash = 0;
  std::string key;
  std::unordered_set<uint64_t> written;

  bool is_ahead(const KeyRef& other) const;
  /// True where it is the key's first write ahead of the sweep.
  bool note_written(const KeyRef& other);
};

/// Where the reaping of a partition stands at this node (docs/design/reaping.md); kept in the
/// engine, beside the records. Each number only grows in the life of a copy.
struct RoundMark {
  Round round = 0;   // the last one agreed: the copy takes in nothing that is clean for less
  Round clean = 0;   // the copy shows nothing that a round up to this one reaped
  Round bar = 0;     // what hints must be clean for to be taken in
  Round begins = 0;  // what a hint is clean for that begins here: an owner has voted for it
};

/// What each request looks at stands first, in one line of the processor's cache.
struct alignas(64) Copy {
  CopyState state = CopyState::kNone;
  /// Whole for the old list of a move, and on its way to be so for the new one, of which fewer have
  /// to be read.
  bool catches_up = false;
  /// Records were taken out of it, and it has not been filled since. Stored with its mark.
  bool lacks_records = false;
  ActorId actor = 0;
  RoundMark mark;
  double read_p99_us = 1000;        // streaming estimate; decides when a read is hedged
  std::optional<SweepTrack> sweep;  // while one is to go over the copy or does
  CopyCount count;
  CopyTree tree;
  RoundMark saved_mark;      // as handed to the engine last
  bool knows_round = false;  // where not, an owner has to be asked before anything is taken in
  Round empties_to = 0;      // not 0: it may show what this round reaped, and is being emptied
  std::vector<std::pair<uint64_t, Digest>> reaped;  // key hash, state; by the last round; sorted
  uint64_t pulls_until_us = 0;  // a long catch-up goes on, which a reap round would make begin anew
};

/// The copies of one shard, by partition. Partitions of other shards stay kNone.
class Copies {
 public:
  void resize(uint32_t partitions) { copies_.resize(partitions); }
  uint32_t size() const { return static_cast<uint32_t>(copies_.size()); }
  Copy& at(uint16_t partition) { return copies_[partition]; }
  const Copy& at(uint16_t partition) const { return copies_[partition]; }
  uint32_t count(CopyState state) const;
  /// Brings near what note_change() will need.
  [[gnu::always_inline]] void expect_change(const KeyRef& key) const {
    const Copy& copy = at(key.partition);
    __builtin_prefetch(&copy.count, 1);
    copy.tree.prefetch({key.slot, key.hash});
  }
  /// Counts a key's change in its copy, and tells the copy's tree.
  void note_change(const KeyRef& key, const LiveMark& before, const LiveMark& after,
                   uint64_t now_ms);

 private:
  std::vector<Copy> copies_;
};

}  // namespace kindred
