// The built-in conflict resolvers: union, max and min.
#pragma once

#include "plugins/api/registry.h"

namespace kindred::plugins::resolvers {

Status register_builtin_resolvers(ResolverRegistry* registry);

}  // namespace kindred::plugins::resolvers
