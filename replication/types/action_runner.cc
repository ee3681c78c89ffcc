#include "replication/types/action_runner.h"

#include <span>
#include <string_view>

#include "replication/types/bitfield.h"
#include "replication/types/element_request.h"

namespace kindred {

using Link = TransactionProgram::Link;

Outcome ActionRunner::run(const TransactionProgram::Action& action) {
  Workspace& key = keys_[action.key];
  switch (action.link) {
    case Link::kNone:
      return key.run(action.operation, limits_);
    case Link::kIfSo:
      return goes_on_ ? key.run(action.operation, limits_) : Outcome{};
    case Link::kPut:
      return put(key, action.operation);
    case Link::kTakeElement:
      return take_element(key, action.operation);
    case Link::kPushElement:
      return push_element(key, action.operation);
    case Link::kExpectNone:
      goes_on_ = key.value() == nullptr;
      break;
    case Link::kExpectNoneToo:
      goes_on_ = goes_on_ && key.value() == nullptr;
      break;
    default:
      return take(key, action.link);
  }
  return told();
}

Outcome ActionRunner::told() const {
  Outcome outcome;
  outcome.applied = goes_on_;
  return outcome;
}

Outcome ActionRunner::take(const Workspace& key, Link link) {
  const Sibling* found = key.value();
  const bool begins = link <= Link::kTakeInverse;
  taken_elements_.clear();
  goes_on_ = begins ? link != Link::kTake || found != nullptr : goes_on_;
  if (link == Link::kTake && found != nullptr && found->type != kTypeString) {
    taken_elements_ = key.contents();
    are_bits_ = false;
    return told();
  }
  if (found != nullptr && found->type != kTypeString) {
    goes_on_ = false;
    Outcome refused;
    refused.code = OutcomeCode::kWrongType;
    return refused;
  }
  if (!goes_on_) {
    return told();
  }
  are_bits_ = link != Link::kTake;
  if (!are_bits_) {
    taken_ = found->value;
    taken_.own();
    expire_at_ms_ = found->expire_at_ms;
    return told();
  }
  expire_at_ms_ = 0;
  const std::string_view bits = found != nullptr ? found->value.bytes() : std::string_view();
  const std::string_view both[] = {bits, taken_.bytes()};
  const BitwiseOp op = link == Link::kTakeInverse ? BitwiseOp::kNot
                       : link == Link::kAnd       ? BitwiseOp::kAnd
                       : link == Link::kXor       ? BitwiseOp::kXor
                                                  : BitwiseOp::kOr;
  taken_ = Value::taken(combine_bits(op, std::span(both).first(begins ? 1 : 2)));
  return told();
}

/// Bits that came to nothing leave no key (Redis: BITOP).
Outcome ActionRunner::put(Workspace& key, const Operation& operation) {
  if (!goes_on_) {
    return told();
  }
  if (!taken_elements_.siblings.empty()) {
    goes_on_ = !operation.has_flag(op_flag::kIfAbsent) || key.value() == nullptr;
    if (goes_on_) {
      key.replace_by(taken_elements_);
    }
    return told();
  }
  Operation write = operation;
  write.modification = are_bits_ && taken_.size() == 0 ? Modification::kDelete : Modification::kSet;
  write.value = taken_;
  write.expire_at_ms = expire_at_ms_;
  Outcome outcome = key.run(write, limits_);
  outcome.integer = static_cast<int64_t>(taken_.size());
  goes_on_ = outcome.applied;
  return outcome;
}

Outcome ActionRunner::take_element(Workspace& key, const Operation& operation) {
  Outcome outcome = key.run(operation, limits_);
  ItemReader items(outcome.value.bytes());
  goes_on_ = outcome.code == OutcomeCode::kOk && items.count() > 0;
  taken_ = Value::copied(goes_on_ ? items.next().value_or(std::string_view()) : std::string_view());
  return outcome;
}

Outcome ActionRunner::push_element(Workspace& key, const Operation& operation) {
  ElementRequest request;
  if (!goes_on_ || !decode_request(operation.value.bytes(), &request)) {
    return {};
  }
  request.arguments = {taken_.bytes()};
  const std::string bytes = encode_request(request);
  Operation push = operation;
  push.value = Value::borrowed(bytes);
  Outcome outcome = key.run(push, limits_);
  goes_on_ = outcome.applied;
  return outcome;
}

size_t copied_bytes(const TransactionProgram::Action& action, const Workspace& key) {
  const Modification modification = action.operation.modification;
  if (action.operation.kind == OpKind::kRead) {
    return key.looked_at_bytes();
  }
  const Sibling* written = key.value();
  if (modification == Modification::kElements) {
    return key.copied_bytes();
  }
  const bool copies = modification == Modification::kAppend ||
                      modification == Modification::kSetRange ||
                      modification == Modification::kBitfield || action.link == Link::kPut;
  return copies && written != nullptr ? written->value.size() : 0;
}

}  // namespace kindred
