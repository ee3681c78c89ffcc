#include "server/commands/common/key_call.h"

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "protocol/command/command_table.h"
#include "protocol/resp/reply_parser.h"
#include "replication/base/assert.h"
#include "replication/types/collections/named_elements.h"
#include "replication/types/data_type.h"
#include "replication/types/items.h"
#include "replication/types/key.h"
#include "replication/types/packing.h"
#include "server/commands/common/async.h"
#include "server/commands/common/replies.h"
#include "server/session/command_traits.h"

namespace kindred::commands {
namespace {

/// Returns the calling thread's writer, emptied. Reusing it saves an allocation for each command.
resp::ReplyWriter& thread_writer() {
  thread_local resp::ReplyWriter writer;
  writer.buffer().clear();
  return writer;
}

/// Returns how a command's write travels. `spec` is null for a step.
Modification modification_of(const CommandSpec* spec) {
  const bool is_of_value = spec != nullptr && (spec->group == "string" || spec->group == "bitmap" ||
                                               spec->group == "generic");
  return is_of_value ? Modification::kValueCommand : Modification::kCommand;
}

/// Sets what an operation says about a command besides its bytes.
Operation describe(const KeyRef& key, const CommandSpec* spec, bool is_write, bool is_mergeable,
                   std::span<const std::string_view> args) {
  Operation operation;
  operation.key = key;
  if (!is_write) {
    operation.flags = op_flag::kWantAnswer;
    return operation;
  }
  operation.kind = OpKind::kModify;
  operation.modification = modification_of(spec);
  if (is_mergeable) {
    const bool adds = session::adds_data(*spec, args) &&
                      (session::is_mergeable_write(*spec, args) || session::is_increment(*spec));
    operation.flags = op_flag::kMergeable | (adds ? op_flag::kAddsFirst : 0);
  }
  return operation;
}

types::Command current_command(Call& call, const types::Command::Offsets& edited_offsets = {}) {
  types::Command command = new_command(call);
  command.name = call.spec().name;
  command.args.assign(call.args().begin(), call.args().end());
  command.edited_offsets = edited_offsets;
  return command;
}

Operation describe_current(Call& call) {
  const CommandSpec& spec = call.spec();
  const bool is_write = spec.has(CommandFlag::kWrite);
  return describe(
      call.key(static_cast<size_t>(spec.keys.first)), &spec, is_write,
      is_write && call.hub().gateway().is_mergeable(call.session().database(), spec, call.args()),
      call.args());
}

resp::ReplyElement first_reply_element(const Outcome& outcome) {
  std::string_view reply = outcome.value.bytes();
  resp::ReplyElement element;
  return resp::take_reply_element(&reply, &element) == resp::ReplyStatus::kReply
             ? element
             : resp::ReplyElement();
}

/// Copies the arguments on a background thread.
Async<> run_large_on_key(Call& call, types::Command::Offsets edited_offsets) {
  types::Command command = current_command(call, edited_offsets);
  const auto owned = std::make_shared<std::vector<Value>>();
  owned->reserve(command.args.size());
  for (std::string_view& argument : command.args) {
    argument = owned->emplace_back(Value::kept(argument)).bytes();
  }
  const auto encode = [command, owned] {
    std::string bytes;
    types::encode_command(command, &bytes);
    return Value::taken(std::move(bytes));
  };
  const Value bytes = co_await make_value(call, kBackgroundBytesMin, encode);
  Operation operation = describe_current(call);
  operation.value = bytes;
  Outcome outcome = co_await execute(call, operation);
  render_reply(call, outcome);
}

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

struct Step {
  std::string_view name;
  KeyHandler run;
  size_t arguments;
  bool writes;
};
constexpr Step kSteps[] = {
    {"+measure", measure_step, 0, false},
    {"+contents", contents_step, 0, false},
    {"+replace", replace_step, 2, true},
    {"+find-members", find_members_step, 2, false},
    {"+scan-members", scan_members_step, 1, false},
    {"+pop", pop_step, 1, true},
    {"+merge-hyperloglog", merge_hyperloglog_step, 1, true},
    {"+check-group", check_group_step, 2, false},
    {"+read-group", read_group_step, 4, true},
    {"+check-siblings", check_siblings_step, 0, false},
    {"+put-version", put_version_step, 2, true},
    {"+remove-version", remove_version_step, 1, true},
};

const Step* find_step(std::string_view name) {
  const Step* const found = std::ranges::find(kSteps, name, &Step::name);
  return found != std::end(kSteps) ? found : nullptr;
}

}  // namespace

KeyCall::KeyCall(const types::Command& command, const CommandSpec* spec, types::Key& key,
                 Outcome* outcome)
    : Arguments({command.args.data(), command.args.size()}),
      command_(command),
      spec_(spec),
      key_(key),
      outcome_(outcome),
      reply_(thread_writer()) {
  reply_.set_version(command.resp_version == 3 ? resp::RespVersion::kResp3
                                               : resp::RespVersion::kResp2);
  reply_.set_large_sender(this);
}

size_t KeyCall::leave_gap() {
  pieces_.push_back({reply_.size(), Value()});
  return pieces_.size() - 1;
}

void KeyCall::fill_gap(size_t gap, FunctionRef<void(resp::ReplyWriter&)> write) {
  const size_t end = reply_.size();
  write(reply_);
  pieces_[gap].value = Value::copied(reply_.view().substr(end));
  reply_.buffer().truncate(end);
}

void KeyCall::set_result(Value result) {
  outcome_->has_value = true;
  outcome_->value = std::move(result);
  outcome_->value.own();
}

bool KeyCall::take_bulk(std::string_view bytes) {
  if (bytes.size() < kLargeValueBytes) {
    return false;
  }
  pieces_.push_back({reply_.size(), Value::kept(bytes)});
  return true;
}

void KeyCall::finish() {
  const std::string_view rest = reply_.view();
  if (!outcome_->has_value && !pieces_.empty()) {
    size_t size = rest.size();
    for (const session::DetachedBulk& piece : pieces_) {
      size += piece.value.size();
    }
    std::string whole;
    whole.reserve(size);
    size_t written = 0;
    for (const session::DetachedBulk& piece : pieces_) {
      whole.append(rest.substr(written, piece.offset - written)).append(piece.value.bytes());
      written = piece.offset;
    }
    outcome_->value = Value::taken(std::move(whole.append(rest.substr(written))));
  } else if (!outcome_->has_value) {
    outcome_->value = Value::copied(rest);
  }
  reply_.buffer().reset(size_t{16} << 10);
}

void interpret(const types::Command& command, types::Key& key, Outcome* outcome) {
  const CommandSpec* spec = find_command_by_full_name(command.name);
  const Step* step = spec == nullptr ? find_step(command.name) : nullptr;
  const KeyHandler handler = spec != nullptr && spec->accepts_arg_count(command.args.size())
                                 ? spec->on_key
                             : step != nullptr && command.args.size() == step->arguments ? step->run
                                                                                         : nullptr;
  if (handler == nullptr) {
    return key.fail(OutcomeCode::kStorageFailed);  // Only a faulty peer sends such a command.
  }
  KeyCall call(command, spec, key, outcome);
  handler(call);
  call.finish();
}

void run_on_key(Call& call) {
  submit_on_key(call, {});
}

void submit_on_key(Call& call, const types::Command::Offsets& offsets) {
  const auto is_large = [](std::string_view argument) {
    return argument.size() >= kBackgroundBytesMin;
  };
  if (std::ranges::any_of(call.args(), is_large) && call.spec().has(CommandFlag::kWrite) &&
      call.may_wait() && call.slot().task == nullptr) {
    if (!call.stall_until_first()) {
      start_async(call, [offsets](Call& lasting) { return run_large_on_key(lasting, offsets); });
    }
    return;
  }
  types::encode_command(current_command(call, offsets), &call.slot().key);
  Operation operation = describe_current(call);
  operation.value = Value::borrowed(call.slot().key);
  call.submit(operation, render_reply);
}

types::Command new_command(Call& call) {
  return {.name = {},
          .resp_version = static_cast<uint8_t>(call.session().resp_version()),
          .seed = static_cast<uint32_t>(call.hub().random()),
          .memory_bytes_max = call.memory_limit(),
          .sent_ms = call.now_ms(),
          .ttl_margin_ms = call.time().ttl_margin_ms};
}

Operation operation_for(const KeyRef& key, const types::Command& command) {
  const CommandSpec* spec = find_command_by_full_name(command.name);
  const std::span<const std::string_view> args(command.args.data(), command.args.size());
  Operation operation = describe(
      key, spec, spec != nullptr ? spec->has(CommandFlag::kWrite) : find_step(command.name)->writes,
      spec != nullptr && session::is_mergeable_write(*spec, args), args);
  std::string bytes;
  types::encode_command(command, &bytes);
  operation.value = Value::taken(std::move(bytes));
  return operation;
}

Operation own_read_operation(Call& call, size_t key_index) {
  Operation read =
      describe(call.key(key_index), nullptr, /*is_write=*/false, /*is_mergeable=*/false, {});
  std::string bytes;
  types::encode_command(current_command(call), &bytes);
  read.value = Value::taken(std::move(bytes));
  return read;
}

std::optional<int64_t> integer_reply(const Outcome& outcome) {
  const resp::ReplyElement reply = first_reply_element(outcome);
  return reply.type == resp::ReplyType::kInteger ? std::optional(reply.integer) : std::nullopt;
}

std::optional<std::string_view> bulk_reply(const Outcome& outcome) {
  const resp::ReplyElement reply = first_reply_element(outcome);
  return reply.type == resp::ReplyType::kBulk ? std::optional(reply.text) : std::nullopt;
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

}  // namespace kindred::commands
