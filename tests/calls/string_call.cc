#include "tests/calls/string_call.h"

#include <string>
#include <utility>

#include "replication/types/packing.h"
#include "replication/types/string/string_write.h"

namespace kindred::calls {

namespace {

constexpr std::string_view kName = "+string";

}  // namespace

void set_change(Operation* operation, Change change, int64_t integer) {
  operation->modification = change.modification;
  if (!change.call) {
    return;
  }
  const std::string numbers = types::pack_fields(*change.call, integer);
  types::Command command{.name = kName, .args = {numbers, operation->value.bytes()}};
  if (change == StringCall::kSetRange) {
    command.edited_offsets = {static_cast<uint64_t>(integer)};
  }
  std::string bytes;
  encode_command(command, &bytes);
  operation->value = Value::taken(std::move(bytes));
  if (change == StringCall::kExpire || change == StringCall::kPersist) {
    operation->flags |= op_flag::kMergeable;
  }
}

Change change_of(const Operation& operation) {
  types::Command command;
  if (operation.modification != Modification::kValueCommand ||
      !decode_command(operation.value.bytes(), &command)) {
    return operation.modification;
  }
  StringCall call{};
  types::PackedDecoder(command.args.at(0)).read(&call);
  return call;
}

bool interpret_string_call(const types::Command& command, types::Key& key, Outcome* outcome) {
  if (command.name != kName) {
    return false;
  }
  StringCall call{};
  int64_t integer = 0;
  types::PackedDecoder(command.args.at(0)).read(&call, &integer);
  std::optional<Value> result;
  switch (call) {
    case StringCall::kGetDelete:
      result = types::take_string(key);
      outcome->integer = result ? 1 : 0;
      break;
    case StringCall::kAppend:
    case StringCall::kSetRange: {
      types::StringEdit edit{.appends = call == StringCall::kAppend,
                             .offset = static_cast<uint64_t>(integer),
                             .patch = command.args.at(1)};
      types::edit_string(key, &edit);
      outcome->integer = static_cast<int64_t>(edit.size);
      break;
    }
    case StringCall::kIncrement:
      outcome->integer = types::increment_string(key, integer);
      break;
    case StringCall::kIncrementByFloat:
      result = types::increment_string_by_float(key, command.args.at(1));
      break;
    case StringCall::kExpire:
      outcome->integer = types::expire_key(key, key.operation().expire_at_ms) ? 1 : 0;
      break;
    case StringCall::kPersist:
      outcome->integer = types::persist_key(key) ? 1 : 0;
      break;
  }
  outcome->has_value = result.has_value();
  outcome->value = std::move(result).value_or(Value());
  return true;
}

}  // namespace kindred::calls
