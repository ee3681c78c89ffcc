#pragma once

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <boost/intrusive/list_hook.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "replication/hints/hint_book.h"
#include "replication/ports/key_holder.h"
#include "replication/ports/large_ports.h"
#include "replication/ports/messages.h"
#include "replication/ports/operation.h"
#include "replication/ports/ports.h"
#include "replication/quorum/quorum.h"

namespace kindred {

struct CoordinatedOp;

/// Tells a node's client connections apart. The requests of one take effect on each partition in
/// the order in which they came.
using ConnectionId = uint64_t;
inline constexpr ConnectionId kNoConnection = ~ConnectionId{0};

/// Who waits for a request: a client of this node, or the node that passed it on.
struct Origin {
  ClientToken client = 0;
  ConnectionId connection = kNoConnection;
  NodeId passer = 0;  // 0: our own client
  MessageId passed_id = 0;
  bool as_fallback = false;  // the passer has no whole primary in reach

  bool passed_on() const { return passer != 0; }
};

/// A write whose turn has come (CutQueues), and the requests that were computed with it.
struct CutTurn {
  struct Sharer {
    Origin origin;
    Outcome outcome;  // if the write comes through
  };
  std::vector<Sharer> sharers;
};

/// A request's place among those of its connection on its partition (KeyLines).
struct LinePlace {
  static constexpr NodeId kLeader = ~NodeId{0};  // for `runs_at`: whichever node leads

  ConnectionId connection = kNoConnection;  // none: it stands in no line
  uint16_t partition = 0;                   // in the first layer
  CoordinatedOp* before = nullptr;
  CoordinatedOp* behind = nullptr;
  CoordinatedOp* next_line = nullptr;  // of the last one: the last of another line in its bucket
  NodeId runs_at = 0;                  // 0: nowhere
  uint64_t left_us = 0;                // when it last left for there; 0: never
  bool is_overtaken = false;           // one behind it has ended, and may have taken effect

  bool is_under_way() const { return runs_at != 0; }
  bool is_alone() const { return before == nullptr && behind == nullptr && !is_overtaken; }
};

/// A quorum read under way (Reads).
struct ReadState {
  enum class Phase : uint8_t {
    kLoading,   // waits for what this node holds
    kAsking,    // waits for replicas' answers
    kAnswered,  // the client has its answer; late replies feed read repair
  };
  /// A replica that was asked.
  struct Asked {
    enum class Status : uint8_t {
      kWaiting,
      kDone,
      kFailed,
      kRefused,  // goes by another epoch: to be asked again
    };
    NodeId node = 0;
    Status status = Status::kWaiting;
    bool full_state = false;
    bool is_fallback = false;
    bool is_catching_up = false;  // it has answered, and differs in a large collection
    bool is_empty = false;        // a fallback without a hint
    Digest digest = 0;
  };

  Phase phase = Phase::kLoading;
  QuorumRule rule;
  State merged;     // of all states seen so far, owned
  Round clean = 0;  // what `merged` is clean for
  Digest local_digest = 0;
  bool differs = false;   // somebody holds another state than this node
  uint64_t asked_us = 0;  // when others were first asked
  AckSet acks;
  boost::container::small_vector<Asked, 3> asked;
  std::vector<ReplicaReport> reports;  // kExplain
  /// Of a large collection, what this node's copy answered when the read began: it stands if the
  /// others hold the same.
  std::unique_ptr<Outcome> answer;
  bool wants_full_states = false;  // they did not: their states are merged
  /// Owners whose states this node's copy has taken in since the read came. They count unasked.
  std::vector<NodeId> caught_up;
  uint64_t passed_on_ms = 0;  // by the clock of the node that passed it on; 0: none did

  void forget_answers() {
    answer.reset();
    acks.clear();
    asked.clear();
    reports.clear();
    differs = false;
  }
};

/// Keeps the others' order. False where it is not among them.
template <typename Nodes>
bool remove_node(Nodes& nodes, NodeId node) {
  bool is_found = false;
  for (size_t i = 0; i < nodes.size(); ++i) {
    if (is_found) {
      nodes[i - 1] = nodes[i];
    }
    is_found = is_found || nodes[i] == node;
  }
  if (is_found) {
    nodes.pop_back();
  }
  return is_found;
}

/// How a plain write stands with its partition's leader (WriteOrdering).
struct WriteOrder {
  enum class Phase : uint8_t {
    kCollecting,
    kConfirming,  // the leader is asked whether it has the write
    kOvertaken,   // the leader has a later write and has not read this one
    kRepeating,   // the leader is asked to write it again
    kOrdered,
    kLeaderless,
    kUnknown,
  };
  Phase phase = Phase::kCollecting;
  bool has_acks = false;
  bool has_mixed_terms = false;
  bool has_leader = false;
  Term term = 0;  // the highest that was reported
  uint64_t ask_at_us = 0;
  Dot dot;  // kOrdered: the write's final dot

  void add(const ReplicateAck& ack) {
    has_mixed_terms |= has_acks && ack.term != term && !KINDRED_BUG(set_acks_of_any_term);
    has_acks = true;
    has_leader |= ack.is_leader || KINDRED_BUG(set_without_leader);
    term = std::max(term, ack.term);
  }
  /// Whether the acknowledgements are of one term, and include its leader if it has one.
  bool is_accepted() const { return !has_mixed_terms && (term == 0 || has_leader); }
  bool is_at_leader() const { return phase == Phase::kConfirming || phase == Phase::kRepeating; }
};

/// A write under way (Writes), with the hints for owners that lack it (WriteHints).
struct WriteState {
  enum class Phase : uint8_t {
    kLoading,       // waits for what this node holds; nothing is written yet
    kLoadingAgain,  // the same after the write was stored: it is stamped or sent once more
    kSent,          // waits for acks
    kSettling,      // answered; until every primary has acked or has a hint
  };
  /// A fallback that was asked to keep a hint.
  struct HintPlace {
    NodeId target = 0;
    NodeId holder = 0;
    bool is_over = false;  // it answered
  };

  Phase phase = Phase::kLoading;
  AckSet acks;
  boost::container::small_vector<NodeId, 3> waiting;  // asked to store, not answered
  boost::container::small_vector<NodeId, 3> refused;  // go by another epoch: to be asked again
  Dot dot;
  Dot highest;  // highest dot that an ack reported
  WriteOrder order;
  NewVersion version;      // while the write waits for acks, its value lies in kept_value
  std::string kept_value;  // its memory is used again
  bool has_version = false;
  bool is_register = false;
  bool had_quorum = false;    // before it is stamped again
  bool is_replaced = false;   // by a later one of this node that has succeeded
  uint8_t effects = 0;        // of a SET or DPUT, by this copy
  bool covers_read = false;   // a SET that is no register write: it replaces what it read first
  CausalContext first_cover;  // of a register write: the state's context just after it
  Outcome outcome;            // what to tell once the write is through

  // Where this node stands in for a primary.
  HintMark home_before;    // of its hint, before the write
  Value home_record;       // what was stored there: the hint may be delivered meanwhile
  Round home_clean = 0;    // what that is clean for
  bool is_change = false;  // this node is an owner, and these two are of the change that it hints

  boost::container::small_vector<HintPlace, 1> hints;
  boost::container::small_vector<NodeId, 1> unhinted;  // primaries whose hint waits for a load
  bool loads_for_hints = false;
  bool keeps_hints_itself = false;  // no fallback is asked any more

  HintPlace* hint_place(NodeId holder) {
    const auto place = std::find_if(hints.begin(), hints.end(), [holder](const HintPlace& one) {
      return one.holder == holder && !one.is_over;
    });
    return place == hints.end() ? nullptr : &*place;
  }
  const HintPlace* hint_place(NodeId holder) const {
    return const_cast<WriteState*>(this)->hint_place(holder);
  }
  void forget_answers() {
    acks.clear();
    order = {};
    waiting.clear();
    refused.clear();
    hints.clear();
    unhinted.clear();
    loads_for_hints = false;
  }
};

/// One request under way at its coordinator, or at the node that passed it on. What only one part
/// of the coordinator needs is in that part's state.
struct CoordinatedOp {
  enum class Stage : uint8_t {
    kElsewhere,  // waits for another node's outcome
    kDelayed,    // nothing is done yet: to be placed again once the epochs may agree
    kHeld,       // nothing is done yet: waits for others of its line. Its time stands still
    kAtLeader,   // the Forwarder has it, and keeps its deadline
    kBehindLog,  // nothing is done yet: waits for a log entry of its key to be decided
    kQueued,     // nothing is done yet: waits for its turn, as owners are missing
    kReading,
    kWriting,
  };
  using Hook = boost::intrusive::list_member_hook<
      boost::intrusive::link_mode<boost::intrusive::auto_unlink>>;
  /// Memory that an entry not in use holds on to for values.
  static constexpr size_t kKeptBytesMax = 4096;

  uint64_t id = 0;
  uint64_t arrival = 0;  // grows from request to request
  Origin origin;
  OpKind kind = OpKind::kRead;
  uint16_t flags = 0;  // the operation's
  Stage stage = Stage::kElsewhere;
  KeyHolder key;
  uint64_t started_us = 0;
  uint64_t deadline_us = 0;
  QuorumSpec spec;
  Epoch epoch = 0;  // that `quorum` and what is under way go by
  ResolvedQuorum quorum;
  Operation operation;   // as asked, owned; only where a later step needs it (keep())
  NodeId home = 0;       // the primary that this node, a fallback, stands in for; 0: it is one
  bool written = false;  // something was stored: from then on a failure leaves the outcome unknown

  // Placing
  boost::container::small_vector<NodeId, 3> tried;  // nodes that refused
  bool was_refused_by_epoch = false;                // one of them only because of its epoch
  uint64_t passed_on_us = 0;                        // when it was last, or patience began anew
  uint64_t held_us = 0;                             // since when it is kHeld
  LinePlace line;

  // LeaderRequests
  Stamp leader_sequence = 0;     // of its request at the Forwarder
  Stamp fence = 0;               // of a forwarded SET: its coordinator may not write it above this
  bool needs_leader = false;     // a read or SET that has turned out to need the leader
  bool is_leaderless = false;    // it has fallen back to a plain quorum
  bool goes_on_in_cuts = false;  // computes and takes nothing: fallbacks may stand in

  std::shared_ptr<CutTurn> turn;  // until it is answered

  ReadState read;
  WriteState write;
  Hook open_register;  // among OpenRegisters

  /// What was asked under its id before counts no more.
  void forget_answers() {
    read.forget_answers();
    write.forget_answers();
  }

  void reset() {
    origin = Origin{};
    stage = Stage::kElsewhere;
    home = 0;
    written = false;
    tried.clear();
    was_refused_by_epoch = false;
    forget_answers();
    read.wants_full_states = false;
    read.caught_up.clear();
    read.passed_on_ms = 0;
    needs_leader = is_leaderless = false;
    fence = 0;
    write.dot = Dot{};
    write.highest = Dot{};
    write.has_version = false;
    write.is_register = write.is_replaced = false;
    write.effects = 0;
    write.covers_read = false;
    write.keeps_hints_itself = false;
    if (write.kept_value.capacity() > kKeptBytesMax) {
      std::string().swap(write.kept_value);
    }
  }

  /// Large values don't wait for the entry's next use.
  void let_go() {
    const auto is_large = [](const Value& value) { return value.size() >= kLargeValueBytes; };
    if (is_large(write.version.value)) {
      write.version.value = Value{};
    }
    if (is_large(operation.value)) {
      operation.value = Value{};
    }
    if (write.home_record.size() != 0) [[unlikely]] {
      write.home_record = Value{};
      write.is_change = false;
    }
    open_register.unlink();
    turn.reset();
    read.answer.reset();
    if (read.merged.siblings.capacity() > kManyElements) [[unlikely]] {
      read.merged.clear();
      read.merged.siblings.shrink_to_fit();
    }
    if (std::ranges::any_of(read.merged.siblings,
                            [&](const Sibling& sibling) { return is_large(sibling.value); })) {
      read.merged.clear();
    }
  }

  /// Keeps what was asked for later steps.
  [[gnu::noinline]] void keep(const Operation& asked) {
    if (&asked == &operation) {
      return;
    }
    operation = asked;
    operation.key = key.ref();
    operation.value.own();
  }

  /// Keeps the version's value for a re-stamp in a later step.
  void keep_version() {
    Value& value = write.version.value;
    if (!value.is_owned() && value.bytes().data() != write.kept_value.data()) {
      write.kept_value.assign(value.bytes());
      value = Value::borrowed(write.kept_value);
    }
  }
};

}  // namespace kindred
