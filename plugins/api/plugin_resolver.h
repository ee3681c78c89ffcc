// Adapts a C resolver plugin to the Resolver interface.
#pragma once

#include <memory>

#include "plugins/api/resolver.h"
#include "plugins/api/resolver_abi.h"

namespace kindred::plugins {

// `table` must have been validated by the loader and must outlive the resolver.
std::shared_ptr<const Resolver> make_plugin_resolver(const kindred_resolver_plugin* table);

}  // namespace kindred::plugins
