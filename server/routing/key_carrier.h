#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "server/routing/key_layout.h"
#include "server/routing/route_ports.h"

namespace kindred {

/// Carries keys from their old places to their new ones: reads a quorum of the owners there, and
/// has a quorum of the owners here merge that. Any number of carriers may do so at once. Keys are
/// named by their new full keys. One thread.
class KeyCarrier {
 public:
  /// Both outlive the carrier.
  KeyCarrier(RoutePorts& ports, const KeyLayout& layout) : ports_(ports), layout_(layout) {}

  /// With another regrouping, or another phase of it, all that was under way is forgotten.
  void set_cluster(std::shared_ptr<const ClusterDocument> cluster);
  /// Known to be at its new place.
  bool has_carried(const std::string& key) const { return carried_.contains(key); }
  void carry(const std::string& key);
  /// Goes over the whole store. After a failure the next call goes on where it was.
  using WalkDone = std::function<void(bool ok, uint64_t keys)>;
  void carry_all(WalkDone done);

  /// Answers are only noted: they may come within a step of a shard.
  void answered(ClientToken token, Outcome&& outcome);
  void scanned(ClientToken token, ScanPage&& page);
  /// Goes on, and tells whose carrying has ended.
  void go_on(const std::function<void(const std::string& key, bool ok)>& ended);

 private:
  struct Carry {
    std::string key;
    bool is_read = false;
    std::shared_ptr<Value> record;  // while another thread makes it
  };
  struct Walk {
    WalkDone done;  // null: none is under way
    uint64_t cursor = 0;
    uint64_t keys = 0;
    ClientToken scan = 0;          // under way
    std::optional<ScanPage> page;  // with the keys that are left of it
    std::unordered_set<std::string> awaited;
    bool has_failed = false;
  };

  ClientToken next_token();
  QuorumSpec quorum_for(const KeyRef& key, OpKind kind);
  void encode(ClientToken token, Carry& carry, const State& state);
  void write(ClientToken token, const std::string& key, Value record);
  void end(const std::string& key, bool ok);
  void walk_on();

  RoutePorts& ports_;
  const KeyLayout& layout_;
  std::shared_ptr<const ClusterDocument> cluster_;
  uint32_t counter_ = 0;
  std::unordered_map<ClientToken, Carry> carries_;
  std::unordered_set<std::string> under_way_;
  std::deque<std::pair<ClientToken, Outcome>> answers_;
  std::unordered_set<std::string> carried_;  // lately
  size_t carried_bytes_ = 0;
  Walk walk_;
};

}  // namespace kindred
