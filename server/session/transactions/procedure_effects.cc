#include "server/session/transactions/procedure_effects.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "protocol/command/errors.h"
#include "server/session/diagnostics/observers.h"

namespace kindred::session {

void stamp_request(Call& call, ProcedureRequest* request) {
  SessionHub& hub = call.hub();
  request->position = {.id = hub.scripts().next_request_id()};
  request->layout_digest = hub.gateway().layout().digest();
  request->wanted_changes = hub.gateway().wanted_changes();
  if (hub.gateway().has_several_sites()) {
    request->wanted_changes |= notifications::kWantChangedKeys;  // WAIT needs all written keys.
  }
  request->databases = static_cast<uint16_t>(call.session().database_count());
  request->is_first = call.session().replies().is_first(call.sequence());
  request->traces |= is_observed(call.session());
  request->no_touch = call.session().info().no_touch;
  if (!call.session().auth().may_do_everything()) {
    request->user_name = call.session().user().name();
  }
}

Operation procedure_operation(const KeyRef& key, Value encoded) {
  Operation operation;
  operation.kind = OpKind::kModify;
  operation.modification = Modification::kProcedure;
  operation.key = key;
  operation.value = std::move(encoded);
  return operation;
}

bool accept_result(Call& call, const ProcedureRequest& request, Outcome& outcome,
                   ProcedureResult* result) {
  outcome.value.own();
  if (!decode_procedure_result(outcome, result) ||
      (result->status == ProcedureResult::Status::kDone &&
       result->commands.size() != request.commands.size())) {
    call.error(commands::error_text::kUnreadableAnswer);
    return false;
  }
  if (result->status != ProcedureResult::Status::kDone) {
    return true;
  }
  SessionHub& hub = call.hub();
  hub.stats().keyspace_hits += result->hits;
  hub.stats().keyspace_misses += result->misses;
  notifications::Changes& changes = hub.gateway().gathered_changes();
  std::ranges::move(result->events, std::back_inserter(changes.events));
  if (!result->is_trace_complete && call.session().tracker() != nullptr) {
    hub.tracking().invalidate_all();
  }
  if (result->keys.empty()) {
    return true;
  }
  WriteHistory& history = call.session().write_history();
  for (const KeyName& name : result->keys) {
    const KeyRef key = hub.gateway().layout().client_key(name.database, name.name);
    &name == &result->keys.back() ? history.note_finished(key, outcome)
                                  : history.note_partition(key);
  }
  if ((hub.gateway().wanted_changes() & notifications::kWantChangedKeys) != 0) {
    changes.all_keys |= (request.wanted_changes & notifications::kWantChangedKeys) == 0;
    for (KeyName& key : result->keys) {
      const bool is_settled = hub.gateway().overlaps_read_quorum(
          procedure_operation(hub.gateway().layout().client_key(key.database, key.name), {}));
      changes.keys.push_back({std::move(key.name), call.session().info().id, is_settled});
    }
  }
  return true;
}

Value encode_error(std::string_view text) {
  resp::ReplyWriter writer;
  writer.error(text);
  return Value::copied(writer.view());
}

void forward_reply(Call& call, const CommandResult& result) {
  const std::string_view reply = result.reply.bytes();
  reply.starts_with('-') ? call.error(reply.substr(1, reply.size() - 3))
                         : result.write_to(call.reply());
}

void count_nested_call(SessionStats& stats, const commands::CommandSpec& spec,
                       std::string_view reply) {
  const std::string_view error = reply.starts_with('-') ? reply.substr(1, reply.size() - 3) : "";
  stats.count_nested(spec.id, reply == "-\r\n" ? "ERR" : error);
}

void ReplayTask::run_queued(Call& call) {
  call.start(std::make_unique<ReplayTask>());
}

void ReplayTask::start(Call& call) {
  Transaction& transaction = call.session().transaction();
  std::vector<CommandResult> results;
  results.push_back(std::move(transaction.next_result()));
  replay(call, std::move(results), /*as_array=*/false);
}

void ReplayTask::replay(Call& call, std::vector<CommandResult> results, bool as_array) {
  results_ = std::move(results);
  as_array_ = as_array;
  // Start at 1, so that the count cannot reach 0 and trigger the reply while the loop is still
  // publishing. The call after the loop removes this extra 1.
  unpublished_ = 1;
  for (const CommandResult& result : results_) {
    for (const TracedCommand& traced : result.trace) {
      const std::vector<std::string_view> args(traced.args.begin(), traced.args.end());
      note_script_call(call.session(), *traced.spec, args, traced.database, traced.is_denied);
      if (publishes(*traced.spec) && !traced.is_denied) {
        notifications::PollQuery message{notifications::PollQuery::Kind::kPublish,
                                         traced.spec->id == commands::CommandId::kSpublish,
                                         {traced.args[1]}};
        message.add_message(args[2]);
        ++unpublished_;
        publishers_.push_back(static_cast<size_t>(&result - results_.data()));
        call.call_service([&](NodeService& service, ClientToken token) {
          service.poll(token, std::move(message));
        });
      }
    }
  }
  reply_if_published(call);
}

void ReplayTask::keys_done(Call& call, std::vector<std::string>& tally) {
  // Messages complete in the order in which they were published, so this response belongs to the
  // next entry of `publishers_`. If that command has no reply yet, it is a queued PUBLISH, and its
  // reply is the number of receivers.
  if (Value& reply = results_[publishers_[published_++]].reply; reply.size() == 0) {
    resp::ReplyWriter count;
    count.integer(static_cast<int64_t>(notifications::unpack_tally(tally)[""]));
    reply = Value::copied(count.view());
  }
  reply_if_published(call);
}

void ReplayTask::reply_if_published(Call& call) {
  if (--unpublished_ != 0) {
    return;
  }
  if (!as_array_) {
    return forward_reply(call, results_.front());
  }
  call.reply().array(results_.size());
  for (const CommandResult& result : std::exchange(results_, {})) {
    result.write_to(call.reply());
  }
}

}  // namespace kindred::session
