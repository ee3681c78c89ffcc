#pragma once

#include <string_view>

#include "replication/causal/value.h"

namespace kindred {

/// Finds the large ByteBlock that contains a given range of bytes. The index must be thread-safe,
/// so the host program provides it. Without an index, code that keeps a value has to copy its
/// bytes.
class BlockIndex {
 public:
  virtual ~BlockIndex() = default;
  virtual void add(ByteBlock& block) = 0;
  /// Removes the block. Removing a block that was never added is allowed.
  virtual void remove(ByteBlock& block) = 0;
  /// Returns the block that contains `bytes`, or null if there is none.
  virtual ByteBlock* holding(std::string_view bytes) = 0;
};

/// Installs the index, which must live as long as the process. Call this before other threads use
/// blocks.
void set_block_index(BlockIndex* index);

}  // namespace kindred
