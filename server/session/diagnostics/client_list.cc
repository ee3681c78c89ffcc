#include "server/session/diagnostics/client_list.h"

#include <string_view>

#include "server/session/hub.h"

namespace kindred::session {

namespace {

void field(std::string& line, std::string_view name, std::string_view value) {
  line.append(line.empty() ? "" : " ").append(name).append("=").append(value);
}

void field(std::string& line, std::string_view name, uint64_t value) {
  field(line, name, std::to_string(value));
}

std::string flags_of(const Session& session) {
  std::string flags;
  flags += session.subscriber().monitors() ? "O" : "";
  flags += session.subscriber().has_subscriptions() ? "P" : "";
  flags += session.transaction().queueing() ? "x" : "";
  flags += session.is_waiting() ? "b" : "";
  if (const Tracker* tracker = session.tracker(); tracker != nullptr) {
    flags += "t";
    flags += tracker->is_redirect_broken ? "R" : "";
    flags += tracker->options.broadcasts ? "B" : "";
  }
  flags += session.info().uses_unix_socket ? "U" : "";
  flags += session.info().evictable ? "" : "e";
  flags += session.info().no_touch ? "T" : "";
  return flags.empty() ? "N" : flags;
}

uint64_t seconds_since(uint64_t then_ms, uint64_t now_ms) {
  return now_ms > then_ms ? (now_ms - then_ms) / 1000 : 0;
}

}  // namespace

std::string client_line(const Session& session, uint64_t now_ms) {
  const ClientInfo& info = session.info();
  const Transaction& transaction = session.transaction();
  std::string line;
  field(line, "id", info.id);
  field(line, "addr", info.peer_address);
  field(line, "laddr", info.local_address);
  field(line, "fd", std::to_string(info.file_descriptor));
  field(line, "name", info.name);
  field(line, "age", seconds_since(info.created_ms, now_ms));
  field(line, "idle", seconds_since(info.last_active_ms, now_ms));
  field(line, "flags", flags_of(session));
  field(line, "db", session.database());
  const Subscriber& subscriber = session.subscriber();
  field(line, "sub", subscriber.names(SubscriptionKind::kChannel).size());
  field(line, "psub", subscriber.names(SubscriptionKind::kPattern).size());
  field(line, "ssub", subscriber.names(SubscriptionKind::kShardChannel).size());
  field(line, "multi", transaction.queueing() ? std::to_string(transaction.size()) : "-1");
  field(line, "watch", session.watches().all().size());
  field(line, "qbuf", session.reader().buffered_bytes());
  field(line, "qbuf-free", session.reader().free_bytes());
  field(line, "argv-mem", 0);
  field(line, "multi-mem", transaction.queued_bytes());
  field(line, "rbs", 0);
  field(line, "rbp", 0);
  field(line, "obl", session.replies().pending_bytes());
  field(line, "oll", 0);
  field(line, "omem", 0);
  field(line, "tot-mem", session.memory_bytes());
  field(line, "events", session.wants_read() ? "r" : "w");
  field(line, "cmd", info.last_command != nullptr ? info.last_command->name : "NULL");
  field(line, "user", info.user);
  field(line, "redir",
        session.tracker() != nullptr ? std::to_string(session.tracker()->options.redirect) : "-1");
  field(line, "resp", session.resp_version() == resp::RespVersion::kResp3 ? 3 : 2);
  field(line, "lib-name", info.lib_name);
  field(line, "lib-ver", info.lib_version);
  return line;
}

}  // namespace kindred::session
