#include "server/session/diagnostics/observers.h"

#include <algorithm>
#include <string>
#include <utility>

#include <boost/algorithm/string/case_conv.hpp>
#include "server/session/admission.h"
#include "server/session/diagnostics/monitor.h"
#include "server/session/hub.h"

namespace kindred::session {

namespace {

std::string monitor_source(const ClientInfo& client) {
  const std::string& address = client.peer_address;
  return client.uses_unix_socket ? "unix:" + address.substr(0, address.rfind(':')) : address;
}

void broadcast_monitor_line(SessionHub& hub, uint8_t database, std::string_view source,
                            std::span<const std::string_view> args) {
  hub.service().run_at_hubs([line = monitor_line(hub.gateway().now_ms(), database, source, args)](
                                SessionHub& each) { each.pubsub().send_to_monitors(line); });
}

}  // namespace

bool is_observed(Session& session) {
  return session.tracker() != nullptr || session.hub().pubsub().is_monitored();
}

void note_script_call(Session& session, const commands::CommandSpec& spec,
                      std::span<const std::string_view> args, uint8_t database, bool is_denied) {
  if (is_denied) {
    if (const access::Refusal refusal = session.user().check(spec, args);
        refusal.denial != access::Denial::kNone) {
      log_denial(session, refusal, spec, args, /*is_from_script=*/true);
    }
    return;
  }
  if (session.tracker() != nullptr) {
    session.hub().tracking().note_reads(*session.tracker(), spec, args, /*were_read_before=*/true);
  }
  if (session.hub().pubsub().is_monitored()) {
    broadcast_monitor_line(session.hub(), database, "lua", redacted_args(spec, args));
  }
}

void show_to_monitors(Session& session, const commands::CommandSpec& spec,
                      std::span<const std::string_view> args) {
  broadcast_monitor_line(session.hub(), session.database(), monitor_source(session.info()),
                         redacted_args(spec, args));
}

void audit_command(Session& client, const commands::CommandSpec& spec,
                   std::span<const std::string_view> args, uint8_t database) {
  const auto& audit = client.hub().counters().audit;
  if (!audit) {
    return;
  }
  std::string packed;
  pack_slow_args(spec, args, &packed);
  std::vector<std::string> words = unpack_slow_args(packed);
  words[0] = commands::original_name(spec, args[0]);  // A new name is often a secret.
  // Clients may send the command's name in any case, but operators search the log for one spelling.
  boost::algorithm::to_upper(words[0]);
  if (spec.name.find('|') != std::string_view::npos) {
    boost::algorithm::to_upper(words[1]);
  }
  audit(client.info().user, client.info().peer_address, database, command_text(words));
}

uint64_t latency_clock_us(SessionHub& hub, const commands::CommandSpec& spec) {
  const bool takes_constant_time =
      spec.has(commands::CommandFlag::kFast) || spec.id == commands::CommandId::kSet;
  return takes_constant_time ? hub.service().mono_us() : hub.service().precise_us();
}

void note_latency(Session& session, const ReplySlot& slot, std::span<const std::string_view> args) {
  SessionHub& hub = session.hub();
  const uint64_t now_us = latency_clock_us(hub, *slot.spec);
  const uint64_t took_us = now_us - std::min(slot.started_us, now_us);
  hub.stats().of(slot.spec->id).latency.note(took_us);
  if (is_client_traffic(*slot.spec) && !session.is_internal()) {
    hub.metrics().traffic().count_request(took_us);
  }
  const int64_t slow_us = hub.settings().slow_log_us;
  // The console's many requests would evict the entries that the operator came to see.
  if (slow_us < 0 || took_us < static_cast<uint64_t>(slow_us) ||
      slot.spec->has(commands::CommandFlag::kSkipSlowlog) || session.info().is_console) {
    return;
  }
  std::string packed;
  if (slot.shown.empty()) {
    pack_slow_args(*slot.spec, args, &packed);
  }
  SlowCommand command;
  command.at_ms = hub.service().cluster_now_ms();
  command.took_us = took_us;
  command.args = unpack_slow_args(slot.shown.empty() ? packed : slot.shown);
  command.client_address = session.info().peer_address;
  command.client_name = session.info().name;
  command.id = hub.counters().slow_commands.fetch_add(1, std::memory_order_relaxed);
  hub.slow_log().add(std::move(command), hub.settings().slow_log_length_max);
}

}  // namespace kindred::session
