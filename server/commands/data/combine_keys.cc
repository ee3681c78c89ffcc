#include "server/commands/data/combine_keys.h"

#include <algorithm>
#include <memory>

#include "replication/types/packing.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/read.h"
#include "server/commands/common/repeats.h"
#include "server/commands/common/replies.h"
#include "server/commands/common/steps.h"

namespace kindred::commands {
namespace {

/// Measures the keys, and then adds them to a Combination one at a time. Smaller keys come first,
/// as in Redis, so that their members can be looked up in the larger ones.
class CombineKeys {
 public:
  CombineKeys(Call& call, CombineOptions options)
      : call_(call),
        options_(std::move(options)),
        result_(std::make_shared<Combination>(options_.operation, options_.aggregate)),
        repeats_(call.args().subspan(options_.first, options_.count)) {}

  Async<> run() {
    const bool is_measured = co_await measure();
    if (!is_measured) {
      co_return;
    }
    plan();
    const auto clear = [result = result_] { result->clear(); };
    size_t counted = 0;
    do {
      for (size_t next = 0; next < sources_.size() && !(filters(next) && result_->size() == 0);
           ++next) {
        const bool is_added = co_await add(next);
        if (!is_added) {
          co_return;
        }
      }
      if (!options_.only_counts) {
        co_await finish();
        co_return;
      }
      counted += result_->size();
      co_await compute(call_, result_->memory_bytes(), clear);
    } while (cursor_ != 0 && counted < options_.limit);
    call_.reply().integer(static_cast<int64_t>(std::min(counted, options_.limit)));
  }

 private:
  /// A key that is this many times larger than the result so far is probed instead of read.
  static constexpr size_t kProbeRatio = 4;
  /// The order of additions affects a sum of scores. A key that is named at most this often is read
  /// each time, which keeps the order of Redis.
  static constexpr size_t kRereadsMax = 4;

  struct Source {
    size_t key = 0;  // The key's first position among the input keys.
    uint8_t type = kTypeSet;
    size_t size = 0;
    std::vector<double> weights = {};
  };

  bool filters(size_t source) const {
    return source > 0 && options_.operation != SetOperation::kUnion;
  }

  /// On failure, this and add() write an error reply and return false.
  Async<bool> measure() {
    for (size_t key = 0; key < options_.count; ++key) {
      if (repeats_.is_repeat(key)) {
        sources_.push_back(sources_[repeats_.first(key)]);
        continue;
      }
      const Outcome size =
          co_await execute(call_, measure_operation(call_, call_.key(options_.first + key)));
      const Sibling* const found = found_sibling(size, call_.now_ms());
      const uint8_t type = found == nullptr ? options_.type : found->type;
      if (call_.failed(size) || (type != kTypeSet && type != options_.type &&
                                 call_.failed(failure(OutcomeCode::kWrongType)))) {
        co_return false;
      }
      sources_.push_back({key, type, measured_key(size).elements});
      co_await pace(call_, Combination::kMemberBytes);
    }
    co_return true;
  }

  /// Orders the sources, leaves out the empty ones, and folds repeated keys into one source.
  void plan() {
    const bool subtracts = options_.operation == SetOperation::kDifference;
    for (size_t i = 0; i < sources_.size(); ++i) {
      const bool affects_scores = options_.type == kTypeSortedSet && !subtracts;
      if (affects_scores || !repeats_.is_repeat(i)) {
        sources_[repeats_.times(i) > kRereadsMax ? repeats_.first(i) : i].weights.push_back(
            options_.weights.empty() ? 1 : options_.weights[i]);
      }
    }
    // As in Redis, a union of sets lists the members in the order of its keys.
    if (options_.operation == SetOperation::kIntersection ||
        (!subtracts && options_.type == kTypeSortedSet)) {
      std::ranges::stable_sort(sources_, {}, &Source::size);
    }
    if ((options_.operation != SetOperation::kUnion && sources_.front().size == 0) ||
        (subtracts && repeats_.times(0) > 1)) {
      sources_.clear();
    }
    std::erase_if(sources_,
                  [](const Source& source) { return source.size == 0 || source.weights.empty(); });
  }

  Async<bool> add(size_t next) {
    const Source& source = sources_[next];
    // Each repetition of a key costs one addition for each member, which counts as a byte.
    if (call_.lacks_memory_for((filters(next) ? result_->size() : source.size) *
                               (source.weights.size() - 1))) {
      co_return false;
    }
    const bool probes = filters(next) && source.size > result_->size() * kProbeRatio;
    // The limit may be reached early, so the first key is then read in pages that double in size.
    const bool pages = next == 0 && options_.limit < source.size / kProbeRatio;
    Value names;
    if (probes) {
      const auto list = [result = result_] { return result->probed_names(); };
      names = co_await make_value(call_, result_->memory_bytes(), list);
    } else if (pages) {
      page_size_ = std::max(options_.limit, 2 * page_size_);
    }
    const KeyRef key = call_.key(options_.first + source.key);
    const Operation read =
        probes  ? step_operation(call_, key, find_members_step, types::pack_fields(source.type),
                                 names.bytes())
        : pages ? step_operation(call_, key, scan_members_step,
                                 types::pack_fields(source.type, cursor_, page_size_))
                : contents_operation(call_, key);
    const Outcome answer = co_await execute(call_, read);
    // Unless the command runs atomically, the key may have been replaced since it was measured.
    const Sibling* const found = found_sibling(answer, call_.now_ms());
    if (call_.failed(answer) || (found != nullptr && found->type != source.type &&
                                 call_.failed(failure(OutcomeCode::kWrongType)))) {
      co_return false;
    }

    const std::string_view bytes = answer.value.bytes();
    if (pages) {
      cursor_ = types::PackedDecoder(bytes).fixed<uint64_t>();
    }
    const size_t limit = call_.memory_limit();
    const auto job = [result = result_, value = answer.value, source, probes, limit,
                      skipped = pages ? std::min(sizeof cursor_, bytes.size()) : 0] {
      const Combination::Input input{types::ItemReader(value.bytes().substr(skipped)),
                                     source.type == kTypeSortedSet, source.weights};
      probes ? result->add_probed(input) : result->add(input, limit);
    };
    const size_t filtered = options_.operation == SetOperation::kUnion ? 0 : result_->size();
    co_await compute(
        call_, bytes.size() * source.weights.size() + filtered * Combination::kMemberBytes, job);
    if (result_->memory_bytes() > limit) {
      // The result is incomplete, even if the limit has been raised meanwhile.
      co_return !call_.failed(failure(OutcomeCode::kRequestTooLarge));
    }
    co_return !call_.lacks_memory_for(result_->memory_bytes());
  }

  Async<> finish() {
    const bool stores = call_.spec().has(CommandFlag::kWrite);
    const uint8_t type = options_.type;
    const auto take_items = [result = result_, stores, type] {
      Value items = type == kTypeSet ? result->names() : result->scored_members(stores);
      result->clear();
      return items;
    };
    if (stores) {
      co_await store_collection(call_, 1, type, result_->memory_bytes(), take_items);
      co_return;
    }
    const ElementFormat format = type == kTypeSet       ? kNameSet
                                 : options_.with_scores ? kScoredMembers
                                                        : kNameArray;
    format_reply(call_, result_->memory_bytes(),
                 [take_items, type, format](resp::ReplyWriter& reply) {
                   format.write_items(type, take_items().bytes(), reply);
                 });
  }

  Call& call_;
  CombineOptions options_;
  std::shared_ptr<Combination> result_;
  Repeats repeats_;
  std::vector<Source> sources_;
  /// The progress through the first source, if it is read in pages.
  uint64_t cursor_ = 0;
  size_t page_size_ = 0;
};

Async<> combine(Call& call, CombineOptions options) {
  CombineKeys keys(call, std::move(options));
  co_await keys.run();
}

/// Returns the type in a step's first argument. Only sets and sorted sets are combined.
uint8_t combined_type(types::PackedDecoder& terms) {
  return terms.fixed<uint8_t>() == kTypeSet ? kTypeSet : kTypeSortedSet;
}

}  // namespace

void find_members_step(KeyCall& call) {
  types::PackedDecoder terms(call.arg(0));
  types::ItemWriter values;
  types::NamedElements(call.key(), combined_type(terms))
      .find(types::split_items(call.arg(1)),
            [&](auto value) { value ? values.add(*value) : values.add_missing(); });
  call.set_result(values.take());
}

/// The result is the next cursor, followed by the items of the page.
void scan_members_step(KeyCall& call) {
  types::PackedDecoder terms(call.arg(0));
  const uint8_t type = combined_type(terms);
  const auto cursor = terms.fixed<uint64_t>();
  types::ItemWriter items;
  const uint64_t next = types::NamedElements(call.key(), type)
                            .scan(cursor, std::max<size_t>(terms.fixed<size_t>(), 1),
                                  [&](const types::Element& member) {
                                    items.add(member.name);
                                    if (type == kTypeSortedSet) {
                                      items.add(member.value);
                                    }
                                  });
  call.set_result(Value::taken(std::move(types::pack_fields(next).append(items.bytes()))));
}

void combine_keys(Call& call, CombineOptions options) {
  start_async(call,
              [given = std::move(options)](Call& lasting) { return combine(lasting, given); });
}

}  // namespace kindred::commands
