#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "replication/types/list_places.h"
#include "server/commands/elements.h"
#include "server/commands/stages.h"
#include "server/session/procedure_messages.h"

namespace kindred {

/// LEFT or RIGHT; nothing where the error is written.
[[nodiscard]] std::optional<ListEnd> list_end_argument(Call& call, size_t index);

/// LMOVE and RPOPLPUSH, from the key at argument 1 to the one at argument 2. Keys of one partition
/// are changed as one. Others may lie at different nodes: then the element is lent while it is
/// pushed, so that nobody else gets it, and taken only afterwards. Whatever fails, it shows in one
/// of the lists, and others can pop it again after a while if nobody came to take it.
class MoveElement : public Stages {
 public:
  MoveElement(ListEnd from, ListEnd to) : from_(from), to_(to) {}

 protected:
  /// The first try, or the next one after none_found().
  void begin(Call& call) override;
  /// The first key has no element.
  virtual void none_found(Call& call) { call.reply().null(); }
  /// Whether a failure that changed nothing is none_found(), too.
  virtual bool passes_over(const Outcome&) { return false; }
  /// Of the operation that decides which element is moved; see KeyWait::put_in_line().
  virtual void put_in_line(Operation*) const {}

 private:
  void send_to_leader(Call& call);
  void take_result(Call& call, Outcome& outcome);
  /// At the leader. It pushes before it pops, so a rotated list is never empty and keeps its TTL.
  void move_atomically(Call& call);
  /// True where something failed: then the reply is written, or this goes on by none_found().
  bool is_refused(Call& call, std::span<const Outcome> outcomes);

  // One after the other, where the keys are of two partitions.
  void look(Call& call);
  void lend(Call& call);
  void push(Call& call);
  void take(Call& call);
  void give_back(Call& call, Outcome refused);

  ProcedureRequest procedure_;
  ListEnd from_;
  ListEnd to_;
  std::string element_;
  std::string place_;     // the element's, while it is lent
  std::string bytes_[2];  // of the requests under way
};

}  // namespace kindred
