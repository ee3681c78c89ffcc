// Accounting of client buffer memory, and client eviction under maxmemory-clients.
#include <algorithm>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "server/session/hub.h"

namespace kindred {

namespace {
/// Sessions above this size are checked periodically for memory that can be released.
constexpr size_t kWatchedBytes = 64 * 1024;
}  // namespace

/// Updates the session's share of the node's client memory. A closed or killed session counts as
/// zero bytes, because its buffers are about to be freed.
void SessionHub::count_memory(Session& session) {
  const ClientMemory::Share now =
      session.closed_ || session.killed()
          ? ClientMemory::Share()
          : ClientMemory::Share{session.memory_bytes(), session.evictable()};
  if (now != session.counted_) {
    counters_.client_memory.change(std::exchange(session.counted_, now), now);
  }
  if (now.bytes > kWatchedBytes) {
    session.watch();
  }
}

void SessionHub::evict_clients() {
  const ClientMemory& memory = counters_.client_memory;
  const size_t limit = settings_.client_bytes_max;
  if (limit == 0 || memory.bytes() <= limit) {
    return;
  }
  evict_own_clients();
  if (memory.bytes() > limit && memory.largest_class() != 0) {
    // The largest client belongs to another worker, which may be idle and has to be woken.
    service_->run_at_hubs([](SessionHub& hub) { hub.evict_own_clients(); });
  }
}

void SessionHub::evict_own_clients() {
  ClientMemory& memory = counters_.client_memory;
  const size_t limit = settings_.client_bytes_max;
  const std::lock_guard lock(memory.eviction());
  std::vector<std::pair<size_t, Session*>> by_size;
  for_each([&](Session& session) {
    if (session.counted_.evictable) {
      by_size.emplace_back(session.counted_.bytes, &session);
    }
  });
  std::ranges::sort(by_size, std::greater<>(), &std::pair<size_t, Session*>::first);
  for (const auto& [bytes, session] : by_size) {
    if (memory.bytes() <= limit || ClientMemory::size_class(bytes) < memory.largest_class()) {
      break;
    }
    session->kill(session->described() + ": its buffers of " + std::to_string(bytes) +
                  " bytes were the largest when all client buffers together, " +
                  std::to_string(memory.bytes()) + " bytes, were over maxmemory-clients, " +
                  std::to_string(limit));
    ++stats_.evicted_clients;
  }
}

}  // namespace kindred
