#pragma once

#include <boost/container/flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <utility>

namespace kindred {

struct Footprint;

/// Tracks a connection's procedures in flight. The shard orders only requests with the same home
/// partition, and a procedure may be rolled back and sent again. This class keeps later commands
/// from passing a procedure in either case (docs/design/transactions.md).
class PipelineOrder {
 public:
  /// A procedure's part of the state. It lives in the reply slot.
  struct Entry {
    uint64_t id = 0;
    uint32_t bytes = 0;  // The procedure's memory use, or 0 if the slot has no procedure.
    uint16_t home = 0;
    bool spans_partitions = false;
    /// Whether later procedures must not name this one as their predecessor.
    bool ends_chain = false;
    bool is_confined = false;  // Whether the procedure is expected to use only its declared keys.
    bool is_barrier = false;   // Whether all later commands must wait for this procedure to end.
    /// Whether to wake the task once all earlier commands have been answered.
    bool awaits_head = false;
  };

  bool empty() const { return chains_.empty(); }
  size_t bytes() const { return bytes_; }
  /// Whether commands on the partition have to be sent as procedures.
  bool has_chain(uint16_t partition) const { return chains_.contains(partition); }
  /// Whether the procedures in flight allow a command with these keys to start.
  bool admits(const Footprint& footprint) const;

  /// Adds an admitted procedure, and returns its ProcedureRequest::predecessor.
  uint64_t add(const Entry& entry, const Footprint& footprint);
  void make_barrier(Entry& entry) { barriers_ += std::exchange(entry.is_barrier, true) ? 0 : 1; }
  /// Procedures are removed in the order in which they were added.
  void remove(Entry& entry);

 private:
  /// The procedures that use one partition. They all have the same home.
  struct Chain {
    uint64_t last_id = 0;
    uint16_t home = 0;
    bool is_ended = false;
  };

  boost::container::flat_map<uint16_t, Chain> chains_;  // Keyed by partition.
  size_t bytes_ = 0;
  uint32_t barriers_ = 0;
  uint32_t unconfined_ = 0;
  uint16_t unconfined_home_ = 0;
};

}  // namespace kindred
