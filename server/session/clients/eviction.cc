#include "server/session/clients/eviction.h"

#include <algorithm>
#include <mutex>
#include <string>
#include <vector>

#include "server/session/hub.h"

namespace kindred::session {

namespace {

void evict_own_clients(SessionHub& hub) {
  ClientMemory& memory = hub.counters().client_memory;
  const size_t limit = hub.settings().client_bytes_max;
  const std::lock_guard lock(memory.eviction());
  std::vector<std::pair<size_t, Session*>> by_size;
  hub.sessions().for_each([&](Session& session) {
    if (session.memory_share().evictable) {
      by_size.emplace_back(session.memory_share().bytes, &session);
    }
  });
  std::ranges::sort(by_size, std::greater<>(), &std::pair<size_t, Session*>::first);
  for (const auto& [bytes, session] : by_size) {
    if (memory.bytes() <= limit || ClientMemory::size_class(bytes) < memory.largest_class()) {
      break;
    }
    session->kill(session->info().describe() + ": its buffers of " + std::to_string(bytes) +
                  " bytes were the largest when all client buffers together, " +
                  std::to_string(memory.bytes()) + " bytes, were over maxmemory-clients, " +
                  std::to_string(limit));
    ++hub.stats().evicted_clients;
  }
}

}  // namespace

void evict_clients(SessionHub& hub) {
  const ClientMemory& memory = hub.counters().client_memory;
  const size_t limit = hub.settings().client_bytes_max;
  if (limit == 0 || memory.bytes() <= limit) {
    return;
  }
  evict_own_clients(hub);
  if (memory.bytes() > limit && memory.largest_class() != 0) {
    // The largest client belongs to another worker, which may be idle and has to be woken.
    hub.service().run_at_hubs(evict_own_clients);
  }
}

}  // namespace kindred::session
