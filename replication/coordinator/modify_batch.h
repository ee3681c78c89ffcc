#pragma once

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "replication/core/op_table.h"
#include "replication/core/streaks.h"
#include "replication/ports/key_holder.h"
#include "replication/ports/messages.h"
#include "replication/ports/operation.h"
#include "replication/quorum/quorum.h"

namespace kindred {

struct ComputedAside;

/// Read-modify-writes that go together: those that wait for one key, or one transaction on several.
/// They look once, are computed one after the other, and leave as one write that has one fate.
struct ModifyBatch {
  enum class Phase : uint8_t {
    kLooking,    // nothing is written yet
    kProposing,  // of several keys: the owners vote on the write
    kOffering,   // of a streak: sent, and stored here once another copy has taken it
    kWriting,    // stored here and sent; waits for acks
    kSettling,   // answered; until every owner holds it or has a hint
  };
  struct Key {
    KeyHolder key;
    Digest digest = 0;                 // of what this node holds
    State seen;                        // what other copies hold beyond that, merged; owned
    bool has_seen = false;             // there is something in `seen`
    bool has_changed = false;          // at this node, while the others were asked
    std::vector<CausalContext> known;  // to each of those copies
  };
  /// An owner that was sent a look.
  struct Asked {
    enum class Status : uint8_t { kWaiting, kDone };
    NodeId node = 0;
    Status status = Status::kWaiting;
    uint32_t catch_ups = 0;  // it has answered, and counts once so many have ended
  };

  /// Its place in a streak.
  enum class InStreak : uint8_t {
    kNo,
    kBefore,  // if nobody else uses the key, the next batch opens one
    kOpens,   // its look tells of stamps for the writes after it, too
    kOffers,  // it takes the next of these, without a look
  };
  /// While kOffering.
  struct Offer {
    Value record;  // owned
    boost::container::small_vector<std::pair<NodeId, ReplicateAck>, 2> answers;
    bool is_ending = false;
  };

  uint64_t id = 0;  // a new one for each look, and for each epoch's writes
  Phase phase = Phase::kLooking;
  boost::container::small_vector<Key, 1> keys;
  boost::container::small_vector<uint64_t, 4> requests;  // in the order in which they came
  std::vector<Outcome> outcomes;                         // theirs, once computed
  bool is_transaction = false;
  bool is_agreed = false;  // by the owners' vote
  NodeId lender = 0;       // the first owner, where it runs on a loan of its key
  NodeId borrower = 0;     // at the first owner: the last one, whose write may be under way
  Epoch epoch = 0;
  ResolvedQuorum quorum;
  Dot dot;             // told
  Dot written;         // the same, but lower in a streak
  Stamp gap = 0;       // stamps below it that are the write's, too
  uint32_t looks = 0;  // begun so far
  uint64_t started_us = 0;
  uint64_t deadline_us = 0;
  uint64_t asked_us = 0;  // when owners were last sent something

  boost::container::small_vector<Asked, 3> asked;
  AckSet seen;      // owners whose copies count
  AckSet told;      // owners that keep the dot in mind
  Round clean = 0;  // what all that was seen is clean for

  AckSet acks;
  boost::container::small_vector<NodeId, 3> waiting;  // asked to store, not answered
  boost::container::small_vector<NodeId, 3> refused;  // to be asked again: they go by another epoch
  boost::container::small_vector<NodeId, 1> outrun;   // were told of a higher dot meanwhile
  uint64_t stored_as = 0;                             // the id under which this copy stored it
  bool is_storing = false;                            // and still does
  uint64_t end_moved_ms = 0;                          // see Workspace

  InStreak in_streak = InStreak::kNo;
  Streak streak;  // as its write leaves it
  Offer offer;

  std::shared_ptr<ComputedAside> aside;  // its first request, on a large string
  uint32_t aside_tries = 0;
  bool is_lengthy = false;   // a transaction that was too much work for the loop
  bool is_bulk = false;      // as many elements as one may have; more may wait
  bool is_released = false;  // its keys are the next batches'

  void reset() {
    aside_tries = 0;
    is_released = is_lengthy = is_bulk = false;
    phase = Phase::kLooking;
    keys.clear();
    requests.clear();
    outcomes.clear();
    is_transaction = false;
    is_agreed = false;
    lender = borrower = 0;
    in_streak = InStreak::kNo;
    dot = Dot{};
    gap = 0;
    looks = 0;
    is_storing = false;
    end_moved_ms = 0;
    forget_answers();
  }
  /// Large values don't wait for the entry's next use.
  void let_go() {
    aside.reset();
    keys.clear();
    outcomes.clear();
  }
  /// While the partition moves: how many of its new owners know of the dot.
  size_t new_owners_told() const {
    return static_cast<size_t>(std::ranges::count(told.all(), true, &Ack::is_new_owner));
  }
  /// Answers to what was asked under an earlier id count no more.
  void forget_answers() {
    aside.reset();
    asked.clear();
    seen.clear();
    told.clear();
    acks.clear();
    waiting.clear();
    refused.clear();
    outrun.clear();
  }
  uint16_t partition() const { return keys.front().key.partition(); }
};

}  // namespace kindred
