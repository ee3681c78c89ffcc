#include "replication/types/key.h"

#include <utility>

#include "replication/base/assert.h"
#include "replication/types/collections/collection.h"
#include "replication/types/collections/collection_subset.h"
#include "replication/types/execution/staged_key.h"

namespace kindred::types {

Key::Key(const Collection& all, uint64_t now_ms)
    : state_(&all.head()), all_(&all), now_ms_(now_ms) {}

Key::Key(StagedKey* staged, const Operation& write, const StagingContext& context)
    : state_(&staged->head()),
      all_(staged->collection()),
      now_ms_(context.time.now_ms),
      staged_(staged),
      operation_(&write),
      context_(&context) {}

void Key::run(Interpreter interpreter, std::string_view command, Outcome* outcome) {
  KINDRED_ASSERT(interpreter != nullptr, "A node that is sent commands has an interpreter.");
  if (Command decoded; decode_command(command, &decoded)) {
    memory_bytes_max_ = decoded.memory_bytes_max;
    interpreter(decoded, *this, outcome);
  } else {
    fail(OutcomeCode::kStorageFailed);
  }
  outcome->is_answered = staged_ == nullptr;
  if (result_.code != OutcomeCode::kOk) {
    KINDRED_ASSERT(!result_.applied, "A command that fails changes nothing.");
    outcome->code = result_.code;
    outcome->needed = result_.needed;
    outcome->seen = result_.seen;
    outcome->value = Value();
  }
  outcome->applied = result_.applied;
  outcome->dot = result_.dot;
  if (staged_ != nullptr && operation_->has_flag(op_flag::kWantEffects)) {
    outcome->effects = result_.effects;
  } else {
    outcome->events = 0;
  }
}

const ClientContext& Key::client_context() const {
  static const ClientContext kNone;
  return operation_ != nullptr ? operation_->context : kNone;
}

void Key::fail(const Outcome& error) {
  if (result_.code == OutcomeCode::kOk) {
    result_.code = error.code;
    result_.needed = error.needed;
    result_.seen = error.seen;
  }
}

/// Finds out what clients see. Afterwards `all_` is set only if its indexes can answer reads.
void Key::open() {
  if (all_ != nullptr && all_->type() == kTypeChunk) {
    if (auto string = all_->is_fully_expired(now_ms_) ? std::nullopt : ChunkedString::open(*all_)) {
      chunks_ = std::make_unique<ChunkedString>(std::move(*string));
      shown_ = chunks_->version();
    }
    all_ = nullptr;
    return;
  }
  if (all_ != nullptr) {
    if (all_->is_fully_expired(now_ms_) || all_->have_all_fields_expired(now_ms_)) {
      all_ = nullptr;
      return;
    }
    if (!all_->has_passed_expiry(now_ms_)) {
      shown_ = Sibling{all_->highest_dot(), all_->expiry_times().next_expiry_ms(now_ms_), Value(),
                       all_->type(), /*is_register=*/true};
      return;
    }
    // Some elements were written after the expiry time. Only the full state tells them apart.
    state_ = &unpaged_.emplace(std::exchange(all_, nullptr)->full_state());
  }
  shown_ = collection_of(*state_, now_ms_);
  if (const Sibling* string = shown_ ? nullptr : winner(*state_, now_ms_)) {
    shown_ = *string;
  }
}

const Sibling* Key::shown() {
  KINDRED_ASSERT(!after_write_, "A command reads before it writes.");
  if (!std::exchange(is_open_, true)) {
    open();
  }
  return shown_ && result_.code == OutcomeCode::kOk ? &*shown_ : nullptr;
}

bool Key::holds(uint8_t type) {
  const Sibling* const found = shown();
  if (found != nullptr && found->type != type) {
    fail(OutcomeCode::kWrongType);
  }
  return found != nullptr && found->type == type;
}

KeyPart Key::read(uint8_t type, Select select) {
  if (!holds(type)) {
    return {};
  }
  if (all_ == nullptr) {
    return {state_};
  }
  CollectionSubset subset(*all_, now_ms_);
  return select(subset) ? KeyPart{nullptr, subset.state(), subset.omitted()}
                        : KeyPart{nullptr, all_->full_state()};
}

std::optional<StringSource> Key::string() {
  if (!holds(kTypeString)) {
    return std::nullopt;
  }
  if (chunks_ != nullptr) {
    return StringSource{chunks_->size(), [this](uint64_t offset, uint64_t count) {
                          return Value::taken(chunks_->read(offset, count));
                        }};
  }
  return StringSource{shown_->value.size(), [this](uint64_t offset, uint64_t count) {
                        return Value::borrowed(shown_->value.bytes().substr(offset, count));
                      }};
}

uint64_t Key::stored_bytes() {
  return shown() == nullptr   ? 0
         : chunks_ != nullptr ? chunks_->size()
         : all_ != nullptr    ? all_->value_bytes()
                              : value_bytes(*state_);
}

bool Key::write(const ElementEdit& edit) {
  KINDRED_ASSERT(!after_write_, "A command writes at most once.");
  if (staged_ == nullptr) {
    fail(OutcomeCode::kStorageFailed);  // A faulty peer has sent a write as a read.
  }
  if (result_.code != OutcomeCode::kOk) {
    return false;
  }
  StagingContext context = *context_;
  context.edit = &edit;
  const Outcome written = staged_->run(*operation_, context);
  after_write_.emplace(pages::WorkScope::kMayBlock);
  fail(written);
  result_.applied = written.applied;
  result_.dot = written.dot;
  result_.effects |= written.effects;
  return written.applied;
}

}  // namespace kindred::types
