#include "server/commands/data/blocking_move.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/key_wait.h"
#include "server/session/transactions/procedure_call.h"

namespace kindred::commands {

namespace {

class BlockingMove final : public session::ProcedureCall {
 public:
  BlockingMove(session::Session& session, std::shared_ptr<Input> command,
               const session::Footprint& footprint, uint64_t timeout_ms)
      : session::ProcedureCall(session, std::move(command), footprint, /*is_exclusive=*/true),
        wait_(
            {.type = kTypeList, .timeout_ms = timeout_ms},
            [this](Call& woken, std::span<const uint32_t>) {
              wait_.is_client_gone(woken) ? reply_timeout(woken) : repeat(woken);
            },
            reply_timeout) {}

  void start(Call& call) override {
    wait_.begin(call, call.args());
    wait_.is_client_gone(call) ? reply_timeout(call) : session::ProcedureCall::start(call);
  }

  void operation_done(Call& call, uint32_t part, Outcome& outcome) override {
    // The partition leader returns an empty outcome if other clients are already blocked on the
    // list. They are served first, so this client must wait too.
    const bool is_behind_others =
        part == 0 && outcome.code == OutcomeCode::kOk && outcome.value.size() == 0;
    if (is_behind_others || wait_.should_keep_waiting(outcome)) {
      wait_.found_nothing(call);
    } else if (part != kSourceCheckPart) {
      session::ProcedureCall::operation_done(call, part, outcome);
    } else if (!call.failed(outcome)) {
      integer_reply(outcome) == 0 ? wait_.found_nothing(call) : call.error(error_text::kWrongType);
    }
  }

 private:
  static constexpr uint32_t kSourceCheckPart = session::kPartsMax - 1;

  /// Writes the reply for an empty source list. As in Redis, it is a null array if the command was
  /// allowed to block, and a null bulk string inside MULTI or a script.
  static void reply_timeout(Call& call) {
    const bool might_wait =
        !call.session().transaction().running() && !call.session().is_internal();
    might_wait ? call.reply().null_array() : call.reply().null();
  }

  void prepare(Operation* operation) const override { wait_.set_wait_position(operation); }

  void finish(Call& call, std::vector<session::CommandResult> results) override {
    const std::string_view reply = results.front().reply.bytes();
    if (reply == "$-1\r\n") {
      wait_.found_nothing(call);
    } else if (wait_.has_waited() && reply.starts_with("-WRONGTYPE")) {
      check_source(call);
    } else {
      session::forward_reply(call, results.front());
    }
  }

  /// Reads the source key to find out which of the two keys caused a WRONGTYPE error. If it was the
  /// destination, the blocked client gets the error. If it was the source, the client keeps
  /// waiting.
  void check_source(Call& call) {
    const KeyRef source = call.session().key(input().queue.args_of(0)[1]);
    call.ask(command_operation(call, source, "llen"), kSourceCheckPart);
  }

  KeyWait wait_;
};

}  // namespace

void start_blocking_move(Call& call, uint64_t timeout_ms) {
  session::Session& session = call.session();
  auto input = std::make_shared<session::ProcedureCall::Input>();
  input->queue.queue(call.spec(), call.args());
  input->request.commands = {
      {&call.spec(), input->queue.args_of(0), session.database(), resp::RespVersion::kResp2}};
  session::Footprint footprint;
  footprint.add(call.hub().gateway().layout(), session.database(), call.spec(), call.args());
  // Run the command at the leader of the source key's group, because that node keeps the queue
  // of clients blocked on the key.
  footprint.home = session.key(call.arg(1));
  footprint.home_group = call.hub().gateway().layout().log_group(footprint.home.partition);
  call.start(std::make_unique<BlockingMove>(session, std::move(input), footprint, timeout_ms));
}

}  // namespace kindred::commands
