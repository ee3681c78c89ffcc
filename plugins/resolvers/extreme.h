// The max and min conflict resolvers.
#pragma once

#include <cstdint>
#include <memory>

#include "plugins/api/resolver.h"

namespace kindred::plugins::resolvers {

enum class Extreme : std::uint8_t { kMax, kMin };

// Returns a resolver that picks the largest or smallest number. Numbers always win over non-numeric
// values. Equal numbers and non-numeric values are compared bytewise.
std::shared_ptr<const Resolver> make_extreme(Extreme extreme);

}  // namespace kindred::plugins::resolvers
