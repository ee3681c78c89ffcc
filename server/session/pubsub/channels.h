#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/session/service/token.h"

namespace kindred::session {

/// The kinds of pub/sub subscription. Patterns match ordinary channels only, not shard channels.
enum class SubscriptionKind : uint8_t { kChannel, kPattern, kShardChannel, kCount };

/// A pub/sub message that is being delivered to subscribers across the cluster.
struct Publication {
  bool to_shard_channel = false;
  std::string_view channel;
  std::string_view message;
};

/// The channels and patterns that one connection subscribes to.
class Subscriptions {
 public:
  using Names = std::set<std::string, std::less<>>;

  const Names& of(SubscriptionKind kind) const { return names_[static_cast<size_t>(kind)]; }
  /// add() and remove() return false if they changed nothing.
  bool add(SubscriptionKind kind, std::string_view name);
  bool remove(SubscriptionKind kind, std::string_view name);
  bool empty() const;
  /// Estimates the memory that the subscriptions use here and in Channels.
  size_t memory_bytes() const { return memory_bytes_; }

 private:
  std::array<Names, static_cast<size_t>(SubscriptionKind::kCount)> names_;
  size_t memory_bytes_ = 0;
};

/// Maps channels and patterns to the subscribed connections of one worker. Only that worker's
/// thread may use it.
class Channels {
 public:
  void add(SubscriptionKind kind, std::string_view name, SessionId listener);
  void remove(SubscriptionKind kind, std::string_view name, SessionId listener);

  /// Returns the subscribers of exactly this name, or null if there are none.
  const std::vector<SessionId>* listeners(SubscriptionKind kind, std::string_view name) const;
  using Listeners = std::map<std::string, std::vector<SessionId>, std::less<>>;
  /// Returns each channel or pattern that has subscribers, with those subscribers.
  const Listeners& of(SubscriptionKind kind) const { return by_name_[static_cast<size_t>(kind)]; }
  size_t count(SubscriptionKind kind) const { return of(kind).size(); }
  /// Returns the hashes of all names that have subscribers.
  std::vector<uint64_t> name_hashes(SubscriptionKind kind) const;

 private:
  std::array<Listeners, static_cast<size_t>(SubscriptionKind::kCount)> by_name_;
};

}  // namespace kindred::session
