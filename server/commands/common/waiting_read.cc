#include "server/commands/common/waiting_read.h"

#include <memory>
#include <span>
#include <string_view>
#include <utility>

#include "protocol/command/errors.h"
#include "replication/base/fields.h"
#include "server/session/procedures/procedure_call.h"

namespace kindred::commands {

namespace {

struct StreamPositions {
  std::vector<StreamPosition> all;

  static void fields(auto& io, auto& self) { io(self.all); }
};

class WaitingRead final : public session::ProcedureCall {
 public:
  WaitingRead(Call& call, std::shared_ptr<Input> command, const KeyWait::Options& options)
      : session::ProcedureCall(call.session(), std::move(command),
                               session::footprint_of(call.session(), call.spec(), call.args()),
                               /*is_exclusive=*/true),
        keys_(options.keys),
        wait_(options, [this](Call& woken, std::span<const uint32_t>) { repeat(woken); }) {}

  void start(Call& call) override {
    wait_.begin(call, input().queue.args_of(0));
    session::ProcedureCall::start(call);
  }

  void operation_done(Call& call, uint32_t part, Outcome& outcome) override {
    if (outcome.code == OutcomeCode::kNoQuorumWrite) {
      outcome.code = OutcomeCode::kNoQuorumRead;
    }
    wait_.should_keep_waiting(outcome)
        ? wait_.found_nothing(call)
        : session::ProcedureCall::operation_done(call, part, outcome);
  }

 private:
  /// The client's reply is never a bulk string, so that is the form of the positions.
  void finish(Call& call, std::vector<session::CommandResult> results) override {
    std::string_view reply = results.front().reply.bytes();
    if (reply.starts_with("-WRONGTYPE") &&
        wait_.should_keep_waiting(failure(OutcomeCode::kWrongType))) {
      return wait_.found_nothing(call);
    }
    if (!reply.starts_with('$')) {
      return session::ProcedureCall::finish(call, std::move(results));
    }
    reply.remove_prefix(reply.find('\n') + 1);
    const auto positions = codec::decode<StreamPositions>(reply.substr(0, reply.size() - 2));
    if (!positions || positions->all.size() != keys_) {
      return call.error(error_text::kUnreadableAnswer);
    }
    if (input().queue.size() == 1) {
      replace_ids(positions->all);
    }
    for (uint32_t key = 0; key < keys_; ++key) {
      wait_.saw(key, positions->all[key].last_write);
    }
    wait_.found_nothing(call);
  }

  void replace_ids(const std::vector<StreamPosition>& positions) {
    session::ProcedureCommand& command = input().request.commands.front();
    std::vector<std::string_view> args(command.args.begin(), command.args.end());
    args.resize(args.size() - keys_);
    for (const StreamPosition& position : positions) {
      args.push_back(position.id);
    }
    input().queue.queue(*command.spec, args);
    command.args = input().queue.args_of(1);
  }

  const size_t keys_;
  KeyWait wait_;
};

}  // namespace

void run_waiting_read(Call& call, const KeyWait::Options& options) {
  call.start(std::make_unique<WaitingRead>(call, session::lone_input(call), options));
}

bool is_waiting_read(Call& call) {
  const session::InternalMode& mode = call.session().internal();
  return mode.is_in_procedure && mode.owner->keys()->is_lone_command();
}

void reply_positions(Call& call, const std::vector<StreamPosition>& positions) {
  call.reply().bulk(codec::encode(StreamPositions{positions}));
}

}  // namespace kindred::commands
