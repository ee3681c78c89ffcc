#pragma once

#include <boost/container/flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <utility>

namespace kindred {

/// Tracks a connection's procedures in flight. The shard keeps their order, but a procedure may be
/// rolled back and run again, and later commands must not pass it then
/// (docs/design/transactions.md).
class PipelineOrder {
 public:
  /// A procedure's part of the state. It lives in the reply slot.
  struct Entry {
    uint32_t bytes = 0;  // the memory that it holds; 0 if the slot has no procedure
    uint16_t partition = 0;
    bool is_confined = false;  // it is expected to stay within its partition
    bool is_barrier = false;   // no command may start before it ends
    bool awaits_head = false;  // its task is woken when all earlier commands have been answered
  };

  bool empty() const { return chains_.empty(); }
  size_t bytes() const { return bytes_; }
  /// Whether commands on the partition have to be sent as procedures.
  bool has_chain(uint16_t partition) const { return chains_.contains(partition); }
  /// Whether a command whose keys all lie in the partition may start.
  bool admits(uint16_t partition) const {
    return barriers_ == 0 && (unconfined_ == 0 || unconfined_partition_ == partition);
  }

  /// Adds an admitted procedure, and returns its ProcedureRequest::predecessor.
  uint64_t add(const Entry& entry, uint64_t id) {
    bytes_ += entry.bytes;
    if (!entry.is_confined) {
      ++unconfined_;
      unconfined_partition_ = entry.partition;
    }
    Chain& chain = chains_[entry.partition];
    ++chain.length;
    return std::exchange(chain.last_id, id);
  }
  void make_barrier(Entry& entry) { barriers_ += std::exchange(entry.is_barrier, true) ? 0 : 1; }
  void remove(Entry& entry) {
    bytes_ -= entry.bytes;
    unconfined_ -= entry.is_confined ? 0 : 1;
    barriers_ -= entry.is_barrier ? 1 : 0;
    if (--chains_[entry.partition].length == 0) {
      chains_.erase(entry.partition);
    }
    entry = {};
  }

 private:
  struct Chain {
    uint64_t last_id = 0;
    uint32_t length = 0;
  };

  boost::container::flat_map<uint16_t, Chain> chains_;  // by partition
  size_t bytes_ = 0;
  uint32_t barriers_ = 0;
  uint32_t unconfined_ = 0;
  uint16_t unconfined_partition_ = 0;
};

}  // namespace kindred
