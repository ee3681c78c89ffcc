#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <set>

#include "replication/atomic/log/follower_progress.h"
#include "replication/causal/context.h"

namespace kindred::atomic {

/// Makes a leader's requests see every direct write, such as DPUT, that a majority acknowledged
/// before they arrived, although such a write never waits for the leader (docs/design/leader.md).
/// The followers name the direct writes that they store. It lives for one term.
class DirectWriteWatch {
 public:
  /// Numbers the requests in the order of their arrival.
  using Ticket = uint64_t;

  explicit DirectWriteWatch(FollowerProgress& followers) : followers_(followers) {}

  /// Records a direct write that this replica has stored.
  void on_stored(const DirectWrite& write, Now now);
  /// Takes a follower's list. Returns false if the follower may hold a write that a request has
  /// missed. Its reply then confirms nothing.
  [[nodiscard]] bool on_report(NodeId from, const AppendReply& reply, Now now);
  /// Lets the requests pass for which a majority has reported.
  void take_reports();
  /// Asks the followers to report for the requests that have arrived since the last call.
  void request_reports();
  bool awaits_reports() const { return !rounds_.empty(); }
  /// Returns true if a request has missed a write or too many are missing, so the term must end.
  bool has_failed() const { return has_failed_; }
  /// Returns true if the uncommitted entries may rest on outdated keys, and must not survive.
  bool doubts_entries() const { return mode_ != Mode::kChecking; }

  Ticket admit(Now now);
  /// Returns true if the request may use keys. The following calls then refer to that request.
  [[nodiscard]] bool serve(Ticket ticket);
  /// Forgets the named writes of a key that the leader has.
  void note_present(uint64_t key_hash, const CausalContext& present);
  /// Returns true if the key must be reconciled with a majority before the request uses it.
  bool misses(uint64_t key_hash) const;
  /// Records a successful reconciliation that began when last_ticket() was `begun_after`.
  void note_checked(uint64_t key_hash, Ticket begun_after);
  Ticket last_ticket() const { return last_ticket_; }
  /// Returns a number that changes whenever any key may have a direct write that nobody has named.
  uint64_t generation() const { return generation_; }

  void note_use(uint64_t key_hash);
  /// Returns the number of uses so far. Pass it to confirm_uses() when a majority has accepted a
  /// batch that was sealed afterwards.
  uint64_t use_count() const { return confirmed_uses_ + uses_.size(); }
  void confirm_uses(uint64_t count);

 private:
  enum class Mode : uint8_t {
    /// No direct write was seen lately. Requests run at once, and a follower with one refuses their
    /// entry.
    kTrusting,
    kSwitching,  // A majority must report before the requests that ran in trust are safe.
    kChecking,   // Each request waits for the reports of a majority.
  };
  /// A request for reports, on behalf of the tickets up to `through`.
  struct Round {
    Ticket through = 0;
    uint64_t probe = 0;
  };

  void distrust();
  void expect_more(Now now);
  void adopt(NodeId follower, uint64_t list);
  bool is_in_use(uint64_t key_hash) const;
  auto missed_of(this auto& self, uint64_t key_hash);

  FollowerProgress& followers_;
  Mode mode_ = Mode::kTrusting;
  uint64_t checks_until_us_ = 0;
  Ticket last_ticket_ = 0;
  Ticket passed_ = 0;
  Ticket served_ = 0;
  std::deque<Round> rounds_;
  /// The named writes that the leader may lack, each with the last ticket that need not see it.
  std::map<DirectWrite, Ticket> missed_;
  /// The latest direct writes that this replica has stored, and their order.
  std::set<DirectWrite> stored_;
  std::deque<DirectWrite> stored_order_;
  /// The key hashes that requests have used in trust, until a majority has accepted their batch.
  std::deque<uint64_t> uses_;
  uint64_t confirmed_uses_ = 0;
  std::map<NodeId, uint64_t> unadopted_;  // The unknown lists that wait for the end of a switch.
  uint64_t generation_ = 1;
  bool has_failed_ = false;
};

}  // namespace kindred::atomic
