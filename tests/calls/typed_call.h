#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "replication/ports/operation.h"
#include "replication/types/command.h"
#include "tests/calls/string_call.h"

// Commands on collections for the simulator and for other tests that run shards without the server.
// They call the same typed functions as the Redis commands.

namespace kindred::calls {

/// The kinds of call. A number is returned in Outcome::integer. Elements are returned in
/// Outcome::value as items (see ItemWriter): each name, and its value if the type has values.
enum class What : uint8_t {
  // These are reads.
  kFind,   // Returns the value of each named element, or a missing item.
  kCount,  // Returns the number of elements.
  kRange,  // Returns all elements of a list or a sorted set by rank.
  // These are writes.
  kPut,             // Executes HSET or SADD, and returns how many elements are new.
  kRemove,          // Removes the named elements, and returns how many existed.
  kReplace,         // Replaces the key, whatever its type, with the given elements.
  kIncrement,       // Adds `integer` to the named field, and returns the sum.
  kExpireFields,    // Gives the named fields the expiry time `integer`, which may be kNoFieldTtl.
  kSetFields,       // Writes pairs of a name and a value with the expiry time `integer`.
  kPush,            // Executes RPUSH, and returns the new length.
  kPop,             // Executes LPOP, SPOP or ZPOPMIN, and returns up to `integer` elements.
  kPopLast,         // Executes RPOP, and returns up to `integer` elements.
  kSetScore,        // Executes ZADD. It takes the score_bytes() of a score, and a member.
  kIncrementScore,  // Executes ZINCRBY with the same arguments.
  kAddEntry,        // Executes XADD with the id "*". It takes the encoded fields.
  kTrimEntries,     // Executes XTRIM with MINID. It takes the binary form of the id.
  kCreateGroup,     // Creates the named group at the id 0-0, and the stream if it is missing.
  /// Takes a group and a consumer, and delivers up to `integer` new entries without making them
  /// pending. Returns the binary id and the fields of each, or nothing if the group is missing.
  kReadGroup,
  kAddHashed,  // Executes PFADD.
};

/// One call on a key. It does not own its arguments.
struct TypedCall {
  What what = What::kCount;
  uint8_t type = kTypeHash;
  int64_t integer = 0;
  uint32_t seed = 0;  // It selects the members that kPop takes from a set.
  std::vector<std::string_view> arguments = {};
};

/// Builds the operation for a call, with the flags that the server sets for the same Redis command.
/// The result owns its value.
[[nodiscard]] Operation operation_for(const KeyRef& key, const TypedCall& call);

/// The types::Interpreter of those operations and of the string calls.
void interpret(const types::Command& command, types::Key& key, Outcome* outcome);

}  // namespace kindred::calls
