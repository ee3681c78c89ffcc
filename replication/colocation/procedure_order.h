#pragma once

#include <boost/container/flat_map.hpp>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

#include "replication/ports/procedure.h"

namespace kindred::colocation {

struct Footprint;

/// Keeps a connection's pipelined commands in order while procedures (scripts, transactions and
/// multi-key commands) are in flight. A shard orders only requests that are sent to
/// the same group. A later command could therefore overtake a procedure that uses several
/// groups, or one that is rolled back and sent again. This class decides when later commands
/// must wait (docs/design/transactions.md).
class ProcedureOrder {
 public:
  /// The ordering state of one script, transaction or multi-key command in flight. The caller keeps
  /// it with the command.
  struct Entry {
    uint64_t id = 0;
    uint32_t bytes = 0;  // The memory that the request occupies, or 0 if this entry is unused.
    uint16_t home = 0;
    bool spans_groups = false;
    /// Whether later commands on the same groups must wait for this request to finish, instead
    /// of being pipelined behind it.
    bool ends_chain = false;
    /// Whether the request can access only the keys named in its arguments, which a script never
    /// is.
    bool is_confined = false;
    /// Whether all later commands of the connection must wait for this request to finish.
    bool is_barrier = false;
    /// Whether the request is to continue once all earlier commands have been answered.
    bool awaits_head = false;
  };

  bool empty() const { return chains_.empty(); }
  size_t bytes() const { return bytes_; }
  /// Returns whether a procedure (a script, transaction or multi-key command) in flight uses the
  /// group. Later commands on that group must then be sent as procedures too, so that they
  /// cannot overtake it.
  bool has_chain(uint16_t group) const { return chains_.contains(group); }
  /// Returns whether a command on the groups in `footprint` can start now without overtaking a
  /// script, transaction or multi-key command in flight.
  bool admits(const Footprint& footprint) const;
  /// Returns whether all requests in flight went to this group's leader. A strict command may
  /// overlap only with those, whatever its keys, because any of them can be given back.
  bool has_only_home(uint16_t group) const;

  /// Registers a request that admits() has allowed to start, and returns the position to send with
  /// it. `follows_commands` says whether earlier commands other than procedures are unanswered.
  ProcedurePosition add(const Entry& entry, const Footprint& footprint, bool follows_commands);
  /// Prepares to continue a request that its leader has given back, or that has failed. Nothing new
  /// starts until it ends. It may be sent again once all earlier commands have been answered, with
  /// a new id and no predecessor.
  void take_back(Entry& entry) { barriers_ += std::exchange(entry.is_barrier, true) ? 0 : 1; }
  /// Unregisters a finished request. Requests must be removed in the order in which they were
  /// added.
  void remove(Entry& entry);

  /// Whether commands that were routed under an older cluster configuration may be in flight.
  bool has_stale_routes() const { return has_stale_routes_; }
  void set_stale_routes(bool are_stale) { has_stale_routes_ = are_stale; }

 private:
  /// The sequence of requests in flight that use one group. All of them were sent to the leader
  /// of the same group, `home`, which runs them in order.
  struct Chain {
    uint64_t last_id = 0;
    uint16_t home = 0;
    bool is_ended = false;
    /// Local transactions run at a replica of their partition, and form their own chains.
    std::optional<uint16_t> local_partition;
  };

  boost::container::flat_map<uint16_t, Chain> chains_;  // Keyed by group.
  size_t bytes_ = 0;
  uint32_t barriers_ = 0;
  uint32_t unconfined_ = 0;
  uint16_t unconfined_home_ = 0;
  bool has_stale_routes_ = false;
};

}  // namespace kindred::colocation
