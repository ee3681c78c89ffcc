#pragma once

#include <span>
#include <vector>

#include "replication/core/op_table.h"
#include "replication/core/shard_core.h"

namespace kindred::replica {

/// Answers anti-entropy requests for Merkle tree nodes and key digests. A replica answers only if
/// it is fully bootstrapped and has the same cluster configuration and last flush as the requester.
class TreeResponder {
 public:
  explicit TreeResponder(core::ShardCore& core);

  void on_tree_fetch(NodeId from, const TreeFetch& message);
  void on_key_digests_fetch(NodeId from, const KeyDigestsFetch& message);
  void on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries, bool done);

 private:
  struct Reading {
    uint64_t id = 0;
    NodeId from = 0;
    KeyDigestsFetch request;  // Its `after_key` is cleared, because the message owned those bytes.
  };

  FetchStatus status_for(NodeId from, uint16_t partition, Epoch epoch, Stamp flush_stamp) const;

  core::ShardCore& core_;
  core::OpTable<Reading> table_;
  std::vector<uint64_t> hashes_;
  std::vector<StateDigest> digests_;
};

}  // namespace kindred::replica
