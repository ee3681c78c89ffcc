#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <unordered_set>

#include "server/routing/key_carrier.h"
#include "server/routing/key_layout.h"
#include "server/routing/route_ports.h"

namespace kindred {

/// All operations of a worker's clients pass here on their way to the store. Names become full
/// keys, and during a Regrouping operations wait until their keys have moved. One thread.
class KeyRouter {
 public:
  /// `ports` outlives the router.
  explicit KeyRouter(RoutePorts& ports) : ports_(ports), carrier_(ports, layout_) {}

  void set_cluster(const std::shared_ptr<const ClusterDocument>& cluster);
  const KeyLayout& layout() const { return layout_; }
  KeyCarrier& carrier() { return carrier_; }

  /// True: there is nothing to do, and the caller sends the operation as it is.
  bool lets_pass(const Operation& operation) {
    if (!layout_.is_plain() || operation.key.is_routed) {
      return false;
    }
    ++in_flight_;
    return true;
  }
  /// Its key is a KeyLayout::client_key(). It waits no longer than `deadline_ms`.
  void submit(ClientToken token, const Operation& operation, uint64_t deadline_ms);
  /// The store has answered a client's operation.
  void note_answer(ClientToken token) {
    --in_flight_;
    if (phase_ == Regrouping::Phase::kClosing) [[unlikely]] {
      sent_since_closing_.erase(token);
    }
  }
  /// In kClosing: all that was sent before is answered.
  bool is_drained() const {
    return phase_ != Regrouping::Phase::kClosing || in_flight_ == sent_since_closing_.size();
  }

  bool is_regrouping() const { return phase_ != Regrouping::Phase::kNone; }
  /// While it is: once a turn, and some twenty times a second. Not within a step of a shard.
  void go_on(uint64_t now_ms);

 private:
  struct Held {
    ClientToken token = 0;
    uint64_t deadline_ms = 0;
    std::string name;
    Operation operation;  // its key views `name`
    std::string awaited;  // the full key
  };

  std::optional<std::string> awaited_by(const Operation& operation) const;
  void send(ClientToken token, const Operation& operation);
  void carry_ended(const std::string& key, bool ok);

  RoutePorts& ports_;
  KeyLayout layout_;
  KeyCarrier carrier_;
  Regrouping::Phase phase_ = Regrouping::Phase::kNone;
  uint64_t since_epoch_ = 0;
  size_t in_flight_ = 0;
  std::unordered_set<ClientToken> sent_since_closing_;
  std::list<Held> held_;  // the oldest first
};

}  // namespace kindred
