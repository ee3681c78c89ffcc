#include "server/session/transactions/procedure_messages.h"

#include "protocol/command/command_table.h"
#include "protocol/record/bytes.h"
#include "replication/keyspace/full_key.h"
#include "server/session/command_traits.h"
#include "server/session/transactions/transaction.h"

namespace kindred::session {

namespace {

/// The source of a script up to this size is included in every request. That is cheaper than
/// repeating the request if the leader does not have the script.
constexpr size_t kInlineScriptBytesMax = 256;

void write_key_names(record::ByteWriter& writer, const std::vector<KeyName>& keys) {
  writer.varint(keys.size());
  for (const KeyName& key : keys) {
    writer.u8(key.database);
    writer.sized(key.name);
  }
}

void read_key_names(record::ByteReader& reader, std::vector<KeyName>* keys) {
  for (size_t left = reader.count(2); left > 0 && reader.ok(); --left) {
    keys->push_back({reader.u8(), std::string(reader.sized())});
  }
}

const commands::CommandSpec* find_runnable(std::span<const std::string_view> args) {
  const commands::CommandSpec* const spec = commands::find_requested(args);
  return spec != nullptr && spec->run != nullptr && spec->accepts_arg_count(args.size()) ? spec
                                                                                         : nullptr;
}

void write_procedure_command(record::ByteWriter& writer, const ProcedureCommand& command,
                             bool with_texts) {
  const std::optional<ScriptRequest>& script = command.script;
  writer.varint(command.args.size());
  writer.sized(commands::original_name(*command.spec, command.args[0]));
  for (size_t i = 1; i < command.args.size(); ++i) {
    const bool names_script = i == 1 && script && script->function.empty();
    writer.sized(names_script ? std::string_view() : command.args[i]);
  }
  writer.u8(command.database);
  writer.boolean(command.version == resp::RespVersion::kResp3);
  if (script) {
    writer.sized(script->sha);
    const bool came_with_text = command.spec->id == commands::CommandId::kEval ||
                                command.spec->id == commands::CommandId::kEvalRo;
    writer.sized(with_texts || came_with_text || script->body.size() <= kInlineScriptBytesMax
                     ? script->body
                     : std::string_view());
    writer.sized(script->function);
    writer.varint(script->key_count);
    writer.boolean(script->reads_only);
  }
}

/// Decodes one command. `space` is preallocated space for the arguments of all commands. This
/// command uses the first entries, and `space` is advanced past them.
ProcedureCommand read_procedure_command(record::ByteReader& reader,
                                        std::span<std::string_view>* space) {
  const std::span<std::string_view> args = space->first(reader.count(1, space->size()));
  *space = space->subspan(args.size());
  for (std::string_view& arg : args) {
    arg = reader.sized();
  }
  ProcedureCommand command{
      find_runnable(args), args, reader.u8(),
      reader.boolean() ? resp::RespVersion::kResp3 : resp::RespVersion::kResp2};
  if (command.spec == nullptr ||
      !(is_on_keys(*command.spec) || reads_whole_store(*command.spec) || is_flush(*command.spec)) ||
      command.spec->id == commands::CommandId::kWatch) {
    reader.fail();
  } else if (is_script_call(*command.spec)) {
    command.script = ScriptRequest{reader.sized(), reader.sized(), reader.sized(), reader.varint(),
                                   reader.boolean()};
    if (command.script->key_count > args.size() - kFirstScriptKey) {
      reader.fail();
    }
  }
  return command;
}

void write_renames(record::ByteWriter& writer, const commands::CommandRenames& renames) {
  writer.varint(renames.entries().size());
  for (const auto& [original, name] : renames.entries()) {
    writer.sized(original);
    writer.sized(name);
  }
}

commands::CommandRenames read_renames(record::ByteReader& reader) {
  std::vector<commands::CommandRenames::Entry> entries;
  for (size_t left = reader.count(2, commands::kCommandIdsMax); left > 0 && reader.ok(); --left) {
    entries.push_back({std::string(reader.sized()), std::string(reader.sized())});
  }
  return commands::CommandRenames(std::move(entries));
}

void write_trace(record::ByteWriter& writer, const std::vector<TracedCommand>& trace) {
  writer.varint(trace.size());
  for (const TracedCommand& traced : trace) {
    writer.varint(traced.args.size());
    writer.sized(commands::original_name(*traced.spec, traced.args[0]));
    for (const std::string& arg : std::span(traced.args).subspan(1)) {
      writer.sized(arg);
    }
    writer.u8(traced.database);
    writer.boolean(traced.is_denied);
  }
}

std::vector<TracedCommand> read_trace(record::ByteReader& reader) {
  std::vector<TracedCommand> trace;
  for (size_t left = reader.count(3); left > 0 && reader.ok(); --left) {
    std::vector<std::string_view> args(reader.count(1));
    for (std::string_view& arg : args) {
      arg = reader.sized();
    }
    trace.push_back(
        {find_runnable(args), reader.u8(), reader.boolean(), {args.begin(), args.end()}});
    if (trace.back().spec == nullptr) {
      reader.fail();
    }
  }
  return trace;
}

void write_call_counts(record::ByteWriter& writer, const std::vector<CallCount>& calls) {
  writer.varint(calls.size());
  for (const CallCount& call : calls) {
    writer.varint(static_cast<uint64_t>(call.command));
    writer.varint(call.count);
    writer.sized(call.error_prefix);
  }
}

void read_call_counts(record::ByteReader& reader, std::vector<CallCount>* calls) {
  for (size_t left = reader.count(3); left > 0 && reader.ok(); --left) {
    const uint64_t id = reader.varint();
    if (id >= commands::kCommandIdsMax) {
      return reader.fail();
    }
    calls->push_back(
        {static_cast<commands::CommandId>(id), reader.varint(), std::string(reader.sized())});
  }
}

void write_bulks(record::ByteWriter& writer, const std::vector<DetachedBulk>& bulks, State* state) {
  writer.varint(bulks.size());
  for (const DetachedBulk& bulk : bulks) {
    writer.varint(bulk.offset);
    const Dot order{state->siblings.size() + 1, 1};
    state->context.raise(order.actor, order.stamp);
    state->siblings.push_back({order, 0, bulk.value});
  }
}

/// Decodes where large strings belong in the command's reply, and pairs each offset with the next
/// entry of `values`. Advances `values` past the entries used.
void read_bulks(record::ByteReader& reader, std::span<const Sibling>* values,
                CommandResult* command) {
  const std::string_view reply = command->reply.bytes();
  size_t end = 0;
  for (size_t left = reader.count(1, values->size()); left > 0; --left) {
    const uint64_t offset = reader.varint();
    if (offset <= end || offset >= reply.size()) {
      return reader.fail();
    }
    end = offset;
    command->bulks.push_back({offset, values->front().value});
    *values = values->subspan(1);
  }
}

}  // namespace

void CommandResult::write_to(resp::ReplyWriter& writer) const {
  size_t written = 0;
  for (const DetachedBulk& bulk : bulks) {
    writer.raw(reply.bytes().substr(written, bulk.offset - written));
    writer.splice(bulk.value.bytes());
    written = bulk.offset;
  }
  writer.raw(reply.bytes().substr(written));
}

std::string encode_procedure(const ProcedureRequest& request, bool with_texts) {
  size_t arg_count = 0;
  size_t estimate = kInlineScriptBytesMax;
  for (const ProcedureCommand& command : request.commands) {
    arg_count += command.args.size();
    estimate += Transaction::bytes_of(command.args);
  }
  std::string bytes;
  bytes.reserve(estimate);
  record::ByteWriter writer(&bytes);
  writer.u64(request.position.id);
  writer.u64(request.position.predecessor);
  writer.u64(request.layout_digest);
  writer.u32(request.wanted_changes);
  writer.u32(request.seed);
  writer.boolean(request.is_first);
  writer.boolean(request.position.is_ordered);
  writer.boolean(request.needs_overlay);
  writer.boolean(request.is_transaction);
  writer.boolean(request.is_pipeline);
  writer.boolean(request.traces);
  writer.sized(request.user_rules);
  writer.varint(request.watched.size());
  for (const WatchedKey& key : request.watched) {
    writer.u8(key.database);
    writer.sized(key.name);
    writer.u64(key.version_fingerprint);
  }
  write_key_names(writer, request.migrated);
  writer.varint(arg_count);
  writer.varint(request.commands.size());
  for (const ProcedureCommand& command : request.commands) {
    write_procedure_command(writer, command, with_texts);
  }
  writer.u16(request.databases);
  writer.boolean(request.no_touch);
  writer.sized(request.user_name);
  write_renames(writer, request.renames);
  return bytes;
}

bool decode_procedure(std::string_view bytes, ProcedureRequest* request,
                      std::vector<std::string_view>* args) {
  record::ByteReader reader(bytes);
  request->position.id = reader.u64();
  request->position.predecessor = reader.u64();
  request->layout_digest = reader.u64();
  request->wanted_changes = reader.u32();
  request->seed = reader.u32();
  request->is_first = reader.boolean();
  request->position.is_ordered = reader.boolean();
  request->needs_overlay = reader.boolean();
  request->is_transaction = reader.boolean();
  request->is_pipeline = reader.boolean();
  request->traces = reader.boolean();
  request->user_rules = reader.sized();
  for (size_t left = reader.count(1); left > 0 && reader.ok(); --left) {
    request->watched.push_back({reader.u8(), std::string(reader.sized()), reader.u64()});
  }
  read_key_names(reader, &request->migrated);
  args->resize(reader.count(1));
  std::span<std::string_view> space = *args;
  for (size_t left = reader.count(1); left > 0 && reader.ok(); --left) {
    request->commands.push_back(read_procedure_command(reader, &space));
  }
  request->databases = reader.u16();
  request->no_touch = reader.boolean();
  request->user_name = reader.sized();
  request->renames = read_renames(reader);
  return reader.complete() && request->databases <= kDatabases;
}

void encode_procedure_result(const ProcedureResult& result, Outcome* outcome) {
  std::string bytes;
  record::ByteWriter writer(&bytes);
  writer.u8(static_cast<uint8_t>(result.status));
  writer.varint(result.hits);
  writer.varint(result.misses);

  writer.boolean(result.is_trace_complete);
  writer.boolean(result.uses_whole_store);
  writer.boolean(result.is_contended);
  writer.sized(result.error);
  write_call_counts(writer, result.calls);
  write_key_names(writer, result.keys);
  writer.varint(result.events.size());
  for (const notifications::KeyEvent& event : result.events) {
    writer.u8(event.database);
    writer.sized(event.key);
    writer.sized(event.name);
    writer.u32(event.event_class);
  }
  size_t estimate = bytes.size() + record::kVarintBytesMax;
  for (const CommandResult& command : result.commands) {
    estimate += command.reply.size() + record::kVarintBytesMax;
  }
  bytes.reserve(estimate);
  writer.varint(result.commands.size());
  for (const CommandResult& command : result.commands) {
    writer.sized(command.reply.bytes());
    write_trace(writer, command.trace);
    write_bulks(writer, command.bulks, &outcome->state);
  }
  outcome->has_value = true;
  outcome->value = Value::taken(std::move(bytes));
}

bool decode_procedure_result(const Outcome& outcome, ProcedureResult* result) {
  const Value& bytes = outcome.value;
  std::span<const Sibling> bulks(outcome.state.siblings.data(), outcome.state.siblings.size());
  record::ByteReader reader(bytes.bytes());
  result->status = static_cast<ProcedureResult::Status>(reader.u8());
  result->hits = reader.varint();
  result->misses = reader.varint();

  result->is_trace_complete = reader.boolean();
  result->uses_whole_store = reader.boolean();
  result->is_contended = reader.boolean();
  result->error = reader.sized();
  read_call_counts(reader, &result->calls);
  read_key_names(reader, &result->keys);
  for (size_t left = reader.count(1); left > 0 && reader.ok(); --left) {
    result->events.push_back(
        {reader.u8(), std::string(reader.sized()), std::string(reader.sized()), reader.u32()});
  }
  for (size_t left = reader.count(1); left > 0 && reader.ok(); --left) {
    result->commands.push_back({bytes.slice(reader.sized()), read_trace(reader)});
    read_bulks(reader, &bulks, &result->commands.back());
    if (!result->commands.back().reply.bytes().ends_with("\r\n")) {
      reader.fail();
    }
  }
  return reader.complete() && result->status <= ProcedureResult::Status::kRefused &&
         (result->status != ProcedureResult::Status::kAborted || !result->commands.empty());
}

}  // namespace kindred::session
