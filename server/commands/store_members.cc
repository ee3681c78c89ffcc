#include "server/commands/store_members.h"

#include "server/commands/elements.h"

namespace kindred {

void StoreMembers::store(Call& call, size_t key_index,
                         const std::vector<std::string_view>& members) {
  ElementRequest request;
  request.type = kTypeSortedSet;
  request.what = ElementRequest::What::kReplace;
  request.arguments = members;
  Operation write =
      request_operation(operation(call, OpKind::kModify, key_index).key, request, &bytes_);
  if (members.empty()) {
    pack_change(string_change::Delete{}, &write);
    write.value = Value{};
  }
  const auto count = static_cast<int64_t>(members.size() / 2);
  submit_one(call, write, [count](Call& answered, std::vector<Outcome>& outcomes) {
    if (!any_failed(answered, outcomes, false)) {
      answered.reply().integer(count);
    }
  });
}

}  // namespace kindred
