#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "replication/atomic/commit/staged_transaction.h"
#include "replication/atomic/leader/term_state.h"

// The coordinator's side of two-phase commit (docs/design/transactions.md).
namespace kindred::atomic {

/// Tracks the keys that one attempt of a transaction uses in other groups, and exchanges
/// two-phase commit messages with those groups' leaders (the participants). Each participant
/// has at most one request in flight. Destroying the object aborts the attempt, unless
/// take_decision() was called.
class RemoteKeys {
 public:
  /// The copies of small keys that participants return are added to `staged`. All arguments except
  /// `age` must outlive this object.
  RemoteKeys(TermState& term, const ExecuteRequest& request, const LockAge& age,
             StagedTransaction& staged);
  RemoteKeys(const RemoteKeys&) = delete;
  RemoteKeys& operator=(const RemoteKeys&) = delete;
  ~RemoteKeys();

  const TransactionId& id() const { return id_; }
  bool is_idle() const { return steps_in_flight_ == 0; }
  bool awaits_locks() const { return locked_keys_ < keys_.size(); }
  bool has_waited() const { return has_waited_; }
  /// Returns the error, if any, that prevents this attempt from committing. After kLocksLost or
  /// kNoReplicas, a new attempt may succeed.
  const std::optional<Outcome>& error() const { return error_; }
  /// Returns true if the error is that a leader which had granted locks has failed or changed.
  bool has_lost_locks() const { return has_lost_locks_; }
  /// Returns true if some participating group does not have a majority of its replicas up.
  bool lacks_majority() const;
  bool uses_any(const std::function<bool(const KeyRef&)>& matches) const;
  const std::deque<KeyHolder>& names() const { return names_; }

  /// Returns whether the key is locked. If not, the next send_locks() asks for it.
  bool open(const KeyRef& key);
  /// Sends lock requests for the keys that open() has queued. Requires is_idle().
  void send_locks();

  /// Records that the transaction depends on a locked key. Returns true if the key is in another
  /// group and was not copied here. The caller must then access it through the next three
  /// methods, which correspond to those of ProcedureKeys.
  [[nodiscard]] bool use(const KeyRef& key);
  bool contains(const KeyRef& key) const { return keys_.contains(key.key); }
  [[nodiscard]] bool precompute(const Operation& operation);
  Outcome take_result(const KeyRef& key);
  uint64_t fingerprint(const KeyRef& key) const { return keys_.at(key.key).fingerprint; }

  /// Starts the prepare phase of two-phase commit. If `commits` is false, the participants discard
  /// the writes and only confirm that the reads were valid. If `blocked` is set, that client waits
  /// for the keys that were used.
  void prepare(bool commits, std::vector<KeyEffect> effects_on_copies,
               const BlockedClient* blocked);
  /// Returns the decision to commit, once all participants have agreed. The caller must log the
  /// record if it lists any participants.
  DecisionRecord take_decision();
  /// Returns the groups whose keys the transaction has read but not written. Call prepare() first.
  const std::vector<uint16_t>& readers() const { return readers_; }
  /// Returns the earliest expiry time among the keys that other groups' leaders have read or
  /// written for this transaction, without sending the keys here.
  uint64_t next_expiry_ms() const;
  /// Appends the version of each key that another group's leader has read or written for this
  /// transaction. With `with_writes`, a version includes the transaction's own writes.
  void add_seen_versions(bool with_writes, std::vector<KeyVersion>* versions) const;

 private:
  struct Participant {
    uint64_t steps = 0;
    uint64_t incarnation = 0;
    std::vector<KeyRef> requested;  // The keys that this participant has yet to lock.
    bool is_used = false;
    bool is_written = false;
  };
  struct Key {
    Participant* participant = nullptr;
    uint16_t group = 0;
    bool is_locked = false;
    bool is_copied = false;
    uint64_t fingerprint = 0;
    bool is_used = false;
    /// For a key that was not copied, its context when it was locked, and the last write since.
    CausalContext context = {};
    Dot written = {};
    uint64_t expires_ms = 0;
  };

  void send(uint16_t group, TransactionStep step, const Operation* operation = nullptr);
  void send_abort(uint16_t group);
  void on_reply(uint16_t group, TransactionStep::Kind kind, const ExecuteReply& reply);
  [[nodiscard]] bool take_locks(Participant& participant, const StepReply& reply);

  TermState& term_;
  const ExecuteRequest& request_;
  const LockAge age_;
  const TransactionId id_;
  StagedTransaction& staged_;
  std::map<uint16_t, Participant> participants_;  // The participants, indexed by group.
  std::vector<uint16_t> unasked_;  // The groups that the next send_locks() must contact.
  std::vector<uint16_t> readers_;
  std::deque<KeyHolder> names_;
  /// The keys in other groups, indexed by name. The views point into `names_`.
  std::unordered_map<std::string_view, Key> keys_;
  size_t locked_keys_ = 0;
  size_t steps_in_flight_ = 0;
  /// The result of the last operation executed at a participant, until take_result() is called.
  std::optional<Outcome> result_;
  std::optional<Outcome> error_;
  bool has_waited_ = false;
  bool has_lost_locks_ = false;
  CallbackGuard guard_;
};

/// Tracks the cross-group transactions that this leader, as their coordinator, has decided to
/// commit, until all their participants have committed too (docs/design/transactions.md).
class Decisions {
 public:
  explicit Decisions(TermState& term) : term_(term) {}

  /// Takes over the commit decisions that earlier leaders left in the log. Call it only after all
  /// entries of earlier terms are committed.
  void restore();
  /// Adds a commit decision to the batch for the next log entry. The participants will commit with
  /// the write quorum (W and DW) of `request`, except for `readers`, which only unlock their keys.
  void add(DecisionRecord record, const ExecuteRequest& request, std::vector<uint16_t> readers);
  /// Tells participants to commit once the decision is durable, and retries failed messages.
  /// Decisions at log indexes up to `relog_through` are appended again, so that the old entries can
  /// be truncated.
  void run(LogIndex relog_through, Now now);

  bool empty() const { return decisions_.empty(); }
  bool contains(const TransactionId& id) const { return decisions_.contains(id); }
  /// Returns true if the client's reply must wait because participants are still committing. The
  /// wait ends early if one of them cannot be reached.
  bool delays(const RequestId& request) const { return delayed_.contains(request); }
  bool delays_any() const { return !delayed_.empty(); }
  /// Returns true if some participant may have stored the request's writes on fewer than W
  /// replicas.
  bool may_lack_replicas(const RequestId& request) const {
    return request.sequence <= unconfirmed_;
  }

 private:
  struct Decision {
    DecisionRecord record;  // The decision. Participants are removed from its list as they commit.
    LogIndex logged_in = 0;
    /// The participants to which a commit message must be sent or resent.
    std::vector<uint16_t> unsent;
    uint8_t replicas = 0;
    uint8_t synced = 0;
    std::vector<uint16_t> readers = {};
    uint64_t retry_at_us = 0;
  };

  Decision& track(const DecisionRecord& record, LogIndex index);
  void send_commit(const Decision& decision, uint16_t participant);
  void on_reply(const TransactionId& id, uint16_t participant, const ExecuteReply& reply, Now now);

  TermState& term_;
  std::map<TransactionId, Decision> decisions_;
  std::set<RequestId> delayed_;
  /// The highest sequence number of a request for which a participant did not confirm that W
  /// replicas stored the commit.
  Stamp unconfirmed_ = 0;
  CallbackGuard guard_;
};

}  // namespace kindred::atomic
