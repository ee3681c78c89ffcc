#include "server/session/script_claims.h"

namespace kindred {

namespace {

// A ticket is the slot, then the time, then some random bits.
constexpr unsigned kTicketSlotShift = 50;
constexpr unsigned kTicketTimeShift = 8;
constexpr uint64_t kTicketRank = (uint64_t{1} << kTicketSlotShift) - 1;

}  // namespace

ScriptClaims::Ticket ScriptClaims::ticket(SlotIndex slot, uint64_t cluster_ms, uint64_t random) {
  const uint64_t rank = cluster_ms << kTicketTimeShift | random % (1U << kTicketTimeShift);
  return uint64_t{slot} << kTicketSlotShift | (rank & kTicketRank);
}

ScriptClaims::Ticket ScriptClaims::last_ticket(SlotIndex slot) {
  return uint64_t{slot} << kTicketSlotShift | kTicketRank;
}

bool ScriptClaims::is_behind_another(Ticket ticket) const {
  const auto first = claims_.lower_bound(ticket & ~kTicketRank);
  return first != claims_.end() && first->first < ticket;
}

bool ScriptClaims::waits(Ticket ticket, ClientToken token, uint64_t now_ms) {
  if (!is_behind_another(ticket)) {
    return false;
  }
  waiting_.push_back({ticket, token, now_ms + kHoldMs});
  return true;
}

void ScriptClaims::stop_waiting(ClientToken token) {
  std::erase_if(waiting_, [token](const Waiting& one) { return one.token == token; });
}

std::vector<ClientToken> ScriptClaims::take_ready(uint64_t now_ms) {
  std::erase_if(claims_, [now_ms](const auto& held) { return held.second <= now_ms; });
  std::vector<ClientToken> ready;
  std::erase_if(waiting_, [&](const Waiting& one) {
    const bool is_ready = one.until_ms <= now_ms || !is_behind_another(one.ticket);
    if (is_ready) {
      ready.push_back(one.token);
    }
    return is_ready;
  });
  return ready;
}

}  // namespace kindred
