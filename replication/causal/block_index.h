#pragma once

#include <string_view>

#include "replication/causal/value.h"

namespace kindred {

/// Finds the large block that a view lies in. Any thread calls it, so it is the host's to provide.
/// Without one no view is traced, and whoever keeps one copies it.
class BlockIndex {
 public:
  virtual ~BlockIndex() = default;
  virtual void add(ByteBlock& block) = 0;
  /// Also of a block that was never added.
  virtual void remove(ByteBlock& block) = 0;
  /// Null where the bytes lie in none.
  virtual ByteBlock* holding(std::string_view bytes) = 0;
};

/// Before other threads use blocks. The index lives as long as the process.
void set_block_index(BlockIndex* index);

}  // namespace kindred
