#include "server/commands/stages.h"

#include <memory>
#include <utility>

#include "server/session/outcome_text.h"

namespace kindred {

void Stages::start(Call& call) {
  args_ = call.args();
  begin(call);
}

Operation Stages::operation(Call& call, OpKind kind, size_t key_index) const {
  Operation operation;
  operation.kind = kind;
  operation.key = call.session().key(args_[key_index]);
  return operation;
}

void Stages::submit_all(Call& call, std::span<const Operation> operations, Next next) {
  next_ = std::move(next);
  missing_ = operations.size();
  outcomes_.clear();
  outcomes_.resize(operations.size());
  // An operation may complete inside call.ask(). This flag keeps operation_done() from starting the
  // next stage before the loop has finished.
  asking_ = true;
  for (size_t i = 0; i < operations.size(); ++i) {
    call.ask(operations[i], static_cast<uint32_t>(i));
  }
  asking_ = false;
  if (missing_ == 0) {
    advance(call);
  }
}

void Stages::operation_done(Call& call, uint32_t part, Outcome& outcome) {
  outcomes_[part] = std::move(outcome);
  outcomes_[part].value.own();
  outcomes_[part].state.own();
  --missing_;
  if (missing_ == 0 && !asking_) {
    advance(call);
  }
}

void Stages::make_value(Call& call, size_t bytes, std::function<std::string()> make,
                        std::function<void(Call& call, const Value& made)> next) {
  if (bytes < kBackgroundBytesMin || !call.may_wait()) {
    return next(call, Value::taken(make()));
  }
  const auto made = std::make_shared<Value>();
  next_ = [made, next = std::move(next)](Call& later, std::vector<Outcome>&) {
    next(later, *made);
  };
  call.run_in_background([made, make = std::move(make)] { *made = Value::taken(make()); });
}

void Stages::number_done(Call& call, uint64_t) {
  advance(call);
}

/// Runs the next stage. It loops instead of recursing, because thousands of stages may complete
/// synchronously.
void Stages::advance(Call& call) {
  if (is_over_ != nullptr) {
    is_due_ = true;
    return;
  }
  bool is_over = false;
  is_over_ = &is_over;
  do {
    is_due_ = false;
    const Next next = std::move(next_);
    std::vector<Outcome> outcomes = std::move(outcomes_);
    next(call, outcomes);
  } while (!is_over && is_due_);
  if (!is_over) {
    is_over_ = nullptr;
  }
}

bool Stages::any_failed(Call& call, std::span<const Outcome> outcomes, bool some_written) {
  for (const Outcome& outcome : outcomes) {
    if (outcome.code == OutcomeCode::kOk) {
      continue;
    }
    if (some_written) {
      call.error(partial_write_error(outcome, call.hub().settings().request_timeout_ms));
      return true;
    }
    return call.failed(outcome);
  }
  return false;
}

namespace {

class ReadThen final : public Task {
 public:
  ReadThen(size_t key_index, std::function<void(Call&, Outcome&)> tell)
      : key_index_(key_index), tell_(std::move(tell)) {}

  void start(Call& call) override {
    const Operation operation = call.operation(OpKind::kRead, key_index_);
    call.ask(operation, 0);
  }
  void operation_done(Call& call, uint32_t, Outcome& outcome) override { tell_(call, outcome); }

 private:
  size_t key_index_;
  std::function<void(Call&, Outcome&)> tell_;
};

}  // namespace

void read_then(Call& call, size_t key_index, std::function<void(Call&, Outcome&)> tell) {
  call.start(std::make_unique<ReadThen>(key_index, std::move(tell)));
}

}  // namespace kindred
