// The union conflict resolver, for values that represent sets.
#pragma once

#include <memory>

#include "plugins/api/resolver.h"

namespace kindred::plugins::resolvers {

// Returns the union resolver. If all values are JSON arrays, the result is an array of their
// distinct elements, sorted by canonical text. Otherwise it contains their distinct lines in byte
// order, with a trailing newline if any value had one. Empty values are ignored.
std::shared_ptr<const Resolver> make_union();

}  // namespace kindred::plugins::resolvers
