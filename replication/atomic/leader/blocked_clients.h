#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "replication/atomic/leader/working_set.h"
#include "replication/ports/blocking.h"
#include "replication/ports/leader_messages.h"

namespace kindred::atomic {

/// The clients that are blocked on the keys of one group, during one term of its leader
/// (docs/design/blocking.md). A write to such a key reserves it: the key stays locked until its
/// clients have been served in order. A client's requests run at one leader, its home. The leaders
/// of its other keys only keep its place, and call the home when its turn has come.
class BlockedClients {
 public:
  using Id = BlockedClient::Id;
  /// What the Executor must do with a client's request.
  struct Call {
    enum class Kind : uint8_t {
      kRun,     // Run it again.
      kRenew,   // Answer it, so that the client's node sends another.
      kCancel,  // End it, because the client's node may have failed.
    };
    Kind kind = Kind::kRun;
    RequestId request;
  };
  /// The last log index that serves the clients of a reserved key, or UINT64_MAX until that is
  /// known. The write's reply waits for it, so that no later read finds the consumed elements.
  using ServedAt = std::shared_ptr<const LogIndex>;

  BlockedClients(LogContext& context, uint16_t group, WorkingSet& working_set)
      : context_(context), group_(group), working_set_(working_set) {}

  static Id id_of(const ExecuteRequest& request) {
    return {request.requester, request.blocking.ticket};
  }
  bool empty() const { return clients_.empty() && lines_.empty(); }
  bool has_reservations() const { return !reserved_.empty(); }

  // The following methods are for a client's home.

  /// Makes `request` the client's current request. If its node is in doubt, the client cannot wait
  /// here, and its request runs only once.
  void attach(const ExecuteRequest& request, Now now);
  /// Records that the request has been executed. Unless `keeps_place` is set, the wait ends.
  void detach(const ExecuteRequest& request, bool keeps_place);
  /// Returns the client if `request` is its current one and may wait, and otherwise null.
  const BlockedClient* find_waiting(const ExecuteRequest& request) const;
  /// Records that the client has a place in another group.
  void note_participant(const Id& id, uint16_t group) { clients_.at(id).groups.insert(group); }
  /// Records that the request has found nothing in `keys`, which it still has locked.
  void wait_here(const Id& id, std::span<const KeyRef> keys);
  /// Records that the request now waits for a Call.
  void park(const Id& id);
  /// If it is the client's turn, returns the lock priority that lets its request pass the
  /// reservation. The request must then start afresh.
  std::optional<LockAge> take_turn(const ExecuteRequest& request);
  /// Tells a client that a key has been reserved for it. Returns false if it no longer waits.
  bool call(const Id& id);
  /// Makes the clients with a place in `group` run again, because that group has a new leader.
  void recall(uint16_t group);
  /// Makes a parked request run again.
  void resume(const RequestId& request);

  // The following methods are for the leaders of a client's other keys.

  /// Like wait_here(), for a client whose home is the group `home`.
  void wait_for_home(const BlockedClient& client, uint16_t home, std::span<const KeyRef> keys,
                     Now now);
  void end_for_home(const Id& id, uint16_t home);

  /// Returns false while a write that arrived at `arrived_us` must wait, because the key's clients
  /// could not be served at once. The group is scheduled to run when that may have changed.
  [[nodiscard]] bool admits_write(const KeyRef& key, uint64_t arrived_us, Now now);
  /// Reserves a key that is being written, if clients are blocked on it.
  void on_write(const KeyRef& key);
  /// Makes the next take_calls() do the same for a write that has bypassed the log.
  void on_key_changed(const KeyRef& key);
  /// Returns what the reply of the request that has just been executed must wait for.
  std::vector<ServedAt> take_delays(uint64_t arrived_us);
  /// Returns true if a request has changed anything since the last take_calls().
  bool has_changed() const { return has_changed_; }
  /// Advances the reservations, and returns the calls that are due.
  std::vector<Call> take_calls(Now now);
  /// Returns true if a reservation has ended since the last seal().
  bool awaits_seal() const { return !ended_.empty(); }
  /// Records that the log up to `index` holds everything that has been executed.
  void seal(LogIndex index);
  /// Renews the requests that are due, and ends the waits that have not been renewed.
  void tick(Now now);

 private:
  struct Line;
  struct Client : BlockedClient {
    uint16_t home = 0;
    std::vector<Line*> lines = {};
    /// When the parked request must be answered or, without a request, when the wait ends.
    uint64_t expires_us = 0;
    // The remaining fields are used only at the home.
    std::set<uint16_t> groups = {};
    std::optional<RequestId> request = {};
    bool is_parked = false;
    bool is_called = false;
  };
  using Place = std::pair<uint64_t, Id>;  // A client's position and id.
  struct Reservation {
    std::unique_ptr<LockOwner> lock;
    Place turn;  // The client whose priority `lock` has.
    std::shared_ptr<LogIndex> served_at = std::make_shared<LogIndex>(UINT64_MAX);
    /// Only clients whose nodes have been heard from since then are served.
    std::optional<uint64_t> written_us = {};
    uint64_t call_at_us = 0;            // When to call the client of `turn`, or to call it again.
    std::set<Demand> unsatisfied = {};  // The demands that have found nothing since the last write.
  };
  /// The clients of one key.
  struct Line {
    KeyHolder key;
    std::map<Demand, std::set<Place>> places;
    std::map<NodeId, size_t> nodes;  // The number of clients on each node.
    std::optional<Reservation> reservation;
  };

  Line* find_line(const KeyRef& key);
  Client& add(const BlockedClient& client, uint16_t home);
  void enter(Client& client, std::span<const KeyRef> keys);
  void remove(const Id& id);
  void cancel(const Id& id);
  void reserve(Line& line, const Place& turn);
  void release(Line& line);
  void advance(Line& line, Now now);
  const Place* next_to_serve(const Line& line, const WorkingKey& key, Now now) const;
  void call_home(const Client& client);
  bool awaits_node(NodeId node, uint64_t since_us, Now now);
  uint64_t renewal_timeout_us() const { return context_.request_timeout_us(); }

  LogContext& context_;
  const uint16_t group_;
  WorkingSet& working_set_;
  std::map<Id, Client> clients_;
  std::map<NodeId, size_t> nodes_;  // The number of clients on each node.
  std::map<NodeId, uint64_t> pinged_us_;
  std::map<std::string, Line, std::less<>> lines_;  // Indexed by key.
  std::vector<Line*> reserved_;
  std::vector<Line*> written_;  // The lines that the current request has reserved.
  std::vector<std::shared_ptr<LogIndex>> ended_;
  std::vector<KeyHolder> changed_keys_;
  std::vector<Call> calls_;
  uint64_t last_position_ = 0;
  uint64_t scan_at_us_ = 0;
  uint64_t tick_us_ = 0;
  bool has_changed_ = false;
  CallbackGuard guard_;
};

}  // namespace kindred::atomic
