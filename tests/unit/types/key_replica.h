#pragma once

#include <map>
#include <string>
#include <utility>

#include "replication/types/collections/elements.h"
#include "tests/unit/types/redis_commands.h"

// A replica of a collection key, for tests in which two replicas diverge and then merge.

namespace kindred::elements_test {

using namespace redis_commands;

inline constexpr uint64_t kNowMs = 1'700'000'000'000;

/// One replica of a key, which coordinates its own writes. The key is never paged.
class KeyReplica {
 public:
  explicit KeyReplica(ActorId actor) : actor_(actor) {}

  Outcome run(Operation operation, uint64_t now_ms = kNowMs,
              types::ReadCoverage coverage = types::ReadCoverage::kQuorum) {
    if (operation.modification != Modification::kNone) {
      operation.kind = OpKind::kModify;
      operation.flags |= op_flag::kWantEffects;
    }
    types::StagingContext context = staging_context(now_ms, actor_);
    context.limits = limits;
    context.coverage = coverage;
    context.paging.elements_min = context.paging.bytes_min = SIZE_MAX;
    types::StagedKey key(std::move(state));
    Outcome outcome = key.run(operation, context);
    state = key.head();
    return outcome;
  }
  Outcome run(std::initializer_list<std::string> words, uint64_t now_ms = kNowMs) {
    return run(operation_of(words), now_ms);
  }
  /// Runs a command and returns its reply_text().
  std::string call(const Words& words, uint64_t now_ms = kNowMs,
                   types::ReadCoverage coverage = types::ReadCoverage::kQuorum) {
    return reply_text(run(operation_of(words), now_ms, coverage));
  }
  /// Runs HSET with these fields and values.
  std::string set(Words words, uint64_t now_ms = kNowMs) {
    words.insert(words.begin(), {"HSET", "k"});
    return call(words, now_ms);
  }
  Outcome simple(calls::Change change, uint64_t expire_at_ms = 0, uint64_t now_ms = kNowMs) {
    Operation operation;
    calls::set_change(&operation, change);
    operation.expire_at_ms = expire_at_ms;
    return run(operation, now_ms);
  }

  /// Returns the elements sorted by name, such as "a=1 b=2".
  std::string shown(uint64_t now_ms = kNowMs, uint8_t type = kTypeHash) const {
    std::map<std::string, std::string> all;
    for (const types::Element& element : types::Elements(state, type, now_ms).all()) {
      all.emplace(element.name, element.value);
    }
    std::string text;
    for (const auto& [name, value] : all) {
      text += (text.empty() ? "" : " ") + name + "=" + value;
    }
    return text;
  }

  State state;
  types::MutationLimits limits;

 private:
  ActorId actor_;
};

inline void exchange(KeyReplica& a, KeyReplica& b) {
  a.state = merge(a.state, b.state);
  b.state = a.state;
  a.state.own();
  b.state.own();
}

}  // namespace kindred::elements_test
