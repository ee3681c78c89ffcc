#pragma once

#include <span>
#include <string>
#include <string_view>

#include "replication/base/result.h"
#include "replication/keyspace/keyspace.h"

namespace kindred {

/// Parses the arguments of KEYSPACE SET or the `keyspace` directive: a pattern followed by any of
/// `n N`, `r N`, `w N`, `registers on|off`, `resolver NAME`, `ttl MS`, `together PARTS`,
/// `quorum-scope global|local`, `leader-datacenter NAME`, `evict on|off`, `sloppy on|off` and
/// `counters exact|merge`. Options are case-insensitive and may appear once. `replicas` is the
/// default N.
Result<Keyspace> parse_keyspace(std::span<const std::string_view> words, uint32_t replicas,
                                DatabaseId database = 0);
/// Formats a keyspace in the syntax of parse_keyspace(), omitting default values.
[[nodiscard]] std::string keyspace_text(const Keyspace& keyspace);

}  // namespace kindred
