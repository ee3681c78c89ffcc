#include "server/commands/common/pop_first.h"

#include <algorithm>
#include <numeric>
#include <span>

#include "protocol/command/errors.h"
#include "protocol/record/key.h"
#include "protocol/resp/number.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"

namespace kindred::commands {

std::optional<PopOptions> pop_options(Call& call, size_t at, std::string_view begin,
                                      std::string_view end) {
  const auto keys = resp::parse_int64(call.arg(at));
  if (!keys || *keys <= 0) {
    return reject_arguments(call, "ERR numkeys should be greater than 0");
  }
  PopOptions options;
  options.first_key = at + 1;
  options.keys = static_cast<size_t>(*keys);
  const size_t after = call.arg_count() - options.first_key;
  if (options.keys >= after) {
    return reject_arguments(call, error_text::kSyntax);
  }
  const size_t side = options.first_key + options.keys;
  options.is_from_end = is_word(call.arg(side), end);
  if (!options.is_from_end && !is_word(call.arg(side), begin)) {
    return reject_arguments(call, error_text::kSyntax);
  }
  const size_t left = call.arg_count() - side - 1;
  if (left != 0 && (left != 2 || !is_word(call.arg(side + 1), "count"))) {
    return reject_arguments(call, error_text::kSyntax);
  }
  if (left == 2) {
    const auto count = resp::parse_int64(call.arg(side + 2));
    if (!count || *count <= 0) {
      return reject_arguments(call, "ERR count should be greater than 0");
    }
    options.count = *count;
  }
  return options;
}

void PopFirst::begin(Call& call) {
  if (timeout_ms_) {
    const KeyWait::Options wait_options{.type = request().type,
                                        .first_key = options_.first_key,
                                        .keys = options_.keys,
                                        .timeout_ms = *timeout_ms_};
    wait_.emplace(
        wait_options,
        [this](Call& woken, std::span<const uint32_t> keys) {
          woken_keys_.assign(keys.begin(), keys.end());
          std::sort(woken_keys_.begin(), woken_keys_.end());
          try_all(woken);
        },
        [](Call& late) { late.reply().null_array(); });
    wait_->begin(call, args());
    if (wait_->is_client_gone(call)) {
      return call.reply().null_array();
    }
  }
  try_all(call);
}

void PopFirst::try_all(Call& call) {
  next_ = 0;
  keys_.clear();
  if (options_.keys > 1) {
    return check_sizes(call, 0);
  }
  keys_.push_back(0);
  try_next(call);
}

/// Reads the sizes of a batch of keys in parallel, so that no pop is attempted on the empty ones. A
/// key that woke the blocked client is tried even if it looks empty, because this quorum read may
/// not see the new element yet.
void PopFirst::check_sizes(Call& call, size_t first) {
  types::ElementRequest count{.what = types::ElementRequest::What::kCount, .type = request().type};
  std::vector<Operation> reads;
  constexpr size_t kBatchSize =
      256;  // The batch is limited because each read may scan a long list.
  const size_t end = std::min(options_.keys, first + kBatchSize);
  reads.reserve(end - first);
  for (size_t key = first; key < end; ++key) {
    const KeyRef ref = key_argument(call, options_.first_key + key);
    reads.push_back(request_operation(ref, count, &bytes_));
  }
  for (Operation& read : reads) {
    read.value = Value::borrowed(bytes_);
  }
  submit_all(call, reads, [this, first, end](Call& later, std::vector<Outcome>& outcomes) {
    for (size_t key = first; key < end; ++key) {
      const Outcome& size = outcomes[key - first];
      const bool is_empty = size.code == OutcomeCode::kOk && size.is_answered && size.integer == 0;
      if (!is_empty || std::binary_search(woken_keys_.begin(), woken_keys_.end(), key)) {
        keys_.push_back(static_cast<uint32_t>(key));
      }
    }
    checked_keys_ = end;
    try_next(later);
  });
}

Operation PopFirst::pop_operation(Call& call, uint32_t key) {
  const KeyRef ref = key_argument(call, options_.first_key + key);
  // Another client may have filled an earlier key since its size was read. Within a script or
  // transaction, those keys are locked.
  types::ElementRequest pop = request();
  const colocation::KeyLayout& layout = call.hub().gateway().layout();
  std::vector<std::string> names(call.session().internal().is_in_procedure ? 0 : key);
  for (size_t i = 0; i < names.size(); ++i) {
    names[i] = layout.full_key(layout.id_of(ref.database), arg(options_.first_key + i));
    pop.priority_keys.push_back(record::make_key(names[i], layout.partitions()));
  }
  Operation operation = request_operation(ref, pop, &bytes_);
  operation.flags |= names.empty() ? 0 : op_flag::kHasPriorityKeys;
  if (wait_) {
    wait_->set_wait_position(&operation);
  }
  return operation;
}

void PopFirst::try_next(Call& call) {
  if (next_ == keys_.size()) {
    if (checked_keys_ < options_.keys && options_.keys > 1) {
      return check_sizes(call, checked_keys_);
    }
    wait_ ? wait_->found_nothing(call) : call.reply().null_array();
    return;
  }
  const uint32_t key = keys_[next_++];
  submit_one(call, pop_operation(call, key),
             [this, key](Call& later, Outcome& outcome) { pop_done(later, key, outcome); });
}

void PopFirst::pop_done(Call& call, uint32_t key, Outcome& outcome) {
  const bool has_failed = outcome.code != OutcomeCode::kOk;
  if (!has_failed && outcome.is_answered) {
    // An earlier key has elements. Try them all, because their sizes may be read at stale replicas.
    keys_.resize(key + 1);
    std::iota(keys_.begin(), keys_.end(), 0);
    next_ = 0;
    checked_keys_ = keys_.size();
    return try_next(call);
  }
  const bool is_empty = outcome.value.size() == 0;
  if (!has_failed && is_empty && wait_ && wait_->is_behind_others()) {
    // The pop may have returned nothing only because other blocked clients are ahead of this one.
    // Block instead of trying the next key: if those clients leave elements in this key, the
    // command must return one of them.
    return wait_->found_nothing(call);
  }
  if (has_failed ? wait_ && wait_->should_keep_waiting(outcome) : is_empty) {
    return try_next(call);
  }
  if (call.failed(outcome)) {
    return;
  }
  if (wait_ && wait_->is_client_gone(call)) {
    return put_back(call, key, items_of(outcome));
  }
  const auto write = [write_popped = format(), id = call.spec().id,
                      name = std::string(arg(options_.first_key + key))](const Outcome& popped,
                                                                         resp::ReplyWriter& reply) {
    write_popped(id, name, items_of(popped), reply);
  };
  format_outcome(call, outcome, write);
}

void PopFirst::put_back(Call& call, uint32_t key, const Items& items) {
  const KeyRef ref = key_argument(call, options_.first_key + key);
  submit_one(call, request_operation(ref, restore_request(items), &bytes_),
             [](Call& later, Outcome&) { later.reply().null_array(); });
}

}  // namespace kindred::commands
