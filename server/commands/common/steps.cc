#include "server/commands/common/steps.h"

#include <algorithm>
#include <memory>
#include <vector>

#include "replication/base/assert.h"
#include "replication/types/collections/named_elements.h"
#include "replication/types/data_type.h"
#include "replication/types/items.h"
#include "replication/types/key.h"
#include "replication/types/packing.h"
#include "server/commands/common/replies.h"

namespace kindred::commands {
namespace {

void measure_step(KeyCall& call) {
  types::Key& key = call.key();
  const Sibling* const found = key.shown();
  const uint64_t elements = found == nullptr ? 0
                            : found->type == kTypeString
                                ? 1
                                : types::NamedElements(key, found->type).size();
  call.set_result(Value::taken(types::pack_fields(elements, key.stored_bytes())));
}

void contents_step(KeyCall& call) {
  call.set_result(types::contents_of(call.key()));
}

void replace_step(KeyCall& call) {
  constexpr uint64_t kItemOverheadBytes = 64;
  Replacement replacement;
  types::PackedDecoder(call.arg(0))
      .read(&replacement.type, &replacement.expire_at_ms, &replacement.only_if_absent);
  if (!replacement.only_if_absent || call.key().shown() == nullptr) {
    const std::vector<std::string_view> items = types::split_items(call.arg(1));
    types::replace_contents(call.key(), replacement.type, items, replacement.expire_at_ms);
    call.add_memory(kItemOverheadBytes * items.size());
  }
}

constexpr Step kSteps[] = {
    {"+measure", measure_step, 0, false},
    {"+contents", contents_step, 0, false},
    {"+replace", replace_step, 2, true},
    {"+find-members", find_members_step, 2, false},
    {"+scan-members", scan_members_step, 1, false},
    {"+pop", pop_step, 1, true},
    {"+read-bitfield", read_bitfield_step, 1, false},
    {"+merge-hyperloglog", merge_hyperloglog_step, 1, true},
    {"+check-group", check_group_step, 2, false},
    {"+read-group", read_group_step, 4, true},
    {"+put-version", put_version_step, 2, true},
    {"+remove-version", remove_version_step, 1, true},
};

}  // namespace

const Step* find_step(std::string_view name) {
  const Step* const found = std::ranges::find(kSteps, name, &Step::name);
  return found != std::end(kSteps) ? found : nullptr;
}

std::string_view name_of_step(KeyHandler step) {
  const Step* const found = std::ranges::find(kSteps, step, &Step::run);
  KINDRED_ASSERT(found != std::end(kSteps), "Every step is listed in kSteps.");
  return found->name;
}

Operation measure_operation(Call& call, const KeyRef& key) {
  return step_operation(call, key, measure_step);
}

MeasuredKey measured_key(const Outcome& outcome) {
  MeasuredKey size;
  types::PackedDecoder(outcome.value.bytes()).read(&size.elements, &size.bytes);
  return size;
}

Operation contents_operation(Call& call, const KeyRef& key) {
  Operation read = step_operation(call, key, contents_step);
  read.flags |= op_flag::kWantContents;
  return read;
}

Operation replace_operation(const Replacement& replacement, std::string_view items) {
  const std::string options =
      types::pack_fields(replacement.type, replacement.expire_at_ms, replacement.only_if_absent);
  return operation_for(KeyRef(), {name_of_step(replace_step), {options, items}});
}

Async<> store_collection(Call& call, size_t key_index, uint8_t type, size_t bytes,
                         std::function<Value()> make_items) {
  const auto write = std::make_shared<Operation>();
  const auto count = std::make_shared<size_t>();
  std::function<void()> prepare = [write, count, type, make = std::move(make_items)] {
    const Value items = make();
    *count = types::ItemReader(items.bytes()).count() /
             types::data_type(type).traits().items_per_element();
    *write = replace_operation({type}, items.bytes());
  };
  co_await compute(call, bytes, std::move(prepare));
  if (*count == 0) {
    write->value = Value();
    types::pack_change(types::string_change::Delete{}, write.get());
  }
  write->key = call.key(key_index);
  write->tag = current_request();
  const Outcome stored = co_await execute(call, *write);
  if (!call.failed(stored)) {
    call.reply().integer(static_cast<int64_t>(*count));
  }
}

Async<> store_found_members(Call& call, size_t source_index, size_t destination_index) {
  Outcome found = co_await execute(call, own_read_operation(call, source_index));
  if (found.code != OutcomeCode::kOk || !found.has_value) {
    co_return render_reply(call, found);
  }
  const std::function<Value()> items = [value = found.value] { return value; };
  co_await store_collection(call, destination_index, kTypeSortedSet, found.value.size(), items);
}

}  // namespace kindred::commands
