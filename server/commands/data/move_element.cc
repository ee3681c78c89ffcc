#include "server/commands/data/move_element.h"

#include <vector>

#include "protocol/command/errors.h"
#include "replication/types/list/list_commands.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"

namespace kindred::commands {

namespace {

using What = types::ElementRequest::What;

types::ElementRequest request_at(What what, types::ListEnd end) {
  types::ElementRequest request{.what = what, .type = kTypeList};
  request.cursor = static_cast<uint64_t>(end);
  request.integer = 1;
  return request;
}

types::ElementRequest push_at(types::ListEnd end) {
  types::ElementRequest request = request_at(What::kPush, end);
  request.cursor = end == types::ListEnd::kFirst ? types::push_flag::kAtFirst : 0;
  return request;
}

}  // namespace

std::optional<types::ListEnd> list_end_argument(Call& call, size_t index) {
  if (is_word(call.arg(index), "left")) {
    return types::ListEnd::kFirst;
  }
  if (is_word(call.arg(index), "right")) {
    return types::ListEnd::kLast;
  }
  return reject_arguments(call, error_text::kSyntax);
}

void MoveElement::begin(Call& call) {
  submit_or_fail(
      call,
      request_operation(call.session().key(arg(1)), request_at(What::kListEnd, from_), &bytes_),
      [this](Call& later, Outcome& outcome) {
        const std::vector<std::string_view> items = items_of(outcome);
        if (items.empty()) {
          return later.reply().null();
        }
        element_ = items.front();
        push(later);
      });
}

void MoveElement::push(Call& call) {
  types::ElementRequest request = push_at(to_);
  request.arguments = {element_};
  submit_or_fail(call, request_operation(call.session().key(arg(2)), request, &bytes_),
                 [this](Call& later, Outcome&) { pop(later); });
}

void MoveElement::pop(Call& call) {
  submit_one(call,
             request_operation(call.session().key(arg(1)), request_at(What::kPop, from_), &bytes_),
             [this](Call& later, Outcome& outcome) {
               if (!any_failed(later, {&outcome, 1}, true)) {
                 later.reply().bulk(element_);
               }
             });
}

}  // namespace kindred::commands
