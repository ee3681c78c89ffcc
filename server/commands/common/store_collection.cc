#include "server/commands/common/store_collection.h"

#include "server/commands/common/elements.h"

namespace kindred::commands {

void StoreCollection::store(Call& call, size_t key_index, uint8_t type,
                            std::vector<std::string_view> items) {
  types::ElementRequest request{.what = types::ElementRequest::What::kReplace, .type = type};
  request.arguments = std::move(items);
  Operation write = request_operation(key_argument(call, key_index), request, &bytes_);
  if (request.arguments.empty()) {
    types::pack_change(types::string_change::Delete{}, &write);
    write.value = Value{};
  }
  const auto count =
      static_cast<int64_t>(request.arguments.size() / (type == kTypeSortedSet ? 2 : 1));
  submit_or_fail(call, write, [count](Call& later, Outcome&) { later.reply().integer(count); });
}

}  // namespace kindred::commands
