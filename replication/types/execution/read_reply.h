#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "replication/causal/state.h"
#include "replication/keyspace/keyspace.h"
#include "replication/ports/operation.h"
#include "replication/ports/ports.h"
#include "replication/types/command.h"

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

class Collection;

/// The parameters needed to build a read's reply from the key's state. It owns none of the data.
struct ReadQuery {
  OpKind kind = OpKind::kRead;
  OpFlags flags = 0;
  KeyRef key;
  std::string_view bytes;  // Operation::value.
  const Keyspace* keyspace = nullptr;
  uint64_t now_ms = 0;
  Interpreter interpreter = nullptr;
};

/// Turns the key's state in `outcome` into the reply to a read. With kWantAnswer, this runs the
/// read's command, such as an HGET or STRLEN. With kWithoutValues, the values are stripped. A
/// collection's elements are replaced by one entry with its type and expiry time.
void answer_read(const ReadQuery& query, Outcome* outcome);

/// Answers a read of a packed or paged collection without copying its elements. The result equals
/// that of answer_read(). The read must not have kWantState, unless it has kWantAnswer too.
[[nodiscard]] Outcome answer_in_place(const ReadQuery& query, Key& key, const State& head);

/// Answers a read of a large collection, or returns nullopt if that needs its full state.
///
/// The value of a DGET may be an encoded Command without a name, whose arguments name elements. The
/// returned state then holds all versions of those, plus the newest element so that the caller can
/// tell the type. `is_abridged` is set, and the detail is an ElementCount.
[[nodiscard]] std::optional<Outcome> read_collection(const Collection& all, const ReadQuery& query);

enum class ReadConflict : uint8_t {
  kNone,
  kSeen,    // The key has several versions.
  kHidden,  // The key has several live versions, but the client sees only one value.
};

/// Returns true if `build_read_reply()` can be skipped, as for a plain GET of a single string
/// version.
inline bool needs_no_reply_processing(OpFlags flags, const State& state) {
  return (flags & (op_flag::kWantAnswer | op_flag::kWithoutValues)) == 0 &&
         (state.siblings.empty() ||
          (state.siblings.size() == 1 && state.siblings.front().type == kTypeString));
}

/// Returns true if a read with these flags must fail with kDamaged. Reads such as EXISTS need not.
inline bool needs_lost_value(OpFlags flags, const State& state) {
  return (flags & (op_flag::kWantAnswer | op_flag::kWithoutValues)) != op_flag::kWithoutValues &&
         has_lost_version(state);
}

/// Builds the reply to a read from `outcome->state`. It resolves concurrent versions with the
/// keyspace's resolver and evaluates the query, if any. It may run on any thread.
ReadConflict build_read_reply(const ReadQuery& query, const Resolve& resolvers, Outcome* outcome);
inline ReadConflict build_read_reply(const ReadQuery& query, ShardPorts& resolvers,
                                     Outcome* outcome) {
  return build_read_reply(query, resolve_by(resolvers), outcome);
}

/// Returns whether `build_read_reply()` may copy so much data that it should run in the background.
[[nodiscard]] bool is_slow_to_reply(const ReadQuery& query, const State& state);

}  // namespace kindred::types
