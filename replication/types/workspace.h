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

/// The times against which a read-modify-write checks expiry.
struct MutationTime {
  /// Assumes that there is no clock skew.
  MutationTime(uint64_t now)
      : now_ms(now), earliest_now_ms(now) {}  // NOLINT(google-explicit-constructor)
  MutationTime(uint64_t now, uint64_t surely) : now_ms(now), earliest_now_ms(surely) {}

  uint64_t now_ms;
  /// A time that every node's clock has passed. SET NX uses it, so that a lock is never freed
  /// early.
  uint64_t earliest_now_ms;
};

/// Whether a write is based on a quorum of replicas or only on the reachable ones, which may have
/// missed a TTL change.
enum class ReadCoverage : uint8_t { kQuorum, kPart };

/// Executes a sequence of requests on a private copy of a key and combines them into one Mutation.
class Workspace {
 public:
  /// Starts from the state that was read. `old` is its resolved string value, even if expired, or
  /// null. `ttl_ms` is the keyspace's default TTL, or 0 for none. `beside` summarizes elements that
  /// `state` omits, which the requests must not need.
  Workspace(const State& state, const Sibling* old, const MutationTime& time, uint64_t ttl_ms,
            ReadCoverage sight = ReadCoverage::kQuorum,
            const OmittedElements& beside = OmittedElements());
  /// Starts from a snapshot of a large collection that has no elapsed TTL. Requests copy only the
  /// elements that they use, until one needs all. result() is relative to a state that holds only
  /// the TTL markers.
  Workspace(const Collection& all, const MutationTime& time, uint64_t ttl_ms,
            ReadCoverage sight = ReadCoverage::kQuorum);
  /// Takes over the siblings of a live collection that has no expired TTL.
  Workspace(Siblings&& elements, const MutationTime& time, uint64_t ttl_ms,
            const OmittedElements& beside);
  Workspace(Workspace&&) noexcept;
  Workspace& operator=(Workspace&&) noexcept;
  ~Workspace();

  /// Executes a kRead, kSet or kModify operation. Procedures are not supported.
  Outcome run(const Operation& action, const MutationLimits& limits);

  /// Returns the key's current value, or null if it does not exist. Valid until the next call.
  const Sibling* value() const { return value_at(time_.now_ms); }
  /// Estimates how many bytes a partial update of the value would copy.
  size_t copied_bytes() const;
  /// Returns the combined mutation of all requests. Call it once, after the last request.
  Mutation result();
  /// Returns the siblings that the constructor took over, if result() has nothing to write.
  Siblings release() { return std::move(state_.siblings); }

 private:
  Outcome compute(const Operation& action, const MutationLimits& limits);
  const Sibling* value_at(uint64_t now_ms) const;
  bool has_collection() const;
  void drop_omitted();
  /// Removes expired elements if a quorum has confirmed their expiry.
  void begin_write();
  void update_expiry(uint64_t end_ms);
  Outcome run_elements(const Operation& action, const MutationLimits& limits);
  void apply(const Mutation& mutation, bool is_collection);

  // Execution on large collections.
  Outcome compute_on_overlay(const Operation& action, const MutationLimits& limits);
  void leave_overlay();

  /// If set, this holds the collection, and `state_` has only the TTL markers between requests.
  std::unique_ptr<Overlay> overlay_;
  std::vector<Dot> read_beside_;  // Copied to the resulting ElementsWrite.
  State state_;
  mutable std::optional<Sibling> collection_;  // The collection summary that value() returns.
  MutationTime time_;
  uint64_t ttl_ms_;
  ReadCoverage coverage_;
  OmittedElements omitted_;
  bool drops_omitted_ = false;
  uint64_t ended_ms_ = 0;             // The latest elapsed expiry time. See ElementsWrite.
  bool may_have_ttl_markers_ = true;  // If false, the check for elapsed TTL markers is skipped.
  bool has_changed_ = false;
  bool is_collection_update_ = false;  // Whether the last change was a collection update.
  bool replaces_ = false;              // Whether a request replaced the key's entire value.
};

}  // namespace kindred
