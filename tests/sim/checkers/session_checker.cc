#include "tests/sim/checkers/session_checker.h"

#include <utility>

#include "replication/types/collections/elements.h"
#include "tests/sim/checkers/oracle.h"

namespace kindred::sim {

void OwnedValue::write(const std::string& value) {
  // A deletion writes nothing if it sees an earlier one, which may itself never become durable.
  if (value.empty() && in_doubt_.contains(value)) {
    in_doubt_.insert(last_);
  }
  unconfirmed_.insert(std::exchange(last_, value));
}

std::string OwnedValue::describe_mismatch(const std::string& value) const {
  return "session key " + std::to_string(key_) + " " + field_ + " is '" + value + "' instead of '" +
         last_ + "'";
}

void SessionChecker::check_final(uint32_t key, const State& state, Oracle& oracle) const {
  for (const OwnedValue& owned : values_) {
    if (owned.key() != key) {
      continue;
    }
    std::string value;
    if (key != kSessionHash) {
      value = state.siblings.empty() ? "" : state.siblings.back().value.bytes();
    } else if (const auto field = types::Elements(state, kTypeHash, 0).find(owned.field())) {
      value = field->value;
    }
    if (!owned.may_end_as(value)) {
      oracle.fail("after healing, " + owned.describe_mismatch(value));
    }
  }
}

}  // namespace kindred::sim
