#include "server/commands/move_element.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/record/key.h"
#include "replication/types/list_commands.h"
#include "server/commands/options.h"
#include "server/session/procedure_effects.h"

namespace kindred {

namespace {

using What = ElementRequest::What;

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

bool MoveElement::is_refused(Call& call, std::span<const Outcome> outcomes) {
  if (std::any_of(outcomes.begin(), outcomes.end(),
                  [this](const Outcome& outcome) { return passes_over(outcome); })) {
    none_found(call);
    return true;
  }
  return any_failed(call, outcomes, false);
}

void MoveElement::begin(Call& call) {
  const KeyRef source = operation(call, OpKind::kRead, 1).key;
  const KeyRef destination = operation(call, OpKind::kRead, 2).key;
  if (call.session().is_in_procedure()) {
    move_atomically(call);
  } else if (source.partition == destination.partition) {
    send_to_leader(call);
  } else {
    look(call);
  }
}

void MoveElement::send_to_leader(Call& call) {
  stamp_request(call, &procedure_);
  procedure_.commands = {{&call.spec(), args(), call.session().database(), RespVersion::kResp2}};
  Operation request = procedure_operation(call.session().key(arg(1)),
                                          Value::taken(encode_procedure(procedure_, false)));
  put_in_line(&request);
  ask_one(call, request, [this](Call& answered, std::vector<Outcome>& outcomes) {
    if (!is_refused(answered, outcomes)) {
      take_result(answered, outcomes.front());
    }
  });
}

void MoveElement::take_result(Call& call, Outcome& outcome) {
  if (outcome.value.size() == 0) {
    return none_found(call);  // other clients wait for the list
  }
  ProcedureResult result;
  if (!accept_result(call, procedure_, call.session().next_write_order(), outcome, &result)) {
    return;
  }
  if (result.status != ProcedureResult::Status::kDone) {
    ++call.hub().stats().commands_not_isolated;
    return look(call);  // the keys are being migrated
  }
  const std::string_view reply = result.commands.front().reply.bytes();
  reply == "$-1\r\n" ? none_found(call) : forward_reply(call, result.commands.front());
}

void MoveElement::move_atomically(Call& call) {
  ask_one(
      call,
      request_operation(call.session().key(arg(1)), request_at(What::kListEnd, from_), &bytes_[0]),
      [this](Call& answered, std::vector<Outcome>& outcomes) {
        if (answered.failed(outcomes.front())) {
          return;
        }
        const std::vector<std::string_view> items = items_of(outcomes.front());
        if (items.empty()) {
          return none_found(answered);
        }
        element_ = items.front();
        push(answered);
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
            } else if (answered.session().is_in_procedure()) {
              static_cast<void>(answered.failed(pushed));
            } else {
              give_back(answered, std::move(pushed));
            }
          });
}

void MoveElement::take(Call& call) {
  ElementRequest request = request_at(What::kPop, from_);
  if (!call.session().is_in_procedure()) {
    request.arguments = {place_};
  }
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
