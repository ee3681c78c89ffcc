#pragma once

#include <optional>
#include <string>

#include "replication/types/list/list_positions.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/stages.h"

namespace kindred::commands {

/// Parses LEFT or RIGHT. On failure, writes an error reply and returns nullopt.
[[nodiscard]] std::optional<types::ListEnd> list_end_argument(Call& call, size_t index);

/// Moves an element from the list at argument 1 to the list at argument 2. The partition leader
/// runs all its steps atomically. It pushes before it pops, so a failed push changes nothing. For
/// the same reason, rotating a list never empties it, which would drop its TTL.
class MoveElement final : public Stages {
 public:
  MoveElement(types::ListEnd from, types::ListEnd to) : from_(from), to_(to) {}

 private:
  void begin(Call& call) override;
  void push(Call& call);
  void pop(Call& call);

  types::ListEnd from_;
  types::ListEnd to_;
  std::string element_;
  std::string bytes_;  // The storage for the encoded request in flight.
};

}  // namespace kindred::commands
