#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>

#include "replication/causal/state.h"
#include "replication/keyspace/keyspace.h"
#include "replication/ports/operation.h"
#include "replication/ports/ports.h"

namespace kindred {

/// As ShardPorts::resolve().
using Resolve =
    std::function<bool(std::string_view resolver, const KeyRef& key,
                       std::span<const std::string_view> values, std::string* resolved)>;

/// By a ShardPorts, or whatever has its resolve(). That outlives the result.
template <typename Resolvers>
Resolve resolve_by(Resolvers& resolvers) {
  return [&resolvers](auto&&... arguments) { return resolvers.resolve(arguments...); };
}

/// The one value that a client is shown of a key's state: a string by its keyspace's resolver, or
/// a collection as one version (collection_of()). Lives no longer than the state.
class Resolution {
 public:
  /// `keyspace` may be null.
  Resolution(const State& state, const Keyspace* keyspace, const KeyRef& key, uint64_t now_ms,
             const Resolve& by);
  Resolution(const State& state, const Keyspace* keyspace, const KeyRef& key, uint64_t now_ms,
             ShardPorts& ports)
      : Resolution(state, keyspace, key, now_ms, resolve_by(ports)) {}
  Resolution(const Resolution&) = delete;
  Resolution& operator=(const Resolution&) = delete;

  /// Null where no version lives. Where nothing made a value of several: the newest.
  const Sibling* shown() const { return shown_; }
  /// For a Workspace: a single string also where it has expired, as a lock is not free at once.
  const Sibling* shown_or_expired(const State& state) const {
    return state.siblings.size() == 1 && !has_elements(state) ? &state.siblings.front() : shown_;
  }
  /// shown() is no version by itself: a resolver made it of several, or it stands for elements.
  bool is_made() const { return shown_ == &made_; }
  /// Several live that hold different values, and it is left to the application which counts.
  bool is_open() const { return is_open_; }
  /// Versions that are not expired.
  size_t living() const { return living_; }

 private:
  void resolve(const State& state, const Keyspace& keyspace, const KeyRef& key, uint64_t now_ms,
               const Resolve& by);

  const Sibling* shown_ = nullptr;
  Sibling made_;
  size_t living_ = 0;
  bool is_open_ = false;
};

}  // namespace kindred
