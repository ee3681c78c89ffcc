#include "replication/types/key.h"

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "replication/base/assert.h"
#include "replication/causal/field_ttl.h"
#include "replication/types/collections/collection.h"
#include "replication/types/data_type.h"
#include "replication/types/execution/staged_key.h"
#include "replication/types/hash/hash.h"
#include "replication/types/items.h"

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

uint64_t Key::clock_ms() const {
  return context_ != nullptr ? context_->clock_ms() : now_ms_;
}

MutationTime Key::time() const {
  return context_ != nullptr ? context_->time : MutationTime(now_ms_);
}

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
  outcome->effects = result_.effects;
  if (staged_ == nullptr || !operation_->has_flag(op_flag::kWantEffects)) {
    outcome->events = 0;
  }
}

const Operation& Key::operation() const {
  static const Operation kNone;
  return operation_ != nullptr ? *operation_ : kNone;
}

void Key::fail(const Outcome& error) {
  if (result_.code == OutcomeCode::kOk) {
    result_.code = error.code;
    result_.needed = error.needed;
    result_.seen = error.seen;
  }
}

/// Finds out what clients see. If the key exists, `all_` then is set only if its indexes can answer
/// reads.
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
    if (!all_->has_passed_expiry(now_ms_)) {
      shown_ = all_->shown(now_ms_);
      return;
    }
    if (all_->is_fully_expired(now_ms_)) {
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

Elements Key::read(uint8_t type) {
  static const State kNoElements;
  if (!holds(type)) {
    return {kNoElements, type, now_ms_};
  }
  return all_ != nullptr ? Elements(*all_, now_ms_) : Elements(*state_, type, now_ms_);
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

std::vector<FieldConflict> find_field_conflicts(const State& stored, uint8_t type,
                                                uint64_t now_ms) {
  const State state = with_counters_resolved(stored, now_ms);
  std::map<std::string_view, std::vector<std::string_view>> fields;
  const ExpiryTimes expiry_times(state);
  for (const Sibling& sibling : state.siblings) {
    if (sibling.type == type && expiry_times.is_alive(sibling, now_ms)) {
      const Element element = element_of(sibling);
      fields[element.name].push_back(element.value);
    }
  }
  std::vector<FieldConflict> conflicts;
  for (const auto& [field, values] : fields) {
    if (std::ranges::adjacent_find(values, std::not_equal_to()) != values.end()) {
      conflicts.push_back({std::string(field), values.size()});
    }
  }
  return conflicts;
}

bool Key::has_field_conflicts() {
  if (shown() == nullptr || (shown_->type != kTypeHash && shown_->type != kTypeSortedSet)) {
    return false;
  }
  const DataType& type = data_type(shown_->type);
  if (all_ == nullptr) {
    return !find_field_conflicts(*state_, type.tag(), now_ms_).empty();
  }
  bool is_found = false;
  if (!all_->has_no_hidden_versions()) {
    std::string previous;
    all_->primary().visit(0, [&](const Sibling& element) {
      if (const std::string key = type.primary_key(element); std::exchange(previous, key) == key) {
        const std::string_view name[] = {type.decode(element).name};
        is_found = !find_field_conflicts(all_->part_with(name), type.tag(), now_ms_).empty();
      }
      return !is_found;
    });
  }
  return is_found;
}

bool Key::may_write() {
  KINDRED_ASSERT(!after_write_, "A command writes at most once.");
  if (staged_ == nullptr) {
    fail(OutcomeCode::kStorageFailed);  // A faulty peer has sent a write as a read.
  }
  return result_.code == OutcomeCode::kOk;
}

bool Key::write(const ValueEdit& edit) {
  return may_write() && note_written(staged_->apply(*operation_, *context_, &edit));
}

bool Key::write(uint8_t type, EditElements edit, bool replaces) {
  const auto apply = [&](ElementEditor& editor, const MutationLimits& limits) {
    const bool is_changed = edit(editor, limits);
    if (result_.code != OutcomeCode::kOk) {
      editor.discard();
    }
    return is_changed && result_.code == OutcomeCode::kOk;
  };
  if (!may_write()) {
    return false;
  }
  const ElementEdit checked{type, apply, replaces};
  StagingContext context = *context_;
  context.edit = &checked;
  return note_written(staged_->run(*operation_, context));
}

bool Key::note_written(const Outcome& written) {
  after_write_.emplace(pages::WorkScope::kMayBlock);
  fail(written);
  result_.applied = written.applied;
  result_.dot = written.dot;
  result_.effects |= written.effects;
  return written.applied;
}

Value contents_of(Key& key) {
  if (key.shown() == nullptr) {
    return {};
  }
  const uint8_t type = key.shown()->type;
  if (type == kTypeString) {
    const StringSource string = *key.string();
    Value bytes = string.read(0, string.size);
    bytes.own();
    return bytes;
  }
  const Elements elements = key.read(type);
  const std::optional<ResolvedFields> ttls =
      elements.has_field_ttls() ? std::optional(ResolvedFields(elements.state())) : std::nullopt;
  const bool has_values = data_type(type).traits().has_values;
  ItemWriter items;
  std::vector<int64_t> times;
  elements.visit([&](const Element& element) {
    items.add(element.name);
    if (has_values) {
      items.add(element.value);
    }
    if (ttls) {
      times.push_back(as_field_time(ttls->expire_at_ms(element.name)));
    }
  });
  if (std::ranges::any_of(times, [](int64_t time) { return time != kNoFieldTtl; })) {
    items.add(encode_field_numbers(times));
  }
  return items.take();
}

void replace_contents(Key& key, uint8_t type, Names items, uint64_t expire_at_ms) {
  pages::charge_work(kWorkPerWrittenElement * items.size());
  if (!data_type(type).can_restore(items)) {
    return key.fail(OutcomeCode::kStorageFailed);
  }
  const TypeTraits& traits = data_type(type).traits();
  std::vector<Element> elements;
  size_t bytes = 0;
  for (size_t i = 0; i + traits.items_per_element() <= items.size();
       i += traits.items_per_element()) {
    elements.push_back({items[i], traits.has_values ? items[i + 1] : std::string_view()});
    bytes += elements.back().name.size() + elements.back().value.size();
  }
  const auto apply = [&](ElementEditor& editor, const MutationLimits& limits) {
    if (bytes > limits.value_bytes_max || elements.size() > traits.elements_max) {
      key.fail(bytes > limits.value_bytes_max ? OutcomeCode::kTooLong
                                              : OutcomeCode::kTooManyElements);
      return false;
    }
    if (type == kTypeHash) {
      restore_fields(elements, field_expiries_in(items), editor, key.now_ms());
    } else if (traits.has_names) {
      editor.put(elements);
    } else {
      for (const Element& element : elements) {
        editor.add(new_element(type, element));
      }
    }
    editor.expire_at_ms = expire_at_ms;
    return true;
  };
  key.write(type, apply, /*replaces=*/true);
}

std::string_view encoding_of(Key& key) {
  const uint8_t type = key.shown()->type;
  return type == kTypeString ? encoding_of(*key.string())
                             : encoding_of(key.read(type), key.now_ms());
}

}  // namespace kindred::types
