#include "replication/types/collections/contents.h"

#include "replication/types/collections/collection.h"
#include "replication/types/collections/collection_type.h"
#include "replication/types/hash/hash.h"
#include "replication/types/items.h"

namespace kindred::types {

Value contents_of(Key& key) {
  if (key.shown() == nullptr) {
    return {};
  }
  const uint8_t type = key.shown()->type;
  if (type == kTypeString) {
    const StringSource string = *key.string();
    Value bytes = string.read(0, string.size);
    bytes.own();
    return bytes;
  }
  if (const Collection* all = key.indexes(type);
      type == kTypeHash && (all == nullptr || all->has_field_ttls())) {
    return Hash(key).contents_with_expiries();
  }
  ItemWriter items;
  const bool has_values = data_type(type).traits().has_values;
  NamedElements(key, type).visit([&](const Element& element) {
    items.add(element.name);
    if (has_values) {
      items.add(element.value);
    }
  });
  return items.take();
}

void replace_contents(Key& key, uint8_t type, Names items, uint64_t expire_at_ms) {
  pages::charge_work(kWorkPerWrittenElement * items.size());
  if (!data_type(type).can_restore(items)) {
    return key.fail(OutcomeCode::kStorageFailed);
  }
  const TypeTraits& traits = data_type(type).traits();
  std::vector<Element> elements;
  size_t bytes = 0;
  for (size_t i = 0; i + traits.items_per_element() <= items.size();
       i += traits.items_per_element()) {
    elements.push_back({items[i], traits.has_values ? items[i + 1] : std::string_view()});
    bytes += elements.back().name.size() + elements.back().value.size();
  }
  const auto apply = [&](State* state, const MutationLimits& limits) {
    if (bytes > limits.value_bytes_max || elements.size() > traits.elements_max) {
      key.fail(bytes > limits.value_bytes_max ? OutcomeCode::kTooLong
                                              : OutcomeCode::kTooManyElements);
      return false;
    }
    state->siblings.clear();
    if (traits.has_names) {
      put_elements(state, type, elements, key.now_ms());
    } else {
      for (const Element& element : elements) {
        state->siblings.push_back(new_element(type, element));
      }
    }
    if (type == kTypeHash) {
      apply_field_expiries(items, state, key.now_ms());
    }
    return true;
  };
  key.write({type, kSelectNothing, apply, /*replaces=*/true, expire_at_ms});
}

std::string_view encoding_of(Key& key) {
  const uint8_t type = key.shown()->type;
  if (type == kTypeString) {
    return encoding_of(*key.string());
  }
  if (const Collection* all = key.indexes(type); all != nullptr && !may_be_compact(*all)) {
    return data_type(type).traits().encoding;
  }
  return data_type(type).object_encoding(key.read(type, kSelectAll).state(), key.now_ms());
}

}  // namespace kindred::types
