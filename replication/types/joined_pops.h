#pragma once

#include <cstddef>
#include <vector>

#include "replication/types/workspace.h"

// Each request of a batch goes through all elements that the batch needs. So pops of one element
// (LPOP, RPOP, SPOP, ZPOPMIN, ZPOPMAX) that follow each other are computed as one.

namespace kindred {

/// Whether both are such pops, and of one kind.
[[nodiscard]] bool are_like_pops(const Operation& one, const Operation& other);

/// Appends the outcomes of `count` pops like `pop`, as if each had run by itself.
void run_pops(Workspace& key, const Operation& pop, size_t count, const MutationLimits& limits,
              std::vector<Outcome>* outcomes);

}  // namespace kindred
