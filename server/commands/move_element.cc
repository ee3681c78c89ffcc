#include "server/commands/move_element.h"

#include <vector>

#include "protocol/command/errors.h"
#include "replication/types/list_commands.h"
#include "server/commands/options.h"

namespace kindred {

namespace {

using What = ElementRequest::What;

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

void MoveElement::begin(Call& call) {
  submit_one(
      call,
      request_operation(call.session().key(arg(1)), request_at(What::kListEnd, from_), &bytes_),
      [this](Call& answered, std::vector<Outcome>& outcomes) {
        if (answered.failed(outcomes.front())) {
          return;
        }
        const std::vector<std::string_view> items = items_of(outcomes.front());
        if (items.empty()) {
          return answered.reply().null();
        }
        element_ = items.front();
        push(answered);
      });
}

void MoveElement::push(Call& call) {
  ElementRequest request = push_at(to_);
  request.arguments = {element_};
  submit_one(call, request_operation(call.session().key(arg(2)), request, &bytes_),
             [this](Call& answered, std::vector<Outcome>& outcomes) {
               if (!answered.failed(outcomes.front())) {
                 pop(answered);
               }
             });
}

void MoveElement::pop(Call& call) {
  submit_one(call,
             request_operation(call.session().key(arg(1)), request_at(What::kPop, from_), &bytes_),
             [this](Call& answered, std::vector<Outcome>& outcomes) {
               if (!any_failed(answered, outcomes, true)) {
                 answered.reply().bulk(element_);
               }
             });
}

}  // namespace kindred
