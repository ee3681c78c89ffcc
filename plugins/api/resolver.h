// The interface for conflict resolvers, which merge a key's concurrent values (siblings) into one.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "plugins/api/status.h"

namespace kindred::plugins {

// Implementations must be thread-safe, and must not block because they run on event loops.
class Resolver {
 public:
  virtual ~Resolver() = default;

  // Merges the sibling `values`, which are arbitrary bytes, into one value. All nodes must agree,
  // so the result may depend only on the key and the set of values, not on order, duplicates, time
  // or other state. The result is written back, so resolving it again with any of its inputs must
  // return the same result.
  // If this fails, reads return the newest sibling and read-modify-write commands are refused.
  virtual Status resolve(std::string_view key, std::span<const std::string_view> values,
                         std::string* resolved) const = 0;
};

}  // namespace kindred::plugins
