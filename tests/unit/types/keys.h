#pragma once

#include <string_view>

#include "replication/types/mutation.h"
#include "tests/unit/types/redis_commands.h"

namespace kindred::mutation_test {

inline constexpr uint64_t kNowMs = 1'700'000'000'000;
inline constexpr uint64_t kExpiresMs = kNowMs + 100'000;

inline State missing() {
  return State{};
}

inline void add(State& state, const Dot& dot, std::string_view value, uint64_t expire_at_ms = 0) {
  NewVersion version;
  version.dot = dot;
  version.value = Value::copied(value);
  version.expire_at_ms = expire_at_ms;
  apply_put(state, ClientContext{}, dot, &version);
}

inline State live(std::string_view value, uint64_t expire_at_ms = 0) {
  State state;
  add(state, {10, 1}, value, expire_at_ms);
  return state;
}

inline State expired(std::string_view value) {
  return live(value, kNowMs);
}

/// Two siblings alive and one expired, which has the highest dot; "9" wins.
inline State siblings() {
  State state;
  add(state, {10, 1}, "5", kExpiresMs);
  add(state, {20, 2}, "9");
  add(state, {30, 3}, "100", kNowMs - 1);
  return state;
}

inline State of_unknown_type() {
  State state = live("payload");
  state.siblings[0].type = 77;
  return state;
}

inline Operation modification(calls::Change what, std::string_view value = {},
                              int64_t integer = 0) {
  Operation operation;
  operation.kind = OpKind::kModify;
  operation.value = Value::copied(value);
  calls::set_change(&operation, what, integer);
  return operation;
}

enum class Effect : uint8_t { kNothing, kWritten, kDeleted };

/// What a write has done, and the version that clients see afterwards.
struct Written {
  Outcome outcome;
  Effect effect = Effect::kNothing;
  Value value = {};
  uint64_t expire_at_ms = 0;
  size_t versions = 0;  // The number of unexpired strings.

  std::string reply() const { return redis_commands::reply_text(outcome); }
};

inline Written run(const Operation& operation, const State& state,
                   uint64_t value_bytes_max = 512ULL << 20) {
  types::StagingContext context = redis_commands::staging_context(kNowMs, /*actor=*/9);
  context.limits.value_bytes_max = value_bytes_max;
  types::StagedKey key(state);
  Written written{key.run(operation, context)};
  const Sibling* shown = types::winner(key.head(), kNowMs);
  if (!written.outcome.dot.is_zero()) {
    written.effect = shown != nullptr ? Effect::kWritten : Effect::kDeleted;
  }
  if (shown != nullptr) {
    written.value = shown->value;
    written.expire_at_ms = shown->expire_at_ms;
  }
  written.versions = living_strings(key.head(), kNowMs);
  return written;
}

/// Runs a Redis command.
inline Written call(const redis_commands::Words& words, const State& state,
                    uint64_t value_bytes_max = 512ULL << 20) {
  return run(redis_commands::operation_of(words), state, value_bytes_max);
}

}  // namespace kindred::mutation_test
