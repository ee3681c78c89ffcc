#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"
#include "replication/types/mutation.h"

namespace kindred {

class Collection;
class Overlay;

/// By which time read-modify-writes take a key for expired.
struct MutationTime {
  /// One clock for all.
  MutationTime(uint64_t now)
      : now_ms(now), surely_ms(now) {}  // NOLINT(google-explicit-constructor)
  MutationTime(uint64_t now, uint64_t surely) : now_ms(now), surely_ms(surely) {}

  uint64_t now_ms;
  /// What had expired by then has so by every node's clock: a lock (SET NX) is not free before.
  uint64_t surely_ms;
};

/// What a write goes by: a quorum of a key's copies, or those that are in reach, which may have
/// missed that its end was moved.
enum class Sight : uint8_t { kQuorum, kPart };

/// Computes requests one after the other on a key.
class Workspace {
 public:
  /// `state`: all that was read. `old`: the string that a client is shown of it, expired or not;
  /// null: none; a collection is found in the state. `ttl_ms`: how long a value lives that is
  /// written without an expiry (keyspaces); 0: for ever.
  /// `beside`: what the key holds beside the state; none of it may matter to the requests.
  Workspace(const State& state, const Sibling* old, const MutationTime& time, uint64_t ttl_ms,
            Sight sight = Sight::kQuorum, const Beside& beside = Beside());
  /// On a snapshot of a large collection of which no end has come. Each action costs what it
  /// touches, until one needs all of it. result() is as of a state that has the ends alone.
  Workspace(const Collection& all, const MutationTime& time, uint64_t ttl_ms,
            Sight sight = Sight::kQuorum);
  /// Takes over the siblings of a live collection that has no expired TTL.
  Workspace(Siblings&& elements, const MutationTime& time, uint64_t ttl_ms, const Beside& beside);
  Workspace(Workspace&&) noexcept;
  Workspace& operator=(Workspace&&) noexcept;
  ~Workspace();

  /// `action`: kRead, kSet or kModify, but no procedure.
  Outcome run(const Operation& action, const MutationLimits& limits);

  /// What is left of the key; null where it is gone. Good until the next call.
  const Sibling* value() const { return value_at(time_.now_ms); }
  /// What a request that changes a part of the value copies, about.
  size_t copied_bytes() const;
  /// What all of them came to. Once, as the last call.
  Mutation result();
  /// Returns the siblings that the constructor took over, if result() has nothing to write.
  Siblings release() { return std::move(state_.siblings); }

 private:
  Outcome compute(const Operation& action, const MutationLimits& limits);
  const Sibling* value_at(uint64_t now_ms) const;
  bool has_collection() const;
  void drop_beside();
  /// Forgets what died with an end, where that is sure.
  void begin_write();
  void move_end(uint64_t end_ms);
  Outcome run_elements(const Operation& action, const MutationLimits& limits);
  void apply(const Mutation& mutation, bool is_collection);

  // workspace_overlay.cc
  Outcome compute_on_overlay(const Operation& action, const MutationLimits& limits);
  void leave_overlay();

  std::unique_ptr<Overlay> overlay_;  // has all; between actions state_ has its ends alone
  std::vector<Dot> read_beside_;      // see ElementsWrite
  State state_;
  mutable std::optional<Sibling> collection_;  // what value() gives of one
  MutationTime time_;
  uint64_t ttl_ms_;
  Sight sight_;
  Beside beside_;
  bool drops_beside_ = false;
  uint64_t ended_ms_ = 0;      // see ElementsWrite
  bool may_have_ends_ = true;  // of a collection
  bool has_changed_ = false;
  bool is_of_elements_ = false;  // the last change was one of elements
  bool replaces_ = false;        // something took the place of all that the key held
};

}  // namespace kindred
