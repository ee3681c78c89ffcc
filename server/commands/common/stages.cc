#include "server/commands/common/stages.h"

#include <memory>
#include <utility>

#include "replication/base/assert.h"
#include "server/session/service/outcome_text.h"

namespace kindred::commands {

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
  KINDRED_ASSERT(operations.size() <= session::kPartsMax,
                 "A command can have at most kPartsMax operations in flight at once.");
  next_ = std::move(next);
  missing_ = operations.size();
  read_memory_ = {};
  outcomes_.clear();
  outcomes_.resize(operations.size());
  // An operation may complete inside call.ask(). This flag keeps operation_done() from starting the
  // next stage before the loop has finished.
  is_submitting_ = true;
  for (size_t i = 0; i < operations.size(); ++i) {
    call.ask(operations[i], static_cast<uint32_t>(i));
  }
  is_submitting_ = false;
  if (missing_ == 0) {
    // Without this, a command with very many keys could keep the event loop to itself.
    constexpr size_t kBytesPerOperation = Call::kInlineBytesMax / session::kPartsMax;
    call.pace(operations.size() * kBytesPerOperation, [this](Call& later) { advance(later); });
  }
}

void Stages::operation_done(Call& call, uint32_t part, Outcome& outcome) {
  if (outcome.dot.is_zero()) {
    read_memory_.add_value(outcome.value.size() + value_bytes(outcome.state));
    if (call.stops_for_memory(read_memory_)) {
      outcome = failure(OutcomeCode::kRequestTooLarge);
    }
  }
  outcomes_[part] = std::move(outcome);
  outcomes_[part].value.own();
  outcomes_[part].state.own();
  --missing_;
  if (missing_ == 0 && !is_submitting_) {
    advance(call);
  }
}

void Stages::make_value(Call& call, size_t bytes, std::function<std::string()> make,
                        std::function<void(Call& call, const Value& made)> next) {
  const auto made = std::make_shared<Value>();
  call.compute(
      bytes, [made, make = std::move(make)] { *made = Value::taken(make()); },
      [made, next = std::move(next)](Call& later) { next(later, *made); });
}

/// Runs the next stage. It loops instead of recursing, because thousands of stages may complete
/// synchronously.
void Stages::advance(Call& call) {
  if (is_destroyed_ != nullptr) {
    is_due_ = true;
    return;
  }
  bool is_destroyed = false;
  is_destroyed_ = &is_destroyed;
  do {
    is_due_ = false;
    const Next next = std::move(next_);
    std::vector<Outcome> outcomes = std::move(outcomes_);
    next(call, outcomes);
  } while (!is_destroyed && is_due_);
  if (!is_destroyed) {
    is_destroyed_ = nullptr;
  }
}

bool Stages::any_failed(Call& call, std::span<const Outcome> outcomes, bool some_written) {
  for (const Outcome& outcome : outcomes) {
    if (outcome.code == OutcomeCode::kOk) {
      continue;
    }
    if (some_written) {
      call.error(session::partial_write_error(outcome, call.hub().request_timeout_ms()));
      return true;
    }
    return call.failed(outcome);
  }
  return false;
}

namespace {

class SingleRead final : public session::Task {
 public:
  SingleRead(size_t key_index, std::function<void(Call&, Outcome&)> render, uint16_t flags)
      : key_index_(key_index), render_(std::move(render)), flags_(flags) {}

  void start(Call& call) override {
    Operation operation = call.operation(OpKind::kRead, key_index_);
    operation.flags = flags_;
    call.ask(operation, 0);
  }
  void operation_done(Call& call, uint32_t, Outcome& outcome) override { render_(call, outcome); }

 private:
  size_t key_index_;
  std::function<void(Call&, Outcome&)> render_;
  uint16_t flags_;
};

}  // namespace

void read_key(Call& call, size_t key_index, std::function<void(Call&, Outcome&)> render,
              uint16_t flags) {
  call.start(std::make_unique<SingleRead>(key_index, std::move(render), flags));
}

}  // namespace kindred::commands
