// An owned copy of a hiredis reply, and the mapping of Redis errors to engine statuses.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "plugins/api/status.h"

struct redisReply;

namespace kindred::plugins::redis {

using Command = std::vector<std::string>;

struct Reply {
  enum class Kind : std::uint8_t { kNil, kText, kInteger, kArray, kError };
  Kind kind = Kind::kNil;
  std::string text;  // Set for kText and kError.
  std::int64_t integer = 0;
  std::vector<Reply> elements;  // Set for kArray.

  bool is_error() const { return kind == Kind::kError; }
};

// Returns a deep copy of `reply`.
Reply own(const redisReply& reply);

// Converts a Redis error from the server named `where`. kNoSpace and kReadOnly mean that nothing
// was applied.
Status status_of_error(const std::string& where, const std::string& error);

// Checks a transaction's replies, from MULTI to EXEC. Returns the first error, or kOk if all
// commands succeeded.
Status status_of_transaction(const std::string& where, const std::vector<Reply>& replies);

}  // namespace kindred::plugins::redis
