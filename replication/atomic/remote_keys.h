#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "replication/atomic/staged_transaction.h"

namespace kindred {

/// The keys that one attempt of a transaction uses in other partitions, and its conversations with
/// their leaders. Each participant has at most one step in flight. Destroying the object aborts the
/// attempt, unless take_decision() was called.
class RemoteKeys {
 public:
  /// Copies are opened in `staged`. All arguments but `age` outlive this object.
  RemoteKeys(TermState& term, const ExecuteRequest& request, const LockAge& age,
             StagedTransaction& staged);
  RemoteKeys(const RemoteKeys&) = delete;
  RemoteKeys& operator=(const RemoteKeys&) = delete;
  ~RemoteKeys();

  const TransactionId& id() const { return id_; }
  bool is_idle() const { return steps_in_flight_ == 0; }
  bool awaits_locks() const { return locked_keys_ < keys_.size(); }
  bool has_waited() const { return has_waited_; }
  /// Set when the attempt cannot commit. After kLocksLost or kNoReplicas another one may succeed.
  const std::optional<Outcome>& error() const { return error_; }
  /// Whether membership reports that a participant has no majority.
  bool lacks_majority() const;
  bool uses_any(const std::function<bool(const KeyRef&)>& matches) const;

  /// Returns whether the key is locked. If not, the next send_locks() asks for it.
  bool open(const KeyRef& key);
  /// Requires is_idle().
  void send_locks();

  /// Notes that the result depends on an open key. Returns whether the key has stayed at another
  /// leader, so that the next three methods apply to it. They are as in ProcedureKeys.
  [[nodiscard]] bool use(const KeyRef& key);
  [[nodiscard]] bool precompute(const Operation& operation);
  Outcome take_result();
  uint64_t fingerprint(const KeyRef& key) const { return keys_.at(key.key).fingerprint; }

  /// Asks the participants for their votes. Without `commits` they only confirm the reads.
  void prepare(bool commits, std::vector<KeyEffect> effects_on_copies);
  /// Requires that all have voted. The caller must log the result if it has participants.
  DecisionRecord take_decision();

 private:
  struct Participant {
    uint64_t steps = 0;
    uint64_t incarnation = 0;
    std::vector<KeyRef> requested;  // they are not locked yet
    bool is_used = false;
    bool is_written = false;
  };
  struct Key {
    Participant* participant = nullptr;
    uint16_t partition = 0;
    bool is_locked = false;
    bool is_copied = false;
    uint64_t fingerprint = 0;
  };

  void send(uint16_t partition, TransactionStep step, const Operation* operation = nullptr);
  void send_abort(uint16_t partition);
  void on_reply(uint16_t partition, TransactionStep::Kind kind, const ExecuteReply& reply);
  [[nodiscard]] bool take_locks(Participant& participant, const StepReply& reply);

  TermState& term_;
  const ExecuteRequest& request_;
  const LockAge age_;
  const TransactionId id_;
  StagedTransaction& staged_;
  std::map<uint16_t, Participant> participants_;  // by partition
  std::vector<uint16_t> unasked_;                 // the participants that need a kLock step
  std::deque<KeyHolder> names_;
  std::unordered_map<std::string_view, Key> keys_;  // by the entries of `names_`
  size_t locked_keys_ = 0;
  size_t steps_in_flight_ = 0;
  std::optional<Outcome> result_;  // of the last kRun
  std::optional<Outcome> error_;
  bool has_waited_ = false;
  CallbackGuard guard_;
};

}  // namespace kindred
