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

namespace kindred::types {

/// A callback that merges conflicting values. See ShardPorts::resolve().
using Resolve =
    std::function<bool(std::string_view resolver, const KeyRef& key,
                       std::span<const std::string_view> values, std::string* resolved)>;

/// Wraps an object with a resolve() method, such as ShardPorts. The object must outlive the result.
template <typename Resolvers>
Resolve resolve_by(Resolvers& resolvers) {
  return [&resolvers](auto&&... arguments) { return resolvers.resolve(arguments...); };
}

/// Resolves a key's state to the single value that a client sees: a string chosen by the keyspace's
/// resolver, or the summary of a collection (see collection_of()). It must not outlive the state.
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

  /// Returns the value that clients see: the resolver's output or, if no resolver ran, the newest
  /// version. Returns null if the key has no unexpired version.
  const Sibling* shown() const { return shown_; }
  /// Whether shown() is a resolver's output or a collection summary instead of a stored version.
  bool is_computed() const { return shown_ == &computed_; }
  /// Whether the key has conflicting values that the application must resolve.
  bool is_open() const { return is_open_; }
  /// Returns the number of unexpired versions.
  size_t living() const { return living_; }

 private:
  void resolve(const State& state, const Keyspace& keyspace, const KeyRef& key, uint64_t now_ms,
               const Resolve& by);

  const Sibling* shown_ = nullptr;
  Sibling computed_;
  size_t living_ = 0;
  bool is_open_ = false;
};

}  // namespace kindred::types
