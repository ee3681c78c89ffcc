#include "server/session/pubsub/channels.h"

#include <algorithm>
#include <functional>

namespace kindred::session {

namespace {
/// Estimates the memory of one subscription. The name is stored twice, in the connection's
/// Subscriptions and in the worker's Channels, and the constant covers the containers' overhead.
size_t memory_of(std::string_view name) {
  constexpr size_t kOverheadBytes = 224;
  return 2 * name.size() + kOverheadBytes;
}
}  // namespace

bool Subscriptions::add(SubscriptionKind kind, std::string_view name) {
  const bool is_new = names_[static_cast<size_t>(kind)].emplace(name).second;
  memory_bytes_ += is_new ? memory_of(name) : 0;
  return is_new;
}

bool Subscriptions::remove(SubscriptionKind kind, std::string_view name) {
  Names& names = names_[static_cast<size_t>(kind)];
  const auto found = names.find(name);
  if (found == names.end()) {
    return false;
  }
  memory_bytes_ -= memory_of(name);
  names.erase(found);
  return true;
}

bool Subscriptions::empty() const {
  return std::ranges::all_of(names_, [](const Names& names) { return names.empty(); });
}

void Channels::add(SubscriptionKind kind, std::string_view name, SessionId listener) {
  by_name_[static_cast<size_t>(kind)][std::string(name)].push_back(listener);
}

void Channels::remove(SubscriptionKind kind, std::string_view name, SessionId listener) {
  Listeners& listeners = by_name_[static_cast<size_t>(kind)];
  const auto found = listeners.find(name);
  if (found == listeners.end()) {
    return;
  }
  std::erase(found->second, listener);
  if (found->second.empty()) {
    listeners.erase(found);
  }
}

std::vector<uint64_t> Channels::name_hashes(SubscriptionKind kind) const {
  std::vector<uint64_t> hashes;
  hashes.reserve(count(kind));
  for (const auto& entry : of(kind)) {
    hashes.push_back(std::hash<std::string>()(entry.first));
  }
  return hashes;
}

const std::vector<SessionId>* Channels::listeners(SubscriptionKind kind,
                                                  std::string_view name) const {
  const auto found = of(kind).find(name);
  return found != of(kind).end() ? &found->second : nullptr;
}

}  // namespace kindred::session
