#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "replication/ports/ports.h"

namespace kindred {

/// A script that has to begin again claims its slot at all nodes, and other scripts of that slot
/// wait for it. Else a short script could keep a longer one from ever finishing. This is only
/// fairness: nothing goes wrong where a claim is lost. What one worker knows of the claims; one
/// thread.
class ScriptClaims {
 public:
  /// A claim holds no longer, and no script waits longer.
  static constexpr uint64_t kHoldMs = 250;

  /// Names a claim. Of two on one slot the lower goes first.
  using Ticket = uint64_t;
  static Ticket ticket(SlotIndex slot, uint64_t cluster_ms, uint64_t random);
  /// Of a script that has claimed nothing.
  static Ticket last_ticket(SlotIndex slot);

  void claim(Ticket ticket, uint64_t now_ms) { claims_[ticket] = now_ms + kHoldMs; }
  void release(Ticket ticket) { claims_.erase(ticket); }
  /// True: another goes first, and `token` will be among take_ready().
  [[nodiscard]] bool waits(Ticket ticket, ClientToken token, uint64_t now_ms);
  void stop_waiting(ClientToken token);
  /// After a release, and several times in kHoldMs while it is not idle.
  [[nodiscard]] std::vector<ClientToken> take_ready(uint64_t now_ms);
  bool is_idle() const { return claims_.empty() && waiting_.empty(); }

 private:
  struct Waiting {
    Ticket ticket = 0;
    ClientToken token = 0;
    uint64_t until_ms = 0;
  };

  bool is_behind_another(Ticket ticket) const;

  std::map<Ticket, uint64_t> claims_;  // until when
  std::vector<Waiting> waiting_;
};

}  // namespace kindred
