#include "server/commands/move_element.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/record/key.h"
#include "replication/types/list_commands.h"
#include "server/commands/options.h"

namespace kindred {

namespace {

using What = ElementRequest::What;
using Link = TransactionProgram::Link;

/// An element is lent for so many times as long as a request may take: two follow.
constexpr int64_t kLentTimes = 4;

ElementRequest request_at(What what, ListEnd end) {
  ElementRequest request;
  request.type = kTypeList;
  request.what = what;
  request.cursor = static_cast<uint64_t>(end);
  request.integer = 1;
  return request;
}

ElementRequest push_at(ListEnd end) {
  ElementRequest request = request_at(What::kPush, end);
  request.cursor = end == ListEnd::kFirst ? push_flag::kAtFirst : 0;
  return request;
}

}  // namespace

std::optional<ListEnd> list_end_argument(Call& call, size_t index) {
  if (is_word(call.arg(index), "left")) {
    return ListEnd::kFirst;
  }
  if (is_word(call.arg(index), "right")) {
    return ListEnd::kLast;
  }
  call.error(error_text::kSyntax);
  return std::nullopt;
}

MoveElement::Actions MoveElement::actions() const {
  return {Action{1, request_at(What::kListEnd, from_), Link::kTakeElement},
          Action{2, push_at(to_), Link::kPushElement},
          Action{1, request_at(What::kPop, from_), Link::kIfSo}};
}

bool MoveElement::record_stages(Call& call) {
  for (const Action& action : actions()) {
    const KeyRef key = operation(call, OpKind::kModify, action.key).key;
    if (!call.record(request_operation(key, action.request, &bytes_[0]), action.link)) {
      return false;
    }
  }
  return true;
}

void MoveElement::tell_stages(Call& call) {
  std::vector<Outcome*> outcomes;
  for (const Action& action : actions()) {
    const KeyRef key = operation(call, OpKind::kModify, action.key).key;
    outcomes.push_back(call.transaction_answer(request_operation(key, action.request, &bytes_[0])));
  }
  tell(call, *outcomes[0], *outcomes[1]);
}

bool MoveElement::is_refused(Call& call, std::span<const Outcome> outcomes) {
  if (std::any_of(outcomes.begin(), outcomes.end(),
                  [this](const Outcome& outcome) { return passes_over(outcome); })) {
    none_found(call);
    return true;
  }
  return any_failed(call, outcomes, false);
}

void MoveElement::tell(Call& call, const Outcome& looked, const Outcome& pushed) {
  if (call.failed(looked) || call.failed(pushed)) {
    return;
  }
  if (const auto items = items_of(looked); items.empty()) {
    none_found(call);
  } else {
    call.reply().bulk(items.front());
  }
}

void MoveElement::begin(Call& call) {
  const KeyRef source = operation(call, OpKind::kRead, 1).key;
  const KeyRef destination = operation(call, OpKind::kRead, 2).key;
  if (source.partition == destination.partition) {
    run_as_one(call);
  } else {
    look(call);
  }
}

void MoveElement::run_as_one(Call& call) {
  TransactionProgram program;
  const KeyRef source = operation(call, OpKind::kModify, 1).key;
  const KeyRef destination = operation(call, OpKind::kModify, 2).key;
  program.keys.push_back({source});
  if (source.key != destination.key) {
    program.keys.push_back({destination});
  }
  std::array<std::string, 3> requests;
  for (const Action& action : actions()) {
    const size_t key = action.key == 2 ? program.keys.size() - 1 : 0;
    Operation operation =
        request_operation(program.keys[key].ref, action.request, &requests[program.actions.size()]);
    operation.flags |= call.hub().flags_for_events();
    program.actions.push_back({key, operation, action.link});
  }
  Operation as_one;
  as_one.kind = OpKind::kModify;
  as_one.modification = Modification::kTransaction;
  as_one.key = source;
  bytes_[0] = encode_program(program);
  as_one.value = Value::borrowed(bytes_[0]);
  put_in_line(&as_one);
  ask_one(call, as_one, [this](Call& answered, std::vector<Outcome>& outcomes) {
    if (is_refused(answered, outcomes)) {
      return;
    }
    if (outcomes.front().value.bytes().empty()) {
      return none_found(answered);  // others wait for the list
    }
    TransactionProgram done;
    std::vector<Outcome> told;
    if (!decode_program(bytes_[0], &done) ||
        !decode_action_outcomes(outcomes.front().value.bytes(), &told) ||
        told.size() != done.actions.size()) {
      answered.error(error_text::kUnreadableAnswer);
      return;
    }
    for (size_t i = 0; i < told.size(); ++i) {
      TransactionProgram::Action& action = done.actions[i];
      action.operation.key = answered.session().key(done.keys[action.key].ref.key);
      answered.hub().publish_action(answered.spec(), action.operation, told[i]);
    }
    tell(answered, told[0], told[1]);
  });
}

/// Redis looks at both lists first, and at the second one only if there is something to be moved.
void MoveElement::look(Call& call) {
  ElementRequest count;
  count.type = kTypeList;
  count.what = What::kCount;
  const Operation looks[] = {
      request_operation(operation(call, OpKind::kRead, 1).key, request_at(What::kListEnd, from_),
                        &bytes_[0]),
      request_operation(operation(call, OpKind::kRead, 2).key, count, &bytes_[1])};
  ask_all(call, looks, [this](Call& answered, std::vector<Outcome>& outcomes) {
    const Outcome& source = outcomes.front();
    if (source.code == OutcomeCode::kOk && items_of(source).empty()) {
      none_found(answered);
    } else if (source.code == OutcomeCode::kOk && outcomes.back().code == OutcomeCode::kWrongType) {
      static_cast<void>(answered.failed(outcomes.back()));  // waiting on would hold up others
    } else if (!is_refused(answered, outcomes)) {
      lend(answered);
    }
  });
}

void MoveElement::lend(Call& call) {
  ElementRequest request = request_at(What::kLend, from_);
  request.integer = kLentTimes * call.hub().settings().request_timeout_ms;
  Operation lending =
      request_operation(operation(call, OpKind::kModify, 1).key, request, &bytes_[0]);
  put_in_line(&lending);
  ask_one(call, lending, [this](Call& answered, std::vector<Outcome>& outcomes) {
    if (is_refused(answered, outcomes)) {
      return;
    }
    const std::vector<std::string_view> items = items_of(outcomes.front());
    if (items.size() != 2) {
      return none_found(answered);
    }
    element_ = items[0];
    place_ = items[1];
    push(answered);
  });
}

void MoveElement::push(Call& call) {
  ElementRequest request = push_at(to_);
  request.arguments = {element_};
  ask_one(call, request_operation(operation(call, OpKind::kModify, 2).key, request, &bytes_[0]),
          [this](Call& answered, std::vector<Outcome>& outcomes) {
            Outcome& pushed = outcomes.front();
            if (pushed.code == OutcomeCode::kOk) {
              take(answered);
            } else if (pushed.code == OutcomeCode::kNoQuorumWrite) {
              static_cast<void>(any_failed(answered, outcomes, true));  // it may be in both
            } else {
              give_back(answered, std::move(pushed));
            }
          });
}

void MoveElement::take(Call& call) {
  ElementRequest request = request_at(What::kPop, from_);
  request.arguments = {place_};
  ask_one(call, request_operation(operation(call, OpKind::kModify, 1).key, request, &bytes_[0]),
          [this](Call& answered, std::vector<Outcome>& outcomes) {
            if (!any_failed(answered, outcomes, true)) {
              answered.reply().bulk(element_);
            }
          });
}

/// Nothing was pushed. Where that can't be undone at once, time does it.
void MoveElement::give_back(Call& call, Outcome refused) {
  ElementRequest request = request_at(What::kLend, from_);
  request.arguments = {place_};
  ask_one(call, request_operation(operation(call, OpKind::kModify, 1).key, request, &bytes_[0]),
          [this, refused = std::move(refused)](Call& answered, std::vector<Outcome>&) {
            static_cast<void>(is_refused(answered, {&refused, 1}));
          });
}

}  // namespace kindred
