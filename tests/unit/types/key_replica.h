#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "replication/types/collections/collection_type.h"
#include "replication/types/collections/elements.h"
#include "replication/types/execution/workspace.h"

// A replica of a collection key, for tests in which two replicas diverge and then merge.

namespace kindred::elements_test {

using What = types::ElementRequest::What;

inline constexpr uint64_t kNowMs = 1'700'000'000'000;

inline std::string bytes_of(uint8_t type, What what, std::vector<std::string_view> arguments,
                            int64_t integer = 0, uint64_t cursor = 0) {
  types::ElementRequest request;
  request.type = type;
  request.what = what;
  request.arguments = std::move(arguments);
  request.integer = integer;
  request.cursor = cursor;
  return types::encode_request(request);
}

/// One replica of a key, which coordinates its own writes.
class KeyReplica {
 public:
  explicit KeyReplica(ActorId actor) : actor_(actor) {}

  Outcome run(Operation operation, uint64_t now_ms = kNowMs,
              types::ReadCoverage coverage = types::ReadCoverage::kQuorum) {
    operation.kind = OpKind::kModify;
    const std::optional<Sibling> collection = types::collection_of(state, now_ms);
    types::Workspace workspace(state, collection ? nullptr : types::winner(state, now_ms), now_ms,
                               0, coverage, omitted);
    Outcome outcome = workspace.run(operation, types::MutationLimits{});
    types::Mutation result = workspace.result();
    const Stamp above =
        std::max({stamp_at_ms(now_ms), state.highest_stamp(), lowest_stamp(result.elements)});
    const Dot dot{above + stamps_of(result.elements) + 1, actor_};
    keep_expiry_after_write(result.elements, dot.stamp, now_ms);
    switch (result.effect) {
      case types::Mutation::Effect::kNothing:
        break;
      case types::Mutation::Effect::kElements:
        apply_elements(state, dot, std::move(result.elements));
        break;
      case types::Mutation::Effect::kDelete:
        apply_register(state, dot, nullptr);
        break;
      default: {
        NewVersion version;
        version.dot = dot;
        version.value = result.value;
        version.expire_at_ms = result.expire_at_ms;
        apply_register(state, dot, &version);
      }
    }
    state.own();
    return outcome;
  }
  Outcome write(uint8_t type, What what, std::vector<std::string_view> arguments,
                int64_t integer = 0, uint64_t now_ms = kNowMs) {
    const std::string bytes = bytes_of(type, what, std::move(arguments), integer);
    Operation operation;
    operation.modification = Modification::kElements;
    operation.value = Value::borrowed(bytes);
    return run(operation, now_ms);
  }
  Outcome set(std::vector<std::string_view> arguments, uint64_t now_ms = kNowMs) {
    return write(kTypeHash, What::kPut, std::move(arguments), 0, now_ms);
  }
  Outcome simple(Modification modification, uint64_t expire_at_ms = 0, uint64_t now_ms = kNowMs) {
    Operation operation;
    operation.modification = modification;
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
  types::OmittedElements omitted;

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
