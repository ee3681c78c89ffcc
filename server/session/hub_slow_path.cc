// The methods of SessionHub that are compiled separately from hub.cc, so that they are not inlined
// into the flattened GET and SET path.
#include <algorithm>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "replication/base/assert.h"
#include "server/session/hub.h"

namespace kindred {

// --- cluster-wide queries and key changes ---

void SessionHub::push_to(SessionId id, const PubSub::Write& write) {
  Session* const session = find(id);
  KINDRED_ASSERT(session != nullptr, "a closed session must not be a subscriber or a monitor");
  session->push(std::cref(write));
}

Tally SessionHub::answer(const PollQuery& query) {
  const std::vector<std::string>& words = query.words;
  Tally tally;
  switch (query.kind) {
    case PollQuery::Kind::kNothing:
      if (!words.empty() && !scripts().store().keeps(words[0])) {
        tally[""] = 1;
      }
      break;
    case PollQuery::Kind::kKillScripts:
    case PollQuery::Kind::kBusyFunctions:
    case PollQuery::Kind::kScriptRuns:
    case PollQuery::Kind::kScriptVerdict:
      return scripts().answer(query);
    case PollQuery::Kind::kPublish:
    case PollQuery::Kind::kReceivers:
    case PollQuery::Kind::kChannels:
    case PollQuery::Kind::kListeners:
    case PollQuery::Kind::kPatterns:
      return pubsub_.answer(query);
    case PollQuery::Kind::kState:
      tally[worker_state::kBehind] = cluster_ == nullptr || cluster_->epoch < query.number ? 1 : 0;
      tally[worker_state::kWrites] = router_.is_drained() ? 0 : 1;
      break;
  }
  return tally;
}

void SessionHub::submit_noted(ClientToken token, const CommandSpec& spec,
                              const Operation& operation) {
  Operation noted = operation;
  if (const uint32_t wanted = wanted_changes(); wanted != 0) {
    const uint64_t client_id =
        sessions_[TokenParts::unpack(token).session.index].session->info().id;
    notifications_.asked(wanted, token, spec, operation,
                         {client_id, overlaps_read_quorum(operation)}, now_ms_);
    noted.flags |=
        is_write(operation.kind) && (wanted & ~kWantChangedKeys) != 0 ? op_flag::kWantEffects : 0;
  }
  if (router_.try_bypass(noted)) {
    service_->submit(token, noted);
  } else {
    router_.submit(token, noted, service_->mono_ms() + settings_.request_timeout_ms);
  }
}

bool SessionHub::overlaps_read_quorum(const Operation& write) const {
  if (cluster_ == nullptr || !is_write(write.kind)) {
    return true;
  }
  const Keyspace* keyspace = keyspace_of(write.key);
  const size_t read =
      keyspace != nullptr && keyspace->read != 0 ? keyspace->read : settings_.read_quorum;
  const size_t written = write.quorum.w != QuorumSpec::kAsConfigured   ? write.quorum.w
                         : keyspace != nullptr && keyspace->write != 0 ? keyspace->write
                                                                       : settings_.write_quorum;
  return read + written > cluster_->serving_replicas(write.key.partition).size();
}

/// Sends the collected keyspace events and cache invalidations to the cluster. This worker's own
/// tracking clients are notified directly, so that a client receives an invalidation together with
/// the reply to its own write, as in Redis.
void SessionHub::publish_changes() {
  Changes changes = std::exchange(notifications_.gathered(), {});
  tracking_.invalidate(changes);
  service_->publish_changes(std::move(changes));
}

void SessionHub::hear(const Changes& changes, bool with_keys) {
  if (with_keys) {
    tracking_.invalidate(changes);
  }
  pubsub_.publish_events(changes, settings_.notify_events);
}

// --- client memory and eviction ---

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
    ++stats().evicted_clients;
  }
}

// --- blocked clients ---

void SessionHub::wake(ClientToken token) {
  const TokenParts parts = TokenParts::unpack(token);
  if (Session* session = find(parts.session); session != nullptr && !session->killed()) {
    session->woken(parts);
  }
}

void SessionHub::renew_waits() {
  blocked_.notify_all([](Waiter& waiter, Call& call) { waiter.owners_changed(call); });
}

bool SessionHub::notify_waiter(SessionId id, const BlockedClients::Event& event) {
  Session* const session = find(id);
  if (session != nullptr) {
    session->notify_waiter(event);
  }
  return session != nullptr;
}

bool SessionHub::unblock_client(uint64_t client_id, WaitEnd end) {
  Session* wanted = nullptr;
  for_each([&](Session& session) {
    if (session.info().id == client_id && session.is_waiting()) {
      wanted = &session;
    }
  });
  if (wanted != nullptr) {
    wanted->notify_waiter([end](Waiter& waiter, Call& call) { waiter.end_wait(call, end); });
  }
  return wanted != nullptr;
}

void SessionHub::start_stop() {
  is_stopping_ = true;
  blocked_.notify_all(
      [](Waiter& waiter, Call& call) { waiter.end_wait(call, WaitEnd::kStopping); });
}

}  // namespace kindred
