#include "tests/calls/typed_call.h"

#include <string>
#include <utility>

#include "replication/types/data_type.h"
#include "replication/types/hash/hash.h"
#include "replication/types/hll/hyperloglog.h"
#include "replication/types/items.h"
#include "replication/types/key.h"
#include "replication/types/list/list.h"
#include "replication/types/packing.h"
#include "replication/types/stream/stream_access.h"
#include "replication/types/zset/sorted_set.h"

namespace kindred::calls {

using namespace types;

namespace {

OpFlags write_flags(const TypedCall& call) {
  switch (call.what) {
    case What::kPut:
    case What::kSetFields:
    case What::kPush:
    case What::kSetScore:
    case What::kAddHashed:
      return op_flag::kMergeable | op_flag::kAddsFirst;
    case What::kRemove:  // ZREM needs a leader.
      return call.type == kTypeSortedSet ? OpFlags{0} : op_flag::kMergeable;
    case What::kExpireFields:
      return op_flag::kMergeable;
    default:
      return 0;
  }
}

std::vector<Element> elements_in(const TypedCall& call) {
  const TypeTraits& traits = data_type(call.type).traits();
  std::vector<Element> elements;
  for (size_t i = 0; i < call.arguments.size(); i += traits.items_per_element()) {
    elements.push_back({call.arguments[i], traits.has_values ? call.arguments.at(i + 1) : ""});
  }
  return elements;
}

void pop_elements(const TypedCall& call, Key& key, ElementVisitor visit) {
  if (call.type == kTypeList) {
    List(key).pop(call.what == What::kPop ? ListEnd::kFirst : ListEnd::kLast,
                  static_cast<size_t>(call.integer), visit);
  } else if (call.type == kTypeSortedSet) {
    SortedRange lowest;
    lowest.last = call.integer - 1;
    SortedSet(key).take_range(lowest, visit);
  } else {
    NamedElements(key, call.type).take_random(call.integer, call.seed, visit);
  }
}

/// Returns the call's number, or 0 if it has none, and adds its elements to `items`.
int64_t run_call(const TypedCall& call, Key& key, ItemWriter* items) {
  const std::vector<std::string_view>& arguments = call.arguments;
  NamedElements named(key, call.type);
  const auto add_element = [&](const Element& element) {
    items->add(element.name);
    if (data_type(call.type).traits().has_values) {
      items->add(element.value);
    }
  };
  switch (call.what) {
    case What::kFind:
      named.find(arguments, [&](std::optional<std::string_view> value) {
        value ? items->add(*value) : items->add_missing();
      });
      break;
    case What::kCount:
      return static_cast<int64_t>(named.size());
    case What::kRange:
      call.type == kTypeList ? List(key).visit_range(0, -1, add_element)
                             : SortedSet(key).visit_range({}, add_element);
      break;
    case What::kPut:
      return static_cast<int64_t>(named.put(elements_in(call)));
    case What::kRemove:
      return static_cast<int64_t>(named.remove(arguments));
    case What::kReplace:
      replace_contents(key, call.type, arguments, /*expire_at_ms=*/0);
      break;
    case What::kIncrement:
      return Hash(key).increment(arguments.at(0), call.integer).value_or(0);
    case What::kExpireFields: {
      std::vector<int64_t> results;
      Hash(key).expire(arguments, call.integer, /*conditions=*/0, &results);
      break;
    }
    case What::kSetFields:
      Hash(key).set_expiring(elements_in(call), call.integer, /*conditions=*/0);
      break;
    case What::kPush:
      return static_cast<int64_t>(List(key).push(ListEnd::kLast, arguments));
    case What::kPop:
    case What::kPopLast:
      pop_elements(call, key, add_element);
      break;
    case What::kSetScore:
    case What::kIncrementScore: {
      const ScoredMember member{arguments.at(1), score_of(arguments.at(0))};
      SortedSet(key).add({&member, 1}, call.what == What::kSetScore ? 0 : score_flag::kIncrement);
      break;
    }
    case What::kAddEntry:
      add_entry(key, {.id = {}, .is_any = true}, arguments.at(0), {}, /*only_if_present=*/false);
      break;
    case What::kTrimEntries:
      trim_entries(key, {.by = StreamTrim::By::kId, .id = id_from(arguments.at(0)).value()});
      break;
    case What::kCreateGroup:
      ConsumerGroup(key, arguments.at(0))
          .create(StreamId{}, /*entries_read=*/0, /*makes_stream=*/true);
      break;
    case What::kReadGroup:
      ConsumerGroup(key, arguments.at(0), arguments.at(1))
          .read_new(static_cast<size_t>(call.integer), /*makes_pending=*/false,
                    ConsumerGroup::Attempt::kUnrecorded, [&](const StreamEntry& entry) {
                      items->add(bytes_of(entry.id));
                      items->add(entry.fields);
                    });
      break;
    case What::kAddHashed:
      return add_to_hyperloglog(key, arguments);
  }
  return 0;
}

}  // namespace

Operation operation_for(const KeyRef& key, const TypedCall& call) {
  Operation operation;
  operation.key = key;
  if (call.what < What::kPut) {
    operation.flags = op_flag::kWantAnswer;
  } else {
    operation.kind = OpKind::kModify;
    operation.modification = Modification::kCommand;
    operation.flags = write_flags(call);
  }
  // A command's size and its number of arguments decide whether it runs in the background and is
  // logged in pieces. Changing this encoding therefore alters what the recorded simulator seeds do.
  const std::string name = pack_fields(call.what, call.integer, call.type);
  Command command{.name = name, .seed = call.seed};
  command.args.assign(call.arguments.begin(), call.arguments.end());
  std::string bytes;
  encode_command(command, &bytes);
  operation.value = Value::taken(std::move(bytes));
  return operation;
}

void interpret(const Command& command, Key& key, Outcome* outcome) {
  if (interpret_string_call(command, key, outcome)) {
    return;
  }
  TypedCall call{.seed = command.seed};
  PackedDecoder(command.name).read(&call.what, &call.integer, &call.type);
  call.arguments.assign(command.args.begin(), command.args.end());
  ItemWriter items;
  outcome->integer = run_call(call, key, &items);
  outcome->value = items.take();
}

}  // namespace kindred::calls
