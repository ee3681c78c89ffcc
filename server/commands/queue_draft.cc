#include "server/commands/queue_draft.h"

namespace kindred {

bool QueueDraft::suits(const Transaction& transaction) {
  bool all_suit = true;
  transaction.for_each([&all_suit](const CommandSpec& spec, const auto&) {
    all_suit = all_suit && spec.id != CommandId::kSelect && spec.id != CommandId::kHello &&
               !(is_on_keys(spec) && (spec.group == "scripting" || spec.group == "kindred"));
  });
  return all_suit;
}

QueueDraft::End QueueDraft::run(Call& exec, uint64_t now_ms) {
  Session& session = exec.session();
  commands_.begin(session, exec.sequence(), now_ms);
  replies_.clear();
  reply_bytes_ = 0;
  End end = End::kRun;
  session.transaction().for_each([&](const CommandSpec& spec, const auto& args) {
    if (end == End::kRun && is_on_keys(spec) &&
        !session.transaction().is_refused(replies_.size())) {
      end = run_command(spec, args, session.resp_version());
    } else {
      replies_.emplace_back();
    }
  });
  return end;
}

QueueDraft::End QueueDraft::run_command(const CommandSpec& spec,
                                        const std::vector<std::string>& args, RespVersion version) {
  const std::vector<std::string_view> views(args.begin(), args.end());
  keys_.begin_command();
  const ScriptSession::Status status = commands_.run_unseen(spec, views, version, &keys_);
  keys_.end_command(spec);
  reply_bytes_ += replies_.emplace_back(commands_.reply()).size();
  if (status != ScriptSession::Status::kReplied || keys_.has_met_other_database() ||
      keys_.draft().is_too_much() || reply_bytes_ > TransactionProgram::kCopiedBytesMax) {
    return End::kCannot;
  }
  return keys_.missing().empty() ? End::kRun : End::kLacksKeys;
}

}  // namespace kindred
