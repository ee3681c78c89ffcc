#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "replication/ports/operation.h"
#include "replication/types/command.h"

namespace kindred {
struct Keyspace;
}  // namespace kindred

namespace kindred::types {

class Collection;

/// The parameters needed to build a read's reply from the key's state. It owns none of the data.
struct ReadQuery {
  OpKind kind = OpKind::kRead;
  OpFlags flags = 0;
  KeyRef key;
  std::string_view bytes;  // Operation::value.
  const Keyspace* keyspace = nullptr;
  uint64_t now_ms = 0;
  Interpreter interpreter = nullptr;
};

/// Turns the key's state in `outcome` into the reply to a read. With kWantAnswer, this runs the
/// read's command, such as an HGET or STRLEN. With kWithoutValues, the values are stripped. A
/// collection's elements are replaced by one entry with its type and expiry time.
void answer_read(const ReadQuery& query, Outcome* outcome);

/// Answers a read of a packed or paged collection without copying its elements. The result equals
/// that of answer_read(). The read must not have kWantState, unless it has kWantAnswer too.
[[nodiscard]] Outcome answer_in_place(const ReadQuery& query, Key& key, const State& head);

/// Answers a read of a large collection, or returns nullopt if that needs its full state.
///
/// The value of a DGET may be an encoded Command without a name, whose arguments name elements. The
/// returned state then holds all versions of those, plus the newest element so that the caller can
/// tell the type. `is_answered` is set, and `integer` is the total number of elements.
[[nodiscard]] std::optional<Outcome> read_collection(const Collection& all, const ReadQuery& query);

}  // namespace kindred::types
