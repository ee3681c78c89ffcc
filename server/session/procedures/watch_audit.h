#pragma once

#include <cstddef>
#include <cstdint>
#include <unordered_map>

#include "server/session/procedures/procedure_messages.h"
#include "server/session/service/token.h"

namespace kindred::session {

class SessionTable;
class StoreGateway;

[[nodiscard]] KeyPlace current_place(const StoreGateway& gateway, const WatchedKey& key);

/// Carries one worker's watches of missing keys across flushes, swaps and key migrations, which
/// would remove the trace of a change or leave it behind (docs/design/transactions.md). It reads
/// each key while that trace still exists. A watch for which it fails keeps its old KeyPlace, and
/// therefore aborts EXEC.
class WatchAudit {
 public:
  static constexpr OpFlags kReadFlags =
      op_flag::kWantState | op_flag::kWithoutValues | op_flag::kWantFingerprint;

  WatchAudit(SessionTable& sessions, StoreGateway& gateway)
      : sessions_(sessions), gateway_(gateway) {}

  /// Starts the reads that the cluster configuration calls for. Call it after each change of that.
  void run();
  /// A flush or swap waits until this is true on all workers of all live members.
  bool is_idle() const;
  void on_read(ClientToken token, const Outcome& outcome);

 private:
  struct Read {
    SessionId session;
    size_t index = 0;  // The position among the session's watches.
    uint64_t epoch = 0;
    uint64_t layout = 0;  // See KeyLayout::digest().
  };

  void review(WatchedKey& key, SessionId session, size_t index);

  SessionTable& sessions_;
  StoreGateway& gateway_;
  std::unordered_map<ClientToken, Read> reads_;
  ClientToken last_token_ = kFirstAuditToken;
};

}  // namespace kindred::session
