#include "server/session/diagnostics/stats.h"

#include <numeric>

namespace kindred::session {

uint64_t LatencyHistogram::count() const {
  return std::accumulate(counts_.begin(), counts_.end(), uint64_t{0});
}

uint64_t LatencyHistogram::bound_of(uint64_t per_mille) const {
  const uint64_t all = count();
  uint64_t found = 0;
  for_each_bound([&](uint64_t bound_us, uint64_t up_to) {
    if (found == 0 && all > 0 && up_to * 1000 >= all * per_mille) {
      found = bound_us;
    }
  });
  return found;
}

void SessionStats::count_error(std::string_view text, uint64_t count) {
  error_replies += count;
  // A script can return any text as an error, and the prefix becomes a name in INFO and /metrics.
  constexpr size_t kPrefixBytesMax = 48;
  text = text.empty() || text[0] == ' ' ? "ERR" : text.substr(0, kPrefixBytesMax);
  std::string prefix(text.substr(0, text.find(' ')));
  std::ranges::replace_if(
      prefix,
      [](char byte) {
        return byte < '!' || byte > '~' ||
               std::string_view("#:,=\"\\").find(byte) != std::string_view::npos;
      },
      '_');
  if (const auto known = std::ranges::find(errors, prefix, &Error::prefix); known != errors.end()) {
    known->count += count;
  } else if (errors.size() < kErrorPrefixesMax) {
    errors.push_back({std::move(prefix), count});
  }
}

void SessionStats::add(const SessionStats& other) {
  for (size_t i = 0; i < commands.size(); ++i) {
    commands[i].calls += other.commands[i].calls;
    commands[i].nanoseconds += other.commands[i].nanoseconds;
    commands[i].rejected += other.commands[i].rejected;
    commands[i].failed += other.commands[i].failed;
    commands[i].latency.add(other.commands[i].latency);
  }
  for (const Error& theirs : other.errors) {
    const auto ours = std::ranges::find(errors, theirs.prefix, &Error::prefix);
    if (ours != errors.end()) {
      ours->count += theirs.count;
    } else {
      errors.push_back(theirs);
    }
  }
  commands_processed += other.commands_processed;
  connections_received += other.connections_received;
  exec_not_isolated += other.exec_not_isolated;
  whole_store_not_isolated += other.whole_store_not_isolated;
  evicted_clients += other.evicted_clients;
  denied_logins += other.denied_logins;
  denied_commands += other.denied_commands;
  denied_keys += other.denied_keys;
  denied_channels += other.denied_channels;
  reads += other.reads;
  writes += other.writes;
  bytes_received += other.bytes_received;
  bytes_sent += other.bytes_sent;
  error_replies += other.error_replies;
  protocol_errors += other.protocol_errors;
  rejected_contexts += other.rejected_contexts;
  keyspace_hits += other.keyspace_hits;
  keyspace_misses += other.keyspace_misses;
  commands_per_s += other.commands_per_s;
  received_bytes_per_s += other.received_bytes_per_s;
  sent_bytes_per_s += other.sent_bytes_per_s;
}

void SessionStats::reset() {
  *this = SessionStats();
}

}  // namespace kindred::session
