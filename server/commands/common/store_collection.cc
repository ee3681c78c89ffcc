#include "server/commands/common/store_collection.h"

#include "server/commands/common/elements.h"

namespace kindred::commands {

std::string encode_replacement(uint8_t type, std::string_view items) {
  Outcome all;
  all.value = Value::borrowed(items);
  return types::encode_request(
      {.what = types::ElementRequest::What::kReplace, .type = type, .arguments = items_of(all)});
}

void StoreCollection::store(Call& call, size_t key_index, uint8_t type, size_t bytes,
                            std::function<Value()> make_items) {
  const auto encode = [type, make = std::move(make_items)] {
    return encode_replacement(type, make().bytes());
  };
  make_value(call, bytes, encode, [this, key_index, type](Call& later, const Value& request) {
    Operation write = operation(later, OpKind::kModify, key_index);
    write.modification = Modification::kElements;
    write.value = request;
    const int64_t count =
        types::element_write_of(write)->arguments / (type == kTypeSortedSet ? 2 : 1);
    if (count == 0) {
      types::pack_change(types::string_change::Delete{}, &write);
      write.value = Value{};
    }
    submit_or_fail(later, write, [count](Call& last, Outcome&) { last.reply().integer(count); });
  });
}

}  // namespace kindred::commands
