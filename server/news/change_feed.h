#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string_view>
#include <vector>

#include "replication/causal/clock.h"
#include "server/news/expiry_votes.h"
#include "server/news/news_message.h"

namespace kindred {

/// What a ChangeFeed can make happen. Must not call back into it.
class ChangeFeedPorts {
 public:
  virtual ~ChangeFeedPorts() = default;
  /// `message`: of encode_news(). May be lost.
  virtual void send_news(NodeId to, std::string_view message) = 0;
  /// To this node's clients. It has no votes.
  virtual void deliver(Changes changes) = 0;
  /// What any node wants of this one from now on; see kWantChangedKeys.
  virtual void gather(uint32_t wanted) = 0;
  /// A CONFIG SET at another node gave notify-keyspace-events these classes.
  virtual void adopt_classes(uint32_t classes) = 0;
  /// Whether cluster clients find the key at this node.
  virtual bool is_shown_here(uint8_t database, std::string_view key) = 0;
};

/// Brings a node's changes of keys to the nodes that want them, and theirs to its clients. Where
/// some may have been lost, caches are told to drop everything. docs/design/news.md. One thread.
class ChangeFeed {
 public:
  static constexpr uint64_t kBeatMs = 250;      // between reports to a node that tracks, at most
  static constexpr uint64_t kSilenceMs = 1000;  // without a report: its changes may be missing
  static constexpr uint64_t kRepeatMs = 1000;   // then what was not settled is told again

  /// `ports` outlives the feed. `run` differs from run to run.
  ChangeFeed(ChangeFeedPorts& ports, uint64_t run) : ports_(ports), run_(run) {}

  void set_peers(const std::vector<NewsPeer>& peers, Now now);
  /// notify-keyspace-events. `for_all`: the other nodes take it over.
  void set_classes(uint32_t classes, bool for_all, Now now);
  /// False: clients hear only of what was asked at this node (pubsub-scope).
  void set_hears_cluster(bool hears) { hears_cluster_ = hears; }
  /// Whether a client tracks, or is about to.
  void set_tracks(bool tracks, Now now);
  /// The peers have had their time to hear of that: a cache may hold something from now on.
  void note_caches_fill() { has_caches_ = own_.tracks; }

  /// What happened at this node. Of it only the votes come back by deliver(), as expired keys.
  void tell(const Changes& changes, Now now);
  void receive(NodeId from, ChangeReport told, Now now);
  /// Several times in kBeatMs while it is not idle.
  void tick(Now now);
  bool is_idle() const { return wanted_ == 0 && own_ == Interest{} && repeats_.empty(); }

 private:
  struct Peer {
    NewsPeer member;
    Interest interest;
    uint64_t sent = 0;  // the last sequence
    uint64_t sent_ms = 0;
    uint64_t run = 0;
    uint64_t received = 0;
    uint64_t heard_ms = 0;
    bool tells_keys = false;  // it knew that this node tracks, by its last report
    uint64_t up_for_others_until_ms = 0;
  };
  struct Repeat {
    uint64_t due_ms = 0;
    std::string key;
  };

  void interest_changed(Now now);
  void refresh_wanted();
  void report(Peer& peer, Changes changes, Now now);
  void spread(const Changes& changes, Now now);
  void count_votes(NodeId voter, const std::vector<ExpiryVote>& votes, Now now);
  void drop_caches(Now now);
  void repeat_due(Now now);

  ChangeFeedPorts& ports_;
  const uint64_t run_;
  Interest own_;
  uint32_t wanted_ = 0;
  bool hears_cluster_ = true;
  bool has_caches_ = false;
  std::map<NodeId, Peer> peers_;
  ExpiryVotes votes_;
  std::deque<Repeat> repeats_;
  size_t repeat_bytes_ = 0;
  uint64_t repeats_all_until_ms_ = 0;  // there were too many to keep; 0: there were not
  uint64_t drops_again_ms_ = 0;        // 0: caches were not dropped lately
};

}  // namespace kindred
