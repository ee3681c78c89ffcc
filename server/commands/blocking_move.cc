#include "server/commands/blocking_move.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "server/commands/elements.h"
#include "server/commands/key_wait.h"
#include "server/session/procedure_call.h"

namespace kindred {

namespace {

class BlockingMove final : public ProcedureCall {
 public:
  BlockingMove(Session& session, std::shared_ptr<Input> command, const Footprint& footprint,
               uint64_t timeout_ms)
      : ProcedureCall(session, std::move(command), footprint, /*is_exclusive=*/true),
        wait_(
            {.type = kTypeList, .timeout_ms = timeout_ms},
            [this](Call& woken, std::span<const uint32_t>) {
              wait_.is_client_gone(woken) ? reply_timeout(woken) : repeat(woken);
            },
            reply_timeout) {}

  void start(Call& call) override {
    wait_.begin(call, call.args());
    wait_.is_client_gone(call) ? reply_timeout(call) : ProcedureCall::start(call);
  }

  void operation_done(Call& call, uint32_t part, Outcome& outcome) override {
    // The leader returns an empty outcome if other clients already wait for the list.
    const bool is_behind_others =
        part == 0 && outcome.code == OutcomeCode::kOk && outcome.value.size() == 0;
    if (is_behind_others || wait_.should_keep_waiting(outcome)) {
      wait_.found_nothing(call);
    } else if (part != kSourceCheckPart) {
      ProcedureCall::operation_done(call, part, outcome);
    } else if (!call.failed(outcome)) {
      outcome.integer == 0 ? wait_.found_nothing(call) : call.error(error_text::kWrongType);
    }
  }

 private:
  static constexpr uint32_t kSourceCheckPart = kPartsMax - 1;

  /// Redis sends a null array only if the command was allowed to block.
  static void reply_timeout(Call& call) {
    const bool might_wait =
        !call.session().transaction().running() && !call.session().is_internal();
    might_wait ? call.reply().null_array() : call.reply().null();
  }

  void prepare(Operation* operation) const override { wait_.set_wait_position(operation); }

  void finish(Call& call, std::vector<CommandResult> results) override {
    const std::string_view reply = results.front().reply.bytes();
    if (reply == "$-1\r\n") {
      wait_.found_nothing(call);
    } else if (wait_.has_waited() && reply.starts_with("-WRONGTYPE")) {
      check_source(call);
    } else {
      forward_reply(call, results.front());
    }
  }

  /// A blocked client gets an error for the destination's type, but keeps waiting if the source has
  /// become another type.
  void check_source(Call& call) {
    const ElementRequest length{.what = ElementRequest::What::kCount, .type = kTypeList};
    const KeyRef source = call.session().key(input().queue.args_of(0)[1]);
    std::string bytes;
    call.ask(request_operation(source, length, &bytes), kSourceCheckPart);
  }

  KeyWait wait_;
};

}  // namespace

void start_blocking_move(Call& call, uint64_t timeout_ms) {
  Session& session = call.session();
  auto input = std::make_shared<ProcedureCall::Input>();
  input->queue.queue(call.spec(), call.args());
  input->request.commands = {
      {&call.spec(), input->queue.args_of(0), session.database(), RespVersion::kResp2}};
  Footprint footprint;
  footprint.add(call.hub().layout(), session.database(), call.spec(), call.args());
  // The leader of the source key keeps the queue of blocked clients.
  footprint.home = session.key(call.arg(1));
  call.start(std::make_unique<BlockingMove>(session, std::move(input), footprint, timeout_ms));
}

}  // namespace kindred
