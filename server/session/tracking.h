#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "protocol/command/command_spec.h"
#include "server/news/changes.h"
#include "server/session/shared_counters.h"
#include "server/session/token.h"

namespace kindred {

class Session;
class SessionHub;

/// What CLIENT TRACKING ON was given.
struct TrackingOptions {
  uint64_t redirect = 0;  // the client that is told in its place; 0: none
  bool broadcasts = false;
  bool opts_in = false;
  bool opts_out = false;
  bool no_loop = false;
  std::set<std::string, std::less<>> prefixes;  // none begins with another
};

/// A client that keeps a cache.
struct Tracker {
  /// Keys to be dropped; none: all.
  struct Invalidation {
    std::vector<std::string> keys;
    /// A reply that was under way, and may hold what was there before: this leaves behind it.
    std::optional<uint32_t> after_reply;
    uint64_t since_ms = 0;
  };

  Session* session = nullptr;
  TrackingOptions options;
  bool caching = false;  // CLIENT CACHING was said for the next command
  bool is_target_gone = false;
  bool was_told_so = false;
  uint64_t reads_since = 0;  // Tracking's count of changes when its EXEC or script began
  std::vector<std::string> script_keys;  // those that its script was given, until it reads any
  std::deque<Invalidation> waiting;
  size_t waiting_bytes = 0;
  uint64_t waits_since_ms = 0;  // it has been told all that came before
  size_t prefix_bytes = 0;
};

/// Client-side caching for one worker's clients: who has read what, and who is told when it
/// changes. Source: the page "Client-side caching reference" of Redis's manual. One thread.
class Tracking {
 public:
  /// Both outlive it.
  Tracking(SessionHub& hub, SharedCounters& counters) : hub_(hub), counters_(counters) {}

  /// Of one that tracks already the options are replaced.
  void start(Session& session, TrackingOptions options);
  /// Does nothing for one that does not track.
  void stop(Session& session);
  /// Invalidations may be redirected to this client from now on. False: it is not this worker's.
  bool add_target(uint64_t client_id);
  /// It takes no more commands. Its connection may stay open a while.
  void note_closing(const Session& session);
  void note_closed(Session& session);

  /// A command of the client has begun.
  void note_command(Tracker& tracker, const CommandSpec& spec,
                    std::span<const std::string_view> args);
  /// The same of a command of its script.
  void note_script_command(Tracker& tracker, const CommandSpec& spec,
                           std::span<const std::string_view> args);

  void invalidate(const Changes& changes);
  void invalidate_all();
  /// At the end of each turn: tells what need not wait any longer, and keeps the table within
  /// bounds.
  void end_turn() {
    if (!trackers_.empty()) {
      keep_within_bound(/*asks_others=*/true);
      tell_waiting();
    }
  }

  struct Figures {
    uint64_t clients = 0;
    uint64_t keys = 0;
    uint64_t items = 0;  // a key once for each client
    uint64_t prefixes = 0;
  };
  Figures figures() const { return {trackers_.size(), readers_.size(), items_, by_prefix_.size()}; }

 private:
  using ClientIds = boost::container::small_vector<uint64_t, 1>;
  using Readers = std::unordered_map<std::string, ClientIds>;

  void note_reads(Tracker& tracker, const CommandSpec& spec, std::span<const std::string_view> args,
                  bool were_read_before);
  void note_read(Tracker& tracker, std::string_view key, bool was_read_before);
  void remember(uint64_t client_id, std::string_view key);
  void forget(Readers::iterator at, uint64_t writer_id);
  void forget_all();
  void drop_caches();
  void drop_prefixes(Tracker& tracker);
  void broadcast(const std::vector<ChangedKey>& changed);
  uint64_t& last_change_of(std::string_view key);
  void keep_within_bound(bool asks_others);
  void queue(Tracker& tracker, std::vector<std::string> keys);
  void tell_waiting();
  void tell_ahead_if_late(Tracker& tracker);
  void tell(Tracker& tracker, std::vector<std::string> keys);
  bool tell_target(uint64_t client_id, const std::vector<std::string>& keys);

  SessionHub& hub_;
  SharedCounters& counters_;
  std::unordered_map<uint64_t, Tracker> trackers_;   // by client id
  std::unordered_map<uint64_t, SessionId> targets_;  // the same
  std::set<uint64_t> waiting_;                       // trackers with something to be told
  Readers readers_;
  uint64_t items_ = 0;
  uint64_t weight_ = 0;  // this worker's part of SharedCounters::tracked_keys
  uint64_t weight_when_asked_ = 0;
  std::map<std::string, ClientIds, std::less<>> by_prefix_;
  std::map<size_t, size_t> prefix_lengths_;  // how many there are of each
  uint64_t changes_ = 0;
  std::vector<uint64_t> last_changes_;  // by a hash of the key
};

}  // namespace kindred
