#pragma once

#include <array>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "replication/core/shard_core.h"
#include "replication/replica/replica.h"
#include "replication/types/collections/difference.h"

namespace kindred::replica {

/// The result of synchronising a key with a peer.
struct CaughtUp {
  /// True if the local replica has stored everything that the peer held at some time after the
  /// request.
  bool ok = false;
  /// True if the peer was fully bootstrapped, so that it counts towards a quorum.
  bool counts = false;
  bool has_new_data = false;  // True if the peer had data that the local replica lacked.
  bool is_ahead = false;      // True if the local replica has data that the peer lacked.
  State head;                 // The peer's version metadata for the key, without the elements.
  uint64_t bytes = 0;         // The number of bytes sent and received.

  // The remaining fields are results of KeySync::list().
  Siblings listed = {};     // They own their values, and may include others than were asked for.
  bool is_damaged = false;  // True if the peer cannot read its record or part of the range.
  std::string next = {};    // The key at which the listing continues, or empty.
};

/// Transfers single keys between replicas, and implements both sides of that protocol. A transfer
/// is called a catch-up. For a large collection, it carries only the differences
/// (docs/design/types.md). Requests that arrive during a catch-up for the same key and peer share
/// the next one.
class KeySync {
 public:
  /// The completion callback, which may be empty. It is called once, and always asynchronously.
  using Callback = std::function<void(const CaughtUp& result, Now now)>;

  KeySync(core::ShardCore& core, Replica& replica)
      : core_(core), replica_(replica), counter_(core.config.id_seed) {}

  /// Merges the peer's state of the key into the local replica.
  void pull(const KeyRef& key, NodeId peer, Now now, Callback then) {
    add(key, peer, Kind::kPull, now, std::move(then));
  }
  /// Like pull(), but ends as soon as the local replica has seen the peer's writes by any route.
  void pull_unless_seen(const KeyRef& key, NodeId peer, Now now, Callback then) {
    add(key, peer, Kind::kPullUnlessSeen, now, std::move(then));
  }
  /// Asks the peer to pull the key from this node. Only `ok` is meaningful in the result.
  void invite(const KeyRef& key, NodeId peer, Now now, Callback then) {
    add(key, peer, Kind::kInvite, now, std::move(then));
  }
  /// Like pull(), but reads none of the local pages. It fetches the entire key, and fails unless
  /// the peer has seen all writes of the local replica.
  void replace(const KeyRef& key, NodeId peer, Now now, Callback then) {
    add(key, peer, Kind::kReplace, now, std::move(then));
  }
  /// Fetches the peer's version metadata and, unless `range` is null, the first of its readable
  /// elements in that range. It neither reads nor changes the local key. Only one listing may run
  /// for a key and peer.
  void list(const KeyRef& key, NodeId peer, const pages::KeyInterval* range, Now now,
            Callback then);
  enum class Await : uint8_t { kLocalReplica, kBothReplicas };
  /// Runs pull(), followed by invite() if the peer lacks something. `await` selects whether the
  /// callback waits for both.
  void exchange(const KeyRef& key, NodeId peer, Await await, Now now, Callback then);
  /// Sends a read's merged state to the replicas that lack it, which may include this node. There
  /// is no retry, and repairs beyond the background budget are left to later reads and to
  /// anti-entropy.
  void push(const KeyRef& key, const State& state, const Rounds& rounds,
            const std::vector<NodeId>& nodes, Now now);

  void on_fetch(NodeId from, const DifferenceFetch& message, Now now);
  void on_reply(NodeId from, const DifferenceReply& reply, Now now);
  void on_stored(uint64_t id, bool ok, Now now);
  void tick(Now now);
  bool active() const { return !runs_.empty() || !served_.empty(); }

 private:
  enum class Kind : uint8_t { kPull, kPullUnlessSeen, kInvite, kReplace, kList };
  /// Identifies a catch-up by key, peer and direction.
  using Name = std::tuple<std::string, NodeId, Kind>;
  struct Run {
    enum class Phase : uint8_t {
      kPaused,   // The catch-up restarts at `due_us`.
      kQueued,   // The catch-up is long, and restarts when another long one has ended.
      kLoading,  // The key is being loaded, or a page is being compared.
      kAsking,   // A request is outstanding, and is resent at `due_us`.
      kStoring,
      kFailed,  // The catch-up ends at the next tick.
    };
    uint64_t id = 0;  // The message id, which changes with each restart.
    Phase phase = Phase::kPaused;
    KeyHolder key;
    NodeId peer = 0;
    Kind kind = Kind::kPull;
    uint32_t tries = 0;
    uint32_t page = 0;
    uint64_t due_us = 0;
    uint64_t heard_us = 0;
    core::Preconditions preconditions;  // The catch-up restarts if they change.
    /// Whether the catch-up is one of the few that may hold many received elements in memory.
    bool is_long = false;
    core::SharedCollection own;  // The local snapshot, or null if the key is not paged here.
    std::optional<types::DifferenceWalk> walk;
    std::string query;  // The walk's next query.
    Digest digest = 0;  // The digest of the peer's snapshot.
    Value record;       // The peer's full record, if the key is not a large collection on the peer.
    CaughtUp result;
    std::vector<Callback> waiting;
    /// The callbacks that arrived after this catch-up started and wait for the next one.
    std::vector<Callback> next;
  };
  using Requester = std::pair<NodeId, MessageId>;
  /// A peer's catch-up that this node is answering.
  struct Served {
    /// The snapshot, or null while the request waits for a load or a catch-up.
    core::SharedCollection snapshot;
    DifferenceReply reply;  // The reply to the latest request, without its contents.
    uint64_t asked_us = 0;
    bool is_answering = false;  // Repeated requests are ignored while a page is being computed.
  };
  struct RecentPush {
    uint64_t name = 0;  // A hash of the key, the state and the recipient.
    uint64_t until_us = 0;
  };

  void add(const KeyRef& key, NodeId peer, Kind kind, Now now, Callback then,
           std::string query = {});
  void begin(Run& run, Now now);
  void load(Run& run, Now now, void (KeySync::*then)(Run&, core::LocalKeyState&, Now));
  void begin_walk(Run& run, core::LocalKeyState& held, Now now);
  void advance_walk(Run& run, std::shared_ptr<const types::DifferencePage> page, Now now);
  void ask_or_queue(Run& run, Now now);
  bool try_become_long(Run& run);
  void ask(Run& run, Now now);
  void pause(Run& run, Now now);
  void take_page(Run& run, const DifferenceReply& reply, Now now);
  void take_listing(Run& run, const DifferenceReply& reply, Now now);
  void store(Run& run, core::LocalKeyState& held, Now now);
  std::optional<core::Updated> store_merged(Run& run, const core::LocalKeyState& held,
                                            core::UpdateOptions options, Now now);
  std::optional<core::Updated> store_replaced(Run& run, const core::LocalKeyState& held,
                                              core::UpdateOptions options, Now now);
  std::optional<core::Updated> store_record(Run& run, const core::LocalKeyState& held,
                                            core::UpdateOptions options, Now now);
  void on_updated(Run& run, const core::Updated& updated, Now now);
  void end(Run& run, bool ok, Now now);
  void release_snapshots(Run& run);
  void check_timers(Run& run, Now now);
  Run* find(uint64_t id);
  KeyRef key_of(const Run& run) const { return core_.topology.with_partition(run.key.ref()); }
  bool may_merge(const Run& run) const;
  [[nodiscard]] bool may_push(uint64_t key_hash, Digest state, NodeId node, Now now);

  FetchStatus check(NodeId from, const DifferenceFetch& message) const;
  void serve(NodeId from, const DifferenceFetch& message, Now now);
  void answer_first(NodeId from, const DifferenceFetch& message, const core::LocalKeyState& held,
                    Now now);
  void answer_list(NodeId from, const DifferenceFetch& message, const core::SharedCollection& all,
                   DifferenceReply reply);
  void answer(NodeId from, const DifferenceFetch& message, Served& served, Now now);
  void send_page(NodeId to, DifferenceReply reply, const KeyRef& key,
                 const std::optional<types::DifferencePage>& page, Now now);
  void send_status(NodeId to, const DifferenceFetch& message, FetchStatus status);

  core::ShardCore& core_;
  Replica& replica_;
  uint64_t counter_;
  size_t long_runs_ = 0;
  std::map<Name, Run> runs_;
  std::map<uint64_t, Run*> by_id_;
  std::map<Requester, Served> served_;
  /// A fixed-size cache that stops concurrent reads of a key from pushing the same state
  /// repeatedly. On a hash collision, the newer entry wins.
  std::array<RecentPush, 1024> recent_pushes_{};
  bool is_encoding_push_ = false;
};

}  // namespace kindred::replica
