#include "server/session/transaction.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace kindred {

bool is_on_keys(const CommandSpec& spec) {
  return spec.keys.first != 0 && !spec.keys.flags.has(KeyFlag::kNotKey);
}

bool runs_script(const CommandSpec& spec) {
  return spec.id == CommandId::kEval || spec.id == CommandId::kEvalsha ||
         spec.id == CommandId::kFcall;
}

bool has_effect(const CommandSpec& spec) {
  return spec.has(CommandFlag::kWrite) || spec.has(CommandFlag::kAdmin) || runs_script(spec) ||
         spec.id == CommandId::kPublish || spec.id == CommandId::kSpublish;
}

size_t Transaction::bytes_of(std::span<const std::string_view> args) {
  size_t bytes = sizeof(Queued);
  for (const std::string_view arg : args) {
    bytes += arg.size() + sizeof(std::string);
  }
  return bytes;
}

void Transaction::give_up() {
  clear();
  begin();
  set_broken();
}

/// Small arguments share one block; large ones stay where they were received.
Transaction::Queued Transaction::make_queued(const CommandSpec& spec,
                                             std::span<const std::string_view> args) {
  Queued queued;
  queued.spec = &spec;
  queued.args.reserve(args.size());
  size_t small_bytes = 0;
  for (const std::string_view arg : args) {
    small_bytes += arg.size() < kLargeValueBytes ? arg.size() : 0;
  }
  const bool fit_a_block = small_bytes <= INT32_MAX;
  const auto block = ByteBlock::make(fit_a_block ? static_cast<uint32_t>(small_bytes) : 0);
  queued.kept.push_back(Value::shared(block, {}));
  char* to = block->data();
  for (const std::string_view arg : args) {
    if (fit_a_block && arg.size() < kLargeValueBytes) {
      queued.args.emplace_back(to, arg.size());
      to = std::ranges::copy(arg, to).out;
    } else {
      queued.args.push_back(queued.kept.emplace_back(Value::copied(arg)).bytes());
    }
  }
  return queued;
}

void Transaction::queue(const CommandSpec& spec, std::span<const std::string_view> args) {
  if (broken_) {
    return;
  }
  queued_bytes_ += bytes_of(args);
  commands_.push_back(make_queued(spec, args));
  if (has_effect(spec)) {
    effects_end_ = commands_.size();
  }
}

void Transaction::clear() {
  *this = Transaction();
}

void Transaction::check_access(const User& user) {
  if (user.may_do_everything()) {
    return;
  }
  for (Queued& queued : commands_) {
    queued.refusal = user.check(*queued.spec, queued.args);
  }
}

void Transaction::record(const Operation& operation, TransactionProgram::Link link) {
  if (runs_at_once()) {
    answers_.push_back(runner_->run({0, operation, link}));
    return;
  }
  record_->push_back({0, operation, link});
  record_->back().operation.value.own();
}

void Transaction::set_drafted(std::vector<Drafted> drafted) {
  std::vector<Queued> queued = std::exchange(commands_, {});
  answers_.clear();
  next_answer_ = 0;
  const auto add = [this](Queued command) {
    command.answers_end = answers_.size();
    effects_end_ = has_effect(*command.spec) ? commands_.size() + 1 : effects_end_;
    commands_.push_back(std::move(command));
  };
  for (size_t i = 0; i < queued.size(); ++i) {
    queued[i].reply = std::move(drafted[i].reply);
    std::ranges::move(drafted[i].answers, std::back_inserter(answers_));
    add(std::move(queued[i]));
    for (Publication& publication : drafted[i].publications) {
      const std::vector<std::string_view> args(publication.args.begin(), publication.args.end());
      Queued command = make_queued(*publication.spec, args);
      command.is_silent = true;
      add(std::move(command));
    }
  }
}

void Transaction::run_at_once(ActionPerformer* runner) {
  runner_ = runner;
  spoilt_ = false;
  answers_.clear();
  next_answer_ = 0;
}

/// Answers that a command did not take are none of the next one's.
void Transaction::advance() {
  Queued& queued = commands_[next_];
  if (recording()) {
    queued.answers_end = record_->size();
  }
  next_answer_ = queued.answers_end;
  ++next_;
}

}  // namespace kindred
