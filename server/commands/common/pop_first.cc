#include <algorithm>
#include <deque>
#include <numeric>
#include <optional>

#include "protocol/command/errors.h"
#include "protocol/record/key.h"
#include "protocol/resp/number.h"
#include "replication/types/items.h"
#include "replication/types/list/list.h"
#include "replication/types/packing.h"
#include "replication/types/zset/sorted_set.h"
#include "server/commands/common/async.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"

namespace kindred::commands {
namespace {

/// The arguments of a pop from the first non-empty of several lists or sorted sets.
struct PopOptions {
  uint8_t type = kTypeList;
  size_t first_key = 1;  // The argument index of the first key.
  size_t keys = 0;
  bool is_from_end = false;
  int64_t count = 1;
  bool is_flat = false;  // Whether the reply is that of BLPOP or BZPOPMIN, without a nested array.
  std::optional<uint64_t> timeout_ms = {};  // It makes the command blocking. 0 waits forever.
};

/// Pops elements from the first non-empty key, and optionally blocks until there is one. Each key
/// is tried separately, and its leader checks that the earlier keys of its group are still empty.
class PopFirst {
 public:
  PopFirst(Call& call, const PopOptions& options) : call_(call), options_(options) {}

  Async<> run() {
    if (options_.timeout_ms) {
      wait_ = &AsyncTask::of(call_).begin_wait({.type = options_.type,
                                                .first_key = options_.first_key,
                                                .keys = options_.keys,
                                                .timeout_ms = *options_.timeout_ms});
      if (wait_->is_client_gone(call_)) {
        co_return call_.reply().null_array();
      }
    }
    for (;;) {
      const bool has_replied = co_await try_all();
      if (has_replied) {
        co_return;
      }
      if (wait_ == nullptr) {
        co_return call_.reply().null_array();
      }
      woken_keys_ = co_await AsyncTask::of(call_).await_keys();
      std::ranges::sort(woken_keys_);
    }
  }

 private:
  KeyRef key_at(size_t key) const { return call_.key(options_.first_key + key); }

  /// Tries to pop from the keys. Returns false, without replying, if all of them are empty.
  Async<bool> try_all() {
    std::deque<size_t> candidates;
    for (size_t checked = 0; !candidates.empty() || checked < options_.keys;) {
      if (candidates.empty()) {
        checked = co_await find_candidates(checked, &candidates);
        continue;
      }
      const size_t key = candidates.front();
      candidates.pop_front();
      const Outcome popped = co_await execute(call_, pop_operation(key));
      const bool has_failed = popped.code != OutcomeCode::kOk;
      if (!has_failed && popped.is_skipped) {
        // An earlier key has elements. Try them all, because their sizes may be read at stale
        // replicas.
        checked = key + 1;
        candidates.resize(checked);
        std::iota(candidates.begin(), candidates.end(), 0);
      } else if (has_failed) {
        if (wait_ == nullptr || !wait_->should_keep_waiting(popped)) {
          co_return call_.failed(popped);
        }
      } else if (popped.value.size() != 0) {
        co_await deliver(key, popped.value);
        co_return true;
      } else if (wait_ != nullptr && wait_->is_behind_others()) {
        // The pop may have returned nothing only because other blocked clients are ahead of this
        // one. Block instead of trying the next key: if those clients leave elements in this key,
        // the command must return one of them.
        break;
      }
    }
    co_return false;
  }

  /// Reads the sizes of a batch of keys in parallel, so that no pop is attempted on the empty ones,
  /// and returns the end of the batch. A key that woke the blocked client is tried even if it looks
  /// empty, because this quorum read may not see the new element yet.
  Async<size_t> find_candidates(size_t first, std::deque<size_t>* candidates) {
    if (options_.keys == 1) {
      candidates->push_back(0);
      co_return 1;
    }
    constexpr size_t kBatchSize = 256;  // It is limited because each read may scan a long list.
    const size_t end = std::min(options_.keys, first + kBatchSize);
    std::vector<Operation> reads;
    for (size_t key = first; key < end; ++key) {
      reads.push_back(
          command_operation(call_, key_at(key), options_.type == kTypeList ? "llen" : "zcard"));
    }
    const std::vector<Outcome> sizes = co_await execute_all(call_, reads);
    for (size_t key = first; key < end; ++key) {
      if (integer_reply(sizes[key - first]) != 0 || std::ranges::binary_search(woken_keys_, key)) {
        candidates->push_back(key);
      }
    }
    co_return end;
  }

  Operation pop_operation(size_t key) const {
    const KeyRef ref = key_at(key);
    const std::string terms =
        types::pack_fields(options_.type, options_.is_from_end, options_.count);
    types::Command pop{
        .name = name_of_step(pop_step), .args = {terms}, .popped_type = options_.type};
    // Another client may have filled an earlier key since its size was read. Within a script or
    // transaction, those keys are locked.
    const colocation::KeyLayout& layout = call_.hub().gateway().layout();
    std::vector<std::string> names(call_.session().internal().is_in_procedure ? 0 : key);
    for (size_t i = 0; i < names.size(); ++i) {
      names[i] = layout.full_key(layout.id_of(ref.database), call_.arg(options_.first_key + i));
      pop.priority_keys.push_back(record::make_key(names[i], layout.partitions()));
    }
    Operation operation = operation_for(ref, pop);
    operation.flags |= names.empty() ? 0 : op_flag::kHasPriorityKeys;
    if (wait_ != nullptr) {
      wait_->set_wait_position(&operation);
    }
    return operation;
  }

  /// Builds the write that restores popped elements. A list gets them in reverse, which restores
  /// their order. A member that was added again meanwhile keeps its newer score.
  Operation put_back_operation(size_t key, const Value& popped) const {
    const std::vector<std::string_view> items = types::split_items(popped.bytes());
    const KeyRef ref = key_at(key);
    const bool is_list = options_.type == kTypeList;
    types::Command command = new_command(call_);
    command.name = !is_list ? "zadd" : options_.is_from_end ? "rpush" : "lpush";
    command.args = {command.name, ref.key};
    std::deque<std::string> scores;
    if (is_list) {
      command.args.insert(command.args.end(), items.rbegin(), items.rend());
    } else {
      command.args.emplace_back("nx");
      for (size_t i = 0; i + 1 < items.size(); i += 2) {
        command.args.emplace_back(
            scores.emplace_back(resp::format_double(types::score_of(items[i + 1]))));
        command.args.push_back(items[i]);
      }
    }
    return operation_for(ref, command);
  }

  Async<> deliver(size_t key, Value popped) {
    if (wait_ != nullptr && wait_->is_client_gone(call_)) {
      co_await execute(call_, put_back_operation(key, popped));
      co_return call_.reply().null_array();
    }
    format_reply(call_, popped.size(),
                 [options = options_, name = std::string(key_at(key).key),
                  popped](resp::ReplyWriter& reply) {
                   write_popped(options, name, types::split_items(popped.bytes()), reply);
                 });
  }

  static void write_popped(const PopOptions& options, std::string_view key, types::Names items,
                           resp::ReplyWriter& reply) {
    const bool has_scores = options.type == kTypeSortedSet;
    const size_t stride = has_scores ? 2 : 1;
    reply.array(options.is_flat ? 1 + stride : 2);
    reply.bulk(key);
    if (!options.is_flat) {
      reply.array(items.size() / stride);
    }
    for (size_t i = 0; i + stride <= items.size(); i += stride) {
      if (has_scores && !options.is_flat) {
        reply.array(2);
      }
      reply.bulk(items[i]);
      if (has_scores) {
        reply.number(types::score_of(items[i + 1]));
      }
    }
  }

  Call& call_;
  PopOptions options_;
  KeyWait* wait_ = nullptr;
  std::vector<uint32_t> woken_keys_;  // The keys whose changes woke the blocked client.
};

Async<> pop_first(Call& call, PopOptions options) {
  PopFirst pop(call, options);
  co_await pop.run();
}

/// A blocking command has its timeout in argument `timeout_index`.
void start_pop(Call& call, ArgumentReader& args, PopOptions options, size_t timeout_index) {
  if (call.spec().has(CommandFlag::kBlocking)) {
    options.timeout_ms = read_timeout_seconds(args.at(timeout_index), call.now_ms());
  }
  if (!args.failed()) {
    start_async(call, [options](Call& lasting) { return pop_first(lasting, options); });
  }
}

}  // namespace

void pop_step(KeyCall& call) {
  uint8_t type = kTypeList;
  bool is_from_end = false;
  int64_t count = 0;
  types::PackedDecoder(call.arg(0)).read(&type, &is_from_end, &count);
  types::ItemWriter items;
  using Event = session::CommandEvent;
  if (type == kTypeList) {
    types::List(call.key())
        .pop(is_from_end ? types::ListEnd::kLast : types::ListEnd::kFirst,
             static_cast<size_t>(count), [&](const types::Element& one) { items.add(one.name); });
    call.notify(is_from_end ? Event("rpop") : Event("lpop"), items.size() > 0);
  } else {
    types::SortedRange range;
    range.is_reversed = is_from_end;
    range.last = std::max<int64_t>(count, 1) - 1;
    types::SortedSet(call.key()).take_range(range, [&](const types::Element& member) {
      items.add(member.name);
      items.add(member.value);
    });
    call.notify(is_from_end ? Event("zpopmax") : Event("zpopmin"), items.size() > 0);
  }
  call.set_result(items.take());
}

void run_multi_pop(Call& call, uint8_t type) {
  ArgumentReader args(call, call.spec().has(CommandFlag::kBlocking) ? 2 : 1);
  PopOptions options{.type = type, .first_key = args.position() + 1};
  options.keys = args.next(args.integer_at_least(1, "ERR numkeys should be greater than 0")).size();
  options.is_from_end =
      type == kTypeList ? args.either("right", "left") : args.either("max", "min");
  if (args.has_more()) {
    args.require(args.left() == 2 && args.take("count"));
    options.count = args.integer_at_least(1, "ERR count should be greater than 0");
  }
  start_pop(call, args, options, 1);
}

void run_blocking_pop(Call& call, uint8_t type, bool is_from_end) {
  ArgumentReader args(call, 1);
  start_pop(call, args,
            {.type = type, .keys = args.left() - 1, .is_from_end = is_from_end, .is_flat = true},
            call.arg_count() - 1);
}

}  // namespace kindred::commands
