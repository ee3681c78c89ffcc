#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <limits>
#include <map>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/log_entry.h"
#include "replication/ports/operation.h"
#include "tests/calls/string_call.h"
#include "tests/sim/checkers/seen_writes.h"
#include "tests/sim/world/plan.h"

namespace kindred::sim {

inline constexpr uint32_t kNone = std::numeric_limits<uint32_t>::max();
inline constexpr uint64_t kNever = std::numeric_limits<uint64_t>::max();

/// Returns the simulated Unix time, without any node's clock error.
inline uint64_t true_ms(uint64_t now_us) {
  constexpr uint64_t kUnixMsAtStart = 1'750'000'000'000;
  return kUnixMsAtStart + now_us / 1000;
}

/// The outcome of a write, as far as its client knows.
enum class WriteResult : uint8_t { kOpen, kAcked, kRefused, kUnknown };

/// A write that a client requested, and its outcome.
struct Write {
  uint32_t number = 0;
  uint32_t key = 0;
  uint32_t site = 0;  // The site of the node that received the request.
  OpKind kind = OpKind::kSet;
  calls::Change modification;
  std::string value;  // The value, if any, which is unique among the key's writes.
  uint64_t invoked_us = 0;
  uint64_t acked_us = kNever;
  WriteResult write_result = WriteResult::kOpen;
  bool applied = true;         // False if the reply said that nothing was changed.
  bool is_strict = true;       // True if the quorum consisted of primaries only.
  int64_t integer = 0;         // The result of an INCR.
  uint64_t expire_at_ms = 0;   // The expiry time that the receiving node computed, or 0 for none.
  uint64_t taken_us = 0;       // When the node computed the expiry time.
  SeenWrites past;             // For DPUT and DDEL, the causal past of the client's context.
  SeenWrites direct;           // For DPUT and DDEL, the versions that the client had read.
  std::vector<uint32_t> dots;  // The dots that were issued for this write.
  /// True if a later write in the same batch overwrote this one. `dots` then ends with the
  /// later write's dot.
  bool is_coalesced = false;

  bool is_put() const { return kind == OpKind::kPut || kind == OpKind::kRemove; }
  bool changes_ttl() const {
    return modification == StringCall::kExpire || modification == StringCall::kPersist;
  }
  bool may_delete() const {
    return kind == OpKind::kRemove || modification == Modification::kDelete ||
           modification == StringCall::kGetDelete;
  }
};

/// A dot (the unique id of a version), with the writes that its writer had seen.
struct DotRecord {
  Dot dot;
  uint32_t write = kNone;
  uint32_t modify = kNone;  // The read-modify-write that computed this version.
  bool has_value = false;
  bool has_taken_effect = false;  // True once a replica has stored it, or a read has shown it.
  bool is_put = false;
  bool is_logged = false;  // True if the version is in a log entry, which may be uncommitted.
  std::string value;
  SeenWrites past;
  SeenWrites direct;
};

/// Describes the request that causes a state to be stored.
struct StoreCause {
  uint32_t put = kNone;     // the DPUT or DDEL being coordinated
  uint32_t modify = kNone;  // the read-modify-write being coordinated
  /// The first dot of a register write that is being repeated with a higher timestamp.
  uint32_t restamped_dot = kNone;
  SeenWrites seen_writes;   // The writes that the replica had seen before or receives in this step.
  SeenWrites shown_before;  // The siblings that the replica held before.
  bool is_logged = false;   // the state is an effect in a new log entry
  bool is_prepared = false;  // the effect is in a prepare record
};

/// A read that is being checked.
struct ReadCheck {
  uint32_t key = 0;
  uint64_t invoked_us = 0;
  /// The SET or DEL that began last among the acknowledged ones that this read must see.
  uint32_t newest_register = kNone;
  bool is_quorum = true;
};

/// The actual and required numbers of replicas of a write when it was acknowledged.
struct ReplicaCounts {
  uint32_t held = 0;
  uint32_t needed = 0;
  uint32_t durable = 0;
  uint32_t durable_needed = 0;
};

/// A full SCAN that is being checked. The vectors are indexed by key.
struct ScanCheck {
  uint64_t began_us = 0;
  std::vector<bool> must_show;
  std::vector<bool> seen;
};

/// Records every write and checks what clients read and replicas store. It does not use the
/// product's merge rules. Instead it tracks which writes each replica and client has really seen.
class Oracle {
 public:
  explicit Oracle(const Plan& plan) : plan_(plan), keys_(plan.keys.size()) {}

  bool failed() const { return !verdict_.empty(); }
  const std::string& verdict() const { return verdict_; }
  /// Fails the run. Only the first failure is kept. `at_us` is the time of the violation if it was
  /// detected much later.
  void fail(const std::string& verdict, uint64_t at_us = kNever);
  uint64_t failed_at_us() const { return failed_at_us_; }

  uint32_t begin_write(Write write);
  void end_write(uint32_t number, WriteResult write_result, const Outcome* outcome,
                 uint64_t now_us);
  const Write& write(uint32_t number) const { return writes_[number]; }
  /// Returns true if the write was acknowledged, unless it may exist only in a site that is lost.
  bool must_survive(const Write& write) const;

  /// Records that the replica with this actor stored `state`. Returns the writes that the replica
  /// has now seen.
  SeenWrites stored(uint32_t key, const State& state, ActorId actor, const StoreCause& cause);
  /// Records that a leader put an effect into a new log entry. Returns the writes that the effect
  /// carries.
  SeenWrites logged(uint32_t key, const State& effect, ActorId actor, StoreCause cause);
  /// Returns where the result of logged() is kept, so that any node that receives the same effect
  /// can look it up.
  SeenWrites& events_of(uint32_t key, const KeyEffect& effect);
  /// Returns `seen_writes` plus those of `candidates` that the context covers.
  SeenWrites with_covered(uint32_t key, const SeenWrites& seen_writes, const SeenWrites& candidates,
                          const CausalContext& context) const;
  /// How many versions with this value or list element were written outside the log.
  size_t unlogged_versions(uint32_t key, std::string_view value) const;
  /// Records that a replica reaped a state. `seen_writes` holds the key's writes that it had seen.
  void reaped(uint32_t key, const State& state, const SeenWrites& seen_writes, uint64_t now_us);
  /// Returns the writes whose versions `state` holds.
  SeenWrites shown(uint32_t key, const State& state);
  /// Returns the number of a dot, or kNone if it was never stored.
  uint32_t number_of(uint32_t key, const Dot& dot) const;
  /// Checks that a context covers only writes that its holder has seen.
  void check_claims(uint32_t key, const CausalContext& context, const SeenWrites& seen_writes,
                    const std::string& whose);

  void begin_read(ReadCheck& check, uint32_t key, uint32_t site, uint64_t now_us) const;
  void check_sees_puts(const ReadCheck& check, const State& state, uint64_t now_us);
  /// Checks a read. `state` must exclude the versions that had expired by the answering node's
  /// clock.
  void check_read(const ReadCheck& check, const State& state, uint64_t now_us);

  /// Checks the value that the conflict resolver returned for `state`, if there was one.
  void check_resolved(uint32_t key, const State& state, bool is_told, std::string_view returned);

  [[nodiscard]] ScanCheck begin_scan(uint32_t site, uint64_t now_us) const;
  void end_scan(const ScanCheck& check);

  /// Records the expiry time that the receiving node computed for a write.
  void set_expiry(uint32_t number, uint64_t expire_at_ms, uint64_t now_us) {
    writes_[number].taken_us = now_us;
    writes_[number].expire_at_ms = expire_at_ms;
  }
  void check_replica_counts(uint32_t number, const ReplicaCounts& counts);

  /// Records the start of a FLUSHALL and returns its number.
  size_t flush_began(uint64_t now_us);
  void flush_refused(size_t flush) { flushes_[flush].write_result = WriteResult::kRefused; }
  void flush_unknown(size_t flush) { flushes_[flush].write_result = WriteResult::kUnknown; }
  /// Records that a FLUSHALL was acknowledged with the flush timestamp `everywhere`.
  void flush_done(size_t flush, Stamp everywhere, bool asked_all, uint64_t now_us);
  /// Records that a node has installed this flush timestamp.
  void flush_installed(Stamp stamp) { flush_stamps_.try_emplace(stamp, kNever); }
  /// Returns true if some node has installed a flush that discards this version.
  bool is_flushed_anywhere(const Dot& dot) const {
    return !dot.is_zero() && flush_stamps_.lower_bound(dot.stamp) != flush_stamps_.end();
  }

  /// Checks the state that all replicas of a key hold after healing. `seen_writes` holds the writes
  /// that they have seen.
  void check_final(uint32_t key, const State& state, const SeenWrites& seen_writes);

  /// Returns the largest possible error of a node's cluster clock.
  uint64_t clock_error_ms_max() const;
  /// Records a node's measured clock error. The node prolongs new TTLs by that time.
  void note_clock_error(uint64_t error_ms) {
    ttl_margin_ms_max_ = std::max(ttl_margin_ms_max_, error_ms);
  }
  /// Records a serving node's cluster time. The maximum is kept, because clocks can jump back.
  void note_clock(uint64_t cluster_ms) {
    highest_clock_ms_ = std::max(highest_clock_ms_, cluster_ms);
  }
  uint64_t highest_clock_ms() const { return highest_clock_ms_; }
  uint64_t ttl_margin_ms_max() const { return ttl_margin_ms_max_; }

  uint64_t siblings_max() const { return siblings_max_; }

 private:
  struct DotHash {
    size_t operator()(const Dot& dot) const {
      return dot.stamp * 0x9e3779b97f4a7c15ULL ^ dot.actor;
    }
  };
  struct KeyHistory {
    std::vector<DotRecord> dots;
    std::unordered_map<Dot, uint32_t, DotHash> numbers;
    std::unordered_map<std::string, uint32_t> by_value;  // The write that set each value.
    std::vector<uint32_t> writes;
    /// The writes in each log effect, keyed by its encoding.
    std::unordered_map<std::string, SeenWrites> effects;
    /// The dots in prepare records. Later writes of their actor cover them, even if they aborted.
    std::map<ActorId, SeenWrites> prepared;
    Dot reaped_floor;        // The highest floor of any reaped state.
    SeenWrites reaped_dots;  // The versions that were reaped because they had expired.
    /// The writes seen by replicas that reaped the key. Their nodes may have left since.
    SeenWrites reaped_writes;
    /// For each site, the register write that began last among those that its reads must see.
    std::array<uint32_t, SitePlan::kCountMax> newest_register = {kNone, kNone, kNone};
  };
  struct Flush {
    uint64_t began_us = 0;
    uint64_t done_us = kNever;
    Stamp stamp = 0;
    bool asked_all = false;  // True if no member was considered down.
    WriteResult write_result = WriteResult::kOpen;
  };

  uint32_t add_dot(uint32_t key, const Dot& dot, const StoreCause& cause);
  void bind_reply(Write& write, const Dot& dot);
  void bind(uint32_t key, uint32_t dot_number, uint32_t write_number);
  void check_values(uint32_t key, const State& state, const char* where, bool is_proposal = false);
  void check_tokens(const std::string& value);
  bool is_visible_at(const Write& write, uint32_t site) const;
  bool precedes(const Write& earlier, const Write& later) const;
  bool must_be_live(uint32_t key, uint32_t site) const;
  bool may_delete_since(uint32_t key, uint64_t since_us) const;
  bool may_be_gone_beside(const Write& newest, uint32_t top) const;
  void check_not_expired(const State& state, uint64_t now_us);
  bool may_have_expired(const Write& write, uint64_t now_us) const;
  bool is_covered(const KeyHistory& history, uint32_t dot, const SeenWrites& seen_writes) const;
  bool is_flushed(const Write& write, const DotRecord& dot) const;
  bool may_be_flushed(const Write& write, uint64_t now_us) const;
  void check_kept(uint32_t key, const Write& write, const State& state,
                  const SeenWrites& seen_writes);
  void check_siblings(uint32_t key, const State& state);
  void check_replaced(uint32_t key, const Sibling& sibling, const State& state);
  void check_counter(uint32_t key, const State& state);
  void check_log(uint32_t key, const State& state);
  std::string name(const Write& write) const;

  const Plan& plan_;
  std::string verdict_;
  uint64_t failed_at_us_ = kNever;
  std::vector<Write> writes_;
  std::vector<KeyHistory> keys_;
  std::vector<Flush> flushes_;
  /// For each flush timestamp, when a flush at or above it was first acknowledged.
  std::map<Stamp, uint64_t> flush_stamps_;
  uint64_t ttl_margin_ms_max_ = 0;
  uint64_t highest_clock_ms_ = 0;
  uint64_t siblings_max_ = 0;
};

}  // namespace kindred::sim
