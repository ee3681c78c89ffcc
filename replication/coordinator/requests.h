#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/key_lines.h"
#include "replication/core/deadlines.h"
#include "replication/core/op_table.h"
#include "replication/core/shard_core.h"

namespace kindred {

/// The requests under way at this node: their ids, their deadlines, and how they are answered.
class Requests {
 public:
  explicit Requests(ShardCore& core);

  CoordinatedOp& make() {
    CoordinatedOp& op = table_.make();
    op.arrival = ++arrivals_;
    return op;
  }
  /// Null where nothing goes by this id any more.
  CoordinatedOp* find(uint64_t id) { return table_.find(id); }
  void free(CoordinatedOp& op) {
    lines_.leave(op);
    table_.free(op);
  }
  KeyLines& lines() { return lines_; }
  size_t size() const { return table_.size(); }
  std::vector<uint64_t> ids() const { return table_.ids(); }
  /// The same in the order in which they came: what is asked anew keeps it.
  std::vector<uint64_t> ids_by_arrival();
  template <typename Predicate>
  bool any_of(Predicate holds) const {
    return table_.any_of(holds);
  }

  /// A new id, so that no answer to what was asked before counts.
  void renew(CoordinatedOp& op);
  void wake_at(const CoordinatedOp& op, uint64_t at_us) { deadlines_.add(op.id, at_us); }
  /// Calls `due(id)` for those that are to be woken, and those whose deadline has come.
  template <typename Due>
  void expire(Now now, Due due) {
    deadlines_.expire(now.mono_us, due);
  }

  void answer(const Origin& origin, Outcome&& outcome);
  /// The same of a request that may have had a turn: those that shared it have its fate.
  void answer(const Origin& origin, CutTurn* turn, Outcome&& outcome);
  /// To the node that passed it on: nothing was done, another may run it.
  void refuse(const Origin& origin);
  /// Frees the request and answers it.
  void end(CoordinatedOp& op, Outcome&& outcome, Now now);
  [[gnu::noinline]] void fail(CoordinatedOp& op, OutcomeCode code, size_t needed, size_t seen,
                              Now now) {
    end(op, failure(op, code, needed, seen), now);
  }
  /// What is told of a request that failed: how many of which nodes it needed, and how many there
  /// were. Once something was written, nobody knows what becomes of it.
  Outcome failure(const CoordinatedOp& op, OutcomeCode code, size_t needed, size_t seen);

 private:
  void answer_all(const Origin& origin, CutTurn& turn, const Outcome& outcome);
  void name_unmet(const CoordinatedOp& op, Outcome* outcome) const;

  ShardCore& core_;
  OpTable<CoordinatedOp> table_;
  Deadlines deadlines_;
  KeyLines lines_;
  uint64_t arrivals_ = 0;
};

}  // namespace kindred
