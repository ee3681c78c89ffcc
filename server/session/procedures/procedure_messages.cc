#include "server/session/procedures/procedure_messages.h"

#include "protocol/command/command_table.h"
#include "replication/base/fields.h"
#include "replication/keyspace/full_key.h"
#include "server/session/command_traits.h"
#include "server/session/procedures/transaction.h"

namespace kindred::session {

namespace {

/// The source of a script up to this size is included in every request. That is cheaper than
/// repeating the request if the leader does not have the script.
constexpr size_t kInlineScriptBytesMax = 256;

const commands::CommandSpec* find_runnable(std::span<const std::string_view> args) {
  const commands::CommandSpec* const spec = commands::find_requested(args);
  return spec != nullptr && spec->run != nullptr && spec->accepts_arg_count(args.size()) ? spec
                                                                                         : nullptr;
}

void write_procedure_command(ByteWriter& writer, const ProcedureCommand& command, bool with_texts) {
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
ProcedureCommand read_procedure_command(ByteReader& reader, std::span<std::string_view>* space) {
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

/// The request's commands follow these fields.
void request_fields(auto& io, codec::Of<ProcedureRequest> auto& request) {
  io(request.position.id, request.position.predecessor, request.layout_digest);
  io(request.wanted_changes, request.seed, request.databases);
  io.flags(request.is_first, request.position.is_ordered, request.needs_overlay,
           request.is_transaction, request.is_pipeline, request.traces, request.no_touch,
           request.only_merges);
  io.flags(request.ignores_expiry);
  io(request.user_name, request.user_rules, request.migrated, request.watched);
  const auto rename_fields = [&io](auto& rename) {
    auto& [original, name] = rename;
    io(original, name);
  };
  if constexpr (codec::kIsReader<decltype(io)>) {
    std::vector<commands::CommandRenames::Entry> renames;
    io.list(renames, commands::kCommandIdsMax, rename_fields);
    request.renames = commands::CommandRenames(std::move(renames));
  } else {
    io.list(request.renames.entries(), commands::kCommandIdsMax, rename_fields);
  }
  io.check(request.databases <= kDatabases);
}

/// The results of the commands follow these fields.
void result_fields(auto& io, codec::Of<ProcedureResult> auto& result) {
  io.choice(result.status, ProcedureResult::Status::kRefused);
  io.varint(result.hits, result.misses);
  io.flags(result.is_trace_complete, result.uses_whole_store, result.is_contended);
  io(result.error, result.written, result.unavailable, result.events);
  io.list(result.calls, codec::kNoLimit, [&io](auto& call) {
    auto command = static_cast<uint16_t>(call.command);
    io.varint(command, call.count);
    io(call.error_prefix);
    io.check(command < commands::kCommandIdsMax);
    if constexpr (codec::kIsReader<decltype(io)>) {
      call.command = static_cast<commands::CommandId>(command);
    }
  });
}

void trace_fields(auto& io, codec::Of<CommandResult> auto& command) {
  io.list(command.trace, codec::kNoLimit, [&io](auto& traced) {
    io(traced.args, traced.database, traced.is_denied);
    if constexpr (codec::kIsReader<decltype(io)>) {
      traced.spec =
          find_runnable(std::vector<std::string_view>(traced.args.begin(), traced.args.end()));
      io.check(traced.spec != nullptr);
    }
  });
}

void write_bulks(ByteWriter& writer, const std::vector<DetachedBulk>& bulks, State* state) {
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
void read_bulks(ByteReader& reader, std::span<const Sibling>* values, CommandResult* command) {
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

Value encode_error(std::string_view text) {
  resp::ReplyWriter writer;
  writer.error(text);
  return Value::copied(writer.view());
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
  codec::Writer io{ByteWriter(&bytes)};
  request_fields(io, request);
  io.varint(arg_count, request.commands.size());
  for (const ProcedureCommand& command : request.commands) {
    write_procedure_command(io.stream, command, with_texts);
  }
  return bytes;
}

bool decode_procedure(std::string_view bytes, ProcedureRequest* request,
                      std::vector<std::string_view>* args) {
  codec::Reader io{ByteReader(bytes)};
  request_fields(io, *request);
  args->resize(io.stream.count(1));
  std::span<std::string_view> space = *args;
  io.list(request->commands, codec::kNoLimit,
          [&](ProcedureCommand& command) { command = read_procedure_command(io.stream, &space); });
  return io.stream.complete() && (request->is_transaction || request->commands.size() == 1);
}

void encode_procedure_result(const ProcedureResult& result, Outcome* outcome) {
  std::string bytes;
  codec::Writer io{ByteWriter(&bytes)};
  result_fields(io, result);
  size_t estimate = bytes.size() + kVarintBytesMax;
  for (const CommandResult& command : result.commands) {
    estimate += command.reply.size() + kVarintBytesMax;
  }
  bytes.reserve(estimate);
  io.list(result.commands, codec::kNoLimit, [&](const CommandResult& command) {
    io(command.reply.bytes());
    trace_fields(io, command);
    write_bulks(io.stream, command.bulks, &outcome->state);
  });
  outcome->has_value = true;
  outcome->value = Value::taken(std::move(bytes));
}

bool decode_procedure_result(const Outcome& outcome, ProcedureResult* result) {
  const Value& bytes = outcome.value;
  std::span<const Sibling> bulks(outcome.state.siblings.data(), outcome.state.siblings.size());
  codec::Reader io{ByteReader(bytes.bytes())};
  result_fields(io, *result);
  io.list(result->commands, codec::kNoLimit, [&](CommandResult& command) {
    command.reply = bytes.slice(io.stream.sized());
    trace_fields(io, command);
    read_bulks(io.stream, &bulks, &command);
    io.check(command.reply.bytes().ends_with("\r\n"));
  });
  return io.stream.complete() &&
         (result->status != ProcedureResult::Status::kAborted || !result->commands.empty());
}

}  // namespace kindred::session
